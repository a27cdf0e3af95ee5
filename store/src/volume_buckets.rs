//! The buckets that hold the blocks of volumes. No user can name their project, and storage nodes reclaim their deleted objects
//! within seconds. The entity tags of their objects mean nothing: MD5 is skipped, and blobs have checksums of their own (INT-1).

use std::collections::BTreeSet;
use std::sync::Arc;

use ids::WriteId;
use metadata::query::{Found, Query, ShortPlace};
use metadata::{PAGE_MAX, VOLUME_PROJECT};

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::{Store, unexpected};

/// Entries of the repair queue read at once.
const RANGES_PAGE: usize = 1024;

impl Store {
    /// The existing volume buckets. [`Self::service_bucket`] creates them, in [`VOLUME_PROJECT`].
    ///
    /// # Errors
    /// When the system shard is not available.
    pub async fn all_volume_buckets(&self, cx: &RequestContext) -> Result<Vec<Bucket>, StoreError> {
        let cx = cx.acting_for(VOLUME_PROJECT.to_owned());
        let (infos, _) = self.list_buckets(&cx, None, String::new(), PAGE_MAX).await?;
        Ok(infos.into_iter().map(|info| Bucket { info: Arc::new(info) }).collect())
    }

    /// The first `limit` of a bucket's streams after `after` that have a lost chunk, according to the repair queue. The check of
    /// restored metadata, the search for missing copies and readers put them there.
    ///
    /// # Errors
    /// When the bucket's shard is not available.
    pub async fn lost_streams(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        after: Option<WriteId>,
        limit: usize,
    ) -> Result<BTreeSet<WriteId>, StoreError> {
        let mut lost = BTreeSet::new();
        let mut after = after.map(|write| ShortPlace {
            write,
            ..ShortPlace::BEHIND_LOST
        });
        loop {
            let query = Query::ShortPage {
                after,
                limit: RANGES_PAGE,
            };
            let Found::Short(ranges) = self.ask_bucket(cx, bucket, query).await? else {
                return Err(unexpected("ShortPage"));
            };
            for range in &ranges {
                // Lost ranges come first in the queue.
                if !range.devices.is_empty() || lost.len() == limit {
                    return Ok(lost);
                }
                if range.bucket == bucket.info.id {
                    lost.insert(range.stream.write);
                }
                after = Some(range.place());
            }
            if ranges.len() < RANGES_PAGE {
                return Ok(lost);
            }
        }
    }
}
