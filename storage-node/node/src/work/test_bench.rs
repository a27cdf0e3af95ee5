//! A test fixture: one complete node with in-memory devices, into which a test can inject faults.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use blobs::{Blob, BlobHeader, BlobKey, BlobSlice, BlobStore, DeviceError, Digest, MemoryDevice, Usage};
use client::{ClusterClient, DataPlane, MetadataPlane, chunk_key};
use clock::{ManualClock, Rng, SystemRng, WallClock};
use devices::DeviceOptions;
use ids::{ClusterId, DeviceId, NodeId, PolicyId, ShardId, WriteId};
use metadata::command::{Command, Condition, NewBody, NewObject};
use metadata::model::{BucketInfo, ETag, ShortChunks, Stored, Stream};
use metadata::query::{Found, Query, Summary};
use metadata::reply::Done;
use parking_lot::Mutex;
use wire::Secret;

use crate::start_tests::until;
use crate::{DeviceConfig, FolderRule, NodeConfig, StorageNode, WorkOptions};

pub(super) const CLUSTER: ClusterId = ClusterId(0xc1);
pub(super) const SECRET: &[u8] = b"the secret of a test's own cluster";
pub(super) const DEADLINE: Duration = Duration::from_secs(20);
pub(super) const CHUNK: u32 = 128 * 1024;
/// Four are in the first ring; three copies of each chunk.
pub(super) const DEVICES: u32 = 5;

/// A device in memory that does not read some blobs where they lie now, and fails otherwise when a test wants it.
pub(super) struct Fragile {
    pub(super) device: MemoryDevice,
    pub(super) unreadable: Mutex<BTreeSet<BlobKey>>,
    /// Held by a test that lets no write end.
    pub(super) writable: tokio::sync::RwLock<()>,
    pub(super) writes_begun: AtomicU64,
    /// When set, it removes nothing, and says so after this time.
    pub(super) keeps_for: Mutex<Option<Duration>>,
    pub(super) removes_begun: AtomicU64,
    /// It says that it has no room.
    pub(super) full: AtomicBool,
    /// Listing its blobs panics.
    pub(super) panics: AtomicBool,
    /// It tells no digests.
    pub(super) silent: AtomicBool,
    /// How often it was asked for the digest of each partition, by its first placement.
    pub(super) digests: Mutex<BTreeMap<u64, u64>>,
}

impl Fragile {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            device: MemoryDevice::new(CLUSTER, 1 << 30),
            unreadable: Mutex::default(),
            writable: tokio::sync::RwLock::default(),
            writes_begun: AtomicU64::new(0),
            keeps_for: Mutex::default(),
            removes_begun: AtomicU64::new(0),
            full: AtomicBool::new(false),
            panics: AtomicBool::new(false),
            silent: AtomicBool::new(false),
            digests: Mutex::default(),
        })
    }
}

#[async_trait]
impl BlobStore for Fragile {
    async fn put(&self, blob: Blob) -> Result<(), DeviceError> {
        self.writes_begun.fetch_add(1, Ordering::SeqCst);
        let _writable = self.writable.read().await;
        // What cannot be read is written anew elsewhere.
        self.unreadable.lock().remove(&blob.key);
        self.device.put(blob).await
    }

    async fn read(&self, key: BlobKey, range: Range<u32>) -> Result<BlobSlice, DeviceError> {
        if self.unreadable.lock().contains(&key) {
            return Err(DeviceError::Io("input/output error".to_owned()));
        }
        self.device.read(key, range).await
    }

    async fn stat(&self, key: BlobKey) -> Result<Option<BlobHeader>, DeviceError> {
        self.device.stat(key).await
    }

    async fn remove(&self, keys: Vec<BlobKey>) -> Result<(), DeviceError> {
        self.removes_begun.fetch_add(1, Ordering::SeqCst);
        let keeps_for = *self.keeps_for.lock();
        if let Some(time) = keeps_for {
            tokio::time::sleep(time).await;
            return Err(DeviceError::Io("input/output error".to_owned()));
        }
        self.device.remove(keys).await
    }

    async fn list(
        &self,
        after: Option<BlobKey>,
        until_placement: u64,
        limit: usize,
    ) -> Result<Vec<(BlobKey, BlobHeader)>, DeviceError> {
        assert!(!self.panics.load(Ordering::SeqCst), "a bug in a background task");
        self.device.list(after, until_placement, limit).await
    }

