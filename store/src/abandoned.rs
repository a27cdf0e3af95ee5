//! Incomplete multipart uploads: reports the space that they use, and aborts them after an age that the operator sets. As on AWS,
//! they are aborted only if that is requested.

use std::time::Duration;

use clock::milliseconds;
use futures::future::try_join_all;
use ids::MultipartId;
use metadata::model::{BucketState, Key, UploadRow};
use metadata::query::ListUploads;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::Store;

/// Buckets, uploads and parts asked for in one round.
const PAGE: usize = 1000;
/// Uploads whose parts are added up at the same time.
const UPLOADS_AT_ONCE: usize = 16;

/// What the open uploads of a bucket hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenUploads {
    /// How many there are.
    pub uploads: u64,
    /// Their parts.
    pub parts: u64,
    /// The bytes of these.
    pub bytes: u64,
    /// When the oldest one was begun, in milliseconds since the Unix epoch.
    pub oldest_ms: Option<u64>,
}

impl Store {
    /// The buckets in which uploads are open, of all projects.
    ///
    /// # Errors
    /// When a shard does not answer.
    pub async fn buckets_with_uploads(&self, cx: &RequestContext) -> Result<Vec<Bucket>, StoreError> {
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let (buckets, more) = self.all_buckets(cx, after, PAGE).await?;
            after = buckets.last().map(|info| info.id).filter(|_| more);
            let totals = self.totals(cx, &buckets).await?;
            let with = buckets.into_iter().zip(totals);
            let with = with.filter(|(info, totals)| totals.uploads > 0 && info.state == BucketState::Active);
            found.extend(with.map(|(info, _)| Bucket { info: info.into() }));
            if after.is_none() {
                return Ok(found);
            }
        }
    }

    /// Adds up the open uploads of a bucket; every one is looked at.
    ///
    /// # Errors
    /// [`StoreError::NoSuchBucket`] when it is being deleted.
    pub async fn open_uploads(&self, cx: &RequestContext, bucket: &Bucket) -> Result<OpenUploads, StoreError> {
        let mut sum = OpenUploads::default();
        let mut after = None;
        loop {
            let (uploads, next) = self.uploads_after(cx, bucket, after).await?;
            for (_, row) in &uploads {
                sum.uploads += 1;
                sum.oldest_ms = Some(
                    sum.oldest_ms
                        .map_or(row.created_ms, |oldest| oldest.min(row.created_ms)),
                );
            }
            for some in uploads.chunks(UPLOADS_AT_ONCE) {
                let held = try_join_all(some.iter().map(|(_, row)| self.parts_of(cx, bucket, row.id))).await?;
                sum.parts += held.iter().map(|(parts, _)| parts).sum::<u64>();
                sum.bytes += held.iter().map(|(_, bytes)| bytes).sum::<u64>();
            }
            if next.is_none() {
                return Ok(sum);
            }
            after = next;
        }
    }

    async fn parts_of(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        upload: MultipartId,
    ) -> Result<(u64, u64), StoreError> {
        let (mut count, mut bytes, mut after) = (0, 0_u64, 0);
        loop {
            let (parts, more) = self.parts_page(cx, bucket, upload, after, PAGE).await?;
            count += parts.len() as u64;
            bytes += parts.iter().map(|part| part.size()).sum::<u64>();
            match parts.last() {
                Some(last) if more => after = last.number,
                _ => return Ok((count, bytes)),
            }
        }
    }

    /// Ends every upload that was begun longer ago than `age`, and gives up its parts. Answers how many there were.
    ///
    /// # Errors
    /// When a shard does not answer; the rest is left for the next time.
    pub async fn end_old_uploads(&self, cx: &RequestContext, age: Duration) -> Result<usize, StoreError> {
        let age_ms = milliseconds(age);
        let mut ended = 0;
        for bucket in self.buckets_with_uploads(cx).await? {
            let cx = cx.acting_for(bucket.info.project.clone());
            // A clock that runs ahead here must not end what is young.
            let now = self.time_ms(&bucket).await?.min(self.inner.clock.now_ms());
            match self.end_uploads_before(&cx, &bucket, now.saturating_sub(age_ms)).await {
                Ok(count) => ended += count,
                Err(StoreError::NoSuchBucket) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(ended)
    }

    async fn end_uploads_before(&self, cx: &RequestContext, bucket: &Bucket, ms: u64) -> Result<usize, StoreError> {
        let (mut ended, mut after) = (0, None);
        loop {
            let (uploads, next) = self.uploads_after(cx, bucket, after).await?;
            for (key, row) in uploads.into_iter().filter(|(_, row)| row.created_ms <= ms) {
                match self.abort_upload(cx, bucket, key, row.id).await {
                    Ok(()) => {
                        metrics::counter!(crate::metrics::EXPIRED, "by" => "unfinished_upload_days").increment(1);
                        ended += 1;
                    }
                    // Its client, or another process, was faster.
                    Err(StoreError::NoSuchUpload) => {}
                    Err(error) => return Err(error),
                }
            }
            if next.is_none() {
                return Ok(ended);
            }
            after = next;
        }
    }

    /// A page of open uploads, and the last one of it when there are more.
    async fn uploads_after(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        after: Option<(Key, MultipartId)>,
    ) -> Result<(Vec<(Key, UploadRow)>, Option<(Key, MultipartId)>), StoreError> {
        let (after, after_upload) = after.unzip();
        let list = ListUploads {
            after,
            after_upload,
            limit: PAGE,
            ..ListUploads::default()
        };
        let page = self.list_uploads(cx, bucket, list).await?;
        let last = page.entries.last().filter(|_| page.more);
        let next = last.map(|(key, row)| (key.clone(), row.id));
        Ok((page.entries, next))
    }
}
