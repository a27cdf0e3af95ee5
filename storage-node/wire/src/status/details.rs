//! The details that a node reports in addition to its status, as JSON. Fields may be added, and readers ignore unknown ones.
//!
//! ```text
//! {"devices": [{"device": 3, "compared_ms": 1700000000000}], "metadata_beside_disk": false}
//! ```

use serde::{Deserialize, Serialize};

/// Answers [`AdminCall::Details`](crate::admin::AdminCall::Details).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDetails {
    /// Its open devices.
    #[serde(default)]
    pub devices: Vec<DeviceDetails>,
    /// Its metadata had a disk of its own, and is not on it, because that was not mounted.
    #[serde(default)]
    pub metadata_beside_disk: bool,
    /// The disk space of deleted data that scheduled backups need, in the shards that it leads.
    #[serde(default)]
    pub backup_held_bytes: u64,
    /// How long a sync of its metadata typically takes now, in milliseconds.
    #[serde(default)]
    pub metadata_sync_ms: Option<u64>,
    /// The followers that keep refusing its log entries.
    #[serde(default)]
    pub refused_appends: Vec<RefusedAppends>,
    /// The continuous backups that it writes.
    #[serde(default)]
    pub continuous_backups: Vec<BackupProgress>,
    /// The shards that it leads.
    #[serde(default)]
    pub loads: Vec<ShardLoad>,
    /// Its release.
    #[serde(default)]
    pub version: Option<String>,
    /// Other nodes, and how many seconds ago it last heard from each.
    #[serde(default)]
    pub heard_s: Vec<(u64, u64)>,
}

/// How large and how busy a shard is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShardLoad {
    /// The shard.
    pub shard: u64,
    /// The disk space of one replica's rows.
    pub bytes: u64,
    /// Commands and queries.
    pub requests_per_s: u64,
}

/// One node's continuous backup of one shard. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupProgress {
    /// The shard.
    pub shard: u64,
    /// It goes to the second destination.
    pub is_destination: bool,
    /// The oldest time that it can restore; null without a full copy.
    pub from_ms: Option<u64>,
    /// The newest.
    pub until_ms: Option<u64>,
    /// The size of its files.
    pub bytes: u64,
    /// Why its last write failed.
    pub error: Option<String>,
}

/// A follower that keeps refusing its leader's log entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedAppends {
    /// The follower.
    pub node: u64,
    /// The shard.
    pub shard: u64,
    /// For how long, in seconds.
    pub for_s: u64,
    /// The follower's last response.
    pub reason: String,
}

/// An open device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceDetails {
    /// Its number in the ring.
    pub device: u32,
    /// When it was last compared with the others, in milliseconds since the Unix epoch; null until that has ended once
    /// since the device was opened.
    #[serde(default)]
    pub compared_ms: Option<u64>,
    /// The same for all devices that share their free space, also those of other nodes on this computer.
    #[serde(default)]
    pub file_system: Option<String>,
}

impl NodeDetails {
    /// As it travels.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("numbers have nothing JSON cannot write")
    }

    /// Reads an answer; `None` when it is none.
    #[must_use]
    pub fn from_json(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }
}
