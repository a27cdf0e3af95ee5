//! Keeps a domain's disks in sync with the VM's volumes.
//!
//! ```text
//! attach    relay reaches a volume server -> plug -> report
//! detach    send unplug requests until the guest releases the disk -> report -> the relay stops
//! extend    the relay disconnects -> QEMU reconnects -> notify the guest
//! ```
//! libvirt stores which disks are plugged in, so a restarted agent can continue after any step. No failure here stops the VM.

mod change;
mod names;
mod supervisor;

use std::collections::BTreeMap;
use std::time::Duration;

use compute_protocol::{Event, Machine, NamedVolume, Power, Volume, VolumeState, Wanted};
use tokio::time::{Instant, sleep, sleep_until};
use uuid::Uuid;

use super::{Trouble, Worker};
use crate::disks::Layout;
use crate::driver::{Disk, DriverError, Place, VOLUME_SLOTS_VERSION, VolumeDrive, planned_disks};
use crate::reconcile::Found;
use change::{Change, Facts, needed};
pub(super) use names::Names;
pub(super) use supervisor::Supervisor;

pub(super) const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// An extend takes a few attempts.
const QUIET_FOR: Duration = Duration::from_secs(5);
/// QEMU waits up to 16 s between attempts.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// A guest that is told of two disks at once may find the second one first.
const BETWEEN_PLUGS: Duration = Duration::from_millis(500);
const OLD_DOMAIN: &str = "the server has no free PCI slot; a hard reboot gives it some";
const FULL_DOMAIN: &str = "the server has no free PCI slot; detach another volume first";

/// What this agent remembers about a VM's attachments, by their ids.
#[derive(Default)]
pub(super) struct Progress {
    attempts: BTreeMap<Uuid, Attempt>,
    /// The sizes that the guest was told.
    sizes: BTreeMap<Uuid, u64>,
    /// Desired states before this revision do not show the last report yet.
    reported: BTreeMap<Uuid, u64>,
    /// The same for the last report of new names.
    renamed: u64,
    last_plug: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Attempt {
    state: VolumeState,
    since: Instant,
    due: Instant,
    refusal: Option<&'static str>,
}

impl Progress {
    /// A guest that boots reads the sizes itself.
    pub(super) fn booted(&mut self, machine: &Machine) {
        self.sizes = kept(machine)
            .map(|volume| (volume.attachment, volume.size_bytes))
            .collect();
    }
}

/// The volumes that a domain starts with.
fn kept(machine: &Machine) -> impl Iterator<Item = &Volume> {
    machine
        .volumes
        .iter()
        .filter(|volume| volume.state != VolumeState::Detaching)
}

fn attachments(disks: &[Disk]) -> Vec<Uuid> {
    disks.iter().filter_map(|disk| disk.attachment).collect()
}

pub(super) fn all_plugged(machine: &Machine, disks: &[Disk]) -> bool {
    let plugged = attachments(disks);
    kept(machine).count() == plugged.len() && kept(machine).all(|volume| plugged.contains(&volume.attachment))
}

impl Worker {
    /// Makes the changes that are due. Returns when to call it again, unless nothing is left to do.
    pub(super) async fn update_volumes(
        &mut self,
        machine: &Machine,
        found: &Found,
    ) -> Result<Option<Duration>, Trouble> {
        let is_listed = |id: &Uuid| machine.volumes.iter().any(|volume| volume.attachment == *id);
        self.volumes.attempts.retain(|id, _| is_listed(id));
        self.volumes.sizes.retain(|id, _| is_listed(id));
        self.volumes.reported.retain(|_, revision| *revision > machine.revision);
        if machine.wanted == Wanted::Other || found.power == Some(Power::Other) {
            return Ok(None);
        }
        let (id, health) = (self.id, self.supervisor.sync().await?);
        let plugged = match found.is_active() && !(machine.volumes.is_empty() && health.relays.is_empty()) {
            true => attachments(&self.follow_names(machine).await?),
            false => Vec::new(),
        };
        if !found.is_active() && !found.saved {
            self.plan_names(machine);
        }
        for volume in &machine.volumes {
            let (attachment, now) = (volume.attachment, Instant::now());
            let earlier = self.volumes.attempts.remove(&attachment);
            let first = Attempt {
                state: volume.state,
                since: now,
                due: now,
                refusal: None,
            };
            let mut attempt = earlier.filter(|attempt| attempt.state == volume.state).unwrap_or(first);
            let facts = Facts {
                power: found.guest_power(),
                suspended: found.saved,
                plugged: plugged.contains(&attachment),
                problem: supervisor::problem(health.relays.get(&attachment)),
                refusal: attempt.refusal,
                size_bytes: self.volumes.sizes.get(&attachment).copied(),
                tried_for: now - attempt.since,
            };
            let Some(change) = needed(volume, facts).filter(|_| !self.volumes.reported.contains_key(&attachment))
            else {
                continue;
            };
            if attempt.due <= now {
                if let Err(error) = self.change_volume(machine, volume, change, &mut attempt).await
                    && (facts.tried_for >= QUIET_FOR || attempt.refusal.is_some())
                {
                    tracing::warn!(machine = %id, volume = %volume.id, %error, "cannot attach, detach or extend a volume");
                }
                attempt.due = Instant::now() + (facts.tried_for / 4).clamp(RETRY_MIN, RETRY_MAX);
            }
            if !self.volumes.reported.contains_key(&attachment) {
                self.volumes.attempts.insert(attachment, attempt);
            }
        }
        for attachment in plugged.into_iter().filter(|attachment| !is_listed(attachment)) {
            // An older compute process lists no volumes, so a disk that still works stays.
            if health
                .relays
                .get(&attachment)
                .is_some_and(|relay| relay.problem.is_some())
                && !found.io_error
            {
                let result = self.drive(move |driver| driver.unplug_volume(id, attachment)).await;
                tracing::warn!(machine = %id, %attachment, ?result, "asked the guest to release a volume that is no longer attached");
            }
        }
        let unreported = (!self.report_names(machine).await).then(|| Instant::now() + QUIET_FOR);
        let due = self
            .volumes
            .attempts
            .values()
            .map(|attempt| attempt.due)
            .chain(unreported)
            .min();
        Ok(due.map(|due| due.saturating_duration_since(Instant::now())))
    }

