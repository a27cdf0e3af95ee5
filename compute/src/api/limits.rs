//! What a project may have, and has.

use std::collections::BTreeMap;
use std::sync::Arc;

use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};

use super::differences::{Kind, as_of};
use super::version::{STRICT, Version};
use super::{Call, known_parameters, older, version_of};
use crate::Quota;
use crate::rows::names::{Resource, used};

/// From here on a quota set has nothing about networks.
const NO_NETWORKS: Version = Version(36);
/// From here on it has nothing about injected files.
const NO_FILES: Version = Version(57);

/// Clients know -1 for what has no limit.
fn most(limit: u64) -> i64 {
    i64::try_from(limit).unwrap_or(-1)
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    known_parameters(&call, STRICT, &["tenant_id"])?;
    let project = match call.filter("tenant_id") {
        Some(project) if openstack::form::is_id(project) => project.to_owned(),
        Some(_) => return Err(Refusal::invalid("tenant_id", "it is not a valid id")),
        None => call.project()?.id.clone(),
    };
    call.allow(&Target::project(&project))?;
    let ledger = &call.service.ledger;
    let quota = call.service.quota(&project).await?;
    let limits = json!({
        "maxTotalInstances": most(quota.instances),
        "maxTotalCores": most(quota.cores),
        "maxTotalRAMSize": most(quota.ram_mib),
        "maxTotalKeypairs": most(quota.key_pairs),
        "maxServerMeta": most(quota.metadata_items),
        "maxServerGroups": 0,
        "maxServerGroupMembers": 0,
        "totalInstancesUsed": ledger.count(&used(&project, Resource::Instances)).await?,
        "totalCoresUsed": ledger.count(&used(&project, Resource::Cores)).await?,
        "totalRAMUsed": ledger.count(&used(&project, Resource::Ram)).await?,
        "totalServerGroupsUsed": 0,
    });
    let Value::Object(limits) = limits else {
        return Ok(Answer::ok(limits));
    };
    let absolute = as_of(version_of(&call), Kind::Limits, limits, &older(&call));
    Ok(Answer::ok(json!({ "limits": { "rate": [], "absolute": absolute } })))
}

/// The project that the path names, if the caller may see it.
pub(super) fn named_project(call: &Call) -> Result<&str, Refusal> {
    let project = call.parameter("project_id");
    call.allow(&Target::project(project))?;
    match openstack::form::is_id(project) {
        true => Ok(project),
        false => Err(Refusal::invalid("project_id", "it is not a valid id")),
    }
}

/// The same limits as a quota set. Resources that Halo does not have get the limit 0.
fn quota_set(call: &Call, project: &str, quota: &Quota, shown: impl Fn(&str, i64) -> Value) -> Answer {
    let mut limits = vec![
        ("instances", quota.instances),
        ("cores", quota.cores),
        ("ram", quota.ram_mib),
        ("key_pairs", quota.key_pairs),
        ("metadata_items", quota.metadata_items),
        ("server_groups", 0),
        ("server_group_members", 0),
    ];
    if version_of(call) < NO_FILES {
        limits.extend(
            [
                "injected_files",
                "injected_file_content_bytes",
                "injected_file_path_bytes",
            ]
            .map(|name| (name, 0)),
        );
    }
    if version_of(call) < NO_NETWORKS {
        limits.extend(["fixed_ips", "floating_ips", "security_groups", "security_group_rules"].map(|name| (name, 0)));
    }
    let mut set = json!({ "id": project });
    for (name, limit) in limits {
        set[name] = shown(name, most(limit));
    }
    Answer::ok(json!({ "quota_set": set }))
}

pub(super) async fn quota(call: Arc<Call>) -> Result<Answer, Refusal> {
    let project = named_project(&call)?;
    // A user has no limits of their own, so the project's are theirs.
    known_parameters(&call, STRICT, &["user_id"])?;
    let quota = call.service.quota(project).await?;
    Ok(quota_set(&call, project, &quota, |_, limit| json!(limit)))
}

pub(super) async fn default_quota(call: Arc<Call>) -> Result<Answer, Refusal> {
    let project = named_project(&call)?;
    // No project has this id, so only the registered limits apply.
    let quota = call.service.quota("").await?;
    Ok(quota_set(&call, project, &quota, |_, limit| json!(limit)))
}

pub(super) async fn quota_in_detail(call: Arc<Call>) -> Result<Answer, Refusal> {
    let project = named_project(&call)?;
    known_parameters(&call, STRICT, &["user_id"])?;
    let quota = call.service.quota(project).await?;
    let mut in_use = BTreeMap::new();
    for (name, resource) in [
        ("instances", Resource::Instances),
        ("cores", Resource::Cores),
        ("ram", Resource::Ram),
    ] {
        in_use.insert(name, call.service.ledger.count(&used(project, resource)).await?);
    }
    let shown = |name: &str, limit| json!({ "limit": limit, "in_use": in_use.get(name).unwrap_or(&0), "reserved": 0 });
    Ok(quota_set(&call, project, &quota, shown))
}
