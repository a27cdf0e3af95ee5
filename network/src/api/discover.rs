//! What the service says about itself: versions and extensions.

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::{Call, plural};
use crate::errors::Result;
use crate::rows::Kind;

/// The extensions that are implemented, by alias.
const EXTENSIONS: &[(&str, &str)] = &[
    ("allowed-address-pairs", "Further source addresses of a port"),
    ("binding", "The host of a port"),
    ("empty-string-filtering", "Filters for empty attributes"),
    ("ext-gw-mode", "Router gateways with or without SNAT"),
    ("external-net", "External networks"),
    ("extraroute", "Routes of routers"),
    ("extraroute-atomic", "Adding and removing single routes"),
    ("filter-validation", "Refusal of unknown filters"),
    ("fip-port-details", "Port details in floating IPs"),
    ("ip-substring-filtering", "Port filters by a part of an address"),
    ("net-mtu", "The MTU of a network"),
    ("net-mtu-writable", "Setting the MTU of a network"),
    ("pagination", "Paged lists"),
    ("port-security", "Ports without filters"),
    ("port-security-groups-filtering", "Port filters by security group"),
    ("project-id", "project_id beside tenant_id"),
    ("provider", "Flat and VLAN networks"),
    ("quota-check-limit", "Refusal of a quota below the usage"),
    ("quota-check-limit-default", "That refusal unless force is given"),
    ("quota_details", "Quotas with their usage"),
    ("quotas", "Quotas of projects"),
    ("revision-if-match", "Conditional changes"),
    ("router", "Routers and floating IPs"),
    ("security-group", "Security groups"),
    ("sort-key-validation", "Refusal of unknown sort keys"),
    ("sorting", "Sorted lists"),
    ("standard-attr-description", "Descriptions"),
    ("standard-attr-revisions", "Revision numbers"),
    ("standard-attr-tag", "Tags"),
    ("standard-attr-timestamp", "Creation and update times"),
    ("subnet-external-network", "router:external in subnets"),
    ("tag-creation", "Adding several tags"),
    ("tag-ports-during-bulk-creation", "Tags in new ports"),
];

fn link(call: &Call, path: &str) -> Value {
    json!([{ "rel": "self", "href": format!("{}/v2.0/{path}", call.base) }])
}

pub(super) async fn versions(call: Arc<Call>) -> Result<Answer> {
    Ok(Answer::ok(
        json!({ "versions": [{ "id": "v2.0", "status": "CURRENT", "links": link(&call, "") }] }),
    ))
}

pub(super) async fn resources(call: Arc<Call>) -> Result<Answer> {
    let resource =
        |kind: Kind| json!({ "name": kind.name(), "collection": plural(kind), "links": link(&call, &plural(kind)) });
    let resources = [Kind::Network, Kind::Subnet, Kind::Port].map(resource);
    Ok(Answer::ok(json!({ "resources": resources })))
}

fn described((alias, name): &(&str, &str)) -> Value {
    json!({ "alias": alias, "name": name, "description": name, "updated": "2026-12-27T00:00:00Z", "links": [] })
}

pub(super) async fn extensions(_: Arc<Call>) -> Result<Answer> {
    Ok(Answer::ok(
        json!({ "extensions": EXTENSIONS.iter().map(described).collect::<Value>() }),
    ))
}

pub(super) async fn extension(call: Arc<Call>) -> Result<Answer> {
    let wanted = call.parameter("alias");
    let found = EXTENSIONS.iter().find(|(alias, _)| *alias == wanted);
    let found = found.ok_or_else(|| Refusal::no_such("extension", wanted))?;
    Ok(Answer::ok(json!({ "extension": described(found) })))
}

/// There are none, but `openstack project cleanup` stops if it cannot list them.
pub(super) async fn service_providers(_: Arc<Call>) -> Result<Answer> {
    Ok(Answer::ok(json!({ "service_providers": [] })))
}

/// Likewise.
pub(super) async fn subnet_pools(_: Arc<Call>) -> Result<Answer> {
    Ok(Answer::ok(json!({ "subnetpools": [] })))
}

pub(super) async fn refuse_subnet_pool(_: Arc<Call>) -> Result<Answer> {
    Err(Refusal::NotImplemented(
        "Subnet pools are not supported. Give each subnet its cidr.".into(),
    ))
}

/// A host's one agent also runs its networks, and is listed by the Compute API.
pub(super) async fn agents(_: Arc<Call>) -> Result<Answer> {
    Ok(Answer::ok(json!({ "agents": [] })))
}
