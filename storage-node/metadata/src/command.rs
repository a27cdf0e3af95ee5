//! Everything that can change a shard.
//!
//! ```text
//! Raft entry = version (1 byte, BATCH_FORMAT) | postcard(Batch)
//! ```
//! A new kind of command goes at the end of [`Command`], because postcard numbers variants, and is proposed only after
//! all members of the shard report support.
// The fields of a command are named like the model types they carry; a doc line each would repeat the name.
#![allow(missing_docs)]

use bytes::Bytes;
use ids::{BucketId, DeviceId, MultipartId, PolicyId, RequestId, Seq, WriteId};
use serde::{Deserialize, Serialize};

use crate::class::{Classes, MoveStep};
use crate::extensions::{Extensions, serde_with_extensions};
use crate::foreign::{Foreign, UpdateForeign};
use crate::lifecycle::{Candidate, Cursor};
use crate::lock::LockChange;
use crate::model::{
    Attributes, Checksum, ChecksumAlgorithm, ChecksumKind, ETag, Key, ProjectId, Stored, VersionSelector, Versioning,
};
use crate::outbox::{QueueId, QueueStep};

/// The format version of an encoded [`Batch`]. Raise it only with a reader for every earlier number.
pub const BATCH_FORMAT: u8 = 1;

/// What one Raft entry carries: commands of many clients, applied in order, and the time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The shard's time as its leader keeps it, in milliseconds since the Unix epoch; no single wall clock moves it.
    /// `apply` uses max(stamp, shard time).
    pub stamp_ms: u64,
    /// The commands, each answered by one reply.
    pub commands: Vec<Envelope>,
}

/// A command and the request that sent it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// A repeat under the same id gets the first reply and changes nothing.
    pub request: RequestId,
    /// What to do.
    pub command: Command,
}

/// What must hold of the key's latest version for a write to happen, decided inside `apply` (CON-1).
/// A key whose latest version is a delete marker counts as absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// Nothing.
    #[default]
    Always,
    /// `If-None-Match: *`: the key is absent.
    Absent,
    /// `If-Match: *`: the key is present.
    Present,
    /// `If-Match: etag[, etag]`: the key is present with one of these tags.
    ETagIn(Vec<ETag>),
    /// `If-None-Match: etag[, etag]`: the key is absent or has another tag.
    ETagNotIn(Vec<ETag>),
    /// A replicated write (container sync) keeps its original time, in milliseconds since the Unix epoch, and wins only if
    /// the key is absent or older, and was not deleted since.
    WrittenAt(u64),
    /// Nothing, not even the bucket's quota: what is written was stored already, and only moves. Since apply version 2.
    Moved,
    /// The new version keeps its id, date and place from another store; a removed one must be imported. Since apply version 4.
    Foreign(Box<Foreign>),
    /// The key is present with this tag, and its [`Extensions::access`] begins with the bytes that name an owner. Since apply
    /// version 4.
    Owned { etag: ETag, access_prefix: Box<[u8]> },
}

impl Condition {
    pub(crate) fn foreign(&self) -> Option<&Foreign> {
        match self {
            Self::Foreign(foreign) => Some(foreign),
            _ => None,
        }
    }
}

/// An object's new bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewBody {
    /// Up to [`crate::INLINE_BYTES_MAX`] bytes, kept in the shard.
    Inline(Bytes),
    /// Already stored as blobs.
    Stored(Stored),
}

/// An object about to become a key's newest version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewObject {
    /// Its bytes.
    pub body: NewBody,
    /// Entity tag.
    pub etag: ETag,
    /// The verified checksum to keep.
    pub checksum: Option<Checksum>,
    /// Who writes.
    pub owner: ProjectId,
    /// Standard headers.
    pub attributes: Attributes,
    /// User metadata.
    pub user: Attributes,
    /// Tags.
    pub tags: Attributes,
    /// The lock that the writer asks for, the encryption and the storage class.
    pub extensions: Extensions,
}
serde_with_extensions!(NewObject: body etag [checksum] owner attributes user tags);

/// What a copy changes on the way; `None` keeps the source's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyChanges {
    /// New standard headers and user metadata (`x-amz-metadata-directive: REPLACE`).
    pub metadata: Option<(Attributes, Attributes)>,
    /// New tags (`x-amz-tagging-directive: REPLACE`).
    pub tags: Option<Attributes>,
    /// The copy's extensions; the source's are never copied.
    pub extensions: Extensions,
}
serde_with_extensions!(CopyChanges: metadata [tags]);

/// A part named by Complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompletedPart {
    /// Its number.
    pub number: u16,
    /// The MD5 the client believes it has.
    pub md5: [u8; 16],
    /// The checksum the client believes it has.
    pub checksum: Option<Vec<u8>>,
}

