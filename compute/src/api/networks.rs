//! A VM's addresses, interfaces and security groups.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use compute_protocol::DEVICES_FEATURE;
use http::StatusCode;
use network::rows::{Network, Port};
use network::{Draft, Nic, State};
use openstack::{Action, Answer, Refusal, Target};
use serde_json::{Value, json};

use super::attributes::device_tag;
use super::check::no_more_fields;
use super::order::parsed;
use super::servers::{origin, visible};
use super::version::Version;
use super::{Call, may, version_of};
use crate::rows::{Server, Verb};
use crate::state::VmState;

/// From here on an interface shows its tag.
const INTERFACE_TAGS: Version = Version(70);
const ATTACHMENT: &str = "interfaceAttachment";

pub(super) fn is_admin(call: &Call) -> bool {
    may(call, Action::NetworkAdminister, &Target::default())
}

async fn read(call: &Call) -> Result<(Server, State), Refusal> {
    Ok((visible(call).await?.row, call.service.network.current().await?))
}

/// Each address of a port, with its type.
pub(super) fn port_addresses(port: &Port, state: &State) -> impl Iterator<Item = (IpAddr, &'static str)> {
    let floating = state
        .floating_ips(port.base.id)
        .map(|ip| (ip.address.ip_address, "floating"));
    port.fixed_ips.iter().map(|ip| (ip.ip_address, "fixed")).chain(floating)
}

/// By the names of their networks. Nova shows none until a VM has run.
pub(super) fn addresses_of<'a>(server: &Server, state: &'a State) -> BTreeMap<&'a str, Vec<Value>> {
    let mut networks: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for port in state
        .ports_of(server.id)
        .into_iter()
        .filter(|_| server.state != VmState::Building)
    {
        let name = state
            .get::<Network>(port.network)
            .map_or("", |network| &network.base.name);
        networks
            .entry(name)
            .or_default()
            .extend(port_addresses(port, state).map(|(address, kind)| {
            let version = if address.is_ipv4() { 4 } else { 6 };
            json!({ "version": version, "addr": address, "OS-EXT-IPS:type": kind, "OS-EXT-IPS-MAC:mac_addr": port.mac })
        }));
    }
    networks
}

/// A VM without ports shows the group that a new port would get.
pub(super) fn group_names(server: &Server, state: &State) -> Value {
    let names = state
        .groups_of(server.id)
        .into_iter()
        .map(|group| group.base.name.as_str());
    let default = state.ports_of(server.id).is_empty().then_some("default");
    names.chain(default).map(|name| json!({ "name": name })).collect()
}

/// The addresses without the fields that only the VM's own document has.
async fn plain_addresses(call: &Call) -> Result<Value, Refusal> {
    let (server, state) = read(call).await?;
    let mut networks = addresses_of(&server, &state);
    for address in networks.values_mut().flatten() {
        *address = json!({ "version": address["version"], "addr": address["addr"] });
    }
    Ok(json!(networks))
}

pub(super) async fn addresses(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({ "addresses": plain_addresses(&call).await? })))
}

pub(super) async fn addresses_in_network(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (networks, label) = (plain_addresses(&call).await?, call.parameter("network_label"));
    let addresses = networks.get(label).ok_or_else(|| Refusal::no_such("network", label))?;
    Ok(Answer::ok(json!({ label: addresses })))
}

fn attachment(call: &Call, server: &Server, port: &Port) -> Value {
    let mut shown = json!({
        "port_id": port.base.id,
        "net_id": port.network,
        "mac_addr": port.mac,
        "port_state": port.status(),
        "fixed_ips": port.fixed_ips,
    });
    if version_of(call) >= INTERFACE_TAGS {
        shown["tag"] = json!(server.nic_tags.get(&port.base.id));
    }
    shown
}

fn named_port<'a>(call: &Call, server: &Server, state: &'a State) -> Result<&'a Port, Refusal> {
    let id = call.parameter("port_id");
    let port = state
        .ports_of(server.id)
        .into_iter()
        .find(|port| id.parse() == Ok(port.base.id));
    port.ok_or_else(|| Refusal::no_such("port", id))
}

