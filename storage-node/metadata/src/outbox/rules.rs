//! A bucket's replication and notification rules.
//!
//! ```text
//! bucket document "replication"  = 01 | postcard(Replication)      since apply version 4
//! bucket document "notification" = 01 | postcard(Notification)
//! ```
#![allow(missing_docs, reason = "most fields have the names of S3's elements")]

use serde::{Deserialize, Serialize};

use super::Destination;
use crate::codec;
use crate::lifecycle::FilterForm;
use crate::model::{Attributes, BucketConfig, ProjectId, VersionRow};

/// A key shard does not know these otherwise, and events may outlive their bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketName {
    pub project: ProjectId,
    pub name: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replication {
    pub bucket: BucketName,
    pub role: String,
    pub rules: Vec<ReplicationRule>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationRule {
    pub id: String,
    pub priority: Option<i32>,
    pub enabled: bool,
    pub form: FilterForm,
    pub prefix: Option<String>,
    pub tags: Attributes,
    pub destination: Destination,
    pub class: Option<crate::class::StorageClass>,
    /// The remote's key for objects with SSE-KMS.
    pub kms_key: Option<String>,
    /// `None` in the first form of S3's document, which always replicates them.
    pub delete_markers: Option<bool>,
    pub existing_objects: Option<bool>,
    /// The elements of `SourceSelectionCriteria` that the client gave. Both are always on.
    pub criteria: Vec<String>,
}

impl Replication {
    pub const DOCUMENT: &str = "replication";
    pub const NEEDS_VERSIONING: &str = "a bucket with a replication configuration must have versioning enabled";

    #[must_use]
    pub fn of(config: &BucketConfig) -> Option<Self> {
        codec::decode_row(config.documents.get(Self::DOCUMENT)?).ok()
    }

    /// The rule by which a version goes to a destination.
    #[must_use]
    pub fn rule_for(&self, destination: &Destination, key: &[u8], row: &VersionRow) -> Option<&ReplicationRule> {
        let tags = row.object().map_or(&[][..], |object| &object.tags);
        let matching = self.rules.iter().filter(|rule| {
            rule.enabled
                && rule.destination == *destination
                && key.starts_with(rule.prefix.as_deref().unwrap_or_default().as_bytes())
                && rule.tags.iter().all(|tag| tags.contains(tag))
        });
        let rule = matching.max_by_key(|rule| rule.priority)?;
        let is_by_lifecycle = || row.extensions().cause() == Some(EventKind::ExpirationMarker);
        (row.object().is_some() || rule.delete_markers != Some(false) && !is_by_lifecycle()).then_some(rule)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    pub bucket: BucketName,
    pub rules: Vec<NotificationRule>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotificationRule {
    pub id: String,
    /// As the client wrote it.
    pub arn: String,
    pub destination: Destination,
    /// Such as `s3:ObjectCreated:*`.
    pub events: Vec<String>,
    pub prefix: Option<String>,
    pub suffix: Option<String>,
    /// The prefix and suffix as AWS reads them.
    pub decoded: Option<[Vec<u8>; 2]>,
    /// Further events are dropped while so many wait.
    pub waiting_max: u64,
}

impl Notification {
    pub const DOCUMENT: &str = "notification";

    #[must_use]
    pub fn of(config: &BucketConfig) -> Option<Self> {
        codec::decode_row(config.documents.get(Self::DOCUMENT)?).ok()
    }
}

impl NotificationRule {
    pub(crate) fn matches(&self, kind: EventKind, key: &[u8]) -> bool {
        let fits = |[prefix, suffix]: [&[u8]; 2]| key.starts_with(prefix) && key.ends_with(suffix);
        let written = [&self.prefix, &self.suffix].map(|part| part.as_deref().unwrap_or_default().as_bytes());
        self.events.iter().any(|pattern| kind.matches(pattern))
            && (fits(written)
                || self
                    .decoded
                    .as_ref()
                    .is_some_and(|[prefix, suffix]| fits([prefix, suffix])))
    }
}

macro_rules! event_kinds {
    ($($kind:ident $name:literal)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum EventKind {
            $($kind,)*
        }

        impl EventKind {
            pub const ALL: &[Self] = &[$(Self::$kind,)*];

            /// AWS's name, without `s3:`.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }
        }
    };
}

event_kinds! {
    Put "ObjectCreated:Put"
    Post "ObjectCreated:Post"
    Copy "ObjectCreated:Copy"
    Complete "ObjectCreated:CompleteMultipartUpload"
    Delete "ObjectRemoved:Delete"
    DeleteMarker "ObjectRemoved:DeleteMarkerCreated"
    PutTags "ObjectTagging:Put"
    DeleteTags "ObjectTagging:Delete"
    Expiration "LifecycleExpiration:Delete"
    ExpirationMarker "LifecycleExpiration:DeleteMarkerCreated"
    Transition "LifecycleTransition"
}

impl EventKind {
    /// Whether a rule's `Event` covers it.
    #[must_use]
    pub fn matches(self, pattern: &str) -> bool {
        let pattern = pattern.strip_prefix("s3:").unwrap_or_default();
        match (pattern.strip_suffix(":*"), self.name().split_once(':')) {
            (Some(wanted), Some((group, _))) => wanted == group,
            _ => pattern == self.name(),
        }
    }
}
