//! The JSON form of the status, for programs.

use serde::{Deserialize, Serialize};
use ts_rs::TS;

use crate::backups::BackupState;
use crate::work::passes::Passes;

/// Deleted bodies of one shard whose bytes the status adds up at most; the others are taken for average ones.
pub const DELETED_COUNTED_MAX: usize = 500;

/// How a cluster is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct Status {
    /// The cluster's id.
    pub cluster: String,
    /// When it was taken, in milliseconds since the Unix epoch.
    pub taken_ms: u64,
    /// True when nothing needs an eye: everybody was asked, answered, and is well.
    pub healthy: bool,
    /// Chunks that lack a copy: the sum over all shards (HEAL-1). Null when a shard could not be asked, because then
    /// nobody knows.
    pub short_chunks: Option<u64>,
    /// Chunks of which no copy is known. Null as above.
    pub lost_chunks: Option<u64>,
    /// Every storage node.
    pub nodes: Vec<NodeLine>,
    /// Every device of the nodes that answered.
    pub devices: Vec<DeviceLine>,
    /// Every shard.
    pub shards: Vec<ShardLine>,
    /// What is wrong, the worst first; empty when the cluster is healthy.
    #[serde(default)]
    pub problems: Vec<ProblemLine>,
    /// Deleted bodies whose bytes wait for `reclaim_delay_s`, or are being removed. Null when a shard could not be asked.
    #[serde(default)]
    pub deleted_streams: Option<u64>,
    /// How many bytes these are, copies not counted; about so many where a shard has more than
    /// [`DELETED_COUNTED_MAX`] of them. Null as above.
    #[serde(default)]
    pub deleted_bytes: Option<u64>,
    /// The backups of the metadata. Null when the system shard could not be asked.
    #[serde(default)]
    pub metadata_backup: Option<BackupState>,
    /// The last whole passes of the background checks. Null as above.
    #[serde(default)]
    pub last_passes: Option<LastPasses>,
    /// The backlog of lifecycle rules. Null when a shard could not be asked.
    #[serde(default)]
    pub lifecycle: Option<LifecycleLine>,
    /// How many voters every shard should have. Null when the system shard could not be asked.
    #[serde(default)]
    pub metadata_copies: Option<usize>,
}

/// The backlog of lifecycle rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct LifecycleLine {
    /// Buckets with rules.
    pub buckets: u64,
    /// Those whose pass is due or unfinished.
    pub due: u64,
    /// The longest wait among them, in seconds.
    pub waiting_s: u64,
}

/// When the background checks last ended a whole pass, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct LastPasses {
    /// The search for missing copies, in the shard where that is longest ago; null while a shard has had none.
    pub search_ended_ms: Option<u64>,
    /// Scrub, on the disk where that is longest ago; null while a disk has had none.
    pub scrub_ended_ms: Option<u64>,
}

impl LastPasses {
    /// The oldest of each kind.
    #[must_use]
    pub fn of(passes: &Passes) -> Self {
        Self {
            search_ended_ms: passes.search_ended_ms,
            // `None` is less than any time.
            scrub_ended_ms: passes.scrub_ended_ms.values().copied().min().flatten(),
        }
    }
}

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct ProblemLine {
    /// What kind, for programs: `node_away`, `disk_not_mounted` and the like. There may be more kinds one day.
    pub kind: String,
    /// What it is and what to do, for people.
    pub sentence: String,
}

/// A storage node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct NodeLine {
    /// Its id.
    pub node: u64,
    /// The name of its computer; null when that is not known.
    #[serde(default)]
    pub name: Option<String>,
    /// Whether it answers.
    pub up: bool,
    /// Where other nodes reach it. Null while it is down, as are the next two.
    #[serde(default)]
    pub address: Option<String>,
    /// Its release; null before 0.4.
    #[serde(default)]
    pub version: Option<String>,
    /// When it started.
    #[serde(default)]
    pub started_ms: Option<u64>,
    /// While it is down: when another node last heard from it.
    #[serde(default)]
    pub last_heard_ms: Option<u64>,
    /// How many shards it leads.
    pub leads: u64,
    /// Syncs of its log and its devices since it started.
    pub syncs: u64,
    /// What is wrong with it.
    pub problem: Option<String>,
}

/// A device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct DeviceLine {
    /// Its number in the ring.
    pub device: u32,
    /// Its node.
    pub node: u64,
    /// Its folder.
    pub path: String,
    /// `ok`, `read-only` or `out`.
    pub state: String,
    /// Why it is not `ok`.
    pub problem: Option<String>,
    /// What it can hold, in bytes.
    pub capacity_bytes: u64,
    /// What its segments take, in bytes.
    pub used_bytes: u64,
    /// What its blobs take, in bytes.
    pub live_bytes: u64,
    /// Its blobs.
    pub blobs: u64,
    /// Its segments.
    pub segments: u64,
    /// Damaged records met since it was opened.
    pub corrupt_records: u64,
    /// When it was last compared with the other devices, in milliseconds since the Unix epoch. Null until that was done once
    /// since it was opened, and when its node does not say.
    #[serde(default)]
    pub compared_ms: Option<u64>,
}

/// A shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct ShardLine {
    /// Its number; 0 is the system shard.
    pub shard: u64,
    /// Who leads it.
    pub leader: Option<u64>,
    /// How it is.
    pub health: ShardHealth,
    /// Its voters.
    pub members: Vec<MemberLine>,
    /// Its chunks that lack a copy; null when it could not be asked.
    pub short_chunks: Option<u64>,
    /// Its chunks of which no copy is known; null when it could not be asked.
    pub lost_chunks: Option<u64>,
    /// Its live streams of blobs; null when it could not be asked.
    pub streams: Option<u64>,
    /// What is wrong with it.
    pub problem: Option<String>,
    /// Milliseconds since a majority last answered its leader; null when no leader says so.
    #[serde(default)]
    pub quorum_age_ms: Option<u64>,
    /// Its deleted streams whose bytes wait for `reclaim_delay_s`, or are being removed; null when it could not be asked.
    #[serde(default)]
    pub deleted_streams: Option<u64>,
}

/// How a shard is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
#[serde(rename_all = "lowercase")]
pub enum ShardHealth {
    /// It decides, and every member keeps up.
    Ok,
    /// It decides, and a member is away or far behind.
    Degraded,
    /// It does not decide.
    Down,
}

/// One replica of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct MemberLine {
    /// Its node.
    pub node: u64,
    /// `leader`, `follower`, `candidate`, `learner`, `stopped` or `away`.
    pub role: String,
    /// Index of the last entry it has applied.
    pub applied: Option<u64>,
    /// How many entries it is behind the one that is ahead.
    pub behind: Option<u64>,
}
