//! The hosts that run machines. Only a process with the role `compute` knows them.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use compute::{AddHostError, Compute};
pub use halo_cli::admin_documents::{HostView, NewHost};
use http::StatusCode;

use super::AdminParts;
use super::model::DoneLine;
use super::refusal::{ApiError, Document};

/// All hosts, by name.
pub(super) async fn list(State(parts): State<Arc<AdminParts>>) -> Result<Json<Vec<HostView>>, ApiError> {
    let hosts = compute(&parts)?.list_hosts().await.map_err(refused)?;
    let view = |host: compute::HostInfo| HostView {
        name: host.name,
        alive: host.alive,
        unknown: host.unknown,
        features: host.features,
    };
    Ok(Json(hosts.into_iter().map(view).collect()))
}

/// Adds a host, or gives one that is there another key.
pub(super) async fn add(
    State(parts): State<Arc<AdminParts>>,
    Document(host): Document<NewHost>,
) -> Result<Json<DoneLine>, ApiError> {
    compute(&parts)?
        .add_host(&host.name, &host.key_sha256)
        .await
        .map_err(refused)?;
    Ok(Json(DoneLine {
        done: format!("{} may run VMs", host.name),
    }))
}

fn compute(parts: &AdminParts) -> Result<&Compute, ApiError> {
    let sentence = "this process does not have the compute role; use one that does";
    parts
        .compute
        .as_deref()
        .ok_or_else(|| ApiError::new(StatusCode::NOT_FOUND, sentence))
}

fn refused(error: AddHostError) -> ApiError {
    let status = match &error {
        AddHostError::BadName | AddHostError::BadHash => StatusCode::BAD_REQUEST,
        AddHostError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    ApiError::new(status, error.to_string())
}
