//! Imports of buckets from a remote.

use axum::Json;
use axum::extract::State;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use transfer::import::{Import, ImportPlan, ImportProblem, NewImport, PassKind};
use ts_rs::TS;

use super::handlers::{Answer, Parts};
use super::model::DoneLine;
use super::refusal::{ApiError, Document};

/// Slower bodies would run into the source's timeouts.
const BYTES_PER_S_MIN: u64 = 1_000_000;

/// `GET /v1/imports`
#[derive(Serialize, Deserialize, TS)]
pub(crate) struct Imports {
    pub(crate) imports: Vec<Import>,
}

/// `POST /v1/imports/plan`
#[derive(Serialize, Deserialize)]
pub(crate) struct PlanImport {
    #[serde(flatten)]
    pub(crate) import: NewImport,
    pub(crate) after: Option<String>,
    #[serde(default)]
    pub(crate) quick: bool,
}

/// `POST /v1/imports/start`
#[derive(Serialize, Deserialize)]
pub(crate) struct StartImport {
    #[serde(flatten)]
    pub(crate) import: NewImport,
    pub(crate) bytes_per_s: Option<u64>,
    #[serde(default)]
    pub(crate) details: bool,
}

/// The requests about one import: `data` is for verify, `force` for finish, and `after` for problems.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OfImport {
    pub(crate) bucket: String,
    pub(crate) data: bool,
    pub(crate) force: bool,
    pub(crate) after: Option<String>,
}

#[derive(Serialize, Deserialize, TS)]
pub(crate) struct ImportProblems {
    pub(crate) problems: Vec<ImportProblem>,
    pub(crate) next: Option<String>,
}

pub(super) async fn list(State(parts): Parts) -> Answer<Imports> {
    Ok(Json(Imports {
        imports: parts.transfer().imports().await?,
    }))
}

pub(super) async fn plan(State(parts): Parts, Document(mut wanted): Document<PlanImport>) -> Answer<ImportPlan> {
    wanted.import.project = parts.directory.project_meant(&wanted.import.project).await?;
    Ok(Json(
        parts
            .transfer()
            .plan_import(&wanted.import, &wanted.after.unwrap_or_default(), wanted.quick)
            .await?,
    ))
}

pub(super) async fn start(State(parts): Parts, Document(mut wanted): Document<StartImport>) -> Answer<Import> {
    if wanted
        .bytes_per_s
        .is_some_and(|rate| (1..BYTES_PER_S_MIN).contains(&rate))
    {
        return Err(ApiError::new(
            StatusCode::BAD_REQUEST,
            "the rate must be at least 1 MB a second",
        ));
    }
    let no_proxy = || {
        ApiError::new(
            StatusCode::CONFLICT,
            "run the command where a process has the role \"proxy\"",
        )
    };
    let (new_buckets, pass) = (
        parts.new_buckets.ok_or_else(no_proxy)?,
        if wanted.details {
            PassKind::CopyDetails
        } else {
            PassKind::Copy
        },
    );
    wanted.import.project = parts.directory.project_meant(&wanted.import.project).await?;
    Ok(Json(
        parts
            .transfer()
            .start_import(&wanted.import, pass, wanted.bytes_per_s, new_buckets)
            .await?,
    ))
}

pub(super) async fn pause(State(parts): Parts, Document(wanted): Document<OfImport>) -> Answer<Import> {
    Ok(Json(parts.transfer().pause_import(&wanted.bucket).await?))
}

pub(super) async fn verify(State(parts): Parts, Document(wanted): Document<OfImport>) -> Answer<Import> {
    Ok(Json(parts.transfer().verify_import(&wanted.bucket, wanted.data).await?))
}

pub(super) async fn problems(State(parts): Parts, Document(wanted): Document<OfImport>) -> Answer<ImportProblems> {
    let (problems, next) = parts
        .transfer()
        .import_problems(&wanted.bucket, wanted.after.as_deref())
        .await?;
    Ok(Json(ImportProblems { problems, next }))
}

pub(super) async fn finish(State(parts): Parts, Document(wanted): Document<OfImport>) -> Answer<DoneLine> {
    parts.transfer().finish_import(&wanted.bucket, wanted.force).await?;
    Ok(Json(DoneLine {
        done: format!(
            "{}: the import is finished, and lifecycle rules apply from now on",
            wanted.bucket
        ),
    }))
}
