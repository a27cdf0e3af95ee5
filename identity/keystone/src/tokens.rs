//! Issues, validates and revokes tokens, and lists the scopes that a user may request.

use std::sync::Arc;

use identity::registry::TokenPayload;
use identity::registry::rights::{self, Place};
use identity::token::{Scope, TokenContext};
use identity::{Identity, IssuedToken, LoginError, policy};
use openstack::form::{Document, moment};
use openstack::{Action, Answer, Content, Refusal, Target};
use serde_json::{Value, json};

use crate::kinds::{DOMAIN, PROJECT};
use crate::resources::{listing, listing_of};
use crate::users::projects_of;
use crate::{Call, catalog};

/// The header with the token that a request is about, or that it made.
const SUBJECT: &str = "x-subject-token";
/// The header by which a service says that it heeds access rules, and since which version.
const HEEDS_ACCESS_RULES: &str = "openstack-identity-access-rules";
const HEEDED_SINCE: f64 = 1.0;
/// How long after its end a token is still shown to a service that asks with `allow_expired`, milliseconds: uploads and
/// the like may take longer than their token lives (Keystone: 48 h).
const EXPIRED_SHOWN_MS: u64 = 48 * 3_600_000;

pub(crate) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let issued = call.service.log_in(&call.body, call.peer).await?;
    call.logged_in(&issued.context);
    issued_answer(&call, &issued).await
}

/// Exchanges a token of an OpenID Connect provider for an unscoped one.
pub(crate) async fn create_federated(call: Arc<Call>) -> Result<Answer, Refusal> {
    let given = call.header("authorization").and_then(|text| text.split_once(' '));
    let (_, token) = given
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        .ok_or(Refusal::Unauthorized)?;
    let user = call
        .service
        .directory()
        .sso()
        .log_in(Some(call.parameter("id")), token)
        .await;
    let issued = call
        .service
        .sso_token(user.map_err(LoginError::from)?)
        .await
        .map_err(LoginError::from)?;
    call.logged_in(&issued.context);
    issued_answer(&call, &issued).await
}

/// 201 with a token just made.
pub(crate) async fn issued_answer(call: &Call, issued: &IssuedToken) -> Result<Answer, Refusal> {
    let body = shown(&call.service, &issued.context, !call.flag_present("nocatalog")).await?;
    Ok(Answer::created(body).with(SUBJECT, issued.token.as_bytes()).known())
}

pub(crate) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let context = subject(&call, Action::IdentityValidateToken).await?.1;
    let version = call
        .header(HEEDS_ACCESS_RULES)
        .and_then(|text| text.parse::<f64>().ok());
    // A service that knows nothing of access rules would let the token do everything that its roles allow.
    if context.access_rules.is_some() && !version.is_some_and(|version| version >= HEEDED_SINCE) {
        return Err(not_valid());
    }
    let answer = Answer::ok(shown(&call.service, &context, !call.flag_present("nocatalog")).await?);
    Ok(answer.with(SUBJECT, call.header(SUBJECT).unwrap_or_default()))
}

pub(crate) async fn check(call: Arc<Call>) -> Result<Answer, Refusal> {
    let mut answer = show(call).await?;
    answer.content = Content::Nothing;
    Ok(answer)
}

pub(crate) async fn revoke(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (payload, _) = subject(&call, Action::IdentityRevokeToken).await?;
    call.service.revoke(&payload).await?;
    Ok(Answer::nothing())
}

/// The token in `X-Subject-Token`: 404 when it is not valid. One's own may always be looked at and revoked.
async fn subject(call: &Call, others: Action) -> Result<(TokenPayload, TokenContext), Refusal> {
    let caller = call.caller()?;
    let subject = call.header(SUBJECT);
    let subject = subject.ok_or_else(|| Refusal::BadRequest("X-Subject-Token is missing.".into()))?;
    let may_judge = policy::allowed(others, Some(caller), &Target::default());
    let grace_ms = if call.flag("allow_expired") && may_judge {
        EXPIRED_SHOWN_MS
    } else {
        0
    };
    let opened = call.service.open(subject, grace_ms).await;
    let own = call.auth_token.as_deref() == Some(subject)
        || opened
            .as_ref()
            .is_ok_and(|payload| payload.user() == caller.user.id && caller.trust.is_none());
    if !own && !may_judge {
        return Err(Refusal::not_allowed(others));
    }
    let payload = match opened {
        Err(identity::token::TokenError::Invalid) => return Err(not_valid()),
        other => other?,
    };
    match call.service.context(&payload).await {
        Err(identity::token::TokenError::Invalid) => Err(not_valid()),
        other => Ok((payload, other?)),
    }
}