    async fn digest(&self, placements: RangeInclusive<u64>, policy: PolicyId) -> Result<Digest, DeviceError> {
        *self.digests.lock().entry(*placements.start()).or_default() += 1;
        if self.silent.load(Ordering::SeqCst) {
            return Err(DeviceError::Io("input/output error".to_owned()));
        }
        self.device.digest(placements, policy).await
    }

    fn usage(&self) -> Usage {
        let usage = self.device.usage();
        let capacity_bytes = if self.full.load(Ordering::SeqCst) {
            0
        } else {
            usage.capacity_bytes
        };
        Usage {
            capacity_bytes,
            ..usage
        }
    }
}

pub(super) struct Bench {
    pub(super) dir: tempfile::TempDir,
    pub(super) node: StorageNode,
    pub(super) disks: BTreeMap<DeviceId, Arc<Fragile>>,
    pub(super) clock: ManualClock,
    pub(super) bucket: BucketInfo,
}

pub(super) fn ring_builder(devices: u32) -> ring::Builder {
    let mut builder = ring::Builder::new(4, 3, 0).unwrap();
    (0..devices).for_each(|number| add_device(&mut builder, number));
    builder.rebalance(1, 1).unwrap();
    builder
}

pub(super) fn add_device(builder: &mut ring::Builder, number: u32) {
    let device = ring::Device {
        id: DeviceId::default(),
        region: 1,
        zone: 1,
        node: 1,
        address: "127.0.0.1:7000".to_owned(),
        name: format!("d{number}"),
        weight: 1.0,
        ..ring::Device::default()
    };
    assert_eq!(builder.add(device).unwrap(), DeviceId(number));
}

impl Bench {
    pub(super) async fn start() -> Self {
        Self::start_with(WorkOptions {
            idle_pause: Duration::from_millis(20),
            repair_interval: Duration::from_millis(200),
            repair_pause: Duration::ZERO,
            move_bytes_per_second: 0,
            ..WorkOptions::default()
        })
        .await
    }

    pub(super) async fn start_with(work: WorkOptions) -> Self {
        Self::start_configured(work, |_| {}).await
    }

    pub(super) async fn start_configured(work: WorkOptions, configure: impl FnOnce(&mut NodeConfig)) -> Self {
        let (dir, clock) = (tempfile::tempdir().unwrap(), ManualClock::at(1_700_000_000_000));
        let secret = Secret::new(SECRET).unwrap();
        let mut config = NodeConfig::new(CLUSTER, NodeId(1), dir.path().join("metadata"), secret);
        config.founders = Some([NodeId(1)].into());
        config.shards.key_shards = 1;
        let device = |id| DeviceConfig {
            id: DeviceId(id),
            path: dir.path().join(format!("d{id}")),
            rule: FolderRule::Any,
            options: DeviceOptions::default(),
        };
        config.devices = (0..DEVICES).map(device).collect();
        config.work = work;
        configure(&mut config);
        let node = StorageNode::start(config, Arc::new(clock.clone()), Arc::new(SystemRng)).await;
        let node = node.unwrap();
        until("all devices are open", async || {
            node.devices().all().len() == DEVICES as usize
        })
        .await;
        let mut disks = BTreeMap::new();
        for device in (0..DEVICES).map(DeviceId) {
            let disk = Fragile::new();
            node.devices().insert(device, Arc::<Fragile>::clone(&disk));
            disks.insert(device, disk);
        }
        let client = node.client();
        let first = ring_builder(DEVICES - 1).ring().unwrap();
        client.install_ring(PolicyId(0), &first, DEADLINE).await.unwrap();
        let create = Command::CreateBucket {
            project: "p".into(),
            name: "b".into(),
            global: true,
            key_shards: 1,
        };
        let made = tell(client, ShardId::SYSTEM, create).await;
        let Done::Bucket { info: bucket, .. } = made else {
            panic!("no bucket: {made:?}")
        };
        until("the ring is known", async || client.rings(PolicyId(0)).is_some()).await;
        Self {
            dir,
            node,
            disks,
            clock,
            bucket,
        }
    }

    pub(super) fn client(&self) -> &ClusterClient {
        self.node.client()
    }

    /// Puts an empty disk in the place of a device's.
    pub(super) fn replace(&mut self, device: DeviceId) -> Arc<Fragile> {
        self.replace_with(device, Fragile::new())
    }

    pub(super) fn replace_with(&mut self, device: DeviceId, disk: Arc<Fragile>) -> Arc<Fragile> {
        self.node.devices().insert(device, Arc::<Fragile>::clone(&disk));
        self.disks.insert(device, Arc::clone(&disk));
        disk
    }

