//! The queues of replicas and events: one for each bucket and destination. An entry is written by the log entry that makes its
//! change, and stays until a worker has delivered it. [`crate::keys`] shows the rows; all exist since apply version 4.
#![allow(missing_docs, reason = "fields without a comment are named after their types")]

mod rules;

use std::fmt;

use ids::{BucketId, Seq};
use serde::{Deserialize, Serialize};

pub use self::rules::{BucketName, EventKind, Notification, NotificationRule, Replication, ReplicationRule};
use crate::foreign::IdDigest;
use crate::model::{ETag, Key, MarkerRow, VersionRow, VersionSelector};
use crate::rows::{Family, ReadRows, RowsError};
use crate::{keys, read};

/// The most entries or queues in one query or command.
pub const PAGE: usize = 256;

/// An endpoint that the operator has defined.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Destination {
    Remote { name: String, bucket: String },
    Target(String),
}

impl Destination {
    /// The endpoint's name.
    #[must_use]
    pub fn name(&self) -> &str {
        let (Self::Remote { name, .. } | Self::Target(name)) = self;
        name
    }

    #[must_use]
    pub fn queue_in(&self, bucket: BucketId) -> QueueId {
        let destination = u128::from_be_bytes(IdDigest::of(&self.to_string()).0) as u64;
        QueueId { bucket, destination }
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Remote { name, bucket } => write!(f, "{name}/{bucket}"),
            Self::Target(name) => f.write_str(name),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QueueId {
    pub bucket: BucketId,
    /// A hash of the [`Destination`].
    pub destination: u64,
}

/// It exists while a rule names its destination or entries wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queue {
    pub id: QueueId,
    pub bucket: BucketName,
    pub destination: Destination,
    pub state: QueueState,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueState {
    /// The owner has removed the destination from the rules, so its entries are discarded.
    pub is_cancelled: bool,
    pub is_bucket_deleted: bool,
    pub waiting: u64,
    /// When the first waiting entry was queued.
    pub oldest_ms: u64,
    /// No entry has a lower number, so reads need not step over deleted rows.
    pub(crate) floor: u64,
    /// Versions that the remote has refused for good, and the last reason.
    pub failed: u64,
    pub failure: Option<String>,
    /// Events that did not fit, and the time of the last.
    pub dropped: u64,
    pub dropped_ms: u64,
    /// Why nothing can be delivered at present.
    pub error: Option<String>,
    /// The search for versions to queue, and the last version that it has seen.
    pub scan: Option<(Scan, Option<(Key, Seq)>)>,
    /// Changes when the remote bucket is replaced or restored from a backup.
    pub remote_timeline: Option<String>,
    pub worker: Option<u64>,
    /// Grows with every step of a worker: the version of its lease.
    pub lease: u64,
}

impl QueueState {
    /// The age of the first waiting entry.
    #[must_use]
    pub fn lag_s(&self, now_ms: u64) -> u64 {
        if self.waiting == 0 {
            0
        } else {
            now_ms.saturating_sub(self.oldest_ms) / 1000
        }
    }

    #[must_use]
    pub fn has_work(&self) -> bool {
        self.waiting > 0 || self.scan.is_some()
    }
}

/// Which versions a scan queues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    /// Those never queued, if their rule asks for existing objects.
    pub existing: bool,
    /// Those queued under rules that were removed since. The remote may have changed meanwhile.
    pub earlier: bool,
    /// All that were never queued.
    pub unsent: bool,
    pub failed: bool,
    /// Those that the remote should have: completed ones, and replicas.
    pub stored: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub number: Seq,
    pub at_ms: u64,
    pub key: Key,
    /// Counts the changes of a version while it waits.
    pub revision: u64,
    pub item: Item,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Item {
    Object(VersionSelector),
    Marker(MarkerRow),
    Event(Event),
}

impl Item {
    pub(crate) fn of(row: &VersionRow) -> Self {
        match row {
            VersionRow::Object(object) => Self::Object(object.selector()),
            VersionRow::Marker(marker) => Self::Marker(marker.clone()),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub kind: EventKind,
    pub rule: String,
    /// `None` in a bucket without versioning.
    pub version_id: Option<String>,
    /// The size and ETag of a version that still exists.
    pub object: Option<(u64, ETag)>,
}

/// A version's state at one destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    pub destination: u64,
    pub progress: Progress,
    /// Set once the remote has stored it.
    pub stored: Option<StoredAs>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Progress {
    /// With its entry's number.
    Pending(Seq),
    Completed,
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoredAs {
    /// With the same id and place.
    Same,
    /// As the newest version at that time, with this id.
    Newest(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Stored(StoredAs),
    Failed(String),
    /// A delivered event, or an entry that is no longer needed.
    Finished,
}

/// What became of an entry, as of one revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settled {
    pub number: Seq,
    pub revision: u64,
    pub outcome: Outcome,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueStep {
    /// Takes the queue if its lease still has this version.
    Claim {
        worker: u64,
        lease: u64,
    },
    /// Renews the lease, and continues a scan if few entries wait.
    Report(Report),
    StartScan(Scan),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub worker: u64,
    pub settled: Vec<Settled>,
    pub error: Option<String>,
    pub remote_timeline: Option<String>,
    /// The worker gives the queue up.
    pub is_last: bool,
}

pub(crate) fn queue(rows: &dyn ReadRows, id: QueueId) -> Result<Option<Queue>, RowsError> {
    read::get(rows, Family::Changes, &keys::queue(id))
}

/// Whether a queue of the bucket is still looking for versions to send.
pub(crate) fn is_scanning(rows: &dyn ReadRows, bucket: BucketId) -> Result<bool, RowsError> {
    let [from, last] = [0, u64::MAX].map(|destination| keys::queue(QueueId { bucket, destination }));
    let mut is_scanning = false;
    read::each(
        rows,
        Family::Changes,
        &from,
        Some(&keys::just_after(last)),
        |_, queue: Queue| {
            is_scanning = queue.state.scan.is_some();
            Ok(!is_scanning)
        },
    )?;
    Ok(is_scanning)
}

/// A page of queues, and the last one read if more may follow.
pub(crate) fn queues(
    rows: &dyn ReadRows,
    after: Option<QueueId>,
    with_work: bool,
) -> Result<(Vec<Queue>, Option<QueueId>), RowsError> {
    let from = after.map_or(keys::QUEUES.to_vec(), |after| keys::just_after(keys::queue(after)));
    let (mut found, until) = (Vec::<Queue>::new(), keys::after_prefix(keys::QUEUES));
    read::each(rows, Family::Changes, &from, until.as_deref(), |_, queue| {
        found.push(queue);
        Ok(found.len() < PAGE)
    })?;
    let last = found.get(PAGE - 1).map(|queue| queue.id);
    found.retain(|queue| !with_work || queue.state.has_work());
    Ok((found, last))
}

pub(crate) fn entries(rows: &dyn ReadRows, id: QueueId, from: Seq, limit: usize) -> Result<Vec<Entry>, RowsError> {
    let floor = queue(rows, id)?.map_or(0, |queue| queue.state.floor);
    let (from, until) = (keys::queued(id, from.max(Seq(floor))), keys::queued(id, Seq(u64::MAX)));
    let mut found = Vec::new();
    read::each(rows, Family::Changes, &from, Some(&until), |_, entry| {
        found.push(entry);
        Ok(found.len() < limit.min(PAGE))
    })?;
    Ok(found)
}
