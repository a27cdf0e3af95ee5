//! A project's limits and current usage.

use std::sync::Arc;

use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};

use super::differences::{Kind, as_of};
use super::version::STRICT;
use super::{Call, known_parameters, older, version_of};
use crate::rows::names::{Resource, used};

/// Clients know -1 for what has no limit.
pub(super) fn most(limit: u64) -> i64 {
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
        "maxServerGroups": most(quota.server_groups),
        "maxServerGroupMembers": most(quota.server_group_members),
        "totalInstancesUsed": ledger.count(&used(&project, Resource::Instances)).await?,
        "totalCoresUsed": ledger.count(&used(&project, Resource::Cores)).await?,
        "totalRAMUsed": ledger.count(&used(&project, Resource::Ram)).await?,
        "totalServerGroupsUsed": ledger.count(&used(&project, Resource::ServerGroups)).await?,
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
