//! `halo admin compute drain`, `balance` and `ha`.

use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::{Args, ValueEnum};
use compute::maintenance::{
    BalanceRequest, BalanceStatus, DrainRequest, DrainStatus, MoveState, RestartChange, RestartMode, RestartStatus,
    ServerMove,
};
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use indicatif::{ProgressBar, ProgressStyle};
use serde::de::DeserializeOwned;

use super::Shown;
use crate::api::maintenance::problems;
use crate::api::model::DoneLine;

const POLL_EVERY: Duration = Duration::from_secs(1);
/// The moves continue while a node restarts.
const SILENCE_MAX: Duration = Duration::from_secs(300);

#[derive(Args, Debug)]
pub(super) struct Drain {
    /// Name of the host.
    #[arg(value_parser = super::hosts::host_name)]
    host: String,
    /// Show progress until the drain has ended.
    #[arg(long, conflicts_with_all = ["dry_run", "cancel"])]
    wait: bool,
    /// Show where each server would go, and change nothing.
    #[arg(long, group = "instead")]
    dry_run: bool,
    /// Show what is left of the last drain, and change nothing.
    #[arg(long, group = "instead")]
    status: bool,
    /// Start no more moves, and abort the live ones. The host stays disabled.
    #[arg(long, group = "instead")]
    cancel: bool,
    /// Shut down the running servers that cannot move live, and start them on their new hosts.
    #[arg(long, conflicts_with_all = ["status", "cancel"])]
    allow_restart: bool,
}

#[derive(Args, Debug)]
pub(super) struct Balance {
    /// Carry out the plan.
    #[arg(long)]
    apply: bool,
    /// Show progress until the moves have ended.
    #[arg(long)]
    wait: bool,
    /// Let the cluster balance itself, with at most this many moves per hour. 0 turns that off.
    #[arg(long, value_name = "COUNT")]
    moves_per_hour: Option<u32>,
}

#[derive(Args, Debug)]
pub(super) struct Restarts {
    /// Which servers on volumes restart.
    mode: Option<Mode>,
    /// How long their network works without the cluster, and so how long a restart waits: 10 to 600, at first 60.
    #[arg(long, value_name = "SECONDS")]
    lease: Option<u32>,
}

#[derive(ValueEnum, Clone, Copy, Debug)]
enum Mode {
    /// None.
    Off,
    /// Those with the property `HA_Enabled=True`.
    Property,
    /// All.
    All,
}

impl Drain {
    pub(super) async fn run(&self, client: &AdminClient, shown: &Shown) -> anyhow::Result<()> {
        let (host, path) = (&self.host, format!("/v1/compute/hosts/{}/drain", self.host));
        let enable = format!("openstack compute service set --enable {host} nova-compute");
        if self.cancel {
            client.delete(&path).await?;
            let done = DoneLine {
                done: format!("the drain is cancelled; to use {host} again: {enable}"),
            };
            return shown.show(&done, || terminal::line(&done.done));
        }
        let mut status: DrainStatus = match self.status {
            true => client.get(&path).await?,
            false => {
                client
                    .post(
                        &path,
                        &DrainRequest {
                            dry_run: self.dry_run,
                            allow_restart: self.allow_restart,
                        },
                    )
                    .await?
            }
        };
        if self.wait {
            status = follow(client, &path, status.total as usize, |now: &DrainStatus| {
                now.draining.then_some(&now.servers)
            })
            .await?;
        }
        shown.show(&status, || {
            table(&status.servers);
            for one in &status.hosted {
                let state = if one.stays {
                    "stays: no other host can take it"
                } else {
                    "has yet to move"
                };
                terminal::line(format!("{} {state}", one.resource));
            }
            if status.servers.is_empty() && (self.dry_run || self.status) {
                terminal::line(format!("{host} has no servers"));
            } else if status.servers.is_empty() {
                terminal::line(format!("{host} has no servers; after its maintenance: {enable}"));
            } else if status.draining {
                terminal::note(format!(
                    "The drain continues. To follow it: halo admin compute drain {host} --status --wait"
                ));
            }
        })?;
        let left = status
            .servers
            .iter()
            .filter(|one| one.state == MoveState::Stays || !(status.draining || self.dry_run))
            .count();
        ensure!(
            left == 0,
            "servers that stay on {host}: {left}; fix any causes above, then run: halo admin compute drain {host}"
        );
        ensure!(
            status
                .hosted
                .iter()
                .all(|one| !one.stays && (status.draining || self.dry_run)),
            "load balancers or gateways stay on {host}; enable a host that has haproxy and their networks, then repeat the drain"
        );
        Ok(())
    }
}

