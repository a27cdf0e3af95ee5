//! Quota sets and the quota class `default`, which read and write identity's limits.

use std::sync::Arc;

use http::StatusCode;
use openstack::fields::{JsonSchema, ReadField, quota};
use openstack::{Answer, Refusal, Target};
use serde_json::json;

use super::check::{Fields, truth};
use super::limits::{most, named_project};
use super::version::{STRICT, Version};
use super::{Call, known_parameters, version_of};
use crate::quota::{LIMITS, SERVICE};
use crate::rows::names::{Resource, used};

/// No project has this id, so only the registered limits apply to it.
const DEFAULTS: &str = "";
/// The first versions without network resources, for projects and for classes.
const NO_NETWORKS: Version = Version(36);
const NO_NETWORKS_IN_CLASSES: Version = Version(50);
/// The first version without injected files.
const NO_FILES: Version = Version(57);

/// Fields that a version has for resources that this API cannot create. Their limits are stored, because
/// configurations written for other clouds set them.
fn unsupported(call: &Call, no_networks: Version) -> Vec<&'static str> {
    let mut fields = Vec::new();
    if version_of(call) < NO_FILES {
        fields.extend([
            "injected_files",
            "injected_file_content_bytes",
            "injected_file_path_bytes",
        ]);
    }
    if version_of(call) < no_networks {
        fields.extend(["fixed_ips", "floating_ips", "security_groups", "security_group_rules"]);
    }
    fields
}

/// Each field of the request's version, with its name in identity and its default.
fn resources(call: &Call, no_networks: Version) -> Vec<(&'static str, &'static str, i64)> {
    let mut defaults = call.service.options.quota;
    let enforced = LIMITS.map(|(name, resource, field)| (name, resource, most(*field(&mut defaults))));
    let others = unsupported(call, no_networks).into_iter().map(|name| (name, name, 0));
    enforced.into_iter().chain(others).collect()
}

async fn document(call: &Call, project: &str, no_networks: Version) -> Result<Fields, Refusal> {
    let stored = call.service.identity.limits(SERVICE, project).await?;
    let fields = resources(call, no_networks)
        .into_iter()
        .map(|(name, resource, default)| {
            let limit = stored.get(resource).map_or(default, |limit| limit.map_or(-1, most));
            (name.to_owned(), json!(limit))
        });
    Ok(fields.collect())
}

async fn in_use(call: &Call, project: &str, name: &str) -> Result<u64, Refusal> {
    let counted = [
        Resource::Instances,
        Resource::Cores,
        Resource::Ram,
        Resource::ServerGroups,
    ];
    match counted.into_iter().find(|resource| resource.name() == name) {
        Some(resource) => Ok(call.service.ledger.count(&used(project, resource)).await?),
        None => Ok(0),
    }
}

fn respond(key: &str, id: &str, mut set: Fields) -> Answer {
    set.insert("id".into(), json!(id));
    Answer::ok(json!({ key: set }))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let project = named_project(&call)?;
    // A user has no limits of their own, so the project's are theirs.
    known_parameters(&call, STRICT, &["user_id"])?;
    Ok(respond(
        "quota_set",
        project,
        document(&call, project, NO_NETWORKS).await?,
    ))
}

pub(super) async fn defaults(call: Arc<Call>) -> Result<Answer, Refusal> {
    let project = named_project(&call)?;
    Ok(respond(
        "quota_set",
        project,
        document(&call, DEFAULTS, NO_NETWORKS).await?,
    ))
}

pub(super) async fn details(call: Arc<Call>) -> Result<Answer, Refusal> {
    let project = named_project(&call)?;
    known_parameters(&call, STRICT, &["user_id"])?;
    let mut set = document(&call, project, NO_NETWORKS).await?;
    for (name, limit) in &mut set {
        let in_use = in_use(&call, project, name).await?;
        *limit = json!({ "limit": limit, "in_use": in_use, "reserved": 0 });
    }
    Ok(respond("quota_set", project, set))
}

/// Checks all limits of a request, then stores them for a project or as the defaults.
async fn store(call: &Call, project: Option<&str>, fields: &Fields, no_networks: Version) -> Result<(), Refusal> {
    let force = fields.read("force", truth)? == Some(true);
    let resources = resources(call, no_networks);
    let mut limits = Vec::new();
    for (name, value) in fields.iter().filter(|(name, _)| *name != "force") {
        let refuse = |why: &str| Refusal::invalid(name, why);
        let known = resources.iter().find(|(known, ..)| known == name);
        let &(_, resource, default) = known.ok_or_else(|| refuse("the compute service has no such resource"))?;
        let used = in_use(call, project.unwrap_or(DEFAULTS), name).await?;
        limits.push(quota::<JsonSchema>(
            name,
            value,
            (resource, default),
            if force { 0 } else { used },
        )?);
    }
    Ok(call.service.identity.set_limits(SERVICE, project, &limits).await?)
}

fn changed_project(call: &Call) -> Result<&str, Refusal> {
    let project = named_project(call)?;
    known_parameters(call, STRICT, &["user_id"])?;
    match call.filter("user_id") {
        Some(_) => Err(Refusal::invalid(
            "user_id",
            "quotas are set for projects, not for users",
        )),
        None => Ok(project),
    }
}

pub(super) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    let project = changed_project(&call)?;
    store(
        &call,
        Some(project),
        openstack::form::inner(&call.body, "quota_set")?,
        NO_NETWORKS,
    )
    .await?;
    Ok(Answer::ok(
        json!({ "quota_set": document(&call, project, NO_NETWORKS).await? }),
    ))
}

pub(super) async fn reset(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.service
        .identity
        .reset_limits(SERVICE, changed_project(&call)?)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

async fn class_document(call: &Call) -> Result<Fields, Refusal> {
    let mut set = document(call, DEFAULTS, NO_NETWORKS_IN_CLASSES).await?;
    set.retain(|name, _| version_of(call) >= NO_NETWORKS_IN_CLASSES || !name.starts_with("server_group"));
    Ok(set)
}

pub(super) async fn show_class(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    Ok(respond("quota_class_set", "default", class_document(&call).await?))
}

pub(super) async fn update_class(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    store(
        &call,
        None,
        openstack::form::inner(&call.body, "quota_class_set")?,
        NO_NETWORKS_IN_CLASSES,
    )
    .await?;
    Ok(Answer::ok(json!({ "quota_class_set": class_document(&call).await? })))
}
