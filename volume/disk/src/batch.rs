//! Turns a batch of writes into one object and the changes of records that are committed with it. No I/O.

use std::collections::BTreeMap;

use bytes::Bytes;
use ledger::Stored;
use store::{RecordChange, RecordCondition};

use crate::cache::{Resolved, contents};
use crate::page::{PAGE_BLOCKS, Slot};
use crate::queue::Write;
use crate::records::{DiskRecord, Layer, ObjectRecord, check, count, encode, mark, put};
use crate::{BLOCK, DiskError, DiskId, names};

/// A page in this many objects is queued for defragmenting.
const FRAGMENTED_OBJECTS: usize = 16;
/// One batch in this many also queues pages that are past that number, such as those written by release 0.3.
const REQUEUE_BATCHES: u64 = 32;

static ZEROS: [u8; BLOCK] = [0; BLOCK];

pub(crate) struct Batch {
    /// The blocks that are not zeros. If there are none, no object is written.
    pub(crate) body: Vec<Bytes>,
    /// By page: each written slot, and its block's index in the body.
    updates: BTreeMap<u64, Vec<(usize, Option<u16>)>>,
}

pub(crate) struct Plan {
    pub(crate) changes: Vec<RecordChange>,
    /// The pages that it writes, encoded.
    pub(crate) pages: Vec<(u64, Bytes)>,
}

impl Batch {
    /// Of two writes to one block, the later wins.
    pub(crate) fn new(writes: &[Write]) -> Self {
        let mut blocks = BTreeMap::new();
        for write in writes {
            let mut data = write
                .data
                .iter()
                .flat_map(|data| data.chunks(BLOCK).map(|block| data.slice_ref(block)));
            for block in write.blocks.clone() {
                blocks.insert(block, data.next().filter(|data| **data != ZEROS));
            }
        }
        let mut body = Vec::with_capacity(blocks.len());
        let mut updates = BTreeMap::<_, Vec<_>>::new();
        for (block, data) in blocks {
            let update = ((block % PAGE_BLOCKS) as usize, data.as_ref().map(|_| body.len() as u16));
            updates.entry(block / PAGE_BLOCKS).or_default().push(update);
            body.extend(data);
        }
        Self { body, updates }
    }

    pub(crate) fn pages(&self) -> Vec<u64> {
        self.updates.keys().copied().collect()
    }

    /// `zero` is the slot for a block of zeros. `current` has all of [`Self::pages`].
    pub(crate) fn plan(
        &self,
        id: DiskId,
        disk: &Stored<DiskRecord>,
        object: u64,
        zero: Slot,
        current: &BTreeMap<u64, Resolved>,
    ) -> Result<Plan, DiskError> {
        let (family, head) = (id.family, disk.row.chain[0]);
        // Conditions precede counters, so that an outdated plan is refused as a conflict and not as a wrong count.
        let mut changes = vec![check(names::disk(id), disk.unchanged())];
        let (mut pages, mut freed, mut mapped) = (Vec::new(), BTreeMap::<u64, i64>::new(), 0);
        for (&number, updates) in &self.updates {
            let source = &current[&number];
            let mut page = contents(source)?;
            if source.as_ref().is_some_and(|source| source.layer != head) {
                page.share();
            }
            let (mut changed, mut overwrote_shared) = (false, false);
            for &(slot, index) in updates {
                let exclusive = true;
                let new = index.map_or(zero, |index| Slot::Data {
                    object,
                    index,
                    exclusive,
                });
                let old = std::mem::replace(&mut page.slots[slot], new);
                if let Slot::Data {
                    object,
                    exclusive: true,
                    ..
                } = old
                {
                    *freed.entry(object).or_default() += 1;
                }
                mapped += i64::from(new.is_data()) - i64::from(old.is_data());
                changed |= old != new;
                overwrote_shared |= matches!(old, Slot::Data { exclusive: false, .. });
            }
            // Maintenance finds out whether that was the last reader. A copy on write queues the page anyway.
            if overwrote_shared && source.as_ref().is_some_and(|source| source.layer == head) {
                changes.push(mark(names::copied(family, number)));
            }
            if changed {
                // A batch adds at most one object to a page.
                let objects = page.objects();
                if objects == FRAGMENTED_OBJECTS
                    || (objects > FRAGMENTED_OBJECTS && object.is_multiple_of(REQUEUE_BATCHES))
                {
                    changes.push(mark(names::marker(names::FRAGMENTED, family, number)));
                }
                let encoded = page.encode();
                changes.extend(write_page(family, number, head, source, encoded.clone()));
                pages.push((number, encoded));
            }
        }
        if !self.body.is_empty() {
            let with_data = self
                .updates
                .iter()
                .filter(|(_, slots)| slots.iter().any(|slot| slot.1.is_some()));
            let record = ObjectRecord {
                blocks: self.body.len() as u64,
                pages: with_data.map(|(page, _)| *page).collect(),
            };
            changes.extend(add_object(family, object, &record));
            changes.push(count(names::live(family, object), record.blocks.cast_signed()));
        }
        for (object, blocks) in freed {
            changes.extend([
                count(names::live(family, object), -blocks),
                mark(names::changed(family, object)),
            ]);
        }
        match mapped {
            0 => {}
            1.. => changes.push(count(names::mapped(id), mapped)),
            _ => changes.push(count(names::unmapped(id), -mapped)),
        }
        Ok(Plan { changes, pages })
    }
}

/// Writes a page into `layer`, provided that the version it was made from is unchanged.
pub(crate) fn write_page(family: u128, page: u64, layer: Layer, source: &Resolved, value: Bytes) -> Vec<RecordChange> {
    let name = names::page(family, page, layer);
    let mut changes = Vec::new();
    if let Some(source) = source {
        let unchanged = RecordCondition::Version(source.version);
        if source.layer == layer {
            return vec![put(name, unchanged, value)];
        }
        changes.push(check(names::page(family, page, source.layer), unchanged));
        changes.push(mark(names::copied(family, page)));
    }
    changes.push(put(name, RecordCondition::Absent, value));
    changes.push(mark(names::guard(family, page)));
    changes.push(mark(names::index(family, layer, page)));
    changes
}

/// The records of a new object, without its count of live blocks.
pub(crate) fn add_object(family: u128, object: u64, record: &ObjectRecord) -> [RecordChange; 3] {
    [
        put(names::object(family, object), RecordCondition::Absent, encode(record)),
        count(names::stored(family), record.blocks.cast_signed()),
        mark(names::changed(family, object)),
    ]
}
