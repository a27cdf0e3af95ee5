//! Prevents a VM from running on two hosts after a restore or recovery has rolled the rows back.
//!
//! A VM may have moved during the lost changes. So each host's first poll with a trusted key is compared with the rows (the
//! survey), and no VM starts until every host is surveyed, or is forced down after the restore (`delayed_starts`).
//!
//! A host keeps a VM that the rows assign to another host only if all of these conditions hold. Otherwise the VM is treated as an
//! evacuated copy: it is powered off, and its disks are kept.
//!
//! - The host is in the restored rows, and since the restore it was not forced down and no VM has started.
//! - The row's host is forced down, or has reported that the VM is absent or powered off there. Until then the decision is
//!   deferred.
//! - The copy's generation is later than both the one that the row's host reported and the one with which the VM left this host.
//! - An administrator has confirmed the restore. Until then the decision is deferred. The destination of a migration in the
//!   rows needs only a trusted key: it is sent the VM anyway.
//!
//! Every move increases the generation, so the latest copy wins. The row's own generation is no evidence, because users' actions
//! and failed starts increase it during the survey.

use std::collections::BTreeMap;

use compute_protocol::{Machine, Observed, Power};
use ledger::{LedgerError, retry};
use uuid::Uuid;

use super::delayed_starts::Confirmed;
use crate::entry::Entry;
use crate::operations::{finish, move_to};
use crate::report::mark_running;
use crate::rows::{Assignment, DesiredState, Host, Placement, Server, Stored, Surveyed, names};
use crate::schedule::Amount;
use crate::service::Compute;
use crate::state::{PowerState, VmState};

/// The timeline in which all hosts have reported.
const SURVEYED: &[u8] = b"surveyed";
const MOVED: &str = "the server had moved to another host before the metadata was restored";
/// Above every time in milliseconds, to which a generation can jump. A VM with a later one is ignored.
const GENERATION_MAX: u64 = 1 << 48;
/// The VM is on its host already, whether it fits or not.
const UNLIMITED: Amount = Amount {
    vcpus: u32::MAX as u64,
    memory_mib: 1 << 48,
    disk_gib: 1 << 48,
};

fn is_on(vm: &Observed) -> bool {
    matches!(vm.power, Power::Running | Power::Paused | Power::Other)
}

impl Host {
    pub(super) fn is_declared_off(&self, timeline: u64) -> bool {
        self.forced_down && self.forced_down_in == timeline
    }
}

/// What becomes of a VM that the rows place on another host.
enum Claim {
    Wins,
    Waits,
    Loses,
}

fn surveyed(vm: &Observed, timeline: u64) -> Surveyed {
    Surveyed {
        timeline,
        generation: vm.generation,
        is_on: is_on(vm),
    }
}

/// The row with counters that are not behind the host's. A new generation makes the host report the VM's state again.
fn caught_up(server: &Server, vm: &Observed, timeline: u64) -> Server {
    let mut after = server.clone();
    after.surveyed = Some(surveyed(vm, timeline));
    if server.shelve_stage().is_some()
        && server
            .placement
            .as_ref()
            .is_some_and(|at| at.generation < vm.generation)
    {
        after = unshelved(&after, vm);
    }
    after.reboots.soft = after.reboots.soft.max(vm.reboots.soft);
    after.reboots.hard = after.reboots.hard.max(vm.reboots.hard);
    if let Some(placement) = after.placement.as_mut().filter(|at| at.generation < vm.generation) {
        placement.generation = vm.generation + 1;
    }
    after
}

/// The row of a server that was unshelved in the lost changes.
fn unshelved(server: &Server, vm: &Observed) -> Server {
    let (wish, state, power) = match is_on(vm) {
        true => (DesiredState::Run, VmState::Active, PowerState::Running),
        false => (DesiredState::Stop, VmState::Stopped, PowerState::Shutdown),
    };
    Server {
        wish,
        state,
        power,
        shelf: None,
        operation: None,
        task: None,
        has_stale_caches: !server.volumes.is_empty(),
        ..server.clone()
    }
}

/// The row of a server that moved to `host` in the lost changes.
fn moved(server: &Server, host: &str, vm: &Observed, timeline: u64) -> Server {
    let mut after = Server {
        reboots: vm.reboots,
        surveyed: Some(surveyed(vm, timeline)),
        ..server.clone()
    };
    finish(&mut after, Err(MOVED), vm.power);
    after.copies.retain(|copy| copy != host);
    after.copies.extend(server.placement.as_ref().map(|at| at.host.clone()));
    move_to(&mut after, host);
    if let Some(placement) = &mut after.placement {
        placement.generation = placement.generation.max(vm.generation) + 1;
    }
    mark_running(&mut after);
    (after.resize, after.rescue) = (None, None);
    after.power = if is_on(vm) {
        PowerState::Running
    } else {
        PowerState::Shutdown
    };
    if after.wish != DesiredState::Delete {
        (after.state, after.task, after.fault) = (after.settled_state(), None, None);
    }
    after
}

