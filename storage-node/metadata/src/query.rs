//! All queries of a shard. Each query runs against one consistent view of the rows.
// The fields of a query are named like the model types they carry; a doc line each would repeat the name.
#![allow(missing_docs)]

mod answer;
mod bucket_records;
mod changes;
mod fold;
mod objects;
mod streams;
mod system;
mod uploads;
mod versions;

#[cfg(test)]
mod tests;

use bytes::Bytes;
use ids::{BucketId, DeviceId, MultipartId, PolicyId, Seq, WriteId};
use serde::{Deserialize, Serialize};

use crate::class::{ClassTotals, Classes};
use crate::command::ReclaimKey;
use crate::lifecycle::{Cursor, ExpiredPage, Passes};
use crate::model::{
    BucketConfig, BucketInfo, Change, Key, ManifestRow, MarkerRow, ObjectRow, PartRow, ProjectId, Record, RefRow,
    ShortChunks, Totals, UploadRow, VersionRow, VersionSelector,
};
use crate::outbox::{Entry, Queue, QueueId};
use crate::reply::Refusal;

pub use answer::answer;
pub(crate) use versions::list as list_versions;

/// A question to one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// One version of a key; with its bytes or manifest when `body`.
    GetObject {
        bucket: BucketId,
        key: Key,
        version: VersionSelector,
        body: bool,
    },
    /// Part rows of a manifest or an open upload, numbers above `after`, at most `limit`.
    Parts {
        upload: MultipartId,
        after: u16,
        limit: usize,
    },
    /// A page of current objects.
    ListObjects(ListObjects),
    /// A page of all versions and markers.
    ListVersions(ListVersions),
    /// A page of open uploads.
    ListUploads(ListUploads),
    /// One open or lately completed upload.
    GetUpload {
        bucket: BucketId,
        key: Key,
        upload: MultipartId,
    },
    /// A bucket's configuration and totals.
    Bucket { bucket: BucketId },
    /// Whether streams are referenced, condemned or unknown (in flight or never seen).
    Lives { writes: Vec<WriteId> },
    /// Chunks that lack copies, fewest copies first.
    Short { limit: usize },
    /// Streams without references since at most `until_ms`, oldest first.
    Reclaim { until_ms: u64, limit: usize },
    /// All live streams, by write id.
    Refs { after: Option<WriteId>, limit: usize },
    /// The shard's own state.
    Summary,

    /// System shard: a bucket by its name, first in the project, then globally. Refuses a guarded bucket.
    ResolveBucket { project: ProjectId, name: String },
    /// System shard: a bucket by its id.
    BucketById { id: BucketId },
    /// System shard: a project's buckets by name.
    ListBuckets {
        project: ProjectId,
        after: Option<String>,
        prefix: String,
        limit: usize,
    },
    /// System shard: all buckets by id.
    AllBuckets { after: Option<BucketId>, limit: usize },
    /// System shard: one record.
    GetRecord { table: String, key: String },
    /// System shard: a table's records by key.
    ListRecords {
        table: String,
        after: Option<String>,
        limit: usize,
    },

    /// The oldest ring of a policy whose commits the shard takes.
    Fence { policy: PolicyId },
    /// The chunks of one stream that lack copies, and who holds them: the recorded exceptions to the ring.
    ShortOf { write: WriteId },
    /// The totals of many buckets of one shard, at most [`crate::PAGE_MAX`], in the order asked.
    Totals { buckets: Vec<BucketId> },
    /// A bucket's changes behind `after`, in order.
    Changes {
        bucket: BucketId,
        after: Option<Seq>,
        limit: usize,
    },
    /// One record of a bucket.
    BucketRecord { bucket: BucketId, name: Vec<u8> },
    /// The records of a bucket whose names begin with `prefix`, in byte order, only those behind `after`.
    BucketRecords {
        bucket: BucketId,
        prefix: Vec<u8>,
        after: Option<Vec<u8>>,
        limit: usize,
    },
    /// Which outcomes the shard's commands have ([`crate::APPLY_VERSION`]).
    ApplyVersion,
    /// What the parts of a bucket's open uploads come to; of those behind `after`, some at a time.
    PartsBytes {
        bucket: BucketId,
        after: Option<(Key, MultipartId)>,
    },
    /// [`Query::Short`] page by page: only ranges behind `after`.
    ShortPage { after: Option<ShortPlace>, limit: usize },
    /// [`Query::Reclaim`] page by page: only entries behind `after`.
    ReclaimPage {
        after: Option<ReclaimKey>,
        until_ms: u64,
        limit: usize,
    },
    /// Records of a bucket by their names, at most [`crate::PAGE_MAX`].
    NamedRecords { bucket: BucketId, names: Vec<Vec<u8>> },
    /// Since apply version 3: the clock guard, and the lifecycle passes of the buckets after `after`.
    Passes { after: Option<BucketId> },
    /// Since apply version 3: a page of what a bucket's lifecycle rules expire at `at_ms`.
    Expired {
        bucket: BucketId,
        cursor: Cursor,
        at_ms: u64,
        day_ms: u64,
        classes: Classes,
    },
    /// As [`Query::Totals`], with the share of each storage class but STANDARD.
    ClassTotals { buckets: Vec<BucketId> },
    /// Since apply version 3: [`Query::ResolveBucket`] for a process that enforces [access settings](crate::access).
    ResolveAnyBucket { project: ProjectId, name: String },
    /// Since apply version 4: a page of the queues of replicas and events.
    Queues { after: Option<QueueId>, with_work: bool },
    /// Since apply version 4: a queue's entries from this number on.
    Queued { queue: QueueId, from: Seq, limit: usize },
}

