//! A VM's volumes.
//!
//! ```text
//! Attaching -- Event::VolumeAttached --> Attached     Event::AttachFailed: the service removes it from the list
//! Detaching -- Event::VolumeDetached --> not listed   Event::DetachFailed: back to Attached
//! ```
//! A volume that leaves the list in another way is unplugged without a report.

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, URL_BYTES_MAX};
use crate::{GuestName, Machine};

/// The feature of an agent that supports volumes.
pub const VOLUMES_FEATURE: &str = "volumes";

/// A volume of a VM, and the right to open it at any compute process.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// The volume. The guest sees the first 20 characters as the disk's serial number.
    pub id: Uuid,
    /// New each time the volume is attached.
    pub attachment: Uuid,
    /// Valid as long as the attachment, on this host.
    #[serde(deserialize_with = "bounds::text::<URL_BYTES_MAX, _>")]
    pub ticket: String,
    /// When it grows, the agent tells the guest.
    pub size_bytes: u64,
    /// It is the root disk. The VM's image and `root_gib` are then unused.
    #[serde(default)]
    pub boot: bool,
    /// The guest cannot write to it.
    #[serde(default)]
    pub read_only: bool,
    /// Which report the service waits for.
    pub state: VolumeState,
    /// The name that the API shows. The agent reports if the guest has another.
    #[serde(default, skip_serializing_if = "GuestName::is_unset")]
    pub name: GuestName,
}

/// How far an attachment has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeState {
    /// The VM should get it.
    Attaching,
    /// The guest should release it, and can write to it until then.
    Detaching,
    /// The VM should keep it. Also stands for the states of later releases.
    #[serde(other)]
    Attached,
}

impl Machine {
    /// The volume that is its root disk.
    #[must_use]
    pub fn boot_volume(&self) -> Option<&Volume> {
        self.volumes.iter().find(|volume| volume.boot)
    }
}

/// Leaves out the ticket.
impl fmt::Debug for Volume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "volume {} ({:?})", self.id, self.state)
    }
}
