//! Groups and their members.

use std::sync::Arc;

use identity::registry::Mark;
use identity::registry::rights::{self, Actor};
use identity::registry::tables::MEMBERS;
use openstack::form::{Document, text};
use openstack::{Answer, Refusal, Target};
use serde_json::json;

use crate::Call;
use crate::kinds::{GROUP, USER};
use crate::manager_bounds::refuse_above;
use crate::resources::{all, change, given, listing, make, one, require, require_or_hide, unmake};
use crate::restrictions::listing_with_restrictions;
use crate::users::{presented, refuse_in_directory, refuse_shadow};

pub(crate) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let domain = call.listed_domain();
    call.allow(&Target {
        domain,
        ..Target::default()
    })?;
    if let Some(id) = domain {
        call.service.find_groups(id, call.filter("name")).await?;
    }
    let rows = all(&call, &GROUP).await?;
    let here = rows
        .into_iter()
        .filter(|(_, row)| domain.is_none() || text(row, "domain_id") == domain);
    listing_with_restrictions(&call, &GROUP, here.collect()).await
}

pub(crate) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("group_id");
    let row = allowed(&call, id).await?;
    Ok(Answer::ok(one(&call, &GROUP, id, &row)))
}

pub(crate) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let mut row = GROUP.form.created(given(&call, &GROUP)?)?;
    let domain = text(&row, "domain_id").unwrap_or_else(|| call.own_domain()).to_owned();
    call.allow(&Target::domain(&domain))?;
    if rights::usable_domain(call.service.records(), &domain).await?.is_none() {
        return Err(Refusal::no_such("domain", &domain));
    }
    refuse_in_directory(&call, &domain).await?;
    row.insert("domain_id".into(), json!(domain));
    row.entry("description").or_insert(json!(""));
    let id = call.service.records().new_id();
    make(&call, &GROUP, &domain, &id, &row).await?;
    Ok(Answer::created(one(&call, &GROUP, &id, &row)))
}

pub(crate) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("group_id");
    let row = allowed(&call, id).await?;
    refuse_above(&call, &Actor::Group(id.to_owned())).await?;
    refuse_shadow(&row)?;
    let domain = text(&row, "domain_id").unwrap_or_default();
    let given = given(&call, &GROUP)?;
    let after = change(&call, &GROUP, domain, id, |before| GROUP.form.patched(before, given)).await?;
    Ok(Answer::ok(one(&call, &GROUP, id, &after)))
}

pub(crate) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("group_id");
    let row = allowed(&call, id).await?;
    refuse_above(&call, &Actor::Group(id.to_owned())).await?;
    remove_with_all(&call, id, &row).await?;
    call.service.records().settle().await;
    Ok(Answer::nothing())
}

/// Removes a group, its members and its roles.
pub(crate) async fn remove_with_all(call: &Call, id: &str, row: &Document) -> Result<(), Refusal> {
    unmake(call, &GROUP, text(row, "domain_id").unwrap_or_default(), id, row).await?;
    crate::assignments::forget(call, |one| one.actor == Actor::Group(id.to_owned())).await?;
    let suffix = format!("/{id}");
    let is_member = |key: &str, _: &Mark| key.ends_with(&suffix);
    for (key, _) in call.service.records().select_keyed(MEMBERS, is_member).await? {
        call.service.records().remove(MEMBERS, &key).await?;
    }
    Ok(())
}

pub(crate) async fn list_users(call: Arc<Call>) -> Result<Answer, Refusal> {
    let id = call.parameter("group_id");
    allowed(&call, id).await?;
    let suffix = format!("/{id}");
    let mut rows = Vec::new();
    let is_member = |key: &str, _: &Mark| key.ends_with(&suffix);
    for (key, _) in call.service.records().select_keyed(MEMBERS, is_member).await? {
        if let Some(user) = key.strip_suffix(&suffix)
            && let Some((_, row)) = call.service.records().get::<Document>(USER.table, user).await?
        {
            rows.push((user.to_owned(), presented(row)));
        }
    }
    Ok(listing(&call, &USER, rows))
}

pub(crate) async fn add_user(call: Arc<Call>) -> Result<Answer, Refusal> {
    let key = membership(&call).await?;
    refuse_above(&call, &Actor::User(call.parameter("user_id").to_owned())).await?;
    refuse_above(&call, &Actor::Group(call.parameter("group_id").to_owned())).await?;
    refuse_shadow(&require(&call, &GROUP, call.parameter("group_id")).await?)?;
    if identity::sso::is_of_rule(call.service.records(), call.parameter("group_id")).await? {
        return Err(Refusal::Forbidden(
            "Single sign-on sets the members of this group. Add the user at the identity provider.".into(),
        ));
    }
    call.service.records().put(MEMBERS, &key, &Mark {}).await?;
    Ok(Answer::nothing())
}

pub(crate) async fn check_user(call: Arc<Call>) -> Result<Answer, Refusal> {
    let key = membership(&call).await?;
    match call.service.records().get::<Mark>(MEMBERS, &key).await? {
        Some(_) => Ok(Answer::nothing()),
        None => Err(Refusal::NotFound(format!(
            "Could not find user {} in group {}.",
            call.parameter("user_id"),
            call.parameter("group_id")
        ))),
    }
}

pub(crate) async fn remove_user(call: Arc<Call>) -> Result<Answer, Refusal> {
    check_user(call.clone()).await?;
    let key = membership(&call).await?;
    refuse_above(&call, &Actor::User(call.parameter("user_id").to_owned())).await?;
    refuse_above(&call, &Actor::Group(call.parameter("group_id").to_owned())).await?;
    refuse_shadow(&require(&call, &GROUP, call.parameter("group_id")).await?)?;
    call.service.records().remove(MEMBERS, &key).await?;
    call.service.records().settle().await;
    Ok(Answer::nothing())
}

/// Takes a user out of all groups.
pub(crate) async fn forget_user(call: &Call, user: &str) -> Result<(), Refusal> {
    for group in rights::groups_of(call.service.records(), user).await? {
        call.service
            .records()
            .remove(MEMBERS, &format!("{user}/{group}"))
            .await?;
    }
    Ok(())
}

/// The key of the membership a request is about; both must be there, and both in the domain the caller has rights on.
async fn membership(call: &Call) -> Result<String, Refusal> {
    let (group, user) = (call.parameter("group_id"), call.parameter("user_id"));
    allowed(call, group).await?;
    let row = require(call, &USER, user).await?;
    call.allow(&Target {
        domain: text(&row, "domain_id"),
        ..Target::default()
    })?;
    Ok(format!("{user}/{group}"))
}

async fn allowed(call: &Call, id: &str) -> Result<Document, Refusal> {
    let row = require_or_hide(call, &GROUP, id).await?;
    call.allow(&Target::domain(text(&row, "domain_id").unwrap_or_default()))?;
    Ok(row)
}
