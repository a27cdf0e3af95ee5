//! The status of a node and of the whole cluster, for operators.

use blobs::Usage;
use ids::{DeviceId, NodeId, ShardId};
use metadata::query::Summary;
use serde::{Deserialize, Serialize};

use crate::NodeAddress;
use crate::status::ShardsStatus;

/// What a device that is out says while its disk is not mounted; more follows. Nodes of another release say it in these
/// words too, so they stay as they are.
pub const NOT_MOUNTED: &str = "its disk is not mounted";

/// One node. Answers [`CallKind::NodeStatus`](crate::CallKind); encoded as the bodies of `calls`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Which.
    pub node: NodeId,
    /// Where it is reached.
    pub address: NodeAddress,
    /// Its wall clock, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// When it started.
    pub started_ms: u64,
    /// Processes that keep their copy of the system shard through it.
    pub watchers: usize,
    /// Its shards.
    pub shards: ShardsStatus,
    /// Its devices.
    pub devices: Vec<DeviceStatus>,
    /// Its background work.
    pub work: Vec<WorkLine>,
}

/// One device of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceStatus {
    /// Its id in the ring.
    pub device: DeviceId,
    /// Its folder.
    pub path: String,
    /// Fill, state and counters; or why it is not open.
    pub usage: Result<Usage, String>,
}

/// One kind of work as an operator sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkLine {
    /// Which.
    pub name: String,
    /// What it is doing, in one line.
    pub state: String,
    /// Things done since the node started.
    pub done: u64,
    /// Things that failed and will be tried again.
    pub failed: u64,
    /// Why the last one failed.
    pub last_error: Option<String>,
    /// Set while it waits for an operator: what to do.
    pub asks: Option<String>,
}

/// The cluster as one process sees it (HEAL-1: what is not known is said to be unknown, never counted as zero).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    /// Every known node, or why it did not answer.
    pub nodes: Vec<(NodeId, Result<NodeStatus, String>)>,
    /// Every shard's own numbers, read from its leader, or why there are none.
    pub shards: Vec<(ShardId, Result<Summary, String>)>,
}

impl ClusterStatus {
    /// Chunks that lack copies, summed over all key shards; `None` when a shard did not answer.
    #[must_use]
    pub fn short_chunks(&self) -> Option<u64> {
        self.shards
            .iter()
            .map(|(_, summary)| summary.as_ref().ok().map(|summary| summary.short_chunks))
            .sum()
    }

    /// Chunks of which no copy is known; `None` when a shard did not answer.
    #[must_use]
    pub fn lost_chunks(&self) -> Option<u64> {
        self.shards
            .iter()
            .map(|(_, summary)| summary.as_ref().ok().map(|summary| summary.lost_chunks))
            .sum()
    }
}
