//! Blocks that move while their disk is open: to other objects, into order, and to another policy.

use std::time::Duration;

use futures::FutureExt;
use store::PolicyId;
use store::testing::Health;

use super::backups::changes;
use super::scenarios::{FIRST, SIZE, read, write};
use super::world::{POLICIES, World};
use crate::{BLOCK_BYTES, DiskId, MoveStatus};

impl World {
    fn set_health(&self, health: Health) {
        self.cluster.data.set_health(self.cluster.data.devices()[0], health);
    }

    async fn set_policy(&self, id: DiskId, policy: PolicyId) {
        let change = self.disks.prepare_policy_change(id).await.unwrap();
        assert!(change.commit(policy).await.unwrap());
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_neither_waits_for_a_repacked_object_nor_reloads_its_page() {
    let (world, disk) = World::with_disk().await;
    write(&disk, 0, &[1; 128]).await;
    write(&disk, 40, &[0; 88]).await;
    world.set_health(Health::Slow(Duration::from_millis(50)));
    let (mut pass, mut zeroed) = (world.disks.pass(FIRST.family, false).boxed(), 0);
    while tokio::time::timeout(Duration::from_millis(20), &mut pass)
        .await
        .is_err()
    {
        // The pass stands still meanwhile.
        let zero = tokio::time::timeout(Duration::from_secs(1), write(&disk, zeroed, &[0]));
        zero.await.unwrap();
        zeroed += 1;
    }
    assert!(zeroed > 2 && world.stored_blocks().await == 40);
    let queries = world.cluster.metadata.queries();
    write(&disk, zeroed, &[0]).await;
    assert_eq!(world.cluster.metadata.queries(), queries);
    assert_eq!(read(&disk, zeroed - 1, 3).await.unwrap(), [0, 0, 1]);
    world.settle().await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_page_is_put_in_order_once_it_is_in_16_objects_and_stays_shared() {
    let (world, disk) = World::with_disk().await;
    let disks = &world.disks;
    for part in (1..16).rev() {
        write(&disk, u64::from(part) * 8, &[part; 8]).await;
        world.settle().await;
    }
    disks.snapshot(FIRST, FIRST.child(2)).await.unwrap();
    disk.refresh().await.unwrap();
    write(&disk, 0, &[99; 8]).await;
    disks.snapshot(FIRST, FIRST.child(3)).await.unwrap();
    let tags = read(&disk, 0, 128).await.unwrap();
    disks.pass(FIRST.family, false).await.unwrap();
    world.set_health(Health::Full);
    world.settle().await;
    assert_eq!(world.written_bytes(), 128 * BLOCK_BYTES);

    world.set_health(Health::Good);
    write(&disk, 128, &[0]).await;
    world.settle().await;
    assert_eq!((world.objects().await, world.written_bytes()), (1, 256 * BLOCK_BYTES));
    assert_eq!(read(&disk, 0, 128).await.unwrap(), tags);
    let (old, new) =
        tokio::try_join!(disks.open_snapshot(FIRST.child(2)), disks.open_snapshot(FIRST.child(3))).unwrap();
    assert_eq!(changes(&new, Some(&old), 0).await.unwrap().0.len(), 8);
}

#[tokio::test(start_paused = true)]
async fn an_open_disk_moves_to_another_policy_with_its_snapshots_and_a_copy_of_its_base() {
    let (world, image) = World::with_disk().await;
    let (disks, id) = (&world.disks, DiskId::new(2));
    write(&image, 1000, &[1, 2]).await;
    write(&image, 90_000, &[3, 4]).await;
    disks.create_on_base(id, SIZE, POLICIES[0], FIRST).await.unwrap();
    let disk = disks.open(id, 0).await.unwrap();
    // The page has more blocks than one repacking moves, and the family more objects than one listing returns.
    for tag in 10..15 {
        write(&disk, 0, &[tag; 128]).await;
        disks.snapshot(id, id.child(tag.into())).await.unwrap();
    }
    for page in 10..280 {
        write(&disk, page * 128, &[7; 8]).await;
    }
    assert_eq!(read(&disk, 1000, 2).await.unwrap(), [1, 2]);
    let stalled = disks.prepare_policy_change(id).await.unwrap();
    world.set_policy(id, POLICIES[1]).await;
    assert!(!stalled.has_clones() && !stalled.commit(POLICIES[0]).await.unwrap());
    disk.refresh().await.unwrap();
    write(&disk, 1001, &[5; 8]).await;
    assert!(world.policies().await.contains(&(id.family, POLICIES[1])));
    assert_eq!(disks.move_status(id).await, Ok(MoveStatus::Moving));
    world.settle().await;
    assert_eq!(disks.move_status(id).await, Ok(MoveStatus::Done));

    disks.delete(FIRST).await.unwrap();
    world.settle().await;
    assert!(world.policies().await.iter().all(|(_, policy)| *policy == POLICIES[1]));
    assert_eq!(read(&disk, 999, 3).await.unwrap(), [0, 1, 5]);
    assert_eq!(read(&disk, 90_000, 2).await.unwrap(), [3, 4]);
    let snapshot = disks.open_snapshot(id.child(10)).await.unwrap();
    assert_eq!(read(&snapshot, 127, 2).await.unwrap(), [10, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_move_that_is_interrupted_anywhere_can_go_on_go_back_or_be_deleted() {
    for case in 0.. {
        let (world, image) = World::with_disk().await;
        let (disks, id, metadata) = (&world.disks, DiskId::new(17), &world.cluster.metadata);
        write(&image, 0, &[1; 8]).await;
        disks.create_on_base(id, SIZE, POLICIES[0], FIRST).await.unwrap();
        disks.delete(FIRST).await.unwrap();
        let disk = disks.open(id, 0).await.unwrap();
        write(&disk, 1, &[2; 8]).await;
        world.settle().await;
        world.set_policy(id, POLICIES[1]).await;
        metadata.set_delay(Duration::from_millis(4));
        let (last, mut pass, mut ended) = (
            metadata.commands().len() + case / 3,
            disks.pass(17, true).boxed(),
            false,
        );
        while !ended && metadata.commands().len() < last {
            ended = tokio::time::timeout(Duration::from_millis(2), &mut pass).await.is_ok();
        }
        drop(pass);
        metadata.set_delay(Duration::ZERO);
        if let Some(wanted) = POLICIES.get(case % 3) {
            world.set_policy(id, *wanted).await;
            world.settle().await;
            assert!(world.policies().await.iter().all(|(_, policy)| policy == wanted));
            assert_eq!(read(&disk, 0, 2).await.unwrap(), [1, 2]);
        }
        disks.delete(id).await.unwrap();
        world.settle().await;
        world.check_empty().await;
        if ended {
            return assert!(case > 30);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_object_makes_a_move_incomplete() {
    let (world, disk) = World::with_disk().await;
    write(&disk, 0, &[1; 8]).await;
    let data = &world.cluster.data;
    let blob = data.blobs(data.devices()[0]).await[0];
    data.lose(data.devices()[0], blob).await;
    world.set_policy(FIRST, POLICIES[1]).await;
    world.disks.settle().await.unwrap();
    assert_eq!(world.disks.move_status(FIRST).await, Ok(MoveStatus::Incomplete));
}
