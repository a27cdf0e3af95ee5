//! DUR-1, MEM-1, CON-1: what is acknowledged, with how many copies, in how much memory.

use std::time::Duration;

use bytes::Bytes;
use clock::WallClock;
use futures::StreamExt;
use futures::future::join_all;
use ids::{NodeId, ShardId};
use metadata::REQUEST_WINDOW_MS;
use metadata::command::Condition;
use metadata::model::{Body as BodyPlace, Checksum, ChecksumAlgorithm, ChecksumKind};
use tokio::time::Instant;

use super::{device, pattern};
use crate::testing::{Cluster, Health, Outage, Shape, body, body_in_pieces};
use crate::{BodyError, PutObject, Rejected, StoreError};

const CHUNK: u32 = 8192;

#[tokio::test(start_paused = true)]
async fn dur_1_all_three_copies_are_stored_and_nothing_is_short() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    let bytes = pattern(5 * CHUNK as usize + 1, 1);
    cluster.put(&bucket, "k", &bytes).await.unwrap();
    assert_eq!(cluster.data.copies().await, 6 * 3);
    assert_eq!(cluster.short(bucket.info.shard), []);
    assert_eq!(cluster.get(&bucket, "k").await.unwrap(), bytes);
}

/// Every long body waited for the system shard to say whether quotas hold, up to its deadline while nobody led that shard.
#[tokio::test(start_paused = true)]
async fn a_long_body_does_not_wait_for_the_system_shard() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    cluster.metadata.silence(ShardId::SYSTEM);
    let begun = Instant::now();
    let bytes = pattern(3 * CHUNK as usize, 1);
    cluster.put(&bucket, "k", &bytes).await.unwrap();
    assert!(begun.elapsed() < Duration::from_millis(100), "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn dur_1_a_node_down_leaves_two_copies_and_the_shard_knows() {
    for health in [Health::Down, Health::JustDied] {
        let cluster = Cluster::with_chunks_of(CHUNK);
        let bucket = cluster.bucket("b").await;
        cluster.data.set_node_health(NodeId(2), health);
        let bytes = pattern(3 * CHUNK as usize, 1);
        let begun = Instant::now();
        cluster.put(&bucket, "k", &bytes).await.unwrap();
        assert!(
            begun.elapsed() < Duration::from_millis(100),
            "a dead node delays nobody"
        );
        assert_eq!(cluster.data.copies().await, 3 * 2);
        let short = cluster.short(bucket.info.shard);
        assert_eq!(short.len(), 1, "neighbours are one entry");
        assert_eq!((short[0].first, short[0].count), (0, 3));
        let two: Vec<_> = cluster
            .data
            .devices()
            .into_iter()
            .filter(|id| cluster.node_of(*id) != Some(NodeId(2)))
            .collect();
        assert_eq!(short[0].devices, two);
        assert_eq!(cluster.get(&bucket, "k").await.unwrap(), bytes);
    }
}