/// A change of one shard. The first group is for key shards, the second for the system shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Makes `object` the newest version of the key.
    PutObject {
        bucket: BucketId,
        key: Key,
        condition: Condition,
        object: NewObject,
    },
    /// Deletes a key's latest version (or adds a marker, by the bucket's versioning), or one version by id.
    /// The condition is checked against the latest version, or against the named one.
    DeleteObject {
        bucket: BucketId,
        key: Key,
        version: VersionSelector,
        condition: Condition,
        owner: ProjectId,
    },
    /// Copies inside this shard without moving bytes: blobs are shared, inline bytes duplicated.
    /// `source_condition` is checked against the source version in the same step.
    CopyObject {
        source_bucket: BucketId,
        source_key: Key,
        source_version: VersionSelector,
        source_condition: Condition,
        bucket: BucketId,
        key: Key,
        condition: Condition,
        changes: CopyChanges,
        owner: ProjectId,
    },
    /// Replaces the tags of one version.
    SetTags {
        bucket: BucketId,
        key: Key,
        version: VersionSelector,
        tags: Attributes,
    },
    /// Replaces the user metadata and standard headers of the latest version, without a new version (Swift POST).
    SetMetadata {
        bucket: BucketId,
        key: Key,
        attributes: Attributes,
        user: Attributes,
    },
    /// Begins a multipart upload.
    CreateUpload {
        bucket: BucketId,
        key: Key,
        upload: MultipartId,
        owner: ProjectId,
        attributes: Attributes,
        user: Attributes,
        tags: Attributes,
        checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    },
    /// Commits one part's bytes; replaces what was committed under the number before.
    CommitPart {
        bucket: BucketId,
        key: Key,
        upload: MultipartId,
        number: u16,
        stored: Stored,
        md5: [u8; 16],
        checksum: Option<Checksum>,
    },
    /// Makes the object of the named parts. The checks AWS makes are made here: parts in order, present, tags equal,
    /// every part but the last at least `part_bytes_min`. `checksum` is the full-object checksum the client expects,
    /// or, for [`ChecksumKind::Composite`], is computed by the caller and kept as given.
    CompleteUpload {
        bucket: BucketId,
        key: Key,
        upload: MultipartId,
        parts: Vec<CompletedPart>,
        condition: Condition,
        part_bytes_min: u64,
        checksum: Option<Checksum>,
        owner: ProjectId,
    },
    /// Ends an upload; its parts go to reclaim.
    AbortUpload {
        bucket: BucketId,
        key: Key,
        upload: MultipartId,
    },
    /// Sets the versioning state. `Off` is refused once versioning was on.
    SetVersioning { bucket: BucketId, versioning: Versioning },
    /// Sets or removes one of the bucket's documents.
    SetDocument {
        bucket: BucketId,
        name: String,
        document: Option<Bytes>,
    },
    /// Seals the bucket if it holds no version, marker or open upload.
    SealBucket { bucket: BucketId },
    /// Undoes a seal (the deletion was given up).
    UnsealBucket { bucket: BucketId },
    /// Declares that these streams will never be committed; those with references are left alone (DUR-3).
    Condemn { writes: Vec<WriteId> },
    /// Notes chunks that were found to lack copies.
    MarkShort {
        write: WriteId,
        first: u32,
        count: u32,
        devices: Vec<DeviceId>,
    },
    /// Notes that chunks have all their copies again, whatever was marked since their repair began: sent to shards that do
    /// not know [`Command::ClearRepaired`].
    ClearShort { write: WriteId, first: u32, count: u32 },
    /// Drops reclaim entries whose blobs were removed from every device.
    Reclaimed { entries: Vec<ReclaimKey> },
    /// Moves shard time forward, drops what is past its window; the leader sends it when idle.
    Tick,

    /// Takes a name in a project and, when `global`, the global S3 name, and picks the lightest key shard: by the
    /// record of weights, or else the one with the fewest buckets among `1..=key_shards`.
    CreateBucket {
        project: ProjectId,
        name: String,
        global: bool,
        key_shards: u64,
    },
    /// First step of a deletion: no new requests see the bucket.
    BeginDeleteBucket { id: BucketId },
    /// The key shard would not seal: the bucket is active again.
    CancelDeleteBucket { id: BucketId },
    /// The key shard sealed: the names are free.
    FinishDeleteBucket { id: BucketId },
    /// Writes a record if it stands as `expect` says.
    PutRecord {
        table: String,
        key: String,
        expect: RecordCondition,
        value: Bytes,
    },
    /// Removes a record if it stands as `expect` says.
    DeleteRecord {
        table: String,
        key: String,
        expect: RecordCondition,
    },

    /// Key shards: from this entry on, a commit whose stream was placed by an older ring than `ring_version` is refused,
    /// so that an older ring can be retired. A fence never goes down.
    RaiseFence { policy: PolicyId, ring_version: u64 },

    /// Replaces the user metadata and standard headers of the latest version, without a new version (Swift POST). Old
    /// headers named by `kept` stay unless `attributes` gives them anew; a name that ends with `/` keeps all that begin
    /// with it. So a POST that races with a PUT never mixes two objects.
    PostObject {
        bucket: BucketId,
        key: Key,
        attributes: Attributes,
        user: Attributes,
        kept: Vec<String>,
    },
    /// Sets or removes one of the bucket's documents if it still is `expect` (`None`: there is none).
    SwapDocument {
        bucket: BucketId,
        name: String,
        expect: Option<Bytes>,
        document: Option<Bytes>,
    },
    /// Deletes the latest version, by the bucket's versioning, if it is an object with exactly this standard header.
    DeleteMarked {
        bucket: BucketId,
        key: Key,
        attribute: (String, String),
        owner: ProjectId,
    },
    /// As [`Command::CreateBucket`], for a bucket whose objects another policy than the default one stores.
    CreateBucketUnder {
        project: ProjectId,
        name: String,
        global: bool,
        key_shards: u64,
        policy: PolicyId,
    },
    /// Puts keys into the queue of a bucket that notes its changes, behind what is there; those that wait already keep
    /// their place.
    NoteChanges { bucket: BucketId, keys: Vec<Key> },
    /// Drops changes that were looked at; a key that changed since stands elsewhere and stays.
    ForgetChanges { bucket: BucketId, changes: Vec<Seq> },

    /// Key shards: changes records of a bucket and at most one of its objects, all or nothing. The conditions of records
    /// are checked in their order, the object's last.
    ChangeRecords {
        bucket: BucketId,
        changes: Vec<RecordChange>,
        object: Option<ObjectChange>,
    },

    /// Every shard: from this command on, commands have the outcomes of this version (see [`crate::APPLY_VERSION`]). It
    /// never goes down.
    RaiseApplyVersion { version: u32 },

    /// Key shards of apply version 1 and later: notes that chunks have all their copies again. `devices` are those that
    /// held them when the repair began; when other ones are on record by now, a copy was found damaged since, and the
    /// command is refused.
    ClearRepaired {
        write: WriteId,
        first: u32,
        count: u32,
        devices: Vec<DeviceId>,
    },

    /// Key shards of apply version 3 and later, as are the commands below: [`Command::CreateUpload`] with extensions.
    CreateExtendedUpload {
        bucket: BucketId,
        key: Key,
        upload: MultipartId,
        owner: ProjectId,
        new: NewUpload,
    },
    /// Deletes a version whose retention has expired or is bypassed. [`Command::DeleteObject`] has no clock, so it refuses those.
    DeleteRetained {
        bucket: BucketId,
        key: Key,
        version: VersionSelector,
        condition: Condition,
        bypass_governance: bool,
        clock_ms: u64,
    },
    /// Changes a version's retention or legal hold.
    ChangeLock {
        bucket: BucketId,
        key: Key,
        version: VersionSelector,
        change: LockChange,
        bypass_governance: bool,
        clock_ms: u64,
    },
    /// An operator has checked the clocks: locks and lifecycle rules follow them again.
    AcceptClock { clock_ms: u64 },
    /// Deletes or begins to move the candidates as the bucket's lifecycle rules say now, and saves the position of the pass.
    Expire(Expire),
    /// [`Command::CommitPart`] with extensions.
    CommitExtendedPart {
        bucket: BucketId,
        key: Key,
        upload: MultipartId,
        number: u16,
        stored: Stored,
        md5: [u8; 16],
        checksum: Option<Checksum>,
        extensions: Extensions,
    },
    /// Moves versions to another storage class.
    Move(MoveStep),
    /// Replaces a version's owner and ACL, if it is still the version `seq` with the ACL `expect`.
    SetObjectAccess {
        bucket: BucketId,
        key: Key,
        version: VersionSelector,
        seq: Seq,
        expect: Option<Bytes>,
        access: Option<Bytes>,
    },
    /// System shard of apply version 3 and later: writes or removes a bucket's [access record](crate::access).
    SetBucketAccess {
        id: BucketId,
        expect: RecordCondition,
        value: Option<Bytes>,
    },

    /// Key shards of apply version 4 and later, as is the command below.
    UpdateForeign(Box<UpdateForeign>),
    /// Works on a queue of replicas or events.
    Queue(QueueId, QueueStep),
}

