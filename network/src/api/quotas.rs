//! The quota API, which reads and writes identity's limits.

use std::sync::Arc;

use identity::NewLimit;
use openstack::fields::quota;
use openstack::fields::value::boolean;
use openstack::{Answer, Target};
use serde_json::{Value, json};

use super::{Api, Call};
use crate::errors::{Result, invalid};
use crate::resources::Neutron;
use crate::rows::Kind;

const SERVICE: &str = "network";
/// No project has this id, so only the registered limits apply to it.
const DEFAULTS: &str = "";
/// Resources that cannot be created. Their limits are stored, because configurations written for other clouds set them.
const UNSUPPORTED: [&str; 2] = ["rbac_policy", "subnetpool"];

pub(crate) fn signed(limit: u64) -> i64 {
    limit.try_into().unwrap_or(-1)
}

pub(crate) fn named_project(call: &Call<impl Api>) -> Result<&str> {
    let project = call.parameter("project_id");
    call.allow(&Target::project(project))?;
    match openstack::form::is_id(project) {
        true => Ok(project),
        false => Err(invalid("project_id", "it is not a valid id")),
    }
}

/// Each resource's name, limit and usage.
async fn resources(call: &Call, project: &str) -> Result<Vec<(&'static str, i64, u64)>> {
    let state = call.service.current().await?;
    let quotas = call.service.quotas(project).await?;
    let quotas = quotas.map(|(kind, limit)| (kind.name(), signed(limit), state.usage(project, kind)));
    let stored = call.service.identity.limits(SERVICE, project).await?;
    let others = UNSUPPORTED.map(|name| (name, stored.get(name).map_or(0, |limit| limit.map_or(-1, signed)), 0));
    Ok(quotas.into_iter().chain(others).collect())
}

async fn document(call: &Call, project: &str, detailed: bool) -> Result<Value> {
    let field = |(name, limit, used): (&'static str, i64, u64)| match detailed {
        true => (name, json!({ "limit": limit, "used": used, "reserved": 0 })),
        false => (name, json!(limit)),
    };
    Ok(resources(call, project).await?.into_iter().map(field).collect())
}

async fn respond(call: &Call, project: &str, detailed: bool) -> Result<Answer> {
    Ok(Answer::ok(json!({ "quota": document(call, project, detailed).await? })))
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer> {
    call.allow(&Target::default())?;
    let mut quotas = Vec::new();
    for project in call.service.identity.projects_with_limits(SERVICE).await? {
        let mut quota = document(&call, &project, false).await?;
        quota["project_id"] = json!(project);
        quota["tenant_id"] = json!(project);
        quotas.push(quota);
    }
    Ok(Answer::ok(json!({ "quotas": quotas })))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer> {
    respond(&call, named_project(&call)?, false).await
}

pub(super) async fn defaults(call: Arc<Call>) -> Result<Answer> {
    named_project(&call)?;
    respond(&call, DEFAULTS, false).await
}

pub(super) async fn details(call: Arc<Call>) -> Result<Answer> {
    respond(&call, named_project(&call)?, true).await
}

pub(super) async fn update(call: Arc<Call>) -> Result<Answer> {
    let project = named_project(&call)?;
    let fields = openstack::form::inner(&call.body, "quota")?;
    let force = fields.get("force").and_then(boolean) == Some(true);
    let (current, defaults) = (resources(&call, project).await?, resources(&call, DEFAULTS).await?);
    let mut limits = Vec::new();
    for (name, value) in fields {
        if matches!(name.as_str(), "force" | "check_limit") && boolean(value).is_some() {
            continue;
        }
        let known = current.iter().zip(&defaults).find(|((known, ..), _)| known == name);
        let (&(resource, _, used), &(_, default, _)) =
            known.ok_or_else(|| invalid(name, "this service has no such resource"))?;
        limits.push(quota::<Neutron>(
            name,
            value,
            (resource, default),
            if force { 0 } else { used },
        )?);
    }
    if let Some(ports) = limits.iter().find(|new| new.resource == Kind::Port.name()) {
        keep_derived_port_limits(&call, *ports).await?;
    }
    call.service
        .identity
        .set_limits(SERVICE, Some(project), &limits)
        .await?;
    respond(&call, project, false).await
}

/// Until a port limit is registered, a large server limit implies one. Setting another project's quota must not lower it.
async fn keep_derived_port_limits(call: &Call, ports: NewLimit) -> Result {
    let identity = &call.service.identity;
    if identity.limits(SERVICE, DEFAULTS).await?.contains_key(ports.resource) {
        return Ok(());
    }
    let mut derived = Vec::new();
    for project in identity.projects_with_limits("compute").await? {
        for (kind, limit) in call.service.quotas(&project).await? {
            if kind == Kind::Port && signed(limit) != ports.default {
                derived.push((project.clone(), signed(limit)));
            }
        }
    }
    for (project, limit) in derived {
        identity
            .set_limits(SERVICE, Some(&project), &[NewLimit { limit, ..ports }])
            .await?;
    }
    Ok(())
}

pub(super) async fn reset(call: Arc<Call>) -> Result<Answer> {
    call.service
        .identity
        .reset_limits(SERVICE, named_project(&call)?)
        .await?;
    Ok(Answer::nothing())
}
