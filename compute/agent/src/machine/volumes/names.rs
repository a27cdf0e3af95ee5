//! Pure functions that track the device names that a Linux guest gives its volumes.
//!
//! ```text
//! boot       virtio disks are named in the order of their PCI addresses. SCSI disks are probed in parallel, in no fixed order
//! plug       the disk gets the lowest free name
//! unplug     the other disks keep their names until the next boot
//! ```
//! If the agent may have missed a boot, a name counts as known only if a boot would not have changed it.

use std::collections::{BTreeMap, BTreeSet};

use compute_protocol::bounds::DATA_VOLUMES_MAX;
use compute_protocol::{Bus, GuestName, NamedVolume, Volume};
use uuid::Uuid;

use crate::driver::{Boots, Disk};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Names {
    /// The bus of volumes other than the root disk.
    bus: Bus,
    /// The indexes that disks have taken on it.
    taken: Option<BTreeSet<usize>>,
    /// By attachment.
    volumes: BTreeMap<Uuid, (Bus, Option<usize>)>,
    /// None until the domain was seen.
    boots: Option<Boots>,
}

impl Names {
    /// `disks` are in the order in which the guest finds them.
    pub(super) fn at_boot(disks: &[Disk], bus: Bus) -> Self {
        let count = |disks: &[Disk], bus: Bus| {
            let alike = |disk: &&Disk| disk.bus.guest_prefix() == bus.guest_prefix();
            disks.iter().filter(alike).count()
        };
        let named = |(at, disk): (usize, &Disk)| {
            let index = Some(count(&disks[..at], disk.bus)).filter(|index| disk.bus == Bus::Virtio || *index == 0);
            Some((disk.attachment?, (disk.bus, index)))
        };
        Self {
            bus,
            taken: Some((0..count(disks, bus)).collect()),
            volumes: disks.iter().enumerate().filter_map(named).collect(),
            boots: None,
        }
    }

    /// For a guest that nobody has watched since it had the `earlier` names.
    pub(super) fn unwatched(disks: &[Disk], bus: Bus, earlier: &[NamedVolume]) -> Self {
        let mut names = Self::at_boot(disks, bus);
        for (attachment, (bus, index)) in &mut names.volumes {
            let is_same = |one: &NamedVolume| one.attachment == *attachment && one.name == GuestName::of(*bus, *index);
            if index.is_none() || !earlier.iter().any(is_same) {
                (*index, names.taken) = (None, None);
            }
        }
        names
    }

    /// Takes in what has happened to a running domain. A paused guest finds its new disks later, in any order.
    pub(super) fn follow(&mut self, disks: &[Disk], boots: Boots, is_paused: bool) {
        match self.boots {
            Some(seen) if seen.watch != boots.watch => *self = Self::unwatched(disks, self.bus, &self.all()),
            Some(seen) if seen != boots => *self = Self::at_boot(disks, self.bus),
            _ => {}
        }
        self.boots = Some(boots);
        let has = |attachment: &Uuid| disks.iter().any(|disk| disk.attachment == Some(*attachment));
        let removed: Vec<_> = self.volumes.extract_if(.., |attachment, _| !has(attachment)).collect();
        let is_new = |attachment: &Uuid| !self.volumes.contains_key(attachment);
        let added: Vec<_> = disks.iter().filter_map(|disk| disk.attachment).filter(is_new).collect();
        if !added.is_empty() && (is_paused || added.len() + removed.len() > 1) {
            self.taken = None;
        }
        for (_, (_, index)) in removed {
            self.taken
                .take_if(|taken| !index.is_some_and(|index| taken.remove(&index)));
        }
        for attachment in added {
            let index = self.next_index();
            self.taken.iter_mut().for_each(|taken| taken.extend(index));
            self.volumes.insert(attachment, (self.bus, index));
        }
    }

    fn next_index(&self) -> Option<usize> {
        let taken = self.taken.as_ref()?;
        (0..=taken.len()).find(|index| !taken.contains(index))
    }

