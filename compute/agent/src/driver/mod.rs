//! The interface to the hypervisor.
//!
//! Calls block, so they are made on threads that may block. Every call is safe to repeat.

mod capabilities;
mod counters;
mod domain_xml;
mod drive_xml;
mod libvirt;
pub mod memory;
mod migration;
mod mirror;
mod nic_xml;
mod resets;
mod tuning_xml;
mod volume_xml;

use std::path::{Path, PathBuf};

use compute_protocol::vnc::Device;
use compute_protocol::{Bus, Diagnostics, Hardware, Mac, NicModel, Power, Tuning};
use uuid::Uuid;

pub use capabilities::Capabilities;
pub(crate) use domain_xml::drive_prefix;
#[cfg(test)]
pub(crate) use domain_xml::tests::plan;
pub use libvirt::Libvirt;
pub(crate) use migration::Route;
pub use mirror::Mirror;

use crate::reconcile::OffCause;

/// Grows when existing VMs gain devices. A hard reboot restarts the domain of a VM that was started with fewer.
pub const DEVICES_VERSION: u32 = 4;
/// From this version on, a domain has a PCI slot of its own for each volume.
pub const VOLUME_SLOTS_VERSION: u32 = 4;

/// Runs machines.
pub trait Driver: Send + Sync + 'static {
    /// For live migrations, which use libvirt's own protocol.
    ///
    /// # Errors
    /// For any other driver.
    fn libvirt(&self) -> Result<&Libvirt, DriverError> {
        Err(DriverError::Refused("live migration needs libvirt".into()))
    }

    /// Tells it what the machine is. Replaces what it knew; a machine that runs is not changed.
    ///
    /// # Errors
    /// As [`DriverError`] says; so do all others.
    fn define(&self, plan: &Plan) -> Result<(), DriverError>;
    /// Starts it, held before its first instruction, with all links down.
    fn start_paused(&self, id: Uuid) -> Result<(), DriverError>;
    /// Lets a held machine run.
    fn resume(&self, id: Uuid) -> Result<(), DriverError>;
    /// Stops its vCPUs. Does nothing to a paused VM.
    fn pause(&self, id: Uuid) -> Result<(), DriverError>;
    /// Whether the QEMU guest agent has opened its channel.
    fn has_guest_agent(&self, id: Uuid) -> Result<bool, DriverError>;
    /// Freezes the guest's file systems, and returns whether it has any. After an error the guest may still do so.
    fn freeze(&self, id: Uuid) -> Result<bool, DriverError>;
    /// Thaws them, if they are frozen.
    fn thaw(&self, id: Uuid) -> Result<(), DriverError>;
    /// Saves its memory and ends it. The next start continues from there, with the devices that it had.
    fn save(&self, id: Uuid) -> Result<(), DriverError>;
    /// Whether it has saved memory.
    fn is_saved(&self, id: Uuid) -> Result<bool, DriverError>;
    /// Removes its saved memory, so that the next start boots it.
    fn discard_saved(&self, id: Uuid) -> Result<(), DriverError>;
    /// The Unix socket of its screen, or the pseudo-terminal of its serial port; none if it is off, or was started without it.
    fn console_path(&self, id: Uuid, device: Device) -> Result<Option<PathBuf>, DriverError>;
    /// Presses its power button. A guest that does not listen yet never notices.
    fn shut_down(&self, id: Uuid) -> Result<(), DriverError>;
    /// Takes its power away. Does nothing to one that is off.
    fn destroy(&self, id: Uuid) -> Result<(), DriverError>;
    /// Presses its reset button.
    fn reboot(&self, id: Uuid) -> Result<(), DriverError>;
    /// Forgets a machine that is off. Does nothing to one it does not know.
    fn undefine(&self, id: Uuid) -> Result<(), DriverError>;
    /// What a machine does; none when it is not known.
    fn find(&self, id: Uuid) -> Result<Option<Domain>, DriverError>;
    /// Starts to mirror a drive of a running or paused VM into an empty qcow2 of the same size.
    fn begin_mirror(&self, id: Uuid, drive: &str, target: &Path) -> Result<(), DriverError>;
    /// The state of that job.
    fn mirror(&self, id: Uuid, drive: &str) -> Result<Mirror, DriverError>;
    /// Ends that job and waits for it. If it was ready, the target has the drive as it was at that moment.
    fn end_mirror(&self, id: Uuid, drive: &str) -> Result<(), DriverError>;
    /// Every machine of this cluster.
    fn list(&self) -> Result<Vec<Domain>, DriverError>;
    /// The hypervisor's version, as libvirt encodes it.
    fn version(&self) -> Result<u32, DriverError>;
    /// The counters of a running VM, without those of its NICs.
    fn counters(&self, id: Uuid) -> Result<Diagnostics, DriverError>;
    /// The NICs of a running or paused VM.
    fn nics(&self, id: Uuid) -> Result<Vec<Nic>, DriverError>;
    /// The NICs that a VM would start with.
    fn defined_nics(&self, id: Uuid) -> Result<Vec<Nic>, DriverError>;
    /// Adds a NIC to a running VM, with its link down.
    fn plug(&self, id: Uuid, card: &Card, model: NicModel) -> Result<(), DriverError>;
    /// Sets a NIC's link up or down. A link that is down passes no frame, whatever the guest does.
    fn set_link(&self, id: Uuid, nic: &Nic, up: bool) -> Result<(), DriverError>;
    /// Asks the guest to release a NIC, and waits a few seconds. The guest may do so later, or never.
    fn unplug(&self, id: Uuid, nic: &Nic) -> Result<(), DriverError>;
    /// The disks of a running or paused VM. Those of each bus are in the order in which a booting guest finds them.
    fn disks(&self, id: Uuid) -> Result<Vec<Disk>, DriverError>;
    /// Adds a volume to a running or paused VM.
    fn plug_volume(&self, id: Uuid, drive: &VolumeDrive) -> Result<(), DriverError>;
    /// Like [`Self::unplug`].
    fn unplug_volume(&self, id: Uuid, attachment: Uuid) -> Result<(), DriverError>;
    /// Makes QEMU notice a lost connection to a volume, and begin to reconnect.
    fn reconnect_volume(&self, id: Uuid, attachment: Uuid) -> Result<(), DriverError>;
    /// Tells the guest a volume's size. Fails until QEMU has reconnected to the larger volume.
    fn grow_volume(&self, id: Uuid, attachment: Uuid, bytes: u64) -> Result<(), DriverError>;
}

