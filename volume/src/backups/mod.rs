//! Backups of volumes and servers. The design is in `docs/design/volume-backups.md`.

mod create;
mod delete;
mod import;
mod locations;
mod record;
mod restore;
mod schedules;
mod send;
mod servers;

use std::sync::{Arc, OnceLock, Weak};

use tokio::sync::Semaphore;
use volume_backup::Connector;

pub(crate) use self::create::{NewBackup, Subject};
pub use self::import::{Import, Imported};
pub use self::locations::Location;
pub use self::record::Backup;
pub(crate) use self::restore::Restore;
pub use self::schedules::Schedule;
pub use self::servers::{ServerDescription, Servers};
use crate::Volumes;
use crate::jobs::JobError;

/// Backups that one process sends at once, and also restores. Each has up to 48 MiB in memory (MEM-1).
const RUNNING_MAX: usize = 4;
const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

pub(crate) struct Backups {
    connector: OnceLock<Arc<dyn Connector>>,
    servers: OnceLock<Weak<dyn Servers>>,
    sending: Semaphore,
    restoring: Semaphore,
}

impl Default for Backups {
    fn default() -> Self {
        Self {
            connector: OnceLock::new(),
            servers: OnceLock::new(),
            sending: Semaphore::new(RUNNING_MAX),
            restoring: Semaphore::new(RUNNING_MAX),
        }
    }
}

impl From<volume_backup::Error> for JobError {
    fn from(error: volume_backup::Error) -> Self {
        match error {
            volume_backup::Error::Unavailable(_) => Self::Retry(error.to_string()),
            _ => Self::failed(error),
        }
    }
}

impl Volumes {
    /// Sets how backups reach their buckets, once.
    pub fn set_connector(&self, connector: Arc<dyn Connector>) {
        self.backups.connector.get_or_init(|| connector);
    }

    /// For locks and schedules: one wrong clock must neither lock objects for years nor repeat runs until the old ones expire.
    async fn cluster_time_ms(&self) -> Result<u64, ledger::LedgerError> {
        Ok(self.ledger.reached_ms().await?.max(self.store.records_time_ms().await?))
    }

    /// Sets the compute service, once.
    pub fn set_servers(&self, servers: Weak<dyn Servers>) {
        self.backups.servers.get_or_init(|| servers);
    }
}
