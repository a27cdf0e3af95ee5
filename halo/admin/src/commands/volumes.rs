//! `halo admin volume`.

use clap::Subcommand;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use volume::export::Requests;

use super::Shown;
use super::responses::is_unsupported;
use crate::api::volumes::VolumeView;

#[derive(Subcommand, Debug)]
pub(super) enum VolumeAction {
    /// List the volumes of all projects, with size, space used, host, requests and latency.
    List,
}

pub(super) async fn list(client: &AdminClient, shown: &Shown) -> anyhow::Result<()> {
    let mut volumes: Vec<VolumeView> = match client.get("/v1/volumes").await {
        Err(error) if is_unsupported(&error) => {
            anyhow::bail!("the process runs an earlier release without volumes: upgrade it first")
        }
        response => response?,
    };
    volumes.sort_by(|one, other| (&one.project, &one.name).cmp(&(&other.project, &other.name)));
    shown.show(&volumes, || terminal::line(render(&volumes)))
}

fn render(volumes: &[VolumeView]) -> String {
    if volumes.is_empty() {
        return "no volumes; create one with: openstack volume create --size 1 NAME".to_owned();
    }
    let mut table = terminal::table(&["volume", "name", "status", "size", "used", "host", "reads", "writes"]);
    table.add_rows(volumes.iter().map(row));
    let mut lines = vec![
        table.to_string(),
        "reads and writes: requests since the host connected, and their mean latency".to_owned(),
    ];
    for VolumeView { id, connection, .. } in volumes {
        let reason = connection.as_ref().and_then(|connection| connection.waiting.as_ref());
        lines.extend(reason.map(|reason| format!("volume {id} is waiting: {reason}")));
    }
    if volumes.iter().any(|volume| volume.damaged) {
        lines.push("damaged volumes have lost blocks; see docs/disaster-recovery.md#damaged-volumes".to_owned());
    }
    if volumes.iter().any(|volume| volume.used_bytes.is_none()) {
        lines.push("a shard is unavailable, so some usage and damage is unknown; run: halo admin status".to_owned());
    }
    lines.join("\n")
}

fn row(volume: &VolumeView) -> [String; 8] {
    let connection = volume.connection.as_ref();
    [
        volume.id.to_string(),
        // Any user can choose a name, which must not control the operator's terminal.
        volume.name.replace(char::is_control, "\u{fffd}"),
        format!("{}{}", volume.status, if volume.damaged { ", damaged" } else { "" }),
        terminal::bytes(volume.size_bytes),
        volume.used_bytes.map_or_else(|| "unknown".to_owned(), terminal::bytes),
        volume.host.as_deref().unwrap_or("-").to_owned(),
        requests(connection.map(|connection| &connection.reads)),
        requests(connection.map(|connection| &connection.writes)),
    ]
}

fn requests(requests: Option<&Requests>) -> String {
    match requests {
        None => "-".to_owned(),
        Some(Requests { count: 0, .. }) => "0".to_owned(),
        Some(Requests { count, micros, .. }) => format!("{count} ({:.1} ms)", (micros / count) as f64 / 1000.0),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_volume_list_shows_latency_damage_and_waiting_but_no_control_characters() {
        let text = super::render(&[crate::api::volumes::sample()]);
        for wanted in ["4 (2.5 ms)", "in-use, damaged", "is waiting: the cluster is full"] {
            assert!(text.contains(wanted), "{text}");
        }
        assert!(text.contains("data\u{fffd}[2J"), "{text}");
    }
}
