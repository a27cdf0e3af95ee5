//! Moves a family to another storage policy.
//!
//! One entry changes the policy and rewrites the records of the writable disks. Every new object is conditional on one of
//! these records, so one listing afterwards finds all objects of other policies. Passes repack them.
//!
//! A base also serves other families, so it stays where it is. The family gets a copy of its own under the new policy.

use ledger::Stored;
use store::RecordCondition::{Absent, Version};
use store::{BodyPlace, ListObjects, PolicyId, RecordChange};
use tokio::time::Instant;

use super::family::{Family, rewrite};
use super::objects::{Object, REPACK_BLOCKS};
use super::pass::{Pass, Progress};
use super::{COPY_TIME_MAX, SCAN};
use crate::disks::commit;
use crate::pool::{Commit, Pool};
use crate::records::{BaseCopy, MoveRecord, MoveStep, encode, malformed, put, stored};
use crate::{BLOCK_BYTES, DiskError, DiskId, Disks, names};

/// Blocks of a base that are copied at once.
const PIECE_BLOCKS: u64 = 1024;

/// How far the last change of a family's storage policy is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStatus {
    /// Maintenance is moving the data.
    Moving,
    /// All data has the policy.
    Done,
    /// It has ended, but some blocks are lost, or shared by too many snapshots to be moved.
    Incomplete,
}

/// A family as it was read for a change of its storage policy.
pub struct PolicyChange {
    pool: Pool,
    family: Family,
}

impl Disks {
    /// Reads the disk's family. A caller that then checks that the change is still wanted cannot undo a later one.
    pub async fn prepare_policy_change(&self, id: DiskId) -> Result<PolicyChange, DiskError> {
        let pool = self.pool(id.family).await?.fenced().await?;
        let family = Family::load(&pool, id.family).await?;
        Ok(PolicyChange { pool, family })
    }

    /// Takes one query.
    pub async fn move_status(&self, id: DiskId) -> Result<MoveStatus, DiskError> {
        Ok(match move_record(&self.pool(id.family).await?, id.family).await? {
            Some(found) if !found.row.has_ended() => MoveStatus::Moving,
            Some(found) if found.row.incomplete => MoveStatus::Incomplete,
            _ => MoveStatus::Done,
        })
    }
}

impl PolicyChange {
    /// Whether it would affect more than one writable disk.
    #[must_use]
    pub fn has_clones(&self) -> bool {
        self.family.writable.len() > 1
    }

    /// Gives the whole family the policy; false if the family has changed since it was read. Writers of release 0.3 would
    /// keep the old policy, so none may be left.
    pub async fn commit(self, policy: PolicyId) -> Result<bool, DiskError> {
        let Family {
            id: family,
            mut record,
            disks,
            ..
        } = self.family;
        let before = std::mem::replace(&mut record.row.policy, policy);
        let mut changes = vec![rewrite(family, &record)];
        if before != policy {
            let earlier = move_record(&self.pool, family).await?;
            let (unchanged, mut row) = earlier.map_or((Absent, MoveRecord::default()), |found| {
                (Version(found.version), found.row)
            });
            row.abandon_step(family, MoveStep::default());
            row.incomplete = false;
            changes.extend([
                put(names::policy_move(family), unchanged, encode(&row)),
                self.pool.disks.queue_work(family),
            ]);
            for (id, disk) in disks.into_iter().filter(|(_, disk)| !disk.row.snapshot) {
                changes.push(put(
                    names::disk(DiskId { family, id }),
                    disk.unchanged(),
                    encode(&disk.row),
                ));
            }
        }
        Ok(commit(&self.pool, changes).await? != Commit::Conflict)
    }
}

async fn move_record(pool: &Pool, family: u128) -> Result<Option<Stored<MoveRecord>>, DiskError> {
    let [found] = pool.get([names::policy_move(family)]).await?;
    found.map(|found| stored(Some(found))).transpose()
}

impl MoveRecord {
    fn has_ended(&self) -> bool {
        self.step == MoveStep::Ended && self.discarded.is_empty()
    }

    fn abandon_step(&mut self, family: u128, next: MoveStep) {
        if let MoveStep::CopyBase(copy) = std::mem::replace(&mut self.step, next) {
            self.discarded.extend([copy.disk, copy.disk.child(family)]);
        }
    }
}

impl Pass {
    pub(super) async fn move_to_policy(&mut self) -> Result<Progress, DiskError> {
        let (family, begun, mut progress) = (self.family.id, Instant::now(), Progress::Done);
        while let Some(mut record) = move_record(&self.pool, family)
            .await?
            .filter(|found| !found.row.has_ended())
        {
            progress = Progress::More;
            self.renew_if_due().await?;
            // A change of the policy after this also changes the record, and the step is not counted.
            self.reload().await?;
            let mut changes = Vec::from_iter(self.move_step(&mut record.row).await?);
            changes.push(put(names::policy_move(family), record.unchanged(), encode(&record.row)));
            if self.try_commit(changes, None).await? == Commit::Conflict || begun.elapsed() > COPY_TIME_MAX {
                break;
            }
        }
        Ok(progress)
    }

