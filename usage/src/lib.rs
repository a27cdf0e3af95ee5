//! Each project's usage by the hour, prices, and monthly statements.
//!
//! Knows: what is metered, and how it is stored and priced. Must not know: HTTP, who may see a statement, or any service's rows.
//!
//! ```text
//! requests --memory, 20 s--> counters --+
//! buckets' totals ----------------------+--after each hour--> a row for each project and day --prices--> statement
//! VMs, volumes, floating IPs -----------+
//! ```
//! Every proxy does the same work, without a leader. An hour of a project is written once, and never changes.

mod calendar;
mod csv;
mod held;
mod hourly;
mod meters;
mod prices;
mod rows;
mod statement;
#[cfg(test)]
mod tests;
mod traffic;

use std::sync::Arc;
use std::time::Duration;

use clock::{Rng, WallClock};
use identity::{Directory, IdentityError};
use ledger::{Ledger, LedgerError};
use store::{RequestContext, RequestId, Store, StoreError};

pub use calendar::Month;
pub use csv::Csv;
pub use held::Service;
pub use hourly::Metering;
pub use prices::{PriceList, Prices};
pub use statement::{Hours, Statement, Statements};

/// The internal project that holds the records.
pub const PROJECT: &str = ":usage";

const DEADLINE: Duration = Duration::from_secs(10);

/// Why usage cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request is wrong.
    #[error("{0}")]
    Invalid(String),
    /// The records are not available.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A row cannot be decoded.
    #[error("a record of usage cannot be read: {0}")]
    Unreadable(ledger::UnreadableRow),
    /// The projects are not available.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

impl From<LedgerError> for Error {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Store(cause) => Self::Store(cause),
            LedgerError::Unreadable(cause) => Self::Unreadable(cause),
        }
    }
}

impl From<ledger::Contended> for Error {
    fn from(error: ledger::Contended) -> Self {
        Self::Store(error.into())
    }
}

/// A cluster's usage. Cheap to clone.
#[derive(Clone)]
pub struct Usage {
    ledger: Arc<Ledger>,
    store: Store,
    directory: Arc<Directory>,
}

impl Usage {
    /// It stores nothing before the cluster has a request, a bucket or a price.
    pub fn new(store: Store, directory: Arc<Directory>, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>) -> Self {
        let ledger = Arc::new(Ledger::new(store.clone(), clock, rng, (PROJECT, "usage")).created_by_commit());
        Self {
            ledger,
            store,
            directory,
        }
    }

    fn context(&self, project: &str) -> RequestContext {
        let request = RequestId::new(self.ledger.now_ms(), self.ledger.rng.u128());
        RequestContext::new(request, project.to_owned(), DEADLINE)
    }
}
