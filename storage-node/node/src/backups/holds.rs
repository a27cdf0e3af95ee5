//! Holds: the records that stop reclaim from removing data that backups reference (DUR-3).
//!
//! ```text
//! table "backup_holds"; JSON, version 1:
//! key "scheduled":   {"version": 1, "newest": HOLD or null, "running": [HOLD], "request": null,
//!                     "at_risk": false, "released": false}
//! key "continuous":  see `continuous::progress`
//! key "manual-ID":   {"version": 1, ...HOLD}
//! HOLD = {"node": 3, "path": "/disk/...", "shards": {"1": {"ended_from_ms": 5, "written_until_ms": 6}}}
//! ```
//! A backup records its hold before it opens a view, and reclaim reads the holds after it has read a page of its queue. So if
//! reclaim finds no hold for an entry, that stream had ended before the view of any backup that reclaim does not know of.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client::{ClusterClient, MetadataPlane, RecordError};
use ids::{NodeId, ShardId};
use metadata::command::RecordCondition;
use metadata::query::{Found, Query};
use metadata::reply::Refusal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use wire::status::NodeDetails;

use super::continuous::{KEY as CONTINUOUS, Progress, Reports};
use crate::shard::Coverage;

const TABLE: &str = "backup_holds";
const SCHEDULED: &str = "scheduled";
const MANUAL: &str = "manual-";
const VERSION: u32 = 1;
const RESPONSE_WITHIN: Duration = Duration::from_secs(5);
const CONFLICTS_MAX: usize = 16;

/// What one backup names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hold {
    /// The node that writes it.
    pub(crate) node: u64,
    /// Its file on that node's computer.
    pub(crate) path: String,
    /// By key shard.
    pub(crate) shards: BTreeMap<u64, Coverage>,
}

impl Hold {
    pub(super) fn folder(&self) -> &Path {
        let file = Path::new(&self.path);
        file.parent().unwrap_or(file)
    }

    /// A manual backup holds the data of a shard for `delay_ms` of that shard's time.
    pub(super) fn as_manual(&self, shard: u64, time_ms: u64, delay_ms: u64) -> Option<Coverage> {
        let coverage = self.shards.get(&shard).copied();
        coverage.filter(|coverage| time_ms <= coverage.ended_from_ms.saturating_add(delay_ms))
    }
}

/// The holds of scheduled backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Scheduled {
    /// Of the newest complete backup.
    pub(crate) newest: Option<Hold>,
    /// Of backups that began later, in order, and at most one for each node and folder. That of a killed node or a missing folder
    /// stays, because its file may be complete.
    pub(crate) running: Vec<Hold>,
    /// Filling disks ask for a backup now. The number tells one request from the next.
    pub(crate) request: Option<u64>,
    /// The request has failed, so `newest` is released when a disk is full.
    pub(crate) at_risk: bool,
    /// That has happened, and no backup has completed since.
    pub(crate) released: bool,
}

impl Scheduled {
    pub(super) fn begin(&mut self, hold: Hold) {
        self.running
            .retain(|other| other.node != hold.node || other.folder() != hold.folder());
        self.running.push(hold);
    }

    /// Replaces the coverage of a running backup.
    pub(super) fn narrow(&mut self, hold: &Hold) {
        if let Some(running) = self
            .running
            .iter_mut()
            .find(|other| other.path == hold.path && other.node == hold.node)
        {
            running.clone_from(hold);
        }
    }

    /// Ends the holds of all earlier backups. False if the backup has lost its own, so that its data may be gone.
    pub(super) fn complete(&mut self, hold: &Hold) -> bool {
        let is_it = |other: &Hold| other.path == hold.path && other.node == hold.node;
        let Some(at) = self.running.iter().position(is_it) else {
            return self.newest.as_ref().is_some_and(is_it);
        };
        *self = Self {
            newest: Some(hold.clone()),
            running: self.running.split_off(at + 1),
            ..Self::default()
        };
        true
    }

    pub(super) fn is_empty(&self) -> bool {
        self.newest.is_none() && self.running.is_empty()
    }
}

/// All holds.
#[derive(Debug, Default)]
pub(crate) struct AllHolds {
    pub(crate) scheduled: Scheduled,
    /// By key.
    pub(super) manual: BTreeMap<String, Hold>,
    pub(super) continuous: Progress,
}

/// The holds in one shard.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardHolds {
    /// These last until the next backup.
    pub(crate) scheduled: Vec<Coverage>,
    /// These expire.
    pub(crate) manual: Vec<Coverage>,
}

