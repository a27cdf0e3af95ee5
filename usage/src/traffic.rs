//! Moves a process's counts of requests into the metadata, in numbered batches that are added exactly once.

use std::collections::BTreeMap;
use std::time::Duration;

use http_server::TrafficMeter;
use ledger::{Changes, LedgerError, retry, won};
use store::StoreError;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::calendar::Hour;
use crate::{Error, Usage, meters, rows};

/// What a crash can lose. It divides an hour.
const STORE_EVERY_MS: u64 = 20_000;
const SHUTDOWN_MAX: Duration = Duration::from_secs(2);
const BATCH_MAX: usize = 1000;
/// With more hours of projects waiting, counts stay in the meters and go to a later hour (MEM-1).
const WAITING_MAX: usize = 100_000;

pub(crate) struct Recorder {
    usage: Usage,
    meters: Vec<TrafficMeter>,
    run: Uuid,
    /// When the meters were last read.
    hour: Hour,
    waiting: BTreeMap<(Hour, String), [u64; 2]>,
    /// It may have been stored, so it does not change until that is known.
    batch: Vec<(Hour, String, [u64; 2])>,
    number: u64,
}

impl Recorder {
    pub(crate) fn new(usage: Usage, meters: Vec<TrafficMeter>) -> Self {
        Self {
            run: usage.ledger.new_id(),
            hour: Hour::at(usage.ledger.now_ms()),
            usage,
            meters,
            waiting: BTreeMap::new(),
            batch: Vec::new(),
            number: 0,
        }
    }

    pub(crate) async fn store(&mut self) -> Result<(), Error> {
        let hour = std::mem::replace(&mut self.hour, Hour::at(self.usage.ledger.now_ms()));
        if self.waiting.len() < WAITING_MAX {
            for (project, counts) in self.meters.iter().flat_map(TrafficMeter::take) {
                let sum = self.waiting.entry((hour, project)).or_default();
                *sum = [sum[0] + counts[0], sum[1] + counts[1]];
            }
        }
        self.store_batch().await?;
        if self.waiting.is_empty() {
            return Ok(());
        }
        match self.usage.progress().await {
            Err(Error::Store(StoreError::NotUpgraded)) => {
                self.waiting.retain(|(hour, _), _| *hour == self.hour);
                return Ok(());
            }
            started => started?,
        };
        let now = Hour::at(self.usage.ledger.reached_ms().await?);
        while !self.waiting.is_empty() {
            let first = std::iter::from_fn(|| self.waiting.pop_first()).take(BATCH_MAX);
            self.batch = first
                .map(|((hour, project), counts)| (hour.min(now), project, counts))
                .collect();
            self.number += 1;
            self.store_batch().await?;
        }
        Ok(())
    }

    async fn store_batch(&mut self) -> Result<(), LedgerError> {
        let Some((hour, ..)) = self.batch.last() else {
            return Ok(());
        };
        let (ledger, name) = (
            &self.usage.ledger,
            format!("{}{}/run/{}", rows::MONTHS, hour.month(), self.run),
        );
        retry(|| async {
            let last = ledger.get::<u64>(name.as_bytes()).await?.unwrap_or_default();
            if last.row == self.number {
                return Ok(Some(()));
            }
            let mut changes = Changes::default();
            changes.put(name.clone().into(), last.unchanged(), &self.number);
            for (hour, project, counts) in &self.batch {
                for (meter, count) in meters::TRAFFIC.into_iter().zip(counts) {
                    changes.count(rows::counter(*hour, meter, project), count.cast_signed(), None);
                }
            }
            won(ledger.commit(changes).await).map(|is_stored| is_stored.then_some(()))
        })
        .await?;
        self.batch.clear();
        Ok(())
    }
}

impl Usage {
    /// Stores what the meters count, and the rest once `ending` is cancelled.
    pub async fn record_traffic(self, meters: Vec<TrafficMeter>, ending: CancellationToken) {
        let mut recorder = Recorder::new(self.clone(), meters);
        let rounds = async {
            loop {
                sleep(Duration::from_millis(
                    STORE_EVERY_MS - self.ledger.now_ms() % STORE_EVERY_MS,
                ))
                .await;
                if let Err(error) = recorder.store().await {
                    tracing::debug!(%error, "cannot store the counts of requests; retrying");
                }
            }
        };
        ending.run_until_cancelled(rounds).await;
        if !matches!(timeout(SHUTDOWN_MAX, recorder.store()).await, Ok(Ok(()))) {
            tracing::info!("the last requests may be missing from the projects' usage: the metadata did not respond");
        }
    }
}