/// The row of a server of which `host` has a copy.
fn with_copy(server: &Server, host: &str, vm: &Observed) -> Server {
    let mut after = server.clone();
    if let Some(placement) = &mut after.placement {
        // A host ignores the removal of a copy whose generation is later than the row's.
        placement.generation = placement.generation.max(vm.generation + 1);
    }
    if !after.copies.iter().any(|copy| copy == host) {
        after.copies.push(host.to_owned());
    }
    after
}

/// The row of a server that stays shelved although `host` has run it since.
fn shelved_with_copy(server: &Server, host: &str, vm: &Observed) -> Server {
    let mut after = with_copy(server, host, vm);
    if let Some(shelf) = &mut after.shelf {
        shelf.generation = vm.generation + 1;
        // This copy is newer than the image, so it must not expire.
        shelf.copy.take_if(|(holder, _)| holder.as_str() == host);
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
        // A host that has never polled has no VMs.
        let is_known =
            |host: &Host| host.surveyed_in == timeline || host.is_declared_off(timeline) || host.room.is_none();
        retry(|| async {
            let surveyed: Stored<u64> = self.ledger.get(SURVEYED).await?.unwrap_or_default();
            if surveyed.row == timeline {
                return Ok(Some(Vec::new()));
            }
            let (inventory, mut entry) = (self.inventory().await?, Entry::default());
            let hosts = inventory.hosts.values().filter(|(host, _)| !is_known(host));
            let hosts: Vec<_> = hosts.map(|(host, _)| host.name.clone()).collect();
            if !hosts.is_empty() {
                return Ok(Some(hosts));
            }
            inventory.guard(&mut entry);
            entry.put(SURVEYED.to_vec(), surveyed.unchanged(), &timeline);
            if self.committed(entry).await? {
                tracing::info!("all hosts have reported their VMs since the restore, so VMs can start");
                return Ok(Some(Vec::new()));
            }
            Ok(None)
        })
        .await
    }

    /// Compares a host's VMs with the rows. Returns the generations of those that are not settled.
    pub(super) async fn survey(
        &self,
        host: &Host,
        vms: &[Observed],
        timeline: u64,
    ) -> Result<BTreeMap<Uuid, u64>, LedgerError> {
        let mut unsettled = BTreeMap::new();
        for vm in vms {
            if vm.generation.max(vm.reboots.soft).max(vm.reboots.hard) <= GENERATION_MAX
                && !self.compare(host, vm, timeline).await?
            {
                unsettled.insert(vm.id, vm.generation);
            }
        }
        let is_settled = unsettled.is_empty();
        retry(|| async {
            let Some(before) = self.ledger.get::<Host>(&names::host(&host.name)).await? else {
                return Ok(Some(()));
            };
            let (mut after, mut entry) = (before.row.clone(), Entry::default());
            // A load balancer or gateway may have moved here in the lost changes.
            if after.reported_in != timeline && self.has_hosted_ports().await? {
                entry
                    .network
                    .insert(self.network.begin().await?)
                    .draft
                    .begin_handover(&host.name);
                after.was_down = true;
            }
            after.reported_in = timeline;
            if is_settled {
                after.surveyed_in = timeline;
            }
            self.put_host(&mut entry, before.unchanged(), &after).await?;
            if after == before.row || self.committed(entry).await? {
                return self.unsurveyed_hosts().await.map(|_| Some(()));
            }
            Ok(None)
        })
        .await
        .map(|()| unsettled)
    }

    /// What powers off the copies on a forced-down host whose key is not trusted. What it says about its own VMs is ignored,
    /// because that could outrank the host to which they have moved.
    pub(super) async fn fence_copies(&self, host: &Host, vms: &[Observed]) -> Result<Vec<Machine>, LedgerError> {
        let (timeline, mut copies) = (self.ledger.timeline().await?, Vec::new());
        if !host.is_declared_off(timeline) {
            return Ok(copies);
        }
        // Its copy of a shelved VM would outrank the host that has unshelved it.
        let is_surveying = !self.unsurveyed_hosts().await?.is_empty();
        for vm in vms {
            if !is_on(vm)
                || vm.generation > GENERATION_MAX
                || self
                    .server(vm.id)
                    .await?
                    .is_some_and(|server| server.row.is_on(&host.name) || (is_surveying && server.row.is_offloaded()))
            {
                continue;
            }
            self.compare(host, vm, timeline).await?;
            let assignment = self
                .ledger
                .get::<Assignment>(&names::assignment(&host.name, vm.id))
                .await?;
            if let Some(left) = assignment.filter(|assignment| assignment.row.left) {
                copies.push(self.departure(&host.name, vm.id, &left).await?);
            }
        }
        Ok(copies)
    }

    /// Returns false while the VM's host is undecided, or it runs here as a copy.
    async fn compare(&self, host: &Host, vm: &Observed, timeline: u64) -> Result<bool, LedgerError> {
        let name = host.name.as_str();
        retry(|| async {
            let server = self.server(vm.id).await?;
            let shelved = server.as_ref().filter(|server| {
                server.row.is_offloaded()
                    && server
                        .row
                        .shelf
                        .as_ref()
                        .is_some_and(|shelf| shelf.generation < vm.generation)
            });
            if let Some(server) = shelved.filter(|_| host.added_in != timeline) {
                let (mut after, mut entry) = (unshelved(&server.row, vm), Entry::default());
                after.copies.retain(|copy| copy != name);
                after.placement = Some(Placement {
                    host: name.to_owned(),
                    generation: vm.generation + 1,
                    started: true,
                    has_run: true,
                    failures: 0,
                });
                if let Some(view) = self.hosts().await?.iter().find(|view| view.name == name) {
                    after.scheduling.set_host_zone(view.zone());
                }
                let complete: Stored<u64> = self.ledger.get(SURVEYED).await?.unwrap_or_default();
                if complete.row == timeline || host.is_declared_off(timeline) {
                    entry.change_server(server, &shelved_with_copy(&server.row, name, vm));
                    entry.keep_copy(name, &after);
                } else if self.awaits_confirmation(vm.id, Confirmed::All, timeline).await? {
                    return Ok(Some(false));
                } else {
                    entry.check(SURVEYED.to_vec(), complete.unchanged());
                    entry.change_server(server, &after);
                }
                return self.committed(entry).await.map(|_| None);
            }
            let Some(server) = server.filter(|server| server.row.placement.is_some()) else {
                return Ok(Some(true));
            };
            let (mut entry, mut is_settled) = (Entry::default(), true);
            if server.row.is_on(name) {
                let after = caught_up(&server.row, vm, timeline);
                if after == server.row {
                    return Ok(Some(true));
                }
                entry.change_server(&server, &after);
            } else {
                match self.judge(&mut entry, &server.row, host, vm, timeline).await? {
                    Claim::Waits => return Ok(Some(false)),
                    Claim::Wins => {
                        let is_expected = server.row.destination() == Some(name);
                        if !is_expected && self.awaits_confirmation(vm.id, Confirmed::All, timeline).await? {
                            return Ok(Some(false));
                        }
                        self.adopt(&mut entry, &server, name, vm, timeline).await?;
                    }
                    Claim::Loses => {
                        is_settled = !is_on(vm);
                        let after = with_copy(&server.row, name, vm);
                        // An older assignment may have been withheld while the claim waited.
                        let left = self.ledger.get::<Assignment>(&names::assignment(name, vm.id)).await?;
                        if after == server.row && left.is_none_or(|left| left.row.generation >= vm.generation) {
                            return Ok(Some(is_settled));
                        }
                        entry.change_server(&server, &after);
                        entry.keep_copy(name, &after);
                    }
                }
            }
            Ok(self.committed(entry).await?.then_some(is_settled))
        })
        .await
    }

    /// The entry then only commits while no VM may start.
    async fn judge(
        &self,
        entry: &mut Entry,
        server: &Server,
        host: &Host,
        vm: &Observed,
        timeline: u64,
    ) -> Result<Claim, LedgerError> {
        let complete: Stored<u64> = self.ledger.get(SURVEYED).await?.unwrap_or_default();
        let left = self
            .ledger
            .get::<Assignment>(&names::assignment(&host.name, vm.id))
            .await?;
        let is_newer = vm.generation > left.map_or(0, |left| left.row.generation);
        if complete.row == timeline || host.added_in == timeline || host.is_declared_off(timeline) || !is_newer {
            return Ok(Claim::Loses);
        }
        entry.check(SURVEYED.to_vec(), complete.unchanged());
        let owner = server.placement.as_ref().map_or("", |at| at.host.as_str());
        let owner = self.ledger.get::<Host>(&names::host(owner)).await?.map(|host| host.row);
        let has_reported = |owner: Host| owner.reported_in == timeline || owner.is_declared_off(timeline);
        Ok(match server.surveyed.filter(|seen| seen.timeline == timeline) {
            Some(seen) if seen.is_on || seen.generation >= vm.generation => Claim::Loses,
            None if !owner.is_none_or(has_reported) => Claim::Waits,
            _ => Claim::Wins,
        })
    }

    async fn adopt(
        &self,
        entry: &mut Entry,
        server: &Stored<Server>,
        host: &str,
        vm: &Observed,
        timeline: u64,
    ) -> Result<(), LedgerError> {
        let (mut before, now_ms) = (server.row.clone(), self.ledger.now_ms());
        before.updated_ms = now_ms;
        let mut after = moved(&before, host, vm, timeline);
        if let Some(view) = self.hosts().await?.iter().find(|view| view.name == host) {
            after.scheduling.set_host_zone(view.zone());
        }
        tracing::info!(server = %vm.id, host, "{MOVED}");
        entry.move_server(server, &after, UNLIMITED);
        self.edit_actions(entry, after.id, |actions| actions.fail(now_ms, MOVED))
            .await
            .map(drop)
    }
}