/// Parameters of a listing of current objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListObjects {
    /// The bucket.
    pub bucket: BucketId,
    /// Only keys that begin with it.
    pub prefix: Key,
    /// Keys that share a prefix up to and with the delimiter are folded into one common prefix. Any bytes, may be long.
    pub delimiter: Option<Key>,
    /// Only keys greater than this. A common prefix equal to it, or that contains it, is not shown again
    /// (AWS: `marker` and continuation), unless `start_after`.
    pub after: Option<Key>,
    /// True for the `start-after` of ListObjectsV2's first page: a common prefix that contains `after` is shown when it
    /// has keys beyond `after` (AWS).
    pub start_after: bool,
    /// At most this many keys and common prefixes together; at most [`crate::PAGE_MAX`].
    pub limit: usize,
}

/// Parameters of a listing of versions. `after_version` needs `after`: it continues inside that key's versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListVersions {
    /// The bucket.
    pub bucket: BucketId,
    /// Only keys that begin with it.
    pub prefix: Key,
    /// As in [`ListObjects`].
    pub delimiter: Option<Key>,
    /// Only keys greater than this (or this key's older versions, with `after_version`).
    pub after: Option<Key>,
    /// Only versions of `after` older than this one.
    pub after_version: Option<Seq>,
    /// At most this many entries.
    pub limit: usize,
}

/// Parameters of a listing of open uploads, by key and then by id (ids sort by age).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListUploads {
    /// The bucket.
    pub bucket: BucketId,
    /// Only keys that begin with it.
    pub prefix: Key,
    /// As in [`ListObjects`].
    pub delimiter: Option<Key>,
    /// Only keys greater than this (or this key's later uploads, with `after_upload`).
    pub after: Option<Key>,
    /// Only uploads of `after` with a greater id.
    pub after_upload: Option<MultipartId>,
    /// At most this many entries.
    pub limit: usize,
}

/// The answer to a [`Query`].
pub type Answer = Result<Found, Refusal>;

/// What was found. `more` of a page says that a further page exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Found {
    /// [`Query::GetObject`].
    Object(Box<ObjectFound>),
    /// [`Query::Parts`].
    Parts(Vec<PartRow>),
    /// [`Query::ListObjects`].
    Objects(Page<(Key, ObjectRow)>),
    /// [`Query::ListVersions`].
    Versions(Page<(Key, VersionFound)>),
    /// [`Query::ListUploads`].
    Uploads(Page<(Key, UploadRow)>),
    /// [`Query::GetUpload`].
    Upload(Box<UploadRow>),
    /// [`Query::Bucket`].
    BucketState { config: BucketConfig, totals: Totals },
    /// [`Query::Lives`], in the order asked.
    Lives(Vec<Life>),
    /// [`Query::Short`], [`Query::ShortPage`].
    Short(Vec<ShortFound>),
    /// [`Query::Reclaim`], [`Query::ReclaimPage`].
    Reclaim(Vec<(ReclaimKey, RefRow)>),
    /// [`Query::Refs`].
    Refs(Vec<RefRow>),
    /// [`Query::Summary`].
    Summary(Summary),
    /// [`Query::ResolveBucket`], [`Query::BucketById`].
    Bucket(Option<BucketInfo>),
    /// [`Query::ListBuckets`], [`Query::AllBuckets`].
    Buckets { buckets: Vec<BucketInfo>, more: bool },
    /// [`Query::GetRecord`], [`Query::BucketRecord`].
    Record(Option<Record>),
    /// [`Query::ListRecords`].
    Records { records: Vec<(String, Record)>, more: bool },
    /// [`Query::Fence`]; 0 without one.
    Fence(u64),
    /// [`Query::ShortOf`], by first chunk; at most [`crate::PAGE_MAX`] ranges.
    ShortOf(Vec<ShortChunks>),
    /// [`Query::Totals`].
    Totals(Vec<Totals>),
    /// [`Query::Changes`].
    Changes { changes: Vec<Change>, more: bool },
    /// [`Query::BucketRecords`]; a page of large records is shorter than its limit.
    BucketRecords {
        records: Vec<(Vec<u8>, Record)>,
        more: bool,
    },
    /// [`Query::ApplyVersion`].
    ApplyVersion(u32),
    /// [`Query::PartsBytes`]; `last` is the last upload that was looked at, when there may be more.
    PartsBytes {
        bytes: u64,
        last: Option<(Key, MultipartId)>,
    },
    /// [`Query::NamedRecords`], in the order asked. Large records end it early, after four names at the least.
    NamedRecords(Vec<Option<Record>>),
    /// [`Query::Passes`].
    Passes(Passes),
    /// [`Query::Expired`].
    Expired(ExpiredPage),
    /// [`Query::ClassTotals`].
    ClassTotals(Vec<(Totals, ClassTotals)>),
    /// [`Query::Queues`], with the last queue read if more may follow.
    Queues((Vec<Queue>, Option<QueueId>)),
    /// [`Query::Queued`].
    Queued(Vec<Entry>),
}

