//! An in-memory driver for tests, with fault injection.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use compute_protocol::vnc::Device;
use compute_protocol::{Diagnostics, NicModel, Power};
use uuid::Uuid;

use super::{Boots, Card, Disk, Domain, Driver, DriverError, Mirror, Nic, Plan, VolumeDrive, planned_disks};
use crate::reconcile::OffCause;

/// Machines that exist in memory. A guest shuts down at once when it is asked, unless it is told to be deaf.
#[derive(Default)]
pub struct Memory(Mutex<Inside>);

#[derive(Default)]
struct Inside {
    machines: BTreeMap<Uuid, Machine>,
    away: bool,
    refuses_starts: bool,
    refuses_plugs: bool,
    refuses_saves: bool,
    guest_agents_hang: bool,
    calls_left: Option<u32>,
    next_mirror: Mirror,
    mirrors: BTreeMap<Uuid, Mirror>,
}

struct Machine {
    plan: Plan,
    power: Power,
    off: Option<OffCause>,
    io_error: bool,
    deaf: bool,
    frozen: bool,
    saved: bool,
    boots: u32,
    nics: Vec<Nic>,
    /// The size that each attachment was grown to.
    volumes: BTreeMap<Uuid, Option<u64>>,
    starts: u32,
    resets: u32,
}

impl Memory {
    /// From now on nothing answers, or everything again.
    pub fn set_away(&self, away: bool) {
        self.inside().away = away;
    }

    /// Goes away after so many calls about single VMs, or never.
    pub fn limit_calls(&self, calls: Option<u32>) {
        let mut inside = self.inside();
        (inside.calls_left, inside.away) = (calls, false);
    }

    /// From now on there is no space for saved memory.
    pub fn refuse_saves(&self) {
        self.inside().refuses_saves = true;
    }

    /// How often a VM was started without saved memory.
    pub fn boots(&self, id: Uuid) -> u32 {
        self.inside().machines.get(&id).map_or(0, |machine| machine.boots)
    }

    /// From now on no machine starts, or all do again.
    pub fn refuse_starts(&self, refuse: bool) {
        self.inside().refuses_starts = refuse;
    }

    /// The state that new mirror jobs stay in. They copy nothing.
    pub fn set_next_mirror(&self, state: Mirror) {
        self.inside().next_mirror = state;
    }

    /// From now on no VM has a free PCIe port.
    pub fn refuse_plugs(&self) {
        self.inside().refuses_plugs = true;
    }

    pub(crate) fn has_tap(&self, tap: &str) -> bool {
        let inside = self.inside();
        let on = inside
            .machines
            .values()
            .filter(|machine| machine.power != Power::Stopped);
        on.flat_map(|machine| &machine.nics).any(|nic| nic.tap == tap)
    }

    /// The guest shuts itself down, or breaks.
    pub fn end(&self, id: Uuid, cause: OffCause) {
        if let Some(machine) = self.inside().machines.get_mut(&id) {
            machine.power = Power::Stopped;
            machine.off = Some(cause);
        }
    }

    /// The guest is paused: by somebody, or by QEMU after an I/O error.
    pub fn pause(&self, id: Uuid, io_error: bool) {
        if let Some(machine) = self.inside().machines.get_mut(&id) {
            (machine.power, machine.io_error) = (Power::Paused, io_error);
        }
    }

    /// The guest ignores its power button and requests to unplug.
    pub fn deafen(&self, id: Uuid) {
        if let Some(machine) = self.inside().machines.get_mut(&id) {
            machine.deaf = true;
        }
    }

    /// While set, a freeze takes effect but times out, and no thaw arrives.
    pub fn hang_guest_agents(&self, hang: bool) {
        self.inside().guest_agents_hang = hang;
    }

    /// Whether a guest's file systems are frozen.
    pub fn is_frozen(&self, id: Uuid) -> bool {
        self.inside().machines.get(&id).is_some_and(|machine| machine.frozen)
    }

    fn guest_reply(&self) -> Result<(), DriverError> {
        match self.inside().guest_agents_hang {
            true => Err(DriverError::Refused("the guest agent is not responding".into())),
            false => Ok(()),
        }
    }

    /// How often a machine was started.
    pub fn starts(&self, id: Uuid) -> u32 {
        self.inside().machines.get(&id).map_or(0, |machine| machine.starts)
    }

    /// How often a machine was reset.
    pub fn resets(&self, id: Uuid) -> u32 {
        self.inside().machines.get(&id).map_or(0, |machine| machine.resets)
    }

