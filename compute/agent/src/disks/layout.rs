//! Records what a VM's disks were created from, and how they are attached to its domain.

use std::path::{Path, PathBuf};

use compute_protocol::{Bus, Hardware, MachineType};
use serde::{Deserialize, Serialize};

use crate::data_folder::MachineFolder;
use crate::driver::{BaseFormat, Drive, Kernel, Medium, drive_prefix};
use crate::images::Kept;

const IDE_DRIVES_MAX: usize = 4;

/// The disks that a VM has. Starts follow this and not the desired state, which may come from a restored backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Layout {
    /// The VM's image.
    #[serde(flatten)]
    pub root: Source,
    /// The root disk is a volume, and `root` is empty.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub root_is_volume: bool,
    /// The hardware that the disks were created for.
    #[serde(skip_serializing_if = "Hardware::is_default")]
    pub hardware: Hardware,
    /// 0 without an ephemeral disk.
    pub ephemeral_gib: u64,
    /// 0 without a swap disk.
    pub swap_mib: u64,
    /// The rescue image, while the VM boots it.
    pub rescue: Option<Source>,
}

/// An image, as names of files in the cache.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Source {
    /// The disk's backing file, unless the image is an ISO.
    pub base: Option<String>,
    /// The ISO.
    pub cdrom: Option<String>,
    /// The kernel for a direct boot.
    pub kernel: Option<String>,
    /// Its ramdisk.
    pub ramdisk: Option<String>,
    /// Its command line, if the image has one.
    pub command_line: Option<String>,
}

impl Layout {
    pub(crate) fn images(&self) -> impl Iterator<Item = &String> {
        let sources = self.rescue.iter().chain([&self.root]);
        sources
            .flat_map(|source| [&source.base, &source.cdrom, &source.kernel, &source.ramdisk])
            .flatten()
    }

    pub(crate) fn booted(&self) -> &Source {
        self.rescue.as_ref().unwrap_or(&self.root)
    }

    /// The config drive is always the second, as under release 0.2. None if the record does not name the image.
    pub(crate) fn drives(&self, folder: &MachineFolder, cache: &Path) -> Option<Vec<Drive>> {
        let hardware = self.hardware;
        let raw = |file: PathBuf, medium, bus| Drive {
            file,
            format: BaseFormat::Raw,
            backing: None,
            medium,
            bus,
            boots: false,
        };
        let disk = |file| raw(file, Medium::Disk, hardware.disk_bus);
        let overlay = |file, source: &Source, boots| {
            let backing = match (&source.base, &source.cdrom) {
                (Some(name), _) => Some((cache.join(name), Kept::from_file_name(name)?.format)),
                (None, Some(_)) => None,
                (None, None) => return None,
            };
            Some(Drive {
                format: BaseFormat::Qcow2,
                backing,
                boots,
                ..disk(file)
            })
        };
        let root = match self.root_is_volume {
            true => None,
            false => Some(overlay(folder.disk(), &self.root, self.rescue.is_none())?),
        };
        let config = raw(folder.config_drive(), Medium::ConfigDrive, hardware.config_drive_bus);
        let mut drives: Vec<_> = match self.rescue.as_ref().filter(|rescue| rescue.base.is_some()) {
            Some(rescue) => [overlay(folder.rescue_disk(), rescue, true)?, config]
                .into_iter()
                .chain(root)
                .collect(),
            None => root.into_iter().chain([config]).collect(),
        };
        if self.rescue.is_none() {
            drives.extend((self.ephemeral_gib > 0).then(|| disk(folder.ephemeral_disk())));
            drives.extend((self.swap_mib > 0).then(|| disk(folder.swap_disk())));
        }
        // After the disk, so that the firmware boots the CD only until a system is installed.
        if let Some(name) = &self.booted().cdrom {
            let ide_is_free = hardware.machine == MachineType::Pc && drives.len() < IDE_DRIVES_MAX;
            let bus = match hardware.config_drive_bus {
                Bus::Virtio | Bus::Ide if ide_is_free => Bus::Ide,
                Bus::Virtio | Bus::Ide => Bus::Sata,
                bus => bus,
            };
            drives.push(Drive {
                boots: true,
                ..raw(cache.join(name), Medium::SharedCd, bus)
            });
        }
        Some(drives)
    }

    /// Where [`Self::drives`] leaves out the root disk.
    pub(crate) fn root_volume_index(&self) -> Option<usize> {
        let has_rescue_disk = self.rescue.as_ref().is_some_and(|rescue| rescue.base.is_some());
        self.root_is_volume.then_some(if has_rescue_disk { 2 } else { 0 })
    }

    pub(crate) fn kernel(&self, folder: &MachineFolder) -> Option<Kernel> {
        let source = self.booted();
        let default = || {
            format!(
                "root=/dev/{}a console=tty0 console=ttyS0",
                drive_prefix(self.hardware.disk_bus)
            )
        };
        source.kernel.as_ref().map(|_| Kernel {
            file: folder.kernel(),
            ramdisk: source.ramdisk.as_ref().map(|_| folder.ramdisk()),
            command_line: source.command_line.clone().unwrap_or_else(default),
        })
    }
}
