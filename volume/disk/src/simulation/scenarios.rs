//! Maintenance in situations that random steps rarely reach, and what it costs.

use std::sync::Arc;
use std::time::Duration;

use metadata::command::{Command, NewBody, ObjectChange};
use store::PolicyId;
use store::testing::Health;

use super::world::{World, bytes_of, tags_of};
use crate::page::PAGE_BLOCKS;
use crate::records::{DiskRecord, decode};
use crate::{BLOCK_BYTES, Disk, DiskError, DiskId, Disks, names};

pub(super) const SIZE: u64 = 1 << 40;
pub(super) const FIRST: DiskId = DiskId { family: 1, id: 1 };

pub(super) async fn write(disk: &Disk, block: u64, tags: &[u32]) {
    disk.write(block * BLOCK_BYTES, bytes_of(tags)).await.unwrap();
}

pub(super) async fn read(disk: &Disk, block: u64, blocks: u64) -> Result<Vec<u32>, DiskError> {
    Ok(tags_of(&disk.read(block * BLOCK_BYTES, blocks * BLOCK_BYTES).await?))
}

impl World {
    pub(super) async fn with_disk() -> (Self, Disk) {
        let world = Self::new(1);
        world.disks.create(FIRST, SIZE, PolicyId::default()).await.unwrap();
        let disk = world.disks.open(FIRST, 0).await.unwrap();
        (world, disk)
    }

    async fn open_clone(&self, source: DiskId, id: u128) -> Disk {
        self.disks.clone_disk(source, source.child(id), SIZE).await.unwrap();
        self.disks.open(source.child(id), 0).await.unwrap()
    }

    pub(super) async fn stored_blocks(&self) -> u64 {
        self.disks.info(FIRST).await.unwrap().family_bytes / BLOCK_BYTES
    }

    pub(super) fn written_bytes(&self) -> u64 {
        let size = |(_, command)| match command {
            Command::ChangeRecords {
                object: Some(ObjectChange::Put { object, .. }),
                ..
            } => match object.body {
                NewBody::Inline(bytes) => bytes.len() as u64,
                NewBody::Stored(stored) => stored.stream.size,
            },
            _ => 0,
        };
        self.cluster.metadata.commands().into_iter().map(size).sum()
    }

