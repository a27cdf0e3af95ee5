//! `halo admin compute list`, once or continuously.

use std::io::Write;
use std::time::Duration;

use halo_cli::admin_client::AdminClient;
use halo_cli::admin_documents::{HostView, LiveFigures, Resources};
use halo_cli::terminal::{self, Colour, coloured};

use super::Shown;
use crate::api::hosts::problem;

const PATH: &str = "/v1/compute/hosts";
const INTERVAL: Duration = Duration::from_secs(2);
const CLEAR_SCREEN: &str = "\x1b[H\x1b[J";

pub(super) async fn once(client: &AdminClient, shown: &Shown) -> anyhow::Result<()> {
    let hosts: Vec<HostView> = client.get(PATH).await?;
    shown.show(&hosts, || terminal::line(render(&hosts)))
}

/// Runs until it is interrupted or its reader has gone. Only the first request must succeed.
pub(super) async fn watch(client: &AdminClient, shown: &Shown) -> anyhow::Result<()> {
    let clear = if terminal::is_person() { CLEAR_SCREEN } else { "" };
    let mut hosts = Ok(client.get::<Vec<HostView>>(PATH).await?);
    loop {
        let frame = match hosts {
            Ok(hosts) if shown.json => format!("{}\n", serde_json::to_string(&hosts)?),
            Ok(hosts) => format!("{clear}{}\n", render(&hosts)),
            Err(error) => {
                terminal::note(format!("{error}; retrying"));
                String::new()
            }
        };
        if std::io::stdout().write_all(frame.as_bytes()).is_err() {
            return Ok(());
        }
        tokio::time::sleep(INTERVAL).await;
        hosts = client.get(PATH).await;
    }
}

fn render(hosts: &[HostView]) -> String {
    if hosts.is_empty() {
        return "no hosts; add one with: halo admin compute add NAME".to_owned();
    }
    let mut table = terminal::table(&[
        "host",
        "zone",
        "state",
        "agent",
        "CPUs",
        "memory MiB",
        "disk GiB",
        "VMs",
        "networks",
    ]);
    table.add_rows(hosts.iter().map(row));
    let mut lines = vec![
        table.to_string(),
        "CPUs, memory and disk: in use/allocated/capacity".to_owned(),
    ];
    for host in hosts {
        lines.extend(
            host.disabled_reason
                .iter()
                .map(|reason| format!("host {} is disabled: {reason}", host.name)),
        );
        lines.extend(problem(host).map(|problem| problem.sentence));
    }
    lines.join("\n")
}

fn row(host: &HostView) -> [String; 9] {
    let live = |show: fn(&LiveFigures) -> String| host.live.as_ref().map_or_else(|| "-".to_owned(), show);
    let usage = |in_use: String, part: fn(Resources) -> u64| {
        host.capacity
            .map_or_else(String::new, |all| format!("{in_use}/{}/{}", part(host.used), part(all)))
    };
    [
        host.name.clone(),
        host.zone.clone(),
        state(host),
        live(|live| live.agent_version.clone()),
        usage(live(|live| format!("{:.1}", live.cpus_in_use)), |amount| amount.vcpus),
        usage(live(|live| live.memory_in_use_mib.to_string()), |amount| {
            amount.memory_mib
        }),
        usage(live(|live| format!("{:.0}", live.disk_in_use_gib)), |amount| {
            amount.disk_gib
        }),
        live(vms),
        networks(host),
    ]
}

fn state(host: &HostView) -> String {
    let contact = if host.alive {
        coloured("up", Colour::Green)
    } else {
        coloured("down", Colour::Red)
    };
    let forced = host.forced_down.then(|| coloured("forced down", Colour::Red));
    let disabled = host.disabled.then(|| coloured("disabled", Colour::Yellow));
    [contact]
        .into_iter()
        .chain(forced)
        .chain(disabled)
        .chain(host.draining.then(|| coloured("draining", Colour::Yellow)))
        .chain(host.lost.then(|| coloured("lost", Colour::Red)))
        .collect::<Vec<_>>()
        .join(", ")
}

fn vms(live: &LiveFigures) -> String {
    let present = live.vms.iter().filter(|(_, count)| **count > 0);
    let parts: Vec<_> = present.map(|(state, count)| format!("{count} {state}")).collect();
    if parts.is_empty() {
        "0".to_owned()
    } else {
        parts.join(", ")
    }
}

fn networks(host: &HostView) -> String {
    let mut parts = vec![match (host.capacity, host.enforces_networks, &host.network_error) {
        (None, ..) => return String::new(),
        (_, false, _) => coloured("unsupported", Colour::Yellow),
        (_, _, Some(_)) => coloured("error", Colour::Red),
        _ => "ok".to_owned(),
    }];
    parts.extend(host.tunnel_address.map(|address| address.to_string()));
    parts.extend(
        host.physical_networks
            .iter()
            .map(|name| name.replace(char::is_control, " ")),
    );
    parts.join(", ")
}