    /// Returns what must be committed with the record.
    async fn move_step(&mut self, record: &mut MoveRecord) -> Result<Option<RecordChange>, DiskError> {
        for disk in std::mem::take(&mut record.discarded) {
            self.pool.disks.delete(disk).await?;
        }
        match (record.step, self.family.record.row.base) {
            _ if self.family.disks.is_empty() => record.abandon_step(self.family.id, MoveStep::Ended),
            (MoveStep::Objects { after }, _) => Box::pin(self.move_objects(after, record)).await?,
            (MoveStep::Ended, _) | (_, None) => record.step = MoveStep::Ended,
            (_, Some(base)) => match Box::pin(self.replace_base(base, record)).await {
                Err(DiskError::NotFound | DiskError::Damaged(_)) => {
                    record.abandon_step(self.family.id, MoveStep::Ended);
                    record.incomplete = true;
                }
                result => return result,
            },
        }
        Ok(None)
    }

    async fn move_objects(&mut self, after: Option<u64>, record: &mut MoveRecord) -> Result<(), DiskError> {
        let (ids, next) = self.misplaced(after).await?;
        let before = self.delete_dead(&ids).await?;
        // A move frees nothing under the new policy.
        self.uses_reserve = false;
        self.repack(&before).await?;
        let left = self.delete_dead(&ids).await?;
        let live = |objects: &[Object]| objects.iter().map(|object| object.live).sum::<u64>();
        if left.is_empty() || live(&left) == live(&before) {
            record.incomplete |= !left.is_empty();
            record.step = next;
        }
        Ok(())
    }

    /// Objects of other policies for one repacking, and the step that follows them.
    async fn misplaced(&self, mut after: Option<u64>) -> Result<(Vec<u64>, MoveStep), DiskError> {
        let (family, policy, disks) = (self.family.id, self.family.record.row.policy, &self.pool.disks);
        let list = ListObjects {
            prefix: names::object_prefix(family),
            after: after.map(|object| names::object_key(family, object)),
            limit: SCAN / 4,
            ..ListObjects::default()
        };
        let listed = disks
            .store
            .list_objects(&disks.context(), &self.pool.bucket, list)
            .await?;
        let no_inline = disks
            .store
            .policies()
            .get(policy)
            .is_some_and(|policy| policy.no_inline);
        let (mut ids, mut blocks) = (Vec::new(), 0);
        for (key, row) in listed.entries {
            if blocks >= REPACK_BLOCKS {
                return Ok((ids, MoveStep::Objects { after }));
            }
            after = Some(names::object_of_key(&key).ok_or_else(malformed)?.1);
            let is_misplaced = match row.body {
                BodyPlace::Stream(stream) => stream.policy != policy,
                _ => no_inline,
            };
            if is_misplaced {
                ids.extend(after);
                blocks += row.size / BLOCK_BYTES;
            }
        }
        Ok((
            ids,
            if listed.more {
                MoveStep::Objects { after }
            } else {
                MoveStep::CheckBase
            },
        ))
    }

    /// The copy is recorded before it is created. A stalled pass can only write the same data to it again.
    async fn replace_base(&mut self, base: DiskId, record: &mut MoveRecord) -> Result<Option<RecordChange>, DiskError> {
        let (family, policy, disks) = (self.family.id, self.family.record.row.policy, self.pool.disks.clone());
        let info = disks.info(base).await?;
        let MoveStep::CopyBase(copy) = record.step else {
            record.step = MoveStep::Ended;
            if info.policy != policy {
                let disk = DiskId::new(disks.rng.u128());
                let timeline = disks.timeline(disk).await?;
                record.step = MoveStep::CopyBase(BaseCopy {
                    disk,
                    timeline,
                    next_block: 0,
                });
            }
            return Ok(None);
        };
        disks.create(copy.disk, info.size, policy).await?;
        if copy.next_block < info.size / BLOCK_BYTES {
            let next_block = self.copy_blocks(base, copy).await?;
            record.step = MoveStep::CopyBase(BaseCopy { next_block, ..copy });
            return Ok(None);
        }
        disks.snapshot(copy.disk, copy.disk.child(family)).await?;
        if disks.timeline(copy.disk).await? != copy.timeline {
            record.abandon_step(family, MoveStep::CheckBase);
            return Ok(None);
        }
        let mut replaced = self.family.record.clone();
        replaced.row.base = Some(copy.disk.child(family));
        (record.step, record.discarded) = (MoveStep::Ended, vec![copy.disk, base]);
        Ok(Some(rewrite(family, &replaced)))
    }

    /// Copies up to 32 MiB, and returns the block that follows.
    async fn copy_blocks(&mut self, base: DiskId, copy: BaseCopy) -> Result<u64, DiskError> {
        let disks = &self.pool.disks;
        let source = disks.open_snapshot(base).await?;
        let target = disks.open(copy.disk, disks.info(copy.disk).await?.epoch).await?;
        let (ranges, next) = source.changes(None, copy.next_block).await?;
        let mut at = 0;
        for range in ranges {
            at = at.max(range.start);
            // A piece may span holes, because zeros are not stored.
            while at < range.end {
                self.renew_if_due().await?;
                let (offset, blocks) = (at * BLOCK_BYTES, PIECE_BLOCKS.min(next - at));
                target
                    .write(offset, source.read(offset, blocks * BLOCK_BYTES).await?)
                    .await?;
                at += blocks;
            }
        }
        Ok(next)
    }
}
