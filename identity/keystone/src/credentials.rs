//! The credentials API. A credential of type `ec2` is an S3 key; the others (`totp`, `cert`, …) are encrypted blobs.

use std::sync::Arc;

use identity::IdentityError;
use identity::registry::tables::CREDENTIALS;
use identity::registry::{AccessKeyRow, CredentialRow, Owner, access_keys};
use openstack::form::{Document, inner, is_id, text};
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::credential_bounds::{Bounds, owner_of_key};
use crate::ec2::{check_new, is_name, may_see_secrets, name_and_limits, scope_in, with_limits, with_secret};
use crate::kinds::{PROJECT, USER};
use crate::resources::{hidden, listing_of, require};
use crate::{Call, quota};

/// The largest blob, in bytes.
const BLOB_BYTES_MAX: usize = 64 * 1024;

/// Either kind.
enum Found {
    Key(String, AccessKeyRow),
    Sealed(String, CredentialRow),
}

impl Found {
    fn user(&self) -> Option<&str> {
        match self {
            Self::Key(_, row) => row.user.as_deref(),
            Self::Sealed(_, row) => Some(&row.user),
        }
    }

    fn is_within(&self, bounds: &Bounds) -> bool {
        match self {
            Self::Key(_, row) => bounds.covers_key(row),
            Self::Sealed(_, row) => bounds.covers_kind(&row.kind),
        }
    }
}

pub(crate) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let caller = call.caller()?;
    let own = caller.user.id.clone();
    // Without rights on everybody's, one sees the own.
    let everybody = call.may(&Target::default());
    call.allow(&Target::user(&own))?;
    let (mut shown, bounds) = (Vec::new(), Bounds::of(&call).await?);
    let is_wanted = |user: Option<&str>, _: Option<&str>| {
        call.filter("user_id").is_none_or(|wanted| user == Some(wanted)) && (everybody || user == Some(own.as_str()))
    };
    for found in select(&call, is_wanted).await? {
        if found.is_within(&bounds) {
            let document = document(&call, &found)?;
            if call.filter("type").is_none_or(|wanted| document["type"] == *wanted) {
                shown.push(document);
            }
        }
    }
    Ok(listing_of(&call, "credentials", shown))
}

pub(crate) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let found = allowed(&call).await?;
    Ok(Answer::ok(json!({ "credential": document(&call, &found)? })))
}

pub(crate) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let given = inner(&call.body, "credential")?;
    let (Some(kind), Some(blob)) = (text(given, "type"), given.get("blob").and_then(Value::as_str)) else {
        return Err(Refusal::BadRequest("'type' and 'blob' are required properties".into()));
    };
    let caller = call.caller()?;
    let user = text(given, "user_id").unwrap_or(&caller.user.id).to_owned();
    let project = text(given, "project_id").map(str::to_owned);
    call.allow(&Target::user(&user))?;
    if blob.len() > BLOB_BYTES_MAX || kind.is_empty() || kind.len() > 255 {
        return Err(Refusal::invalid("blob", "the type or the blob is too long"));
    }
    require(&call, &USER, &user).await?;
    if !Bounds::of(&call).await?.covers_kind(kind) {
        return Err(Refusal::not_allowed(call.action));
    }
    let found = if kind == "ec2" {
        ec2_key(&call, &user, project, blob).await?
    } else {
        let id = call.service.records().new_id();
        let row = CredentialRow {
            kind: kind.to_owned(),
            user,
            project,
            blob: call.service.seal_blob(&id, blob),
        };
        check_quota(&call, &id, &row).await?;
        call.service.records().insert(CREDENTIALS, &id, &row).await?;
        Found::Sealed(id, row)
    };
    Ok(Answer::created(json!({ "credential": document(&call, &found)? })))
}