    /// The free slot in which one more volume keeps its name at a reboot, or else any.
    pub(super) fn next_slot(&self, disks: &[Disk]) -> Option<usize> {
        let next = self.next_index().unwrap_or(usize::MAX);
        let is_before = |disk: &&Disk| {
            let index = disk.attachment.and_then(|attachment| self.volumes.get(&attachment)?.1);
            index.is_none_or(|index| index < next)
        };
        let after = disks.iter().filter(is_before).filter_map(|disk| disk.slot).max();
        let mut free = (0..DATA_VOLUMES_MAX).filter(|slot| disks.iter().all(|disk| disk.slot != Some(*slot)));
        free.clone().find(|slot| Some(*slot) > after).or_else(|| free.next())
    }

    pub(crate) fn all(&self) -> Vec<NamedVolume> {
        let named = |(attachment, (bus, index)): (&Uuid, &(Bus, Option<usize>))| NamedVolume {
            attachment: *attachment,
            name: GuestName::of(*bus, *index),
        };
        self.volumes.iter().map(named).collect()
    }

    /// Whether the compute service shows another name. One of release 0.3 takes none.
    pub(super) fn differ_from(&self, volumes: &[Volume]) -> bool {
        volumes.iter().any(|volume| {
            let own = self.volumes.get(&volume.attachment);
            own.is_some_and(|(bus, index)| !volume.name.is_unset() && volume.name != GuestName::of(*bus, *index))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_BOOT: Boots = Boots { watch: 1, resets: 0 };

    /// A root disk, and volumes by slot. Each volume is a digit; `-` is a free slot.
    fn disks(bus: Bus, slots: &str) -> Vec<Disk> {
        let disk = |attachment, slot| Disk { attachment, bus, slot };
        let volume = |(slot, id): (usize, char)| Some(disk(Some(Uuid::from_u128(id.to_digit(10)?.into())), Some(slot)));
        let volumes = slots.chars().enumerate().filter_map(volume);
        [disk(None, None)].into_iter().chain(volumes).collect()
    }

    fn shown(names: &Names) -> String {
        let one = |volume: NamedVolume| match volume.name {
            GuestName::Known(name) => name.replace("/dev/", ""),
            _ => "?".to_owned(),
        };
        names.all().into_iter().map(one).collect::<Vec<_>>().join(" ")
    }

    fn after(bus: Bus, steps: &[&str]) -> Names {
        let mut names = Names::at_boot(&disks(bus, steps[0]), bus);
        steps
            .iter()
            .for_each(|slots| names.follow(&disks(bus, slots), FIRST_BOOT, false));
        names
    }

    #[test]
    fn a_volume_keeps_its_name_until_the_guest_reboots() {
        let (mut names, left) = (after(Bus::Virtio, &["12", "-2"]), disks(Bus::Virtio, "-2"));
        assert_eq!((shown(&names).as_str(), names.next_slot(&left)), ("vdc", Some(0)));
        assert_eq!(shown(&after(Bus::Virtio, &["12", "-2", "32"])), "vdc vdb");
        names.follow(&left, Boots { watch: 1, resets: 1 }, false);
        assert_eq!((shown(&names).as_str(), names.next_slot(&left)), ("vdb", Some(2)));
    }

    #[test]
    fn after_a_gap_in_the_watch_only_names_that_a_reboot_keeps_are_known() {
        let mut names = after(Bus::Virtio, &["123", "1-3"]);
        for slots in ["1-3", "143"] {
            names.follow(&disks(Bus::Virtio, slots), Boots { watch: 2, resets: 0 }, false);
        }
        assert_eq!(shown(&names), "vdb ? ?");
        let dense = after(Bus::Virtio, &["12"]).all();
        let names = Names::unwatched(&disks(Bus::Virtio, "12"), Bus::Virtio, &dense);
        assert_eq!((shown(&names).as_str(), names.next_index()), ("vdb vdc", Some(3)));
    }

    #[test]
    fn disks_that_the_guest_finds_together_have_no_known_names() {
        assert_eq!(shown(&after(Bus::Virtio, &["1", "123"])), "vdb ? ?");
        assert_eq!(shown(&after(Bus::Scsi, &["1", "12"])), "? sdc");
        assert_eq!(shown(&after(Bus::Scsi, &["12", "-2", "32"])), "? ?");
        let mut paused = after(Bus::Virtio, &[""]);
        paused.follow(&disks(Bus::Virtio, "1"), FIRST_BOOT, true);
        assert_eq!(shown(&paused), "?");
    }
}
