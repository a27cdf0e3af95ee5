//! Identity operations reserved for operators: bootstrap and token key rotation.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use identity::Seed;

use super::AdminParts;
use super::model::DoneLine;
use super::refusal::{ApiError, Document};

/// Makes what is missing of the first domain, administrator, roles and catalog.
pub(super) async fn bootstrap(
    State(parts): State<Arc<AdminParts>>,
    Document(seed): Document<Seed>,
) -> Result<Json<DoneLine>, ApiError> {
    parts.identity.bootstrap(&seed).await?;
    Ok(Json(DoneLine {
        done: format!("{} is the cluster's administrator", seed.admin),
    }))
}

/// Makes a new token key; the oldest is forgotten.
pub(super) async fn rotate_keys(State(parts): State<Arc<AdminParts>>) -> Result<Json<DoneLine>, ApiError> {
    let id = parts.identity.rotate_keys().await?;
    Ok(Json(DoneLine {
        done: format!("new tokens now use token key {id}; tokens from the two previous keys remain valid"),
    }))
}
