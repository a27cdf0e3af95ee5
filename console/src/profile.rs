//! The information that the page gets about its user and the cluster. It only controls what is shown; the APIs authorize each
//! request.

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use identity::policy::{self, ACTIONS, Action, Target};
use identity::session::{Profile, ScopeId, Session};
use identity::token::TokenContext;
use serde_json::{Value, json};

use crate::ConsoleParts;
use crate::call::scope_segment;
use crate::error::{Error, Result};

pub(crate) async fn session(parts: &ConsoleParts, session: &Session) -> Result<Response> {
    let identity = &parts.identity;
    let user = identity.session_user(session).await?.user;
    let profile = identity.profile(session).await?;
    let admin = admin_scope(parts, session, &profile).await?;
    let (endpoint, identity_url) = (identity.public_url("s3").await?, identity.public_url("identity").await?);
    let private_ca = read_ca(parts).await?.is_some();
    let projects = profile.projects.iter().map(|project| {
        let scope = scope_segment(&ScopeId::Project(project.id.clone()));
        json!({ "id": project.id, "name": project.name, "domain": project.domain.name, "scope": scope })
    });
    let services = ["s3", "swift"]
        .into_iter()
        .chain(parts.targets.all().map(|(name, _)| name));
    let document = json!({
        "user": { "id": user.id, "name": user.name, "domain": user.domain, "local": profile.is_local },
        "access_until_ms": profile.access_until_ms,
        "projects": projects.collect::<Value>(),
        "default_project": profile.default_project,
        "admin": admin,
        "services": services.collect::<Value>(),
        "s3": { "endpoint": parts.options.s3_url.clone().or(endpoint), "region": parts.region, "private_ca": private_ca },
        "website_domain": parts.website_domain,
        "identity_url": identity_url,
        "ec2_url": parts.options.ec2_url,
        "version": env!("CARGO_PKG_VERSION"),
    });
    Ok(Json(document).into_response())
}

pub(crate) async fn reads_cluster(parts: &ConsoleParts, session: &Session) -> Result<bool> {
    let admin = admin_scope(parts, session, &parts.identity.profile(session).await?).await?;
    Ok(admin["actions"]
        .as_array()
        .is_some_and(|all| all.contains(&Action::ClusterRead.name().into())))
}

/// The user's strongest scope for administration, or null.
async fn admin_scope(parts: &ConsoleParts, session: &Session, profile: &Profile) -> Result<Value> {
    let mut scopes = profile.wider_scopes.clone();
    let admin_project = profile
        .projects
        .iter()
        .find(|project| parts.identity.is_admin_project(&project.id));
    scopes.extend(admin_project.map(|project| ScopeId::Project(project.id.clone())));
    let mut candidates = Vec::new();
    for scope in scopes {
        let Some(token) = parts.identity.session_token(session, scope.clone()).await? else {
            continue;
        };
        let context = &token.context;
        if may(context, Action::IdentityListUsers) {
            let actions = actions(context);
            let strength = (context.is_admin(), may(context, Action::ClusterRead), actions.len());
            let domain = context.domain().map(|domain| &domain.id);
            candidates.push((
                strength,
                json!({ "scope": scope_segment(&scope), "actions": actions, "domain_id": domain }),
            ));
        }
    }
    let strongest = candidates.into_iter().max_by_key(|(strength, _)| *strength);
    Ok(strongest.map_or(Value::Null, |(_, document)| document))
}

pub(crate) fn rights(context: &TokenContext) -> Response {
    let roles: Vec<&str> = context.roles.iter().map(|role| role.name.as_str()).collect();
    Json(json!({ "roles": roles, "actions": actions(context) })).into_response()
}

fn actions(context: &TokenContext) -> Vec<&'static str> {
    ACTIONS
        .iter()
        .filter(|action| may(context, **action))
        .map(|action| action.name())
        .collect()
}

fn may(context: &TokenContext, action: Action) -> bool {
    let own = Target {
        project: context.project().map(|project| project.id.as_str()),
        domain: context.domain().map(|domain| domain.id.as_str()),
        user: Some(&context.user.id),
    };
    policy::allowed(action, Some(context), &own)
}

pub(crate) async fn ca(parts: &ConsoleParts) -> Result<Response> {
    let pem = read_ca(parts)
        .await?
        .ok_or_else(|| Error::not_found("This cluster has no private CA."))?;
    Ok((
        [
            (CONTENT_TYPE, "application/x-pem-file"),
            (CONTENT_DISPOSITION, "attachment"),
        ],
        pem,
    )
        .into_response())
}

async fn read_ca(parts: &ConsoleParts) -> Result<Option<String>> {
    let read = parts.ca.clone();
    clock::threads::blocking(move || read()).await.map_err(Error::internal)
}