/// One object version, as GET and HEAD need it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectFound {
    /// The version.
    pub object: ObjectRow,
    /// True when the bucket is or was versioned.
    pub versioned: bool,
    /// The bytes of an inline object, when asked.
    pub inline: Option<Bytes>,
    /// The manifest of a multipart object, when asked.
    pub manifest: Option<ManifestRow>,
}

/// One page of a listing: entries and common prefixes, each in byte order of their keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<T> {
    /// The entries.
    pub entries: Vec<T>,
    /// The common prefixes.
    pub prefixes: Vec<Key>,
    /// True when a further page exists.
    pub more: bool,
}

/// One entry of a listing of versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "most versions are objects")]
pub enum VersionFound {
    /// An object; `latest` when it is the key's newest version.
    Object { object: ObjectRow, latest: bool },
    /// A delete marker.
    Marker { marker: MarkerRow, latest: bool },
}

impl VersionFound {
    /// Its place among the key's versions.
    #[must_use]
    pub fn seq(&self) -> Seq {
        let (Self::Object {
            object: ObjectRow { seq, .. },
            ..
        }
        | Self::Marker {
            marker: MarkerRow { seq, .. },
            ..
        }) = self;
        *seq
    }

    #[must_use]
    pub fn is_latest(&self) -> bool {
        let (Self::Object { latest, .. } | Self::Marker { latest, .. }) = self;
        *latest
    }

    /// How a request names it.
    #[must_use]
    pub fn selector(&self) -> VersionSelector {
        match self {
            Self::Object { object, .. } => object.selector(),
            Self::Marker { marker, .. } => marker.selector(),
        }
    }

    #[must_use]
    pub fn into_row(self) -> VersionRow {
        match self {
            Self::Object { object, .. } => VersionRow::Object(object),
            Self::Marker { marker, .. } => VersionRow::Marker(marker),
        }
    }
}

/// What the metadata log says of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Life {
    /// Objects or parts refer to it.
    Referenced,
    /// Its last reference ended; it waits for the reclaim delay.
    Ending,
    /// It will never be referenced (again): its blobs may be removed.
    Condemned,
    /// Nothing is known: in flight, or left over by a writer that died.
    Unknown,
}

/// Chunks that lack copies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShortFound {
    /// The stream.
    pub stream: crate::model::Stream,
    /// The bucket that first wrote it.
    pub bucket: BucketId,
    /// The first chunk.
    pub first: u32,
    /// How many.
    pub count: u32,
    /// The devices known to hold them.
    pub devices: Vec<DeviceId>,
}

impl ShortFound {
    /// Where it stands in the queue.
    #[must_use]
    pub fn place(&self) -> ShortPlace {
        ShortPlace {
            copies: ShortPlace::copies(&self.devices),
            write: self.stream.write,
            first: self.first,
        }
    }
}

/// Where a range stands among the chunks that lack copies: fewest copies first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ShortPlace {
    /// How many devices are known to hold it.
    pub copies: u8,
    /// Its stream.
    pub write: WriteId,
    /// Its first chunk.
    pub first: u32,
}

impl ShortPlace {
    /// Behind all chunks of which no copy is known, and before all others.
    pub const BEHIND_LOST: Self = Self {
        copies: 0,
        write: WriteId(u128::MAX),
        first: u32::MAX,
    };

    pub(crate) fn copies(devices: &[DeviceId]) -> u8 {
        u8::try_from(devices.len()).unwrap_or(u8::MAX)
    }
}

/// A shard at a glance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Shard time.
    pub time_ms: u64,
    /// Chunks that lack copies.
    pub short_chunks: u64,
    /// Chunks of which no copy is known.
    pub lost_chunks: u64,
    /// Live streams.
    pub streams: u64,
    /// Sum over its buckets.
    pub totals: Totals,
    /// Streams waiting to be reclaimed.
    pub reclaim_streams: u64,
}
