//! Deleted servers and the sizes that servers had before a resize, for usage reports, `changes-since` and action logs.
//!
//! ```text
//! deleted/ID                    Server    with `deleted_ms`, and without secrets, metadata and Nova's tags; `actions/ID` stays too
//! ended/SCOPE/CLASS/NEWEST/ID   -         deleted servers by lifetime class, in the order of `list/`
//! size/ID/TIME/VERSION          PastSize  the size until TIME
//! expiry/TIME/NAME              names     the records to remove once TIME is older than the retention
//! expiry/unused/TIME/NAME       names     the same for servers that never ran, which are kept for a week at most
//! ```
//! SCOPE is a project, or `*` for all. TIME is in milliseconds, as 16 hexadecimal digits. A server that lived for at most
//! L and existed at time T was created after T - L. So a query reads one short range in each class, however long the
//! history is. Release 0.2 ignores these records.

mod usage;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ledger::LedgerError;
use store::RecordCondition::Any;
use uuid::Uuid;

pub(crate) use usage::{Hours, Size};

use crate::entry::Entry;
use crate::rows::{Server, Stored, names, stored};
use crate::service::Compute;
use crate::state::PowerState;

const HOUR_MS: u64 = 3_600_000;
/// The longest lifetime in each class. These are part of the stored format.
pub(crate) const LIFETIMES_MS: [u64; 6] = [
    HOUR_MS,
    8 * HOUR_MS,
    64 * HOUR_MS,
    512 * HOUR_MS,
    4096 * HOUR_MS,
    u64::MAX,
];
/// The scope of indexes over all projects.
pub(crate) const ALL_PROJECTS: &str = "*";
/// The default of `history_days`: enough for a report on the past year.
pub const HISTORY_DAYS: u32 = 400;
const EXPIRY: &str = "expiry/";
/// Sorts after every time in `EXPIRY`.
const EXPIRY_UNUSED: &str = "expiry/unused/";
/// Servers that never ran have no usage, and a client that retries can leave very many.
const UNUSED_KEPT_MS: u64 = 7 * 24 * HOUR_MS;
/// Expired servers or sizes in one log entry, and such entries in one round.
const BATCH: usize = 200;
const BATCHES_MAX: usize = 500;
const CLEAN_UP_EVERY: Duration = Duration::from_secs(600);
const RETRY_AFTER: Duration = Duration::from_secs(5);

pub(crate) fn deleted(id: Uuid) -> Vec<u8> {
    format!("deleted/{id}").into_bytes()
}

pub(crate) fn ended(scope: &str, class: usize) -> String {
    format!("ended/{scope}/{class}/")
}

impl Entry {
    /// Keeps what is shown of a server after its deletion.
    pub(crate) fn archive_server(&mut self, server: &Server, now_ms: u64) {
        let now_ms = now_ms.max(server.updated_ms);
        let row = Server {
            deleted_ms: Some(now_ms),
            updated_ms: now_ms,
            task: None,
            power: PowerState::Unknown,
            admin_password: None,
            guest_password: None,
            metadata: BTreeMap::new(),
            tags: Vec::new(),
            volumes: Vec::new(),
            waiting: None,
            has_stale_caches: false,
            ..server.clone()
        };
        self.put(deleted(row.id), Any, &row);
        let mut records = vec![deleted(row.id), names::actions(row.id)];
        let class = LIFETIMES_MS.partition_point(|longest| *longest < now_ms.saturating_sub(row.created_ms));
        for scope in [row.project.as_str(), ALL_PROJECTS] {
            let name = format!("{}{}", ended(scope, class), names::place(&row)).into_bytes();
            self.put_bytes(name.clone(), Any, Bytes::new());
            records.push(name);
        }
        self.expire(row.launched_ms.map_or(EXPIRY_UNUSED, |_| EXPIRY), now_ms, &records);
    }

    fn expire(&mut self, queue: &str, from_ms: u64, records: &[Vec<u8>]) {
        let records: Vec<_> = records.iter().map(|name| String::from_utf8_lossy(name)).collect();
        if let Some(first) = records.first() {
            self.put(format!("{queue}{from_ms:016x}/{first}").into_bytes(), Any, &records);
        }
    }
}

impl Compute {
    /// The earliest time for which the history is complete.
    pub(crate) fn history_start_ms(&self) -> u64 {
        let days = self.options.history_days.map_or(HISTORY_DAYS, u32::from);
        self.ledger.now_ms().saturating_sub(u64::from(days) * 24 * HOUR_MS)
    }

    pub(crate) async fn live_or_deleted(&self, id: Uuid) -> Result<Option<Stored<Server>>, LedgerError> {
        match self.server(id).await? {
            None => self.ledger.get(&deleted(id)).await,
            live => Ok(live),
        }
    }

    /// Those of these servers that exist or are in the history, in the same order.
    pub(crate) async fn all_live_or_deleted(&self, ids: &[Uuid]) -> Result<Vec<Server>, LedgerError> {
        let live: Vec<_> = ids.iter().copied().map(names::server).collect();
        let live = self.ledger.get_all::<Server>(&live).await?;
        let missing = ids.iter().zip(&live).filter(|(_, server)| server.is_none());
        let missing: Vec<_> = missing.map(|(id, _)| deleted(*id)).collect();
        let mut archived = match missing.is_empty() {
            true => Vec::new().into_iter(),
            false => self.ledger.get_all(&missing).await?.into_iter(),
        };
        let found = live
            .into_iter()
            .filter_map(|server| server.or_else(|| archived.next()?));
        Ok(found.map(|server| server.row).collect())
    }

    /// Completes the sort indexes and removes expired history, until it is dropped. It writes nothing while idle.
    pub(crate) async fn maintain_history(&self) {
        loop {
            let round = async {
                self.remove_expired().await?;
                self.complete_sort_indexes().await
            };
            let is_done = round.await.unwrap_or_else(|error| {
                tracing::debug!(%error, "cannot maintain the server history and indexes; retrying");
                false
            });
            tokio::time::sleep(if is_done { CLEAN_UP_EVERY } else { RETRY_AFTER }).await;
        }
    }

    pub(crate) async fn remove_expired(&self) -> Result<(), LedgerError> {
        let start_ms = self.history_start_ms();
        self.remove_before(EXPIRY, start_ms).await?;
        let unused_ms = self.ledger.now_ms().saturating_sub(UNUSED_KEPT_MS);
        self.remove_before(EXPIRY_UNUSED, start_ms.max(unused_ms)).await
    }

    async fn remove_before(&self, queue: &str, end_ms: u64) -> Result<(), LedgerError> {
        let end = format!("{queue}{end_ms:016x}").into_bytes();
        for _ in 0..BATCHES_MAX {
            let (mut page, _) = self.ledger.page(queue.as_bytes(), None, BATCH).await?;
            page.retain(|(name, _)| *name < end);
            if page.is_empty() {
                break;
            }
            let mut entry = Entry::default();
            for (name, record) in &page {
                let records = stored::<Vec<String>>(record)?;
                entry.remove(name.clone(), records.unchanged());
                for name in records.row {
                    entry.remove(name.into_bytes(), Any);
                }
            }
            if self.committed(entry).await? {
                metrics::counter!("halo_compute_history_expired_total").increment(page.len() as u64);
            }
        }
        Ok(())
    }
}
