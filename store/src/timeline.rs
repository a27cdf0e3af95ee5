//! Tells whether the metadata of a bucket went back to an earlier state.

use client::TimelineSwitch;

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
}
