//! EC2 credentials of a user, and signatures made with them turned into tokens.
//!
//! `ec2tokens` and `s3tokens` answer to services only: who could ask them without proving to be one could turn any
//! signature they overhear into a token.

use std::sync::Arc;

use identity::registry::{AccessKeyRow, access_keys, rights};
use identity::token::Scope;
use openstack::{Answer, Refusal, Target};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::credential_bounds::{Bounds, owner_of_key};
use crate::kinds::{PROJECT, USER};
use crate::resources::{listing_of, require};
use crate::signature::Signed;
use crate::tokens::issued_answer;
use crate::{Call, quota};

pub(crate) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let user = call.parameter("user_id");
    call.allow(&Target::user(user))?;
    require(&call, &USER, user).await?;
    let (rows, bounds) = (own(&call, user).await?, Bounds::of(&call).await?);
    let shown = rows
        .iter()
        .filter(|(_, row)| bounds.covers_key(row))
        .map(|(access, row)| document(&call, access, row))
        .collect::<Result<_, _>>()?;
    Ok(listing_of(&call, "credentials", shown))
}

pub(crate) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let user = call.parameter("user_id");
    call.allow(&Target::user(user))?;
    require(&call, &USER, user).await?;
    let project = call.body.get("tenant_id").or_else(|| call.body.get("project_id"));
    let Some(project) = project.and_then(Value::as_str) else {
        return Err(Refusal::BadRequest("'tenant_id' is a required property".into()));
    };
    check_new(&call, user, project).await?;
    let owner = owner_of_key(&call, user, project)?;
    let issued = call.service.directory().create_key_of(project, "", owner).await?;
    let row = access_keys::get(call.service.records(), &issued.access_key).await?;
    let row = row.ok_or(Refusal::Unavailable)?;
    Ok(Answer::created(
        json!({ "credential": document(&call, &issued.access_key, &row)? }),
    ))
}

pub(crate) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (access, row) = allowed(&call).await?;
    Ok(Answer::ok(json!({ "credential": document(&call, &access, &row)? })))
}

pub(crate) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (access, _) = allowed(&call).await?;
    call.service.directory().revoke_key(&access).await?;
    Ok(Answer::nothing())
}

/// A user gets keys only for projects in which they have a role, whoever asks for them, and only so many.
pub(crate) async fn check_new(call: &Call, user: &str, project: &str) -> Result<(), Refusal> {
    let records = call.service.records();
    require(call, &PROJECT, project).await?;
    let refused = || Refusal::Forbidden(format!("The user has no role in the project {project}."));
    let located = rights::usable_project(records, project).await?.ok_or_else(refused)?;
    let roles = rights::roles_in(records, user, &Scope::Project(located.project), &located.above).await?;
    if roles.is_empty() {
        return Err(refused());
    }
    quota::check_count("EC2 credentials", own(call, user).await?.len())
}

async fn own(call: &Call, user: &str) -> Result<Vec<(String, AccessKeyRow)>, Refusal> {
    let rows = access_keys::list(call.service.records()).await?;
    Ok(rows
        .into_iter()
        .filter(|(_, row)| row.user.as_deref() == Some(user))
        .collect())
}

async fn allowed(call: &Call) -> Result<(String, AccessKeyRow), Refusal> {
    let (user, access) = (call.parameter("user_id"), call.parameter("credential_id"));
    call.allow(&Target::user(user))?;
    let (found, bounds) = (
        access_keys::get(call.service.records(), access).await?,
        Bounds::of(call).await?,
    );
    let found = found.filter(|row| row.user.as_deref() == Some(user) && bounds.covers_key(row));
    found
        .map(|row| (access.to_owned(), row))
        .ok_or_else(|| Refusal::no_such("credential", access))
}

fn document(call: &Call, access: &str, row: &AccessKeyRow) -> Result<Value, Refusal> {
    let secret = call.service.directory().secret(access, row)?;
    let user = row.user.as_deref().unwrap_or_default();
    Ok(json!({
        "access": access, "secret": secret.as_str(), "user_id": user, "tenant_id": row.project, "trust_id": row.trust,
        "links": { "self": format!("{}/v3/users/{user}/credentials/OS-EC2/{access}", call.base) },
    }))
}

pub(crate) async fn ec2_token(call: Arc<Call>) -> Result<Answer, Refusal> {
    authenticate(&call, Signed::request_is_signed_with).await
}

pub(crate) async fn s3_token(call: Arc<Call>) -> Result<Answer, Refusal> {
    authenticate(&call, Signed::string_is_signed_with).await
}

async fn authenticate(call: &Call, is_signed: fn(&Signed, &str, u64) -> bool) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let body = ["credentials", "ec2Credentials", "credential"]
        .iter()
        .find_map(|name| call.body.get(name));
    let body = body.ok_or_else(|| Refusal::BadRequest("'credentials' is a required property".into()))?;
    let signed = Signed::deserialize(body);
    let signed = signed.map_err(|_| Refusal::BadRequest("access and signature are required properties".into()))?;
    let Some(row) = access_keys::peek(call.service.records(), &signed.access).await? else {
        return Err(Refusal::Unauthorized);
    };
    let secret = call.service.directory().secret(&signed.access, &row)?;
    if !is_signed(&signed, &secret, call.service.records().now_ms()) {
        return Err(Refusal::Unauthorized);
    }
    let issued = call.service.log_in_by_key(&signed.access, &row).await?;
    let mut answer = issued_answer(call, &issued).await?;
    answer.status = http::StatusCode::OK;
    Ok(answer)
}
