//! A complete in-memory cluster, for the tests of this crate and those above it: real metadata logic over in-memory rows, real
//! placement by a ring, and in-memory devices with a switch for every fault.
//!
//! Nothing here is part of the product. Timers use tokio's clock, so a test can pause them. The wall clock advances only when a
//! test moves it.

mod data;
mod keys;
mod metadata_plane;

use std::sync::Arc;
use std::time::Duration;

use client::Planes;
use clock::{ManualClock, Rng, SeededRng, WallClock};
use ids::{ClusterId, DeviceId, NodeId, RequestId, ShardId, WriteId};
use metadata::command::Command;

use crate::context::RequestContext;
use crate::options::StoreOptions;
use crate::request::Body;
use crate::store::Store;

pub use data::{Health, MemoryData};
pub use keys::TestKeys;
pub use metadata_plane::{MemoryMetadata, Outage};

/// The cluster id of every test cluster.
pub const CLUSTER: ClusterId = ClusterId(0xc1);
/// Where the wall clock stands at first.
pub const START_MS: u64 = 1_700_000_000_000;

/// How a test cluster is built.
#[derive(Clone, Debug)]
pub struct Shape {
    /// Storage nodes, each a failure domain.
    pub nodes: u64,
    /// Devices of each node.
    pub devices_per_node: u32,
    /// Copies of each chunk.
    pub replicas: usize,
    /// Key shards beside the system shard.
    pub key_shards: u64,
    /// Capacity of each device in bytes.
    pub device_bytes: u64,
    /// The store's settings.
    pub options: StoreOptions,
}

impl Default for Shape {
    fn default() -> Self {
        Self {
            nodes: 3,
            devices_per_node: 1,
            replicas: 3,
            key_shards: 2,
            device_bytes: 1 << 30,
            options: StoreOptions {
                keys: Some(Arc::new(TestKeys)),
                ..StoreOptions::new(CLUSTER)
            },
        }
    }
}

/// A cluster in memory.
pub struct Cluster {
    /// The door.
    pub store: Store,
    /// The shards.
    pub metadata: Arc<MemoryMetadata>,
    /// The devices.
    pub data: Arc<MemoryData>,
    /// The wall clock of shards and store.
    pub clock: ManualClock,
    rng: Arc<SeededRng>,
}

impl Default for Cluster {
    fn default() -> Self {
        Self::new(Shape::default())
    }
}

impl Cluster {
    /// Three nodes, three copies, and the given chunk size, so that small bodies have many chunks.
    #[must_use]
    pub fn with_chunks_of(chunk_bytes: u32) -> Self {
        let mut shape = Shape::default();
        shape.options.chunk_bytes = chunk_bytes;
        Self::new(shape)
    }

    /// A cluster of this shape.
    #[must_use]
    pub fn new(shape: Shape) -> Self {
        let clock = ManualClock::at(START_MS);
        let rng = Arc::new(SeededRng::new(1));
        let metadata = Arc::new(MemoryMetadata::new(shape.key_shards, clock.clone()));
        let data = Arc::new(MemoryData::new(&shape));
        let planes = Planes {
            metadata: metadata.clone(),
            data: data.clone(),
        };
        let wall: Arc<dyn WallClock> = Arc::new(clock.clone());
        let store = Store::new(planes, wall, rng.clone(), shape.options);
        Self {
            store,
            metadata,
            data,
            clock,
            rng,
        }
    }

    /// A new request of project `p`.
    #[must_use]
    pub fn request(&self) -> RequestContext {
        self.request_of("p")
    }

    /// A new request of a project.
    #[must_use]
    pub fn request_of(&self, project: &str) -> RequestContext {
        let request = RequestId::new(self.clock.now_ms(), self.rng.u128());
        RequestContext::new(request, project.to_owned(), Duration::from_secs(5))
    }

    /// Marks a bucket's shard as a restore does. Its rows stay as they are.
    pub async fn mark_restored(&self, project: &str, bucket: &str) {
        let mark = client::TimelineSwitch {
            id: self.rng.u128(),
            ..client::TimelineSwitch::default()
        };
        let commands = |shard| [vec![mark.command(shard)], self.metadata.fence_removals(shard)].concat();
        self.execute_for(project, bucket, commands).await;
    }

    /// Has a bucket's shard count the first chunk of a stream as lost.
    pub async fn mark_lost(&self, project: &str, bucket: &str, write: WriteId) {
        let command = Command::MarkShort {
            write,
            first: 0,
            count: 1,
            devices: Vec::new(),
        };
        self.execute_for(project, bucket, |_| vec![command]).await;
    }

    async fn execute_for(&self, project: &str, bucket: &str, commands: impl FnOnce(ShardId) -> Vec<Command>) {
        let cx = self.request_of(project);
        let bucket = self.store.service_bucket(&cx, project, bucket).await;
        let shard = bucket.expect("the bucket exists").info.shard;
        for command in commands(shard) {
            let request = RequestId::new(self.clock.now_ms(), self.rng.u128());
            let reply = self.metadata.execute(shard, request, command);
            reply.expect("the shard accepts the command");
        }
    }

    /// The node a device belongs to.
    #[must_use]
    pub fn node_of(&self, device: DeviceId) -> Option<NodeId> {
        self.data.node_of(device)
    }
}

/// A body in pieces of `piece_bytes`.
pub fn body_in_pieces(bytes: &[u8], piece_bytes: usize) -> Body {
    let pieces: Vec<_> = bytes
        .chunks(piece_bytes.max(1))
        .map(|piece| Ok(bytes::Bytes::copy_from_slice(piece)))
        .collect();
    Box::pin(futures::stream::iter(pieces))
}

/// A body in one piece.
pub fn body(bytes: &[u8]) -> Body {
    body_in_pieces(bytes, bytes.len())
}
