//! The cluster's records of its metadata backups.
//!
//! ```text
//! table "metadata_backups", key = id of a node that makes scheduled backups, or "manual"; JSON, version 1:
//! {"version": 1, "limit_s": 3600, "since_ms": 1, "attempt_ms": 2, "running_ms": null, "error": null, "failed_request": null,
//!  "obeys_holds": true,
//!  "newest": {"node": 3, "path": "/disk/...", "taken_ms": 2, "on_metadata_disk": false}}
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use client::ClusterClient;
use ids::NodeId;
use metadata::command::RecordCondition;
use serde::{Deserialize, Deserializer, Serialize};
use ts_rs::TS;
use wire::status::NodeDetails;

use super::{ContinuousState, holds};

const TABLE: &str = "metadata_backups";
const MANUAL: &str = "manual";
const VERSION: u32 = 1;
const RESPONSE_WITHIN: Duration = Duration::from_secs(3);

/// A complete backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct Backup {
    /// The node that wrote it.
    pub node: u64,
    /// The file on that node's computer; for a manual backup, its folder.
    pub path: String,
    /// When it began, in milliseconds since the Unix epoch.
    pub taken_ms: u64,
    /// A scheduled backup that shares a file system with the node's metadata, and would be lost with it.
    pub on_metadata_disk: bool,
}

/// One node's attempts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Attempts {
    /// The age that the newest backup must not reach: the node's `reclaim_delay_s`.
    pub(super) limit_s: u64,
    /// When the node joined the schedule.
    pub(super) since_ms: u64,
    /// When its last attempt began; 0 before the first.
    pub(super) attempt_ms: u64,
    /// Renewed while that attempt runs.
    pub(super) running_ms: Option<u64>,
    /// Why it failed.
    pub(super) error: Option<String>,
    /// The last request for a backup at which it failed.
    pub(super) failed_request: Option<u64>,
    /// False until it has made a backup since it ran release 0.3, whose reclaim ignores the holds of backups.
    pub(super) obeys_holds: bool,
    pub(super) newest: Option<Backup>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u32,
    #[serde(flatten)]
    attempts: Attempts,
}

/// All records, but those of removed nodes.
#[derive(Default)]
pub(super) struct Records {
    pub(super) nodes: BTreeMap<NodeId, Attempts>,
    manual: Option<Backup>,
}

/// Whether reclaim keeps the data of the newest scheduled backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, TS)]
#[serde(rename_all = "snake_case")]
pub enum Protection {
    /// It does, if there is one.
    #[default]
    Held,
    /// Until a disk is full: the disks are filling, and no new backup succeeds.
    AtRisk,
    /// It does not, because the disks were full.
    Released,
}

/// The cluster's backups, as the status shows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct BackupState {
    /// The newest complete backup, scheduled or manual.
    pub newest: Option<Backup>,
    /// Its age in seconds. Before the first backup, the time since the schedule began; null without a schedule.
    pub age_s: Option<u64>,
    /// The age from which a backup is overdue; null without a schedule.
    pub limit_s: Option<u64>,
    /// The nodes that make scheduled backups.
    pub scheduled_on: Vec<u64>,
    /// The nodes whose last attempt failed, and why.
    #[serde(deserialize_with = "by_node")]
    pub errors: BTreeMap<u64, String>,
    /// Whether reclaim keeps the data of the newest scheduled backup.
    #[serde(default)]
    pub protection: Protection,
    /// The disk space that reclaim would free without scheduled backups, with all copies.
    #[serde(default)]
    pub held_bytes: u64,
    /// The continuous backup on the nodes' disks; null if no node makes one.
    #[serde(default)]
    pub continuous: Option<ContinuousState>,
    /// The one at the second destination.
    #[serde(default)]
    pub destination: Option<ContinuousState>,
}

impl BackupState {
    /// Adds what the nodes report.
    #[must_use]
    pub fn with_held_bytes(self, details: &BTreeMap<NodeId, Option<NodeDetails>>) -> Self {
        let held_bytes = holds::held_bytes(details);
        Self { held_bytes, ..self }
    }
}

/// The status response flattens this, and serde then no longer turns the keys of a JSON object into numbers.
fn by_node<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<u64, String>, D::Error> {
    let errors = BTreeMap::<String, String>::deserialize(deserializer)?;
    let parsed = |(node, why): (String, String)| Ok((node.parse().map_err(serde::de::Error::custom)?, why));
    errors.into_iter().map(parsed).collect()
}

