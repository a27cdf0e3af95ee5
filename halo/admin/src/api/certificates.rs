//! The endpoint that makes a process reload its certificates and trusted CAs.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use clock::threads;
use http::StatusCode;

use super::AdminParts;
use super::model::DoneLine;
use super::refusal::ApiError;

/// Has the process take what its files hold now; answers with a sentence, also when it refuses them. Blocks.
pub type ReloadCertificates = Arc<dyn Fn() -> Result<String, String> + Send + Sync>;

/// Reads certificates and trusted CAs again.
pub(super) async fn reload(State(parts): State<Arc<AdminParts>>) -> Result<Json<DoneLine>, ApiError> {
    let ended = |_| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "this process is shutting down");
    let told = threads::blocking(move || (parts.reload_certificates)()).await;
    let told = told.map_err(ended)?;
    let done = told.map_err(|sentence| ApiError::new(StatusCode::CONFLICT, sentence))?;
    Ok(Json(DoneLine { done }))
}