/// A NIC that a domain has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nic {
    /// Its address.
    pub mac: Mac,
    /// Its interface on the host.
    pub tap: String,
    /// Whether its link is up.
    pub up: bool,
}

/// A machine as the driver has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Domain {
    /// The machine.
    pub id: Uuid,
    /// What it does.
    pub power: Power,
    /// Why it is off, if that is known.
    pub off: Option<OffCause>,
    /// QEMU paused it because the host's disk is full, or a request to a volume failed.
    pub io_error: bool,
    /// Changes when the guest has rebooted, or may have.
    pub boots: Boots,
}

/// How often a domain was reset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Boots {
    /// Changes when resets may have been missed.
    pub watch: u64,
    /// Those that were seen.
    pub resets: u64,
}

/// A disk that a domain has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Set for a volume.
    pub attachment: Option<Uuid>,
    /// How it is attached.
    pub bus: Bus,
    /// Set for a volume other than the root disk.
    pub slot: Option<usize>,
}

/// What a machine is made of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The server's id.
    pub id: Uuid,
    /// What its user calls it: any text.
    pub name: String,
    /// Processors.
    pub vcpus: u32,
    /// Memory.
    pub memory_mib: u64,
    /// What its flavor's extra specs ask for.
    pub tuning: Tuning,
    /// Its drives, which are named `a`, `b` and so on in this order.
    pub drives: Vec<Drive>,
    /// Its volumes. The drives skip their letters.
    pub volumes: Vec<VolumeDrive>,
    /// What boots in place of a boot loader.
    pub kernel: Option<Kernel>,
    /// Where its serial port is written down.
    pub console: PathBuf,
    /// Its UEFI variables, if it has any.
    pub nvram: PathBuf,
    /// What its image asks for.
    pub hardware: Hardware,
    /// Its network cards.
    pub cards: Vec<Card>,
}

