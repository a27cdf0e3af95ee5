//! Storage classes, and the queue of versions that lifecycle rules move to another class.
//!
//! A lifecycle pass only marks a version and queues it. A worker claims it for a limited time, copies its streams one by one to
//! the class's policy, and swaps each copy in. The version shows its new class when all streams are swapped. If the worker
//! dies, the entry is claimed again, and the streams already swapped stay where they are.
//!
//! ```text
//! Meta 'u' | bucket             = postcard(ClassTotals)           for buckets with versions outside STANDARD
//! Meta 'm' | due_ms | number    = postcard(VersionName)           the queue
//! Meta 'n'                      = postcard(u64)                   its length; all since apply version 3
//! ```

use std::collections::BTreeMap;

use ids::{BucketId, MultipartId, PolicyId, Seq, WriteId};
use serde::{Deserialize, Serialize};

use crate::model::{Body, Key, Stored, Totals};

/// The most versions that one command claims.
pub const CLAIMS_MAX: usize = 32;

/// AWS's general-purpose classes. Lifecycle rules move objects only to a later one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants have AWS's names")]
pub enum StorageClass {
    #[default]
    Standard,
    ReducedRedundancy,
    StandardIa,
    IntelligentTiering,
    OnezoneIa,
    GlacierIr,
    Glacier,
    DeepArchive,
}

impl StorageClass {
    /// All of them, in their order.
    pub const ALL: [Self; 8] = [
        Self::Standard,
        Self::ReducedRedundancy,
        Self::StandardIa,
        Self::IntelligentTiering,
        Self::OnezoneIa,
        Self::GlacierIr,
        Self::Glacier,
        Self::DeepArchive,
    ];

    /// Its name in the S3 API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Standard => "STANDARD",
            Self::ReducedRedundancy => "REDUCED_REDUNDANCY",
            Self::StandardIa => "STANDARD_IA",
            Self::IntelligentTiering => "INTELLIGENT_TIERING",
            Self::OnezoneIa => "ONEZONE_IA",
            Self::GlacierIr => "GLACIER_IR",
            Self::Glacier => "GLACIER",
            Self::DeepArchive => "DEEP_ARCHIVE",
        }
    }

    /// The class of that name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|class| class.name() == name)
    }
}

/// The operator's setting for a class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassSetting {
    /// The policy that stores new objects of the class.
    pub policy: PolicyId,
    /// Rules without a size filter do not move smaller objects into the class.
    pub transition_bytes_min: u64,
}

impl ClassSetting {
    /// AWS's value of `transition_bytes_min`.
    pub const TRANSITION_BYTES_MIN: u64 = 128 << 10;
}

/// The mapped classes. STANDARD is not among them: it is each bucket's own policy.
pub type Classes = BTreeMap<StorageClass, ClassSetting>;

/// A class, with the policy that it was mapped to when a version entered it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tier {
    /// The class.
    pub class: StorageClass,
    /// The policy.
    pub policy: PolicyId,
}

/// Totals of a bucket by tier.
pub type ClassTotals = BTreeMap<Tier, Totals>;

/// One version, current or not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionName {
    /// Its bucket.
    pub bucket: BucketId,
    /// Its key.
    pub key: Key,
    /// Its place among the key's versions.
    pub seq: Seq,
}

/// The position of an entry in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuePosition {
    /// The shard time from which it can be claimed.
    pub(crate) due_ms: u64,
    pub(crate) number: Seq,
}

/// A version that one worker may move until its claim expires.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// Its entry.
    pub position: QueuePosition,
    /// The version.
    pub version: VersionName,
    /// Its data.
    pub body: Body,
    /// The policy that is to store it.
    pub policy: PolicyId,
}

/// A command of a worker that moves versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum MoveStep {
    /// Claims the entries that are due, for `claim_ms`.
    Claim { claim_ms: u64 },
    /// Replaces the stream `from` of the version, or of one of its parts, with a copy. If other versions share the parts, the
    /// version first gets a list of its own, under the id `unused`.
    Swap {
        version: VersionName,
        part: u16,
        from: WriteId,
        stored: Stored,
        unused: MultipartId,
    },
    /// Gives the version its new class, if all its streams have moved.
    Finish { position: QueuePosition },
}