fn not_valid() -> Refusal {
    Refusal::NotFound("Could not find token: the token is not valid.".into())
}

/// A token as a document.
pub(crate) async fn shown(identity: &Identity, context: &TokenContext, with_catalog: bool) -> Result<Value, Refusal> {
    let domain = |domain: &identity::token::DomainRef| json!({ "id": domain.id, "name": domain.name });
    let mut token = json!({
        "methods": context.methods.iter().map(|method| method.name()).collect::<Vec<_>>(),
        "user": {
            "id": context.user.id, "name": context.user.name, "domain": domain(&context.user.domain),
            "password_expires_at": context.user.password_expires_ms.map(|ms| moment(ms).trim_end_matches('Z').to_owned()),
        },
        "audit_ids": context.audit_ids,
        "issued_at": moment(context.issued_ms),
        "expires_at": moment(context.expires_ms),
    });
    match &context.scope {
        Scope::Unscoped => {}
        Scope::System => token["system"] = json!({ "all": true }),
        Scope::Domain(scope) => token["domain"] = domain(scope),
        Scope::Project(project) => {
            token["project"] = json!({ "id": project.id, "name": project.name, "domain": domain(&project.domain) });
            token["is_domain"] = json!(false);
            if context.admin_project {
                token["is_admin_project"] = json!(true);
            }
        }
    }
    if context.scope != Scope::Unscoped {
        token["roles"] = json!(context.roles);
        if with_catalog {
            token["catalog"] = catalog::of(identity, context).await?;
        }
    }
    if let Some(one) = &context.application_credential {
        token["application_credential"] = json!({ "id": one.id, "name": one.name, "restricted": one.restricted });
        if let Some(rules) = &context.access_rules {
            token["application_credential"]["access_rules"] = json!(rules);
        }
    }
    if let Some(trust) = &context.trust {
        token["OS-TRUST:trust"] = json!({
            "id": trust.id, "impersonation": trust.impersonation,
            "trustor_user": { "id": trust.trustor }, "trustee_user": { "id": trust.trustee },
        });
    }
    Ok(json!({ "token": token }))
}

pub(crate) async fn auth_catalog(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let caller = call.caller()?;
    if caller.scope == Scope::Unscoped {
        return Err(Refusal::Forbidden("An unscoped token has no catalog.".into()));
    }
    let catalog = catalog::of(&call.service, caller).await?;
    let links = json!({ "next": null, "previous": null, "self": format!("{}{}", call.base, call.path) });
    Ok(Answer::ok(json!({ "catalog": catalog, "links": links })))
}

pub(crate) async fn auth_projects(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let rows = projects_of(&call, &call.caller()?.user.id).await?;
    Ok(listing(&call, &PROJECT, rows))
}

pub(crate) async fn auth_domains(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let assigned = rights::assigned_to(call.service.records(), &call.caller()?.user.id).await?;
    let mut rows: Vec<(String, Document)> = Vec::new();
    for one in assigned.iter().filter(|one| !one.inherited) {
        let Place::Domain(id) = &one.place else { continue };
        if rows.iter().all(|(known, _)| known != id)
            && rights::usable_domain(call.service.records(), id).await?.is_some()
            && let Some((_, row)) = call.service.records().get::<Document>(DOMAIN.table, id).await?
        {
            rows.push((id.clone(), row));
        }
    }
    Ok(listing(&call, &DOMAIN, rows))
}

pub(crate) async fn auth_system(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let assigned = rights::assigned_to(call.service.records(), &call.caller()?.user.id).await?;
    let on_system = assigned.iter().any(|one| one.place == Place::System);
    Ok(listing_of(
        &call,
        "system",
        on_system.then(|| json!({ "all": true })).into_iter().collect(),
    ))
}
