//! The progress of the background checks, for the status. Reading it takes a few requests to the system shard and one to each key
//! shard, regardless of the number of objects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::{ClusterClient, MetadataPlane, NodeRecord, RecordError};
use ids::{DeviceId, ShardId};
use metadata::model::Record;

use super::admitted_clients::refuses_some;
use super::bookmark::{decode, key_of};
use super::missing::{SEARCH_TABLE, SearchNote};
use super::restore_check::{CHECK_KEY, CHECK_TABLE, Check, ShardCheck, due};
use super::scrub::{SCRUB_TABLE, ScrubNote};
use super::unaccepted::Marks;
use crate::shard::{RESTORED_KEY, RESTORED_TABLE};

/// Disks or shards named in one sentence.
const NAMED_MAX: usize = 20;

/// The state of the background checks. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passes {
    /// The check of restored metadata against the disks.
    pub restore: RestoreCheck,
    /// What else follows from restores and recoveries.
    pub timeline_switch: AfterSwitch,
    /// The oldest end of a shard's last whole search for missing copies; `None` while a shard has had none.
    pub search_ended_ms: Option<u64>,
    /// The end of the last whole scrub of each disk that a node has; `None` for a disk that has had none.
    pub scrub_ended_ms: BTreeMap<DeviceId, Option<u64>>,
}

/// What is known of restores and recoveries, beside their check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AfterSwitch {
    /// One is not accepted yet, so nothing is reclaimed.
    pub is_unaccepted: bool,
    /// The operator has not admitted all clients since.
    pub refuses_clients: bool,
    /// The key shards that did not say whether they went back, so a check may be due.
    pub unknown: Vec<ShardId>,
    /// The key shards that have not been free of lost chunks since their check, or whose check has not ended.
    pub with_loss: Vec<ShardId>,
    /// A shard's latest check has found objects of a bucket that the system shard has lost.
    pub lost_bucket: bool,
}

/// The check after the latest restore or recovery. It does not depend on `metadata accept`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreCheck {
    /// The metadata was never restored or recovered.
    None,
    /// More chunks may be lost than the shards have counted.
    Running {
        /// When the backup was taken.
        backup_ms: u64,
        /// Streams checked so far.
        checked: u64,
        /// Streams in the shards that have begun; at least `checked`.
        streams: u64,
        /// What holds it up and what to do about that, to follow "waits for".
        waits_for: Option<String>,
    },
    /// The shards have counted all lost chunks.
    Ended {
        /// When the backup was taken.
        backup_ms: u64,
        /// When the last shard was done.
        ended_ms: u64,
    },
}

impl Passes {
    /// Whether the shards have counted all chunks that a restore or a recovery has lost.
    #[must_use]
    pub fn is_checked(&self) -> bool {
        !matches!(self.restore, RestoreCheck::Running { .. }) && self.timeline_switch.unknown.is_empty()
    }

    /// Whether a recovery may be accepted without an operator (DUR-3).
    pub(super) fn has_lost_nothing(&self) -> bool {
        self.is_checked() && self.timeline_switch.with_loss.is_empty() && !self.timeline_switch.lost_bucket
    }
}

/// Reads the state, in up to three round trips that may each take `deadline`.
///
/// # Errors
/// When the system shard does not respond: the state is then not known.
pub async fn read(client: &ClusterClient, deadline: Duration) -> Result<Passes, RecordError> {
    // In this order: accepting a restore records its check, then deletes the restore's record.
    let restored = || client.record(RESTORED_TABLE, RESTORED_KEY, deadline);
    let (before, marks) = futures::try_join!(restored(), Marks::read(client, deadline))?;
    let (checks, searches, scrubs, nodes) = futures::try_join!(
        client.records(CHECK_TABLE, "", deadline),
        client.records(SEARCH_TABLE, "", deadline),
        client.records(SCRUB_TABLE, "", deadline),
        client.node_records(deadline),
    )?;
    let shards: Vec<ShardId> = (1..=client.key_shards()).map(ShardId).collect();
    let searches: BTreeMap<String, Record> = searches.into_iter().collect();
    let searched = |shard: &ShardId| decode::<SearchNote>(&searches.get(&key_of(*shard))?.value).ended_ms;
    let scrubs = scrubs.iter().filter_map(|(_, record)| ScrubNote::decode(&record.value));
    let scrubs = scrubs.filter_map(|note| Some((DeviceId(note.device), note.last?.ended_ms?)));
    let scrubs: BTreeMap<DeviceId, u64> = scrubs.collect();
    let devices = nodes.iter().flat_map(|node| &node.devices);
    let checks: BTreeMap<String, Record> = checks.into_iter().collect();
    let lost_bucket = shards
        .iter()
        .filter_map(|shard| checks.get(&key_of(*shard)))
        .any(|record| decode::<ShardCheck>(&record.value).lost_bucket);
    let (restore, with_loss) = restore_check(before.as_ref(), &marks, &checks, &nodes, &shards);
    // A whole check may have run since the first read, and found losses that the caller's counts do not have yet.
    let is_unaccepted = before.is_some() || restore != RestoreCheck::None && restored().await?.is_some();
    Ok(Passes {
        restore,
        timeline_switch: AfterSwitch {
            is_unaccepted,
            refuses_clients: refuses_some(&checks, &marks),
            unknown: marks.unknown(&nodes).to_vec(),
            with_loss,
            lost_bucket,
        },
        // `None` is less than any time.
        search_ended_ms: shards.iter().map(searched).min().flatten(),
        scrub_ended_ms: devices.map(|device| (*device, scrubs.get(device).copied())).collect(),
    })
}

