//! The store's errors, and how a caller should handle each.

use client::PlaneError;
use ids::Seq;
use metadata::class::{Classes, StorageClass};
use metadata::lock::LockRefusal;
use metadata::reply::{RecordRefusal, Refusal};

use crate::encryption::KeyError;
use crate::request::{BodyError, Rejected, Tapped};

/// Why an operation did not happen. Closed on purpose: every variant has one line in each edge's table of codes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// No bucket of that name is visible to the project.
    #[error("no such bucket")]
    NoSuchBucket,
    /// The key has no current object, and no version at all or none that matters.
    #[error("no such key")]
    NoSuchKey,
    /// The key has no version with that id.
    #[error("no such version")]
    NoSuchVersion,
    /// No version of this bucket can have the id.
    #[error("the version id is not valid")]
    InvalidVersionId,
    /// What was asked for is a delete marker: the key's newest version (`latest` asked for: 404) or the version named
    /// (405).
    #[error("the version is a delete marker")]
    DeleteMarker {
        /// The marker's place.
        seq: Seq,
        /// Its version id.
        id: String,
        /// When it was made, in milliseconds since the Unix epoch; known when the version was named.
        modified_ms: Option<u64>,
        /// True when the newest version was asked for, false when this version was named.
        latest: bool,
    },
    /// The upload was never made, was completed or was aborted.
    #[error("no such upload")]
    NoSuchUpload,
    /// The condition did not hold.
    #[error("the precondition failed")]
    PreconditionFailed,
    /// The bucket's name belongs to another project.
    #[error("the bucket name is taken")]
    BucketTaken,
    /// The bucket holds something.
    #[error("the bucket is not empty")]
    BucketNotEmpty,
    /// The bucket of that name is being deleted; ask again in a moment.
    #[error("the bucket is being deleted")]
    BucketBusy,
    /// A part named by Complete was not committed, or under another tag or checksum.
    #[error("part {0} is missing or differs")]
    InvalidPart(u16),
    /// Complete's parts are not in ascending order.
    #[error("parts are not in ascending order")]
    InvalidPartOrder,
    /// A part other than the last is too small.
    #[error("part {number} has {size} bytes, less than the minimum")]
    EntityTooSmall {
        /// Its number.
        number: u16,
        /// Its length in bytes.
        size: u64,
    },
    /// The body is longer than one request may carry.
    #[error("the body is too large")]
    EntityTooLarge,
    /// The checksum expected at Complete differs from the parts' bytes.
    #[error("the checksum does not match")]
    BadDigest,
    /// The request breaks a rule that no state can cure.
    #[error("the request is invalid: {0}")]
    InvalidRequest(String),
    /// A range reaches beyond the source's end.
    #[error("the range is not within the object")]
    InvalidRange,
    /// The request does not fit the state of the bucket or upload.
    #[error("not allowed in the current state: {0}")]
    InvalidState(String),
    /// The body was shorter or longer than declared; nothing was stored.
    #[error("the body does not match its declared length")]
    IncompleteBody,
    /// The edge refused the body at its end; nothing was stored.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// A tap ended the body; nothing was stored.
    #[error(transparent)]
    Tapped(#[from] Tapped),
    /// The client's body failed; nothing was stored.
    #[error(transparent)]
    Body(#[from] BodyError),
    /// The bucket, or its project, may not hold that much.
    #[error("the quota is exceeded")]
    QuotaExceeded,
    /// Object lock does not allow it.
    #[error(transparent)]
    Lock(LockRefusal),
    /// The object cannot be encrypted or decrypted.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The operator has not mapped the storage class.
    #[error("this cluster does not have the storage class; it has {existing}")]
    UnmappedClass {
        /// The names of the classes that it has.
        existing: String,
    },
    /// The cluster can still return to a release without these features.
    #[error(
        "this feature is available a day after the last node was upgraded, or once an operator runs \
         `halo admin upgrade finish`"
    )]
    NotUpgraded,
    /// A record stands otherwise than expected; its version now, 0 = absent.
    #[error("the record has version {version}")]
    RecordConflict {
        /// Its version now.
        version: u64,
    },
    /// A record of the bucket does not allow the change; nothing was changed.
    #[error("the change conflicts with a bucket record: {why}")]
    RecordRefused {
        /// The first that did not, in the order of the changes.
        name: Vec<u8>,
        /// How it stands.
        why: RecordRefusal,
    },
    /// Memory or a queue is at its limit; come back later. Nothing was done.
    #[error("too many requests are in progress")]
    SlowDown,
    /// No quorum could be reached in time. A change may have happened or not, unless the text says otherwise.
    #[error("not available: {0}")]
    Unavailable(String),
    /// No good copy of some bytes is left; they are listed for the operator.
    #[error("no good copy of the data is left")]
    Lost,
    /// A rule of ours is broken: a bug.
    #[error("internal error: {0}")]
    Internal(String),
}

