//! Which servers are protected, and their restart once their host is fenced.

use std::sync::Arc;

use compute_protocol::lease::{SECONDS_MAX, SECONDS_MIN};
use futures::future::BoxFuture;
use ledger::{LedgerError, retry};
use openstack::Refusal;
use serde::{Deserialize, Serialize};

use uuid::Uuid;

use super::{MoveState, RestartChange, RestartMode, RestartStatus, ServerMove};
use crate::entry::Entry;
use crate::hosts::HERE_MAX;
use crate::rows::{Assignment, DesiredState, Host, LossStage, Server, Stored, names};
use crate::servers::{Evacuation, Relocation};
use crate::service::Compute;
use crate::state::PowerState;
use crate::volumes::host::wait;

const POLICY: &[u8] = b"maintenance/restart";
/// Masakari's.
const PROPERTY: &str = "HA_Enabled";
/// One entry's assignments reach a host in one message.
const RESENT_AT_ONCE: usize = 16;
/// Rows are recognized by this text.
const WAITS: &str = "The server's host is lost, and the server restarts as soon as another can take it.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Policy {
    /// Changes with the mode and with a restore, which voids the hosts' confirmations.
    pub(super) id: u64,
    pub(super) mode: RestartMode,
    pub(super) lease_seconds: u32,
    /// A host that was cut off before a change may still have such a lease.
    pub(super) longest_lease_seconds: u32,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            id: 0,
            mode: RestartMode::Off,
            lease_seconds: 60,
            longest_lease_seconds: 0,
        }
    }
}

impl Policy {
    /// Its id, if the server should be protected.
    pub(crate) fn lease(self, server: &Server) -> Option<u64> {
        let (is_possible, has_property) = server.protection_terms();
        (is_possible && (self.mode == RestartMode::All || (self.mode == RestartMode::Property && has_property)))
            .then_some(self.id)
    }

    /// Why a server is not restarted.
    fn obstacle(self, server: &Server, host: &Host) -> Option<&'static str> {
        Some(match self.lease(server) {
            _ if server.wish == DesiredState::Delete => "It is being deleted.",
            _ if !server.has_only_volumes() => "It has a disk on that host.",
            None => "Automatic restarts are off for it.",
            _ if !host.can_migrate() => "The host's agent is too old to fence it.",
            lease if lease != server.confirmed_lease => "The host has not confirmed that it fences it.",
            _ => return None,
        })
    }
}

impl Server {
    /// Whether it can be protected, and whether its user asks for that.
    pub(crate) fn protection_terms(&self) -> (bool, bool) {
        let asked = self
            .metadata
            .get(PROPERTY)
            .and_then(|value| openstack::fields::value::boolean_word(value));
        (self.has_only_volumes(), asked == Some(true))
    }
}

impl Compute {
    pub(crate) async fn restart_policy(&self) -> Result<Stored<Policy>, LedgerError> {
        let Some(mut policy) = self.ledger.get::<Policy>(POLICY).await? else {
            return Ok(Stored::default());
        };
        policy.row.id ^= self.ledger.timeline().await?;
        Ok(policy)
    }