    /// Takes the names that the guest will give its volumes at its next start.
    pub(super) fn plan_names(&mut self, machine: &Machine) {
        let layout = self.layout(machine);
        self.names = layout.drives(&self.folder, &self.host.folder.images()).map(|drives| {
            let disks = planned_disks(&drives, &self.volume_drives(machine, &layout));
            Names::at_boot(&disks, layout.hardware.volume_bus)
        });
    }

    /// Takes the names that the guest gives its volumes after the reset that has just happened.
    pub(super) fn reset_names(&mut self, disks: &[Disk]) {
        self.names = Some(Names::at_boot(disks, self.record().layout.hardware.volume_bus));
    }

    /// Brings the names up to date with a running or paused domain, and returns its disks.
    async fn follow_names(&mut self, machine: &Machine) -> Result<Vec<Disk>, Trouble> {
        let (id, bus) = (self.id, self.record().layout.hardware.volume_bus);
        let (domain, disks) = self
            .drive(move |driver| Ok((driver.find(id)?, driver.disks(id)?)))
            .await?;
        let Some(domain) = domain.filter(|domain| super::is_on(domain.power)) else {
            return Err(Trouble::Later("the VM has just stopped".into()));
        };
        let shown = |volume: &Volume| NamedVolume {
            attachment: volume.attachment,
            name: volume.name.clone(),
        };
        let unwatched = || Names::unwatched(&disks, bus, &machine.volumes.iter().map(shown).collect::<Vec<_>>());
        let names = self.names.get_or_insert_with(unwatched);
        names.follow(&disks, domain.boots, domain.power == Power::Paused);
        Ok(disks)
    }

    /// Returns whether the compute service has the names now.
    async fn report_names(&mut self, machine: &Machine) -> bool {
        if !self
            .names
            .as_ref()
            .is_some_and(|names| names.differ_from(&machine.volumes))
        {
            return true;
        }
        // The desired state that shows an earlier report is on its way.
        if self.volumes.renamed > machine.revision || !self.volumes.reported.is_empty() {
            return false;
        }
        let verdict = self.report(machine, Event::VolumesRenamed).await;
        let accepted = verdict.ok().filter(|verdict| verdict.accepted);
        self.volumes.renamed = accepted.as_ref().map_or(0, |verdict| verdict.revision);
        accepted.is_some()
    }

