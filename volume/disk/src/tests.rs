//! Disks on a cluster in memory: costs, limits and single faults. The simulation covers their interleavings.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::{Rng, SeededRng};
use futures::future::try_join_all;
use store::PolicyId;
use store::testing::{Cluster, Health, Outage};

use crate::page::{PAGE_BLOCKS, Page, Slot};
use crate::records::{DiskRecord, Layer, decode, encode};
use crate::{BLOCK, BLOCK_BYTES, Disk, DiskError, DiskId, Disks, Extent, REQUEST_BYTES_MAX, names};

const ID: DiskId = DiskId { family: 1, id: 1 };
const SIZE: u64 = 1 << 40;

struct Fixture {
    cluster: Cluster,
    disks: Disks,
    disk: Disk,
}

impl Fixture {
    async fn new() -> Self {
        let cluster = Cluster::default();
        let disks = Disks::new(
            cluster.store.clone(),
            Arc::new(cluster.clock.clone()),
            Arc::new(SeededRng::new(7)),
        );
        disks.create(ID, SIZE, PolicyId(0)).await.unwrap();
        let disk = disks.open(ID, 0).await.unwrap();
        Self { cluster, disks, disk }
    }

    async fn open(&self, id: DiskId) -> Disk {
        let epoch = self.disks.info(id).await.unwrap().epoch;
        self.disks.open(id, epoch).await.unwrap()
    }

    /// The queries and commits that `work` takes.
    async fn cost(&self, work: impl Future) -> (usize, usize) {
        let metadata = &self.cluster.metadata;
        let (queries, commits) = (metadata.queries(), metadata.commands().len());
        work.await;
        (metadata.queries() - queries, metadata.commands().len() - commits)
    }

    fn set_health(&self, health: Health) {
        for device in self.cluster.data.devices() {
            self.cluster.data.set_health(device, health);
        }
    }
}

/// Fills one block with each byte.
async fn write(disk: &Disk, block: u64, fills: &[u8]) -> Result<(), DiskError> {
    let blocks: Vec<_> = fills.iter().map(|fill| [*fill; BLOCK]).collect();
    disk.write(block * BLOCK_BYTES, blocks.concat().into()).await
}

async fn read(disk: &Disk, block: u64, blocks: u64) -> Vec<u8> {
    let data = disk.read(block * BLOCK_BYTES, blocks * BLOCK_BYTES).await.unwrap();
    assert!(data.chunks(BLOCK).all(|block| block == [block[0]; BLOCK]));
    data.chunks(BLOCK).map(|block| block[0]).collect()
}

fn extent(blocks: u64, data: bool) -> Extent {
    let length = blocks * BLOCK_BYTES;
    Extent { length, data }
}

#[tokio::test(start_paused = true)]
async fn dur_1_a_write_larger_than_a_batch_is_read_by_the_next_opening() {
    let f = Fixture::new().await;
    let mut data = vec![0; 5 << 20];
    SeededRng::new(1).fill(&mut data);
    f.disk.write(3 * BLOCK_BYTES, data.clone().into()).await.unwrap();
    for (block, blocks) in [(100, 2), (300, 50)] {
        write(&f.disk, block as u64 + 3, &vec![9; blocks]).await.unwrap();
        data[block * BLOCK..][..blocks * BLOCK].fill(9);
    }
    assert!(f.open(ID).await.read(3 * BLOCK_BYTES, 5 << 20).await.unwrap() == data);
}

#[tokio::test(start_paused = true)]
async fn waiting_writes_share_one_commit_and_the_later_one_wins() {
    let f = Fixture::new().await;
    let disk = &f.disk;
    let writes = (0..20).map(|n| async move { write(disk, u64::from(n % 10) * 1000, &[n + 1]).await });
    assert_eq!(f.cost(try_join_all(writes)).await, (1, 1));
    assert_eq!(read(disk, 3000, 2).await, [14, 0]);
    assert_eq!(f.disks.info(ID).await.unwrap().family_bytes, 10 * BLOCK_BYTES);
    assert_eq!(f.cost(write(disk, 1, &[1])).await, (0, 1));
}

#[tokio::test(start_paused = true)]
async fn concurrent_large_writes_to_the_same_pages_do_not_conflict() {
    let f = Fixture::new().await;
    let disk = &f.disk;
    let writes = (1..=6).map(|n| async move { write(disk, 5, &[n; 256]).await });
    assert_eq!(f.cost(try_join_all(writes)).await.1, 2);
    assert_eq!(read(disk, 5, 256).await, [6; 256]);
}

