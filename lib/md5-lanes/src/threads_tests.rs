//! Concurrent bodies. Instead of showing that a chunk waits, a test checks the decision to wait.

use std::sync::LazyLock;
use std::thread::ThreadId;

use clock::threads::{BlockingWork, Pace, simulate};
use futures::future::join_all;
use md5::{Digest, Md5};

use super::*;
use crate::BodyMd5;

const HOUR: Duration = Duration::from_secs(3600);

fn bytes(len: usize, first: usize) -> Bytes {
    static ALL: LazyLock<Bytes> = LazyLock::new(|| (0..5_000_000).map(|at| (at % 251) as u8).collect());
    ALL.slice(first..first + len)
}

fn digest(chunks: &[Bytes]) -> Result<[u8; 16], Stopped> {
    Ok(Md5::digest(chunks.concat()).into())
}

/// Threads whose lone chunks wait for an hour.
fn patient() -> Md5Threads {
    expecting(2, HOUR)
}

/// Threads on which so many chunks have just met, if they have lanes.
fn expecting(chunks: usize, patience: Duration) -> Md5Threads {
    let (kernel, mut company) = (Kernel::available().next(), Company::new(LANES));
    company.met(kernel.map_or(1, |_| chunks), false);
    Md5Threads::new(kernel, 1, company, patience)
}

/// Tells when it is dropped, and where.
struct Held(Option<oneshot::Sender<ThreadId>>);

impl Held {
    fn new() -> (Self, oneshot::Receiver<ThreadId>) {
        let (tell, told) = oneshot::channel();
        (Self(Some(tell)), told)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let _ = self.0.take().unwrap().send(std::thread::current().id());
    }
}

#[tokio::test]
async fn more_bodies_than_have_a_place_have_their_digests() {
    let threads = Md5Threads::default();
    let bodies = (0..CHUNKS_MAX + 100).map(async |number| {
        let chunks = [
            bytes(32 * 1024 + number, number),
            bytes(number % 70, 5),
            bytes(33 * 1024, number),
        ];
        let mut body = BodyMd5::new(&threads);
        for chunk in &chunks[..1 + number % 3] {
            body.take(vec![chunk.clone()], ()).await.unwrap();
        }
        assert_eq!(body.finish().await, digest(&chunks[..1 + number % 3]), "{number}");
    });
    join_all(bodies).await;
    assert_eq!(threads.shared.places.available_permits(), CHUNKS_MAX);
}

/// As on 64 cores, with lanes and without.
#[tokio::test]
async fn hundreds_of_bodies_on_many_threads_have_their_digests_and_leave_none_running() {
    for (kernel, threads_max) in [(Kernel::available().next(), 16), (None, 64)] {
        let threads = Md5Threads::new(kernel, threads_max, Company::new(LANES), PATIENCE);
        let bodies = (0..300_usize).map(async |number| {
            let chunks = [bytes(33 * 1024 + number, number), bytes(65 * 1024 + 1, number)];
            let mut body = BodyMd5::new(&threads);
            for chunk in &chunks {
                body.take(vec![chunk.clone()], ()).await.unwrap();
                assert!(threads.shared.queue.lock().threads <= threads_max);
            }
            assert_eq!(body.finish().await, digest(&chunks), "{number}");
        });
        join_all(bodies).await;
        while threads.shared.queue.lock().threads > 0 {
            tokio::task::yield_now().await;
        }
        assert_eq!(threads.shared.places.available_permits(), CHUNKS_MAX);
    }
}

#[tokio::test]
async fn another_thread_begins_when_its_lanes_would_be_full() {
    let (threads, chunk) = (
        Md5Threads::new(Kernel::available().next(), 2, Company::new(LANES), HOUR),
        bytes(40_000, 1),
    );
    // The first one never has a lane free.
    threads.shared.queue.lock().threads = 1;
    let mut bodies = Vec::new();
    for _ in 0..threads.shared.lanes() {
        assert_eq!(threads.shared.queue.lock().threads, 1);
        let mut body = BodyMd5::new(&threads);
        body.take(vec![chunk.clone()], ()).await.unwrap();
        bodies.push(body);
    }
    for body in bodies {
        assert_eq!(body.finish().await, digest(std::slice::from_ref(&chunk)));
    }
}

#[tokio::test]
async fn a_body_without_a_byte_has_its_digest() {
    assert_eq!(BodyMd5::new(&Md5Threads::default()).finish().await, digest(&[]));
}

#[tokio::test]
async fn a_lone_chunk_is_read_when_its_body_waits() {
    let (threads, chunk) = (patient(), bytes(100_000, 1));
    let mut body = BodyMd5::new(&threads);
    for _ in 0..2 {
        body.take(vec![chunk.clone()], ()).await.unwrap();
    }
    assert_eq!(body.finish().await, digest(&[chunk.clone(), chunk]));
}

