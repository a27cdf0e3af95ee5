//! Decides what to do with objects that are new or have fewer live blocks than before, and deletes the dead ones.
//!
//! Repacking at a live share of `u` writes `1 / (1 - u)` bytes for each byte of random writes. So a busy family is repacked at 50
//! %, which costs 2 bytes. An idle one is packed to 70 %, and then takes at most 1.43 times the size of its data.
//!
//! Repacking must write before it can free space, so full disks have a reserve for it. On full disks, merging small objects frees
//! nothing and is deferred: single blocks, which are stored on the metadata disks, would otherwise fill the reserve.

use futures::{StreamExt, TryStreamExt};
use ledger::{Contended, Stored};
use store::Record;
use store::RecordCondition::Absent;

use super::pass::{Pass, Progress};
use super::{remove, remove_version};
use crate::names::{CHANGED, DEFERRED, REVIEW};
use crate::pool::Commit;
use crate::records::{ObjectRecord, check, count, mark, stored};
use crate::{BLOCK_BYTES, DiskError, names};

const BUSY_LIVE_PERCENT: u64 = 50;
const IDLE_LIVE_PERCENT: u64 = 70;
/// Smaller objects are merged: their records exceed 1 % of their size, and a single block lies on the metadata disks.
const OBJECT_BLOCKS_MIN: u64 = 8;
/// Small objects wait until they have this many blocks together, so that they are merged only once.
const MERGE_BLOCKS_MIN: u64 = 32;
/// The live blocks of one repacking are in memory: 16 MiB and one more object (MEM-1). The more there are, the more of them
/// share the rewrite of a page.
pub(super) const REPACK_BLOCKS: u64 = 4096;
/// Scans of a queue in one pass.
const SCANS_MAX: usize = 32;
/// An entry deletes one object, but concurrent ones share a sync.
const DELETES_IN_FLIGHT: usize = 64;

pub(super) struct Object {
    pub(super) id: u64,
    pub(super) record: Stored<ObjectRecord>,
    pub(super) live: u64,
}

enum Verdict {
    Keep,
    Delete,
    Repack,
    RepackWhenIdle,
}

impl Object {
    fn is_below(&self, live_percent: u64) -> bool {
        self.live * 100 < self.record.row.blocks * live_percent
    }

    /// Whether repacking it frees enough to pay even without other objects.
    fn is_sparse(&self) -> bool {
        self.is_below(IDLE_LIVE_PERCENT)
    }

    fn verdict(&self, idle: bool) -> Verdict {
        if self.live == 0 {
            Verdict::Delete
        } else if self.record.row.blocks < OBJECT_BLOCKS_MIN || self.is_below(BUSY_LIVE_PERCENT) {
            Verdict::Repack
        } else if !self.is_sparse() {
            Verdict::Keep
        } else if idle {
            Verdict::Repack
        } else {
            Verdict::RepackWhenIdle
        }
    }
}

impl Pass {
    pub(super) async fn review_objects(&mut self, idle: bool) -> Result<Progress, DiskError> {
        // Markers move to a queue that writers do not touch before the counters are read. So a later write queues the object
        // again, and removing a marker never conflicts.
        let mut more = self.queue_for_review(CHANGED).await?;
        if idle {
            more |= self.queue_for_review(DEFERRED).await?;
        }
        let (mut group, mut blocks, mut after) = (Vec::new(), 0, None);
        // Deleting must go on when repacking fails.
        let mut repacked = Ok(());
        loop {
            let (ids, continues) = self.queue(REVIEW, after).await?;
            for object in self.review(&ids, idle).await? {
                // The pages of dead blocks are visited too.
                blocks += object.live.max(object.record.row.blocks / 8);
                group.push(object);
                if blocks >= REPACK_BLOCKS {
                    if repacked.is_ok() {
                        repacked = self.replace(std::mem::take(&mut group)).await;
                    }
                    (group, blocks, more) = (Vec::new(), 0, true);
                }
            }
            if !continues {
                break;
            }
            after = ids.last().copied();
        }
        repacked?;
        if blocks >= MERGE_BLOCKS_MIN || group.iter().any(Object::is_sparse) {
            self.replace(group).await?;
            more = true;
        }
        Ok(if more { Progress::More } else { Progress::Done })
    }

