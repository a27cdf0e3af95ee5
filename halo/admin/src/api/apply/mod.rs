//! `POST /v1/apply`: gives a project its declared buckets, policies and users. Everything is checked before the first change.
//! After an interruption, the same request makes the remaining changes.

mod buckets;
#[cfg(test)]
mod tests;
mod users;

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::State;
use halo_cli::admin_documents::DeclarationsStatus;
use http::StatusCode;
use identity::IdentityError;
use node::health::ProblemLine;
pub(super) use users::{has_document, set_document};

use super::AdminParts;
use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};
use crate::declarations::{Applied, Apply, FIRST_PROJECT, VERSION};

/// Of each kind.
const DECLARATIONS_MAX: usize = 1000;

pub(super) async fn apply(State(parts): Parts, Document(request): Document<Apply>) -> Answer<Applied> {
    let declared = &request.declarations;
    if declared.version != VERSION {
        return Err(invalid(format!("version must be {VERSION}")));
    }
    check_names("bucket", declared.buckets.iter().map(|bucket| &bucket.name))?;
    check_names("policy", declared.policies.iter().map(|policy| &policy.name))?;
    check_names("user", declared.users.iter().map(|user| &user.name))?;
    let project = project(&parts, &declared.project).await?;
    let mut applied = Applied::default();
    let buckets = buckets::plan(&parts, &project, &declared.buckets, &mut applied).await?;
    let users = users::plan(&parts, &project, declared, &mut applied).await?;
    if !request.dry_run {
        buckets.execute(&parts, &project).await?;
        users.execute(&parts, &project).await?;
    }
    Ok(Json(applied))
}

pub(super) async fn status(State(parts): Parts) -> Json<DeclarationsStatus> {
    Json(parts.declarations.get())
}

pub(super) fn warning(parts: &AdminParts) -> Option<ProblemLine> {
    let error = parts.declarations.get().error?;
    Some(ProblemLine {
        kind: "declarations_failed".to_owned(),
        sentence: format!("{} cannot apply its declarations: {error}", parts.process),
    })
}

pub(super) async fn project(parts: &AdminParts, given: &str) -> Result<String, ApiError> {
    match parts.directory.project_meant(given).await {
        Err(IdentityError::NoSuchProject) if given == FIRST_PROJECT => Err(ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "the project default does not exist yet: run `halo cluster init`, or name another project",
        )),
        Err(IdentityError::NoSuchProject) => Err(invalid(format!(
            "there is no project {given:?}: create it with `halo admin project create`"
        ))),
        found => Ok(found?),
    }
}

fn check_names<'a>(kind: &str, names: impl ExactSizeIterator<Item = &'a String>) -> Result<(), ApiError> {
    if names.len() > DECLARATIONS_MAX {
        return Err(invalid(format!(
            "more than {DECLARATIONS_MAX} of the kind {kind} are declared: split the file"
        )));
    }
    let mut seen = BTreeSet::new();
    match names.into_iter().find(|name| !seen.insert(name.to_ascii_lowercase())) {
        Some(name) => Err(invalid(format!("{kind} {name:?} is declared twice"))),
        None => Ok(()),
    }
}

fn listed(items: impl Iterator<Item = String>) -> String {
    items
        .reduce(|all, item| format!("{all}, {item}"))
        .unwrap_or_else(|| "none".to_owned())
}

pub(super) fn invalid(sentence: String) -> ApiError {
    ApiError::new(StatusCode::BAD_REQUEST, sentence)
}

fn conflict(sentence: String) -> ApiError {
    ApiError::new(StatusCode::CONFLICT, sentence)
}
