//! The names that a Linux guest gives its disks, and the tags by which its scripts find devices.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, NAME_BYTES_MAX};
use crate::{Bus, Mac};

/// The feature of an agent that reports device names, publishes tags, puts volumes on SCSI, and takes more than
/// [`VOLUMES_MAX`](bounds::VOLUMES_MAX) volumes.
pub const DEVICES_FEATURE: &str = "devices";

const DEVICE_BYTES_MAX: usize = 32;

/// What the guest calls a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GuestName {
    /// Release 0.3 did not say.
    #[default]
    Unset,
    /// It depends on what happened inside the guest.
    Unknown,
    /// A path such as `/dev/vdb`.
    Known(#[serde(deserialize_with = "bounds::text::<DEVICE_BYTES_MAX, _>")] String),
}

impl GuestName {
    /// The name of the disk on `bus` with this index, if there is an index.
    #[must_use]
    pub fn of(bus: Bus, index: Option<usize>) -> Self {
        index.map_or(Self::Unknown, |index| Self::Known(bus.guest_name(index)))
    }

    /// For serde.
    #[must_use]
    pub fn is_unset(&self) -> bool {
        *self == Self::Unset
    }
}

/// A volume's name, as its host reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedVolume {
    /// The attachment.
    pub attachment: Uuid,
    /// Its name.
    pub name: GuestName,
}

/// A volume or a NIC that its user has tagged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaggedDevice {
    /// The tag.
    #[serde(deserialize_with = "bounds::text::<NAME_BYTES_MAX, _>")]
    pub tag: String,
    /// The volume, whose id is the disk's serial number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<Uuid>,
    /// The NIC's address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mac: Option<Mac>,
}

impl Bus {
    /// Linux counts virtio disks by themselves, and those of all other buses together.
    #[must_use]
    pub fn guest_prefix(self) -> &'static str {
        if self == Self::Virtio { "/dev/vd" } else { "/dev/sd" }
    }

    /// The path of the disk with this index.
    #[must_use]
    pub fn guest_name(self, index: usize) -> String {
        format!("{}{}", self.guest_prefix(), disk_letters(index))
    }
}

/// `a` for 0, `z` for 25, `aa` for 26, as in Linux and libvirt.
#[must_use]
pub fn disk_letters(index: usize) -> String {
    let before = (index / 26).checked_sub(1).map(disk_letters).unwrap_or_default();
    before.chars().chain(('a'..='z').nth(index % 26)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_are_named_as_in_linux() {
        assert_eq!([0, 25, 26, 27, 52].map(disk_letters), ["a", "z", "aa", "ab", "ba"]);
        assert_eq!(Bus::Ide.guest_name(1), "/dev/sdb");
    }
}
