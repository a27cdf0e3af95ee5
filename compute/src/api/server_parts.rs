//! Parts of a VM under paths of their own, which clients read beside the VM itself.

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::servers::visible;
use super::version::Version;
use super::{Call, show, version_of};
use crate::rows::{Card, Server};
use crate::state::VmState;

/// From here on an interface shows its tag.
const INTERFACE_TAGS: Version = Version(70);

pub(super) async fn metadata(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({ "metadata": visible(&call).await?.row.metadata })))
}

pub(super) async fn metadata_item(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, key) = (visible(&call).await?.row, call.parameter("key"));
    let value = server
        .metadata
        .get(key)
        .ok_or_else(|| Refusal::no_such("metadata item", key))?;
    Ok(Answer::ok(json!({ "meta": { key: value } })))
}

pub(super) async fn tags(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({ "tags": visible(&call).await?.row.tags })))
}

pub(super) async fn tag(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, tag) = (visible(&call).await?.row, call.parameter("tag"));
    match server.tags.iter().any(|known| known == tag) {
        true => Ok(Answer::nothing()),
        false => Err(Refusal::no_such("tag", tag)),
    }
}

/// The addresses by network, without the fields that only the VM's own document has.
fn plain_addresses(server: &Server) -> Value {
    let mut networks = show::addresses(server);
    let lists = networks.as_object_mut().into_iter().flat_map(|all| all.values_mut());
    for address in lists.filter_map(Value::as_array_mut).flatten() {
        *address = json!({ "version": address["version"], "addr": address["addr"] });
    }
    networks
}

pub(super) async fn addresses(call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(
        json!({ "addresses": plain_addresses(&visible(&call).await?.row) }),
    ))
}

pub(super) async fn addresses_in_network(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (networks, label) = (
        plain_addresses(&visible(&call).await?.row),
        call.parameter("network_label"),
    );
    let addresses = networks.get(label).ok_or_else(|| Refusal::no_such("network", label))?;
    Ok(Answer::ok(json!({ label: addresses })))
}

fn attachment(server: &Server, card: &Card, version: Version) -> Value {
    let mut shown = json!({
        "port_id": card.port,
        "net_id": card.network,
        "mac_addr": card.mac,
        "port_state": if server.state == VmState::Active { "ACTIVE" } else { "DOWN" },
        "fixed_ips": [{ "ip_address": card.address, "subnet_id": card.subnet }],
    });
    if version >= INTERFACE_TAGS {
        shown["tag"] = Value::Null;
    }
    shown
}

pub(super) async fn interfaces(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    let all = server
        .cards
        .iter()
        .map(|card| attachment(&server, card, version_of(&call)));
    Ok(Answer::ok(json!({ "interfaceAttachments": all.collect::<Value>() })))
}

pub(super) async fn interface(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (server, port) = (visible(&call).await?.row, call.parameter("port_id"));
    let card = server.cards.iter().find(|card| port.parse() == Ok(card.port));
    let card = card.ok_or_else(|| Refusal::no_such("port", port))?;
    Ok(Answer::ok(
        json!({ "interfaceAttachment": attachment(&server, card, version_of(&call)) }),
    ))
}

/// Responds with a document that is the same for every VM.
async fn always(call: &Call, document: Value) -> Result<Answer, Refusal> {
    visible(call).await.map(|_| Answer::ok(document))
}

/// No group filters a VM's traffic. Ansible would look up each listed one in the network service, which does not exist.
pub(super) async fn security_groups(call: Arc<Call>) -> Result<Answer, Refusal> {
    always(&call, json!({ "security_groups": [] })).await
}

pub(super) async fn volumes(call: Arc<Call>) -> Result<Answer, Refusal> {
    always(&call, json!({ "volumeAttachments": [] })).await
}

pub(super) async fn migrations(call: Arc<Call>) -> Result<Answer, Refusal> {
    always(&call, json!({ "migrations": [] })).await
}

/// A guest has no way to post one.
pub(super) async fn password(call: Arc<Call>) -> Result<Answer, Refusal> {
    always(&call, json!({ "password": "" })).await
}

/// No VM has NUMA nodes.
pub(super) async fn topology(call: Arc<Call>) -> Result<Answer, Refusal> {
    always(&call, json!({ "nodes": [], "pagesize_kb": null })).await
}

pub(super) async fn diagnostics(call: Arc<Call>) -> Result<Answer, Refusal> {
    visible(&call).await?;
    Err(Refusal::NotImplemented(
        "Hosts report no diagnostics of their VMs; see `openstack server show` and `openstack console log show`."
            .into(),
    ))
}