    async fn plug_volume(&mut self, machine: &Machine, volume: &Volume, attempt: &mut Attempt) -> Result<(), Trouble> {
        if let Some(last) = self.volumes.last_plug {
            sleep_until(last + BETWEEN_PLUGS).await;
        }
        let (id, disks) = (self.id, self.follow_names(machine).await?);
        let is_old = self.record().devices < VOLUME_SLOTS_VERSION;
        let Some(slot) = self.names.as_ref().and_then(|names| names.next_slot(&disks)) else {
            attempt.refusal = Some(FULL_DOMAIN);
            return Err(Trouble::Later(FULL_DOMAIN.into()));
        };
        let place = if is_old { Place::Shared(slot) } else { Place::Slot(slot) };
        let layout = self.record().layout.clone();
        let drive = self.volume_drive(volume, &layout, place);
        let plugged = self.drive(move |driver| driver.plug_volume(id, &drive)).await;
        if plugged.as_ref().is_err_and(DriverError::is_out_of_slots) {
            attempt.refusal = Some(if is_old { OLD_DOMAIN } else { FULL_DOMAIN });
        }
        plugged?;
        self.volumes.last_plug = Some(Instant::now());
        self.volumes.sizes.insert(volume.attachment, volume.size_bytes);
        self.follow_names(machine).await.map(drop)
    }

    async fn change_volume(
        &mut self,
        machine: &Machine,
        volume: &Volume,
        change: Change,
        attempt: &mut Attempt,
    ) -> Result<(), Trouble> {
        let (id, attachment, bytes) = (self.id, volume.attachment, volume.size_bytes);
        match change {
            Change::WaitForRelay => {}
            Change::Plug => self.plug_volume(machine, volume, attempt).await?,
            Change::Unplug => self.drive(move |driver| driver.unplug_volume(id, attachment)).await?,
            Change::Grow => {
                self.drive(move |driver| {
                    let grow = || driver.grow_volume(id, attachment, bytes);
                    grow().or_else(|_| driver.reconnect_volume(id, attachment).and_then(|()| grow()))
                })
                .await?;
                self.volumes.sizes.insert(attachment, bytes);
            }
            Change::Report(event) => {
                let verdict = self.report(machine, event).await?;
                if !verdict.accepted {
                    return Err(Trouble::Later(verdict.why.unwrap_or_default()));
                }
                self.volumes
                    .reported
                    .insert(attachment, verdict.revision.max(machine.revision.saturating_add(1)));
            }
        }
        Ok(())
    }

    /// QEMU flushes every disk when it saves a VM, which fails without a connection. Returns whether all have one.
    pub(super) async fn reconnect_volumes(&self) -> Result<bool, Trouble> {
        let (id, begun) = (self.id, Instant::now());
        while begun.elapsed() < RECONNECT_TIMEOUT {
            let mut relays = self.supervisor.sync().await?.relays;
            relays.retain(|_, relay| !relay.connected);
            if relays.is_empty() {
                return Ok(true);
            }
            for (attachment, _) in relays.into_iter().filter(|(_, relay)| relay.reachable) {
                self.drive(move |driver| driver.reconnect_volume(id, attachment))
                    .await?;
            }
            sleep(RETRY_MIN).await;
        }
        Ok(false)
    }

    /// Whether QEMU can open all volumes that the VM starts with.
    pub(super) async fn volumes_ready(&self, machine: &Machine) -> Result<bool, Trouble> {
        Ok(self
            .supervisor
            .sync()
            .await?
            .unavailable(machine, VolumeState::Detaching)
            .is_none())
    }

    pub(super) fn volume_drives(&self, machine: &Machine, layout: &Layout) -> Vec<VolumeDrive> {
        let mut slots = 0..;
        let drive = |volume: &Volume| match layout.root_volume_index().filter(|_| volume.boot) {
            None => self.volume_drive(volume, layout, Place::Slot(slots.next().unwrap_or_default())),
            Some(index) => VolumeDrive {
                bus: layout.hardware.disk_bus,
                boots: layout.rescue.is_none(),
                ..self.volume_drive(volume, layout, Place::Root(index))
            },
        };
        kept(machine).map(drive).collect()
    }

    fn volume_drive(&self, volume: &Volume, layout: &Layout, place: Place) -> VolumeDrive {
        VolumeDrive {
            volume: volume.id,
            attachment: volume.attachment,
            socket: self.host.relays.socket(self.id, volume.attachment),
            read_only: volume.read_only,
            bus: layout.hardware.volume_bus,
            place,
            boots: false,
        }
    }
}
