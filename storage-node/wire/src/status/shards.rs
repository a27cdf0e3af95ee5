//! The status of a node's shards, for operators and for leader discovery.

use ids::{NodeId, ShardId};
use serde::{Deserialize, Serialize};

/// What a node's shards say while its metadata disk hangs; more follows. Whoever asks what is wrong looks for these words,
/// also in what nodes of another release say, so they stay as they are.
pub const DISK_HANGS: &str = "the metadata disk hangs";
/// The same while it is full.
pub const DISK_FULL: &str = "the metadata disk is full";

/// What a replica says whose rows are not those of its leader; more follows.
pub const ROWS_DIFFER: &str = "this replica's rows differ";

/// A node's shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardsStatus {
    /// This node.
    pub node: NodeId,
    /// Its store's incarnation, in hex.
    pub incarnation: String,
    /// Why it takes no part, and what to do.
    pub quarantine: Option<String>,
    /// Why its store failed.
    pub store_failed: Option<String>,
    /// Syncs of the write-ahead log since start.
    pub syncs: u64,
    /// Appends, votes and the like that they covered.
    pub synced_jobs: u64,
    /// Each peer's clock minus this node's, in milliseconds.
    pub clock_offsets_ms: Vec<(NodeId, i64)>,
    /// One line per shard.
    pub shards: Vec<ShardStatus>,
}

impl ShardsStatus {
    /// Whether the store is sound: without that nothing is decided, counted or kept here.
    #[must_use]
    pub fn takes_part(&self) -> bool {
        self.quarantine.is_none() && self.store_failed.is_none()
    }
}

/// What part a replica plays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardRole {
    /// It decides.
    Leader,
    /// It votes.
    Follower,
    /// It asks for votes.
    Candidate,
    /// It receives entries but does not vote; or the shard was never initialized.
    Learner,
    /// It has stopped; see `fault`.
    Stopped,
}

/// A leader whose majority answered within this time decides, in milliseconds.
pub const QUORUM_AGE_MAX_MS: u64 = 3_000;

/// One replica of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardStatus {
    /// Which.
    pub shard: ShardId,
    /// What part this node plays.
    pub role: ShardRole,
    /// Who leads, as far as this node knows.
    pub leader: Option<NodeId>,
    /// Raft's term.
    pub term: u64,
    /// Index of the last log entry.
    pub last_index: Option<u64>,
    /// Index of the last applied entry.
    pub applied_index: Option<u64>,
    /// Index of the last purged entry.
    pub purged_index: Option<u64>,
    /// Bytes of the log.
    pub log_bytes: u64,
    /// Who votes.
    pub voters: Vec<NodeId>,
    /// Who only receives.
    pub learners: Vec<NodeId>,
    /// On the leader: the last entry each member is known to hold.
    pub matched: Vec<(NodeId, Option<u64>)>,
    /// On the leader: milliseconds since a majority last answered.
    pub quorum_age_ms: Option<u64>,
    /// Why it has stopped, or what is wrong with it while it goes on.
    pub fault: Option<String>,
}

impl ShardStatus {
    /// True for a leader with a majority behind it.
    #[must_use]
    pub fn decides(&self) -> bool {
        self.role == ShardRole::Leader && self.quorum_age_ms.is_none_or(|age| age <= QUORUM_AGE_MAX_MS)
    }
}
