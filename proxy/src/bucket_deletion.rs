//! Deletes a bucket, for both APIs. As on AWS, incomplete multipart uploads do not prevent the deletion: Swift clients cannot
//! even see them.

use store::{Bucket, ListUploads, RequestContext, Store, StoreError};

/// Uploads asked for in one round.
const PAGE: usize = 1000;

/// Deletes a bucket in which there is nothing, or nothing but unfinished uploads.
///
/// # Errors
/// [`StoreError::BucketNotEmpty`], [`StoreError::NoSuchBucket`], or when the store does not answer.
pub(crate) async fn delete_bucket(store: &Store, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
    match store.delete_bucket(cx, bucket).await {
        Err(StoreError::BucketNotEmpty) if end_uploads(store, cx, bucket).await? => {
            store.delete_bucket(cx, bucket).await
        }
        done => done,
    }
}

/// Ends the open uploads of a bucket that holds nothing else; false when it does. What comes into the bucket meanwhile still
/// makes the deletion fail.
async fn end_uploads(store: &Store, cx: &RequestContext, bucket: &Bucket) -> Result<bool, StoreError> {
    let (_, totals) = store.bucket_state(cx, bucket).await?;
    if totals.objects + totals.noncurrent > 0 || totals.uploads == 0 {
        return Ok(false);
    }
    loop {
        let query = ListUploads {
            bucket: bucket.info.id,
            limit: PAGE,
            ..ListUploads::default()
        };
        let page = store.list_uploads(cx, bucket, query).await?;
        for (key, row) in page.entries {
            match store.abort_upload(cx, bucket, key, row.id).await {
                Ok(()) | Err(StoreError::NoSuchUpload) => {}
                Err(other) => return Err(other),
            }
        }
        if !page.more {
            return Ok(true);
        }
    }
}
