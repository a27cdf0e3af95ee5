//! Renders servers, flavors and other resources for responses, in the newest microversion's form.

use network::State;
use openstack::form::moment_seconds;
use serde_json::{Value, json};
use sha2::{Digest, Sha224};

use super::differences::Object;
use super::networks;
use crate::flavor::Flavor;
use crate::rows::{Action, Event, Keypair, Mapping, Server};
use crate::state::VmState;

/// Statuses with which a progress is shown. Nobody measures one here.
const WITH_PROGRESS: [&str; 6] = ["ACTIVE", "BUILD", "MIGRATING", "REBUILD", "RESIZE", "VERIFY_RESIZE"];

/// What an operator sees of a machine, and nobody else.
pub(crate) struct Behind {
    /// `UP`, `DOWN`, `MAINTENANCE`, `UNKNOWN`, or nothing without a host.
    pub(crate) host_status: &'static str,
    /// None where it is not shown: in lists, and to who only reads.
    pub(crate) user_data: Option<Option<String>>,
}

pub(super) fn object(value: Value) -> Object {
    match value {
        Value::Object(object) => object,
        _ => Object::new(),
    }
}

fn or_empty(value: Option<impl ToString>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

/// Where something is found, with and without a version.
pub(crate) fn links(base: &str, kind: &str, id: impl std::fmt::Display) -> Value {
    json!([
        { "rel": "self", "href": format!("{base}/v2.1/{kind}/{id}") },
        { "rel": "bookmark", "href": format!("{base}/{kind}/{id}") },
    ])
}

/// A moment as Nova writes it where it forgets the zone: microseconds, and no `Z`.
pub(crate) fn moment_without_zone(ms: u64) -> String {
    let seconds = moment_seconds(ms);
    format!("{}.{:06}", seconds.trim_end_matches('Z'), ms % 1000 * 1000)
}

/// A host under a name that tells nothing of it, and another one in each project.
fn host_id(project: &str, host: Option<&str>) -> String {
    let hash = |host: &str| hex::encode(Sha224::new().chain_update(project).chain_update(host).finalize());
    host.map_or_else(String::new, hash)
}

/// A machine.
pub(crate) fn server(server: &Server, network: &State, base: &str, behind: Option<Behind>) -> Object {
    let status = server.shown_status();
    let host = server.placement.as_ref().map(|placement| placement.host.as_str());
    let image = server.image.shown_id().map_or(
        json!(""),
        |id| json!({ "id": id, "links": [{ "rel": "bookmark", "href": format!("{base}/images/{id}") }] }),
    );
    let volume =
        |mapping: &Mapping| json!({ "id": mapping.volume, "delete_on_termination": mapping.delete_on_termination });
    let mut shown = object(json!({
        "id": server.id,
        "name": server.name,
        "status": status,
        "tenant_id": server.project,
        "user_id": server.user,
        "created": moment_seconds(server.created_ms),
        "updated": moment_seconds(server.updated_ms),
        "hostId": host_id(&server.project, host),
        "accessIPv4": or_empty(server.access_ipv4),
        "accessIPv6": or_empty(server.access_ipv6),
        "addresses": networks::addresses_of(server, network),
        "links": links(base, "servers", server.id),
        "image": image,
        "flavor": flavor_within(&server.flavor),
        "metadata": server.metadata,
        "key_name": server.key.as_ref().map(|key| &key.name),
        "config_drive": "True",
        "security_groups": networks::group_names(server, network),
        "os-extended-volumes:volumes_attached": server.volumes.iter().map(volume).collect::<Value>(),
        "OS-DCF:diskConfig": server.disk_config(),
        "OS-EXT-AZ:availability_zone": or_empty(server.shown_zone()),
        "OS-EXT-STS:vm_state": server.shown_state(),
        "OS-EXT-STS:task_state": server.task.map(crate::state::TaskState::name),
        "OS-EXT-STS:power_state": server.power.number(),
        "OS-SRV-USG:launched_at": server.launched_ms.map(moment_without_zone),
        "OS-SRV-USG:terminated_at": server.deleted_ms.map(moment_without_zone),
        "OS-EXT-SRV-ATTR:hostname": server.hostname,
        "locked": server.lock.is_some(),
        "locked_reason": server.lock.as_ref().map(|lock| &lock.reason),
        "description": server.description,
        "tags": server.tags,
        "trusted_image_certificates": null,
        "server_groups": [],
        "pinned_availability_zone": server.zone,
    }));
    if shown.get("security_groups") == Some(&json!([])) {
        shown.remove("security_groups");
    }
    if WITH_PROGRESS.contains(&status) {
        shown.insert("progress".into(), json!(0));
    }
    let error = server.fault.clone().filter(|_| server.state == VmState::Error);
    if let Some(fault) = error.or_else(|| server.volume_wait()) {
        let created = moment_seconds(fault.at_ms);
        let mut document = json!({ "code": fault.code, "message": fault.message, "created": created });
        if let Some(details) = fault.details.as_ref().filter(|_| behind.is_some()) {
            document["details"] = json!(details);
        }
        shown.insert("fault".into(), document);
    }
    if let Some(behind) = behind {
        shown.extend(attributes(server, host, behind));
    }
    shown
}

/// A machine in a list: Nova leaves its groups out there.
pub(crate) fn listed_server(listed: &Server, network: &State, base: &str, behind: Option<Behind>) -> Object {
    let mut shown = server(listed, network, base, behind);
    shown.remove("server_groups");
    shown
}

fn attributes(server: &Server, host: Option<&str>, behind: Behind) -> Object {
    let mut shown = object(json!({
        "host_status": behind.host_status,
        "OS-EXT-SRV-ATTR:host": host,
        "OS-EXT-SRV-ATTR:hypervisor_hostname": host,
        "OS-EXT-SRV-ATTR:instance_name": server.id,
        "OS-EXT-SRV-ATTR:kernel_id": or_empty(server.image.kernel_id()),
        "OS-EXT-SRV-ATTR:ramdisk_id": or_empty(server.image.ramdisk_id()),
        "OS-EXT-SRV-ATTR:launch_index": server.index,
        "OS-EXT-SRV-ATTR:reservation_id": server.reservation,
        "OS-EXT-SRV-ATTR:root_device_name": server.root_device(),
    }));
    if let Some(user_data) = behind.user_data {
        shown.insert("OS-EXT-SRV-ATTR:user_data".into(), json!(user_data));
    }
    shown
}

pub(crate) fn volume_attachment(server: uuid::Uuid, mapping: &Mapping) -> Object {
    object(json!({
        "volumeId": mapping.volume,
        "serverId": server,
        "device": mapping.shown_device(),
        "tag": mapping.tag,
        "delete_on_termination": mapping.delete_on_termination,
        "attachment_id": mapping.attachment,
        "bdm_uuid": mapping.attachment,
    }))
}

/// A flavor as a part of a machine.
fn flavor_within(flavor: &Flavor) -> Value {
    json!({
        "original_name": flavor.name,
        "vcpus": flavor.vcpus,
        "ram": flavor.memory_mib,
        "disk": flavor.disk_gib,
        "ephemeral": flavor.ephemeral_gib,
        "swap": flavor.swap_mib,
        "extra_specs": flavor.extra_specs,
    })
}

/// A key pair in a list.
pub(crate) fn listed_keypair(keypair: &Keypair) -> Object {
    object(json!({
        "name": keypair.name,
        "type": "ssh",
        "public_key": keypair.public,
        "fingerprint": keypair.fingerprint,
    }))
}

/// A key pair that was made just now.
pub(crate) fn new_keypair(keypair: &Keypair) -> Object {
    let mut shown = listed_keypair(keypair);
    shown.insert("user_id".into(), json!(keypair.user));
    shown
}

/// A key pair.
pub(crate) fn keypair(keypair: &Keypair) -> Object {
    let mut shown = new_keypair(keypair);
    shown.extend(object(json!({
        "id": keypair.number,
        "created_at": moment_without_zone(keypair.created_ms),
        "updated_at": null,
        "deleted": false,
        "deleted_at": null,
    })));
    shown
}

/// Something that was done to a machine.
pub(crate) fn action(action: &Action, server: uuid::Uuid) -> Object {
    object(json!({
        "action": action.name(),
        "instance_uuid": server,
        "request_id": action.request,
        "user_id": action.user,
        "project_id": action.project,
        "start_time": moment_without_zone(action.began_ms),
        "updated_at": moment_without_zone(action.updated_ms),
        "message": action.reason.as_deref().or(action.failed.then_some("Error")),
    }))
}

/// A part of it. Where it was done and why it failed is shown to operators alone; others read the machine's fault.
pub(crate) fn event(event: &Event, project: &str, operator: bool) -> Object {
    let host = Some(event.host.as_str()).filter(|host| !host.is_empty());
    let mut shown = object(json!({
        "event": event.name,
        "start_time": moment_without_zone(event.began_ms),
        "finish_time": moment_without_zone(event.ended_ms),
        "result": if event.error.is_some() { "Error" } else { "Success" },
        "hostId": host_id(project, host),
    }));
    if operator {
        shown.insert("host".into(), json!(event.host));
        shown.insert("details".into(), json!(event.error));
        shown.insert("traceback".into(), Value::Null);
    }
    shown
}
