//! Connects metering to the APIs and services whose use it counts.

use std::num::NonZeroU32;
use std::sync::Arc;

use async_trait::async_trait;
use compute::Compute;
use ledger::{Holding, Ledger, LedgerError};
use usage::{Metering, Service, Usage};
use volume::Volumes;

use super::console::Handlers;
use super::services::Foundation;
use super::{ClockAndRng, Edges, supervise_with};

enum Resources {
    Compute(Arc<Compute>),
    Volumes(Arc<Volumes>),
}

#[async_trait]
impl Service for Resources {
    fn ledger(&self) -> &Ledger {
        match self {
            Self::Compute(compute) => compute.ledger(),
            Self::Volumes(volumes) => volumes.ledger(),
        }
    }

    async fn holdings(&self) -> Result<Vec<Holding>, LedgerError> {
        match self {
            Self::Compute(compute) => compute.holdings().await,
            Self::Volumes(volumes) => volumes.holdings().await,
        }
    }
}

impl Foundation<'_> {
    /// The tasks of a proxy. End them after its listeners, so that the last requests are stored.
    pub(super) fn meter(&self, handlers: &Handlers, compute: &Arc<Compute>, volumes: &Arc<Volumes>) -> Edges {
        let mut tasks = Edges::none();
        let (Some((s3, swift)), Some(proxy)) = (&handlers.storage, &self.config.proxy) else {
            return tasks;
        };
        let ClockAndRng { clock, rng } = self.clock_and_rng.clone();
        let usage = Usage::new(self.store.clone(), self.identity.directory(), clock, rng);
        let with = (usage.clone(), vec![s3.meter(), swift.meter()], tasks.ending.clone());
        tasks
            .servers
            .spawn(supervise_with("request counts", with, |(usage, meters, ending)| {
                usage.record_traffic(meters, ending)
            }));
        let days = proxy
            .history_days
            .or_else(|| self.config.compute.as_ref()?.options.history_days);
        let metering = Metering {
            usage,
            services: vec![
                Arc::new(Resources::Compute(compute.clone())),
                Arc::new(Resources::Volumes(volumes.clone())),
            ],
            restored: (node::shard::RESTORED_TABLE, node::shard::RESTORED_KEY),
            history_days: days.map_or(compute::HISTORY_DAYS, NonZeroU32::get),
        };
        tasks.keep_on("metering", metering, Metering::run);
        tasks
    }
}
