//! Hosts, under the three names that Nova has for them: hypervisors, compute services and hosts.

use std::sync::Arc;

use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::version::{STRICT, Version};
use super::{Call, known_parameters, next_page, version_of};
use crate::hosts::ZONE;
use crate::rows::{Server, names};
use crate::schedule::{Amount, HostView};
use crate::servers::Within;

/// The name by which clients look for a host's agent.
const BINARY: &str = "nova-compute";
/// From here on a service shows whether it was forced down.
const FORCED_DOWN: Version = Version(11);
/// From here on `cpu_info` is an object, and no longer its JSON.
const CPU_OBJECT: Version = Version(28);
/// From here on ids are UUIDs, and no longer numbers.
const UUIDS: Version = Version(53);
/// From here on a hypervisor does not show its capacity.
const NO_CAPACITY: Version = Version(88);
/// VMs of one host that are counted or listed.
const VMS_MAX: usize = 20_000;
/// The largest page. Each host of it may cost a read.
const PAGE_MAX: usize = 1000;

/// All hosts by name, for who may see them.
async fn hosts(call: &Call) -> Result<Vec<HostView>, Refusal> {
    call.allow(&Target::default())?;
    let mut hosts = call.service.hosts().await?;
    hosts.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(hosts)
}

/// A host is stored under its name alone, so its id is derived from that.
fn id(host: &HostView, version: Version) -> Value {
    let digest = Sha256::digest(&host.name);
    let id = uuid::Builder::from_custom_bytes(std::array::from_fn(|at| digest[at])).into_uuid();
    match version >= UUIDS {
        true => json!(id),
        false => json!(id.as_fields().0 >> 1),
    }
}

fn has_id(host: &HostView, version: Version, text: &str) -> bool {
    id(host, version).to_string().trim_matches('"') == text
}

fn state(host: &HostView) -> &'static str {
    if host.alive { "up" } else { "down" }
}

async fn vm_count(call: &Call, host: &HostView) -> Result<usize, Refusal> {
    Ok(call.service.ledger.all(&names::here(&host.name), VMS_MAX).await?.len())
}

fn capacity(most: Amount, used: Amount, vms: usize) -> Value {
    let free_gib = most.disk_gib.saturating_sub(used.disk_gib);
    json!({
        "vcpus": most.vcpus,
        "vcpus_used": used.vcpus,
        "memory_mb": most.memory_mib,
        "memory_mb_used": used.memory_mib,
        "free_ram_mb": most.memory_mib.saturating_sub(used.memory_mib),
        "local_gb": most.disk_gib,
        "local_gb_used": used.disk_gib,
        "free_disk_gb": free_gib,
        "disk_available_least": free_gib,
        "running_vms": vms,
        "current_workload": null,
    })
}

/// A hypervisor. What agents do not report is null.
async fn hypervisor(call: &Call, host: &HostView, in_detail: bool) -> Result<Value, Refusal> {
    let version = version_of(call);
    let mut shown = json!({});
    if in_detail {
        if version >= NO_CAPACITY {
            shown["uptime"] = Value::Null;
        } else {
            shown = capacity(host.most, host.used, vm_count(call, host).await?);
            shown["cpu_info"] = if version >= CPU_OBJECT { json!({}) } else { json!("{}") };
        }
        shown["hypervisor_type"] = json!("QEMU");
        shown["hypervisor_version"] = Value::Null;
        shown["host_ip"] = Value::Null;
        shown["service"] = json!({ "id": id(host, version), "host": host.name, "disabled_reason": null });
    }
    shown["id"] = id(host, version);
    shown["hypervisor_hostname"] = json!(host.name);
    shown["state"] = json!(state(host));
    shown["status"] = json!("enabled");
    if call.flag("with_servers") {
        let found = call.service.list(&Within::Host(&host.name), None, VMS_MAX).await?;
        let brief = |server: &Server| json!({ "uuid": server.id, "name": server.name });
        shown["servers"] = found.servers.iter().map(brief).collect();
    }
    Ok(shown)
}

async fn page(call: &Call, pattern: Option<&str>, in_detail: bool) -> Result<Answer, Refusal> {
    let mut hosts = hosts(call).await?;
    known_parameters(
        call,
        UUIDS,
        &["limit", "marker", "hypervisor_hostname_pattern", "with_servers"],
    )?;
    let (version, page) = (version_of(call), call.page(PAGE_MAX, PAGE_MAX)?);
    if let Some(pattern) = pattern {
        hosts.retain(|host| host.name.contains(pattern));
        if hosts.is_empty() {
            return Err(Refusal::no_such("a hypervisor matching", pattern));
        }
    }
    if let Some(marker) = &page.marker {
        let at = hosts.iter().position(|host| has_id(host, version, marker));
        hosts.drain(..=at.ok_or_else(|| Refusal::BadRequest(format!("marker [{marker}] not found")))?);
    }
    let mut shown = Vec::new();
    for host in hosts.iter().take(page.limit) {
        shown.push(hypervisor(call, host, in_detail).await?);
    }
    let mut answer = json!({ "hypervisors": shown });
    if let Some(last) = shown.last().filter(|_| hosts.len() > page.limit) {
        answer["hypervisors_links"] = next_page(call, last["id"].to_string().trim_matches('"'));
    }
    Ok(Answer::ok(answer))
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    page(&call, call.filter("hypervisor_hostname_pattern"), false).await
}

