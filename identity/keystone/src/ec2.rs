//! A user's EC2 credentials, and the exchange of their signatures for tokens.
//!
//! Only services may call `ec2tokens` and `s3tokens`. Otherwise any client could turn an intercepted signature into a token.

use std::sync::Arc;

use identity::registry::{AccessKeyRow, Owner, access_keys, rights};
use identity::token::{ROLE_MANAGER, Scope};
use identity::{KeyScope, KeySource, Service, policy};
use openstack::form::{Document, future_moment, moment};
use openstack::{Answer, Refusal, Target};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::credential_bounds::{Bounds, owner_of_key};
use crate::kinds::{PROJECT, USER};
use crate::resources::{listing_of, require};
use crate::signature::Signed;
use crate::tokens::issued_answer;
use crate::{Call, quota};

const NAME_CHARS_MAX: usize = 255;

pub(crate) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let user = call.parameter("user_id");
    call.allow(&Target::user(user))?;
    require(&call, &USER, user).await?;
    let (rows, bounds) = (own(&call, user).await?, Bounds::of(&call).await?);
    let is_for_people = call.flag_present("nosecrets");
    let uses = match is_for_people {
        true => call.service.directory().key_uses().await?,
        false => Default::default(),
    };
    let shown = rows
        .iter()
        .filter(|(_, row)| bounds.covers_key(row))
        .map(|(access, row)| {
            if !is_for_people {
                return document(&call, access, row);
            }
            let mut shown = with_name(without_secret(&call, access, row), row);
            shown["created_at"] = json!(moment(row.created_ms));
            let uses = uses.get(access).into_iter().flatten();
            for (service, at_ms) in uses.filter(|(_, at_ms)| **at_ms >= row.created_ms) {
                shown["last_used_at"][service] = json!(moment(*at_ms));
            }
            Ok(shown)
        })
        .collect::<Result<_, _>>()?;
    Ok(listing_of(&call, "credentials", shown))
}

pub(crate) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let user = call.parameter("user_id");
    call.allow(&Target::user(user))?;
    require(&call, &USER, user).await?;
    let project = call.body.get("tenant_id").or_else(|| call.body.get("project_id"));
    let Some(project) = project.and_then(Value::as_str) else {
        return Err(Refusal::required("tenant_id"));
    };
    check_new(&call, user, project).await?;
    let given = call.body.as_object().cloned().unwrap_or_default();
    let (name, owner) = name_and_limits(&call, &given, owner_of_key(&call, user, project)?)?;
    let issued = call.service.directory().create_key_of(project, name, owner).await?;
    let row = access_keys::get(call.service.records(), &issued.access_key).await?;
    let row = row.ok_or(Refusal::Unavailable)?;
    Ok(Answer::created(
        json!({ "credential": with_name(document(&call, &issued.access_key, &row)?, &row) }),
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
    let keys = own(call, user).await?;
    let Err(full) = quota::check_count("EC2 credentials", keys.len()) else {
        return Ok(());
    };
    let now_ms = records.common_ms().await?;
    let expired = keys.iter().filter(|(_, row)| row.is_expired(now_ms));
    let (oldest, _) = expired.min_by_key(|(_, row)| row.expires_ms).ok_or(full)?;
    Ok(access_keys::remove(records, oldest).await?)
}

/// Reads `name`, `expires_at` and `scope` of a new key, which Keystone does not have.
pub(crate) fn name_and_limits<'a>(call: &Call, given: &'a Document, owner: Owner) -> Result<(&'a str, Owner), Refusal> {
    let name = match given.get("name") {
        None | Some(Value::Null) => "",
        Some(Value::String(name)) if is_name(name) => name,
        Some(_) => {
            return Err(Refusal::invalid(
                "name",
                "it must be text of at most 255 printable characters",
            ));
        }
    };
    let expires_us = future_moment(given, "expires_at", call.service.records().now_ms())?;
    let owner = Owner {
        expires_ms: expires_us.map(|us| us / 1000),
        scope: scope_in(given)?.unwrap_or_default(),
        ..owner
    };
    Ok((name, owner))
}

