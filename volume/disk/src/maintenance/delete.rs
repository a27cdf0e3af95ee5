//! Deletes a disk or snapshot. Its record is removed immediately, and the pages that only it may have read are queued for
//! pruning.

use std::ops::RangeInclusive;

use ledger::retry;
use store::RecordCondition::{Absent, Any};

use super::family::{LayerPages, rewrite};
use super::pass::Pass;
use super::{remove, remove_version, scan_all};
use crate::disks::commit;
use crate::pool::Commit;
use crate::records::{DiskRecord, Layer, check, decode, encode, mark, put, stored};
use crate::{DiskError, DiskId, Disks, names};

impl Disks {
    /// Deletes a disk or snapshot, if it exists, and fences its handles. Its snapshots and clones keep their data. The space is
    /// freed by [`Self::maintain`]. The id cannot be created afterwards, even if it never was.
    pub async fn delete(&self, id: DiskId) -> Result<(), DiskError> {
        let pool = self.pool(id.family).await?;
        retry(|| async {
            let [family, disk] = pool.get([names::family(id.family), names::disk(id)]).await?;
            let mut changes = match family {
                // An interrupted creation may have left a family without the disk.
                Some(_) => vec![rewrite(id.family, &stored(family)?), self.queue_work(id.family)],
                None => vec![check(names::family(id.family), Absent)],
            };
            changes.push(put(names::tombstone(id), Any, encode(&self.clock.now_ms())));
            if let Some(disk) = disk {
                changes.extend([
                    remove_version(names::disk(id), disk.version),
                    remove(names::mapped(id)),
                    remove(names::unmapped(id)),
                    put(names::deleted(id), Any, disk.value),
                ]);
            }
            Ok((commit(&pool, changes).await? != Commit::Conflict).then_some(()))
        })
        .await
    }
}

impl Pass {
    pub(super) async fn queue_pages_of_deleted(&mut self) -> Result<(), DiskError> {
        let id = self.family.id;
        let deleted = scan_all(&self.pool, &names::prefix(names::DELETED, id)).await?;
        if !deleted.is_empty() {
            self.reload().await?;
        }
        for (name, record) in deleted {
            let chain = decode::<DiskRecord>(&record.value)?.chain;
            let affected = affected_layers(&chain, &self.family.chains().collect::<Vec<_>>());
            for (disk, layers) in affected {
                let mut list = LayerPages::new(id, disk, layers);
                while let Some(pages) = list.next(&self.pool).await? {
                    let markers = pages.into_iter().map(|page| mark(names::copied(id, page))).collect();
                    self.commit(markers).await?;
                }
            }
            self.commit(vec![remove(name)]).await?;
        }
        Ok(())
    }
}

/// The layers in which a deleted chain differs from the nearest remaining one. That one reads the same version of every
/// other page, so deleting a snapshot costs as much as was written between it and its neighbour.
fn affected_layers(deleted: &[Layer], remaining: &[&[Layer]]) -> Vec<(u128, RangeInclusive<u64>)> {
    let mut affected = Vec::new();
    for (at, &Layer { disk, number }) in deleted.iter().enumerate() {
        let nearest = remaining
            .iter()
            .filter(|chain| chain[0].disk == disk && chain[1..] == deleted[at + 1..])
            .map(|chain| chain[0].number)
            .min_by_key(|other| other.abs_diff(number));
        match nearest {
            None => affected.push((disk, 0..=number)),
            Some(other) => {
                affected.extend((other != number).then(|| (disk, other.min(number) + 1..=other.max(number))));
                break;
            }
        }
    }
    affected
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_visits_only_the_difference_to_the_nearest_disk() {
        let layer = |disk, number| Layer { disk, number };
        let (oldest, middle, volume) = ([layer(1, 1)], [layer(1, 3)], [layer(1, 9)]);
        let clone = [layer(2, 1), layer(1, 3)];
        assert_eq!(affected_layers(&oldest, &[&middle, &volume]), [(1, 2..=3)]);
        assert_eq!(affected_layers(&volume, &[&oldest, &middle]), [(1, 4..=9)]);
        assert_eq!(affected_layers(&clone, &[&middle, &volume]), [(2, 0..=1)]);
        assert_eq!(affected_layers(&middle, &[&clone]), [(1, 0..=3)]);
    }
}