pub(super) async fn list_in_detail(call: Arc<Call>) -> Result<Answer, Refusal> {
    page(&call, call.filter("hypervisor_hostname_pattern"), true).await
}

pub(super) async fn search(call: Arc<Call>) -> Result<Answer, Refusal> {
    page(&call, Some(call.parameter("hypervisor_id")), false).await
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (hosts, wanted) = (hosts(&call).await?, call.parameter("hypervisor_id"));
    let host = hosts.iter().find(|host| has_id(host, version_of(&call), wanted));
    let host = host.ok_or_else(|| Refusal::no_such("hypervisor", wanted))?;
    Ok(Answer::ok(
        json!({ "hypervisor": hypervisor(&call, host, true).await? }),
    ))
}

/// Clients expect 501 when a hypervisor does not report its uptime.
pub(super) async fn uptime(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    Err(Refusal::NotImplemented("Hosts do not report their uptime.".into()))
}

pub(super) async fn statistics(call: Arc<Call>) -> Result<Answer, Refusal> {
    let hosts = hosts(&call).await?;
    let (mut most, mut used, mut vms) = (Amount::default(), Amount::default(), 0);
    for host in &hosts {
        for (sum, amount) in [(&mut most, host.most), (&mut used, host.used)] {
            sum.vcpus = sum.vcpus.saturating_add(amount.vcpus);
            sum.memory_mib = sum.memory_mib.saturating_add(amount.memory_mib);
            sum.disk_gib = sum.disk_gib.saturating_add(amount.disk_gib);
        }
        vms += vm_count(&call, host).await?;
    }
    let mut shown = capacity(most, used, vms);
    shown["count"] = json!(hosts.len());
    Ok(Answer::ok(json!({ "hypervisor_statistics": shown })))
}

pub(super) async fn services(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (hosts, version) = (hosts(&call).await?, version_of(&call));
    known_parameters(&call, STRICT, &["host", "binary"])?;
    let is = |parameter: &str, value: &str| call.filter(parameter).is_none_or(|wanted| wanted == value);
    let service = |host: &HostView| {
        let mut shown = json!({
            "id": id(host, version),
            "binary": BINARY,
            "host": host.name,
            "zone": ZONE,
            "state": state(host),
            "status": "enabled",
            "disabled_reason": null,
            "updated_at": null,
        });
        if version >= FORCED_DOWN {
            shown["forced_down"] = json!(false);
        }
        shown
    };
    let found = hosts
        .iter()
        .filter(|host| is("host", &host.name) && is("binary", BINARY));
    Ok(Answer::ok(json!({ "services": found.map(service).collect::<Value>() })))
}

pub(super) async fn list_hosts(call: Arc<Call>) -> Result<Answer, Refusal> {
    let mut hosts = hosts(&call).await?;
    hosts.retain(|_| call.filter("zone").is_none_or(|zone| zone == ZONE));
    let shown = |host: &HostView| json!({ "host_name": host.name, "service": "compute", "zone": ZONE });
    Ok(Answer::ok(
        json!({ "hosts": hosts.iter().map(shown).collect::<Value>() }),
    ))
}

pub(super) async fn show_host(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (hosts, name) = (hosts(&call).await?, call.parameter("host_name"));
    let host = hosts.iter().find(|host| host.name == name);
    let host = host.ok_or_else(|| Refusal::no_such("host", name))?;
    let rows = [
        ("(total)", host.most),
        ("(used_now)", host.used),
        ("(used_max)", host.used),
    ];
    let rows = rows.map(|(project, amount)| {
        json!({ "resource": {
            "host": name, "project": project, "cpu": amount.vcpus, "memory_mb": amount.memory_mib, "disk_gb": amount.disk_gib,
        } })
    });
    Ok(Answer::ok(json!({ "host": rows })))
}

/// There are none; clients list them to show a hypervisor.
pub(super) async fn aggregates(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    Ok(Answer::ok(json!({ "aggregates": [] })))
}

/// No VM ever moves.
pub(super) async fn migrations(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    Ok(Answer::ok(json!({ "migrations": [] })))
}
