//! Taps on a body: which bytes they see, how they abort an upload, and how much memory they use.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::pattern;
use crate::chain::Taps;
use crate::cutter::{Cutter, Input};
use crate::hashing::HashThreads;
use crate::testing::{CLUSTER, Cluster, body, body_in_pieces};
use crate::upload_buffers::UploadBuffers;
use crate::{Body, PutObject, StoreError, StoreOptions, Tap, Tapped};

const MIB: usize = 1 << 20;

/// Keeps what it sees, and how often it was told that the body has ended.
#[derive(Clone, Default)]
struct Copying {
    seen: Arc<Mutex<Vec<u8>>>,
    ends: Arc<AtomicUsize>,
}

impl Tap for Copying {
    fn take(&mut self, bytes: &Bytes) -> Result<(), Tapped> {
        assert!(!bytes.is_empty() && self.ends.load(Ordering::SeqCst) == 0);
        self.seen.lock().extend_from_slice(bytes);
        Ok(())
    }

    fn end(&mut self) -> Result<(), Tapped> {
        self.ends.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }
}

/// Refuses a body once it has seen `after` bytes; `None`: at its end.
struct Refusing {
    after: Option<usize>,
    seen: usize,
}

impl Refusing {
    fn after(after: Option<usize>) -> Box<dyn Tap> {
        Box::new(Self { after, seen: 0 })
    }
}

fn wrong_format() -> Tapped {
    Tapped {
        code: "wrong-format",
        message: "this is qcow2".to_owned(),
    }
}

impl Tap for Refusing {
    fn take(&mut self, bytes: &Bytes) -> Result<(), Tapped> {
        self.seen += bytes.len();
        match self.after {
            Some(after) if self.seen >= after => Err(wrong_format()),
            _ => Ok(()),
        }
    }

    fn end(&mut self) -> Result<(), Tapped> {
        Err(wrong_format())
    }
}

async fn put(cluster: &Cluster, taps: Vec<Box<dyn Tap>>, body: Body) -> Result<u64, StoreError> {
    let bucket = cluster.bucket("b").await;
    let put = PutObject {
        taps,
        ..PutObject::plain()
    };
    let cx = cluster.request();
    let done = cluster.store.put_object(&cx, &bucket, b"k".to_vec(), put, body).await;
    done.map(|done| done.size)
}

#[tokio::test(start_paused = true)]
async fn every_tap_sees_the_same_bytes_once_and_in_order_before_the_last_word() {
    let chunk = 3 * MIB / 2;
    for len in [0, 1, 4096, 4097, MIB, MIB + 1, chunk, chunk + 1, 3 * chunk + 77] {
        let cluster = Cluster::with_chunks_of(u32::try_from(chunk).unwrap());
        let bucket = cluster.bucket("b").await;
        let bytes = pattern(len, len as u64);
        let taps = [Copying::default(), Copying::default()];
        let ended = taps.clone();
        let put = PutObject {
            length: (len % 2 == 0).then_some(len as u64),
            taps: taps.iter().map(|tap| Box::new(tap.clone()) as Box<dyn Tap>).collect(),
            finish: Box::new(move |digests| {
                assert!(ended.iter().all(|tap| tap.ends.load(Ordering::SeqCst) == 1));
                assert!(ended.iter().all(|tap| tap.seen.lock().len() as u64 == digests.size));
                Ok(None.into())
            }),
            ..PutObject::plain()
        };
        let stream = body_in_pieces(&bytes, 70_001);
        let cx = cluster.request();
        let done = cluster.store.put_object(&cx, &bucket, b"k".to_vec(), put, stream).await;
        assert_eq!(done.unwrap().size, len as u64);
        assert!(taps.iter().all(|tap| *tap.seen.lock() == bytes), "{len} bytes");
        assert_eq!(cluster.get(&bucket, "k").await.unwrap(), bytes);
        cluster.settle().await;
        assert_eq!(cluster.store.inner.buffers.used_bytes(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_tap_ends_the_body_with_its_reason_and_nothing_stays() {
    for (len, after) in [
        (100, Some(1)),
        (100, None),
        (20_000, Some(1)),
        (20_000, Some(20_000)),
        (20_000, None),
        (200_000, Some(100_000)),
        (0, None),
    ] {
        let cluster = Cluster::with_chunks_of(65_536);
        let taps = vec![Box::new(Copying::default()), Refusing::after(after)];
        let refused = put(&cluster, taps, body(&pattern(len, 1))).await;
        assert_eq!(
            refused,
            Err(StoreError::Tapped(wrong_format())),
            "{len} bytes, {after:?}"
        );
        let bucket = cluster.bucket("b").await;
        assert_eq!(cluster.get(&bucket, "k").await, Err(StoreError::NoSuchKey));
        cluster.settle().await;
        assert_eq!(cluster.data.copies().await, 0);
        assert_eq!(cluster.store.inner.buffers.used_bytes(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_tap_that_judges_by_the_first_mebibyte_is_heard_while_the_client_is_silent() {
    let cluster = Cluster::default();
    let begun = Instant::now();
    let stalled = body(&pattern(MIB, 1)).chain(futures::stream::pending());
    let refused = put(&cluster, vec![Refusing::after(Some(MIB))], Box::pin(stalled)).await;
    assert_eq!(refused, Err(StoreError::Tapped(wrong_format())));
    assert!(begun.elapsed() < Duration::from_secs(1));
}

/// Goes on when it is told to.
struct Waiting(mpsc::Receiver<()>);

impl Tap for Waiting {
    fn take(&mut self, _: &Bytes) -> Result<(), Tapped> {
        self.0.recv().unwrap();
        Ok(())
    }
}

#[tokio::test]
async fn mem_1_what_a_tap_still_reads_is_paid_for() {
    const BYTES: usize = 65_536;
    let buffers = UploadBuffers::new(&StoreOptions::new(CLUSTER));
    let buffer = buffers.take("p", Some(BYTES as u64), BYTES as u64, None).await.unwrap();
    let memory = Arc::new(buffer.chunk(BYTES).await);
    let (go_on, told) = mpsc::channel();
    let mut taps = Taps::new(&HashThreads::new(), vec![Box::new(Waiting(told))]);
    let mut cutter = Cutter::new(Input::Client(body(&pattern(BYTES, 1))), None, u64::MAX).unwrap();
    let chunk = taps.chunk(&mut cutter, 2 * BYTES, &memory).await.unwrap();
    // It is on the devices before the tap is through.
    drop((chunk, memory, buffer));
    assert_eq!(buffers.used_bytes(), BYTES);
    go_on.send(()).unwrap();
    taps.end().await.unwrap();
    assert_eq!(buffers.used_bytes(), 0);
}
