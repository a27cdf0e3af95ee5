//! Tracks which VM hosts are up. Agents contact only compute processes, so those publish what they know in the
//! [shared cache](crate::shared_cache).
//!
//! ```text
//! {"settled": true, "alive": {HOST: [ids of its unknown VMs]}, "live": {HOST: LiveFigures}}
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use uuid::Uuid;

use super::AdminParts;
use super::hosts::{HostView, LiveFigures, own_view};
use crate::shared_cache;

const PREFIX: &str = "hosts/1/";
const INTERVAL: Duration = Duration::from_secs(5);
const KEEP: Duration = Duration::from_secs(30);
/// The time that agents have to reach a process that has started.
const GRACE: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
pub(super) struct Contacts {
    /// A host that is not alive by now is down.
    pub(super) settled: bool,
    alive: BTreeMap<String, Vec<Uuid>>,
    #[serde(default)]
    live: BTreeMap<String, LiveFigures>,
}

pub(crate) async fn publish(parts: &AdminParts, process: &str) {
    let Some(client) = parts.operator.cluster() else {
        return;
    };
    let started = Instant::now();
    loop {
        if let Some(hosts) = own_view(parts).await {
            let live = hosts
                .iter()
                .filter_map(|host| Some((host.name.clone(), host.live.clone()?)))
                .collect();
            let alive = hosts
                .into_iter()
                .filter(|host| host.alive)
                .map(|host| (host.name, host.unknown))
                .collect();
            let settled = started.elapsed() > GRACE;
            if let Ok(json) = serde_json::to_string(&Contacts { settled, alive, live }) {
                shared_cache::put(client, &format!("{PREFIX}{process}"), json, KEEP).await;
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Marks the hosts that some compute process hears as alive, and returns the reports.
pub(super) async fn complete(parts: &AdminParts, hosts: &mut [HostView]) -> Vec<Contacts> {
    let Some(client) = parts
        .operator
        .cluster()
        .filter(|_| hosts.iter().any(|host| !host.alive))
    else {
        return Vec::new();
    };
    let reports: Vec<Contacts> = shared_cache::list(client, PREFIX).await;
    for host in hosts.iter_mut().filter(|host| !host.alive) {
        if let Some(unknown) = reports.iter().find_map(|report| report.alive.get(&host.name)) {
            (host.alive, host.unknown) = (true, unknown.clone());
            host.live = reports.iter().find_map(|report| report.live.get(&host.name)).cloned();
        }
    }
    reports
}
