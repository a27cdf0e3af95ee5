//! The image attributes that are stored with a server.

use compute_protocol::{DiskFormat, Hardware};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::flavor::Flavor;

/// What the machine's disk began as, as the image service told when the machine was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Image {
    /// Nil for a server that boots from a volume, whose image metadata gives the hardware and the minimum of memory.
    pub(crate) id: Uuid,
    pub(crate) bytes: u64,
    /// What it counts for on the machine's host, in GiB. It counted for nothing when the first machines were made, and
    /// those give back what they took.
    #[serde(default)]
    pub(crate) host_gib: u64,
    /// SHA-512 or SHA-256 of its bytes, in hexadecimal. The first machines' images had no other than the one.
    #[serde(rename = "sha512")]
    pub(crate) digest: String,
    pub(crate) disk_format: DiskFormat,
    /// What its properties asked for. Later changes of the image do not reach the VM.
    #[serde(default, skip_serializing_if = "Hardware::is_default")]
    pub(crate) hardware: Hardware,
    /// The size of the disk in it; 0 in rows of release 0.2.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) virtual_gib: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) min_memory_mib: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kernel: Option<BootFile>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ramdisk: Option<BootFile>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) command_line: Option<String>,
}

/// A kernel or a ramdisk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BootFile {
    pub(crate) id: Uuid,
    pub(crate) bytes: u64,
    pub(crate) digest: String,
}

impl Image {
    pub(crate) fn is_volume(&self) -> bool {
        self.id.is_nil()
    }

    pub(crate) fn shown_id(&self) -> Option<Uuid> {
        (!self.is_volume()).then_some(self.id)
    }

    /// Whether release 0.2 cannot boot it.
    pub(crate) fn needs_new_agent(&self) -> bool {
        self.kernel.is_some() || !matches!(self.disk_format, DiskFormat::Raw | DiskFormat::Qcow2)
    }

    /// The size of the root disk on the host. With a flavor whose disk is 0, it is the image's.
    pub(crate) fn root_gib(&self, flavor: &Flavor) -> u64 {
        match flavor.disk_gib {
            _ if self.is_volume() => 0,
            0 => self.virtual_gib,
            gib => gib,
        }
    }

    pub(crate) fn kernel_id(&self) -> Option<Uuid> {
        self.kernel.as_ref().map(|file| file.id)
    }

    pub(crate) fn ramdisk_id(&self) -> Option<Uuid> {
        self.ramdisk.as_ref().map(|file| file.id)
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}
