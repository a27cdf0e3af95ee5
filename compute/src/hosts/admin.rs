//! Hosts as an operator sees them.

use compute_protocol::{Room, is_host_name};
use futures::future::BoxFuture;
use uuid::Uuid;

use crate::entry::Entry;
use crate::ledger::LedgerError;
use crate::rows::{Host, Stored, names, stored_rows};
use crate::service::{Compute, HOSTS_MAX};

/// A host was not added.
#[derive(Debug, thiserror::Error)]
pub enum AddHostError {
    /// The name is no host name.
    #[error("a host name must be 1 to 63 letters, digits, hyphens and underscores")]
    BadName,
    /// The hash is no SHA-256.
    #[error("the hash of a host's key must be 64 hexadecimal digits")]
    BadHash,
    /// The records cannot be changed now; try again.
    #[error("cannot save the host's record: {0}")]
    Unavailable(String),
}

/// A host, and whether it is there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostInfo {
    /// Its name.
    pub name: String,
    /// When it was added, in milliseconds since the Unix epoch.
    pub added_ms: u64,
    /// What machines can use there in all; none until its agent has said it.
    pub room: Option<Room>,
    /// The image properties that it can honour, such as `hw_firmware_type=uefi`.
    pub features: Vec<String>,
    /// Its agent has polled lately.
    pub alive: bool,
    /// Machines that are there and not on record, as its agent told this process last.
    pub unknown: Vec<Uuid>,
}

impl Compute {
    /// Adds a host, or gives one that is there another key. `key_sha256` is the hash of the key that its agent shows; the
    /// key itself is nowhere but on the host.
    ///
    /// # Errors
    /// [`AddHostError`]
    pub fn add_host<'a>(&'a self, name: &'a str, key_sha256: &'a str) -> BoxFuture<'a, Result<(), AddHostError>> {
        Box::pin(async move {
            if !is_host_name(name) {
                return Err(AddHostError::BadName);
            }
            if key_sha256.len() != 64 || !key_sha256.bytes().all(|b| b.is_ascii_hexdigit()) {
                return Err(AddHostError::BadHash);
            }
            let unavailable = |error: LedgerError| AddHostError::Unavailable(error.to_string());
            let before: Option<Stored<Host>> = self.ledger.get(&names::host(name)).await.map_err(unavailable)?;
            let row = Host {
                name: name.to_owned(),
                key_sha256: key_sha256.to_ascii_lowercase(),
                added_ms: before
                    .as_ref()
                    .map_or_else(|| self.ledger.now_ms(), |host| host.row.added_ms),
                room: before.as_ref().and_then(|host| host.row.room),
                features: before.map(|host| host.row.features).unwrap_or_default(),
            };
            let mut entry = Entry::default();
            entry.put(names::host(name), store::RecordCondition::Any, &row);
            self.committed(entry).await.map(drop).map_err(unavailable)
        })
    }

    /// All hosts, by name.
    ///
    /// # Errors
    /// When the records cannot be read now.
    pub fn list_hosts(&self) -> BoxFuture<'_, Result<Vec<HostInfo>, AddHostError>> {
        Box::pin(async move {
            let unavailable = |error: LedgerError| AddHostError::Unavailable(error.to_string());
            let records = self.ledger.all(names::HOSTS, HOSTS_MAX).await.map_err(unavailable)?;
            let hosts: Vec<Stored<Host>> = stored_rows(&records).map_err(|error| unavailable(error.into()))?;
            let info = |host: Stored<Host>| HostInfo {
                alive: self.contacts.heard(&host.row.name),
                unknown: self.contacts.unknown(&host.row.name),
                name: host.row.name,
                added_ms: host.row.added_ms,
                room: host.row.room,
                features: host.row.features,
            };
            Ok(hosts.into_iter().map(info).collect())
        })
    }
}
