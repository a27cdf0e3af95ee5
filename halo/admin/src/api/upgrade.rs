//! The endpoint that finishes an upgrade before its one-day waiting period has passed.

use axum::Json;
use axum::extract::State;
use http::StatusCode;
use node::work::apply_version::{self, FinishError};

use super::cluster;
use super::handlers::{Answer, Parts};
use super::model::DoneLine;
use super::refusal::ApiError;

pub(super) async fn finish(State(parts): Parts) -> Answer<DoneLine> {
    apply_version::finish(cluster(&parts)?).await.map_err(|error| {
        let status = match error {
            FinishError::EarlierRelease(_) => StatusCode::CONFLICT,
            FinishError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        ApiError::new(status, error.to_string())
    })?;
    let done = "the upgrade is finished: all features are available, and there is no way back to an earlier release";
    Ok(Json(DoneLine { done: done.to_owned() }))
}
