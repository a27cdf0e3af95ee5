//! Tests that blocked work does not delay other work, even if it fills more than one page of a queue.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use client::{ApplyOptions, DataPlane};
use futures::StreamExt;
use ids::{DeviceId, PolicyId, ShardId};
use metadata::command::Command;
use metadata::model::{ShortChunks, Stored, Stream};
use metadata::reply::Done;
use metadata::{PAGE_MAX, VOLUME_PROJECT};

use super::test_bench::{Bench, CHUNK, DEADLINE, DEVICES, Fragile, ring_builder, tell};
use crate::start_tests::until;
use crate::{WorkOptions, WorkSettings};

const AWAY: DeviceId = DeviceId(0);

/// Nothing is looked at again by itself while a test runs.
fn rare() -> WorkOptions {
    WorkOptions {
        idle_pause: Duration::from_millis(20),
        repair_interval: Duration::from_secs(3600),
        repair_pause: Duration::ZERO,
        settings: WorkSettings {
            reclaim_delay_s: 0,
            ..WorkSettings::default()
        },
        ..WorkOptions::default()
    }
}

impl Bench {
    /// A new stream that device `AWAY` shall hold, or shall not.
    fn stream(&self, on_away: bool) -> Stream {
        loop {
            let (stream, primaries) = self.stream_of(PolicyId(0));
            if primaries.contains(&AWAY) == on_away {
                return stream;
            }
        }
    }

