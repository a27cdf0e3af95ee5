//! Access control endpoints for operators: explain why a request is allowed, list what is public, and recover from a lockout.

pub mod closed;
pub mod explain;
pub mod public;
#[cfg(test)]
mod tests;

use axum::Json;
use axum::extract::State;
use http::StatusCode;
use proxy::rules::access::{AccessRecords, AccessSettings};
use serde::{Deserialize, Serialize};

use super::handlers::{Answer, Parts, context, named_bucket};
use super::refusal::{ApiError, Document};

/// `POST /v1/access/remove-policy`
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemovePolicy {
    /// The bucket's name.
    pub bucket: String,
    /// Its project, if the name is not global.
    pub project: Option<String>,
}

/// The response to [`RemovePolicy`].
#[derive(Debug, Serialize, Deserialize)]
pub struct RemovedPolicy {
    /// The policy's text, so that its owner can correct it.
    pub removed: String,
}

pub(super) async fn remove_policy(
    State(parts): Parts,
    Document(wanted): Document<RemovePolicy>,
) -> Answer<RemovedPolicy> {
    let bucket = named_bucket(&parts, &wanted.bucket, wanted.project.as_deref()).await?;
    let mut removed = None;
    let edit = |settings: &mut AccessSettings| {
        removed = settings.policy.take().or(removed.take());
        Ok::<(), ApiError>(())
    };
    let cx = context(&parts, &bucket.info.project);
    AccessRecords::new(parts.store.clone())
        .change(&cx, &bucket, edit)
        .await??;
    let removed = removed.ok_or_else(|| ApiError::new(StatusCode::NOT_FOUND, "the bucket has no policy"))?;
    Ok(Json(RemovedPolicy { removed }))
}
