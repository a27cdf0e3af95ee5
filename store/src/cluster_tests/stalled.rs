//! Downloads whose clients stop reading, and the other downloads of the same project. Disks take no time here, so any time
//! that passes was spent waiting for memory.

use std::time::Duration;

use bytes::Bytes;
use client::PolicyKind;
use futures::StreamExt;
use futures::future::join_all;
use ids::PolicyId;
use tokio::time::{Instant, sleep};

use super::{device, pattern};
use crate::testing::{Cluster, Health, Shape};
use crate::{BodyStream, Bucket};

const MIB: usize = 1 << 20;
/// The default sizes divided by four, but for the short slice.
const POOL: usize = 32 * MIB;
const CHUNK: usize = MIB;
const SIZE: usize = 6 * CHUNK + 77;

struct Bench {
    cluster: Cluster,
    bucket: Bucket,
    bytes: Vec<u8>,
}

/// A download whose latest piece is stuck in its connection.
struct Stalled {
    piece: Bytes,
    rest: BodyStream,
}

impl Bench {
    async fn new(coded: bool) -> Self {
        let mut shape = Shape {
            nodes: 6,
            ..Shape::default()
        };
        shape.options.chunk_bytes = 1 << 20;
        shape.options.read_slice_bytes = 1 << 18;
        shape.options.read_pool_bytes = POOL;
        let cluster = Cluster::new(shape);
        let policy = if coded {
            let kind = PolicyKind::ErasureCoded { data: 4, parity: 2 };
            cluster.data.add_policy("ec-4-2", kind)
        } else {
            PolicyId(0)
        };
        let cx = cluster.request();
        let made = cluster.store.create_bucket_under(&cx, "b", true, policy).await;
        let (bucket, bytes) = (made.expect("a bucket").0, pattern(SIZE, 1));
        cluster.put(&bucket, "k", &bytes).await.expect("stored");
        cluster.settle().await;
        Self { cluster, bucket, bytes }
    }

    async fn begin(&self) -> BodyStream {
        let opened = self.cluster.open(&self.bucket, "k").await;
        opened.expect("it exists").read(0..u64::MAX)
    }

    async fn stall(&self) -> Stalled {
        let mut rest = self.begin().await;
        let piece = rest.next().await.expect("a piece").expect("memory");
        Stalled { piece, rest }
    }

    /// Reads from `offset` to the end, and returns the time that took.
    async fn finish(&self, mut offset: usize, mut body: BodyStream) -> Duration {
        let begun = Instant::now();
        while let Some(piece) = body.next().await {
            let piece = piece.expect("memory");
            assert!(piece == self.bytes[offset..offset + piece.len()], "at {offset}");
            offset += piece.len();
        }
        assert_eq!(offset, SIZE);
        begun.elapsed()
    }

    async fn download(&self) -> Duration {
        self.finish(0, self.begin().await).await
    }

    fn used_bytes(&self) -> usize {
        self.cluster.store.inner.read_pool.used_bytes()
    }

    fn slow_down_disks(&self) {
        for number in 0..6 {
            let health = Health::Slow(Duration::from_millis(10));
            self.cluster.data.set_health(device(number), health);
        }
    }
}

/// Behind 13 stalled erasure coded downloads, others waited a second for every 128 KiB.
#[tokio::test(start_paused = true)]
async fn mem_1_a_download_does_not_wait_for_others_that_have_just_stalled() {
    for coded in [true, false] {
        let bench = Bench::new(coded).await;
        let mut stalled = Vec::new();
        for count in 0..40 {
            if count % 13 == 0 {
                assert_eq!(
                    bench.download().await,
                    Duration::ZERO,
                    "{count} stalled, coded: {coded}"
                );
            }
            stalled.push(bench.stall().await);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_stalled_downloads_release_their_read_ahead_and_resume_with_the_right_bytes() {
    for coded in [true, false] {
        let bench = Bench::new(coded).await;
        bench.slow_down_disks();
        let alone = bench.download().await;
        let mut stalled = Vec::new();
        for _ in 0..40 {
            stalled.push(bench.stall().await);
        }
        bench.cluster.settle().await;
        assert_eq!(bench.download().await, alone, "coded: {coded}");
        for Stalled { piece, rest } in stalled {
            assert!(bench.bytes.starts_with(&piece));
            bench.finish(piece.len(), rest).await;
        }
        bench.cluster.settle().await;
        assert_eq!(bench.used_bytes(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_clients_that_trickle_do_not_keep_their_read_ahead() {
    let bench = Bench::new(true).await;
    bench.slow_down_disks();
    let alone = bench.download().await;
    let begun = Instant::now();
    let trickle = async |_| {
        let mut client = bench.stall().await;
        while begun.elapsed() < Duration::from_secs(20) {
            // 160 KiB a second.
            sleep(Duration::from_micros(6 * client.piece.len() as u64)).await;
            let Some(piece) = client.rest.next().await else { return };
            client.piece = piece.unwrap();
        }
    };
    let quick = async {
        // Each of them has had read-ahead and lost it by then, and none has finished.
        sleep(Duration::from_secs(15)).await;
        bench.download().await
    };
    let (_, took) = tokio::join!(join_all((0..20).map(trickle)), quick);
    assert_eq!(took, alone);
}

#[tokio::test(start_paused = true)]
async fn data_fragments_are_sent_without_being_joined() {
    let bench = Bench::new(true).await;
    let Stalled { piece, rest } = bench.stall().await;
    assert_eq!(piece.len(), CHUNK / 4);
    bench.finish(piece.len(), rest).await;
}

#[tokio::test(start_paused = true)]
async fn a_pause_costs_no_read_ahead_while_memory_is_plentiful() {
    let bench = Bench::new(true).await;
    let _paused = bench.stall().await;
    bench.cluster.settle().await;
    assert_eq!(bench.used_bytes() / CHUNK, 2);
}

#[tokio::test(start_paused = true)]
async fn mem_1_more_downloads_than_the_pool_has_room_for_all_finish() {
    let bench = Bench::new(true).await;
    bench.slow_down_disks();
    join_all((0..80).map(|_| bench.download())).await;
    bench.cluster.settle().await;
    assert_eq!(bench.used_bytes(), 0);
}
