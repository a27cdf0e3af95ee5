//! Tests of the metadata scans on a complete node: after a restore or a recovery, and after disks came back empty.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use client::{DataPlane, MetadataPlane, ReportedBy, TimelineSwitch};
use clock::{Rng, SystemRng, WallClock};
use futures::StreamExt;
use ids::{DeviceId, PolicyId, ShardId, WriteId};
use metadata::command::{Command, Condition, NewBody, RecordCondition};
use metadata::model::{ShortChunks, Stored, Stream, VersionSelector};
use metadata::query::{Found, Query};

use super::admitted_clients::{self, Admitted};
use super::lost_streams::lost_among;
use super::passes::{self, RestoreCheck};
use super::test_bench::{Bench, CHUNK, DEADLINE, DEVICES, Fragile, tell};
use super::{emptied, restore_check};
use crate::WorkOptions;
use crate::shard::{RESTORED_KEY, RESTORED_TABLE};
use crate::start_tests::until;

/// The bench's disk that is in no ring.
const OUTSIDE: DeviceId = DeviceId(DEVICES - 1);

impl Bench {
    /// A node on which the first passes have ended, and no other comes by itself.
    async fn at_rest() -> Self {
        let bench = Self::start_with(WorkOptions {
            idle_pause: Duration::from_millis(20),
            repair_interval: Duration::from_secs(3600),
            repair_pause: Duration::ZERO,
            ..WorkOptions::default()
        })
        .await;
        bench.all_compared().await;
        until("the first search has ended", async || {
            let passes = passes::read(bench.client(), DEADLINE).await.unwrap();
            passes.search_ended_ms.is_some() && passes.scrub_ended_ms.len() == DEVICES as usize
        })
        .await;
        bench
    }

    async fn all_compared(&self) {
        until("all devices count as compared", async || {
            let details = self.client().node_details(DEADLINE).await;
            let devices = details.values().flatten().flat_map(|details| &details.devices);
            devices.filter(|device| device.compared_ms.is_some()).count() == DEVICES as usize
        })
        .await;
    }

    /// Writes what a restore writes on top of the backup's records, always of the same backup.
    async fn restore(&self) {
        let (client, expect) = (self.client(), RecordCondition::Any);
        let put = client.put_record(RESTORED_TABLE, RESTORED_KEY, expect, "77".into(), DEADLINE);
        put.await.unwrap();
    }

    /// Writes what a recovery writes into a shard.
    async fn recover(&self, shard: ShardId, from_backup: bool) {
        let mark = TimelineSwitch {
            id: SystemRng.u128(),
            at_ms: self.clock.now_ms() + 1,
            as_of_ms: 77,
            from_backup,
        };
        tell(self.client(), shard, mark.command(shard)).await;
    }

    async fn is_unaccepted(&self) -> bool {
        let passes = passes::read(self.client(), DEADLINE).await.unwrap();
        passes.timeline_switch.is_unaccepted
    }

    async fn fence(&self) -> u64 {
        let query = Query::Fence { policy: PolicyId(0) };
        match self.client().query(self.bucket.shard, query, DEADLINE).await {
            Ok(Ok(Found::Fence(fence))) => fence,
            other => panic!("{other:?}"),
        }
    }

    async fn check(&self) -> RestoreCheck {
        passes::read(self.client(), DEADLINE).await.unwrap().restore
    }

    /// The lost chunks at the moment when the check has ended.
    async fn lost_after_check(&self) -> u64 {
        until("the check has ended", async || {
            matches!(self.check().await, RestoreCheck::Ended { backup_ms: 77, .. })
        })
        .await;
        self.summary().await.lost_chunks
    }

    async fn check_waits_for(&self, devices: &str) {
        until("the check waits for the disk", async || {
            let name = format!("from {devices}, which");
            matches!(self.check().await, RestoreCheck::Running { waits_for: Some(what), .. } if what.contains(&name))
        })
        .await;
    }