/// A disk or CD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drive {
    /// Where its content is.
    pub file: PathBuf,
    /// That file's format.
    pub format: BaseFormat,
    /// That file's backing file, in the image cache.
    pub backing: Option<(PathBuf, BaseFormat)>,
    /// What the guest sees.
    pub medium: Medium,
    /// How it is attached.
    pub bus: Bus,
    /// The firmware tries it, after the bootable drives before it.
    pub boots: bool,
}

/// A disk behind a relay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeDrive {
    /// Its serial number.
    pub volume: Uuid,
    /// Identifies it in the domain.
    pub attachment: Uuid,
    /// The relay's NBD socket.
    pub socket: PathBuf,
    /// The guest cannot write to it.
    pub read_only: bool,
    /// How it is attached.
    pub bus: Bus,
    /// Where it is among the disks.
    pub place: Place,
    /// The firmware boots it.
    pub boots: bool,
}

/// Where a volume is among a domain's disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The root disk, with its index among the drives.
    Root(usize),
    /// After all drives, in one of [`DATA_VOLUMES_MAX`](compute_protocol::bounds::DATA_VOLUMES_MAX) slots.
    Slot(usize),
    /// The same in a domain from before [`VOLUME_SLOTS_VERSION`], where libvirt chooses the PCI address.
    Shared(usize),
}

/// The disks of a domain with these drives and volumes, as [`Driver::disks`] will list them.
pub(crate) fn planned_disks(drives: &[Drive], volumes: &[VolumeDrive]) -> Vec<Disk> {
    let disk = |attachment, bus, slot| Some(Disk { attachment, bus, slot });
    let local = |drive: &Drive| disk(None, drive.bus, None).filter(|_| !drive.is_cdrom());
    let mut disks: Vec<_> = drives.iter().map(local).collect();
    for volume in volumes {
        let (attachment, bus) = (Some(volume.attachment), volume.bus);
        match volume.place {
            Place::Root(at) => disks.insert(at.min(disks.len()), disk(attachment, bus, None)),
            Place::Slot(slot) | Place::Shared(slot) => disks.push(disk(attachment, bus, Some(slot))),
        }
    }
    disks.into_iter().flatten().collect()
}

impl Drive {
    fn is_cdrom(&self) -> bool {
        self.medium == Medium::SharedCd || (self.medium == Medium::ConfigDrive && self.bus != Bus::Virtio)
    }
}

/// The kinds of drives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Medium {
    /// A writable disk.
    Disk,
    /// A read-only disk on virtio, and a CD on other buses.
    ConfigDrive,
    /// A CD in the image cache.
    SharedCd,
}

/// A kernel that QEMU loads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kernel {
    /// The kernel.
    pub file: PathBuf,
    /// Its initial ramdisk.
    pub ramdisk: Option<PathBuf>,
    /// Any text.
    pub command_line: String,
}

/// How an image holds a disk. Always stated, never guessed from what a guest could have written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BaseFormat {
    /// Byte for byte.
    Raw,
    /// QEMU's own, without a backing file of its own.
    Qcow2,
}

impl BaseFormat {
    /// QEMU's word for it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Raw => "raw",
            Self::Qcow2 => "qcow2",
        }
    }
}

/// A network card.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Card {
    /// Its address.
    pub mac: Mac,
    /// The interface that appears on the host, to be put into the card's network.
    pub tap: String,
    /// The largest packet.
    pub mtu: u16,
}

/// Why a call did nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DriverError {
    /// Nobody answers. Nothing is known; try again.
    #[error("libvirt is unreachable: {0}")]
    Away(String),
    /// It was understood and refused. Trying the same again will not help.
    #[error("libvirt returned an error: {0}")]
    Refused(String),
}

/// libvirt has no error codes for these.
impl DriverError {
    pub(crate) fn is_out_of_slots(&self) -> bool {
        matches!(self, Self::Refused(text) if text.contains("No more available PCI slots"))
    }

    /// Whether a start failed because a relay or a volume server went away.
    pub(crate) fn is_volume_unavailable(&self) -> bool {
        matches!(self, Self::Refused(text) if text.contains(r#""driver":"nbd""#) && !text.contains("Permission denied"))
    }
}