/// An EC2 credential brought by its user: only for a project in which the user has a role.
async fn ec2_key(call: &Call, user: &str, project: Option<String>, blob: &str) -> Result<Found, Refusal> {
    let wrong = |why: &str| Refusal::BadRequest(format!("Invalid blob in credential: {why}"));
    let blob: Value = serde_json::from_str(blob).map_err(|_| wrong("it is not JSON"))?;
    let (Some(access), Some(secret)) = (blob["access"].as_str(), blob["secret"].as_str()) else {
        return Err(wrong("access and secret are needed"));
    };
    let Some(project) = project else {
        return Err(Refusal::BadRequest(
            "'project_id' is required for a credential of type ec2".into(),
        ));
    };
    // The `openstack` client can only fill the blob, but an expiry beside it must not be lost either.
    let mut given = inner(&call.body, "credential")?.clone();
    let in_blob = blob.as_object().cloned().unwrap_or_default();
    given.extend(in_blob.into_iter().filter(|(_, value)| !value.is_null() && value != ""));
    // Release 0.2 accepted anything here, and only a lost expiry would do harm.
    given.retain(|field, value| field != "name" || value.as_str().is_some_and(is_name));
    // Before `check_new`, which may remove an expired key.
    name_and_limits(call, &given, Owner::default())?;
    check_new(call, user, &project).await?;
    let (name, owner) = name_and_limits(call, &given, owner_of_key(call, user, &project)?)?;
    let directory = call.service.directory();
    let made = directory.import_key_of(&project, name, owner, access, secret).await;
    made.map_err(|error| match error {
        IdentityError::Taken => {
            Refusal::Conflict("Conflict occurred attempting to store credential - Duplicate entry.".into())
        }
        other => other.into(),
    })?;
    let row = access_keys::get(call.service.records(), access).await?;
    let row = row.ok_or(Refusal::Unavailable)?;
    Ok(Found::Key(access.to_owned(), row))
}

pub(crate) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    let found = allowed(&call).await?;
    let given = inner(&call.body, "credential")?;
    let (id, mut row) = match found {
        Found::Sealed(id, row) => (id, row),
        Found::Key(access, row) => return narrow(&call, access, row, given).await,
    };
    if text(given, "user_id").is_some_and(|user| user != row.user) {
        return Err(Refusal::Forbidden(
            "A credential cannot be given to another user.".into(),
        ));
    }
    if let Some(kind) = text(given, "type") {
        if kind == "ec2" || kind.is_empty() || kind.len() > 255 || !Bounds::of(&call).await?.covers_kind(kind) {
            return Err(Refusal::invalid(
                "type",
                "the credential cannot be changed to this type",
            ));
        }
        kind.clone_into(&mut row.kind);
    }
    if let Some(project) = text(given, "project_id") {
        require(&call, &PROJECT, project).await?;
        row.project = Some(project.to_owned());
    }
    if let Some(blob) = text(given, "blob") {
        if blob.len() > BLOB_BYTES_MAX {
            return Err(Refusal::invalid("blob", "it is too long"));
        }
        let before = std::mem::replace(&mut row.blob, call.service.seal_blob(&id, blob));
        if row.blob.len() > before.len() {
            check_quota(&call, &id, &row).await?;
        }
    }
    call.service.records().put(CREDENTIALS, &id, &row).await?;
    Ok(Answer::ok(
        json!({ "credential": document(&call, &Found::Sealed(id, row))? }),
    ))
}

/// The one change of an S3 key. As with a new key, `scope` may be in the blob or beside it.
async fn narrow(call: &Call, access: String, mut row: AccessKeyRow, given: &Document) -> Result<Answer, Refusal> {
    let mut blob = text(given, "blob")
        .map_or(Ok(Document::new()), serde_json::from_str)
        .ok();
    let in_blob = blob
        .as_mut()
        .map(|blob| scope_in(blob).inspect(|_| drop(blob.remove("scope"))));
    let scope = in_blob.transpose()?.flatten().or(scope_in(given)?);
    let is_same = |field, value: Option<&str>| text(given, field).is_none_or(|given| Some(given) == value);
    let changes_nothing_else = blob.is_some_and(|blob| blob.is_empty())
        && is_same("type", Some("ec2"))
        && is_same("user_id", row.user.as_deref())
        && is_same("project_id", Some(&row.project));
    let Some(scope) = scope.filter(|_| changes_nothing_else) else {
        return Err(Refusal::BadRequest(
            "An EC2 credential cannot be changed, except for narrowing its scope: create a new one.".into(),
        ));
    };
    row.scope = Some(call.service.directory().narrow_key(&access, scope).await?);
    Ok(Answer::ok(
        json!({ "credential": document(call, &Found::Key(access, row))? }),
    ))
}

