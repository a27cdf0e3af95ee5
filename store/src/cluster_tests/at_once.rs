//! Concurrent uploads and downloads: none blocks the others, even when their MD5s are computed together.

use std::time::Duration;

use futures::StreamExt;
use futures::future::{join, join_all};
use md5::{Digest, Md5};
use tokio::time::{Instant, timeout};

use super::{LATEST, device, pattern};
use crate::testing::{Cluster, Health, Shape, body_in_pieces};
use crate::{Body, PutObject, StoreError};

#[tokio::test]
async fn a_body_that_stalls_or_ends_early_changes_nothing_for_the_others() {
    let cluster = Cluster::with_chunks_of(100_000);
    let bucket = cluster.bucket("b").await;
    let put = async |key: &str, length: Option<u64>, body: Body| {
        let put = PutObject {
            length,
            ..PutObject::plain()
        };
        let (cx, key) = (cluster.request(), key.as_bytes().to_vec());
        let done = cluster.store.put_object(&cx, &bucket, key, put, body).await;
        done.map(|done| done.etag.md5)
    };
    let bytes = pattern(250_001, 1);
    let stalled: Body = Box::pin(body_in_pieces(&bytes, 30_000).chain(futures::stream::pending()));
    let early = put("early", Some(250_002), body_in_pieces(&bytes, 30_000));
    let others = join_all((0..20_usize).map(async |number| {
        let bytes = pattern(199_999 + number, 2);
        let expected: [u8; 16] = Md5::digest(&bytes).into();
        let key = format!("k{number}");
        assert_eq!(put(&key, None, body_in_pieces(&bytes, 7_001)).await, Ok(expected));
    }));
    tokio::select! {
        _ = put("stalled", None, stalled) => panic!("its last byte never came"),
        (early, _) = join(early, others) => assert_eq!(early, Err(StoreError::IncompleteBody)),
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_a_thousand_bodies_at_once_are_all_taken_within_the_pools() {
    const MIB: usize = 1 << 20;
    let mut shape = Shape::default();
    shape.options.write_pool_bytes = 6 * MIB;
    shape.options.laggard_pool_bytes = MIB;
    let cluster = Cluster::new(shape);
    let bucket = cluster.bucket("b").await;
    for number in [0, 1] {
        let slow = Health::Slow(Duration::from_millis(20));
        cluster.data.set_health(device(number), slow);
    }
    let all = pattern(35_000, 1);
    let puts = (0..1000_usize).map(async |number| {
        // Each is long enough for a lane, and ends elsewhere in its last block.
        let bytes = &all[number..];
        let done = cluster.put(&bucket, &number.to_string(), bytes).await.unwrap();
        let expected: [u8; 16] = Md5::digest(bytes).into();
        assert_eq!(done.etag.md5, expected, "{number}");
    });
    join_all(puts).await;
    let held = cluster.data.in_flight_bytes_max() / 3;
    assert!(held <= 7 * MIB, "{held} bytes were on their way at once");
    cluster.settle().await;
    assert_eq!(cluster.store.inner.buffers.used_bytes(), 0);
}

/// Who reads a byte a second holds its first piece for hours.
#[tokio::test(start_paused = true)]
async fn mem_1_clients_that_read_a_byte_a_second_do_not_slow_down_another_project() {
    let mut shape = Shape::default();
    shape.options.chunk_bytes = 128 * 1024;
    shape.options.read_slice_bytes = 64 * 1024;
    shape.options.read_pool_bytes = 40 * 64 * 1024;
    let cluster = Cluster::new(shape);
    let bucket = cluster.bucket("b").await;
    let (key, bytes) = (b"k".to_vec(), pattern(600_000, 1));
    cluster.put(&bucket, "k", &bytes).await.unwrap();
    let mut slow = Vec::new();
    loop {
        let mut reading = cluster.open(&bucket, "k").await.unwrap().read(0..u64::MAX);
        let Ok(first) = timeout(Duration::from_secs(1), reading.next()).await else {
            break;
        };
        slow.push((first.unwrap().unwrap(), reading));
        assert!(slow.len() < 40, "they hold more than the pool");
    }
    let (cx, begun, mut read) = (cluster.request_of("q"), Instant::now(), Vec::new());
    let opened = cluster.store.open_object(&cx, &bucket, &key, LATEST).await;
    let mut reading = opened.unwrap().read(0..u64::MAX);
    while let Some(piece) = reading.next().await {
        read.extend_from_slice(&piece.unwrap());
    }
    assert!(read == bytes);
    assert!(begun.elapsed() < Duration::from_millis(100), "{:?}", begun.elapsed());
}
