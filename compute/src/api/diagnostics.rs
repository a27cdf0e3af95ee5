//! A server's CPU, memory, disk and network counters, which its host reads on request.

use std::sync::Arc;

use compute_protocol::{Diagnostics, NicCounters, QuestionKind, Reply};
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::servers::visible;
use super::version::Version;
use super::{Call, version_of};
use crate::desired_state::conflict;
use crate::rows::Server;
use crate::state::PowerState;

/// From here on the response has the same form for all hypervisors.
const STANDARD: Version = Version(48);

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    let Some(placement) = server
        .placement
        .as_ref()
        .filter(|_| server.power == PowerState::Running)
    else {
        return Err(conflict(&server, "get_diagnostics", "vm_state", server.state.name()));
    };
    call.service.require_agent(&server).await?;
    match call
        .service
        .call(&placement.host, server.id, QuestionKind::Diagnostics)
        .await?
    {
        Reply::Diagnostics(counters) if version_of(&call) < STANDARD => Ok(Answer::ok(flat(&counters))),
        Reply::Diagnostics(counters) => Ok(Answer::ok(standard(&server, &counters, call.service.ledger.now_ms()))),
        Reply::Refused { why } => Err(Refusal::Conflict(format!("Diagnostics are not available: {why}."))),
        _ => Err(Refusal::Conflict("The host sent no diagnostics; try again.".into())),
    }
}

/// Not in Nova. It names nothing of the host, so a project's readers get it too.
pub(super) async fn history(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    let Some(placement) = &server.placement else {
        return Ok(Answer::ok(json!({ "samples": [] })));
    };
    call.service.require_agent(&server).await?;
    match call
        .service
        .call(&placement.host, server.id, QuestionKind::History)
        .await?
    {
        Reply::History { samples } => Ok(Answer::ok(json!({ "samples": samples }))),
        Reply::Refused { why } => Err(Refusal::Conflict(format!("Metrics are not available: {why}."))),
        _ => Err(Refusal::Conflict("The host sent no metrics; try again.".into())),
    }
}

fn standard(server: &Server, counters: &Diagnostics, now_ms: u64) -> Value {
    let disks = counters.disks.iter().map(|disk| {
        json!({
            "read_bytes": disk.read_bytes, "read_requests": disk.read_requests,
            "write_bytes": disk.write_bytes, "write_requests": disk.write_requests, "errors_count": null,
        })
    });
    let nics = counters.nics.iter().map(|nic| {
        let mut shown: Value = traffic(nic, "_octets").collect();
        (shown["mac_address"], shown["rx_rate"], shown["tx_rate"]) = (json!(nic.mac), Value::Null, Value::Null);
        shown
    });
    json!({
        "state": "running",
        "driver": "libvirt",
        "hypervisor": "qemu",
        "hypervisor_os": "linux",
        "config_drive": true,
        "uptime": server.launched_ms.map(|launched| now_ms.saturating_sub(launched) / 1000),
        "num_cpus": server.flavor.vcpus,
        "num_disks": counters.disks.len(),
        "num_nics": counters.nics.len(),
        "cpu_details": [{ "id": null, "time": counters.cpu_ns, "utilisation": null }],
        "memory_details": { "maximum": counters.memory_kib / 1024, "used": counters.resident_kib.min(counters.memory_kib) / 1024 },
        "disk_details": disks.collect::<Value>(),
        "nic_details": nics.collect::<Value>(),
    })
}

/// The form of Nova's libvirt driver.
fn flat(counters: &Diagnostics) -> Value {
    let mut shown =
        json!({ "cpu_time": counters.cpu_ns, "memory": counters.memory_kib, "memory-rss": counters.resident_kib });
    for disk in &counters.disks {
        for (name, count) in [
            ("read", disk.read_bytes),
            ("read_req", disk.read_requests),
            ("write", disk.write_bytes),
            ("write_req", disk.write_requests),
        ] {
            shown[format!("{}_{name}", disk.device)] = json!(count);
        }
    }
    for nic in &counters.nics {
        for (name, count) in traffic(nic, "") {
            shown[format!("{}_{name}", nic.tap)] = json!(count);
        }
    }
    shown
}

fn traffic(nic: &NicCounters, bytes_suffix: &str) -> impl Iterator<Item = (String, u64)> {
    [("rx", nic.received), ("tx", nic.sent)]
        .into_iter()
        .flat_map(move |(direction, traffic)| {
            let counts = [
                (bytes_suffix, traffic.bytes),
                ("_packets", traffic.packets),
                ("_errors", traffic.errors),
                ("_drop", traffic.dropped),
            ];
            counts.map(|(suffix, count)| (format!("{direction}{suffix}"), count))
        })
}