/// What the object of an upload will carry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewUpload {
    /// Standard headers, lower-case names.
    pub attributes: Attributes,
    /// User metadata.
    pub user: Attributes,
    /// Tags.
    pub tags: Attributes,
    /// The checksum every part shall have, and whether the object's covers its bytes or its parts' checksums.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    /// The lock that the writer asks for, the encryption and the storage class.
    pub extensions: Extensions,
}

/// One page of a lifecycle pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expire {
    pub bucket: BucketId,
    /// The command is refused unless the pass is still at this step.
    pub step: Seq,
    pub candidates: Vec<Candidate>,
    pub next: Option<Cursor>,
    pub clock_ms: u64,
    /// The length of a day, which tests shorten.
    pub day_ms: u64,
    pub classes: Classes,
}

/// A change of one record of a bucket, or a condition alone.
///
/// Conditions speak of the record as it was before the command. Where a command names a record more than once, the
/// changes are made in their order, so that counts add up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordChange {
    /// Writes the record.
    Put {
        name: Vec<u8>,
        expect: RecordCondition,
        value: Bytes,
    },
    /// Removes the record. That there is none is fine, unless a version is expected.
    Remove { name: Vec<u8>, expect: RecordCondition },
    /// Changes nothing; the command is refused when the condition does not hold.
    Check { name: Vec<u8>, expect: RecordCondition },
    /// Adds to a counter ([`Record::count`](crate::model::Record::count)). Without a record it stands at 0, and a counter
    /// that comes to 0 has no record. Refused when it would fall below 0, or grow beyond `most`.
    Count { name: Vec<u8>, by: i64, most: Option<u64> },
}

