//! The move of a VM's memory and files to another host.
//!
//! ```text
//! source        Sending -> Sent | Failed      after Failed it has the VM, and never sends it under this id
//! destination   Received | Failed             the VM stays paused or off
//! service       Sent and Received: one entry moves the server, and the destination gets Role::Owner
//! destination   Event::OperationDone          only then does the source delete its files
//!
//! both hosts    GET /agent/v1/migration/SERVER/MIGRATION, Upgrade: halo-migration
//!               101: connected to the other host    204: it did not come, try again    404: not this host's migration
//! ```

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, REASON_BYTES_MAX};

/// The feature of an agent that supports migrations and [leases](crate::lease).
pub const FEATURE: &str = "migration";
/// The start of the feature that names the CPU of a host's VMs. A live migration needs the same on both hosts.
pub const CPU_FEATURE: &str = "cpu=";
/// The tunnel's path, without the ids.
pub const PATH: &str = "/agent/v1/migration";
/// The value of the `Upgrade` header.
pub const PROTOCOL: &str = "halo-migration";

/// A host's part in a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Migration {
    /// Random.
    pub id: Uuid,
    /// Which host this is.
    pub role: Role,
    /// False if the VM is off.
    pub is_live: bool,
    /// The source should give up, if it still can.
    pub aborts: bool,
    /// The source should pause the guest, so that the copy ends.
    pub pauses: bool,
}

/// See [`Migration::role`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// It sends the VM.
    Source,
    /// It receives the VM, and must not run it.
    Destination,
    /// The destination, once the server has moved.
    Owner,
    /// From a later release.
    #[serde(other)]
    Other,
}

/// What a host reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "snake_case")]
pub enum Stage {
    /// The destination is prepared, and the copy begins once this is accepted.
    Sending,
    /// The source's domain is gone, and has not run since the copy ended.
    Sent,
    /// The destination has all of the VM.
    Received,
    /// The host has given up.
    Failed {
        /// For administrators.
        #[serde(deserialize_with = "bounds::text::<REASON_BYTES_MAX, _>")]
        reason: String,
    },
    /// From a later release.
    #[serde(other)]
    Other,
}

/// How far the copy is, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "they are Nova's fields")]
pub struct Progress {
    pub memory_total_bytes: u64,
    pub memory_processed_bytes: u64,
    pub memory_remaining_bytes: u64,
    pub disk_total_bytes: u64,
    pub disk_processed_bytes: u64,
    pub disk_remaining_bytes: u64,
}

impl Progress {
    /// It falls when the guest changes what was copied.
    #[must_use]
    pub fn percent(&self) -> u8 {
        let total = self.memory_total_bytes.saturating_add(self.disk_total_bytes);
        let done = total
            .saturating_sub(self.memory_remaining_bytes)
            .saturating_sub(self.disk_remaining_bytes);
        (u128::from(done) * 100 / u128::from(total.max(1))) as u8
    }
}

/// An open connection of a port. Security groups need to know which side opened it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connection {
    /// Otherwise UDP.
    pub is_tcp: bool,
    /// The side that opened it.
    pub from: SocketAddr,
    /// The other side.
    pub to: SocketAddr,
    /// When it expires without traffic.
    pub seconds: u32,
}
