//! The virtual hardware that a VM's image requires, and the features that a host needs to provide it.
//!
//! A feature is an image property with its value, such as `hw_firmware_type=uefi`. An agent lists its host's features in every
//! [`Poll`](crate::Poll). Defaults and hints need no feature. So an agent of release 0.2, which lists none and ignores
//! [`Hardware`], gets only VMs that boot without it.

use serde::{Deserialize, Serialize};

/// The image property for [`Hardware::config_drive_bus`].
pub const CDROM_BUS: &str = "hw_cdrom_bus";

/// The values of one image property.
pub trait Choice: Copy + PartialEq + 'static {
    /// The property.
    const PROPERTY: &'static str;
    /// Every value that this release knows.
    const ALL: &'static [Self];

    /// The value's name in Glance, and in libvirt.
    fn name(self) -> &'static str;

    /// The feature of a host that has this value.
    fn feature(self) -> String {
        format!("{}={}", Self::PROPERTY, self.name())
    }
}

macro_rules! choice {
    ($(#[$about:meta])* $kind:ident, $property:literal, $default:ident = $first:literal $(, $value:ident = $name:literal)*) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        pub enum $kind {
            #[doc = concat!("`", $first, "`, the default.")]
            #[default]
            #[serde(rename = $first)]
            $default,
            $(
                #[doc = concat!("`", $name, "`.")]
                #[serde(rename = $name)]
                $value,
            )*
            /// A value of a later release. No host has its feature.
            #[serde(other, rename = "other")]
            Other,
        }

        impl Choice for $kind {
            const PROPERTY: &'static str = $property;
            const ALL: &'static [Self] = &[Self::$default $(, Self::$value)*];

            fn name(self) -> &'static str {
                match self {
                    Self::$default => $first,
                    $(Self::$value => $name,)*
                    Self::Other => "other",
                }
            }
        }
    };
}

choice! {
    /// What boots the disk.
    Firmware, "hw_firmware_type", Bios = "bios", Uefi = "uefi"
}
choice! {
    /// The chipset. Only `pc` has IDE.
    MachineType, "hw_machine_type", Q35 = "q35", Pc = "pc"
}
choice! {
    /// How a drive is attached.
    Bus, "hw_disk_bus", Virtio = "virtio", Scsi = "scsi", Sata = "sata", Ide = "ide", Usb = "usb"
}
choice! {
    /// The controller of [`Bus::Scsi`].
    ScsiModel, "hw_scsi_model", Virtio = "virtio-scsi", LsiLogic = "lsilogic", LsiSas1068 = "lsisas1068",
    LsiSas1078 = "lsisas1078", VmPvScsi = "vmpvscsi"
}
choice! {
    /// The model of all NICs.
    NicModel, "hw_vif_model", Virtio = "virtio", E1000 = "e1000", E1000e = "e1000e", Rtl8139 = "rtl8139",
    Vmxnet3 = "vmxnet3", Pcnet = "pcnet", Ne2kPci = "ne2k_pci"
}
choice! {
    /// The video device.
    VideoModel, "hw_video_model", Vga = "vga", Cirrus = "cirrus", Virtio = "virtio", Qxl = "qxl", Bochs = "bochs",
    Vmvga = "vmvga", Absent = "none"
}

/// A VM's virtual hardware. It is fixed when the VM is created. The default is that of every VM of release 0.2.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Hardware {
    /// BIOS or UEFI.
    pub firmware: Firmware,
    /// The chipset.
    pub machine: MachineType,
    /// The bus of the root disk.
    pub disk_bus: Bus,
    /// The bus of the config drive: a read-only disk on virtio, a CD-ROM on the others.
    pub config_drive_bus: Bus,
    /// The bus of volumes other than the root disk: virtio, or virtio-scsi.
    #[serde(skip_serializing_if = "Bus::is_virtio")]
    pub volume_bus: Bus,
    /// The controller, if a drive is on SCSI.
    pub scsi: ScsiModel,
    /// The model of all NICs.
    pub nic: NicModel,
    /// The video device, if the image names one.
    pub video: Option<VideoModel>,
    /// The guest is Windows, which keeps local time in the hardware clock.
    pub windows: bool,
    /// It has a channel for the QEMU guest agent. This is a hint, which release 0.3 ignores.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub guest_agent: bool,
}

impl Hardware {
    /// Whether the image asked for nothing.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// This hardware, unless it is the default. A compute process of release 0.2 tells the default for every VM, which
    /// must not replace what is `known`.
    #[must_use]
    pub fn or(self, known: Self) -> Self {
        if self.is_default() { known } else { self }
    }

    /// Whether a drive is on this bus.
    #[must_use]
    pub fn uses(self, bus: Bus) -> bool {
        self.disk_bus == bus || self.config_drive_bus == bus
    }

    /// The features that a host needs for it, apart from those in `offered`. The video model and the config drive's bus are
    /// hints: a guest boots without them.
    #[must_use]
    pub fn missing(self, offered: &[String]) -> Vec<String> {
        fn special<T: Choice + Default>(value: T) -> Option<String> {
            (value != T::default()).then(|| value.feature())
        }
        let needed = [
            special(self.firmware),
            special(self.machine),
            special(self.disk_bus),
            special(self.scsi).filter(|_| self.disk_bus == Bus::Scsi),
            special(self.nic),
            (!self.volume_bus.is_virtio()).then(|| crate::DEVICES_FEATURE.to_owned()),
        ];
        let needed = needed.into_iter().flatten();
        needed.filter(|feature| !offered.contains(feature)).collect()
    }
}

impl Bus {
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_virtio(&self) -> bool {
        *self == Self::Virtio
    }

    /// The feature of a host that can attach the config drive to this bus.
    #[must_use]
    pub fn cdrom_feature(self) -> String {
        format!("{CDROM_BUS}={}", self.name())
    }
}
