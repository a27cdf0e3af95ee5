//! What projects hold and have held, for usage by the hour. The entry that resizes, transfers or deletes a resource also
//! records its state until then, so no crash loses that. Metering removes the record some weeks after it has counted it.
//!
//! ```text
//! held/UNTIL/RANDOM    Holding, in the ledger's format 1    UNTIL is in milliseconds, as 16 hexadecimal digits
//! ```

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use store::RecordCondition;
use uuid::Uuid;

use crate::{Changes, Ledger, LedgerError, stored};

const PREFIX: &str = "held/";
/// An idle shard learns the time once a minute.
const CLUSTER_BEHIND_MS: u64 = 120_000;

/// One state of a resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The resource.
    pub id: Uuid,
    /// Its owner.
    pub project: String,
    /// Its size, by meter.
    pub amounts: BTreeMap<String, u64>,
    /// When the resource's first state began.
    pub created_ms: u64,
    /// When this state ended; `None` for the current one.
    pub until_ms: Option<u64>,
}

impl Holding {
    /// A resource's current state.
    pub fn new(id: Uuid, project: &str, created_ms: u64, amounts: &[(&str, u64)]) -> Self {
        Self {
            id,
            project: project.to_owned(),
            amounts: amounts
                .iter()
                .map(|(meter, amount)| ((*meter).to_owned(), *amount))
                .collect(),
            created_ms,
            until_ms: None,
        }
    }
}

impl Changes {
    /// Records the state before, unless it stays.
    pub fn track(&mut self, before: Option<Holding>, after: Option<Holding>) {
        if before != after {
            self.ended.extend(before);
        }
    }
}

impl Ledger {
    /// This process's clock, but little later than the cluster's time: one fast clock must not bill the future.
    pub async fn reached_ms(&self) -> Result<u64, LedgerError> {
        let cluster_ms = self.store.records_time_ms().await?;
        Ok(self.now_ms().min(cluster_ms.saturating_add(CLUSTER_BEHIND_MS)))
    }

    pub(crate) async fn date_holdings(&self, changes: &mut Changes) {
        if changes.ended.is_empty() {
            return;
        }
        let until_ms = self.reached_ms().await.unwrap_or_else(|_| self.now_ms());
        for mut holding in std::mem::take(&mut changes.ended) {
            holding.until_ms = Some(until_ms);
            let name = format!("{PREFIX}{until_ms:016x}/{:016x}", self.rng.u64());
            changes.put(name.into(), RecordCondition::Any, &holding);
        }
    }

    /// The states that ended at `from_ms` or later, in the order of their entries. Read the current states first.
    pub async fn past_holdings(&self, from_ms: u64) -> Result<Vec<Holding>, LedgerError> {
        let (mut all, after) = (Vec::new(), format!("{PREFIX}{from_ms:016x}"));
        self.scan(PREFIX.as_bytes(), Some(after.into()), |_, record| {
            all.push(stored::<Holding>(record)?);
            Ok(())
        })
        .await?;
        all.sort_by_key(|holding| holding.version);
        Ok(all.into_iter().map(|holding| holding.row).collect())
    }

    /// Removes the states that ended earlier.
    pub async fn forget_holdings(&self, before_ms: u64) -> Result<(), LedgerError> {
        self.remove_before(PREFIX, &format!("{before_ms:016x}")).await
    }
}