pub(crate) fn scope_in(given: &Document) -> Result<Option<KeyScope>, Refusal> {
    let form =
        r#"it may have "services": "all" or "storage", "buckets": a list of names, and "read_only": true or false"#;
    match given.get("scope") {
        None | Some(Value::Null) => Ok(None),
        Some(scope @ Value::Object(_)) => KeyScope::deserialize(scope)
            .map(Some)
            .map_err(|_| Refusal::invalid("scope", form)),
        Some(_) => Err(Refusal::invalid("scope", form)),
    }
}

/// Administrators see the name in their terminals.
pub(crate) fn is_name(name: &str) -> bool {
    name.chars().count() <= NAME_CHARS_MAX && !name.contains(char::is_control)
}

/// Not for every response: old keys have names too, and scripts read `openstack ec2 credentials show -f value` by line number.
fn with_name(mut shown: Value, row: &AccessKeyRow) -> Value {
    if !row.description.is_empty() {
        shown["name"] = json!(row.description);
    }
    shown
}

pub(crate) fn with_limits(mut shown: Value, row: &AccessKeyRow) -> Value {
    if let Some(expires_ms) = row.expires_ms {
        shown["expires_at"] = json!(moment(expires_ms));
    }
    if let Some(scope) = &row.scope {
        shown["scope"] = json!(scope);
    }
    shown
}

async fn own(call: &Call, user: &str) -> Result<Vec<(String, AccessKeyRow)>, Refusal> {
    Ok(access_keys::select(call.service.records(), |_, row| row.user.as_deref() == Some(user)).await?)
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
    with_secret(call, without_secret(call, access, row), access, row)
}

/// Whether the caller could replace a user's credentials, and so gains nothing by reading one.
pub(crate) fn may_see_secrets(call: &Call, user: Option<&str>) -> Result<bool, Refusal> {
    let target = Target {
        user,
        ..Target::default()
    };
    Ok(policy::allowed(
        policy::Action::IdentityWriteCredential,
        Some(call.caller()?),
        &target,
    ))
}

/// Only those who could create the key see its secret. A system reader would gain all of its user's permissions, and through
/// a manager's key those of the account's root.
pub(crate) fn with_secret(call: &Call, mut shown: Value, access: &str, row: &AccessKeyRow) -> Result<Value, Refusal> {
    let caller = call.caller()?;
    // A manager's application credential counts as a member, so the manager's own keys are worth more.
    let gains_root = caller.application_credential.is_some()
        && row.application_credential.is_none()
        && caller.has_role(ROLE_MANAGER)
        && !caller.is_admin();
    if !gains_root && may_see_secrets(call, row.user.as_deref())? {
        shown["secret"] = json!(call.service.directory().secret(access, row)?.as_str());
    }
    Ok(shown)
}

fn without_secret(call: &Call, access: &str, row: &AccessKeyRow) -> Value {
    let user = row.user.as_deref().unwrap_or_default();
    let shown = json!({
        "access": access, "user_id": user, "tenant_id": row.project, "trust_id": row.trust,
        "links": { "self": format!("{}/v3/users/{user}/credentials/OS-EC2/{access}", call.base) },
    });
    with_limits(shown, row)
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
    let body = body.ok_or_else(|| Refusal::required("credentials"))?;
    let signed = Signed::deserialize(body);
    let signed = signed.map_err(|_| Refusal::BadRequest("access and signature are required properties".into()))?;
    let Some(row) = access_keys::peek(call.service.records(), &signed.access).await? else {
        return Err(Refusal::Unauthorized);
    };
    let secret = call.service.directory().secret(&signed.access, &row)?;
    if !is_signed(&signed, &secret, call.service.records().now_ms()) {
        return Err(Refusal::Unauthorized);
    }
    call.service.directory().note_use(&signed.access, Service::Keystone);
    let issued = call.service.log_in_by_key(&signed.access, &row).await?;
    let mut answer = issued_answer(call, &issued).await?;
    answer.status = http::StatusCode::OK;
    Ok(answer)
}
