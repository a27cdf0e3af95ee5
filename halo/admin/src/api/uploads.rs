//! Incomplete uploads and the space that they use, per bucket.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures::{StreamExt, TryStreamExt};
use store::{Bucket, StoreError};

use super::AdminParts;
use super::handlers::context;
use super::model::{Uploads, UploadsLine};
use super::refusal::ApiError;

/// Buckets whose uploads are added up at once.
const BUCKETS_AT_ONCE: usize = 8;

pub(super) async fn list(State(parts): State<Arc<AdminParts>>) -> Result<Json<Uploads>, ApiError> {
    let buckets = parts.store.buckets_with_uploads(&context(&parts, "")).await?;
    let lines = futures::stream::iter(buckets).map(|bucket| line(&parts, bucket));
    let lines: Vec<Option<UploadsLine>> = lines.buffered(BUCKETS_AT_ONCE).try_collect().await?;
    Ok(Json(Uploads {
        buckets: lines.into_iter().flatten().collect(),
    }))
}

async fn line(parts: &AdminParts, bucket: Bucket) -> Result<Option<UploadsLine>, StoreError> {
    let cx = context(parts, &bucket.info.project);
    let open = match parts.store.open_uploads(&cx, &bucket).await {
        Err(StoreError::NoSuchBucket) => return Ok(None),
        found => found?,
    };
    Ok(open.oldest_ms.map(|oldest_ms| UploadsLine {
        bucket: bucket.info.name.clone(),
        project: bucket.info.project.clone(),
        uploads: open.uploads,
        parts: open.parts,
        bytes: open.bytes,
        oldest_ms,
    }))
}
