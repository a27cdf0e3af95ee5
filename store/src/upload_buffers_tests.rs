use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::join_all;
use ids::ClusterId;
use proptest::prelude::*;
use tokio::time::{Instant, sleep};

use super::*;

const LARGE: u32 = 64 * 1024;
const SMALL: u32 = 8 * 1024;
/// The longest body.
const LONGEST: u64 = 5 << 30;
/// What the devices need for a chunk.
const WRITTEN: Duration = Duration::from_millis(20);

fn options(large_chunks: usize) -> StoreOptions {
    StoreOptions {
        chunk_bytes: LARGE,
        small_chunk_bytes: SMALL,
        write_pool_bytes: 3 * large_chunks * LARGE as usize,
        ..StoreOptions::new(ClusterId(1))
    }
}

fn buffers(large_chunks: usize) -> UploadBuffers {
    UploadBuffers::new(&options(large_chunks))
}

#[tokio::test(start_paused = true)]
async fn a_body_is_cut_small_only_when_it_is_short_or_no_large_seat_comes_free() {
    let buffers = buffers(1);
    let short = buffers.take("p", Some(100), LONGEST, None).await.unwrap();
    let first = buffers.take("p", None, LONGEST, None).await.unwrap();
    assert_eq!((short.chunk_bytes, first.chunk_bytes), (SMALL, LARGE));
    let begun = Instant::now();
    assert_eq!(buffers.take("p", None, LONGEST, None).await.unwrap().chunk_bytes, SMALL);
    assert_eq!(begun.elapsed().as_secs(), 1);
    let leaving = async {
        sleep(Duration::from_millis(500)).await;
        drop(first);
    };
    let (next, ()) = tokio::join!(buffers.take("p", None, LONGEST, None), leaving);
    assert_eq!(next.unwrap().chunk_bytes, LARGE);
}

#[tokio::test(start_paused = true)]
async fn with_the_usual_memory_500_slow_senders_are_seated_and_the_first_ones_well() {
    let buffers = UploadBuffers::new(&StoreOptions {
        write_pool_bytes: (384 << 20) / 9 * 4,
        ..StoreOptions::new(ClusterId(1))
    });
    let seated = join_all((0..500).map(|_| buffers.take("p", Some(8 << 20), LONGEST, None))).await;
    let sizes: Vec<u32> = seated
        .iter()
        .map(|buffer| buffer.as_ref().unwrap().chunk_bytes)
        .collect();
    let count = |kib: u32| sizes.iter().filter(|bytes| **bytes == kib << 10).count();
    assert_eq!([4096, 1024, 128].map(count), [12, 14, 474]);
}

/// A stream ended at its millionth chunk, which for small ones is early, and the upload failed with its last byte.
#[tokio::test(start_paused = true)]
async fn small_chunks_are_large_enough_for_all_bytes_of_a_body() {
    let most = u64::from(SMALL) << 20;
    let buffers = buffers(1);
    let _first = buffers.take("p", None, LONGEST, None).await.unwrap();
    for (length, bytes_max, chunk_bytes) in [
        (Some(most), 9 * most, SMALL),
        (Some(most + 1), 9 * most, 2 * SMALL),
        (None, 3 * most, 4 * SMALL),
        (None, u64::MAX, LARGE),
    ] {
        let buffer = buffers.take("p", length, bytes_max, None).await.unwrap();
        assert_eq!(buffer.chunk_bytes, chunk_bytes, "{length:?} of {bytes_max}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_sender_keeps_its_seat_and_no_other_memory() {
    let buffers = buffers(2);
    let buffer = buffers.take("p", None, LONGEST, None).await.unwrap();
    let first = buffer.chunk(LARGE as usize).await;
    let second = buffer.chunk(LARGE as usize).await;
    assert_eq!(buffers.used_bytes(), 2 * LARGE as usize);
    drop(first);
    assert_eq!(buffers.used_bytes(), LARGE as usize);
    drop(buffer);
    assert_eq!(buffers.used_bytes(), LARGE as usize, "the chunk is still there");
    drop(second);
    assert_eq!(buffers.used_bytes(), 0);
}

/// A client: how many bytes it sends, and how long it takes for each chunk.
#[derive(Clone, Copy, Debug)]
struct Sender {
    bytes: usize,
    chunk_time: Duration,
}

fn senders() -> impl Strategy<Value = Vec<Sender>> {
    let times = prop_oneof![Just(0), Just(50), 0..20_000_u64];
    let sender = (1..6 * LARGE as usize, times).prop_map(|(bytes, ms)| Sender {
        bytes,
        chunk_time: Duration::from_millis(ms),
    });
    prop::collection::vec(sender, 1..60)
}

/// Sends a body once it has a seat, each chunk written beside the next one. Answers how long that took and how long it may.
async fn send(buffers: &UploadBuffers, sender: Sender, held: &Arc<AtomicUsize>) -> Option<(Duration, Duration)> {
    let buffer = buffers.take("p", Some(sender.bytes as u64), LONGEST, None).await.ok()?;
    let begun = Instant::now();
    let (mut left, mut chunks) = (sender.bytes, 0);
    while left > 0 {
        let bytes = left.min(buffer.chunk_bytes as usize);
        let memory = buffer.chunk(bytes).await;
        held.fetch_add(bytes, Ordering::Relaxed);
        assert!(
            held.load(Ordering::Relaxed) <= buffers.used_bytes(),
            "MEM-1: every byte has its memory"
        );
        sleep(sender.chunk_time).await;
        let held = held.clone();
        tokio::spawn(async move {
            sleep(WRITTEN).await;
            held.fetch_sub(bytes, Ordering::Relaxed);
            drop(memory);
        });
        left -= bytes;
        chunks += 1;
    }
    Some((begun.elapsed(), (sender.chunk_time + WRITTEN) * chunks))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn mem_1_a_body_that_has_begun_waits_for_no_other_one(senders in senders(), large_chunks in 2..6_usize) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let (buffers, held) = (buffers(large_chunks), Arc::default());
            let sent = join_all(senders.iter().map(|sender| send(&buffers, *sender, &held))).await;
            for (took, may_take) in sent.into_iter().flatten() {
                // The clock of tests counts whole milliseconds.
                assert!(took <= may_take + Duration::from_millis(100), "{took:?} instead of {may_take:?}");
            }
            sleep(WRITTEN * 2).await;
            assert_eq!(buffers.used_bytes(), 0);
        });
    }
}
