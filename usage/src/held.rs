//! For how long projects had their VMs, volumes and floating IPs.

use std::collections::BTreeMap;
use std::ops::Range;

use async_trait::async_trait;
use ledger::{Holding, Ledger, LedgerError};

use crate::rows::Counts;

/// A service whose resources are metered.
#[async_trait]
pub trait Service: Send + Sync {
    /// Where it records their earlier states.
    fn ledger(&self) -> &Ledger;

    /// Their current states.
    async fn holdings(&self) -> Result<Vec<Holding>, LedgerError>;
}

/// All states since `from_ms`, each resource's in order. A change between the two reads leaves its earlier state in the second.
pub(crate) async fn since(service: &dyn Service, from_ms: u64) -> Result<Vec<Holding>, LedgerError> {
    if !service.ledger().exists().await? {
        return Ok(Vec::new());
    }
    let current = service.holdings().await?;
    let mut all = service.ledger().past_holdings(from_ms).await?;
    all.extend(current);
    all.sort_by_key(|holding| holding.id);
    Ok(all)
}

/// Adds size times milliseconds. A state begins where the one before it ended, whatever the clocks said.
pub(crate) fn add(projects: &mut BTreeMap<String, Counts>, all: &[Holding], span_ms: Range<u64>) {
    for states in all.chunk_by(|a, b| a.id == b.id) {
        let mut from_ms = span_ms.start;
        for state in states {
            from_ms = from_ms.max(state.created_ms);
            let ms = state
                .until_ms
                .unwrap_or(u64::MAX)
                .min(span_ms.end)
                .saturating_sub(from_ms);
            from_ms += ms;
            for (meter, amount) in &state.amounts {
                add_count(projects, &state.project, meter, amount.saturating_mul(ms));
            }
        }
    }
}

pub(crate) fn add_count(projects: &mut BTreeMap<String, Counts>, project: &str, meter: &str, count: u64) {
    if count > 0 {
        let sum = projects
            .entry(project.to_owned())
            .or_default()
            .entry(meter.to_owned())
            .or_default();
        *sum = sum.saturating_add(count);
    }
}
