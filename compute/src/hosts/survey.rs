//! Keeps a VM from running twice after the rows went back in a restore or recovery.
//!
//! A VM may have moved in the lost changes. So each host's first poll afterwards is compared with the rows, and no VM starts
//! until every host is surveyed, or is forced down after the restore.
//!
//! | The host has a VM whose row names | Result |
//! |---|---|
//! | this host | the row's generation and reboot counts catch up |
//! | another host, and no later generation | the row moves here, and the other host's disks become an evacuated copy |
//! | another host, and a later generation | this is an evacuated copy: it is powered off, and its disks stay |
//!
//! Every move raises the generation, so the row ends up with the latest copy in any order of polls. Once VMs may start, no row
//! moves any more.

use compute_protocol::{Observed, Power};
use ledger::LedgerError;
use store::StoreError;
use uuid::Uuid;

use crate::entry::Entry;
use crate::operations::{finish, move_to};
use crate::report::mark_running;
use crate::rows::{Fault, Host, Server, Stored, Wish, names};
use crate::schedule::Amount;
use crate::servers::ATTEMPTS_MAX;
use crate::service::Compute;
use crate::state::PowerState;
use crate::volumes::host::wait;

/// What the owner of a server reads while its start is delayed.
pub(crate) const AWAITS_SURVEY: &str = "The cluster's metadata was restored. No server starts until every host has reported \
                                        its VMs, or an administrator has forced it down.";
const SURVEYED: &[u8] = b"surveyed";
const MOVED: &str = "the server had moved to another host before the metadata was restored";
const HOSTS_NAMED_MAX: usize = 10;
/// The VM is on its host already, whether it fits or not.
const UNLIMITED: Amount = Amount {
    vcpus: u32::MAX as u64,
    memory_mib: 1 << 48,
    disk_gib: 1 << 48,
};

fn is_on(vm: &Observed) -> bool {
    matches!(vm.power, Power::Running | Power::Paused | Power::Other)
}

/// The row with counters that are not behind the host's. A new generation makes the host report the VM's state again.
fn caught_up(server: &Server, vm: &Observed) -> Server {
    let mut after = server.clone();
    after.reboots.soft = after.reboots.soft.max(vm.reboots.soft);
    after.reboots.hard = after.reboots.hard.max(vm.reboots.hard);
    if let Some(placement) = after.placement.as_mut().filter(|at| at.generation < vm.generation) {
        placement.generation = vm.generation.saturating_add(1);
    }
    after
}

/// The row of a server that moved to `host` in the lost changes.
fn moved(server: &Server, host: &str, vm: &Observed) -> Server {
    let mut after = Server {
        reboots: vm.reboots,
        ..server.clone()
    };
    finish(&mut after, Err(MOVED), vm.power);
    after.copies.extend(server.placement.as_ref().map(|at| at.host.clone()));
    move_to(&mut after, host);
    if let Some(placement) = &mut after.placement {
        placement.generation = vm.generation.saturating_add(1);
    }
    mark_running(&mut after);
    (after.resize, after.rescue) = (None, None);
    after.power = if is_on(vm) {
        PowerState::Running
    } else {
        PowerState::Shutdown
    };
    if after.wish != Wish::Delete {
        (after.state, after.task, after.fault) = (after.settled_state(), None, None);
    }
    after
}

impl Compute {
    /// The hosts that may still run a VM which the rows place elsewhere.
    pub(crate) async fn unsurveyed_hosts(&self) -> Result<Vec<String>, LedgerError> {
        let timeline = self.ledger.timeline().await?;
        if timeline == 0 {
            return Ok(Vec::new());
        }
        let is_known =
            |host: &Host| host.surveyed_in == timeline || (host.forced_down && host.forced_down_in == timeline);
        for _ in 0..ATTEMPTS_MAX {
            let surveyed: Stored<u64> = self.ledger.get(SURVEYED).await?.unwrap_or_default();
            if surveyed.row == timeline {
                return Ok(Vec::new());
            }
            let (inventory, mut entry) = (self.inventory().await?, Entry::default());
            let hosts = inventory.hosts.values().filter(|(host, _)| !is_known(host));
            let hosts: Vec<_> = hosts.map(|(host, _)| host.name.clone()).collect();
            if !hosts.is_empty() {
                return Ok(hosts);
            }
            inventory.guard(&mut entry);
            entry.put(SURVEYED.to_vec(), surveyed.unchanged(), &timeline);
            if self.committed(entry).await? {
                tracing::info!("all hosts have reported their VMs since the restore, so VMs can start");
                return Ok(Vec::new());
            }
        }
        Err(StoreError::SlowDown.into())
    }