    /// The size that a volume was last grown to.
    pub fn grown(&self, id: Uuid, attachment: Uuid) -> Option<u64> {
        *self.inside().machines.get(&id)?.volumes.get(&attachment)?
    }

    /// What a machine was defined as.
    pub fn plan(&self, id: Uuid) -> Option<Plan> {
        self.inside().machines.get(&id).map(|machine| machine.plan.clone())
    }

    fn inside(&self) -> MutexGuard<'_, Inside> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn counted(&self) -> Result<MutexGuard<'_, Inside>, DriverError> {
        let mut inside = self.inside();
        inside.away |= inside.calls_left == Some(0);
        inside.calls_left = inside.calls_left.map(|calls| calls.saturating_sub(1));
        drop(inside);
        self.answering()
    }

    fn answering(&self) -> Result<MutexGuard<'_, Inside>, DriverError> {
        let inside = self.inside();
        if inside.away {
            return Err(DriverError::Away("it is told not to".into()));
        }
        Ok(inside)
    }

    fn with<T>(&self, id: Uuid, work: impl FnOnce(&mut Machine) -> T) -> Result<T, DriverError> {
        let mut inside = self.counted()?;
        let machine = inside.machines.get_mut(&id);
        machine
            .map(work)
            .ok_or_else(|| DriverError::Refused("no such machine".into()))
    }
}

impl Driver for Memory {
    fn define(&self, plan: &Plan) -> Result<(), DriverError> {
        let mut inside = self.counted()?;
        let fresh = || Machine {
            plan: plan.clone(),
            power: Power::Stopped,
            off: None,
            io_error: false,
            deaf: false,
            frozen: false,
            saved: false,
            boots: 0,
            nics: Vec::new(),
            volumes: BTreeMap::new(),
            starts: 0,
            resets: 0,
        };
        inside.machines.entry(plan.id).or_insert_with(fresh).plan = plan.clone();
        Ok(())
    }

    fn start_paused(&self, id: Uuid) -> Result<(), DriverError> {
        if self.answering()?.refuses_starts {
            return Err(DriverError::Refused("no memory is left".into()));
        }
        self.with(id, |machine| {
            if machine.power != Power::Stopped {
                return Err(DriverError::Refused("it runs already".into()));
            }
            machine.power = Power::Paused;
            machine.starts += 1;
            if !std::mem::take(&mut machine.saved) {
                machine.boots += 1;
                machine.volumes = machine
                    .plan
                    .volumes
                    .iter()
                    .map(|drive| (drive.attachment, None))
                    .collect();
                machine.nics = machine.plan.cards.iter().map(nic).collect();
            }
            Ok(())
        })?
    }

