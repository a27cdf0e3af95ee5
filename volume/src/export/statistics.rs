//! Statistics of connected volumes. Servers publish them as records, so that any process can list them all.
//!
//! ```text
//! export/PART/URL    a row: { written_ms, volumes: [(volume, epoch, Statistics)] }
//! ```
//! A server without connections writes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use ledger::{Changes, LedgerError, stored, stored_rows, won};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::RecordCondition;
use uuid::Uuid;

use super::Exports;
use crate::Volumes;

const PREFIX: &str = "export/";
const PUBLISH_INTERVAL: Duration = Duration::from_secs(5);
const EXPIRE_MS: u64 = 30_000;
/// Keeps a record below its size limit.
const VOLUMES_PER_REPORT: usize = 128;
const REPORTS_MAX: usize = 512;

/// A volume's traffic since its current connection was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statistics {
    /// The URL of the volume server.
    pub server: String,
    /// The host that is connected.
    pub host: String,
    /// Completed reads.
    pub reads: Requests,
    /// Completed writes. Trimming and zeroing count as writes of no bytes.
    pub writes: Requests,
    /// Why requests are being retried.
    pub waiting: Option<String>,
    /// Whether a recent request needed data that is lost.
    #[serde(default)]
    pub damaged: bool,
}

/// Totals of one kind of request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requests {
    /// Their number.
    pub count: u64,
    /// Their data.
    pub bytes: u64,
    /// The sum of their latencies.
    pub micros: u64,
}

impl Requests {
    pub(super) fn add(&mut self, bytes: u64, took: Duration) {
        self.count += 1;
        self.bytes += bytes;
        self.micros += took.as_micros() as u64;
    }
}

#[derive(Serialize, Deserialize)]
struct Report {
    written_ms: u64,
    volumes: Vec<(Uuid, u64, Statistics)>,
}

impl Report {
    fn is_current(&self, now_ms: u64) -> bool {
        self.written_ms.abs_diff(now_ms) < EXPIRE_MS
    }
}

impl Volumes {
    /// The connected volumes of all servers, as of a few seconds ago.
    pub async fn statistics(&self) -> Result<BTreeMap<Uuid, Statistics>, Refusal> {
        if !self.is_used().await? {
            return Ok(BTreeMap::new());
        }
        let records = self.ledger.all(PREFIX.as_bytes(), REPORTS_MAX).await?;
        let mut reports = stored_rows::<Report>(&records).map_err(LedgerError::from)?;
        reports.retain(|report| report.row.is_current(self.ledger.now_ms()));
        let mut volumes: Vec<_> = reports.into_iter().flat_map(|report| report.row.volumes).collect();
        // After a failover two servers report the volume, and the later connection wins.
        volumes.sort_by_key(|(_, epoch, _)| *epoch);
        let mut latest = BTreeMap::new();
        latest.extend(volumes.into_iter().map(|(id, _, statistics)| (id, statistics)));
        Ok(latest)
    }
}

impl Exports {
    /// Refreshes limits and publishes statistics until the future is dropped.
    pub fn run(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut parts = 0;
            loop {
                tokio::time::sleep(PUBLISH_INTERVAL).await;
                if let Err(error) = self.refresh_limits().await {
                    tracing::debug!(%error, "cannot refresh the limits of volumes");
                }
                match self.publish(parts).await {
                    Ok(published) => parts = published,
                    Err(error) => tracing::debug!(%error, "cannot publish the statistics of volumes"),
                }
            }
        })
    }

    /// Returns the number of records that this server now has.
    pub(super) async fn publish(&self, parts_before: usize) -> Result<usize, LedgerError> {
        let ledger = &self.volumes.ledger;
        let volumes = Vec::from_iter(self.connections.lock().all().map(|connection| {
            let statistics = Statistics {
                server: self.url.clone(),
                host: connection.ticket.host.clone(),
                damaged: connection.found_damage(),
                ..connection.statistics.lock().clone()
            };
            (connection.ticket.volume, connection.epoch, statistics)
        }));
        let mut chunks = volumes.chunks(VOLUMES_PER_REPORT);
        let (parts, written_ms) = (chunks.len(), ledger.now_ms());
        for part in 0..parts.max(parts_before) {
            let name = format!("{PREFIX}{part}/{}", self.url).into_bytes();
            let mut changes = Changes::default();
            match chunks.next().map(Vec::from) {
                Some(volumes) => changes.put(name, RecordCondition::Any, &Report { written_ms, volumes }),
                None => changes.remove(name, RecordCondition::Any),
            }
            won(ledger.commit(changes).await)?;
        }
        if parts != parts_before {
            self.remove_expired().await?;
        }
        Ok(parts)
    }

    /// Removes the records of servers that stopped while they had connections.
    async fn remove_expired(&self) -> Result<(), LedgerError> {
        let ledger = &self.volumes.ledger;
        for (name, record) in ledger.all(PREFIX.as_bytes(), REPORTS_MAX).await? {
            let report = stored::<Report>(&record)?;
            if !report.row.is_current(ledger.now_ms()) {
                let mut changes = Changes::default();
                changes.remove(name, report.unchanged());
                won(ledger.commit(changes).await)?;
            }
        }
        Ok(())
    }
}
