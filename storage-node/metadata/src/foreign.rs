//! Versions that were first written in another store: imported ones and replicas. `docs/design/transfer.md` has the reasons.
//!
//! ```text
//! bucket document "dated-versions" = 01 | postcard(u32), a random salt      never removed; since apply version 4
//! bucket document "import"         = 01 | postcard(u64), the only run that may write
//!
//! seq in such a bucket = milliseconds (42 bits) | the shard's counter plus the salt (22 bits)
//! ```
//! A replica keeps its `seq`, so all sites show the same ids in the same order.

use ids::{BucketId, Seq};
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::extensions::Extensions;
use crate::lock::ObjectLock;
use crate::model::{Attributes, ETag, Key, MarkerRow, ObjectRow, VersionRow, VersionSelector};

/// The document of a bucket whose versions are ordered by time.
pub const DATED_DOCUMENT: &str = "dated-versions";
/// The document of a bucket whose import is not finished. Its lifecycle rules are not applied.
pub const IMPORT_DOCUMENT: &str = "import";
/// The low bits of a dated `seq`.
pub const COUNTER_BITS: u32 = 22;

/// The reasons in [`Refusal::InvalidBucketState`](crate::reply::Refusal::InvalidBucketState) that callers tell apart.
pub const CONFLICT: &str =
    "the key has a version that was written independently, and that this one would replace or hide";
/// See [`CONFLICT`].
pub const SUPERSEDED: &str = "the import was finished or paused, or another process continues it";
/// See [`CONFLICT`].
pub const AHEAD: &str = "the version is dated more than a day in the future; check the clocks of both sites";

/// The first `seq` of a millisecond.
#[must_use]
pub fn seq_at(ms: u64) -> Seq {
    Seq(ms.min(u64::MAX >> COUNTER_BITS) << COUNTER_BITS)
}

/// Whether another store's version id can be kept. Shorter text is refused without asking a shard.
#[must_use]
pub fn is_version_id(text: &str) -> bool {
    (12..=256).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"+-./:=_~".contains(&byte))
}

/// Stands for a version id of any length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdDigest(pub(crate) [u8; 16]);

impl IdDigest {
    pub(crate) fn of(id: &str) -> Self {
        Self(Md5::digest(id).into())
    }
}

/// The id of a version that has none from another store.
#[must_use]
pub fn version_text(seq: Seq, null: bool) -> String {
    if null {
        "null".to_owned()
    } else {
        format!("{:016x}", seq.0)
    }
}

impl VersionSelector {
    /// The version that a client names; `None` if the text is no version id.
    #[must_use]
    pub fn parse(id: &str) -> Option<Self> {
        match u64::from_str_radix(id, 16).map(Seq) {
            Ok(seq) if version_text(seq, false) == id => Some(Self::Id(seq)),
            _ if id == "null" => Some(Self::Null),
            _ => is_version_id(id).then(|| Self::Foreign(IdDigest::of(id))),
        }
    }

    fn of(seq: Seq, null: bool, id: Option<&str>) -> Self {
        match id {
            _ if null => Self::Null,
            Some(id) => Self::Foreign(IdDigest::of(id)),
            None => Self::Id(seq),
        }
    }
}

/// Who brought a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// An import, which may replace and remove it.
    Import {
        /// See [`IMPORT_DOCUMENT`].
        run: u64,
        /// A hash of the date, size and ETag that the source listed.
        content: u64,
        /// A hash of the tags and metadata that the source listed, if it lists them.
        details: u64,
    },
    /// Another cluster.
    Replica,
}

/// When each changeable part of a version was last changed, as a dated `seq`. The later change wins on every site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are named after the parts")]
pub struct Stamps {
    pub tags: u64,
    pub retention: u64,
    pub legal_hold: u64,
    pub metadata: u64,
}

/// What a version keeps from the store in which it was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Foreign {
    /// Its place among the key's versions.
    pub seq: Seq,
    /// Whether it is the null version.
    pub null: bool,
    /// Its id, unless that follows from `seq` and `null`.
    pub id: Option<String>,
    /// Its date.
    pub modified_ms: u64,
    /// `None` for a delete marker, and for an object that gets the ETag of its data.
    pub etag: Option<ETag>,
    /// Who brings it.
    pub origin: Origin,
    /// Its changes so far.
    pub stamps: Stamps,
}

impl Foreign {
    /// How a request names it.
    #[must_use]
    pub fn selector(&self) -> VersionSelector {
        VersionSelector::of(self.seq, self.null, self.id.as_deref())
    }

    pub(crate) fn added_to(&self, extensions: Extensions) -> Extensions {
        extensions
            .with_version_id(self.id.as_deref())
            .with_origin(self.origin)
            .with_stamps(self.stamps)
    }
}

/// What can change in a version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "as in `ObjectRow`")]
pub struct Details {
    pub attributes: Attributes,
    pub user: Attributes,
    pub tags: Attributes,
    pub lock: ObjectLock,
}

/// Gives a version the details that it has in the other store. A retention in compliance mode is never shortened (LOCK-1).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "as in `Command`")]
pub struct UpdateForeign {
    pub bucket: BucketId,
    pub key: Key,
    pub version: Foreign,
    pub details: Details,
    pub bypass_governance: bool,
    pub clock_ms: u64,
}

macro_rules! version_names {
    ($($row:ty),*) => {$(
        impl $row {
            /// Its id as clients see it.
            #[must_use]
            pub fn version_id(&self) -> String {
                self.extensions.version_id().unwrap_or_else(|| version_text(self.seq, self.null))
            }

            /// How a request names it.
            #[must_use]
            pub fn selector(&self) -> VersionSelector {
                VersionSelector::of(self.seq, self.null, self.extensions.version_id().as_deref())
            }
        }
    )*};
}
version_names!(ObjectRow, MarkerRow);

impl VersionRow {
    /// Its id as clients see it.
    #[must_use]
    pub fn version_id(&self) -> String {
        self.extensions()
            .version_id()
            .unwrap_or_else(|| version_text(self.seq(), self.is_null()))
    }

    /// How a request names it.
    #[must_use]
    pub fn selector(&self) -> VersionSelector {
        VersionSelector::of(self.seq(), self.is_null(), self.extensions().version_id().as_deref())
    }

    /// What its replica keeps.
    #[must_use]
    pub fn as_replica(&self) -> Foreign {
        Foreign {
            seq: self.seq(),
            null: self.is_null(),
            id: self.extensions().version_id(),
            modified_ms: self.modified_ms(),
            etag: self.object().map(|object| object.etag),
            origin: Origin::Replica,
            stamps: self.extensions().stamps(),
        }
    }
}

impl ObjectRow {
    /// What can change in it.
    #[must_use]
    pub fn details(&self) -> Details {
        Details {
            attributes: self.attributes.clone(),
            user: self.user.clone(),
            tags: self.tags.clone(),
            lock: self.extensions.lock(),
        }
    }
}