/// Sums up the records of the check, and gives [`AfterSwitch::with_loss`]. Plain function.
fn restore_check(
    restored: Option<&Record>,
    marks: &Marks,
    records: &BTreeMap<String, Record>,
    nodes: &[NodeRecord],
    shards: &[ShardId],
) -> (RestoreCheck, Vec<ShardId>) {
    let record = records.get(CHECK_KEY);
    let known = record.map(|record| decode::<Check>(&record.value));
    let due = restored.and_then(|restored| due(restored, known.as_ref(), nodes));
    let hold = marks.hold(&known.clone().unwrap_or_default().marks);
    let due_ms = hold.map(|hold| hold.as_of_ms).or(due.map(|check| check.backup_ms));
    let version = record.filter(|_| due_ms.is_none()).map(|record| record.version);
    let Some(backup_ms) = due_ms.or(known.map(|check| check.backup_ms)) else {
        return (RestoreCheck::None, Vec::new());
    };
    let (mut notes, mut not_begun, mut with_loss) = (Vec::new(), Vec::new(), Vec::new());
    for shard in shards {
        let note = records.get(&key_of(*shard));
        let note = note.map(|record| decode::<ShardCheck>(&record.value));
        let note = note.filter(|note| Some(note.check) == version);
        if !note.as_ref().is_some_and(|note| note.was_whole) {
            with_loss.push(*shard);
        }
        match note {
            Some(note) => notes.push(note),
            None => not_begun.push(*shard),
        }
    }
    let ends: Option<Vec<u64>> = notes.iter().map(|note| note.ended_ms).collect();
    if let Some(ends) = ends.filter(|_| not_begun.is_empty()) {
        let ended_ms = ends.into_iter().max().unwrap_or_default();
        return (RestoreCheck::Ended { backup_ms, ended_ms }, with_loss);
    }
    let running = RestoreCheck::Running {
        backup_ms,
        checked: notes.iter().map(|note| note.checked).sum(),
        streams: notes.iter().map(|note| note.streams.max(note.checked)).sum(),
        waits_for: waits_for(&notes, &not_begun),
    };
    (running, with_loss)
}

fn waits_for(notes: &[ShardCheck], not_begun: &[ShardId]) -> Option<String> {
    let silent: BTreeSet<&DeviceId> = notes.iter().flat_map(|note| &note.silent).collect();
    if !silent.is_empty() {
        return Some(format!(
            "a response from {}, which may hold data that no other disk has: bring each back, or mark it as failed \
             with `halo admin device fail NUMBER`, or put an empty disk in its place and run `halo admin device \
             replace NUMBER`; if a lost disk is in no ring, remove it from its node's configuration and restart that node",
            named("device", silent.into_iter())
        ));
    }
    if let Some(error) = notes.iter().find_map(|note| note.error.as_ref()) {
        return Some(format!("a step that failed and is retried: {error}"));
    }
    let leader = "to begin, which takes seconds unless a leader runs an earlier release";
    (!not_begun.is_empty()).then(|| format!("{} {leader}", named("shard", not_begun.iter())))
}

fn named(noun: &str, all: impl ExactSizeIterator<Item = impl ToString>) -> String {
    let count = all.len();
    let names: Vec<String> = all.take(NAMED_MAX).map(|one| one.to_string()).collect();
    let names = names.join(", ");
    match count {
        1 => format!("{noun} {names}"),
        0..=NAMED_MAX => format!("{noun}s {names}"),
        _ => format!("{noun}s {names} and {} more", count - NAMED_MAX),
    }
}
