//! `/os-floating-ips`, their pools, and the actions that associate one with a server.

use std::net::IpAddr;
use std::sync::Arc;

use network::State;
use network::rows::Network;
use openstack::{Answer, LocalRequest, Refusal};
use serde_json::{Value, json};

use super::{Call, LAST, Reply, Version, accepted, items, neutron, path_id, request, require_version};
use crate::api::actions::fields;
use crate::api::block_devices::text;
use crate::api::order::parsed;
use crate::rows::Server;

const LAST_WITH_ACTIONS: Version = Version(43);

fn server_of(ip: &Value) -> Option<&str> {
    let port = &ip["port_details"];
    port["device_id"]
        .as_str()
        .filter(|_| port["device_owner"] == "compute:nova")
}

fn document(ip: &Value, state: &State) -> Value {
    let network = ip["floating_network_id"].as_str().and_then(|id| id.parse().ok());
    json!({
        "id": ip["id"],
        "ip": ip["floating_ip_address"],
        "pool": network.and_then(|id| state.get::<Network>(id)).map(|network| &network.base.name),
        "fixed_ip": ip["fixed_ip_address"],
        "instance_id": server_of(ip),
    })
}

async fn respond(call: &Call, found: &Value) -> Reply {
    let state = call.service.network.current().await?;
    Ok(Answer::ok(
        json!({ "floating_ip": document(&found["floatingip"], &state) }),
    ))
}

async fn find(call: &Call, route: &str, filters: &[(&str, &str)]) -> Result<Value, Refusal> {
    let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let request = LocalRequest {
        route,
        query: filters.iter().map(pair).collect(),
        ..LocalRequest::default()
    };
    neutron(call, request).await
}

async fn external_networks(call: &Call) -> Result<Value, Refusal> {
    find(call, "GET /v2.0/networks", &[("router:external", "true")]).await
}

pub(in crate::api) async fn pools(call: Arc<Call>) -> Reply {
    require_version(&call, LAST)?;
    let networks = external_networks(&call).await?;
    let pools = items(&networks, "networks").map(|network| json!({ "name": network["name"] }));
    Ok(Answer::ok(json!({ "floating_ip_pools": pools.collect::<Value>() })))
}

pub(in crate::api) async fn list(call: Arc<Call>) -> Reply {
    require_version(&call, LAST)?;
    let listed = find(&call, "GET /v2.0/floatingips", &[("project_id", &call.project()?.id)]).await?;
    let state = call.service.network.current().await?;
    let shown = items(&listed, "floatingips").map(|ip| document(ip, &state));
    Ok(Answer::ok(json!({ "floating_ips": shown.collect::<Value>() })))
}

pub(in crate::api) async fn show(call: Arc<Call>) -> Reply {
    require_version(&call, LAST)?;
    let found = neutron(
        &call,
        request("GET /v2.0/floatingips/{id}", &path_id(&call), Value::Null),
    )
    .await?;
    respond(&call, &found).await
}

pub(in crate::api) async fn create(call: Arc<Call>) -> Reply {
    require_version(&call, LAST)?;
    let given = fields(&call, "the request body", &call.body, &[("pool", 1, LAST.0)])?;
    let network = match text(&given, "pool")? {
        None => call
            .service
            .network
            .current()
            .await?
            .public_network()
            .map(|id| json!(id)),
        Some(pool) => items(&external_networks(&call).await?, "networks")
            .find(|network| network["name"] == pool || network["id"] == pool)
            .map(|network| network["id"].clone()),
    };
    let network = network.ok_or_else(|| Refusal::NotFound("Floating IP pool not found.".into()))?;
    let body = json!({ "floatingip": { "floating_network_id": network } });
    respond(
        &call,
        &neutron(&call, request("POST /v2.0/floatingips", &[], body)).await?,
    )
    .await
}

pub(in crate::api) async fn delete(call: Arc<Call>) -> Reply {
    require_version(&call, LAST)?;
    neutron(
        &call,
        request("DELETE /v2.0/floatingips/{id}", &path_id(&call), Value::Null),
    )
    .await?;
    accepted()
}

/// The floating IP of the server's project that an action names.
async fn named(call: &Call, server: &Server, address: Option<IpAddr>) -> Result<Value, Refusal> {
    let address = address.ok_or_else(|| Refusal::required("address"))?.to_string();
    let filters = [
        ("project_id", server.project.as_str()),
        ("floating_ip_address", &address),
    ];
    let found = find(call, "GET /v2.0/floatingips", &filters).await?;
    let first = items(&found, "floatingips").next().cloned();
    first.ok_or_else(|| Refusal::NotFound(format!("Floating IP {address} could not be found.")))
}

async fn update(call: &Call, ip: &Value, change: Value) -> Reply {
    let id = [ip["id"].as_str().unwrap_or_default().to_owned()];
    neutron(
        call,
        request("PUT /v2.0/floatingips/{id}", &id, json!({ "floatingip": change })),
    )
    .await?;
    accepted()
}

/// `addFloatingIp`. Without `fixed_address` it takes the server's first one.
pub(in crate::api) async fn add(call: &Call, server: &Server, value: &Value) -> Reply {
    require_version(call, LAST_WITH_ACTIONS)?;
    let given = fields(
        call,
        "addFloatingIp",
        value,
        &[("address", 1, 43), ("fixed_address", 1, 43)],
    )?;
    let ip = named(call, server, parsed(&given, "address")?).await?;
    let (wanted, state) = (parsed(&given, "fixed_address")?, call.service.network.current().await?);
    let ports = state.ports_of(server.id).into_iter();
    let found = ports
        .flat_map(|port| port.ipv4().map(|fixed| (port.base.id, fixed.ip_address)))
        .find(|(_, address)| wanted.is_none_or(|wanted: IpAddr| wanted == *address));
    let (port, address) = found.ok_or_else(|| Refusal::invalid("fixed_address", "the server has no such fixed IP"))?;
    update(call, &ip, json!({ "port_id": port, "fixed_ip_address": address })).await
}

/// `removeFloatingIp`.
pub(in crate::api) async fn remove(call: &Call, server: &Server, value: &Value) -> Reply {
    require_version(call, LAST_WITH_ACTIONS)?;
    let given = fields(call, "removeFloatingIp", value, &[("address", 1, 43)])?;
    let ip = named(call, server, parsed(&given, "address")?).await?;
    if server_of(&ip) != Some(&server.id.to_string()) {
        let message = format!("The floating IP is not associated with instance {}.", server.id);
        return Err(Refusal::Conflict(message));
    }
    update(call, &ip, json!({ "port_id": null })).await
}
