//! Backups: the changes between two snapshots turn the older into the newer.

use std::collections::BTreeMap;

use futures::future::join_all;

use super::scenarios::{FIRST, write};
use super::world::{World, tags_of};
use super::{FIRST_BLOCK, Modelled, Simulation};
use crate::page::PAGE_BLOCKS;
use crate::{BLOCK_BYTES, Disk, DiskError, DiskId};

pub(super) struct Backup {
    pub(super) snapshot: DiskId,
    /// By block, without zeros.
    tags: BTreeMap<u64, u32>,
}

/// The next changed blocks with their tags, and where to go on.
pub(super) async fn changes(new: &Disk, old: Option<&Disk>, from: u64) -> Result<(Vec<(u64, u32)>, u64), DiskError> {
    let (ranges, next) = new.changes(old, from).await?;
    assert!(next > from);
    let blocks = Vec::from_iter(ranges.into_iter().flatten());
    let tags = tags_of(&new.read_blocks(&blocks).await?);
    Ok((blocks.into_iter().zip(tags).collect(), next))
}

impl Simulation {
    /// The disk must have been verified just before.
    pub(super) async fn back_up(&self, disk: &mut Modelled) {
        let snapshot = disk.id.child(self.unique().into());
        self.retry(async |disks| disks.snapshot(disk.id, snapshot).await).await;
        let (parent, tags) = disk.backup.take().map(|last| (last.snapshot, last.tags)).unzip();
        let (mut tags, mut from) = (tags.unwrap_or_default(), 0);
        while from < super::SIZE / BLOCK_BYTES {
            let part = self.retry(async |disks| {
                let (new, mut old) = (disks.open_snapshot(snapshot).await?, None);
                if let Some(parent) = parent {
                    old = Some(disks.open_snapshot(parent).await?);
                }
                self.world.random.wait(200).await;
                changes(&new, old.as_ref(), from).await
            });
            let (changed, next) = part.await;
            tags.extend(changed);
            from = next;
        }
        tags.retain(|_, tag| *tag != 0);
        let expected = (FIRST_BLOCK..).zip(disk.contents.concat()).filter(|(_, tag)| *tag != 0);
        assert_eq!(tags, expected.collect(), "the backup of {}", disk.id);
        disk.backup = Some(Backup { snapshot, tags });
        if let Some(parent) = parent {
            self.delete_id(parent).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn changes_are_exact_although_the_map_is_pruned_repacked_and_flattened_between_scans() {
    let (world, disk) = World::with_disk().await;
    let (disks, mut id) = (&world.disks, FIRST);
    join_all((0..800).map(|page| write(&disk, page * PAGE_BLOCKS, &[1, 2, 3]))).await;
    for clone in 2..6 {
        disks.clone_disk(id, id.child(clone), disk.size()).await.unwrap();
        disks.delete(id).await.unwrap();
        id = id.child(clone);
    }
    let disk = disks.open(id, 0).await.unwrap();
    join_all((0..500).map(|page| write(&disk, page * PAGE_BLOCKS + 2, &[0]))).await;
    disks.snapshot(id, id.child(10)).await.unwrap();
    let changed = (0..800).filter(|page| page % 7 > 0);
    let expected = Vec::from_iter(changed.map(|page| (page * PAGE_BLOCKS, page as u32 % 2 * 9)));
    join_all(
        expected
            .iter()
            .map(|(block, tag)| write(&disk, *block, std::slice::from_ref(tag))),
    )
    .await;
    disks.snapshot(id, id.child(11)).await.unwrap();
    let (old, new) = tokio::try_join!(disks.open_snapshot(id.child(10)), disks.open_snapshot(id.child(11))).unwrap();
    let (mut parts, mut from, written) = (Vec::new(), 0, world.written_bytes());
    while from < disk.size() / BLOCK_BYTES {
        let (changed, next) = changes(&new, Some(&old), from).await.unwrap();
        parts.push(changed);
        from = next;
        disks.settle().await.unwrap();
        world.reclaim().await;
    }
    assert!(parts.len() >= 3 && world.written_bytes() > written);
    assert_eq!(parts.concat(), expected);
}