    /// Commits an object whose data is on no disk.
    async fn commit_gone(&self) {
        self.commit(&self.stream_of(PolicyId(0)).0, &[], true).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sec_1_clients_stay_out_after_each_recovery_even_once_it_is_accepted() {
    let bench = Bench::at_rest().await;
    let (sender, mut admitted) = tokio::sync::watch::channel(None);
    let report = Box::new(move |admitted| drop(sender.send_replace(admitted)));
    let following = tokio::spawn(admitted_clients::follow(bench.client().clone(), report));
    let mut becomes = async |wanted: Admitted| {
        let seen = admitted.wait_for(|admitted| admitted.as_ref() == Some(&wanted));
        tokio::time::timeout(DEADLINE, seen).await.unwrap().map(drop).unwrap();
        let passes = passes::read(bench.client(), DEADLINE).await.unwrap();
        assert_eq!(passes.timeline_switch.refuses_clients, wanted != Admitted::All);
    };
    becomes(Admitted::All).await;
    // A recovery that was abandoned before it changed a shard.
    admitted_clients::refuse_all(bench.client(), DEADLINE).await.unwrap();
    becomes(Admitted::Only([].into())).await;
    assert!(
        admitted_clients::admit(bench.client(), Admitted::All, DEADLINE)
            .await
            .unwrap()
    );
    becomes(Admitted::All).await;
    for shard in [ShardId::SYSTEM, bench.bucket.shard, bench.bucket.shard] {
        bench.recover(shard, false).await;
        bench.lost_after_check().await;
        until("the recovery is accepted", async || !bench.is_unaccepted().await).await;
        becomes(Admitted::Only([].into())).await;
        for wanted in [Admitted::Only([[192, 0, 2, 7].into()].into()), Admitted::All] {
            let admit = admitted_clients::admit(bench.client(), wanted.clone(), DEADLINE);
            assert!(admit.await.unwrap());
            becomes(wanted).await;
        }
    }
    following.abort();
    drop(following.await);
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_every_restore_is_checked_also_when_it_is_accepted_at_once() {
    let bench = Bench::at_rest().await;
    let (stream, blob, primaries) = bench.blob();
    bench.store(&blob, &primaries[..1]).await;
    bench.commit(&stream, &[], true).await;
    bench.commit_gone().await;
    assert_eq!(bench.check().await, RestoreCheck::None);
    bench.restore().await;
    assert_eq!(bench.lost_after_check().await, 1);

    // The records now say that a check has ended, as those in a later backup do.
    bench.commit_gone().await;
    bench.restore().await;
    restore_check::begin(bench.client(), DEADLINE).await.unwrap();
    let accepted = bench.client().delete_record(RESTORED_TABLE, RESTORED_KEY, DEADLINE);
    accepted.await.unwrap();
    assert_eq!(bench.lost_after_check().await, 2);

    bench.commit_gone().await;
    bench.restore().await;
    assert_eq!(bench.lost_after_check().await, 3);
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_every_recovery_is_checked_and_accepts_itself_once_nothing_is_lost() {
    let bench = Bench::at_rest().await;
    for shard in [bench.bucket.shard, ShardId::SYSTEM, bench.bucket.shard] {
        let (stream, _) = bench.stream_of(PolicyId(0));
        bench.commit(&stream, &[], true).await;
        bench.recover(shard, false).await;
        // From the mark on, the check of the recovery before must not count.
        assert_eq!(bench.lost_after_check().await, 1);
        assert!(bench.is_unaccepted().await);
        let delete = Command::DeleteObject {
            bucket: bench.bucket.id,
            key: stream.write.to_string().into(),
            version: VersionSelector::Latest,
            condition: Condition::Always,
            owner: String::new(),
        };
        tell(bench.client(), bench.bucket.shard, delete).await;
        until("it is accepted", async || !bench.is_unaccepted().await).await;
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_3_a_recovery_that_has_lost_a_bucket_waits_for_the_operator() {
    for is_inline in [false, true] {
        let bench = Bench::at_rest().await;
        let (client, id) = (bench.client(), bench.bucket.id);
        if is_inline {
            bench.put_body("small", NewBody::Inline("small".into())).await;
        } else {
            let (stream, blob, primaries) = bench.blob();
            bench.store(&blob, &primaries).await;
            bench.commit(&stream, &[], true).await;
        }
        bench.recover(ShardId::SYSTEM, false).await;
        assert_eq!(bench.lost_after_check().await, 0);
        until("it is accepted", async || !bench.is_unaccepted().await).await;

        // To the key shard, this is the same as a lost creation.
        tell(client, ShardId::SYSTEM, Command::BeginDeleteBucket { id }).await;
        tell(client, ShardId::SYSTEM, Command::FinishDeleteBucket { id }).await;
        bench.recover(ShardId::SYSTEM, false).await;
        until("all shards are checked and have their chunks", async || {
            let passes = passes::read(client, DEADLINE).await.unwrap();
            passes.is_checked() && passes.timeline_switch.with_loss.is_empty()
        })
        .await;
        assert!(!passes::read(client, DEADLINE).await.unwrap().has_lost_nothing());
        assert_eq!(restore_check::accept(client, DEADLINE).await, Ok(true));
        bench.end().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_shard_from_a_backup_gets_the_fence_and_loses_the_buckets_deleted_since() {
    let bench = Bench::at_rest().await;
    let (client, id) = (bench.client(), bench.bucket.id);
    bench.commit_gone().await;
    tell(client, ShardId::SYSTEM, Command::BeginDeleteBucket { id }).await;
    tell(client, ShardId::SYSTEM, Command::FinishDeleteBucket { id }).await;
    until("the copy knows of the deletion", async || {
        client.query_system_copy(&Query::BucketById { id }) == Some(Ok(Found::Bucket(None)))
    })
    .await;
    assert_eq!(bench.fence().await, 0);
    bench.recover(bench.bucket.shard, true).await;
    assert_eq!(bench.lost_after_check().await, 0);
    assert_eq!(bench.summary().await.streams, 0);
    assert_eq!(bench.fence().await, client.rings(PolicyId(0)).unwrap().current.epoch);
    assert_eq!(restore_check::accept(client, DEADLINE).await, Ok(true));
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_3_the_data_of_writes_that_a_recovery_has_lost_stays_for_the_grace_time() {
    let short = Duration::from_millis(20);
    let bench = Bench::start_with(WorkOptions {
        idle_pause: short,
        orphan_interval: short,
        orphan_pause: short,
        ..WorkOptions::default()
    })
    .await;
    let (shard, (_, blob, _)) = (bench.bucket.shard, bench.blob());
    bench.recover(shard, false).await;
    assert_eq!(bench.lost_after_check().await, 0);
    until("it is accepted", async || !bench.is_unaccepted().await).await;
    let header = blobs::BlobHeader {
        written_ms: 1,
        ..blob.header
    };
    let old = blobs::Blob::seal(blob.key, header, bytes::Bytes::from("old"));
    bench.store(&old, &[OUTSIDE]).await;
    until("a scan has seen it", async || {
        let mut lines = bench.node.status().work.into_iter();
        lines.any(|line| line.done > 0 && line.name.starts_with("orphans") || line.state.starts_with("scanned 1 blobs"))
    })
    .await;
    assert!(!bench.is_gone(OUTSIDE, old.key).await);
    let long_ago = TimelineSwitch::default();
    tell(bench.client(), shard, long_ago.command(shard)).await;
    until("it is collected", async || bench.is_gone(OUTSIDE, old.key).await).await;
    bench.end().await;
}

/// A node was down while its disks failed over, and the system shard was recovered from it: every write was refused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ring_that_went_back_behind_a_fence_places_writes_again() {
    let bench = Bench::at_rest().await;
    let (client, policy) = (bench.client(), PolicyId(0));
    let ring_version = client.rings(policy).unwrap().current.epoch + 2;
    tell(client, bench.bucket.shard, Command::RaiseFence { policy, ring_version }).await;
    bench.recover(ShardId::SYSTEM, false).await;
    until("the ring has passed the fence", async || {
        client.rings(policy).unwrap().current.epoch == ring_version
    })
    .await;
    bench.commit_gone().await;
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_the_check_waits_for_a_silent_disk_until_an_operator_gives_it_up() {
    let bench = Bench::at_rest().await;
    let (stream, primaries) = bench.stream_of(PolicyId(0));
    bench.commit(&stream, &[], true).await;
    // It is no primary, but a write may have failed over to it.
    let mut devices = (0..DEVICES - 1).map(DeviceId);
    let silent = devices.find(|device| !primaries.contains(device)).unwrap();
    drop(bench.node.devices().remove(silent));
    drop(bench.node.devices().remove(OUTSIDE));
    let (client, devices) = (bench.client(), BTreeSet::from([silent]));
    let fail = |by| client.devices_failed(PolicyId(0), &devices, true, by, DEADLINE);
    fail(ReportedBy::Watch).await.unwrap();
    until("the disk is failed over", async || {
        client.rings(PolicyId(0)).unwrap().state.noticed.len() == 1
    })
    .await;
    bench.restore().await;
    bench.check_waits_for(&format!("devices {silent}, {OUTSIDE}")).await;
    assert_eq!(bench.summary().await.lost_chunks, 0);
    fail(ReportedBy::Operator).await.unwrap();
    // Data may have moved to this disk after the backup, so it counts until the restore is accepted.
    bench.check_waits_for(&format!("device {OUTSIDE}")).await;
    assert_eq!(bench.summary().await.lost_chunks, 0);
    let accepted = client.delete_record(RESTORED_TABLE, RESTORED_KEY, DEADLINE);
    accepted.await.unwrap();
    assert_eq!(bench.lost_after_check().await, 1);
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_data_on_a_disk_outside_the_restored_ring_is_found_and_stays_there() {
    let mut bench = Bench::at_rest().await;
    let (stream, blob, primaries) = bench.blob();
    bench.store(&blob, &[OUTSIDE]).await;
    bench.commit(&stream, &[], true).await;
    bench.restore().await;
    assert_eq!(bench.lost_after_check().await, 0);
    until("its primaries have it", async || {
        bench.all_hold(&primaries, blob.key).await
    })
    .await;
    bench.queue_is_empty().await;

    // A disk that opens is searched for surplus copies.
    let (stream, other, primaries) = bench.blob();
    bench.commit(&stream, &[], true).await;
    assert!(bench.holds(OUTSIDE, blob.key).await);
    let joined = Fragile::new();
    blobs::BlobStore::put(joined.as_ref(), other.clone()).await.unwrap();
    bench.replace_with(OUTSIDE, Arc::clone(&joined));
    until("it has sent its copy home", async || {
        let mut lines = bench.node.status().work.into_iter();
        lines.any(|line| line.state.contains("queued 0 chunks, moved 3 to their primaries"))
    })
    .await;
    assert!(bench.all_hold(&primaries, other.key).await && bench.holds(OUTSIDE, other.key).await);
    drop(joined);
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_streams_are_found_behind_more_lost_ranges_than_a_page() {
    let bench = Bench::at_rest().await;
    let (mut all, mut lost) = (BTreeSet::new(), BTreeSet::new());
    for (write, ranges) in [(1, 300), (2, 0), (3, 1), (4, 300), (5, 1)] {
        let (stream, _) = bench.stream_of(PolicyId(0));
        let stream = Stream {
            write: WriteId::new(stream.write.made_ms(), write),
            size: 300 * u64::from(CHUNK),
            ..stream
        };
        let none = |first| ShortChunks {
            first,
            count: 1,
            devices: Vec::new(),
        };
        if write != 4 {
            all.insert(stream.write);
            lost.extend((ranges > 0).then_some(stream.write));
        }
        let short = (0..ranges).map(none).collect();
        bench.put(&write.to_string(), Stored { stream, short }).await;
    }
    let found = lost_among(bench.client(), bench.bucket.shard, &all, DEADLINE).await;
    assert_eq!(found, Ok(lost));
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_a_node_whose_disks_all_came_back_empty_walks_the_metadata_once() {
    const STREAMS: u64 = 1200;
    let mut bench = Bench::at_rest().await;
    let (last, _) = bench.stream_of(PolicyId(0));
    let last = Stream {
        write: WriteId::new(last.write.made_ms(), u128::MAX),
        ..last
    };
    bench.commit(&last, &[], true).await;
    // Empty streams cost repair nothing.
    let empty = (1..STREAMS).map(|_| Stream {
        size: 0,
        ..bench.stream_of(PolicyId(0)).0
    });
    let commits = futures::stream::iter(empty).for_each_concurrent(500, async |stream| {
        bench.commit(&stream, &[], true).await;
    });
    commits.await;
    for device in (0..DEVICES).map(DeviceId) {
        bench.replace(device);
    }
    bench.all_compared().await;
    let mut lines = bench.node.status().work.into_iter();
    let walked = lines.find(|line| line.name == emptied::NAME).unwrap().done;
    assert!((STREAMS..2 * STREAMS).contains(&walked), "{walked} streams were read");
    until("it is lost", async || bench.summary().await.lost_chunks == 1).await;
    bench.end().await;
}
