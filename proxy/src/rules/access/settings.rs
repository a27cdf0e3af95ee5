//! The stored form of a bucket's access settings.
//!
//! ```text
//! access record = version (1 byte: 1) | JSON {policy, bindings, block, ownership, ownership_removed, acl, website,
//!                                             foreign_versions, replica_keys}
//!
//! document "public-access-block" = JSON {block_acls, ignore_acls, block_policy, restrict_buckets}
//! ```
//! Releases 0.1 and 0.2 keep the block in the document, which counts while the bucket has no record. An unknown key makes a record
//! unreadable, because it might restrict access.

use std::collections::BTreeMap;

use access_policy::{Acl, Bindings, Ownership, PublicAccessBlock};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use store::{BucketConfig, StoreError};

use crate::rules::website::Website;

const VERSION: u8 = 1;
pub(super) const BLOCK_DOCUMENT: &str = "public-access-block";

/// A bucket's access settings. A bucket with the default has no record.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AccessSettings {
    /// The policy's text, as it was set.
    pub policy: Option<String>,
    /// The ids that the policy's users and roles had when it was set.
    pub bindings: Bindings,
    /// The public access block.
    pub block: Option<PublicAccessBlock>,
    /// `None` means BucketOwnerEnforced.
    pub ownership: Option<Ownership>,
    /// Whether the owner has deleted the ownership controls.
    pub ownership_removed: bool,
    /// `None` means private.
    pub acl: Option<Acl>,
    /// The website configuration.
    pub website: Option<Website>,
    /// Set for ever by an import or by replication. Proxies of release 0.3 would show wrong version ids, and refuse the bucket.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub foreign_versions: bool,
    /// The access keys that the operator allows to write replicas, each with its [holder](iam::Principal::holder), because
    /// somebody else can get a deleted key's id.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub replica_keys: BTreeMap<String, String>,
}

impl AccessSettings {
    pub(super) fn only(block: Option<PublicAccessBlock>) -> Self {
        Self {
            block,
            ..Self::default()
        }
    }

    /// Drops values without effect, so that they do not keep a record alive.
    pub(super) fn normalize(&mut self) {
        self.ownership = self.ownership.filter(|ownership| ownership.acls_enabled());
        if self.policy.is_none() {
            self.bindings.clear();
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = vec![VERSION];
        serde_json::to_writer(&mut bytes, self).expect("settings have only string keys");
        bytes.into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, StoreError> {
        match bytes.split_first() {
            Some((&VERSION, json)) => serde_json::from_slice(json).map_err(unreadable),
            _ => Err(unreadable("a newer release wrote them; upgrade this proxy")),
        }
    }
}

/// The operator's settings for new buckets and containers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NewBuckets {
    /// Whether they get a public access block with all four settings on.
    pub block_public_access: bool,
    /// Their object ownership, unless the request names one.
    pub object_ownership: Ownership,
}

impl NewBuckets {
    /// A new bucket's settings.
    #[must_use]
    pub fn settings(&self) -> AccessSettings {
        let mut settings = AccessSettings::only(self.block_public_access.then_some(PublicAccessBlock::ALL));
        settings.ownership = Some(self.object_ownership);
        settings.normalize();
        settings
    }
}

#[derive(Serialize, Deserialize)]
struct BlockDocument {
    block_acls: bool,
    ignore_acls: bool,
    block_policy: bool,
    restrict_buckets: bool,
}

/// The block of a bucket that has no record.
pub(super) fn stored_block(config: &BucketConfig) -> Result<Option<PublicAccessBlock>, StoreError> {
    let Some(document) = config.documents.get(BLOCK_DOCUMENT) else {
        return Ok(None);
    };
    let stored: BlockDocument = serde_json::from_slice(document).map_err(unreadable)?;
    Ok(Some(PublicAccessBlock {
        block_public_acls: stored.block_acls,
        ignore_public_acls: stored.ignore_acls,
        block_public_policy: stored.block_policy,
        restrict_public_buckets: stored.restrict_buckets,
    }))
}

pub(super) fn block_document(block: PublicAccessBlock) -> Bytes {
    let stored = BlockDocument {
        block_acls: block.block_public_acls,
        ignore_acls: block.ignore_public_acls,
        block_policy: block.block_public_policy,
        restrict_buckets: block.restrict_public_buckets,
    };
    serde_json::to_vec(&stored).expect("booleans are JSON").into()
}

pub(super) fn unreadable(why: impl std::fmt::Display) -> StoreError {
    StoreError::Internal(format!("the bucket's access settings cannot be read: {why}"))
}