/// Refuses more than the user of a row may keep, once it stands under `id`.
async fn check_quota(call: &Call, id: &str, row: &CredentialRow) -> Result<(), Refusal> {
    let is_own = |one: &CredentialRow| one.user == row.user;
    let mut others = call.service.records().select(CREDENTIALS, is_own).await?;
    others.retain(|(other, _)| other != id);
    quota::check("credentials", &others, row)
}

pub(crate) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    match allowed(&call).await? {
        Found::Key(access, _) => call.service.directory().revoke_key(&access).await?,
        Found::Sealed(id, _) => {
            call.service.records().remove(CREDENTIALS, &id).await?;
            call.service.records().settle().await;
        }
    }
    Ok(Answer::nothing())
}

/// Removes all credentials of some user or project.
pub(crate) async fn forget(call: &Call, unwanted: impl Fn(Option<&str>, Option<&str>) -> bool) -> Result<(), Refusal> {
    for found in select(call, unwanted).await? {
        match &found {
            Found::Key(access, _) => access_keys::remove(call.service.records(), access).await?,
            Found::Sealed(id, _) => call.service.records().remove(CREDENTIALS, id).await?,
        }
    }
    Ok(())
}

/// Users' credentials of both kinds, by user and project.
async fn select(call: &Call, is_wanted: impl Fn(Option<&str>, Option<&str>) -> bool) -> Result<Vec<Found>, Refusal> {
    let records = call.service.records();
    let is_key = |_: &str, row: &AccessKeyRow| row.user.is_some() && is_wanted(row.user.as_deref(), Some(&row.project));
    let is_other = |row: &CredentialRow| is_wanted(Some(&row.user), row.project.as_deref());
    let keys = access_keys::select(records, is_key).await?;
    let others = records.select(CREDENTIALS, is_other).await?.into_iter();
    let keys = keys.into_iter().map(|(access, row)| Found::Key(access, row));
    Ok(keys.chain(others.map(|(id, row)| Found::Sealed(id, row))).collect())
}

/// The credential of the path, if the caller may do the endpoint's action to it; else 403, there or not.
async fn allowed(call: &Call) -> Result<Found, Refusal> {
    let id = call.parameter("credential_id");
    let not_there = || hidden(call, Refusal::no_such("credential", id));
    if !is_id(id) {
        return Err(not_there());
    }
    let sealed = call.service.records().get::<CredentialRow>(CREDENTIALS, id).await?;
    let found = match sealed {
        Some((_, row)) => Some(Found::Sealed(id.to_owned(), row)),
        None => {
            let has_id = |access: &str, row: &AccessKeyRow| row.user.is_some() && key_id(access) == id;
            let key = access_keys::select(call.service.records(), has_id).await?.pop();
            key.map(|(access, row)| Found::Key(access, row))
        }
    };
    let bounds = Bounds::of(call).await?;
    let found = found.filter(|found| found.is_within(&bounds)).ok_or_else(not_there)?;
    call.allow(&Target {
        user: found.user(),
        ..Target::default()
    })?;
    Ok(found)
}

/// The id of an EC2 credential: the hash of its access key, as with Keystone.
fn key_id(access: &str) -> String {
    hex::encode(Sha256::digest(access.as_bytes()))
}

fn document(call: &Call, found: &Found) -> Result<Value, Refusal> {
    let (id, kind, user, project, blob) = match found {
        Found::Key(access, row) => {
            let blob = with_secret(call, json!({ "access": access, "trust_id": row.trust }), access, row)?;
            let blob = with_limits(blob, row).to_string();
            (key_id(access), "ec2", row.user.clone(), Some(row.project.clone()), blob)
        }
        Found::Sealed(id, row) => {
            // A system reader would gain a user's second factor.
            let blob = match may_see_secrets(call, Some(&row.user))? {
                true => call.service.open_blob(id, row)?.to_string(),
                false => String::new(),
            };
            (
                id.clone(),
                row.kind.as_str(),
                Some(row.user.clone()),
                row.project.clone(),
                blob,
            )
        }
    };
    Ok(json!({
        "id": id, "type": kind, "user_id": user, "project_id": project, "blob": blob,
        "links": { "self": format!("{}/v3/credentials/{id}", call.base) },
    }))
}
