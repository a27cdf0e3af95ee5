//! Reads, caches and changes the access records of buckets.
//!
//! Every request reads the record from the process's copy of the system shard. The cache only saves parsing: an entry is used if
//! its bytes equal the record's, so it is never stale, not even after a metadata restore has reused record versions.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;

use access_policy::PublicAccessBlock;
use bytes::Bytes;
use ledger::retry_from;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use store::{Bucket, BucketConfig, BucketId, RecordCondition, RequestContext, ShardId, Store, StoreError};

use super::BucketAccess;
use super::settings::{AccessSettings, BLOCK_DOCUMENT, block_document, stored_block};

/// The stored size of the cached records. Parsed, they take several times as much.
const CACHE_BYTES: u64 = 8 << 20;
/// The expected number of entries. A small one keeps the cache's shards larger than any record.
const CACHE_ENTRIES: usize = 256;

type Entry = (Bytes, Arc<BucketAccess>);

#[derive(Clone)]
struct StoredSize;

impl Weighter<BucketId, Entry> for StoredSize {
    fn weight(&self, _: &BucketId, (stored, _): &Entry) -> u64 {
        stored.len() as u64
    }
}

/// The access settings of all buckets. Cheap to clone.
#[derive(Clone)]
pub struct AccessRecords {
    store: Store,
    parsed: Arc<Cache<BucketId, Entry, StoredSize>>,
    default: Arc<BucketAccess>,
}

impl AccessRecords {
    /// Starts with an empty cache.
    #[must_use]
    pub fn new(store: Store) -> Self {
        Self {
            store,
            parsed: Arc::new(Cache::with_weighter(CACHE_ENTRIES, CACHE_BYTES, StoredSize)),
            default: Arc::default(),
        }
    }

    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// The settings for a decision, from memory. They lack a block of release 0.2 that is the bucket's only setting: without a
    /// policy or ACL, it has no effect on S3.
    ///
    /// # Errors
    /// If they cannot be read; the request must be refused.
    pub async fn get(&self, cx: &RequestContext, bucket: &Bucket) -> Result<Arc<BucketAccess>, StoreError> {
        let Some(record) = self.store.recent_bucket_access(cx, bucket).await? else {
            return Ok(Arc::clone(&self.default));
        };
        if let Some((stored, access)) = self.parsed.get(&bucket.info.id)
            && stored == record.value
        {
            return Ok(access);
        }
        let access = Arc::new(BucketAccess::parse(AccessSettings::decode(&record.value)?)?);
        self.parsed.insert(bucket.info.id, (record.value, Arc::clone(&access)));
        Ok(access)
    }

    /// The block for a decision, wherever it is stored.
    pub(crate) async fn block(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        config: &BucketConfig,
    ) -> Result<PublicAccessBlock, StoreError> {
        let access = self.get(cx, bucket).await?;
        match Arc::ptr_eq(&access, &self.default) {
            true => Ok(stored_block(config)?.unwrap_or_default()),
            false => Ok(access.block()),
        }
    }

    /// All settings, by linearizable reads.
    ///
    /// # Errors
    /// If they cannot be read.
    pub async fn read(&self, cx: &RequestContext, bucket: &Bucket) -> Result<AccessSettings, StoreError> {
        Ok(self.load(cx, bucket).await?.0)
    }

    /// As [`Self::read`], with the policy parsed.
    ///
    /// # Errors
    /// If they cannot be read.
    pub async fn current(&self, cx: &RequestContext, bucket: &Bucket) -> Result<Arc<BucketAccess>, StoreError> {
        BucketAccess::parse(self.read(cx, bucket).await?).map(Arc::new)
    }

    /// Changes the settings, and returns when every process obeys the change. `edit` may be called several times.
    ///
    /// # Errors
    /// Those of [`Store::set_bucket_access`]. The inner error is that of `edit`.
    pub async fn change<E>(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        mut edit: impl FnMut(&mut AccessSettings) -> Result<(), E> + Send,
    ) -> Result<Result<(), E>, StoreError> {
        retry_from(
            (&mut edit, false),
            || StoreError::SlowDown,
            |(edit, wrote_document)| async move {
                let is_upgraded = self.store.is_upgraded(cx, ShardId::SYSTEM).await?;
                let (old, expect) = self.load(cx, bucket).await?;
                let mut new = old.clone();
                if let Err(refusal) = edit(&mut new) {
                    return Ok(Break(Err(refusal)));
                }
                new.normalize();
                if !is_upgraded && new != AccessSettings::only(new.block) {
                    self.store.check_upgraded(cx, ShardId::SYSTEM).await?;
                    return Ok(Continue((edit, wrote_document)));
                }
                if !is_upgraded && new != old {
                    let document = new.block.map(block_document);
                    self.store.set_document(cx, bucket, BLOCK_DOCUMENT, document).await?;
                    // If the upgrade finished meanwhile, another request may be copying the previous document into a record.
                    return Ok(Continue((edit, true)));
                }
                if is_upgraded && (new != old || wrote_document) {
                    match self.write(cx, bucket, expect, &new).await {
                        Err(StoreError::RecordConflict { .. }) => return Ok(Continue((edit, wrote_document))),
                        written => written?,
                    }
                }
                // Also without a write: an equal change by another request may not have settled yet.
                self.store.settle_records().await;
                Ok(Break(Ok(())))
            },
        )
        .await
    }

    /// Prepares a bucket for an import or for replication in either direction.
    ///
    /// # Errors
    /// [`StoreError::NotUpgraded`].
    pub async fn allow_foreign_versions(&self, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
        self.store.date_versions(cx, bucket).await?;
        let edit = |settings: &mut AccessSettings| {
            settings.foreign_versions = true;
            Ok(())
        };
        self.change(cx, bucket, edit).await?
    }

    async fn load(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
    ) -> Result<(AccessSettings, RecordCondition), StoreError> {
        if let Some(record) = self.store.bucket_access(cx, bucket).await? {
            return Ok((
                AccessSettings::decode(&record.value)?,
                RecordCondition::Version(record.version),
            ));
        }
        let (config, _) = self.store.bucket_state(cx, bucket).await?;
        Ok((AccessSettings::only(stored_block(&config)?), RecordCondition::Absent))
    }

    async fn write(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        expect: RecordCondition,
        new: &AccessSettings,
    ) -> Result<(), StoreError> {
        let value = (*new != AccessSettings::default()).then(|| new.encode());
        if value.is_none() {
            // Without a record, the document would count again.
            self.store.set_document(cx, bucket, BLOCK_DOCUMENT, None).await?;
        }
        self.store.set_bucket_access(cx, bucket, expect, value).await
    }
}
