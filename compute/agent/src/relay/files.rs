//! The files through which the agent and a relay communicate. They may be of different releases.
//!
//! ```text
//! relay.json    {"version": 1, ...Settings}    written by the agent
//! status.json   {"version": 1, ...Status}      written by the relay
//! relay.lock    the relay's process id         locked while it runs
//! ```

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::data_folder::{load, save};

const SETTINGS: &str = "relay.json";
const STATUS: &str = "status.json";

/// What a relay serves. It follows changes, except those of `socket` and `owner`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The volume.
    pub volume: Uuid,
    /// The secret that opens it. A change closes the connection.
    pub ticket: String,
    /// The base URLs of the volume servers.
    pub servers: Vec<String>,
    /// The CA of their certificates.
    pub ca_pem: Option<String>,
    /// In bytes. Growth closes the connection, because NBD tells the size only in the handshake.
    pub size: u64,
    /// Where to listen.
    pub socket: PathBuf,
    /// The socket's user and group. Only that user can connect.
    pub owner: Option<(u32, u32)>,
}

impl Settings {
    /// Replaces the file if it differs. Blocks.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn write(&self, folder: &Path) -> io::Result<()> {
        match Self::read(folder) {
            Ok(Some(current)) if current == *self => Ok(()),
            _ => save(&folder.join(SETTINGS), self),
        }
    }

    pub(crate) fn read(folder: &Path) -> io::Result<Option<Self>> {
        load(&folder.join(SETTINGS))
    }
}

/// What a relay reports, from the moment its socket listens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The relay that wrote it, which may have died since.
    pub pid: u32,
    /// Whether a client is connected to a volume server.
    pub connected: bool,
    /// Whether a volume server has accepted the ticket since the last failure.
    pub reachable: bool,
    /// The volume's size in bytes when a client last connected.
    pub size: u64,
    /// Why it is not reachable, in words for the VM's owner.
    pub problem: Option<String>,
}

impl Status {
    /// `None` without a readable file. Blocks.
    #[must_use]
    pub fn read(folder: &Path) -> Option<Self> {
        load(&folder.join(STATUS)).ok()?
    }

    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        save(&folder.join(STATUS), self)
    }
}

/// The file that a running relay holds.
#[must_use]
pub fn lock_path(folder: &Path) -> PathBuf {
    folder.join("relay.lock")
}
