//! The documents of the admin API that `halo up` uses too.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A host that is added.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewHost {
    /// Its name.
    pub name: String,
    /// SHA-256 of the key that its agent shows, in hexadecimal.
    pub key_sha256: String,
}

/// A host as operators see it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostView {
    /// Its name.
    pub name: String,
    /// Whether its agent was heard of lately.
    pub alive: bool,
    /// Machines that are there and not on record. They are left alone.
    #[serde(default)]
    pub unknown: Vec<Uuid>,
    /// The image properties that it can honour, such as `hw_firmware_type=uefi`.
    #[serde(default)]
    pub features: Vec<String>,
}

/// What an action did.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DoneLine {
    /// A sentence for people.
    pub done: String,
}