impl RecordChange {
    /// The record's name.
    #[must_use]
    pub fn name(&self) -> &[u8] {
        match self {
            Self::Put { name, .. }
            | Self::Remove { name, .. }
            | Self::Check { name, .. }
            | Self::Count { name, .. } => name,
        }
    }

    /// What it counts towards [`RECORD_CHANGES_BYTES_MAX`](crate::RECORD_CHANGES_BYTES_MAX).
    #[must_use]
    pub fn bytes(&self) -> usize {
        let value = match self {
            Self::Put { value, .. } => value.len(),
            Self::Remove { .. } | Self::Check { .. } | Self::Count { .. } => 0,
        };
        self.name().len() + value
    }
}

/// What [`Command::ChangeRecords`] does to an object.
#[allow(clippy::large_enum_variant, reason = "as large as the command of a put alone")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectChange {
    /// As [`Command::PutObject`].
    Put {
        key: Key,
        condition: Condition,
        object: NewObject,
    },
    /// As [`Command::DeleteObject`].
    Delete {
        key: Key,
        version: VersionSelector,
        condition: Condition,
        owner: ProjectId,
    },
}

/// A stream waiting for its blobs to be removed: since when, and its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReclaimKey {
    /// Shard time of its last reference's end.
    pub since_ms: u64,
    /// The stream.
    pub write: WriteId,
}

/// What must hold of a record for a change to happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordCondition {
    /// Nothing.
    Any,
    /// There is none.
    Absent,
    /// It has this version.
    Version(u64),
}

impl Command {
    /// The sender's clock in a command that depends on the date. The leader lowers it to the voters' clocks.
    pub fn clock_mut(&mut self) -> Option<&mut u64> {
        match self {
            Self::DeleteRetained { clock_ms, .. }
            | Self::ChangeLock { clock_ms, .. }
            | Self::AcceptClock { clock_ms }
            | Self::Expire(Expire { clock_ms, .. }) => Some(clock_ms),
            Self::UpdateForeign(update) => Some(&mut update.clock_ms),
            _ => None,
        }
    }

    /// The version that it names, with its bucket.
    #[must_use]
    pub fn named_version(&self) -> Option<(BucketId, VersionSelector)> {
        match self {
            Self::DeleteObject { bucket, version, .. }
            | Self::DeleteRetained { bucket, version, .. }
            | Self::SetTags { bucket, version, .. }
            | Self::ChangeLock { bucket, version, .. }
            | Self::SetObjectAccess { bucket, version, .. }
            | Self::CopyObject {
                source_bucket: bucket,
                source_version: version,
                ..
            }
            | Self::ChangeRecords {
                bucket,
                object: Some(ObjectChange::Delete { version, .. }),
                ..
            } => Some((*bucket, *version)),
            _ => None,
        }
    }

    /// True for a command that every shard executes.
    #[must_use]
    pub fn is_general(&self) -> bool {
        matches!(self, Self::Tick | Self::RaiseApplyVersion { .. })
    }

    /// True for a command that only the system shard executes.
    #[must_use]
    pub fn is_system(&self) -> bool {
        matches!(
            self,
            Self::CreateBucket { .. }
                | Self::CreateBucketUnder { .. }
                | Self::BeginDeleteBucket { .. }
                | Self::CancelDeleteBucket { .. }
                | Self::FinishDeleteBucket { .. }
                | Self::SetBucketAccess { .. }
                | Self::PutRecord { .. }
                | Self::DeleteRecord { .. }
        )
    }
}
