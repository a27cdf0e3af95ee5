//! Stores the access settings of buckets and objects, which proxies encode and enforce.

use bytes::Bytes;
use ids::ShardId;
use metadata::access::TABLE;
use metadata::command::{Command, RecordCondition};
use metadata::model::{Key, ObjectRow, Record};

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::Store;

impl Store {
    /// The bucket's access record, by a linearizable read.
    ///
    /// # Errors
    /// As [`Self::record`].
    pub async fn bucket_access(&self, cx: &RequestContext, bucket: &Bucket) -> Result<Option<Record>, StoreError> {
        self.record(cx, TABLE, &bucket.info.id.0.to_string()).await
    }

    /// The bucket's access record from this process's copy, which has every settled change.
    ///
    /// # Errors
    /// As [`Self::recent_record`].
    pub async fn recent_bucket_access(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
    ) -> Result<Option<Record>, StoreError> {
        self.recent_record(cx, TABLE, &bucket.info.id.0.to_string()).await
    }

    /// Writes or removes the bucket's access record. Proxies of release 0.2 refuse a bucket that has one.
    ///
    /// # Errors
    /// [`StoreError::RecordConflict`]; [`StoreError::NotUpgraded`]; [`StoreError::InvalidState`] above a size limit.
    pub async fn set_bucket_access(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        expect: RecordCondition,
        value: Option<Bytes>,
    ) -> Result<(), StoreError> {
        self.check_upgraded(cx, ShardId::SYSTEM).await?;
        let id = bucket.info.id;
        let command = Command::SetBucketAccess { id, expect, value };
        self.propose(cx, ShardId::SYSTEM, command).await.map(drop)
    }

    /// Replaces the owner and ACL of the version `row`, and keeps its modification time.
    ///
    /// # Errors
    /// [`StoreError::PreconditionFailed`] if the version or its ACL has changed since `row` was read.
    pub async fn set_object_access(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        key: Key,
        row: &ObjectRow,
        access: Option<Bytes>,
    ) -> Result<(), StoreError> {
        self.check_upgraded(cx, bucket.info.shard).await?;
        let command = Command::SetObjectAccess {
            bucket: bucket.info.id,
            key,
            version: row.selector(),
            seq: row.seq,
            expect: row.extensions.access().cloned(),
            access,
        };
        match self.change(cx, bucket, command).await {
            Err(StoreError::NoSuchVersion) => Err(StoreError::PreconditionFailed),
            other => other.map(drop),
        }
    }
}