#[tokio::test(start_paused = true)]
async fn zeros_take_no_space_and_holes_cost_no_time() {
    let f = Fixture::new().await;
    let far = SIZE / BLOCK_BYTES / 2;
    write(&f.disk, far, &[1, 0, 2]).await.unwrap();
    let info = f.disks.info(ID).await.unwrap();
    assert_eq!([info.used_bytes, info.family_bytes], [2 * BLOCK_BYTES; 2]);
    assert_eq!(f.disk.extents(0, SIZE).await.unwrap(), [extent(far, false)]);
    let extents = f.disk.extents(SIZE / 2, SIZE / 2).await.unwrap();
    assert_eq!(extents[..3], [extent(1, true), extent(1, false), extent(1, true)]);
    let (queries, commits) = f.cost(f.disk.zero(0, SIZE)).await;
    assert!(queries < 12 && commits == 1, "{queries} {commits}");
    assert_eq!(read(&f.disk, far, 3).await, [0; 3]);
    assert_eq!(f.disks.info(ID).await.unwrap().used_bytes, 0);
}

#[tokio::test(start_paused = true)]
async fn only_the_latest_opening_writes() {
    let f = Fixture::new().await;
    assert_eq!(read(&f.disk, 0, 1).await, [0]);
    let second = f.open(ID).await;
    assert_eq!(write(&f.disk, 0, &[1]).await, Err(DiskError::Fenced));
    assert_eq!(read(&second, 0, 1).await, [0]);
    f.disks.fence(ID).await.unwrap();
    assert_eq!(second.zero(0, BLOCK_BYTES).await, Err(DiskError::Fenced));
    assert_eq!(f.disks.open(ID, second.epoch()).await.unwrap_err(), DiskError::Fenced);
}

