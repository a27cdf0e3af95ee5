//! An open disk, which serves block device requests.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ledger::{ATTEMPTS_MAX, Contended};
use parking_lot::Mutex;
use store::PolicyId;

use crate::changes::{Changes, between};
use crate::map::Map;
use crate::output::Output;
use crate::page::{PAGE_BLOCKS, Slot};
use crate::queue::Queue;
use crate::read::read;
use crate::{BLOCK_BYTES, DiskError, REQUEST_BYTES_MAX};

/// How much of the map one call of [`Disk::extents`] loads.
const EXTENT_BLOCKS_MAX: u64 = 64 * PAGE_BLOCKS;

/// An open disk or snapshot. Concurrent writes are batched; the caller bounds the bytes in flight.
#[derive(Clone)]
pub struct Disk(Arc<OpenDisk>);

pub(crate) struct OpenDisk {
    pub(crate) map: Map,
    pub(crate) base: Mutex<Option<Arc<Map>>>,
    /// As of a version of the disk's record.
    pub(crate) policy: Mutex<(u64, PolicyId)>,
    pub(crate) queue: Mutex<Queue>,
}

/// A range that is all data or all hole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// In bytes.
    pub length: u64,
    /// False for a hole, which reads as zeros.
    pub data: bool,
}

impl Disk {
    pub(crate) fn new(map: Map, base: Option<Arc<Map>>, policy: PolicyId) -> Self {
        let (base, queue) = (Mutex::new(base), Mutex::default());
        let policy = Mutex::new((map.record().version, policy));
        Self(Arc::new(OpenDisk {
            map,
            base,
            policy,
            queue,
        }))
    }

