//! The two device names of a server's volume.
//!
//! ```text
//! label       the requested name, or a free one. EC2 shows it, and it selects the image mapping to override
//! guest name  what Linux calls the disk. Nova and Cinder show it. It is predicted here, until the host reports it
//! ```

use compute_protocol::bounds::{DATA_VOLUMES_MAX, VOLUMES_MAX};
use compute_protocol::{Bus, GuestName, Hardware, NamedVolume};
use openstack::Refusal;

use crate::flavor::Flavor;
use crate::rows::{Mapping, MappingState, Server};
use crate::state::VmState;

pub(crate) const ROOT_DEVICE: &str = "/dev/vda";
/// More than any server has disks.
const INDEXES: std::ops::Range<usize> = 0..2 * DATA_VOLUMES_MAX;

/// The letters that number a disk, whatever its bus: `b` for `vdb` and `/dev/sdb1`.
fn letters(name: &str) -> Option<&str> {
    let name = name.strip_prefix("/dev/").unwrap_or(name);
    let rest = ["vd", "sd", "xvd", "hd"]
        .iter()
        .find_map(|bus| name.strip_prefix(bus))?;
    let letters = rest.strip_suffix(|c: char| c.is_ascii_digit()).unwrap_or(rest);
    (matches!(letters.len(), 1 | 2) && letters.bytes().all(|b| b.is_ascii_lowercase())).then_some(letters)
}

pub(crate) fn same_device(one: &str, other: &str) -> bool {
    letters(one) == letters(other)
}

/// A requested name as a path.
pub(crate) fn device_name(field: &str, name: &str) -> Result<String, Refusal> {
    letters(name).ok_or_else(|| Refusal::invalid(field, "it must be a disk's name, such as /dev/vdc"))?;
    Ok(format!("/dev/{}", name.trim_start_matches("/dev/")))
}

/// Checks the volumes of one server. Each is given as whether it is the root disk, and its tag.
pub(crate) fn check_volumes<'a>(volumes: impl Iterator<Item = (bool, Option<&'a str>)>) -> Result<(), Refusal> {
    let (mut count, mut tags) = (0, std::collections::BTreeSet::new());
    for (is_root, tag) in volumes {
        count += usize::from(!is_root);
        if let Some(tag) = tag.filter(|tag| !tags.insert(*tag)) {
            let why = format!("another volume of the server has the tag '{}'", tag.escape_debug());
            return Err(Refusal::invalid("tag", &why));
        }
    }
    match count <= DATA_VOLUMES_MAX {
        true => Ok(()),
        false => Err(Refusal::Forbidden(format!(
            "A server can have at most {DATA_VOLUMES_MAX} volumes besides its root disk."
        ))),
    }
}

/// Whether an agent of release 0.3 would refuse these volumes or ignore their tags.
pub(crate) fn need_devices_feature<'a>(mut tags: impl ExactSizeIterator<Item = &'a Option<String>>) -> bool {
    tags.len() > VOLUMES_MAX || tags.any(Option::is_some)
}

/// How many disks the guest finds on the bus of its volumes before the first of them.
fn first_index(hardware: Hardware, flavor: &Flavor) -> usize {
    let local = 1 + usize::from(flavor.ephemeral_gib > 0) + usize::from(flavor.swap_mib > 0);
    let is_alike = hardware.disk_bus.guest_prefix() == hardware.volume_bus.guest_prefix();
    // On other buses the config drive is a CD-ROM.
    let has_config_disk = (hardware.config_drive_bus, hardware.volume_bus) == (Bus::Virtio, Bus::Virtio);
    local * usize::from(is_alike) + usize::from(has_config_disk)
}

/// The requested label if it is free. The default is the first free one after the local disks.
pub(crate) fn free_device(
    requested: Option<&str>,
    taken: &[String],
    hardware: Hardware,
    flavor: &Flavor,
) -> Result<String, Refusal> {
    let is_free =
        |name: &String| !same_device(name, ROOT_DEVICE) && !taken.iter().any(|other| same_device(name, other));
    let all = INDEXES.map(|index| hardware.volume_bus.guest_name(index));
    let free = match requested {
        Some(name) => Some(name.to_owned()).filter(is_free),
        None => all.skip(first_index(hardware, flavor)).find(is_free),
    };
    let name = requested.unwrap_or_default();
    free.ok_or_else(|| {
        Refusal::Conflict(format!(
            "Device {name} is in use. Choose another name, or leave it out."
        ))
    })
}

impl Mapping {
    /// The name that Nova and Cinder show. Until its host reports one, a volume of release 0.3 shows its label.
    pub(crate) fn shown_device(&self) -> Option<&str> {
        match &self.guest_name {
            GuestName::Unset => Some(&self.device),
            GuestName::Unknown => None,
            GuestName::Known(name) => Some(name),
        }
    }
}

impl Server {
    pub(crate) fn root_device(&self) -> String {
        self.image.hardware.disk_bus.guest_name(0)
    }

    /// Otherwise a volume of release 0.3 took the label of one that was detached, and its guest may have named it differently.
    pub(crate) fn has_labels_in_order(&self) -> bool {
        self.volumes.iter().map(|mapping| letters(&mapping.device)).is_sorted()
    }

    /// Adds a volume with the name that the guest will give it, if that can be known now.
    pub(crate) fn add_volume(&mut self, mut new: Mapping) {
        let hardware = self.image.hardware;
        let is_off = matches!(self.state, VmState::Building | VmState::Stopped | VmState::Error);
        let is_changing = !is_off && self.volumes.iter().any(|other| other.state != MappingState::Attached);
        let has_no_order = (is_off && hardware.volume_bus != Bus::Virtio) || self.state == VmState::Paused;
        let taken: Option<Vec<&str>> = self
            .volumes
            .iter()
            .map(|other| {
                other
                    .shown_device()
                    .filter(|_| other.boot || !other.guest_name.is_unset())
            })
            .collect();
        let index = taken.filter(|_| !is_changing && !has_no_order).and_then(|taken| {
            let mut indexes = INDEXES.skip(first_index(hardware, &self.flavor));
            indexes.find(|index| !taken.contains(&hardware.volume_bus.guest_name(*index).as_str()))
        });
        new.guest_name = match new.boot {
            true => GuestName::Known(self.root_device()),
            false => GuestName::of(hardware.volume_bus, index),
        };
        // The host may plug the new volume first.
        let waits = |other: &&mut Mapping| is_changing && other.state == MappingState::Attaching;
        self.volumes
            .iter_mut()
            .filter(waits)
            .for_each(|other| other.guest_name = GuestName::Unknown);
        self.volumes.push(new);
    }

    /// Takes the names that the host reports. A VM starts with its volumes in this order, so they keep their names.
    pub(crate) fn name_volumes(&mut self, names: &[NamedVolume]) {
        for mapping in &mut self.volumes {
            if let Some(named) = names.iter().find(|named| named.attachment == mapping.attachment) {
                mapping.guest_name.clone_from(&named.name);
            }
        }
        let is_known = |mapping: &Mapping| matches!(mapping.guest_name, GuestName::Known(_));
        if self.volumes.iter().all(is_known) {
            self.volumes.sort_by_cached_key(|mapping| {
                let name = mapping.shown_device().unwrap_or_default();
                (!mapping.boot, name.len(), name.to_owned())
            });
        }
    }
}