#[tokio::test(start_paused = true)]
async fn a_handle_commits_nothing_after_its_shard_went_back_although_the_epoch_is_the_same() {
    let fixture = Fixture::new().await;
    for fills in [[2], [0]] {
        let disk = fixture.open(ID).await;
        write(&disk, 0, &[1]).await.unwrap();
        let pool = crate::disks::pool_name(ID.family);
        fixture.cluster.mark_restored(store::VOLUME_PROJECT, &pool).await;
        assert_eq!(write(&disk, 0, &fills).await, Err(DiskError::Fenced));
        assert_eq!(read(&fixture.open(ID).await, 0, 1).await, [1]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_of_unknown_outcome_closes_the_handle() {
    let f = Fixture::new().await;
    f.cluster.metadata.set_outage(Outage::AnswersLost);
    let error = write(&f.disk, 0, &[1, 1]).await.unwrap_err();
    assert!(matches!(error, DiskError::Uncertain(_)) && !error.is_full());
    f.cluster.metadata.set_outage(Outage::None);
    assert_eq!(write(&f.disk, 0, &[2]).await, Err(error.clone()));
    assert_eq!(f.disk.read(0, BLOCK_BYTES).await, Err(error));
    assert_eq!(read(&f.open(ID).await, 0, 2).await, [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_write_does_not_overtake_the_next() {
    let f = Fixture::new().await;
    f.set_health(Health::Slow(Duration::from_millis(100)));
    let slow = tokio::time::timeout(Duration::from_millis(10), write(&f.disk, 0, &[1; 8]));
    assert!(slow.await.is_err());
    write(&f.disk, 0, &[2]).await.unwrap();
    assert_eq!(read(&f.disk, 0, 2).await, [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_write_of_up_to_four_blocks_needs_only_the_log() {
    let f = Fixture::new().await;
    f.set_health(Health::Down);
    write(&f.disk, 0, &[1; 4]).await.unwrap();
    write(&f.disk, 0, &[2; 5]).await.unwrap_err();
    assert_eq!(read(&f.disk, 0, 4).await, [1; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_full_or_unreachable_cluster_is_no_damage() {
    let f = Fixture::new().await;
    f.set_health(Health::Full);
    let error = write(&f.disk, 0, &[1; 8]).await.unwrap_err();
    assert!(matches!(error, DiskError::Unavailable(_)) && error.is_full(), "{error}");
    f.set_health(Health::Good);
    write(&f.disk, 0, &[1; 8]).await.unwrap();
    f.set_health(Health::Down);
    assert!(matches!(
        f.disk.read(0, BLOCK_BYTES).await,
        Err(DiskError::Unavailable(_))
    ));
    f.set_health(Health::Good);
    assert_eq!(read(&f.disk, 0, 2).await, [1, 1]);
    f.cluster.metadata.set_outage(Outage::Full);
    assert!(write(&f.disk, 0, &[2]).await.unwrap_err().is_full());
}

#[tokio::test(start_paused = true)]
async fn a_missing_object_is_an_error_until_it_is_overwritten() {
    let f = Fixture::new().await;
    write(&f.disk, 0, &[1]).await.unwrap();
    let pool = f.disks.pool(ID.family).await.unwrap();
    let (objects, _) = pool.scan(&[names::OBJECT], None, 1).await.unwrap();
    let key = names::object_key(ID.family, names::number_of(&objects[0].0).unwrap());
    let _ = pool.commit(Vec::new(), Some(key)).await.unwrap();
    assert!(matches!(f.disk.read(0, BLOCK_BYTES).await, Err(DiskError::Damaged(_))));
    write(&f.disk, 0, &[2]).await.unwrap();
    assert_eq!(read(&f.disk, 0, 1).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn snapshots_clones_and_extension_do_not_disturb_the_writer() {
    let f = Fixture::new().await;
    let (snapshot, clone) = (ID.child(2), ID.child(3));
    write(&f.disk, 0, &[1, 1]).await.unwrap();
    tokio::try_join!(f.disks.snapshot(ID, snapshot), f.disks.extend(ID, 2 * SIZE)).unwrap();
    write(&f.disk, 0, &[2]).await.unwrap();
    assert_eq!(f.disk.size(), 2 * SIZE);
    f.disks.snapshot(ID, snapshot).await.unwrap();
    f.disks.clone_disk(snapshot, clone, 2 * SIZE).await.unwrap();
    assert_eq!(f.disks.info(clone).await.unwrap().used_bytes, 2 * BLOCK_BYTES);
    let (snapshot, clone) = (f.disks.open_snapshot(snapshot).await.unwrap(), f.open(clone).await);
    write(&clone, 1, &[3]).await.unwrap();
    assert_eq!(write(&snapshot, 0, &[4]).await, Err(DiskError::ReadOnly));
    assert_eq!(read(&f.disk, 0, 2).await, [2, 1]);
    assert_eq!(read(&snapshot, 0, 2).await, [1, 1]);
    assert_eq!(read(&clone, 0, 2).await, [1, 3]);
}

#[tokio::test(start_paused = true)]
async fn costs_do_not_grow_with_snapshots_or_data() {
    let f = Fixture::new().await;
    write(&f.disk, 0, &[1]).await.unwrap();
    let mut costs = Vec::new();
    for n in 2..30 {
        let round = async {
            f.disks.snapshot(ID, ID.child(n)).await.unwrap();
            f.disks.clone_disk(ID, ID.child(100 + n), SIZE).await.unwrap();
            let disk = f.open(ID).await;
            assert_eq!(read(&disk, 0, 1).await, [1]);
            write(&disk, n as u64 * PAGE_BLOCKS, &[2]).await.unwrap();
        };
        costs.push(f.cost(round).await);
    }
    assert!(costs.iter().all(|cost| *cost == costs[0]), "{costs:?}");
}

#[tokio::test(start_paused = true)]
async fn disks_in_other_shards_share_a_base() {
    let f = Fixture::new().await;
    write(&f.disk, 0, &[1, 2, 3, 4]).await.unwrap();
    assert!(f.disks.is_alone(ID).await.unwrap());
    let create = |id| f.disks.create_on_base(DiskId::new(id), SIZE, PolicyId(0), ID);
    try_join_all((2..22).chain([2]).map(create)).await.unwrap();
    assert!(!f.disks.is_alone(ID).await.unwrap());
    let disk = f.open(DiskId::new(2)).await;
    assert_eq!(disk.extents(0, SIZE).await.unwrap()[0], extent(4, true));
    write(&disk, 0, &[9, 0]).await.unwrap();
    disk.zero(2 * BLOCK_BYTES, BLOCK_BYTES).await.unwrap();
    assert_eq!(read(&disk, 0, 5).await, [9, 0, 0, 4, 0]);
    assert_eq!(read(&f.open(DiskId::new(3)).await, 0, 4).await, [1, 2, 3, 4]);
    assert_eq!(f.disks.info(DiskId::new(2)).await.unwrap().family_bytes, BLOCK_BYTES);
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_creation_ends_although_its_base_was_replaced() {
    for commits in [1, 2] {
        let (f, id, replacement) = (Fixture::new().await, DiskId::new(17), DiskId::new(2));
        write(&f.disk, 0, &[7]).await.unwrap();
        f.cluster.metadata.set_outage(Outage::AnswersLost);
        for _ in 0..commits {
            f.disks.create_on_base(id, SIZE, PolicyId(0), ID).await.unwrap_err();
        }
        f.cluster.metadata.set_outage(Outage::None);
        assert_eq!(f.disks.is_alone(ID).await, Ok(commits == 1));
        f.disks.delete(ID).await.unwrap();
        f.disks.settle().await.unwrap();
        f.disks.create(replacement, SIZE, PolicyId(0)).await.unwrap();
        write(&f.open(replacement).await, 0, &[7]).await.unwrap();
        f.disks
            .create_on_base(id, SIZE, PolicyId(0), replacement)
            .await
            .unwrap();
        assert_eq!(read(&f.open(id).await, 0, 1).await, [7]);
        f.disks.delete(id).await.unwrap();
        f.disks.settle().await.unwrap();
        for base in [ID, replacement] {
            assert_eq!(f.disks.is_alone(base).await, Ok(true));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn bad_requests_change_nothing() {
    let f = Fixture::new().await;
    let requests = async {
        let invalid = [
            f.disk.write(512, vec![1; BLOCK].into()).await,
            f.disk.write(0, Bytes::from_static(b"short")).await,
            f.disk.read(0, REQUEST_BYTES_MAX + BLOCK_BYTES).await.map(drop),
            f.disks.create(DiskId::new(17), 0, PolicyId(0)).await,
            f.disks
                .create_on_base(DiskId::new(17), BLOCK_BYTES, PolicyId(0), ID)
                .await,
            f.disks.clone_disk(ID, ID.child(2), BLOCK_BYTES).await,
            f.disks.snapshot(ID, DiskId::new(17)).await,
            f.disks.extend(ID, 1 << 60).await,
            f.disks.open_snapshot(ID).await.map(drop),
        ];
        assert!(
            invalid
                .iter()
                .all(|result| matches!(result, Err(DiskError::Invalid(_)))),
            "{invalid:?}"
        );
        assert_eq!(
            write(&f.disk, SIZE / BLOCK_BYTES - 1, &[1, 1]).await,
            Err(DiskError::OutOfRange)
        );
        assert_eq!(f.disk.zero(1 << 63, 1 << 63).await, Err(DiskError::OutOfRange));
        assert_eq!(f.disks.fence(ID.child(9)).await, Err(DiskError::NotFound));
    };
    assert_eq!(f.cost(requests).await.1, 0);
}

#[test]
fn format_1_is_stable() {
    let mut page = Page::default();
    let data = |index| Slot::Data {
        object: 300,
        index,
        exclusive: true,
    };
    page.slots[..3].copy_from_slice(&[Slot::Zero, data(5), data(6)]);
    let bytes = [1, 3, 1, 1, 2, 2, 0xac, 2, 5, 1, 125, 0];
    assert_eq!(page.encode(), bytes[..]);
    assert_eq!(Page::decode(&bytes), Ok(page));
    assert!(Page::decode(&[1, 1, 127, 0]).is_err() && Page::decode(&[2, 1, 128, 0]).is_err());

    let layer = Layer { disk: 5, number: 6 };
    let disk = DiskRecord {
        size: 4096,
        epoch: 3,
        snapshot: false,
        chain: vec![layer],
        inherited_blocks: 7,
    };
    assert_eq!(decode(&[1, 0x80, 0x20, 3, 0, 1, 5, 6, 7]), Ok(disk));
    let name = [
        &b"p"[..],
        &[0; 15],
        &[1],
        &[0; 7],
        &[2],
        &[0; 15],
        &[5],
        &[0xff; 7],
        &[0xf9],
    ]
    .concat();
    assert_eq!(names::page(1, 2, layer), name);
    assert_eq!(decode(&encode(&ID.child(u128::MAX))), Ok(ID.child(u128::MAX)));
}

#[tokio::test(start_paused = true)]
async fn a_large_read_returns_its_own_blocks_in_any_layout() {
    let Fixture { disk, .. } = &Fixture::new().await;
    let mut fills = Vec::from_iter(1..=200);
    write(disk, 10, &fills).await.unwrap();
    assert_eq!(read(disk, 13, 100).await, fills[3..103]);
    assert_eq!(read(disk, 9, 202).await, [&[0], &fills[..], &[0]].concat());
    // The first object still covers the whole range.
    fills[50] = 255;
    write(disk, 60, &[255]).await.unwrap();
    assert_eq!(read(disk, 13, 100).await, fills[3..103]);
}
