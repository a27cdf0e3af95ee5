//! `/os-networks` and `/os-tenant-networks`, which are read-only.

use std::sync::Arc;

use network::State;
use openstack::{Answer, LocalRequest};
use serde_json::{Value, json};

use super::{Call, LAST, Reply, items, neutron, path_id, request, require_version};

fn document(network: &Value, state: &State) -> Value {
    let id = network["id"].as_str().and_then(|id| id.parse().ok());
    let cidr = id.and_then(|id| Some(state.ipv4_subnets(id).first()?.cidr));
    json!({ "id": network["id"], "label": network["name"], "cidr": cidr })
}

pub(in crate::api) async fn list(call: Arc<Call>) -> Reply {
    require_version(&call, LAST)?;
    let all = LocalRequest {
        route: "GET /v2.0/networks",
        ..LocalRequest::default()
    };
    let (listed, state) = (neutron(&call, all).await?, call.service.network.current().await?);
    // A tenant's networks are those that its servers can use.
    let (is_tenants, project) = (call.path.contains("os-tenant-networks"), &call.project()?.id);
    let is_listed = |network: &&Value| !is_tenants || network["project_id"] == **project || network["shared"] == true;
    let shown = items(&listed, "networks")
        .filter(is_listed)
        .map(|one| document(one, &state));
    Ok(Answer::ok(json!({ "networks": shown.collect::<Value>() })))
}

pub(in crate::api) async fn show(call: Arc<Call>) -> Reply {
    require_version(&call, LAST)?;
    let found = neutron(&call, request("GET /v2.0/networks/{id}", &path_id(&call), Value::Null)).await?;
    let state = call.service.network.current().await?;
    Ok(Answer::ok(json!({ "network": document(&found["network"], &state) })))
}