#[tokio::test(start_paused = true)]
async fn dur_1_two_nodes_down_are_refused_and_nothing_stays() {
    for health in [Health::Down, Health::JustDied, Health::Hangs] {
        let cluster = Cluster::with_chunks_of(CHUNK);
        let bucket = cluster.bucket("b").await;
        cluster.data.set_node_health(NodeId(1), health);
        cluster.data.set_node_health(NodeId(3), health);
        let refused = cluster.put(&bucket, "k", &pattern(40_000, 1)).await.unwrap_err();
        assert!(matches!(refused, StoreError::Unavailable(_)), "{health:?}: {refused}");
        assert_eq!(cluster.get(&bucket, "k").await, Err(StoreError::NoSuchKey));
        cluster.settle().await;
        assert_eq!(cluster.data.copies().await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn dur_1_a_handoff_takes_the_copy_of_a_dead_primary_and_the_chunk_counts_as_short() {
    let shape = Shape {
        nodes: 4,
        ..Shape::default()
    };
    let cluster = Cluster::new(shape);
    let bucket = cluster.bucket("b").await;
    cluster.data.set_node_health(NodeId(2), Health::JustDied);
    for key in 0..20 {
        cluster
            .put(&bucket, &key.to_string(), &pattern(5000, key))
            .await
            .unwrap();
    }
    assert_eq!(cluster.data.copies().await, 20 * 3);
    let short = cluster.short(bucket.info.shard);
    assert!(!short.is_empty() && short.len() < 20, "only chunks of node 2 are short");
    assert!(short.iter().all(|entry| entry.devices.len() == 3));
}

#[tokio::test(start_paused = true)]
async fn dur_1_a_full_device_is_passed_over() {
    let cluster = Cluster::new(Shape {
        nodes: 4,
        ..Shape::default()
    });
    let bucket = cluster.bucket("b").await;
    cluster.data.set_health(device(0), Health::Full);
    for key in 0..10 {
        cluster
            .put(&bucket, &key.to_string(), &pattern(5000, key))
            .await
            .unwrap();
    }
    assert_eq!(cluster.data.blobs(device(0)).await, []);
    assert_eq!(cluster.data.copies().await, 10 * 3);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_node_delays_a_put_by_the_grace_only() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    cluster.data.set_node_health(NodeId(1), Health::Hangs);
    let begun = Instant::now();
    cluster.put(&bucket, "k", &pattern(30_000, 1)).await.unwrap();
    let grace = cluster.store.options().laggard_grace;
    assert!(
        begun.elapsed() >= grace && begun.elapsed() < grace * 2,
        "took {:?}",
        begun.elapsed()
    );
    assert_eq!(cluster.short(bucket.info.shard).len(), 1);
    cluster.settle().await;
    assert_eq!(cluster.data.in_flight(), 0, "laggards are given up");
    assert_eq!(cluster.store.inner.laggard_pool.used_bytes(), 0);
    assert_eq!(cluster.store.inner.buffers.used_bytes(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_slow_replica_is_waited_for_within_the_grace() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    cluster
        .data
        .set_health(device(1), Health::Slow(Duration::from_millis(300)));
    cluster.put(&bucket, "k", &pattern(30_000, 1)).await.unwrap();
    assert_eq!(cluster.short(bucket.info.shard), []);
}

#[tokio::test(start_paused = true)]
async fn two_hanging_primaries_get_company_by_handoffs() {
    let cluster = Cluster::new(Shape {
        nodes: 6,
        ..Shape::default()
    });
    let bucket = cluster.bucket("b").await;
    cluster.data.set_node_health(NodeId(1), Health::Hangs);
    cluster.data.set_node_health(NodeId(2), Health::Hangs);
    for key in 0..20 {
        cluster
            .put(&bucket, &key.to_string(), &pattern(5000, key))
            .await
            .unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn key_1_borders_of_inline_and_chunks_come_back_as_they_were() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    let chunk = CHUNK as usize;
    for len in [
        0,
        1,
        4095,
        4096,
        4097,
        chunk - 1,
        chunk,
        chunk + 1,
        3 * chunk - 1,
        3 * chunk,
        3 * chunk + 1,
    ] {
        for declared in [None, Some(len as u64)] {
            let bytes = pattern(len, len as u64);
            let put = PutObject {
                length: declared,
                ..PutObject::plain()
            };
            let before = cluster.data.copies().await;
            let stream = body_in_pieces(&bytes, 1000);
            let done = cluster
                .store
                .put_object(&cluster.request(), &bucket, b"../a//b".to_vec(), put, stream)
                .await;
            assert_eq!(done.unwrap().size, len as u64);
            let added = cluster.data.copies().await - before;
            let chunks = if len <= 4096 { 0 } else { len.div_ceil(chunk) };
            assert_eq!(added, chunks * 3, "{len} bytes");
            assert_eq!(cluster.get(&bucket, "../a//b").await.unwrap(), bytes);
            let head = cluster.open(&bucket, "../a//b").await.unwrap().head;
            assert_eq!(head.object.body == BodyPlace::Inline, len <= 4096);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_of_another_length_is_refused_and_nothing_stays() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    for (len, declared) in [(30_000, 30_001), (30_000, 29_999), (0, 1), (1, 0), (100, 4000)] {
        let put = PutObject {
            length: Some(declared),
            ..PutObject::plain()
        };
        let stream = body_in_pieces(&pattern(len, 1), 1500);
        let refused = cluster
            .store
            .put_object(&cluster.request(), &bucket, b"k".to_vec(), put, stream)
            .await;
        assert_eq!(refused.unwrap_err(), StoreError::IncompleteBody);
    }
    let broken = BodyError {
        code: "RequestTimeout",
        message: String::new(),
    };
    let pieces = vec![Ok(pattern(20_000, 1).into()), Err(broken.clone())];
    let stream = Box::pin(futures::stream::iter(pieces));
    let refused = cluster
        .store
        .put_object(&cluster.request(), &bucket, b"k".to_vec(), PutObject::plain(), stream)
        .await;
    assert_eq!(refused.unwrap_err(), StoreError::Body(broken));
    assert_eq!(cluster.get(&bucket, "k").await, Err(StoreError::NoSuchKey));
    cluster.settle().await;
    assert_eq!(cluster.data.copies().await, 0);
}

#[tokio::test(start_paused = true)]
async fn con_3_the_edges_last_word_refuses_or_keeps_a_checksum() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    let bytes = pattern(20_000, 1);
    let rejecting = PutObject {
        digests: vec![ChecksumAlgorithm::Sha256],
        finish: Box::new(|digests| {
            assert_eq!(digests.size, 20_000);
            assert_eq!(digests.checksums[0].1.len(), 32);
            Err(Rejected("BadDigest"))
        }),
        ..PutObject::plain()
    };
    let refused = cluster
        .store
        .put_object(&cluster.request(), &bucket, b"k".to_vec(), rejecting, body(&bytes))
        .await;
    assert_eq!(refused.unwrap_err(), StoreError::Rejected(Rejected("BadDigest")));
    assert_eq!(cluster.get(&bucket, "k").await, Err(StoreError::NoSuchKey));
    cluster.settle().await;
    assert_eq!(cluster.data.copies().await, 0);

    let checksum = Checksum {
        algorithm: ChecksumAlgorithm::Crc32,
        kind: ChecksumKind::FullObject,
        value: vec![1; 4],
    };
    let kept = checksum.clone();
    let keeping = PutObject {
        finish: Box::new(move |_| Ok(Some(kept).into())),
        ..PutObject::plain()
    };
    cluster
        .store
        .put_object(&cluster.request(), &bucket, b"k".to_vec(), keeping, body(&bytes))
        .await
        .unwrap();
    assert_eq!(
        cluster.open(&bucket, "k").await.unwrap().head.object.checksum,
        Some(checksum)
    );
}

#[tokio::test(start_paused = true)]
async fn con_1_a_race_of_conditional_puts_has_one_winner_and_its_bytes() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    let bodies: Vec<_> = (0..50)
        .map(|n| pattern(if n % 2 == 0 { 100 } else { 9000 }, n))
        .collect();
    let races = bodies
        .iter()
        .map(|bytes| cluster.put_if(&bucket, "lock", Condition::Absent, bytes));
    let outcomes = join_all(races).await;
    let winners: Vec<_> = (0..50).filter(|n| outcomes[*n].is_ok()).collect();
    assert_eq!(winners.len(), 1);
    let lost = outcomes
        .iter()
        .filter(|outcome| **outcome == Err(StoreError::PreconditionFailed))
        .count();
    assert_eq!(lost, 49);
    assert_eq!(cluster.get(&bucket, "lock").await.unwrap(), bodies[winners[0]]);
    cluster.settle().await;
    let kept = if bodies[winners[0]].len() > 4096 { 2 * 3 } else { 0 };
    assert_eq!(cluster.data.copies().await, kept, "the losers' blobs are taken back");
}

/// Clients send it again and again: without this each attempt left its bytes on the devices.
#[tokio::test(start_paused = true)]
async fn a_commit_that_finds_the_metadata_disk_full_takes_its_bytes_back() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    cluster.metadata.set_outage(Outage::Full);
    let refused = cluster.put(&bucket, "k", &pattern(20_000, 1)).await.unwrap_err();
    assert!(matches!(&refused, StoreError::Unavailable(why) if why.contains("the metadata disk is full")));
    cluster.settle().await;
    assert_eq!(cluster.data.copies().await, 0);
}

#[tokio::test(start_paused = true)]
async fn con_1_a_commit_of_unknown_outcome_removes_nothing() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    let bytes = pattern(20_000, 1);
    cluster.metadata.set_outage(Outage::AnswersLost);
    let unknown = cluster.put(&bucket, "k", &bytes).await.unwrap_err();
    assert!(matches!(unknown, StoreError::Unavailable(_)));
    cluster.metadata.set_outage(Outage::None);
    cluster.settle().await;
    assert_eq!(
        cluster.get(&bucket, "k").await.unwrap(),
        bytes,
        "the commit had happened"
    );
}

/// A proxy is ten minutes slow, or the shard's time was pushed ahead once: one looks like the other.
#[tokio::test(start_paused = true)]
async fn a_process_whose_clock_is_behind_the_shards_can_write() {
    let cluster = Cluster::with_chunks_of(CHUNK);
    let bucket = cluster.bucket("b").await;
    let right_ms = cluster.clock.now_ms();
    cluster.clock.set_ms(right_ms + 2 * REQUEST_WINDOW_MS);
    cluster.put(&bucket, "k", b"by a process that is right").await.unwrap();
    cluster.clock.set_ms(right_ms);
    for bytes in [pattern(10, 1), pattern(20_000, 1)] {
        cluster.put(&bucket, "k", &bytes).await.unwrap();
        assert_eq!(cluster.get(&bucket, "k").await.unwrap(), bytes);
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_many_puts_stay_within_the_pools() {
    let mut shape = Shape::default();
    shape.options.chunk_bytes = 64 * 1024;
    shape.options.write_pool_bytes = 12 * 64 * 1024;
    shape.options.laggard_pool_bytes = 2 * 64 * 1024;
    let cluster = Cluster::new(shape);
    let bucket = cluster.bucket("b").await;
    cluster
        .data
        .set_health(device(0), Health::Slow(Duration::from_millis(20)));
    let bodies: Vec<_> = (0..32).map(|n| pattern(500_000, n)).collect();
    let keys: Vec<_> = (0..32).map(|n| n.to_string()).collect();
    let puts = bodies
        .iter()
        .zip(&keys)
        .map(|(bytes, key)| cluster.put(&bucket, key, bytes));
    for outcome in join_all(puts).await {
        outcome.unwrap();
    }
    let held = cluster.data.in_flight_bytes_max() / 3;
    assert!(held <= 14 * 64 * 1024, "{held} bytes were on their way at once");
    assert!(held > 4 * 64 * 1024, "the pool was used, else this test shows nothing");
    cluster.settle().await;
    assert_eq!(cluster.store.inner.buffers.used_bytes(), 0);
    for (bytes, key) in bodies.iter().zip(&keys) {
        assert_eq!(cluster.get(&bucket, key).await.unwrap(), *bytes);
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_a_put_that_finds_no_memory_is_told_to_slow_down() {
    let mut shape = Shape::default();
    shape.options.write_pool_bytes = 6 * 1024 * 1024;
    let cluster = Cluster::new(shape);
    let bucket = cluster.bucket("b").await;
    let mut buffers = Vec::new();
    while let Ok(buffer) = cluster.store.inner.buffers.take("p", None, 1 << 30, None).await {
        buffers.push(buffer);
    }
    assert_eq!(
        cluster.put(&bucket, "k", &pattern(200_000, 1)).await,
        Err(StoreError::SlowDown)
    );
    drop(buffers);
    cluster.put(&bucket, "k", &pattern(200_000, 1)).await.unwrap();
}

/// Slow senders once had the memory for a large chunk each: six of these twenty.
#[tokio::test(start_paused = true)]
async fn mem_1_many_slow_senders_are_all_taken_and_delay_nobody() {
    const KIB: usize = 1024;
    const SENDERS: usize = 20;
    let mut shape = Shape::default();
    shape.options.chunk_bytes = 64 * 1024;
    shape.options.small_chunk_bytes = 8 * 1024;
    shape.options.write_pool_bytes = 6 * 64 * KIB;
    let cluster = Cluster::new(shape);
    let bucket = cluster.bucket("b").await;
    let sending = async |number: usize, pace: Duration| {
        let bytes = pattern(100 * KIB, number as u64);
        let pieces: Vec<_> = bytes.chunks(4 * KIB).map(Bytes::copy_from_slice).collect();
        let slowly = futures::stream::iter(pieces).then(move |piece| async move {
            tokio::time::sleep(pace).await;
            Ok(piece)
        });
        let put = PutObject {
            length: Some(bytes.len() as u64),
            ..PutObject::plain()
        };
        let (begun, key) = (Instant::now(), number.to_string().into_bytes());
        let cx = cluster.request();
        let done = cluster.store.put_object(&cx, &bucket, key, put, Box::pin(slowly)).await;
        assert_eq!(done.map(|done| done.size), Ok(bytes.len() as u64), "sender {number}");
        begun.elapsed()
    };
    let slow = join_all((0..SENDERS).map(|number| sending(number, Duration::from_secs(1))));
    let fast = async {
        tokio::time::sleep(Duration::from_secs(10)).await;
        sending(SENDERS, Duration::ZERO).await
    };
    let (slow, fast) = futures::join!(slow, fast);
    let buffer_wait = cluster.store.options().buffer_wait;
    let alone = Duration::from_secs(25) + buffer_wait;
    let slack = Duration::from_millis(100);
    assert!(slow.iter().all(|time| *time < alone + slack), "{slow:?}");
    assert!(fast < buffer_wait + slack, "{fast:?}");
    cluster.settle().await;
    assert_eq!(cluster.store.inner.buffers.used_bytes(), 0);
    for number in 0..=SENDERS {
        let read = cluster.get(&bucket, &number.to_string()).await.unwrap();
        assert!(read == pattern(100 * KIB, number as u64), "sender {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_above_the_limit_is_too_large() {
    let mut shape = Shape::default();
    shape.options.body_bytes_max = 10_000;
    let cluster = Cluster::new(shape);
    let bucket = cluster.bucket("b").await;
    for length in [None, Some(10_001)] {
        let put = PutObject {
            length,
            ..PutObject::plain()
        };
        let stream = body_in_pieces(&pattern(10_001, 1), 900);
        let refused = cluster
            .store
            .put_object(&cluster.request(), &bucket, b"k".to_vec(), put, stream)
            .await;
        assert_eq!(refused.unwrap_err(), StoreError::EntityTooLarge);
    }
    // Images may be longer than what S3 puts at once.
    for (len, is_stored) in [(10_001, true), (10_002, false)] {
        let put = PutObject {
            bytes_max: Some(10_001),
            ..PutObject::plain()
        };
        let stream = body_in_pieces(&pattern(len, 1), 900);
        let stored = cluster
            .store
            .put_object(&cluster.request(), &bucket, b"k".to_vec(), put, stream)
            .await;
        assert_eq!(stored.is_ok(), is_stored, "{len}");
    }
}

#[tokio::test]
async fn large_chunks_are_hashed_beside_the_io_and_come_back() {
    let cluster = Cluster::default();
    let bucket = cluster.bucket("b").await;
    let bytes = pattern(13 * 1024 * 1024 + 5, 1);
    let put = PutObject {
        digests: vec![ChecksumAlgorithm::Crc64Nvme],
        ..PutObject::plain()
    };
    let stream = body_in_pieces(&bytes, 100_000);
    let done = cluster
        .store
        .put_object(&cluster.request(), &bucket, b"k".to_vec(), put, stream)
        .await
        .unwrap();
    assert_eq!(
        done.etag.md5,
        <[u8; 16]>::from(<md5::Md5 as md5::Digest>::digest(&bytes))
    );
    assert!(cluster.get(&bucket, "k").await.unwrap() == bytes);
}