    /// The one chunk of a new object, not stored yet, and the devices that shall hold it.
    pub(super) fn blob(&self) -> (Stream, Blob, Vec<DeviceId>) {
        self.blob_of(PolicyId(0))
    }

    pub(super) fn blob_of(&self, policy: PolicyId) -> (Stream, Blob, Vec<DeviceId>) {
        let (stream, primaries) = self.stream_of(policy);
        let header = BlobHeader {
            cluster: CLUSTER,
            shard: self.bucket.shard,
            bucket: self.bucket.id,
            len: 0,
            blake3: [0; 32],
            written_ms: self.clock.now_ms(),
        };
        let mut bytes = vec![0; CHUNK as usize];
        blake3::Hasher::new()
            .update(&stream.write.0.to_be_bytes())
            .finalize_xof()
            .fill(&mut bytes);
        let blob = Blob::seal(chunk_key(&stream, 0), header, bytes::Bytes::from(bytes));
        (stream, blob, primaries)
    }

    /// A new stream of one chunk, and the devices that shall hold it.
    pub(super) fn stream_of(&self, policy: PolicyId) -> (Stream, Vec<DeviceId>) {
        let live = self.client().rings(policy).unwrap();
        let stream = Stream {
            write: WriteId::new(self.clock.now_ms(), SystemRng.u128()),
            size: CHUNK.into(),
            chunk_bytes: CHUNK,
            policy,
            ring_version: live.current.epoch,
        };
        let primaries = live.primaries(chunk_key(&stream, 0));
        (stream, primaries)
    }

    pub(super) async fn store(&self, blob: &Blob, devices: &[DeviceId]) {
        for device in devices {
            self.client().put_blob(*device, blob.clone(), DEADLINE).await.unwrap();
        }
    }

    /// Commits an object whose chunk lies on `holders`; the queue takes note of it when these are not `whole`.
    pub(super) async fn commit(&self, stream: &Stream, holders: &[DeviceId], whole: bool) {
        let range = ShortChunks {
            first: 0,
            count: 1,
            devices: holders.to_vec(),
        };
        let short = if whole { Vec::new() } else { vec![range] };
        let key = stream.write.to_string();
        self.put(
            &key,
            Stored {
                stream: stream.clone(),
                short,
            },
        )
        .await;
    }

    /// Commits an object.
    pub(super) async fn put(&self, key: &str, stored: Stored) {
        self.put_body(key, NewBody::Stored(stored)).await;
    }

    pub(super) async fn put_body(&self, key: &str, body: NewBody) {
        let object = NewObject {
            body,
            etag: ETag { md5: [1; 16], parts: 0 },
            checksum: None,
            owner: "p".into(),
            attributes: Vec::new(),
            user: Vec::new(),
            tags: Vec::new(),
            extensions: Default::default(),
        };
        let put = Command::PutObject {
            bucket: self.bucket.id,
            key: key.as_bytes().to_vec(),
            condition: Condition::Always,
            object,
        };
        tell(self.client(), self.bucket.shard, put).await;
    }

    pub(super) async fn queue_is_empty(&self) {
        until("the queue is empty", async || self.summary().await.short_chunks == 0).await;
    }

    pub(super) async fn summary(&self) -> Summary {
        let summary = self.client().query(self.bucket.shard, Query::Summary, DEADLINE).await;
        let Ok(Ok(Found::Summary(summary))) = summary else {
            panic!("the shard does not answer: {summary:?}")
        };
        summary
    }

    /// Flips a bit of a copy.
    pub(super) fn rot(&self, device: DeviceId, key: BlobKey) {
        self.disks[&device].device.flip(&key, 1000);
    }

    pub(super) async fn end(self) {
        let Self { dir, node, disks, .. } = self;
        drop(disks);
        node.stop().await;
        drop(dir);
    }

    /// Whether a device has a good copy.
    pub(super) async fn holds(&self, device: DeviceId, key: BlobKey) -> bool {
        self.client().prove_blob(device, key, DEADLINE).await.is_ok()
    }

    pub(super) async fn all_hold(&self, devices: &[DeviceId], key: BlobKey) -> bool {
        for device in devices {
            if !self.holds(*device, key).await {
                return false;
            }
        }
        true
    }

    pub(super) async fn is_gone(&self, device: DeviceId, key: BlobKey) -> bool {
        matches!(self.client().stat_blob(device, key, DEADLINE).await, Ok(None))
    }
}

pub(super) async fn tell(client: &ClusterClient, shard: ShardId, command: Command) -> Done {
    let told = client.propose(shard, client.request_id(shard), command, DEADLINE).await;
    told.unwrap().unwrap()
}