    /// Writes streams over each other, so that all but one have ended.
    async fn overwrite(&self, streams: Vec<Stream>) {
        let puts = streams.into_iter().map(|stream| {
            let short = Vec::new();
            self.put("k", Stored { stream, short })
        });
        futures::stream::iter(puts)
            .buffer_unordered(500)
            .collect::<Vec<_>>()
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn space_is_freed_behind_more_entries_than_a_page_that_wait_for_a_device() {
    let bench = Bench::start_with(rare()).await;
    *bench.disks[&AWAY].keeps_for.lock() = Some(Duration::ZERO);
    let waiting = PAGE_MAX + 1;
    bench
        .overwrite((0..waiting).map(|_| bench.stream(true)).collect())
        .await;
    bench.overwrite(vec![bench.stream(false)]).await;
    assert_eq!(bench.summary().await.reclaim_streams, waiting as u64);
    bench.clock.advance_ms(1000);
    bench.overwrite(vec![bench.stream(false)]).await;
    until("the last is reclaimed", async || {
        bench.summary().await.reclaim_streams == waiting as u64
    })
    .await;
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_3_only_the_blobs_of_volumes_are_reclaimed_before_the_delay() {
    let mut bench = Bench::start_with(WorkOptions {
        settings: WorkSettings::default(),
        volume_reclaim_delay: Duration::from_millis(20),
        ..rare()
    })
    .await;
    let create = Command::CreateBucket {
        project: VOLUME_PROJECT.into(),
        name: "disks".into(),
        global: false,
        key_shards: 1,
    };
    let Done::Bucket { info: volumes, .. } = tell(bench.client(), ShardId::SYSTEM, create).await else {
        panic!("no bucket")
    };
    let mut blobs = Vec::new();
    for bucket in [bench.bucket.clone(), volumes] {
        bench.bucket = bucket;
        let (stream, blob, primaries) = bench.blob();
        bench.store(&blob, &primaries).await;
        bench.overwrite(vec![stream]).await;
        bench.overwrite((0..300).map(|_| bench.stream(false)).collect()).await;
        blobs.push((primaries[0], blob.key));
        bench.clock.advance_ms(1000);
    }
    until("the volume's are reclaimed", async || {
        bench.summary().await.reclaim_streams == 300
    })
    .await;
    assert!(bench.holds(blobs[0].0, blobs[0].1).await);
    assert!(bench.is_gone(blobs[1].0, blobs[1].1).await);
    bench.end().await;
}

/// A drained device is no handoff any more, so such a copy stayed for a day, until it counted as an orphan.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reclaim_removes_a_copy_that_failed_over_to_a_device_before_it_was_drained() {
    let bench = Bench::start_with(rare()).await;
    let mut blobs = std::iter::repeat_with(|| bench.blob());
    let (mut stream, blob, _) = blobs.find(|(_, _, primaries)| !primaries.contains(&AWAY)).unwrap();
    bench.store(&blob, &[AWAY]).await;
    // So that nothing but reclaim removes it.
    bench.disks[&AWAY].unreadable.lock().insert(blob.key);
    let mut builder = ring_builder(DEVICES - 1);
    builder.set_weight(AWAY, 0.0).unwrap();
    builder.rebalance(1, 1).unwrap();
    let options = ApplyOptions {
        min_part_hours: 0,
        accept_fewer_domains: false,
        dry_run: false,
    };
    let (client, drained) = (bench.client(), builder.ring().unwrap());
    client
        .apply_ring(PolicyId(0), &drained, options, DEADLINE)
        .await
        .unwrap();
    let live = || client.rings(PolicyId(0)).unwrap();
    until("the first ring is retired", async || live().retired.is_some()).await;
    stream.ring_version = live().current.epoch;
    bench.overwrite(vec![stream]).await;
    assert!(!bench.is_gone(AWAY, blob.key).await);
    bench.overwrite(vec![bench.stream(false)]).await;
    until("it is reclaimed", async || bench.summary().await.reclaim_streams == 0).await;
    assert!(bench.is_gone(AWAY, blob.key).await);
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_hangs_does_not_hold_up_each_turn_of_reclaim() {
    let bench = Bench::start_with(rare()).await;
    let away = Arc::clone(&bench.disks[&AWAY]);
    *away.keeps_for.lock() = Some(Duration::from_secs(2));
    bench.overwrite((0..2000).map(|_| bench.stream(false)).collect()).await;
    until("all are reclaimed", async || bench.summary().await.reclaim_streams == 0).await;
    let asked = away.removes_begun.load(Ordering::SeqCst);
    assert!((1..=2).contains(&asked), "it was asked {asked} times");
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_a_device_is_silent_only_what_it_shares_is_compared_again() {
    let mut bench = Bench::start_with(rare()).await;
    until("all devices are compared", async || {
        let lines = bench.node.status().work;
        let compared = lines
            .iter()
            .filter(|line| line.state.starts_with("compared 12 partitions"));
        compared.count() == 4
    })
    .await;
    let away = Arc::clone(&bench.disks[&AWAY]);
    away.silent.store(true, Ordering::SeqCst);
    away.digests.lock().clear();
    let compared = bench.replace(DeviceId(1));
    until("the silent one was asked three times", async || {
        away.digests.lock().values().any(|asked| *asked >= 3)
    })
    .await;
    let digests = compared.digests.lock().clone();
    assert!(
        !digests.is_empty() && digests.values().all(|read| *read == 1),
        "{digests:?}"
    );
    away.silent.store(false, Ordering::SeqCst);
    let shared = away.digests.lock().keys().copied().next().unwrap();
    until("what waited is compared", async || {
        compared.digests.lock().get(&shared) == Some(&2)
    })
    .await;
    bench.end().await;
}

/// What the one that answers has may be the last copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_a_device_gets_what_answering_holders_have_while_another_is_silent() {
    let bench = Bench::start().await;
    let (stream, blob, primaries) = bench.blob();
    bench.disks[&primaries[2]].silent.store(true, Ordering::SeqCst);
    bench.store(&blob, &primaries[1..]).await;
    bench.commit(&stream, &primaries, true).await;
    until("it has its copy", async || bench.holds(primaries[0], blob.key).await).await;
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_what_could_not_be_brought_is_tried_again_while_another_holder_is_silent() {
    let options = WorkOptions {
        repair_queued_max: 0,
        ..rare()
    };
    let mut bench = Bench::start_with(options).await;
    let (stream, blob, primaries) = bench.blob();
    bench.store(&blob, &primaries[1..]).await;
    bench.commit(&stream, &primaries, true).await;
    bench.disks[&primaries[2]].silent.store(true, Ordering::SeqCst);
    let lacking = Fragile::new();
    lacking.full.store(true, Ordering::SeqCst);
    let lacking = bench.replace_with(primaries[0], lacking);
    until("it has no room for its copy", async || {
        let lines = bench.node.status().work;
        let mut errors = lines.iter().filter_map(|line| line.last_error.as_ref());
        errors.any(|error| error.contains("85 % full"))
    })
    .await;
    lacking.full.store(false, Ordering::SeqCst);
    until("it has its copy", async || bench.holds(primaries[0], blob.key).await).await;
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_lost_chunks_hold_up_neither_repair_nor_the_search_for_missing_copies() {
    let options = WorkOptions {
        missing_interval: Duration::from_millis(50),
        missing_pause: Duration::ZERO,
        ..rare()
    };
    let bench = Bench::start_with(options).await;
    // Its disks have opened empty. What is lost later is not theirs.
    until("nothing is looked for that was on them", async || {
        let lines = bench.node.status().work;
        let searched = lines.iter().filter(|line| line.state == "all streams were checked");
        searched.count() == 4
    })
    .await;
    let lost = u32::try_from(PAGE_MAX).unwrap() + 1;
    let stream = Stream {
        size: u64::from(lost) * u64::from(CHUNK),
        ..bench.stream(true)
    };
    let none = |first| ShortChunks {
        first,
        count: 1,
        devices: Vec::new(),
    };
    let short = (0..lost).map(none).collect();
    bench.put("lost", Stored { stream, short }).await;
    for noticed in [true, false] {
        let (stream, blob, primaries) = bench.blob();
        bench.store(&blob, &primaries[..2]).await;
        bench.commit(&stream, &primaries[..2], !noticed).await;
        until("the missing copy is written", async || {
            bench.all_hold(&primaries, blob.key).await
        })
        .await;
    }
    assert_eq!(bench.summary().await.lost_chunks, u64::from(lost));
    bench.end().await;
}