#[tokio::test]
async fn one_body_that_catches_up_has_all_chunks_read_that_wait_for_more() {
    let threads = expecting(LANES, HOUR);
    let (mut one, mut other) = (BodyMd5::new(&threads), BodyMd5::new(&threads));
    let ((held, mut read), (other_held, other_read)) = (Held::new(), Held::new());
    other.take(vec![bytes(100_000, 2)], other_held).await.unwrap();
    one.take(vec![bytes(100_000, 1)], held).await.unwrap();
    one.catch_up().await.unwrap();
    read.try_recv().unwrap();
    other_read.await.unwrap();
    assert_eq!(one.finish().await, digest(&[bytes(100_000, 1)]));
}

#[tokio::test]
async fn company_has_chunks_read_for_which_nobody_waits() {
    let threads = patient();
    let (mut one, mut other) = (BodyMd5::new(&threads), BodyMd5::new(&threads));
    let ((held, read), (other_held, other_read)) = (Held::new(), Held::new());
    one.take(vec![bytes(100_000, 1)], held).await.unwrap();
    other.take(vec![bytes(100_000, 2)], other_held).await.unwrap();
    read.await.unwrap();
    // Where a thread reads one chunk at a time, nobody waits for company either.
    other_read.await.unwrap();
}

#[tokio::test]
async fn a_body_that_stalls_or_is_given_up_holds_up_nobody() {
    let threads = patient();
    let mut stalled = BodyMd5::new(&threads);
    stalled.take(vec![bytes(100_001, 1)], ()).await.unwrap();
    let mut given_up = BodyMd5::new(&threads);
    let (held, freed) = Held::new();
    given_up.take(vec![bytes(4_000_000, 1)], held).await.unwrap();
    drop(given_up);
    let chunk = bytes(200_000, 3);
    let mut body = BodyMd5::new(&threads);
    body.take(vec![chunk.clone()], ()).await.unwrap();
    assert_eq!(body.finish().await, digest(&[chunk]));
    freed.await.unwrap();
    stalled.take(vec![bytes(1, 9)], ()).await.unwrap();
    assert_eq!(stalled.finish().await, digest(&[bytes(100_001, 1), bytes(1, 9)]));
}

#[tokio::test]
async fn a_chunk_waits_for_company_while_nobody_needs_it() {
    let threads = Md5Threads::new(None, 0, Company::new(1), HOUR);
    let now = Instant::now();
    let mut reading = threads.read(Chain::new(), vec![], Box::new(())).await.unwrap();
    let waits = |now| threads.shared.queue.lock().waiting[0].waits_until(now).is_some();
    assert!(waits(now) && !waits(now + 2 * HOUR));
    assert!(futures::poll!(&mut reading).is_pending());
    assert!(!waits(now), "its body waits for it");
    reading.awaited.store(false, Ordering::Relaxed);
    assert!(waits(now));
    drop(reading);
    assert!(!waits(now), "its body is gone");
}

#[tokio::test]
async fn whoever_sends_one_body_after_the_other_is_not_held_up() {
    let threads = expecting(1, HOUR);
    for _ in 0..3 {
        let (held, read) = Held::new();
        let mut body = BodyMd5::new(&threads);
        body.take(vec![bytes(40_000, 1)], held).await.unwrap();
        read.await.unwrap();
    }
}

#[tokio::test]
async fn lone_chunks_wait_no_more_after_some_waits_in_vain() {
    let threads = expecting(3, Duration::from_millis(5));
    while !threads.shared.queue.lock().company.is_complete(1) {
        let (held, read) = Held::new();
        let mut body = BodyMd5::new(&threads);
        body.take(vec![bytes(40_000, 1)], held).await.unwrap();
        read.await.unwrap();
    }
}

struct PanicsWhenDropped;

impl Drop for PanicsWhenDropped {
    fn drop(&mut self) {
        panic!("as the test wants it");
    }
}

#[tokio::test]
async fn after_a_panic_further_bodies_are_read() {
    let (threads, chunk) = (patient(), bytes(100_000, 1));
    let mut body = BodyMd5::new(&threads);
    body.take(vec![chunk.clone()], PanicsWhenDropped).await.unwrap();
    assert_eq!(body.finish().await, Err(Stopped));
    while threads.shared.queue.lock().threads > 0 {
        tokio::task::yield_now().await;
    }
    let mut next = BodyMd5::new(&threads);
    next.take(vec![chunk.clone()], ()).await.unwrap();
    assert_eq!(next.finish().await, digest(&[chunk]));
}

struct AtOnce;

impl Pace for AtOnce {
    fn takes(&self, _work: BlockingWork) -> Duration {
        Duration::ZERO
    }
}

#[tokio::test]
async fn a_simulation_keeps_its_one_thread() {
    simulate(Arc::new(AtOnce));
    let chunk = bytes(100_000, 1);
    let mut body = BodyMd5::new(&Md5Threads::default());
    let (held, read) = Held::new();
    body.take(vec![chunk.clone()], held).await.unwrap();
    assert_eq!(body.finish().await, digest(&[chunk]));
    assert_eq!(read.await.unwrap(), std::thread::current().id());
}