impl Balance {
    pub(super) async fn run(&self, client: &AdminClient, shown: &Shown) -> anyhow::Result<()> {
        let (path, request) = (
            "/v1/compute/balance",
            BalanceRequest {
                apply: self.apply,
                moves_per_hour: self.moves_per_hour,
            },
        );
        let mut status: BalanceStatus = match self.apply || self.moves_per_hour.is_some() {
            true => client.post(path, &request).await?,
            false => client.get(path).await?,
        };
        let waits = self.wait && status.applying;
        if waits {
            status = follow(client, path, status.moves.len(), |now: &BalanceStatus| {
                now.applying.then_some(&now.moves)
            })
            .await?;
        }
        shown.show(&status, || {
            table(&[&status.moves[..], &status.failed].concat());
            terminal::line(match (status.applying, status.moves.is_empty()) {
                (true, _) => "the moves are in progress; to follow them: halo admin compute balance --wait",
                (false, true) => "no move would make the hosts more even",
                (false, false) => "to make these moves: halo admin compute balance --apply",
            });
            if status.moves_per_hour > 0 {
                terminal::line(format!("automatic moves per hour: at most {}", status.moves_per_hour));
            }
        })?;
        ensure!(
            !waits || status.failed.is_empty(),
            "moves that failed: {}",
            status.failed.len()
        );
        Ok(())
    }
}

impl Restarts {
    pub(super) async fn run(&self, client: &AdminClient, shown: &Shown) -> anyhow::Result<()> {
        let mode = self.mode.map(|mode| match mode {
            Mode::Off => RestartMode::Off,
            Mode::Property => RestartMode::Property,
            Mode::All => RestartMode::All,
        });
        let status: RestartStatus = match (mode, self.lease) {
            (None, None) => client.get("/v1/compute/ha").await?,
            (mode, lease_seconds) => {
                client
                    .post("/v1/compute/ha", &RestartChange { mode, lease_seconds })
                    .await?
            }
        };
        shown.show(&status, || {
            let which = match status.mode {
                RestartMode::Off => {
                    return terminal::line("automatic restarts are off; to turn them on: halo admin compute ha all");
                }
                RestartMode::Property => "servers on volumes with HA_Enabled=True",
                RestartMode::All => "all servers on volumes",
            };
            terminal::line(format!(
                "automatic restarts: {which}\nlease: {} s; after that long without the cluster, they have no network\n\
                 servers protected now: {}",
                status.lease_seconds, status.protected
            ));
            if !status.lost.is_empty() {
                terminal::line(format!("lost hosts: {}", status.lost.join(", ")));
            }
            table(&status.stranded);
            if !status.stranded.is_empty() {
                terminal::note("Bring the host back, or see docs/vm-host-operations.md#evacuate-a-dead-host.");
            }
            let (problems, warnings) = problems(&RestartStatus {
                stranded: Vec::new(),
                ..status.clone()
            });
            problems
                .iter()
                .chain(&warnings)
                .for_each(|line| terminal::note(&line.sentence));
        })
    }
}

/// Polls until `left` returns none.
async fn follow<T: DeserializeOwned>(
    client: &AdminClient,
    path: &str,
    total: usize,
    left: impl Fn(&T) -> Option<&Vec<ServerMove>>,
) -> anyhow::Result<T> {
    let bar = ProgressBar::new(total as u64).with_style(ProgressStyle::with_template(
        "{bar:40} {pos}/{len} servers  {wide_msg}",
    )?);
    let mut heard = Instant::now();
    loop {
        tokio::time::sleep(POLL_EVERY).await;
        let status = match client.get(path).await {
            Err(_) if heard.elapsed() < SILENCE_MAX => continue,
            status => status?,
        };
        heard = Instant::now();
        let Some(moves) = left(&status) else {
            bar.finish_and_clear();
            return Ok(status);
        };
        let current = moves
            .iter()
            .filter(|one| matches!(one.state, MoveState::Moving | MoveState::Busy));
        // A drain waits for a host that is down.
        let current = current.clone().chain(moves.first().filter(|_| current.count() == 0));
        bar.set_position(total.saturating_sub(moves.len()) as u64);
        bar.set_message(Vec::from_iter(current.map(|one| format!("{}: {}", one.name, state(one)))).join(", "));
    }
}

fn state(one: &ServerMove) -> String {
    let reason = one.reason.as_deref().unwrap_or_default();
    match one.state {
        MoveState::Planned => if one.live { "will move live" } else { "will move cold" }.to_owned(),
        MoveState::Moving => one
            .percent
            .map_or_else(|| "moving".to_owned(), |percent| format!("moving, {percent} %")),
        MoveState::Busy => format!("waits. {reason}"),
        MoveState::Stays => format!("stays. {reason}"),
    }
}

fn table(moves: &[ServerMove]) {
    let mut table = terminal::table(&["server", "name", "from", "to", "state"]);
    for one in moves {
        table.add_row([
            &one.server.to_string(),
            &one.name,
            &one.source,
            one.destination.as_deref().unwrap_or("-"),
            &state(one),
        ]);
    }
    if !moves.is_empty() {
        terminal::line(table.to_string());
    }
}
