//! A server's usage: it counts from its first start to its deletion, in every state, with the size that it had then.
//!
//! Nova's reports need each server's past sizes for the whole history. Metering needs a [`Holding`] only until it is added up.

use std::ops::Range;

use ledger::{Holding, Ledger, LedgerError};
use serde::{Deserialize, Serialize};
use store::RecordCondition;

use super::{EXPIRY, HOUR_MS};
use crate::entry::Entry;
use crate::rows::{Server, Stored, names, stored};
use crate::service::Compute;

/// Past sizes that are read at once.
const PAGE: usize = 64;

/// What usage reports show of a flavor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Size {
    pub(crate) flavor: String,
    pub(crate) vcpus: u32,
    pub(crate) memory_mib: u64,
    /// Root and ephemeral disk.
    pub(crate) disk_gib: u64,
}

impl Size {
    fn of(Server { flavor, image, .. }: &Server) -> Self {
        Self {
            flavor: flavor.name.to_string(),
            vcpus: flavor.vcpus,
            memory_mib: flavor.memory_mib,
            disk_gib: image.root_gib(flavor) + flavor.ephemeral_gib,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct PastSize {
    until_ms: u64,
    size: Size,
}

/// Hours, multiplied by the amount of each resource.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hours {
    pub(crate) server: f64,
    pub(crate) vcpus: f64,
    pub(crate) memory_mib: f64,
    pub(crate) disk_gib: f64,
}

impl Hours {
    fn add(&mut self, size: &Size, period_ms: Range<u64>) {
        let hours = period_ms.end.saturating_sub(period_ms.start) as f64 / HOUR_MS as f64;
        self.server += hours;
        self.vcpus += hours * f64::from(size.vcpus);
        self.memory_mib += hours * size.memory_mib as f64;
        self.disk_gib += hours * size.disk_gib as f64;
    }
}

fn sizes(server: &Server) -> String {
    format!("size/{}/", server.id)
}

impl Entry {
    /// Keeps the old size if it changes. Returns the row to store.
    pub(crate) fn track_size(&mut self, before: &Stored<Server>, after: &Server) -> Server {
        let (size, mut after) = (Size::of(&before.row), after.clone());
        if size != Size::of(&after) {
            // The sizes stay in order even if another process's clock is ahead.
            let until_ms = after.updated_ms.max(before.row.resized_ms.unwrap_or(0));
            let name = format!("{}{until_ms:016x}/{:016x}", sizes(&after), before.version).into_bytes();
            self.put(name.clone(), RecordCondition::Any, &PastSize { until_ms, size });
            self.expire(EXPIRY, until_ms, &[name]);
            after.resized_ms = Some(until_ms);
        }
        after
    }
}

impl Server {
    pub(crate) fn holding(&self) -> Option<Holding> {
        let size = Size::of(self);
        let amounts = [
            ("vm", 1),
            ("vm.vcpu", size.vcpus.into()),
            ("vm.memory", size.memory_mib),
            ("vm.disk", size.disk_gib),
        ];
        Some(Holding::new(
            self.id,
            &self.project,
            self.launched_ms?,
            if self.is_offloaded() { &[] } else { &amounts },
        ))
    }
}

impl Compute {
    /// The records of servers and networks.
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// All servers that have started, and all floating IPs.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn holdings(&self) -> Result<Vec<Holding>, LedgerError> {
        let mut all = self.network.current().await?.holdings();
        self.ledger
            .scan(names::SERVERS, None, |_, record| {
                all.extend(stored::<Server>(record)?.row.holding());
                Ok(())
            })
            .await?;
        Ok(all)
    }

    /// A server's hours within a period, and its size at the period's end.
    pub(crate) async fn usage(&self, server: &Server, period_ms: Range<u64>) -> Result<(Hours, Size), LedgerError> {
        let end = period_ms.end.min(server.deleted_ms.unwrap_or(u64::MAX));
        let mut from = period_ms.start.max(server.launched_ms.unwrap_or(u64::MAX));
        let (mut hours, mut size) = (Hours::default(), Size::of(server));
        let prefix = sizes(server);
        let mut after = format!("{prefix}{from:016x}").into_bytes();
        let mut more = server.resized_ms.is_some_and(|resized| resized > from);
        while more {
            let page;
            (page, more) = self.ledger.page(prefix.as_bytes(), Some(&after), PAGE).await?;
            more &= !page.is_empty();
            for (name, record) in page {
                let past = stored::<PastSize>(&record)?.row;
                if past.until_ms >= end {
                    (size, more) = (past.size, false);
                    break;
                }
                hours.add(&past.size, from..past.until_ms);
                (from, after) = (past.until_ms, name);
            }
        }
        hours.add(&size, from..end);
        Ok((hours, size))
    }
}
