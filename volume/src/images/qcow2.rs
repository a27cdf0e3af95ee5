//! Lays out a qcow2 file (version 3) so that it can be streamed; `qemu-img` needs a file that it can seek in.
//!
//! ```text
//! header | L1 table | refcount table | refcount blocks | L2 table, its data clusters | L2 table, its data clusters | ...
//! ```
//! Each part fills whole clusters, every cluster has a reference count of 1, and numbers are big-endian.

use std::iter;
use std::ops::Range;
use std::sync::Arc;

use super::PIECE_BYTES;

/// Larger disks get larger clusters, so that the bitmap stays within 4 MiB.
const CLUSTERS_MAX: u64 = 1 << 25;
const CLUSTER_BYTES_MIN: u64 = 64 << 10;
const ENTRY_BYTES: u64 = 8;
const REFCOUNT_BYTES: u64 = 2;
/// In a table entry: the cluster's reference count is 1.
const COPIED: u64 = 1 << 63;

/// A part of a file.
pub(super) enum Piece {
    Metadata(Vec<u8>),
    Disk(Range<u64>),
}

/// Which clusters of a disk have data.
pub(super) struct Layout {
    disk_bytes: u64,
    cluster_bytes: u64,
    bitmap: Vec<u64>,
}

/// The number of clusters of each kind.
struct Counts {
    l1: u64,
    refcount_table: u64,
    refcount_blocks: u64,
    file: u64,
}

impl Layout {
    /// `disk_bytes` is a whole number of GiB.
    pub(super) fn new(disk_bytes: u64) -> Self {
        let cluster_bytes = disk_bytes
            .div_ceil(CLUSTERS_MAX)
            .next_power_of_two()
            .max(CLUSTER_BYTES_MIN);
        let clusters = (disk_bytes / cluster_bytes).next_multiple_of(cluster_bytes / ENTRY_BYTES);
        Self {
            disk_bytes,
            cluster_bytes,
            bitmap: vec![0; (clusters / 64) as usize],
        }
    }

    pub(super) fn add_data(&mut self, range: Range<u64>) {
        for cluster in range.start / self.cluster_bytes..range.end.div_ceil(self.cluster_bytes) {
            self.bitmap[(cluster / 64) as usize] |= 1 << (cluster % 64);
        }
    }

    /// The file's length, and its pieces in order.
    pub(super) fn into_file(self) -> (u64, impl Iterator<Item = Piece> + Send) {
        let (counts, cluster_bytes) = (self.counts(), self.cluster_bytes);
        let first_block = 1 + counts.l1 + counts.refcount_table;
        let blocks = first_block..first_block + counts.refcount_blocks;
        let tables = positions(blocks.end, self.group_lengths());
        let start = [
            self.header(&counts),
            self.table(tables.iter().copied(), COPIED),
            self.table(blocks.map(Some), 0),
        ];
        let layout = Arc::new(self);
        let refcounts = (0..counts.refcount_blocks).map({
            let (layout, per_block) = (layout.clone(), cluster_bytes / REFCOUNT_BYTES);
            move |block| layout.padded([0, 1].repeat((counts.file - block * per_block).min(per_block) as usize))
        });
        let used = (0..)
            .zip(tables)
            .filter_map(|(index, position)| Some((index, position?)));
        let groups = used.flat_map(move |(index, position)| layout.group(index, position));
        let metadata = start.into_iter().chain(refcounts).map(Piece::Metadata);
        (counts.file * cluster_bytes, metadata.chain(groups))
    }

    fn entries_per_table(&self) -> u64 {
        self.cluster_bytes / ENTRY_BYTES
    }

    /// For each L1 entry, the clusters of its L2 table and data.
    fn group_lengths(&self) -> impl ExactSizeIterator<Item = u64> {
        self.bitmap
            .chunks((self.entries_per_table() / 64) as usize)
            .map(|words| {
                let data: u64 = words.iter().map(|word| u64::from(word.count_ones())).sum();
                data + u64::from(data > 0)
            })
    }

    fn counts(&self) -> Counts {
        let l1 = (self.group_lengths().len() as u64).div_ceil(self.entries_per_table());
        let others = 1 + l1 + self.group_lengths().sum::<u64>();
        // The reference counts also count their own clusters.
        let mut file = others;
        loop {
            let refcount_blocks = file.div_ceil(self.cluster_bytes / REFCOUNT_BYTES);
            let refcount_table = refcount_blocks.div_ceil(self.entries_per_table());
            let needed = others + refcount_blocks + refcount_table;
            if needed == file {
                return Counts {
                    l1,
                    refcount_table,
                    refcount_blocks,
                    file,
                };
            }
            file = needed;
        }
    }

    fn header(&self, counts: &Counts) -> Vec<u8> {
        let mut header = self.padded(b"QFI\xfb".to_vec());
        let mut set = |field: Range<usize>, value: u64| {
            header[field.clone()].copy_from_slice(&value.to_be_bytes()[8 - field.len()..]);
        };
        set(4..8, 3); // version
        set(20..24, self.cluster_bytes.ilog2().into());
        set(24..32, self.disk_bytes);
        set(36..40, self.group_lengths().len() as u64); // L1 entries
        set(40..48, self.cluster_bytes); // L1 offset
        set(48..56, (1 + counts.l1) * self.cluster_bytes); // refcount table offset
        set(56..60, counts.refcount_table);
        set(96..100, (REFCOUNT_BYTES * 8).ilog2().into());
        set(100..104, 104); // header length
        header
    }

    /// The L2 table for L1 entry `index`, at cluster `position` of the file, and its data.
    fn group(&self, index: u64, position: u64) -> Vec<Piece> {
        let clusters = index * self.entries_per_table()..(index + 1) * self.entries_per_table();
        let bit = |cluster: u64| (self.bitmap[(cluster / 64) as usize] >> (cluster % 64)) & 1;
        let table = self.table(positions(position + 1, clusters.clone().map(bit)), COPIED);
        let mut runs = Vec::<Range<u64>>::new();
        for cluster in clusters.filter(|cluster| bit(*cluster) == 1) {
            let next = cluster * self.cluster_bytes..(cluster + 1) * self.cluster_bytes;
            match runs.last_mut() {
                Some(run) if run.end == next.start && next.end - run.start <= PIECE_BYTES => run.end = next.end,
                _ => runs.push(next),
            }
        }
        iter::once(Piece::Metadata(table))
            .chain(runs.into_iter().map(Piece::Disk))
            .collect()
    }

    fn table(&self, positions: impl IntoIterator<Item = Option<u64>>, flags: u64) -> Vec<u8> {
        let entry = |position: Option<u64>| position.map_or(0, |cluster| (cluster * self.cluster_bytes) | flags);
        self.padded(positions.into_iter().map(entry).flat_map(u64::to_be_bytes).collect())
    }

    fn padded(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        bytes.resize(bytes.len().next_multiple_of(self.cluster_bytes as usize), 0);
        bytes
    }
}

/// Places runs of these lengths one after the other. An empty one has no position.
fn positions(mut next: u64, lengths: impl Iterator<Item = u64>) -> Vec<Option<u64>> {
    let place = |length| {
        next += length;
        (length > 0).then_some(next - length)
    };
    lengths.map(place).collect()
}