/// Whose fault it is and whether a repeat helps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Class {
    /// What was asked for is not there.
    Absent,
    /// The request is wrong; a repeat fails again.
    Refused,
    /// Somebody else was first, or the state is another.
    Conflict,
    /// The same request may succeed later.
    Later,
    /// Bytes are lost.
    Lost,
    /// A bug of ours.
    Bug,
}

impl Class {
    /// Its name as a metric's label.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Absent => "absent",
            Self::Refused => "refused",
            Self::Conflict => "conflict",
            Self::Later => "later",
            Self::Lost => "lost",
            Self::Bug => "bug",
        }
    }
}

impl StoreError {
    /// The error for a class that is not among `classes`.
    #[must_use]
    pub fn unmapped_class(classes: &Classes) -> Self {
        let all = std::iter::once(&StorageClass::Standard).chain(classes.keys());
        let existing = all.map(|class| class.name()).collect::<Vec<_>>().join(", ");
        Self::UnmappedClass { existing }
    }

    /// What the caller may do next.
    #[must_use]
    pub fn class(&self) -> Class {
        match self {
            Self::NoSuchBucket
            | Self::NoSuchKey
            | Self::NoSuchVersion
            | Self::DeleteMarker { .. }
            | Self::NoSuchUpload => Class::Absent,
            Self::Key(KeyError::Unavailable(_)) => Class::Later,
            Self::InvalidPart(_)
            | Self::Key(_)
            | Self::UnmappedClass { .. }
            | Self::InvalidPartOrder
            | Self::EntityTooSmall { .. }
            | Self::EntityTooLarge
            | Self::BadDigest
            | Self::InvalidRange
            | Self::InvalidVersionId
            | Self::InvalidRequest(_)
            | Self::IncompleteBody
            | Self::QuotaExceeded
            | Self::Lock(_)
            | Self::NotUpgraded
            | Self::Rejected(_)
            | Self::Tapped(_)
            | Self::Body(_) => Class::Refused,
            Self::PreconditionFailed
            | Self::BucketTaken
            | Self::BucketNotEmpty
            | Self::BucketBusy
            | Self::InvalidState(_)
            | Self::RecordConflict { .. }
            | Self::RecordRefused { .. } => Class::Conflict,
            Self::SlowDown | Self::Unavailable(_) => Class::Later,
            Self::Lost => Class::Lost,
            Self::Internal(_) => Class::Bug,
        }
    }
}

impl From<PlaneError> for StoreError {
    fn from(error: PlaneError) -> Self {
        match error {
            // As where the devices are full: to be sent again once there is room.
            PlaneError::Unavailable { .. } | PlaneError::Full { .. } => Self::Unavailable(error.to_string()),
            PlaneError::Busy { .. } => Self::SlowDown,
        }
    }
}

impl From<Refusal> for StoreError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::PreconditionFailed => Self::PreconditionFailed,
            Refusal::NoSuchKey => Self::NoSuchKey,
            Refusal::NoSuchVersion => Self::NoSuchVersion,
            Refusal::Deleted { marker, null } => Self::DeleteMarker {
                seq: marker,
                id: metadata::foreign::version_text(marker, null),
                modified_ms: None,
                latest: true,
            },
            // Answered to reads of a named version; `Store::object` adds what is known of the marker.
            Refusal::IsDeleteMarker => Self::NoSuchVersion,
            Refusal::NoSuchUpload => Self::NoSuchUpload,
            Refusal::InvalidPart(number) => Self::InvalidPart(number),
            Refusal::InvalidPartOrder => Self::InvalidPartOrder,
            Refusal::EntityTooSmall { number, size } => Self::EntityTooSmall { number, size },
            Refusal::BadDigest => Self::BadDigest,
            Refusal::QuotaExceeded => Self::QuotaExceeded,
            Refusal::Lock(why) => Self::Lock(why),
            Refusal::NoSuchBucket => Self::NoSuchBucket,
            Refusal::BucketNotEmpty => Self::BucketNotEmpty,
            Refusal::BucketTaken => Self::BucketTaken,
            Refusal::BucketBusy => Self::BucketBusy,
            Refusal::InvalidBucketState(why) => Self::InvalidState(why),
            Refusal::RecordConflict { version } => Self::RecordConflict { version },
            Refusal::RecordRefused { name, why } => Self::RecordRefused { name, why },
            // The bytes were collected because the upload took longer than the orphans' grace period, or the ring was
            // retired while the copies could not be placed again in time: sending the request again cures both. A command
            // that was too old may have been done; the next one is not, since the shard's time is known then.
            Refusal::Condemned | Refusal::TooOld | Refusal::RingRetired { .. } => {
                Self::Unavailable(refusal.to_string())
            }
            Refusal::Invalid(why) => Self::Internal(why),
        }
    }
}