impl Records {
    pub(super) async fn read(client: &ClusterClient) -> Result<Self, String> {
        let (rows, members) = tokio::try_join!(
            client.records(TABLE, "", RESPONSE_WITHIN),
            client.node_records(RESPONSE_WITHIN)
        )
        .map_err(|e| e.to_string())?;
        let mut records = Self::default();
        for (key, row) in rows {
            let Ok(Stored { attempts, .. }) = serde_json::from_slice(&row.value) else {
                continue;
            };
            match key.parse().map(NodeId) {
                Ok(node) if members.iter().any(|member| member.node == node && member.removed) => {}
                Ok(node) => drop(records.nodes.insert(node, attempts)),
                Err(_) => records.manual = attempts.newest,
            }
        }
        Ok(records)
    }

    /// A time from a clock that ran ahead counts as old, so that it hides no later backup.
    fn state(&self, now_ms: u64) -> BackupState {
        let attempts = self.nodes.values();
        let backups = attempts.clone().filter_map(|one| one.newest.as_ref());
        let newest = backups
            .chain(&self.manual)
            .min_by_key(|backup| backup.taken_ms.abs_diff(now_ms));
        let since_ms = attempts.clone().map(|one| one.since_ms).min();
        let from_ms = newest.map(|backup| backup.taken_ms).or(since_ms);
        let failed = |(node, one): (&NodeId, &Attempts)| Some((node.0, one.error.clone()?));
        BackupState {
            newest: newest.cloned(),
            age_s: from_ms.map(|ms| ms.abs_diff(now_ms) / 1000),
            limit_s: attempts.map(|one| one.limit_s).min(),
            scheduled_on: self.nodes.keys().map(|node| node.0).collect(),
            errors: self.nodes.iter().filter_map(failed).collect(),
            ..BackupState::default()
        }
    }
}

/// The state of the backups; `None` when the system shard does not respond.
pub async fn backup_state(client: &ClusterClient, now_ms: u64) -> Option<BackupState> {
    let holds = tokio::time::timeout(RESPONSE_WITHIN, holds::scheduled(client));
    let progress = tokio::time::timeout(RESPONSE_WITHIN, holds::continuous(client));
    let (records, holds, progress) = tokio::join!(Records::read(client), holds, progress);
    let progress = progress.ok()?.ok()?;
    let (holds, _) = holds.ok()?.ok()?;
    let protection = match (holds.released, holds.at_risk) {
        (true, _) => Protection::Released,
        (false, true) => Protection::AtRisk,
        (false, false) => Protection::Held,
    };
    Some(BackupState {
        protection,
        continuous: progress.nodes,
        destination: progress.destination,
        ..records.ok()?.state(now_ms)
    })
}

pub(super) async fn write(client: &ClusterClient, key: &str, attempts: Attempts) -> Result<(), String> {
    let stored = Stored {
        version: VERSION,
        attempts,
    };
    let value = serde_json::to_vec(&stored).map_err(|e| e.to_string())?;
    let put = client.put_record(TABLE, key, RecordCondition::Any, value.into(), RESPONSE_WITHIN);
    put.await.map(drop).map_err(|e| e.to_string())
}

pub(super) async fn remove(client: &ClusterClient, node: NodeId) -> Result<(), String> {
    let key = node.to_string();
    client
        .delete_record(TABLE, &key, RESPONSE_WITHIN)
        .await
        .map_err(|e| e.to_string())
}

/// Records a backup that an operator asked for. It counts for the status, and leaves the schedule alone.
pub async fn note_manual_backup(client: &ClusterClient, backup: Backup) {
    let attempts = Attempts {
        newest: Some(backup),
        ..Attempts::default()
    };
    if let Err(error) = write(client, MANUAL, attempts).await {
        tracing::warn!(error, "the backup is complete, but the status will not show it");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backup(node: u64, taken_ms: u64) -> Backup {
        Backup {
            node,
            path: String::new(),
            taken_ms,
            on_metadata_disk: false,
        }
    }

    #[test]
    fn the_age_is_that_of_the_newest_complete_backup() {
        let mut records = Records::default();
        assert_eq!(records.state(100_000), BackupState::default());
        let attempts = |newest| Attempts {
            limit_s: 3600,
            since_ms: 10_000,
            attempt_ms: 99_000,
            newest,
            ..Attempts::default()
        };
        records.nodes.insert(NodeId(1), attempts(None));
        assert_eq!(records.state(100_000).age_s, Some(90), "none was made yet");
        records.nodes.insert(NodeId(2), attempts(Some(backup(2, 40_000))));
        records.nodes.insert(NodeId(3), attempts(Some(backup(3, 9_000_000))));
        assert_eq!(records.state(100_000).age_s, Some(60), "node 3's clock ran ahead");
        records.manual = Some(backup(1, 70_000));
        let state = records.state(100_000);
        assert_eq!((state.age_s, state.newest), (Some(30), Some(backup(1, 70_000))));
    }
}