    fn resume(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |machine| {
            (machine.power, machine.io_error) = (Power::Running, false);
        })
    }

    fn pause(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |machine| machine.power = Power::Paused)
    }

    fn has_guest_agent(&self, id: Uuid) -> Result<bool, DriverError> {
        self.with(id, |machine| machine.plan.hardware.guest_agent)
    }

    fn freeze(&self, id: Uuid) -> Result<bool, DriverError> {
        self.with(id, |machine| machine.frozen = true)?;
        self.guest_reply().map(|()| true)
    }

    fn thaw(&self, id: Uuid) -> Result<(), DriverError> {
        self.guest_reply()?;
        self.with(id, |machine| machine.frozen = false)
    }

    fn save(&self, id: Uuid) -> Result<(), DriverError> {
        if self.answering()?.refuses_saves {
            return Err(DriverError::Refused("No space left on device".into()));
        }
        self.with(id, |machine| {
            (machine.power, machine.off, machine.saved) = (Power::Stopped, None, true)
        })
    }

    fn is_saved(&self, id: Uuid) -> Result<bool, DriverError> {
        self.with(id, |machine| machine.saved)
    }

    fn discard_saved(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |machine| machine.saved = false)
    }

    fn console_path(&self, id: Uuid, _: Device) -> Result<Option<PathBuf>, DriverError> {
        self.find(id).map(|_| None)
    }

    fn shut_down(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |machine| {
            if !machine.deaf {
                machine.power = Power::Stopped;
                machine.off = Some(OffCause::Shutdown);
            }
        })
    }

    fn destroy(&self, id: Uuid) -> Result<(), DriverError> {
        drop(self.counted()?);
        self.end(id, OffCause::Broken);
        Ok(())
    }

    fn reboot(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |machine| machine.resets += 1)
    }

    fn undefine(&self, id: Uuid) -> Result<(), DriverError> {
        self.answering()?.machines.remove(&id);
        Ok(())
    }

    fn find(&self, id: Uuid) -> Result<Option<Domain>, DriverError> {
        drop(self.counted()?);
        Ok(self.list()?.into_iter().find(|domain| domain.id == id))
    }

    fn begin_mirror(&self, id: Uuid, _: &str, _: &std::path::Path) -> Result<(), DriverError> {
        let inside = &mut *self.answering()?;
        if inside.mirrors.get(&id) == Some(&Mirror::Copying) {
            return Err(DriverError::Refused("another mirror job is running".into()));
        }
        inside.mirrors.insert(id, inside.next_mirror);
        Ok(())
    }

    fn mirror(&self, id: Uuid, _: &str) -> Result<Mirror, DriverError> {
        Ok(self.answering()?.mirrors.get(&id).copied().unwrap_or(Mirror::Absent))
    }

    fn end_mirror(&self, id: Uuid, _: &str) -> Result<(), DriverError> {
        self.answering()?.mirrors.remove(&id);
        Ok(())
    }

    fn list(&self) -> Result<Vec<Domain>, DriverError> {
        let inside = self.answering()?;
        let seen = |(id, machine): (&Uuid, &Machine)| Domain {
            id: *id,
            power: machine.power,
            off: machine.off,
            io_error: machine.io_error,
            boots: Boots {
                watch: 0,
                resets: machine.resets.into(),
            },
        };
        Ok(inside.machines.iter().map(seen).collect())
    }

    fn version(&self) -> Result<u32, DriverError> {
        self.answering().map(|_| 0)
    }

    fn counters(&self, id: Uuid) -> Result<Diagnostics, DriverError> {
        self.with(id, |_| Diagnostics::default())
    }

    fn nics(&self, id: Uuid) -> Result<Vec<Nic>, DriverError> {
        self.with(id, |machine| machine.nics.clone())
    }

    fn defined_nics(&self, id: Uuid) -> Result<Vec<Nic>, DriverError> {
        self.with(id, |machine| machine.plan.cards.iter().map(nic).collect())
    }

    fn plug(&self, id: Uuid, card: &Card, _: NicModel) -> Result<(), DriverError> {
        if self.answering()?.refuses_plugs {
            return Err(DriverError::Refused("No more available PCI slots".into()));
        }
        self.with(id, |machine| machine.nics.push(nic(card)))
    }

    fn set_link(&self, id: Uuid, nic: &Nic, up: bool) -> Result<(), DriverError> {
        self.with(id, |machine| {
            for found in machine.nics.iter_mut().filter(|found| found.tap == nic.tap) {
                found.up = up;
            }
        })
    }

    fn unplug(&self, id: Uuid, nic: &Nic) -> Result<(), DriverError> {
        self.with(id, |machine| {
            machine.nics.retain(|found| machine.deaf || found.tap != nic.tap)
        })
    }

    fn disks(&self, id: Uuid) -> Result<Vec<Disk>, DriverError> {
        self.with(id, |machine| {
            let mut disks = planned_disks(&machine.plan.drives, &machine.plan.volumes);
            disks.retain(|disk| disk.attachment.is_none_or(|id| machine.volumes.contains_key(&id)));
            disks.sort_by_key(|disk| disk.slot);
            disks
        })
    }

    fn plug_volume(&self, id: Uuid, drive: &VolumeDrive) -> Result<(), DriverError> {
        if self.answering()?.refuses_plugs {
            return Err(DriverError::Refused("No more available PCI slots".into()));
        }
        self.with(id, |machine| {
            machine
                .plan
                .volumes
                .retain(|known| known.attachment != drive.attachment);
            machine.plan.volumes.push(drive.clone());
            machine.volumes.insert(drive.attachment, None);
        })
    }

    fn unplug_volume(&self, id: Uuid, attachment: Uuid) -> Result<(), DriverError> {
        self.with(id, |machine| {
            machine.volumes.retain(|found, _| machine.deaf || *found != attachment)
        })
    }

    fn reconnect_volume(&self, id: Uuid, _: Uuid) -> Result<(), DriverError> {
        self.with(id, |_| ())
    }

    fn grow_volume(&self, id: Uuid, attachment: Uuid, bytes: u64) -> Result<(), DriverError> {
        self.with(id, |machine| _ = machine.volumes.insert(attachment, Some(bytes)))
    }
}

fn nic(card: &Card) -> Nic {
    Nic {
        mac: card.mac,
        tap: card.tap.clone(),
        up: false,
    }
}
