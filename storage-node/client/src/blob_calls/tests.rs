//! Tests of requests to remote devices, against a mock node that returns a scripted list of errors.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use ids::{BlobId, BucketId, ClusterId, ShardId, WriteId};
use parking_lot::Mutex;
use wire::NodeAddress;
use wire::blob_http::ListAnswer;

use super::super::rings::NodeRecord;
use super::*;

const DEVICE: DeviceId = DeviceId(3);
const DEADLINE: Duration = Duration::from_secs(30);

/// A node that meets these faults, one for each request, and then takes what it is sent.
#[derive(Default)]
struct Meets {
    faults: Mutex<VecDeque<Fault>>,
    /// Reads do not return.
    hangs: AtomicBool,
}

impl Meets {
    fn next(&self) -> Result<(), BlobClientError> {
        let fault = self.faults.lock().pop_front();
        fault.map_or(Ok(()), |fault| {
            Err(BlobClientError::Fault(fault, "so it is".to_owned()))
        })
    }

    fn nothing<T>(&self) -> Result<T, BlobClientError> {
        self.next()?;
        Err(BlobClientError::Fault(Fault::Absent, String::new()))
    }
}

#[async_trait]
impl RemoteBlobs for Meets {
    async fn put(&self, _: NodeId, _: DeviceId, _: &Blob) -> Result<(), BlobClientError> {
        self.next()
    }

    async fn read(
        &self,
        _: NodeId,
        _: DeviceId,
        _: BlobKey,
        _: Range<u32>,
        _: Purpose,
    ) -> Result<BlobSlice, BlobClientError> {
        if self.hangs.load(Ordering::SeqCst) {
            std::future::pending::<()>().await;
        }
        self.nothing()
    }

    async fn stat(&self, _: NodeId, _: DeviceId, _: BlobKey) -> Result<Option<BlobHeader>, BlobClientError> {
        self.nothing()
    }

    async fn stat_many(
        &self,
        _: NodeId,
        _: DeviceId,
        _: Vec<BlobKey>,
    ) -> Result<Vec<Option<BlobHeader>>, BlobClientError> {
        self.nothing()
    }

    async fn remove(&self, _: NodeId, _: DeviceId, _: &[BlobKey]) -> Result<(), BlobClientError> {
        self.nothing()
    }

    async fn list(&self, _: NodeId, _: DeviceId, _: ListCall) -> Result<ListAnswer, BlobClientError> {
        self.nothing()
    }

    async fn digest(
        &self,
        _: NodeId,
        _: DeviceId,
        _: RangeInclusive<u64>,
        _: PolicyId,
    ) -> Result<Digest, BlobClientError> {
        self.nothing()
    }
}

fn blobs(faults: impl IntoIterator<Item = Fault>) -> Blobs {
    let faults = Mutex::new(faults.into_iter().collect());
    over(Meets {
        faults,
        ..Meets::default()
    })
    .0
}

fn over(remote: Meets) -> (Blobs, Arc<Meets>) {
    let rings = Rings::default();
    rings.take_nodes(&[NodeRecord {
        version: 1,
        node: NodeId(1),
        address: NodeAddress {
            wire: String::new(),
            blobs: String::new(),
        },
        devices: vec![DEVICE],
        commands: 0,
        removed: false,
    }]);
    let remote = Arc::new(remote);
    let blobs = Blobs::new(None, Arc::<Meets>::clone(&remote), Arc::new(rings), Arc::default());
    (blobs, remote)
}

fn blob() -> Blob {
    let key = BlobKey {
        placement: 1,
        id: BlobId {
            write: WriteId(1),
            chunk: 0,
        },
    };
    let header = BlobHeader {
        cluster: ClusterId(1),
        shard: ShardId(1),
        bucket: BucketId(1),
        len: 0,
        blake3: [0; 32],
        written_ms: 0,
    };
    Blob::seal(key, header, Bytes::from_static(b"x"))
}

#[tokio::test(start_paused = true)]
async fn a_busy_node_is_slow_and_its_devices_go_on_taking_writes() {
    let blobs = blobs([Fault::Busy, Fault::Slow, Fault::Busy]);
    assert_eq!(blobs.put(DEVICE, blob(), DEADLINE).await, Ok(()));
    assert!(blobs.writable(DEVICE));

    let overloaded = self::blobs([Fault::Busy; 1000]);
    let late = overloaded.put(DEVICE, blob(), DEADLINE).await;
    assert!(matches!(late, Err(BlobError::Unreachable(..))), "{late:?}");
    assert!(overloaded.writable(DEVICE));

    let full = self::blobs([Fault::Full]);
    let refused = full.put(DEVICE, blob(), DEADLINE).await;
    assert!(matches!(refused, Err(BlobError::Refused(..))), "{refused:?}");
    assert!(!full.writable(DEVICE));
}

#[tokio::test(start_paused = true)]
async fn what_a_disk_does_not_read_is_neither_damaged_nor_out_of_reach() {
    let key = blob().key;
    for (fault, wanted) in [
        (Fault::Io, "Unreadable"),
        (Fault::Corrupt, "Corrupt"),
        (Fault::Out, "Unreachable"),
        (Fault::Busy, "Unreachable"),
    ] {
        let read = blobs([fault]).read(DEVICE, key, 0..1, Purpose::Serve, DEADLINE).await;
        let error = format!("{:?}", read.unwrap_err());
        assert!(error.starts_with(wanted), "{fault:?}: {error}");
    }
}

#[tokio::test(start_paused = true)]
async fn background_work_leaves_a_disk_alone_that_has_not_read_in_time() {
    let key = blob().key;
    let (blobs, remote) = over(Meets::default());
    let read = |purpose| blobs.read(DEVICE, key, 0..1, purpose, DEADLINE);
    remote.hangs.store(true, Ordering::SeqCst);
    assert!(matches!(read(Purpose::Upkeep).await, Err(BlobError::Unreachable(..))));
    assert!(blobs.seems_to_hang(DEVICE));
    remote.hangs.store(false, Ordering::SeqCst);
    let begun = Instant::now();
    assert!(matches!(read(Purpose::Upkeep).await, Err(BlobError::Unreachable(..))));
    assert_eq!(begun.elapsed(), Duration::ZERO);
    let served = read(Purpose::Serve).await;
    assert_eq!(
        served.unwrap_err(),
        BlobError::Absent(DEVICE),
        "clients ask it all the same"
    );
    tokio::time::advance(Duration::from_secs(31)).await;
    assert_eq!(read(Purpose::Upkeep).await.unwrap_err(), BlobError::Absent(DEVICE));
}
