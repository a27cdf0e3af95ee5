//! Lifecycle: a bucket's rules, and the daily pass that applies them.
//!
//! A worker asks the shard for a page of expired versions ([`Query::Expired`](crate::query::Query::Expired)) and sends them back
//! as one command ([`Command::Expire`](crate::command::Command::Expire)). The command evaluates each again with the rules, tags
//! and locks of that moment, and saves the position of the pass in the same entry. Of two workers, only the first one's command
//! is accepted, so they need no lease.
//!
//! ```text
//! bucket document "lifecycle" = 01 | postcard(Rules)
//! Meta 'l' | bucket           = postcard(Pass)          for each bucket with rules; since apply version 3
//! ```

pub(crate) mod expired;
mod rules;
pub(crate) mod scan;

use ids::{BucketId, MultipartId, Seq};
use serde::{Deserialize, Serialize};

pub use self::rules::{Action, FilterForm, Predicate, Rule, Rules, Version};
use crate::class::Tier;
use crate::clock_guard::ClockGuard;
use crate::model::Key;

/// The rows that one page examines, and so the most candidates of one command.
pub const PAGE_ROWS: usize = 256;

/// The kind and identity of something that can expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// The current version. In a versioned bucket it gets a delete marker.
    Current(Seq),
    /// An older version or delete marker.
    Noncurrent {
        /// The version.
        seq: Seq,
        /// A newer one, whose date shows since when this one is noncurrent at the latest.
        newer: Seq,
    },
    /// A delete marker that is its key's only version.
    LoneMarker(Seq),
    /// An unfinished multipart upload.
    Upload(MultipartId),
}

/// A target with its key.
pub type Candidate = (Key, Target);

/// A candidate that the rules expire, or move to another storage class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expired {
    /// Its key.
    pub key: Key,
    /// Its kind and identity.
    pub target: Target,
    /// Whether its version id is `null`.
    pub null: bool,
    /// Its size in bytes; 0 for markers and uploads.
    pub size: u64,
    /// The id of the rule.
    pub rule: String,
    /// `None` if it is deleted.
    pub moves_to: Option<Tier>,
}

/// One page of a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiredPage {
    /// It may be empty although the pass goes on.
    pub expired: Vec<Expired>,
    /// `None` after the last page.
    pub next: Option<Cursor>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Phase {
    #[default]
    Current,
    Versions,
    Uploads,
}

/// The position of a pass; the default is its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    phase: Phase,
    /// The name of the next row.
    from: Vec<u8>,
    /// The last version that the pass has kept.
    kept: Option<(Key, Seq)>,
}

/// The state of a bucket's latest pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    /// Changes with every page and every change of the rules.
    pub step: Seq,
    /// When the pass began, or the rules were set.
    pub begun_ms: u64,
    /// `None` once it is finished.
    pub cursor: Option<Cursor>,
}

impl Pass {
    /// Since when the bucket has been waiting for a pass to finish. Objects expire at midnight UTC, so one pass a day finds all.
    #[must_use]
    pub fn due_since_ms(&self, now_ms: u64, day_ms: u64) -> Option<u64> {
        match self.cursor {
            Some(_) => Some(self.begun_ms),
            None => Some(rules::midnight_after(self.begun_ms, 0, day_ms)).filter(|due_ms| *due_ms <= now_ms),
        }
    }
}

/// A shard's clock guard, and a page of its buckets with rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Passes {
    /// The shard time.
    pub time_ms: u64,
    /// Its guard.
    pub guard: ClockGuard,
    /// The number of versions that are queued for another storage class.
    pub moves: u64,
    /// By id.
    pub buckets: Vec<(BucketId, Pass)>,
    /// Whether another page may follow.
    pub more: bool,
}