pub(super) async fn interfaces(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, state) = read(&call).await?;
    let all = state
        .ports_of(server.id)
        .into_iter()
        .map(|port| attachment(&call, &server, port));
    Ok(Answer::ok(json!({ "interfaceAttachments": all.collect::<Value>() })))
}

pub(super) async fn interface(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, state) = read(&call).await?;
    Ok(Answer::ok(
        json!({ ATTACHMENT: attachment(&call, &server, named_port(&call, &server, &state)?) }),
    ))
}

fn requested_nic(body: &Value) -> Result<Nic, Refusal> {
    if *body == json!({}) {
        return Ok(Nic::Auto);
    }
    let fields = openstack::form::inner(body, ATTACHMENT)?;
    no_more_fields(fields, |field| {
        ["net_id", "port_id", "fixed_ips", "tag"].contains(&field)
    })?;
    let address = match fields.get("fixed_ips").map(|list| list.as_array().map(Vec::as_slice)) {
        None | Some(Some([])) => None,
        Some(Some([Value::Object(ip)])) if ip.contains_key("ip_address") => parsed(ip, "ip_address")?,
        Some(_) => {
            return Err(Refusal::invalid(
                "fixed_ips",
                "it must list one object with an ip_address",
            ));
        }
    };
    match (parsed(fields, "net_id")?, parsed(fields, "port_id")?, address) {
        (None, None, None) => Ok(Nic::Auto),
        (Some(network), None, address) => Ok(Nic::Network(network, address)),
        (None, Some(port), None) => Ok(Nic::Port(port)),
        _ => Err(Refusal::invalid(
            ATTACHMENT,
            "give either a port_id, or a net_id with optional fixed_ips",
        )),
    }
}

pub(super) async fn attach(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    let (nic, origin) = (requested_nic(&call.body)?, origin(&call, &server.project)?);
    let tag = call.body[ATTACHMENT].as_object().map_or(Ok(None), device_tag)?;
    if tag.is_some() {
        call.service.require_feature(&server, DEVICES_FEATURE).await?;
    }
    let attach = |draft: &mut Draft, server: &mut Server, host: &str| {
        let nics = draft.prepare(&server.project, is_admin(&call), &[nic], &[])?;
        draft.attach(&nics, server.id, &server.hostname, host)?;
        let port = draft.ports_of(server.id).pop();
        server.nic_tags.extend(port.map(|port| port.base.id).zip(tag.clone()));
        Ok(port.map(|port| attachment(&call, server, port)))
    };
    let shown = call
        .service
        .change_interfaces(server.id, Verb::AttachInterface, &origin, attach)
        .await?;
    Ok(Answer::ok(json!({ ATTACHMENT: shown })))
}

pub(super) async fn detach(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    let origin = origin(&call, &server.project)?;
    let detach = |draft: &mut Draft, server: &mut Server, _: &str| {
        draft.detach(named_port(&call, server, draft)?.base.id);
        Ok(Answer::empty(StatusCode::ACCEPTED))
    };
    call.service
        .change_interfaces(server.id, Verb::DetachInterface, &origin, detach)
        .await
}

pub(super) async fn set_group(call: &Call, server: &Server, value: &Value, is_member: bool) -> Result<Answer, Refusal> {
    let name = value["name"].as_str().filter(|name| !name.is_empty());
    let name = name.ok_or_else(|| Refusal::invalid("name", "it must be the name or id of a security group"))?;
    let change = |draft: &mut Draft| draft.set_server_group(&server.project, server.id, name, is_member);
    call.service.network.change(change).await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

pub(super) async fn security_groups(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, state) = read(&call).await?;
    let groups = state.groups_of(server.id).into_iter();
    let groups = groups.map(|group| super::proxies::security_groups::document(group, &state));
    Ok(Answer::ok(json!({ "security_groups": groups.collect::<Value>() })))
}
