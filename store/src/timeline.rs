//! Detects whether a bucket's metadata was rolled back to an earlier state.

use bytes::Bytes;
use client::TimelineSwitch;
use metadata::FENCE_PREFIX;
use metadata::command::{RecordChange, RecordCondition};

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::{Store, unexpected};

impl Store {
    /// A number that changes whenever the bucket's shard is restored or recovered; 0 until then. Only equality has a meaning.
    ///
    /// # Errors
    /// When the shard is not available.
    pub async fn timeline(&self, cx: &RequestContext, bucket: &Bucket) -> Result<u64, StoreError> {
        let found = self
            .ask_bucket(cx, bucket, TimelineSwitch::query(bucket.info.shard))
            .await?;
        let mark = TimelineSwitch::of_answer(Ok(found)).map_err(|_| unexpected("BucketRecord"))?;
        Ok(mark.map_or(0, |mark| (mark.id as u64).max(1)))
    }

    /// A check that passes until the bucket's shard is restored or recovered. A change that contains it cannot be applied to an
    /// earlier state, however late it arrives. Its record is created on first use.
    ///
    /// # Errors
    /// When the shard is not available.
    pub async fn timeline_fence(&self, cx: &RequestContext, bucket: &Bucket) -> Result<RecordChange, StoreError> {
        let (mut found, _) = self.bucket_records(cx, bucket, FENCE_PREFIX, None, 1).await?;
        let (name, version) = if let Some((name, record)) = found.pop() {
            (name, record.version)
        } else {
            let name = [FENCE_PREFIX, &cx.request.0.to_be_bytes()].concat();
            let put = RecordChange::Put {
                name: name.clone(),
                expect: RecordCondition::Any,
                value: Bytes::new(),
            };
            (name, self.change_records(cx, bucket, vec![put], None).await?.version)
        };
        let expect = RecordCondition::Version(version);
        Ok(RecordChange::Check { name, expect })
    }
}
