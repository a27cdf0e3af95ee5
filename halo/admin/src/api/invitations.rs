//! Invitations to sign up.

use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use identity::sign_up::{Invitation, OwnProject};
use serde::{Deserialize, Serialize};

use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};

#[derive(Serialize, Deserialize)]
pub(crate) struct Invitations {
    pub(crate) invitations: Vec<Invitation>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewInvitation {
    pub(crate) quotas_of: String,
    pub(crate) role: String,
    pub(crate) valid_s: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct IssuedInvitation {
    #[serde(flatten)]
    pub(crate) invitation: Invitation,
    /// What follows the URL of any console.
    pub(crate) path: String,
    /// The whole link, if this process serves a console.
    pub(crate) url: Option<String>,
}

pub(super) async fn list(State(parts): Parts) -> Answer<Invitations> {
    Ok(Json(Invitations {
        invitations: parts.identity.invitations().await?,
    }))
}

pub(super) async fn create(
    State(parts): Parts,
    Path(name): Path<String>,
    Document(wanted): Document<NewInvitation>,
) -> Answer<IssuedInvitation> {
    let own = OwnProject {
        quotas_of: parts.directory.project_meant(&wanted.quotas_of).await?,
        role: wanted.role,
    };
    let (invitation, secret) = parts.identity.invite(&name, own, wanted.valid_s).await?;
    let path = format!("/sign-up#{name}/{secret}");
    let url = parts.console_url.as_ref().map(|console| format!("{console}{path}"));
    Ok(Json(IssuedInvitation { invitation, path, url }))
}

pub(super) async fn revoke(State(parts): Parts, Path(name): Path<String>) -> Result<StatusCode, ApiError> {
    parts.identity.revoke_invitation(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}
