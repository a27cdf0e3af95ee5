//! The providers of single sign-on, and their rules.

use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use identity::registry::rights::Place;
use identity::sign_up::OwnProject;
use identity::sso::{Explanation, Grant, ProviderSettings, Rule, SsoError};
use serde::{Deserialize, Serialize};
use store::ShardId;

use super::handlers::{Answer, Parts, context};
use super::model::DoneLine;
use super::refusal::{ApiError, Document};

/// `GET /v1/sso/providers`
#[derive(Serialize, Deserialize)]
pub(crate) struct Providers {
    pub(crate) providers: Vec<ProviderLine>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ProviderLine {
    pub(crate) name: String,
    pub(crate) domain: String,
    #[serde(flatten)]
    pub(crate) settings: ProviderSettings,
    pub(crate) rules: Vec<RuleLine>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct RuleLine {
    #[serde(flatten)]
    pub(crate) rule: Rule,
    pub(crate) grants: Vec<Grant>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct NewProvider {
    #[serde(flatten)]
    pub(crate) settings: ProviderSettings,
    pub(crate) secret: Option<String>,
    #[serde(default)]
    pub(crate) replace: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewGrant {
    claim: String,
    value: String,
    role: String,
    project: Option<String>,
    #[serde(default)]
    system: bool,
    quotas_of: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WhichRule {
    claim: String,
    value: String,
}

#[derive(Deserialize)]
pub(super) struct Token {
    token: String,
}

fn done(done: String) -> Answer<DoneLine> {
    Ok(Json(DoneLine { done }))
}

pub(super) async fn list(State(parts): Parts) -> Answer<Providers> {
    let (sso, mut providers) = (parts.directory.sso(), Vec::new());
    for provider in sso.providers().await? {
        let mut rules = Vec::new();
        for rule in provider.rules {
            rules.push(RuleLine {
                grants: sso.grants(&rule).await?,
                rule,
            });
        }
        providers.push(ProviderLine {
            name: provider.name,
            domain: provider.domain,
            settings: provider.settings,
            rules,
        });
    }
    Ok(Json(Providers { providers }))
}

pub(super) async fn add(
    State(parts): Parts,
    Path(name): Path<String>,
    Document(wanted): Document<NewProvider>,
) -> Answer<DoneLine> {
    // Release 0.3 would let the users' keys work for ever.
    parts
        .store
        .check_transfers(&context(&parts, ""), ShardId::SYSTEM)
        .await?;
    parts
        .directory
        .sso()
        .set_provider(&name, wanted.settings, wanted.secret.as_deref(), wanted.replace)
        .await?;
    let console = parts.console_url.as_deref().unwrap_or("CONSOLE_URL");
    done(format!(
        "saved {name}; its redirect URI is {console}/sso/{name}, and `halo admin sso grant` lets users in"
    ))
}

pub(super) async fn remove(State(parts): Parts, Path(name): Path<String>) -> Result<StatusCode, ApiError> {
    parts.directory.sso().remove_provider(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn grant(
    State(parts): Parts,
    Path(name): Path<String>,
    Document(wanted): Document<NewGrant>,
) -> Answer<DoneLine> {
    let NewGrant { claim, value, role, .. } = &wanted;
    let place = match (&wanted.project, wanted.system, &wanted.quotas_of) {
        (Some(project), false, None) => Place::Project(parts.directory.project_meant(project).await?),
        (None, true, None) => Place::System,
        (None, false, Some(template)) => {
            let own = OwnProject {
                quotas_of: parts.directory.project_meant(template).await?,
                role: role.clone(),
            };
            parts
                .directory
                .sso()
                .grant_own_project(&name, (claim, value), own)
                .await?;
            return done(format!("users who log in with {claim}={value} each get a project"));
        }
        _ => {
            return Err(ApiError::new(
                StatusCode::BAD_REQUEST,
                "give one of `project`, `system` and `quotas_of`",
            ));
        }
    };
    parts.directory.sso().grant(&name, (claim, value), place, role).await?;
    done(format!("users who log in with {claim}={value} get the role {role}"))
}

pub(super) async fn revoke(
    State(parts): Parts,
    Path(name): Path<String>,
    Document(WhichRule { claim, value }): Document<WhichRule>,
) -> Answer<DoneLine> {
    parts.directory.sso().revoke(&name, (&claim, &value)).await?;
    done(format!("{claim}={value} no longer gives any role"))
}

pub(super) async fn explain(State(parts): Parts, Document(Token { token }): Document<Token>) -> Answer<Explanation> {
    Ok(Json(parts.directory.sso().explain(&token).await?))
}

impl From<SsoError> for ApiError {
    fn from(error: SsoError) -> Self {
        match error {
            SsoError::Identity(cause) => cause.into(),
            _ if error.is_temporary() => Self::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
            _ => Self::new(StatusCode::BAD_REQUEST, error.to_string()),
        }
    }
}