    async fn pass_time(&self, seconds: u64) {
        for _ in 0..seconds {
            self.cluster.clock.advance_ms(1000);
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn random_overwrites_cost_less_than_three_bytes_per_byte() {
    const BLOCKS: u64 = 512;
    let (world, disk) = World::with_disk().await;
    let mut tags: Vec<u32> = (1..=BLOCKS as u32).collect();
    write(&disk, 0, &tags).await;
    let filled = world.written_bytes();
    for _ in 0..3 * BLOCKS / 32 {
        let blocks = [(); 32].map(|()| world.random.below(BLOCKS));
        blocks.iter().for_each(|block| tags[*block as usize] += 1000);
        futures::future::join_all(blocks.map(|block| write(&disk, block, &tags[block as usize..][..1]))).await;
        world.disks.pass(FIRST.family, false).await.unwrap();
        assert!(world.stored_blocks().await <= 2 * BLOCKS);
    }
    world.settle().await;
    assert!(world.written_bytes() - filled < 3 * 3 * filled);
    assert_eq!(read(&disk, 0, BLOCKS).await.unwrap(), tags);
}

#[tokio::test(start_paused = true)]
async fn single_blocks_leave_the_metadata_disks() {
    let (world, disk) = World::with_disk().await;
    for page in 0..140 {
        write(&disk, page * PAGE_BLOCKS, &[page as u32 + 1]).await;
    }
    world.settle().await;
    assert_eq!(world.objects().await, 1);
    assert_eq!(read(&disk, 139 * PAGE_BLOCKS, 2).await.unwrap(), [140, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_block_that_only_two_clones_share_is_freed_when_both_have_overwritten_it() {
    let (world, first) = World::with_disk().await;
    write(&first, 0, &[1; 8]).await;
    let second = world.open_clone(FIRST, 2).await;
    for (block, stored) in [(8, 24), (0, 32)] {
        write(&first, block, &[2; 8]).await;
        write(&second, block, &[3; 8]).await;
        world.settle().await;
        assert_eq!(world.stored_blocks().await, stored);
    }
}

#[tokio::test(start_paused = true)]
async fn long_chains_are_cut_without_copying_data_while_their_disks_are_open() {
    let (world, mut disk) = World::with_disk().await;
    for id in 1..=12 {
        write(&disk, u64::from(id) * PAGE_BLOCKS, &[id; 8]).await;
        disk = world.open_clone(FIRST.child(id.into()), u128::from(id) + 1).await;
        if id % 2 == 1 {
            world.disks.delete(FIRST.child(id.into())).await.unwrap();
        }
    }
    let written = world.written_bytes();
    world.settle().await;
    assert_eq!(world.written_bytes(), written);
    for (_, record) in world.records().await.iter().filter(|(name, _)| name[0] == names::DISK) {
        assert!(decode::<DiskRecord>(&record.value).unwrap().chain.len() <= 4);
    }
    for id in 1..=12 {
        write(&disk, u64::from(id) * PAGE_BLOCKS, &[99]).await;
        assert_eq!(read(&disk, u64::from(id) * PAGE_BLOCKS, 2).await.unwrap(), [99, id]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_frees_more_objects_than_an_entry_can_count_takes_several() {
    let (world, disk) = World::with_disk().await;
    for block in 0..=store::RECORD_CHANGES_MAX as u64 / 2 {
        write(&disk, block * 7, &[1]).await;
    }
    world.disks.delete(FIRST).await.unwrap();
    world.settle().await;
    world.check_empty().await;
}

#[tokio::test(start_paused = true)]
async fn a_full_cluster_frees_dead_objects_and_repacks_into_its_reserve() {
    let (world, disk) = World::with_disk().await;
    write(&disk, 0, &[1; 16]).await;
    write(&disk, 16, &[2; 16]).await;
    let data = &world.cluster.data;
    data.set_health(data.devices()[0], Health::Full);
    disk.zero(0, 28 * BLOCK_BYTES).await.unwrap();
    world.settle().await;
    assert_eq!(world.stored_blocks().await, 4);
}

/// A metadata backup keeps all that is stored at its moment.
#[tokio::test(start_paused = true)]
async fn a_disk_that_is_overwritten_twice_a_second_stores_less_than_two_versions() {
    const BLOCKS: u64 = 2048;
    let (world, disk) = World::with_disk().await;
    tokio::spawn(world.disks.clone().maintain());
    let mut most = 0;
    for step in 0..72 {
        write(&disk, step % 8 * (BLOCKS / 8), &[1; BLOCKS as usize / 8]).await;
        tokio::time::sleep(Duration::from_millis(62)).await;
        world.reclaim().await;
        // The first pass learns the rate.
        if step > 52 {
            most = most.max(world.stored_blocks().await);
        }
    }
    assert!(most < 2 * BLOCKS, "{most}");
}

#[tokio::test(start_paused = true)]
async fn single_blocks_are_not_merged_into_the_reserve() {
    let (world, disk) = World::with_disk().await;
    let data = &world.cluster.data;
    data.set_health(data.devices()[0], Health::Full);
    for block in 0..40 {
        write(&disk, block, &[1]).await;
    }
    world.disks.pass(FIRST.family, true).await.unwrap();
    assert_eq!(world.objects().await, 40);
    data.set_health(data.devices()[0], Health::Good);
    world.settle().await;
    assert_eq!(world.objects().await, 1);
}

#[tokio::test(start_paused = true)]
async fn dead_objects_are_freed_while_repacking_fails() {
    let (world, disk) = World::with_disk().await;
    write(&disk, 0, &[1; 16]).await;
    write(&disk, 16, &[2; 16]).await;
    let data = &world.cluster.data;
    data.set_health(data.devices()[0], Health::Down);
    disk.zero(0, 28 * BLOCK_BYTES).await.unwrap();
    assert!(world.disks.settle().await.is_err());
    assert_eq!(world.stored_blocks().await, 16);
    data.set_health(data.devices()[0], Health::Good);
    world.settle().await;
    assert_eq!(world.stored_blocks().await, 4);
}

#[tokio::test(start_paused = true)]
async fn another_process_takes_over_the_work_of_a_dead_one_and_then_writes_nothing() {
    let (world, disk) = World::with_disk().await;
    write(&disk, 0, &[1; 8]).await;
    world.disks.delete(FIRST).await.unwrap();
    let clock = Arc::new(world.cluster.clock.clone());
    tokio::spawn(Disks::new(world.cluster.store.clone(), clock, world.random.0.clone()).maintain());
    world.pass_time(10).await;
    assert_eq!(world.objects().await, 1);
    world.pass_time(20).await;
    world.check_empty().await;
    let commands = world.cluster.metadata.commands().len();
    world.pass_time(30).await;
    assert_eq!(world.cluster.metadata.commands().len(), commands);
}

#[tokio::test(start_paused = true)]
async fn the_readers_of_a_lost_object_are_damaged_until_they_overwrite_it() {
    let (world, disk) = World::with_disk().await;
    let (disks, data) = (&world.disks, &world.cluster.data);
    let (before, after, on_base) = (FIRST.child(2), FIRST.child(3), DiskId::new(4));
    write(&disk, 20, &[1]).await;
    disks.snapshot(FIRST, before).await.unwrap();
    write(&disk, 0, &[2; 16]).await;
    disk.zero(0, 12 * BLOCK_BYTES).await.unwrap();
    disks.snapshot(FIRST, after).await.unwrap();
    disks
        .create_on_base(on_base, SIZE, PolicyId::default(), after)
        .await
        .unwrap();
    assert_eq!(disks.damaged().await.unwrap(), crate::Damage::default());

    let blob = data.blobs(data.devices()[0]).await[0];
    data.lose(data.devices()[0], blob).await;
    world.execute(Command::MarkShort {
        write: blob.id.write,
        first: 0,
        count: 1,
        devices: Vec::new(),
    });
    disks.settle().await.unwrap();
    assert!(matches!(read(&disk, 12, 1).await, Err(DiskError::Damaged(_))));
    let listed = async || {
        let damaged = disks.damaged().await.unwrap();
        for id in [FIRST, before, after] {
            assert_eq!(disks.is_damaged(id).await, Ok(damaged.contains(&id)));
        }
        [FIRST, before, after, on_base].map(|id| damaged.contains(&id))
    };
    assert_eq!(listed().await, [true, false, true, true]);
    write(&disk, 12, &[3; 4]).await;
    assert_eq!(listed().await, [false, false, true, true]);
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_was_deleted_first_is_never_created() {
    let (world, _) = World::with_disk().await;
    let (disks, new, child, policy) = (&world.disks, DiskId::new(2), FIRST.child(3), PolicyId(0));
    tokio::try_join!(disks.delete(new), disks.delete(child)).unwrap();
    world.settle().await;
    world.cluster.clock.advance_ms(6 * store::DAY_MS);
    disks.sweep().await.unwrap();
    assert_eq!(disks.create(new, SIZE, policy).await, Err(DiskError::NotFound));
    assert_eq!(disks.snapshot(FIRST, child).await, Err(DiskError::NotFound));
    assert_eq!(disks.clone_disk(FIRST, child, SIZE).await, Err(DiskError::NotFound));
    let on_base = disks.create_on_base(new, SIZE, policy, FIRST).await;
    assert!(matches!(on_base, Err(DiskError::Invalid(_))));
    disks.delete(FIRST).await.unwrap();
    world.settle().await;
    let left_by_0_3 = crate::records::mark(names::marker(names::FRAGMENTED, 1, 0));
    let _ = disks
        .pool(1)
        .await
        .unwrap()
        .commit(vec![left_by_0_3], None)
        .await
        .unwrap();
    world.check_empty().await;
}
