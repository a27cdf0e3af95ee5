//! Octavia's quotas, which are identity's limits for the service `load-balancer`.

use std::sync::Arc;

use http::StatusCode;
use openstack::fields::quota;
use openstack::{Answer, Refusal, Service, Target};
use serde_json::{Value, json};

use super::api::{Balancing, Call};
use crate::api::quotas::{named_project, signed};
use crate::draft::Draft;
use crate::errors::{Result, invalid};
use crate::resources::Neutron;
use crate::rows::Kind;
use crate::service::Networking;

pub(crate) const DEFAULTS: [(Kind, u64); 5] = [
    (Kind::Balancer, 10),
    (Kind::Listener, 200),
    (Kind::MemberPool, 200),
    (Kind::Member, 5000),
    (Kind::Monitor, 200),
];
/// Their limits are only stored.
const UNSUPPORTED: [(&str, u64); 2] = [("l7policy", 0), ("l7rule", 0)];

fn resources() -> impl Iterator<Item = (&'static str, u64)> {
    DEFAULTS
        .into_iter()
        .map(|(kind, default)| (kind.name(), default))
        .chain(UNSUPPORTED)
}

impl Networking {
    /// In the order of [`resources`].
    async fn balancer_quotas(&self, project: &str) -> Result<Vec<(&'static str, u64)>> {
        let limits = self.identity.limits(Balancing::NAME, project).await?;
        Ok(resources()
            .map(|(name, default)| {
                (
                    name,
                    limits.get(name).map_or(default, |limit| limit.unwrap_or(u64::MAX)),
                )
            })
            .collect())
    }

    pub(crate) async fn check_balancer_quotas(&self, draft: &Draft, project: &str) -> Result {
        let grows = |kind| draft.usage(project, kind) > draft.before.usage(project, kind);
        if DEFAULTS.iter().any(|(kind, _)| grows(*kind)) {
            for ((name, limit), (kind, _)) in self.balancer_quotas(project).await?.into_iter().zip(DEFAULTS) {
                if grows(kind) && draft.usage(project, kind) > limit {
                    return Err(Refusal::Forbidden(format!(
                        "Quota has been met for resources: {name}. The project's limit is {limit}."
                    )));
                }
            }
        }
        Ok(())
    }
}

async fn document(call: &Call, project: &str) -> Result<Value> {
    let quotas = call.service.0.balancer_quotas(project).await?;
    let mut document: Value = quotas.into_iter().map(|(name, limit)| (name, signed(limit))).collect();
    for older in ["load_balancer", "health_monitor"] {
        document[older] = document[older.replace('_', "")].clone();
    }
    Ok(document)
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer> {
    call.allow(&Target::default())?;
    let mut quotas = Vec::new();
    for project in call.service.0.identity.projects_with_limits(Balancing::NAME).await? {
        if call.filter("project_id").is_none_or(|wanted| wanted == project) {
            let mut quota = document(&call, &project).await?;
            quota["project_id"] = json!(project);
            quotas.push(quota);
        }
    }
    Ok(Answer::ok(json!({ "quotas": quotas })))
}

pub(super) async fn defaults(call: Arc<Call>) -> Result<Answer> {
    Ok(Answer::ok(json!({ "quota": document(&call, "").await? })))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer> {
    Ok(Answer::ok(
        json!({ "quota": document(&call, named_project(&call)?).await? }),
    ))
}

pub(super) async fn update(call: Arc<Call>) -> Result<Answer> {
    let (project, service, mut limits) = (named_project(&call)?, &call.service.0, Vec::new());
    let defaults = service.balancer_quotas("").await?;
    for (name, value) in openstack::form::inner(&call.body, "quota")? {
        let known = defaults.iter().find(|(known, _)| *known == name.replace('_', ""));
        let &(resource, default) = known.ok_or_else(|| invalid(name, "this service has no such resource"))?;
        let value = if value.is_null() {
            &json!(signed(default))
        } else {
            value
        };
        limits.push(quota::<Neutron>(name, value, (resource, signed(default)), 0)?);
    }
    service
        .identity
        .set_limits(Balancing::NAME, Some(project), &limits)
        .await?;
    Ok(Answer::accepted(json!({ "quota": document(&call, project).await? })))
}

pub(super) async fn reset(call: Arc<Call>) -> Result<Answer> {
    call.service
        .0
        .identity
        .reset_limits(Balancing::NAME, named_project(&call)?)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}