    /// The size in bytes, as last seen.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.0.map.record().row.size
    }

    /// The epoch of this opening.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.0.map.record().row.epoch
    }

    /// Rereads the size, and checks that the handle is not fenced.
    pub async fn refresh(&self) -> Result<(), DiskError> {
        self.0.map.check_open()?;
        self.0.map.refresh().await
    }

    /// Missing data is [`DiskError::Damaged`], never zeros.
    pub async fn read(&self, offset: u64, length: u64) -> Result<Bytes, DiskError> {
        let blocks = self.blocks(offset, length, REQUEST_BYTES_MAX)?;
        self.read_blocks(&Vec::from_iter(blocks)).await
    }

    /// The blocks in which this snapshot may differ from `base`, or from zeros. The search begins at the block `from`.
    pub async fn changes(&self, base: Option<&Self>, from: u64) -> Result<Changes, DiskError> {
        let end = self.size() / BLOCK_BYTES;
        let (mut ranges, mut next) = (Vec::new(), from);
        if let Some(base) = base {
            (ranges, next) = between([&self.0.map, &base.0.map], from).await?;
            ranges.retain_mut(|range| {
                range.end = range.end.min(end);
                range.start < range.end
            });
        } else if from < end {
            for extent in self.extents_of(from..end).await? {
                let range = next..next + extent.length / BLOCK_BYTES;
                next = range.end;
                ranges.extend(extent.data.then_some(range));
            }
        }
        Ok((ranges, next.min(end)))
    }

    /// The blocks with these ascending numbers, one after the other.
    pub async fn read_blocks(&self, blocks: &[u64]) -> Result<Bytes, DiskError> {
        self.blocks(
            blocks.last().map_or(0, |last| last * BLOCK_BYTES),
            BLOCK_BYTES,
            BLOCK_BYTES,
        )?;
        if !blocks.is_sorted_by(|a, b| a < b) {
            return Err(DiskError::Invalid("the blocks are not ascending"));
        }
        let output = Mutex::new(Output::new(blocks.len() * crate::BLOCK));
        let all = (0..blocks.len()).collect();
        let unwritten = read(&self.0.map, blocks, all, &output).await?;
        let (unwritten, buffer) = (&unwritten, &output);
        self.with_base(|base| async move { read(&base, blocks, unwritten.clone(), buffer).await })
            .await?;
        Ok(output.into_inner().finish())
    }

    /// Returns when the data is durable (DUR-1). After an error or a cancellation, each block is old or new.
    pub async fn write(&self, offset: u64, data: Bytes) -> Result<(), DiskError> {
        self.check_writable()?;
        let blocks = self.blocks(offset, data.len() as u64, REQUEST_BYTES_MAX)?;
        self.0.submit(&[blocks], Some(data)).await
    }

    /// Makes the range read as zeros and frees its space. The time depends on the data in it, not on its length.
    pub async fn zero(&self, offset: u64, length: u64) -> Result<(), DiskError> {
        self.check_writable()?;
        let mut rest = self.blocks(offset, length, u64::MAX)?;
        while !rest.is_empty() {
            let mut with_data = Vec::new();
            for extent in self.extents_of(rest.clone()).await? {
                let end = rest.start + extent.length / BLOCK_BYTES;
                if extent.data {
                    with_data.push(rest.start..end);
                }
                rest.start = end;
            }
            if with_data.is_empty() {
                // The holes may come from the cache of a handle that is fenced.
                self.refresh().await?;
            } else {
                self.0.submit(&with_data, None).await?;
            }
        }
        Ok(())
    }

    /// Consecutive extents from `offset` on. There is at least one, but they may cover less than `length`.
    pub async fn extents(&self, offset: u64, length: u64) -> Result<Vec<Extent>, DiskError> {
        if length == 0 {
            return Err(DiskError::Invalid("the range is empty"));
        }
        self.extents_of(self.blocks(offset, length, u64::MAX)?).await
    }

    async fn extents_of(&self, mut blocks: Range<u64>) -> Result<Vec<Extent>, DiskError> {
        let (map, start) = (&self.0.map, blocks.start);
        if blocks.end - blocks.start > EXTENT_BLOCKS_MAX {
            let mut hole_end = blocks.end.min(map.next_written(blocks.start).await?);
            if let Some(written) = self
                .with_base(|base| async move { base.next_written(start).await })
                .await?
            {
                hole_end = hole_end.min(written);
            }
            if hole_end > blocks.start {
                let length = (hole_end - blocks.start) * BLOCK_BYTES;
                return Ok(vec![Extent { length, data: false }]);
            }
            blocks.end = blocks.start + EXTENT_BLOCKS_MAX;
        }
        let blocks = &Vec::from_iter(blocks);
        let mut slots = map.slots(blocks).await?;
        if let Some(below) = self.with_base(|base| async move { base.slots(blocks).await }).await? {
            for (slot, below) in slots.iter_mut().zip(below) {
                if *slot == Slot::Unwritten {
                    *slot = below;
                }
            }
        }
        let extents = slots.chunk_by(|a, b| a.is_data() == b.is_data()).map(|run| Extent {
            length: run.len() as u64 * BLOCK_BYTES,
            data: run[0].is_data(),
        });
        Ok(extents.collect())
    }

    /// `None` without a base. A change of the storage policy replaces the base with a copy, and the handle follows.
    async fn with_base<T, F>(&self, read: impl Fn(Arc<Map>) -> F) -> Result<Option<T>, DiskError>
    where
        F: Future<Output = Result<T, DiskError>>,
    {
        for _ in 0..ATTEMPTS_MAX {
            let Some(base) = self.0.base.lock().clone() else {
                return Ok(None);
            };
            match read(base.clone()).await {
                Err(DiskError::Fenced) => {}
                result => return result.map(Some),
            }
            let copy = Box::pin(self.0.map.open_base(base.id)).await?;
            *self.0.base.lock() = Some(copy);
        }
        Err(Contended.into())
    }

    fn check_writable(&self) -> Result<(), DiskError> {
        if self.0.map.record().row.snapshot {
            return Err(DiskError::ReadOnly);
        }
        Ok(())
    }

    fn blocks(&self, offset: u64, length: u64, length_max: u64) -> Result<Range<u64>, DiskError> {
        self.0.map.check_open()?;
        if !offset.is_multiple_of(BLOCK_BYTES) || !length.is_multiple_of(BLOCK_BYTES) {
            return Err(DiskError::Invalid("offset and length must be multiples of 4096"));
        }
        if length > length_max {
            return Err(DiskError::Invalid("a read or write must not exceed 32 MiB"));
        }
        let end = offset.checked_add(length).filter(|end| *end <= self.size());
        Ok(offset / BLOCK_BYTES..end.ok_or(DiskError::OutOfRange)? / BLOCK_BYTES)
    }
}

impl std::fmt::Debug for Disk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Disk({}, epoch {})", self.0.map.id, self.epoch())
    }
}
