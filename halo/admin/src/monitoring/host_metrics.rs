//! Metrics of the VM hosts, as seen by a compute process.

use halo_cli::admin_documents::{HostView, Resources};
use metrics::gauge;

const MIB: f64 = 1024.0 * 1024.0;
const GIB: f64 = 1024.0 * MIB;

pub(super) fn record(host: &HostView) {
    let name = || host.name.clone();
    let version = host
        .live
        .as_ref()
        .map(|live| live.agent_version.clone())
        .unwrap_or_default();
    gauge!("halo_host_info", "host" => name(), "zone" => host.zone.clone(), "version" => version).set(1.0);
    gauge!("halo_host_up", "host" => name()).set(u8::from(host.alive));
    gauge!("halo_host_disabled", "host" => name()).set(u8::from(host.disabled));
    gauge!("halo_host_forced_down", "host" => name()).set(u8::from(host.forced_down));
    let set = |kind: &'static str, cpus: f64, memory_mib: u64, disk_gib: f64| {
        gauge!("halo_host_cpus", "host" => name(), "kind" => kind).set(cpus);
        gauge!("halo_host_memory_bytes", "host" => name(), "kind" => kind).set(memory_mib as f64 * MIB);
        gauge!("halo_host_disk_bytes", "host" => name(), "kind" => kind).set(disk_gib * GIB);
    };
    for (kind, amount) in [("capacity", host.capacity), ("allocated", Some(host.used))] {
        if let Some(Resources {
            vcpus,
            memory_mib,
            disk_gib,
        }) = amount
        {
            set(kind, vcpus as f64, memory_mib, disk_gib as f64);
        }
    }
    if let Some(live) = &host.live {
        set("physical", live.cpus.into(), live.memory_mib, live.disk_gib);
        set("in_use", live.cpus_in_use, live.memory_in_use_mib, live.disk_in_use_gib);
        for (state, count) in &live.vms {
            gauge!("halo_host_vms", "host" => name(), "state" => state.clone()).set(*count as f64);
        }
    }
}