impl AllHolds {
    /// `time_ms` is the shard's time, and `delay_ms` the reclaim delay.
    pub(crate) fn in_shard(&self, shard: ShardId, time_ms: u64, delay_ms: u64) -> ShardHolds {
        let scheduled = self.scheduled.newest.iter().chain(&self.scheduled.running);
        let manual = self.manual.values();
        ShardHolds {
            scheduled: scheduled
                .filter_map(|hold| hold.shards.get(&shard.0).copied())
                .chain(self.continuous.coverage())
                .collect(),
            manual: manual
                .filter_map(|hold| hold.as_manual(shard.0, time_ms, delay_ms))
                .collect(),
        }
    }
}

/// A node's access to the holds.
pub(crate) struct Holds {
    pub(super) client: ClusterClient,
    pub(super) reclaim_delay_ms: u64,
    held_bytes: AtomicU64,
    pub(crate) reports: Reports,
}

impl Holds {
    pub(crate) fn new(client: ClusterClient, reclaim_delay_s: u64) -> Self {
        Self {
            client,
            reclaim_delay_ms: reclaim_delay_s.saturating_mul(1000),
            held_bytes: AtomicU64::new(0),
            reports: Reports::default(),
        }
    }

    /// The disk space that reclaim would free without scheduled backups, in the shards that this node leads.
    pub(crate) fn held_bytes(&self) -> u64 {
        self.held_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_held_bytes(&self, bytes: u64) {
        self.held_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Reads linearizably. A record that cannot be decoded is an error, so that nothing is reclaimed.
    pub(crate) async fn read(&self) -> Result<AllHolds, String> {
        let records = self.client.records(TABLE, "", RESPONSE_WITHIN).await;
        let mut all = AllHolds::default();
        for (key, record) in records.map_err(|e| e.to_string())? {
            if key == SCHEDULED {
                all.scheduled = decode(&record.value)?;
            } else if key == CONTINUOUS {
                all.continuous = decode(&record.value)?;
            } else {
                all.manual.insert(key, decode(&record.value)?);
            }
        }
        Ok(all)
    }

    /// The open request for a backup, by this process's copy of the system shard.
    pub(super) fn request(&self) -> Option<u64> {
        self.copied::<Scheduled>(SCHEDULED)?.request
    }

    /// The progress of continuous backups, by the same copy.
    pub(crate) fn continuous(&self) -> Option<Progress> {
        self.copied(CONTINUOUS)
    }

    fn copied<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        let (table, key) = (TABLE.to_owned(), key.to_owned());
        let Found::Record(record) = self.client.query_system_copy(&Query::GetRecord { table, key })?.ok()? else {
            return None;
        };
        decode(&record?.value).ok()
    }

    pub(super) async fn set_continuous(&self, progress: Option<&Progress>) -> Result<(), String> {
        match progress {
            Some(progress) => self.put(CONTINUOUS, progress).await,
            None => self.remove(CONTINUOUS).await,
        }
    }

    /// Changes the holds of scheduled backups atomically.
    pub(super) async fn update<T>(&self, change: impl Fn(&mut Scheduled) -> T) -> Result<T, String> {
        for _ in 0..CONFLICTS_MAX {
            let (before, expect) = scheduled(&self.client).await?;
            let mut after = before.clone();
            let outcome = change(&mut after);
            if after == before {
                return Ok(outcome);
            }
            let put = self
                .client
                .put_record(TABLE, SCHEDULED, expect, encode(&after)?, RESPONSE_WITHIN);
            match put.await {
                Err(RecordError::Refused(Refusal::RecordConflict { .. })) => {}
                put => return put.map(|_| outcome).map_err(|e| e.to_string()),
            }
        }
        Err("other nodes keep changing the record of the backups".to_owned())
    }

    /// Makes the holds of scheduled backups cover all later ones too, until the next is complete. A recovered system shard may
    /// have lost the hold of the newest.
    pub(crate) async fn cover_later_backups(&self) -> Result<(), String> {
        self.update(|all| {
            let holds = all.newest.iter_mut().chain(&mut all.running);
            for coverage in holds.flat_map(|hold| hold.shards.values_mut()) {
                coverage.written_until_ms = u64::MAX;
            }
        })
        .await
    }

    pub(super) fn manual_key(id: u128) -> String {
        format!("{MANUAL}{id:032x}")
    }

    pub(super) async fn put(&self, key: &str, hold: &impl Serialize) -> Result<(), String> {
        let put = self
            .client
            .put_record(TABLE, key, RecordCondition::Any, encode(hold)?, RESPONSE_WITHIN);
        put.await.map(drop).map_err(|e| e.to_string())
    }

    pub(super) async fn remove(&self, key: &str) -> Result<(), String> {
        let removed = self.client.delete_record(TABLE, key, RESPONSE_WITHIN).await;
        removed.map_err(|e| e.to_string())
    }
}

/// The holds of scheduled backups, and the condition that they are unchanged.
pub(super) async fn scheduled(client: &ClusterClient) -> Result<(Scheduled, RecordCondition), String> {
    let record = client.record(TABLE, SCHEDULED, RESPONSE_WITHIN).await;
    match record.map_err(|e| e.to_string())? {
        Some(record) => Ok((decode(&record.value)?, RecordCondition::Version(record.version))),
        None => Ok((Scheduled::default(), RecordCondition::Absent)),
    }
}

pub(super) async fn continuous(client: &ClusterClient) -> Result<Progress, String> {
    let record = client.record(TABLE, CONTINUOUS, RESPONSE_WITHIN).await;
    let record = record.map_err(|e| e.to_string())?;
    record.map_or_else(|| Ok(Progress::default()), |record| decode(&record.value))
}

/// The sum of [`Holds::held_bytes`] over the nodes that have responded.
pub(super) fn held_bytes(details: &BTreeMap<NodeId, Option<NodeDetails>>) -> u64 {
    details.values().flatten().map(|node| node.backup_held_bytes).sum()
}

fn encode(value: &impl Serialize) -> Result<bytes::Bytes, String> {
    let mut json = serde_json::to_value(value).map_err(|e| e.to_string())?;
    json["version"] = VERSION.into();
    Ok(json.to_string().into())
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }
    let unreadable = |error| format!("the record of the backups' data cannot be read: {error}");
    match serde_json::from_slice(bytes).map_err(unreadable)? {
        Versioned { version: VERSION } => serde_json::from_slice(bytes).map_err(unreadable),
        Versioned { .. } => Err("a newer release wrote the record of the backups' data: upgrade this node".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold(node: u64, time_ms: u64) -> Hold {
        Hold {
            node,
            path: time_ms.to_string(),
            shards: [(1, Coverage::of_any_view_after(time_ms))].into(),
        }
    }

    #[test]
    fn a_complete_backup_ends_the_holds_of_earlier_ones_only() {
        let mut holds = Scheduled::default();
        for (node, time_ms) in [(1, 10), (1, 20), (2, 30), (3, 40)] {
            holds.begin(hold(node, time_ms));
        }
        (holds.request, holds.at_risk, holds.released) = (Some(1), true, true);
        assert!(!holds.complete(&hold(1, 10)), "its node began another");
        assert!(holds.complete(&hold(2, 30)) && holds.complete(&hold(2, 30)));
        assert!(!holds.complete(&hold(1, 20)), "a later one was faster");
        let wanted = Scheduled {
            newest: Some(hold(2, 30)),
            running: vec![hold(3, 40)],
            ..Scheduled::default()
        };
        assert_eq!(holds, wanted);
    }

    #[test]
    fn an_attempt_on_another_disk_keeps_the_hold_of_a_file_that_may_be_complete() {
        let mut holds = Scheduled::default();
        for path in ["a/1", "b/2", "b/3"] {
            let path = path.to_owned();
            holds.begin(Hold { path, ..hold(1, 10) });
        }
        let paths: Vec<&str> = holds.running.iter().map(|hold| hold.path.as_str()).collect();
        assert_eq!(paths, ["a/1", "b/3"]);
    }

    #[test]
    fn only_manual_holds_expire() {
        let mut all = AllHolds::default();
        all.scheduled.newest = Some(hold(1, 10));
        all.manual.insert(Holds::manual_key(1), hold(1, 20));
        let counts = |time_ms| {
            let holds = all.in_shard(ShardId(1), time_ms, 100);
            (holds.scheduled.len(), holds.manual.len())
        };
        assert_eq!([counts(120), counts(121), counts(u64::MAX)], [(1, 1), (1, 0), (1, 0)]);
    }

    #[test]
    fn the_record_of_version_1_is_read_and_a_newer_one_is_refused() {
        let text = r#"{"version":1,"newest":{"node":1,"path":"10","shards":{"1":{"ended_from_ms":10,"written_until_ms":18446744073709551615}}}}"#;
        let holds: Scheduled = decode(text.as_bytes()).unwrap();
        assert_eq!(holds.newest, Some(hold(1, 10)));
        assert_eq!(decode(&encode(&holds).unwrap()), Ok(holds));
        assert!(
            decode::<Scheduled>(br#"{"version":2}"#)
                .unwrap_err()
                .contains("newer release")
        );
    }
}
