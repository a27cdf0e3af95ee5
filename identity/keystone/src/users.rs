//! Users: create, update and delete; their passwords, groups and projects.

use std::sync::Arc;

use identity::Setter;
use identity::registry::directory_id;
use identity::registry::rights::{self, Actor, Place};
use openstack::form::{Document, inner, moment, text};
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};

use crate::Call;
use crate::kinds::{GROUP, PROJECT, USER};
use crate::manager_bounds::refuse_above;
use crate::resources::{
    all, change, end_tokens_if_disabled, given, listing, make, one, refuse_immutable, require, require_or_hide, unmake,
};
use crate::restrictions::listing_with_restrictions;

pub(crate) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let domain = call.listed_domain();
    call.allow(&Target {
        domain,
        ..Target::default()
    })?;
    if let Some(id) = domain {
        call.service.find_users(id, call.filter("name")).await?;
    }
    let rows = all(&call, &USER).await?;
    let here = rows
        .into_iter()
        .filter(|(_, row)| domain.is_none() || text(row, "domain_id") == domain);
    listing_with_restrictions(&call, &USER, here.map(|(id, row)| (id, presented(row))).collect()).await
}

pub(crate) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("user_id");
    let row = readable(&call, id).await?;
    Ok(Answer::ok(one(&call, &USER, id, &presented(row))))
}

pub(crate) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let mut row = USER.form.created(given(&call, &USER)?)?;
    let domain = text(&row, "domain_id").unwrap_or_else(|| call.own_domain()).to_owned();
    call.allow(&Target::domain(&domain))?;
    if rights::usable_domain(call.service.records(), &domain).await?.is_none() {
        return Err(Refusal::no_such("domain", &domain));
    }
    refuse_in_directory(&call, &domain).await?;
    row.insert("domain_id".into(), json!(domain));
    row.entry("enabled").or_insert(json!(true));
    row.entry("options").or_insert(json!({}));
    if let Some(password) = row
        .remove("password")
        .and_then(|password| password.as_str().map(str::to_owned))
    {
        call.service.set_password(&mut row, &password, Setter::Other).await?;
    }
    let id = call.service.records().new_id();
    make(&call, &USER, &domain, &id, &row).await?;
    Ok(Answer::created(one(&call, &USER, &id, &presented(row))))
}

pub(crate) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("user_id");
    let row = require_or_hide(&call, &USER, id).await?;
    let domain = text(&row, "domain_id").unwrap_or_default().to_owned();
    call.allow(&Target::domain(&domain))?;
    refuse_above(&call, &Actor::User(id.to_owned())).await?;
    refuse_shadow(&row)?;
    let mut given = given(&call, &USER)?.clone();
    refuse_immutable(&USER, &row, Some(&given))?;
    let password = given.remove("password");
    let mut hashed = Document::new();
    if let Some(Value::String(password)) = &password {
        hashed.clone_from(&row);
        call.service.set_password(&mut hashed, password, Setter::Other).await?;
    }
    let now = call.service.records().now_ms();
    let after = change(&call, &USER, &domain, id, |before| {
        let mut after = USER.form.patched(before, &given)?;
        for (name, value) in hashed
            .iter()
            .filter(|(name, _)| name.starts_with("_password") || *name == "_tokens_from_ms")
        {
            after.insert(name.clone(), value.clone());
        }
        end_tokens_if_disabled(before, &mut after, now);
        Ok(after)
    })
    .await?;
    Ok(Answer::ok(one(&call, &USER, id, &presented(after))))
}

pub(crate) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("user_id");
    let row = require_or_hide(&call, &USER, id).await?;
    call.allow(&Target::domain(text(&row, "domain_id").unwrap_or_default()))?;
    refuse_above(&call, &Actor::User(id.to_owned())).await?;
    refuse_immutable(&USER, &row, None)?;
    remove_with_all(&call, id, &row).await?;
    call.service.records().settle().await;
    Ok(Answer::nothing())
}

/// Removes a user and everything that is theirs.
pub(crate) async fn remove_with_all(call: &Call, id: &str, row: &Document) -> Result<(), Refusal> {
    let domain = text(row, "domain_id").unwrap_or_default();
    call.service.remove_invitation_of(id).await?;
    unmake(call, &USER, domain, id, row).await?;
    crate::assignments::forget(call, |one| one.actor == Actor::User(id.to_owned())).await?;
    call.service.remove_links_of(id).await?;
    crate::groups::forget_user(call, id).await?;
    crate::credentials::forget(call, |user, _| user == Some(id)).await?;
    crate::application_credentials::forget(call, |credential| credential.user == id).await?;
    crate::application_credentials::forget_rules(call, id).await?;
    crate::trusts::forget(call, |trust| trust.trustor == id || trust.trustee == id).await
}

