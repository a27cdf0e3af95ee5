//! `POST /v1/imports/users`: makes the users, groups, policies and service accounts of a MinIO export IAM's.
//!
//! ```text
//! zip file -> export::read -> plan::of -> write::all -> Report
//! ```
//! The whole export is read before the first change. The same request completes an interrupted import.

mod export;
pub(crate) mod fuzzing;
mod plan;
mod write;

use axum::Json;
use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use serde::{Deserialize, Serialize};

use super::apply::{invalid, project};
use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};

/// The largest request.
pub const BYTES_MAX: usize = 6 << 20;
/// The largest export, which in base64 leaves room for the other fields.
pub(crate) const ZIP_BYTES_MAX: usize = BYTES_MAX / 3 * 2;

/// Has no `Debug`, because an export holds secrets in clear.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ImportUsers {
    pub(crate) project: String,
    /// The zip file in base64.
    pub(crate) export: String,
    /// The name of MinIO's root user, which the export lacks.
    pub(crate) root_user: Option<String>,
    #[serde(default)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// What was changed, or would be.
    pub(crate) changes: Vec<String>,
    pub(crate) notes: Vec<String>,
    /// What could not be imported, or only with fewer rights in S3.
    pub(crate) problems: Vec<String>,
}

pub(super) async fn import(State(parts): Parts, Document(request): Document<ImportUsers>) -> Answer<Report> {
    let project = project(&parts, &request.project).await?;
    let planned = tokio::task::spawn_blocking(move || {
        let zip = STANDARD.decode(request.export).map_err(|_| "it is not in base64")?;
        plan::of(&export::read(&zip)?, request.root_user.as_deref())
    });
    let plan = planned
        .await
        .map_err(|_| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, "reading the export failed"))?
        .map_err(|why| {
            invalid(format!(
                "cannot use the export: {why}; create one with `mc admin cluster iam export`"
            ))
        })?;
    let report = write::all(&parts.iam, &project, plan, request.dry_run).await;
    parts.iam.settle().await;
    Ok(Json(report?))
}
