//! Block device mappings for disks on the host. The flavor and the image define those, so a mapping can only repeat them.

use openstack::Refusal;

use super::block_devices::{boot_index, flag, given, invalid, size, text};
use super::check::Fields;
use crate::flavor::Flavor;
use crate::volumes::{ROOT_DEVICE, same_device};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Root,
    Ephemeral,
    Swap,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LocalDisk {
    pub(super) role: Role,
    /// In the flavor's unit for this disk.
    size: Option<u64>,
    bus: Option<String>,
}

impl LocalDisk {
    pub(super) fn read(mapping: &Fields, is_root: bool) -> Result<Self, Refusal> {
        let role = match (is_root, text(mapping, "guest_format")?) {
            (true, None) => Role::Root,
            (false, None | Some("ext4")) => Role::Ephemeral,
            (false, Some("swap")) => Role::Swap,
            _ => return Err(invalid("only a blank local disk has a guest_format: ext4 or swap")),
        };
        let why = if boot_index(mapping)?.is_some_and(|index| (index == 0) != is_root) {
            "a local disk needs boot_index 0 if it comes from an image, and -1 if it is blank"
        } else if flag(mapping, "delete_on_termination")? == Some(false) {
            "a local disk is always deleted with its server: set delete_on_termination to true"
        } else if text(mapping, "device_name")?.is_some_and(|name| !(is_root && same_device(name, ROOT_DEVICE))) {
            "the device_name of a local disk cannot be chosen"
        } else if given(mapping, "volume_type").is_some() {
            "a local disk has no volume_type"
        } else {
            let (size, bus) = (size(mapping)?, text(mapping, "disk_bus")?.map(str::to_owned));
            return Ok(Self { role, size, bus });
        };
        Err(invalid(why))
    }

    /// Refuses a disk that the server would not get.
    pub(super) fn check(&self, flavor: &Flavor, bus: &str) -> Result<(), Refusal> {
        let (name, size, unit) = match self.role {
            Role::Root => ("root", flavor.disk_gib, "GiB"),
            Role::Ephemeral => ("ephemeral", flavor.ephemeral_gib, "GiB"),
            Role::Swap => ("swap", flavor.swap_mib, "MiB"),
        };
        if self.size.is_some_and(|asked| asked != size) || (size == 0 && self.role != Role::Root) {
            return Err(invalid(&format!(
                "the flavor's {name} disk has {size} {unit}; for another size, choose another flavor or use a volume"
            )));
        }
        if self.bus.as_ref().is_some_and(|asked| asked != bus) {
            return Err(Refusal::invalid(
                "disk_bus",
                &format!("the bus of the {name} disk is {bus}"),
            ));
        }
        Ok(())
    }
}