    /// Returns whether markers are left.
    async fn queue_for_review(&mut self, from: u8) -> Result<bool, DiskError> {
        let (family, mut after) = (self.family.id, None);
        for _ in 0..SCANS_MAX {
            let (ids, more) = self.queue(from, after).await?;
            after = ids.last().copied();
            let moved = |id| {
                [
                    remove(names::marker(from, family, id)),
                    mark(names::marker(REVIEW, family, id)),
                ]
            };
            self.commit(ids.into_iter().flat_map(moved).collect()).await?;
            if !more {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the objects to repack, which stay in the queue.
    async fn review(&mut self, ids: &[u64], idle: bool) -> Result<Vec<Object>, DiskError> {
        let family = self.family.id;
        let (mut dead, mut to_repack, mut changes) = (Vec::new(), Vec::new(), Vec::new());
        for object in self.objects(ids).await? {
            let reviewed = remove(names::marker(REVIEW, family, object.id));
            match object.verdict(idle) {
                Verdict::Keep => changes.push(reviewed),
                Verdict::Delete => dead.push(object),
                // The rest of a deleted family is about to die too.
                Verdict::Repack if self.family.disks.is_empty() => changes.push(reviewed),
                Verdict::Repack => to_repack.push(object),
                Verdict::RepackWhenIdle => changes.extend([reviewed, mark(names::marker(DEFERRED, family, object.id))]),
            }
        }
        self.delete_objects(&dead).await?;
        self.commit(changes).await?;
        Ok(to_repack)
    }

    /// Repacks and deletes objects. One that could not be emptied is left alone until it changes.
    async fn replace(&mut self, mut group: Vec<Object>) -> Result<(), DiskError> {
        if !self.uses_reserve {
            match self.repack(&group).await {
                // With one node down and the other disks full, the error may name either.
                Err(DiskError::Unavailable(_)) => self.uses_reserve = true,
                result => result?,
            }
        }
        if self.uses_reserve {
            group.retain(Object::is_sparse);
            self.repack(&group).await?;
        }
        let ids: Vec<u64> = group.iter().map(|object| object.id).collect();
        for ids in ids.chunks(super::SCAN) {
            let left = self.delete_dead(ids).await?;
            let family = self.family.id;
            let reviewed = left
                .iter()
                .map(|object| remove(names::marker(REVIEW, family, object.id)))
                .collect();
            self.commit(reviewed).await?;
        }
        Ok(())
    }

    /// Returns the objects that have live blocks.
    pub(super) async fn delete_dead(&mut self, ids: &[u64]) -> Result<Vec<Object>, DiskError> {
        let (dead, left): (Vec<_>, _) = self
            .objects(ids)
            .await?
            .into_iter()
            .partition(|object| object.live == 0);
        self.delete_objects(&dead).await?;
        Ok(left)
    }

    async fn objects(&self, ids: &[u64]) -> Result<Vec<Object>, DiskError> {
        let family = self.family.id;
        let wanted: Vec<_> = ids
            .iter()
            .flat_map(|&id| [names::object(family, id), names::live(family, id)])
            .collect();
        let records = self.pool.get_all(&wanted).await?;
        let mut objects = Vec::new();
        for (&id, [record, live]) in ids.iter().zip(records.as_chunks().0) {
            if record.is_some() {
                let (record, live) = (stored(record.clone())?, live.as_ref().map_or(0, Record::count));
                objects.push(Object { id, record, live });
            }
        }
        Ok(objects)
    }

    async fn delete_objects(&mut self, dead: &[Object]) -> Result<(), DiskError> {
        self.freed_blocks += dead.iter().map(|object| object.record.row.blocks).sum::<u64>();
        let deletes: Vec<_> = dead.iter().map(|object| self.delete_object(object)).collect();
        futures::stream::iter(deletes)
            .buffer_unordered(DELETES_IN_FLIGHT)
            .try_collect()
            .await
    }

    async fn delete_object(&self, object: &Object) -> Result<(), DiskError> {
        let (family, blocks) = (self.family.id, object.record.row.blocks);
        let mut changes = vec![
            check(names::live(family, object.id), Absent),
            remove_version(names::object(family, object.id), object.record.version),
            count(names::stored(family), -blocks.cast_signed()),
        ];
        changes.extend([CHANGED, REVIEW, DEFERRED].map(|queue| remove(names::marker(queue, family, object.id))));
        if self.try_commit(changes, Some(object.id)).await? == Commit::Conflict {
            return Err(Contended.into());
        }
        metrics::counter!("halo_volume_freed_bytes_total").increment(blocks * BLOCK_BYTES);
        Ok(())
    }
}
