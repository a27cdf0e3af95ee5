//! Object lock: the commands for it, and the check that a shard can read them. The shard makes every decision (LOCK-1).

use std::collections::BTreeMap;
use std::time::Duration;

use ids::ShardId;
use metadata::LOCK_AND_LIFECYCLE_SINCE;
use metadata::codec::encode_row;
use metadata::command::Command;
use metadata::extensions::Extensions;
use metadata::lock::{BucketLock, LockChange, LockRefusal};
use metadata::model::{Key, VersionSelector};
use metadata::query::{Found, Query};
use parking_lot::Mutex;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::{Store, unexpected};

/// A new cluster raises its shards' apply version in its first seconds, so a setting is refused only after these checks.
const UPGRADE_CHECKS: usize = 12;
const UPGRADE_PAUSE: Duration = Duration::from_millis(250);

/// The apply version that each shard is known to have at least.
pub(crate) type UpgradedShards = Mutex<BTreeMap<ShardId, u32>>;

impl Store {
    /// Whether all replicas of a shard can decode the commands of object lock and lifecycle. None may be sent before.
    ///
    /// # Errors
    /// When the shard is not available.
    pub async fn is_upgraded(&self, cx: &RequestContext, shard: ShardId) -> Result<bool, StoreError> {
        self.applies(cx, shard, LOCK_AND_LIFECYCLE_SINCE).await
    }

    /// Whether all replicas of a shard can decode [`Condition::Owned`](crate::Condition::Owned). It may not be sent before.
    ///
    /// # Errors
    /// When the shard is not available.
    pub async fn compares_owners(&self, cx: &RequestContext, shard: ShardId) -> Result<bool, StoreError> {
        Box::pin(self.applies(cx, shard, metadata::RELEASE_0_4_SINCE)).await
    }

    pub(crate) async fn applies(&self, cx: &RequestContext, shard: ShardId, needed: u32) -> Result<bool, StoreError> {
        if self.inner.upgraded.lock().get(&shard) >= Some(&needed) {
            return Ok(true);
        }
        let Found::ApplyVersion(version) = self.query(cx, shard, Query::ApplyVersion).await? else {
            return Err(unexpected("ApplyVersion"));
        };
        self.inner.upgraded.lock().insert(shard, version);
        Ok(version >= needed)
    }

    /// Checks that a shard supports object lock and lifecycle rules.
    ///
    /// # Errors
    /// [`StoreError::NotUpgraded`].
    pub async fn check_upgraded(&self, cx: &RequestContext, shard: ShardId) -> Result<(), StoreError> {
        self.check_applies(cx, shard, LOCK_AND_LIFECYCLE_SINCE).await
    }

    pub(crate) async fn check_applies(
        &self,
        cx: &RequestContext,
        shard: ShardId,
        needed: u32,
    ) -> Result<(), StoreError> {
        for _ in 0..UPGRADE_CHECKS {
            if self.applies(cx, shard, needed).await? {
                return Ok(());
            }
            tokio::time::sleep(UPGRADE_PAUSE).await;
        }
        Err(StoreError::NotUpgraded)
    }

    /// Refuses a write with a lock that the bucket's shard could not decode. No bucket of such a shard has object lock.
    pub(crate) async fn check_extensions(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        extensions: &Extensions,
    ) -> Result<(), StoreError> {
        if extensions.is_empty() || Box::pin(self.is_upgraded(cx, bucket.info.shard)).await? {
            return Ok(());
        }
        Err(StoreError::Lock(LockRefusal::NotEnabled))
    }

    /// The bucket's setting; `None` without object lock.
    ///
    /// # Errors
    /// As [`Self::bucket_state`].
    pub async fn bucket_lock(&self, cx: &RequestContext, bucket: &Bucket) -> Result<Option<BucketLock>, StoreError> {
        Ok(BucketLock::of(&self.bucket_state(cx, bucket).await?.0))
    }

    /// Turns object lock on, or changes the default retention.
    ///
    /// # Errors
    /// [`StoreError::InvalidState`] unless versioning is enabled; [`StoreError::NotUpgraded`].
    pub async fn set_bucket_lock(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        lock: BucketLock,
    ) -> Result<(), StoreError> {
        self.check_upgraded(cx, bucket.info.shard).await?;
        self.set_document(cx, bucket, BucketLock::DOCUMENT, Some(encode_row(&lock)))
            .await
    }

    /// Turns versioning and object lock on. A repeat changes nothing, so it keeps a default that was set meanwhile.
    ///
    /// # Errors
    /// [`StoreError::NotUpgraded`].
    pub async fn enable_lock(&self, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
        self.check_upgraded(cx, bucket.info.shard).await?;
        self.set_versioning(cx, bucket, metadata::model::Versioning::Enabled)
            .await?;
        let document = Some(encode_row(&BucketLock::default()));
        match self
            .swap_document(cx, bucket, BucketLock::DOCUMENT, None, document)
            .await
        {
            Err(StoreError::PreconditionFailed) => Ok(()),
            other => other,
        }
    }

    /// Changes a version's retention or legal hold.
    ///
    /// # Errors
    /// [`StoreError::Lock`], and those of [`Self::object`].
    pub async fn change_lock(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        version: VersionSelector,
        change: LockChange,
    ) -> Result<(), StoreError> {
        if !self.is_upgraded(cx, bucket.info.shard).await? {
            return Err(StoreError::Lock(LockRefusal::NotEnabled));
        }
        let command = Command::ChangeLock {
            bucket: bucket.info.id,
            key: key.clone(),
            version,
            change,
            bypass_governance: cx.bypass_governance,
            clock_ms: self.inner.clock.now_ms(),
        };
        match self.change(cx, bucket, command).await.inspect_err(count_refusal) {
            // A read says whether the version is a delete marker.
            Err(StoreError::NoSuchVersion) => self
                .object(cx, bucket, &key, version)
                .await
                .and(Err(StoreError::NoSuchVersion)),
            other => other.map(drop),
        }
    }

    /// Lets retention and lifecycle rules follow the clocks again after a jump or an outage.
    ///
    /// # Errors
    /// When a shard is not available; it may be repeated.
    pub async fn accept_clock(&self, cx: &RequestContext) -> Result<(), StoreError> {
        for shard in (1..=self.inner.planes.metadata.key_shards()).map(ShardId) {
            if self.is_upgraded(cx, shard).await? {
                let clock_ms = self.inner.clock.now_ms();
                self.propose(cx, shard, Command::AcceptClock { clock_ms }).await?;
            }
        }
        Ok(())
    }
}

pub(crate) fn count_refusal(error: &StoreError) {
    if *error == StoreError::Lock(LockRefusal::Protected) {
        metrics::counter!(crate::metrics::LOCK_REFUSALS).increment(1);
    }
}
