//! One-time changes to a VM, as opposed to its desired state.
//!
//! A [`Machine`](crate::Machine) carries an operation until the agent has reported its result, and meanwhile describes
//! the VM as it should be afterwards. The agent remembers results, so a repeated operation only repeats the report.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, URL_BYTES_MAX};

/// The feature of an agent that supports operations, pause, suspend, evacuation, and all disks and image formats.
pub const ACTIONS_FEATURE: &str = "server_actions";

/// One request to change a VM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Random, and new for every request.
    pub id: Uuid,
    /// When it was requested, in milliseconds since the Unix epoch. The agent refuses an operation that is older than
    /// the results it remembers: it comes from a restored backup.
    pub requested_ms: u64,
    /// What to do.
    pub kind: OperationKind,
}

/// What an operation does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "snake_case")]
pub enum OperationKind {
    /// Uploads a standalone copy of the root disk.
    Snapshot {
        /// Where to.
        upload: Upload,
    },
    /// Replaces all disks with new ones from the VM's image.
    Rebuild,
    /// Creates them on a new host. Fails if that host has used ones, which restored records may not know.
    Evacuate,
    /// Restarts the VM with its new size, and keeps the originals of the disks that change.
    Resize,
    /// Removes those originals.
    ConfirmResize,
    /// Restarts the VM with those originals.
    RevertResize,
    /// Restarts the VM from its rescue image, with the root disk attached.
    Rescue,
    /// Restarts the VM from its root disk.
    Unrescue,
    /// From a later release. The agent reports it as failed.
    #[serde(other)]
    Other,
}

/// The right to upload the data of one image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    /// The image.
    pub image: Uuid,
    /// Where its data goes.
    #[serde(deserialize_with = "bounds::text::<URL_BYTES_MAX, _>")]
    pub url: String,
    /// Sent and renewed like [`Image::ticket`](crate::Image::ticket).
    #[serde(deserialize_with = "bounds::text::<URL_BYTES_MAX, _>")]
    pub ticket: String,
}
