//! `halo admin compute`: the hosts of machines.

use std::path::Path;

use anyhow::Context;
use clap::Subcommand;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use halo_deploy::up::cluster::Cluster;
use serde::Serialize;
use uuid::Uuid;

use super::Shown;
use crate::api::hosts::HostView;

/// What to do with hosts.
#[derive(Subcommand, Debug)]
pub(super) enum ComputeAction {
    /// List VMs that exist on a host but are unknown to the compute service. Halo does not touch them.
    Unknown,
}

/// What `unknown` answers.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Unknown {
    machines: Vec<Stranger>,
    /// Hosts that do not answer, so that nobody knows what is there now.
    silent_hosts: Vec<String>,
}

/// A machine that nobody knows.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Stranger {
    host: String,
    machine: Uuid,
}

/// In a cluster with a folder the right process is asked; `client` is whichever the caller has named.
pub(super) async fn run(
    client: &AdminClient,
    data: Option<&Path>,
    action: &ComputeAction,
    shown: &Shown,
) -> anyhow::Result<()> {
    let found = data.map(Cluster::find).transpose()?;
    let found = found.map(|cluster| cluster.compute_admin_client()).transpose();
    let found = found.context("cannot read the admin token")?;
    let client = found.as_ref().unwrap_or(client);
    match action {
        ComputeAction::Unknown => {
            let unknown = Unknown::of(client.get("/v1/compute/hosts").await?);
            shown.show(&unknown, || table(&unknown))
        }
    }
}

impl Unknown {
    fn of(hosts: Vec<HostView>) -> Self {
        let silent = hosts.iter().filter(|host| !host.alive);
        let silent_hosts = silent.map(|host| host.name.clone()).collect();
        let strangers = hosts.into_iter().flat_map(|HostView { name, unknown, .. }| {
            let there = move |machine| Stranger {
                host: name.clone(),
                machine,
            };
            unknown.into_iter().map(there)
        });
        Self {
            machines: strangers.collect(),
            silent_hosts,
        }
    }
}

fn table(unknown: &Unknown) {
    if unknown.machines.is_empty() {
        terminal::line("no unknown VMs");
    } else {
        let mut table = terminal::table(&["host", "VM"]);
        for Stranger { host, machine } in &unknown.machines {
            table.add_row([host.clone(), machine.to_string()]);
        }
        terminal::line(table.to_string());
    }
    if !unknown.silent_hosts.is_empty() {
        terminal::note(format!("no response from: {}", unknown.silent_hosts.join(", ")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_that_is_silent_is_named_beside_what_it_said_last() {
        let host = |name: &str, alive, unknown: &[u128]| HostView {
            name: name.into(),
            alive,
            unknown: unknown.iter().copied().map(Uuid::from_u128).collect(),
            features: Vec::new(),
        };
        let found = Unknown::of(vec![
            host("a", true, &[]),
            host("b", true, &[1, 2]),
            host("c", false, &[3]),
        ]);
        let machines: Vec<_> = found
            .machines
            .iter()
            .map(|one| (one.host.as_str(), one.machine.as_u128()))
            .collect();
        assert_eq!(machines, [("b", 1), ("b", 2), ("c", 3)]);
        assert_eq!(found.silent_hosts, ["c"]);
    }
}
