//! `halo admin compute`: VM hosts.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Subcommand;
use compute_protocol::join::Token;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use halo_config::{is_loopback_url, read_certificates};
use halo_deploy::up::cluster::Cluster;
use serde::Serialize;
use uuid::Uuid;

use super::{Shown, host_list, maintenance};
use crate::api::copies::CopyView;
use crate::api::hosts::{HostToken, HostView, NewHostToken};
use crate::api::model::DoneLine;

/// What to do with hosts.
#[derive(Subcommand, Debug)]
pub(super) enum ComputeAction {
    /// Print the command that joins a host to the cluster. Its token works once, and expires in an hour.
    #[command(after_help = "Example:\n  halo admin compute add rack1-7")]
    Add {
        /// Name of the host: letters, digits, hyphens and underscores.
        #[arg(value_parser = host_name)]
        name: String,
        /// Allow the name of an existing host. It keeps its VMs, and the token replaces its key.
        #[arg(long)]
        replace: bool,
        /// CA certificate for the host to trust. Needed only if the Compute API's certificate is from a private CA other than
        /// the cluster's.
        #[arg(long, value_name = "FILE")]
        ca_file: Option<PathBuf>,
    },
    /// List hosts with their state, load, VMs and networks.
    List {
        /// Refresh every two seconds until interrupted. With --json, print one line each time.
        #[arg(long)]
        watch: bool,
    },
    /// Disable a host and move its servers away, two at a time. Running servers keep running. Fails if any server stays.
    #[command(
        after_help = "Examples:\n  halo admin compute drain rack1-7 --dry-run\n  halo admin compute drain rack1-7 --wait"
    )]
    Drain(maintenance::Drain),
    /// Plan the live migrations that even out memory and CPU use within each zone.
    #[command(after_help = "Examples:\n  halo admin compute balance\n  halo admin compute balance --apply --wait")]
    Balance(maintenance::Balance),
    /// Show or set which servers restart on other hosts when theirs is lost.
    #[command(after_help = "Examples:\n  halo admin compute ha\n  halo admin compute ha property --lease 120")]
    Ha(maintenance::Restarts),
    /// Remove a host that has no VMs, and revoke its key and any unused token.
    Remove {
        /// Name of the host.
        #[arg(value_parser = host_name)]
        name: String,
    },
    /// List VMs that exist on a host but are unknown to the compute service. Halo does not touch them.
    Unknown,
    /// List the disks that evacuated servers left on their old hosts.
    Copies,
    /// Delete the disks that an evacuated server left on its old host. The server itself is not affected.
    RemoveCopy {
        /// Name of the old host.
        #[arg(value_parser = host_name)]
        host: String,
        /// ID of the server.
        server: Uuid,
    },
    /// After a restore, trust the hosts that `halo admin status` names, and let the VMs start that no host was running. First remove
    /// or force down every host whose key was revoked after the backup. Also run `halo-agent stop` on every host that joined after
    /// it, because those VMs may still run there.
    ConfirmRestore,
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
        ComputeAction::Add { name, replace, ca_file } => {
            let wanted = NewHostToken {
                name: name.clone(),
                replace: *replace,
                ca: ca_file.as_deref().map(read_certificates).transpose()?,
            };
            let made: HostToken = client.post("/v1/compute/tokens", &wanted).await?;
            let token = Token::decode(&made.token).map_err(anyhow::Error::msg)?;
            shown.show(&made, || {
                terminal::note(format!(
                    "Install halo-compute on {name}, and run this there within an hour:"
                ));
                terminal::line(&made.command);
                caveat(&token).into_iter().for_each(terminal::note);
            })
        }
        ComputeAction::List { watch: false } => host_list::once(client, shown).await,
        ComputeAction::List { watch: true } => host_list::watch(client, shown).await,
        ComputeAction::Remove { name } => {
            client.delete(&format!("/v1/compute/hosts/{name}")).await?;
            let done = DoneLine {
                done: format!("{name} is removed; stop and disable halo-agent there"),
            };
            shown.show(&done, || terminal::line(&done.done))
        }
        ComputeAction::Drain(drain) => drain.run(client, shown).await,
        ComputeAction::Balance(balance) => balance.run(client, shown).await,
        ComputeAction::Ha(restarts) => restarts.run(client, shown).await,
        ComputeAction::Copies => {
            let copies: Vec<CopyView> = client.get("/v1/compute/copies").await?;
            shown.show(&copies, || list_copies(&copies))
        }
        ComputeAction::RemoveCopy { host, server } => {
            client.delete(&format!("/v1/compute/copies/{host}/{server}")).await?;
            let done = DoneLine {
                done: format!("{host} deletes its copy of {server} as soon as it is up"),
            };
            shown.show(&done, || terminal::line(&done.done))
        }
        ComputeAction::ConfirmRestore => {
            let done: DoneLine = client.post("/v1/compute/confirm-restore", &()).await?;
            shown.show(&done, || terminal::line(&done.done))
        }
        ComputeAction::Unknown => {
            let unknown = Unknown::of(client.get("/v1/compute/hosts").await?);
            shown.show(&unknown, || table(&unknown))
        }
    }
}

fn list_copies(copies: &[CopyView]) {
    if copies.is_empty() {
        return terminal::line("no host has a copy of an evacuated server");
    }
    let mut table = terminal::table(&["host", "server", "name", "project"]);
    for copy in copies {
        table.add_row([&copy.host, &copy.server.to_string(), &copy.name, &copy.project]);
    }
    terminal::line(table.to_string());
}

pub(super) fn host_name(text: &str) -> Result<String, compute::HostError> {
    compute::is_host_name(text)
        .then(|| text.to_owned())
        .ok_or(compute::HostError::BadName)
}

fn caveat(token: &Token) -> Option<&'static str> {
    if token.compute.iter().all(|url| is_loopback_url(url)) {
        return Some(
            "No other computer can join, because the cluster serves agents on loopback; see docs/cluster.md#add-a-vm-host.",
        );
    }
    token
        .ca
        .is_none()
        .then_some("The host will trust its system's CAs. For a private CA, repeat this with --ca-file.")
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
            ..HostView::default()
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