/// `POST /v3/users/{id}/password`: whoever knows the old one; a token is not asked for, an expired password may be
/// changed this way.
pub(crate) async fn change_password(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("user_id");
    let body = inner(&call.body, "user")?;
    let (Some(old), Some(new)) = (text(body, "original_password"), text(body, "password")) else {
        return Err(Refusal::BadRequest(
            "'original_password' and 'password' are required properties".into(),
        ));
    };
    call.allow(&Target::user(id))?;
    call.service.may_change_password(id, old, new, call.peer).await?;
    let mut hashed = require(&call, &USER, id).await?;
    call.service.set_password(&mut hashed, new, Setter::User).await?;
    let domain = text(&hashed, "domain_id").unwrap_or_default();
    change(&call, &USER, domain, id, |before| {
        let mut after = before.clone();
        for (name, value) in hashed.iter().filter(|(name, _)| name.starts_with('_')) {
            after.insert(name.clone(), value.clone());
        }
        Ok(after)
    })
    .await?;
    Ok(Answer::nothing())
}

pub(crate) async fn list_groups(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("user_id");
    readable(&call, id).await?;
    let mut rows = Vec::new();
    for group in rights::groups_of(call.service.records(), id).await? {
        if let Some((_, row)) = call.service.records().get::<Document>(GROUP.table, &group).await? {
            rows.push((group, row));
        }
    }
    Ok(listing(&call, &GROUP, rows))
}

pub(crate) async fn list_projects(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("user_id");
    readable(&call, id).await?;
    Ok(listing(&call, &PROJECT, projects_of(&call, id).await?))
}

/// The projects a user has a role in.
pub(crate) async fn projects_of(call: &Call, user: &str) -> Result<Vec<(String, Document)>, Refusal> {
    let records = call.service.records();
    let assigned = rights::assigned_to(records, user).await?;
    let inherits = assigned.iter().any(|one| one.inherited);
    let mut rows = Vec::new();
    for (id, row) in all(call, &PROJECT).await? {
        let direct = assigned
            .iter()
            .any(|one| !one.inherited && one.place == Place::Project(id.clone()));
        if !direct && !inherits {
            continue;
        }
        let Some(located) = rights::usable_project(records, &id).await? else {
            continue;
        };
        let scope = identity::token::Scope::Project(located.project);
        if assigned
            .iter()
            .any(|one| rights::counts_for(one, &scope, &located.above))
        {
            rows.push((id, row));
        }
    }
    Ok(rows)
}

/// A user the caller may see; for others there is none, so that ids cannot be guessed.
async fn readable(call: &Call, id: &str) -> Result<Document, Refusal> {
    let row = require_or_hide(call, &USER, id).await?;
    call.allow(&Target {
        domain: text(&row, "domain_id"),
        user: Some(id),
        project: None,
    })?;
    Ok(row)
}

/// A user's row with what Keystone computes.
pub(crate) fn presented(mut row: Document) -> Document {
    let expires = row.get("_password_expires_ms").and_then(Value::as_u64);
    row.insert(
        "password_expires_at".into(),
        expires.map_or(Value::Null, |ms| json!(moment(ms).trim_end_matches('Z'))),
    );
    row.entry("options").or_insert(json!({}));
    if row.get("default_project_id") == Some(&Value::Null) {
        row.remove("default_project_id");
    }
    row
}

/// Refuses to make what a directory keeps.
pub(crate) async fn refuse_in_directory(call: &Call, domain: &str) -> Result<(), Refusal> {
    if call.service.has_directory(domain).await? {
        Err(read_only())
    } else {
        Ok(())
    }
}

/// Refuses to change what a directory keeps. Removing it is fine: what is ours goes with it, and it comes back when it is
/// looked for.
pub(crate) fn refuse_shadow(row: &Document) -> Result<(), Refusal> {
    if directory_id(row).is_some() {
        return Err(read_only());
    }
    Ok(())
}

fn read_only() -> Refusal {
    Refusal::Forbidden(
        "The users and groups of this domain are managed in an LDAP directory and cannot be changed here.".into(),
    )
}
