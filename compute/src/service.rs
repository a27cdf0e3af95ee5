//! The service's state, and the helpers that its modules share for reading a VM's row and committing a log entry.

use std::sync::{Arc, OnceLock};

use clock::{Rng, WallClock};
use identity::Identity;
use ledger::{Ledger, LedgerError};
use network::Networking;
use serde::{Deserialize, Serialize};
use store::Store;
use tokio::sync::{Notify, broadcast};
use uuid::Uuid;

use crate::entry::{Entry, Uncommitted};
use crate::hardware::DiskLayout;
use crate::hosts::{Contacts, Inventory};
use crate::image::ImageCatalog;
use crate::queue::Queue;
use crate::quota::Quota;
use crate::rows::{Server, Stored, names};
use crate::schedule::StrategyName;

/// Hosts of a cluster that are looked at.
pub(crate) const HOSTS_MAX: usize = 10_000;
/// Machines whose end is told to who waits. One more pushes out the oldest: who waits for that one waits its whole time.
const GONE_MAX: usize = 1024;

/// What can be set. Operators set those without `skip`, under these names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ComputeOptions {
    /// The limits of each project and user that has none in identity.
    #[serde(skip)]
    pub quota: Quota,
    /// Days for which deleted servers, their action logs and usage are kept. Unset: 400.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_days: Option<std::num::NonZeroU32>,
    /// How to choose among suitable hosts. Unset: the least loaded.
    pub scheduler: Option<StrategyName>,
    /// The layout of new servers whose image names none. Unset: `halo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_layout: Option<DiskLayout>,
}

/// The compute service. Several processes may have one each, over the same records; every agent polls all of them.
pub struct Compute {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) network: Arc<Networking>,
    /// Where agents reach this process.
    pub(crate) own_url: OnceLock<String>,
    pub(crate) images: Arc<dyn ImageCatalog>,
    pub(crate) volumes: Option<Arc<volume::Volumes>>,
    /// Wakes the sweep of volume attachments.
    pub(crate) volume_work: Notify,
    pub(crate) identity: Arc<Identity>,
    pub(crate) options: ComputeOptions,
    pub(crate) contacts: Contacts,
    pub(crate) queue: Arc<Queue>,
    pub(crate) inventory: parking_lot::Mutex<Option<Arc<Inventory>>>,
    pub(crate) vnc: crate::vnc::Sessions,
    pub(crate) tunnels: crate::migration::Tunnels,
    pub(crate) audit: audit::AuditLog,
    /// Machines of which nothing is left.
    pub(crate) gone: broadcast::Sender<Uuid>,
}

impl Compute {
    /// A service over the cluster's records.
    #[must_use]
    pub fn new(
        store: Store,
        images: Arc<dyn ImageCatalog>,
        identity: Arc<Identity>,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
        options: ComputeOptions,
    ) -> Self {
        let ledger = Arc::new(Ledger::new(store, clock, rng, network::shared::BUCKET));
        Self {
            network: Arc::new(Networking::new(ledger.clone(), identity.clone())),
            queue: Queue::following(&ledger),
            ledger,
            own_url: OnceLock::new(),
            images,
            volumes: None,
            volume_work: Notify::new(),
            identity,
            options,
            contacts: Contacts::new(),
            inventory: parking_lot::Mutex::default(),
            vnc: crate::vnc::Sessions::default(),
            tunnels: crate::migration::Tunnels::new(),
            audit: audit::AuditLog::default(),
            gone: broadcast::channel(GONE_MAX).0,
        }
    }

    pub(crate) async fn server(&self, id: Uuid) -> Result<Option<Stored<Server>>, LedgerError> {
        self.ledger.get(&names::server(id)).await
    }

    /// Commits an entry and wakes the hosts that it is news for.
    pub(crate) async fn commit(&self, entry: Entry) -> Result<(), Uncommitted> {
        Ok(self.write(entry).await?)
    }

    /// Whether an entry was committed; false if another request was faster.
    pub(crate) async fn committed(&self, entry: Entry) -> Result<bool, LedgerError> {
        ledger::won(self.write(entry).await)
    }

    async fn write(&self, mut entry: Entry) -> Result<(), ledger::Uncommitted> {
        let ended = std::mem::take(&mut entry.ended);
        let has_volume_work = entry.has_volume_work;
        self.write_records(entry).await?;
        if has_volume_work {
            self.volume_work.notify_one();
        }
        ended.iter().for_each(crate::servers::measure);
        Ok(())
    }

    async fn write_records(&self, entry: Entry) -> Result<(), ledger::Uncommitted> {
        let mut transaction = match entry.network {
            Some(transaction) => transaction,
            None if entry.moves.is_empty() && entry.destinations.is_empty() => {
                return self.ledger.commit(entry.changes).await;
            }
            None => self.network.begin().await?,
        };
        for (server, host) in &entry.destinations {
            transaction.draft.set_destination(*server, host.as_deref());
        }
        for (server, host) in &entry.moves {
            transaction.draft.move_server(*server, host.as_deref());
        }
        self.network.commit(transaction, entry.changes).await
    }
}
