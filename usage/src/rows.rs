//! The records. Rows are in the ledger's format 1.
//!
//! ```text
//! progress                          Progress
//! prices                            a list of PriceList, by date
//! traffic/HOUR/METER/PROJECT        a counter, until its hour is written    HOUR has 8 decimal digits
//! month/YYYY-MM/day/PROJECT/DD      Day
//! month/YYYY-MM/run/ID              the number of the last batch that a process has added to the counters
//! ```

use std::collections::BTreeMap;

use ledger::{Changes, Stored, retry, won};
use serde::{Deserialize, Serialize};
use store::{RecordCondition, ShardId};

use crate::calendar::{Hour, Month};
use crate::{Error, Usage};

pub(crate) const PROGRESS: &[u8] = b"progress";
pub(crate) const PRICES: &[u8] = b"prices";
pub(crate) const TRAFFIC: &str = "traffic/";
pub(crate) const MONTHS: &str = "month/";

/// Counts by meter.
pub(crate) type Counts = BTreeMap<String, u64>;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// Earlier hours were not metered, or have expired.
    pub(crate) first: Hour,
    /// Earlier hours are complete, and earlier months are closed.
    pub(crate) next: Hour,
    /// When the operator last confirmed the clocks.
    pub(crate) accepted: Hour,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Day {
    pub(crate) project: String,
    /// Empty if the project no longer existed.
    pub(crate) name: String,
    /// The last hour that was written.
    pub(crate) last: Hour,
    pub(crate) counts: BTreeMap<String, [u64; 24]>,
}

pub(crate) fn days(month: Month, project: Option<&str>) -> String {
    let project = project.map(|id| format!("{id}/")).unwrap_or_default();
    format!("{MONTHS}{month}/day/{project}")
}

pub(crate) fn day(hour: Hour, project: &str) -> Vec<u8> {
    format!("{}{:02}", days(hour.month(), Some(project)), hour.date().day()).into()
}

pub(crate) fn counter(hour: Hour, meter: &str, project: &str) -> Vec<u8> {
    format!("{TRAFFIC}{:08}/{meter}/{project}", hour.0).into()
}

pub(crate) fn parse_counter(name: &[u8]) -> Option<(Hour, &str, &str)> {
    let mut parts = str::from_utf8(name).ok()?.strip_prefix(TRAFFIC)?.splitn(3, '/');
    Some((Hour(parts.next()?.parse().ok()?), parts.next()?, parts.next()?))
}

impl Usage {
    /// Starts metering if it has not started. Processes of earlier releases count nothing, so an upgrade must be finished.
    pub(crate) async fn progress(&self) -> Result<Stored<Progress>, Error> {
        retry(|| async {
            let found = self.ledger.get(PROGRESS).await?;
            if found.is_none() {
                self.store.check_transfers(&self.context(""), ShardId::SYSTEM).await?;
                let (first, mut changes) = (
                    Hour::at(self.directory.records().common_ms().await?),
                    Changes::default(),
                );
                changes.put(
                    PROGRESS.into(),
                    RecordCondition::Absent,
                    &Progress {
                        first,
                        next: first,
                        accepted: first,
                    },
                );
                won(self.ledger.commit(changes).await)?;
            }
            Ok(found)
        })
        .await
    }
}