    /// Whether the start of a VM must wait. If so, its row says why.
    pub(super) async fn delays_start(&self, host: &str, id: Uuid) -> Result<bool, LedgerError> {
        let mut hosts = self.unsurveyed_hosts().await?;
        if hosts.is_empty() {
            return Ok(false);
        }
        hosts.truncate(HOSTS_NAMED_MAX);
        let details = Some(format!(
            "Waiting for {}. Start each one's agent, or make sure that the host is powered off and run: openstack compute \
             service set --down HOST nova-compute",
            hosts.join(", ")
        ));
        let is_news =
            |row: &Server| row.is_on(host) && row.waiting.as_ref().is_none_or(|fault| fault.details != details);
        if let Some(server) = self.server(id).await?.filter(|server| is_news(&server.row)) {
            tracing::warn!(server = %id, ?hosts, "a VM cannot start until these hosts report or are forced down");
            let (mut after, mut entry) = (server.row.clone(), Entry::default());
            after.waiting = Some(Fault {
                details,
                ..wait(AWAITS_SURVEY.into(), self.ledger.now_ms())
            });
            entry.change_server(&server, &after);
            // The host asks again.
            self.committed(entry).await?;
        }
        Ok(true)
    }

    /// Compares a host's VMs with the rows. The host counts as surveyed once it runs none that belongs elsewhere.
    pub(super) async fn survey(&self, host: &str, vms: &[Observed], timeline: u64) -> Result<(), LedgerError> {
        let mut runs_copies = false;
        for vm in vms {
            runs_copies |= self.compare(host, vm, timeline).await? && is_on(vm);
        }
        if runs_copies {
            return Ok(());
        }
        for _ in 0..ATTEMPTS_MAX {
            let mut entry = Entry::default();
            if !self.set_surveyed(&mut entry, host, timeline).await? || self.committed(entry).await? {
                return self.unsurveyed_hosts().await.map(drop);
            }
        }
        Err(StoreError::SlowDown.into())
    }

    /// Returns whether the host's row changes.
    async fn set_surveyed(&self, entry: &mut Entry, name: &str, timeline: u64) -> Result<bool, LedgerError> {
        let host = self.ledger.get::<Host>(&names::host(name)).await?;
        let Some(mut host) = host.filter(|host| host.row.surveyed_in != timeline) else {
            return Ok(false);
        };
        host.row.surveyed_in = timeline;
        self.put_host(entry, host.unchanged(), &host.row).await.map(|()| true)
    }

    /// Returns whether the VM is a copy of a server that is elsewhere.
    async fn compare(&self, host: &str, vm: &Observed, timeline: u64) -> Result<bool, LedgerError> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(mut server) = self.server(vm.id).await? else {
                return Ok(false);
            };
            let Some(placement) = server.row.placement.clone() else {
                return Ok(false);
            };
            let (mut entry, mut is_copy) = (Entry::default(), false);
            if placement.host == host {
                let after = caught_up(&server.row, vm);
                if after == server.row {
                    return Ok(false);
                }
                entry.change_server(&server, &after);
            } else if vm.generation >= placement.generation && self.holds_starts(&mut entry, timeline).await? {
                // Otherwise the host would be told to delete its copy.
                server.row.copies.retain(|copy| copy != host);
                self.adopt(&mut entry, &server, host, vm).await?;
                // The former host may run it too, and must show that it has stopped.
                self.set_surveyed(&mut entry, &placement.host, 0).await?;
            } else {
                is_copy = true;
                let mut after = server.row.clone();
                if let Some(placement) = &mut after.placement {
                    // A host ignores the removal of a copy whose generation is later than the row's.
                    placement.generation = placement.generation.max(vm.generation.saturating_add(1));
                }
                if !after.copies.iter().any(|copy| copy == host) {
                    after.copies.push(host.to_owned());
                }
                if after == server.row {
                    return Ok(true);
                }
                entry.change_server(&server, &after);
                entry.keep_copy(host, &after);
            }
            if self.committed(entry).await? {
                tracing::info!(server = %vm.id, host, is_copy, "updated a restored server from its host's report");
                return Ok(is_copy);
            }
        }
        Err(StoreError::SlowDown.into())
    }

    /// Whether no VM has started in this timeline. If so, the entry only commits while that holds.
    async fn holds_starts(&self, entry: &mut Entry, timeline: u64) -> Result<bool, LedgerError> {
        let surveyed: Stored<u64> = self.ledger.get(SURVEYED).await?.unwrap_or_default();
        entry.check(SURVEYED.to_vec(), surveyed.unchanged());
        Ok(surveyed.row != timeline)
    }

    async fn adopt(
        &self,
        entry: &mut Entry,
        server: &Stored<Server>,
        host: &str,
        vm: &Observed,
    ) -> Result<(), LedgerError> {
        let (mut before, now_ms) = (server.row.clone(), self.ledger.now_ms());
        before.updated_ms = now_ms;
        let mut after = moved(&before, host, vm);
        if let Some(view) = self.hosts().await?.iter().find(|view| view.name == host) {
            after.scheduling.set_host_zone(view.zone());
        }
        entry.move_server(server, &after, UNLIMITED);
        self.edit_actions(entry, after.id, |actions| actions.fail(now_ms, MOVED))
            .await
            .map(drop)
    }
}