    /// Changes which servers restart after their host's loss.
    pub fn set_restart(&self, change: RestartChange) -> BoxFuture<'_, Result<(), Refusal>> {
        Box::pin(async move {
            if change
                .lease_seconds
                .is_some_and(|seconds| !(SECONDS_MIN..=SECONDS_MAX).contains(&seconds))
            {
                return Err(Refusal::BadRequest(format!(
                    "a lease lasts from {SECONDS_MIN} to {SECONDS_MAX} seconds"
                )));
            }
            self.require_0_4().await?;
            retry(|| async {
                let (before, mut entry) = (
                    self.ledger.get::<Policy>(POLICY).await?.unwrap_or_default(),
                    Entry::default(),
                );
                let (mode, lease_seconds) = (
                    change.mode.unwrap_or(before.row.mode),
                    change.lease_seconds.unwrap_or(before.row.lease_seconds),
                );
                let id = if mode == before.row.mode {
                    before.row.id
                } else {
                    self.ledger.rng.u64()
                };
                let in_use = if self.has_hosted_ports().await? {
                    before.row.lease_seconds
                } else {
                    0
                };
                let longest_lease_seconds = before.row.longest_lease_seconds.max(lease_seconds).max(in_use);
                entry.put(
                    POLICY.to_vec(),
                    before.unchanged(),
                    &Policy {
                        id,
                        mode,
                        lease_seconds,
                        longest_lease_seconds,
                    },
                );
                Ok(self.committed(entry).await?.then_some(()))
            })
            .await
        })
    }

    pub(super) async fn forget_longer_leases(&self, version: u64) -> Result<(), LedgerError> {
        let Some(policy) = self
            .ledger
            .get::<Policy>(POLICY)
            .await?
            .filter(|policy| policy.version == version)
        else {
            return Ok(());
        };
        let mut entry = Entry::default();
        entry.put(
            POLICY.to_vec(),
            policy.unchanged(),
            &Policy {
                longest_lease_seconds: policy.row.lease_seconds,
                ..policy.row
            },
        );
        self.committed(entry).await.map(drop)
    }

    /// Makes a host fetch all its VMs again.
    pub(super) async fn send_policy(&self, name: &str, policy: Policy) -> Result<(), LedgerError> {
        let (Some(host), mut entry) = (self.ledger.get::<Host>(&names::host(name)).await?, Entry::default()) else {
            return Ok(());
        };
        let assignments = Vec::from_iter(
            self.ledger
                .all(&names::here(name), HERE_MAX)
                .await?
                .into_iter()
                .map(|(name, _)| name),
        );
        for some in assignments.chunks(RESENT_AT_ONCE) {
            retry(|| async {
                let mut entry = Entry::default();
                for (name, found) in some.iter().zip(self.ledger.get_all::<Assignment>(some).await?) {
                    if let Some(found) = found {
                        entry.put(name.clone(), found.unchanged(), &found.row);
                    }
                }
                entry.touch(names::news(name));
                Ok::<_, LedgerError>(self.committed(entry).await?.then_some(()))
            })
            .await?;
        }
        self.put_host(
            &mut entry,
            host.unchanged(),
            &Host {
                restart_policy: policy.id,
                ..host.row
            },
        )
        .await?;
        self.committed(entry).await.map(drop)
    }

    /// A confirmation counts only for the newest desired state: since an older one, the host may have dropped the rules.
    pub(crate) async fn confirm_lease(
        &self,
        host: &str,
        id: Uuid,
        policy: u64,
        revision: u64,
    ) -> Result<bool, LedgerError> {
        retry(|| async {
            let server = self
                .server(id)
                .await?
                .filter(|server| server.row.is_on(host) && server.row.confirmed_lease != Some(policy));
            let Some(server) = server else { return Ok(Some(true)) };
            let is_newest = self
                .ledger
                .record(&names::assignment(host, id))
                .await?
                .is_some_and(|record| record.version == revision);
            if !is_newest || self.host_row(host).await?.row.restart_policy != policy {
                return Ok(Some(false));
            }
            let mut entry = Entry::default();
            entry.change_server(
                &server,
                &Server {
                    confirmed_lease: Some(policy),
                    ..server.row.clone()
                },
            );
            Ok(self.committed(entry).await?.then_some(true))
        })
        .await
    }

    pub(super) async fn restart_servers(&self, name: &str, policy: Policy) -> Result<(), Refusal> {
        let (host, mut servers) = (self.host_row(name).await?, self.servers_of(name).await?);
        let is_due = |server: &Server| {
            host.row.loss_stage() == Some(LossStage::Fenced)
                && server.is_on(name)
                && policy.obstacle(server, &host.row).is_none()
        };
        servers.retain(is_due);
        servers.sort_by_key(|server| (server.wish != DesiredState::Run, server.placement_order()));
        let mut result = Ok(());
        for Server { id, .. } in servers {
            let restarting = retry(|| async {
                let server = self.server(id).await?.filter(|server| is_due(&server.row));
                let (Some(server), true) = (server, self.host_row(name).await? == host) else {
                    return Ok(Some(()));
                };
                self.restart_server(&server, &host)
                    .await
                    .map(|is_done| is_done.then_some(()))
            });
            result = result.and(restarting.await);
        }
        result
    }

    async fn restart_server(&self, server: &Stored<Server>, host: &Stored<Host>) -> Result<bool, Refusal> {
        let (row, mut entry) = (&server.row, Entry::default());
        entry.check(names::host(&host.row.name), host.unchanged());
        let stays_off = row.wish != DesiredState::Run
            || row.rescue.is_some()
            || (row.has_failed() && row.power != PowerState::Running);
        let evacuation = Evacuation {
            host: None,
            admin_password: None,
            stays_off,
        };
        let none = self
            .evacuate_in(&mut entry, server, &evacuation, &self.own_origin(&row.project))
            .await?;
        if let Some(message) = none.as_ref().map(|none| format!("{WAITS} {none}")) {
            if row.waiting.as_ref().is_some_and(|fault| fault.message == message) {
                return Ok(true);
            }
            entry.change_server(
                server,
                &Server {
                    waiting: Some(wait(message, self.ledger.now_ms())),
                    ..row.clone()
                },
            );
        }
        let is_committed = self.committed(entry).await?;
        if is_committed && none.is_none() {
            self.record_decision("restart", format!("server/{}", row.id), &host.row.name);
        }
        Ok(is_committed)
    }

    /// Takes back the reason for waiting from the servers of a host that has returned.
    pub(super) async fn end_waits(&self, host: &str) -> Result<(), LedgerError> {
        let waits = |server: &Server| {
            server
                .waiting
                .as_ref()
                .is_some_and(|fault| fault.message.starts_with(WAITS))
        };
        for listed in self.servers_of(host).await? {
            if waits(&listed)
                && let Some(server) = self.server(listed.id).await?.filter(|server| waits(&server.row))
            {
                let mut entry = Entry::default();
                entry.change_server(
                    &server,
                    &Server {
                        waiting: None,
                        ..server.row.clone()
                    },
                );
                self.committed(entry).await?;
            }
        }
        Ok(())
    }

    /// Reads all servers, one host's at a time, unless restarts are off.
    pub fn restart_status(&self) -> BoxFuture<'_, Result<RestartStatus, Refusal>> {
        Box::pin(async move {
            let policy = self.restart_policy().await?.row;
            let mut status = RestartStatus {
                mode: policy.mode,
                lease_seconds: policy.lease_seconds,
                ..RestartStatus::default()
            };
            // Load balancers and gateways move even then.
            if policy.mode == RestartMode::Off
                && self
                    .inventory()
                    .await?
                    .hosts
                    .values()
                    .all(|(host, _)| host.loss.is_none())
            {
                return Ok(status);
            }
            let mut all = self.fleet().await?;
            // The marks, unlike contacts, are known to processes without the compute role too.
            all.hosts
                .iter_mut()
                .for_each(|host| host.alive = !host.row.forced_down && host.row.loss.is_none());
            for (index, view) in all.hosts.iter().enumerate() {
                let (host, mut fleet, mut fits) = (&view.row, all.clone(), true);
                let is_lost = host.loss_stage() == Some(LossStage::Fenced);
                Arc::make_mut(&mut fleet.hosts[index].row).forced_down = true;
                let mut servers = self.load_servers(&mut fleet, &host.name).await?;
                servers.sort_by_key(Server::placement_order);
                for server in servers.iter().filter(|server| server.is_on(&host.name)) {
                    let obstacle = policy.obstacle(server, host);
                    status.protected += u32::from(obstacle.is_none());
                    let placed = || {
                        fleet
                            .destination(server, Relocation::Evacuate(None))
                            .map_err(|none| none.to_string())
                    };
                    match obstacle.map_or_else(placed, |why| Err(why.to_owned())) {
                        Ok(to) => fleet.assume_moved(server, &to),
                        Err(reason) if is_lost => {
                            status.stranded.push(ServerMove::held(server, MoveState::Stays, reason))
                        }
                        Err(_) => fits &= obstacle.is_some(),
                    }
                }
                status.lost.extend(is_lost.then(|| host.name.clone()));
                status
                    .undecided
                    .extend((host.loss_stage() == Some(LossStage::Undecided)).then(|| host.name.clone()));
                status.not_absorbed.extend((!fits).then(|| host.name.clone()));
            }
            Ok(status)
        })
    }
}
