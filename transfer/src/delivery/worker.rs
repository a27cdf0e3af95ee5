//! One process's turn at one queue: it checks the endpoint, sends entries, and reports to the shard, all at once.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use store::queues::{Destination, Entry, Item, Outcome, PAGE, Queue, QueueStep, Report, Settled};
use store::{Seq, ShardId, StoreError};
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::replicas::Replicator;
use super::window::Window;
use super::{Client, Link, events};
use crate::{Error, Transfer};

const TICK: Duration = Duration::from_millis(100);
const RENEW: Duration = Duration::from_millis(1500);
const CHECK: Duration = Duration::from_secs(2);
/// How long a worker that has delivered something waits for more.
const LINGER: Duration = Duration::from_secs(2);
/// After this time, a worker makes way if other queues of its endpoint may be waiting for one.
const TURN: Duration = Duration::from_secs(10);
/// A deleted bucket's events count against no limit, so they do not wait for ever.
const DELETED_LAG_S_MAX: u64 = 24 * 60 * 60;

pub(super) struct Worker {
    pub(super) transfer: Transfer,
    pub(super) link: Arc<Link>,
    pub(super) shard: ShardId,
    pub(super) queue: Queue,
}

/// What to do with the entries.
#[derive(Clone)]
enum Handling {
    Discard,
    Notify,
    Replicate(Arc<Replicator>),
}

#[derive(Default)]
struct Turn {
    window: Window,
    settled: Vec<Settled>,
    /// The result of the last check of the endpoint.
    checked: Option<Result<Handling, String>>,
    is_ending: bool,
}

#[derive(Default)]
struct Shared {
    turn: Mutex<Turn>,
    has_entries: Notify,
    has_results: Notify,
}

impl Worker {
    pub(super) async fn run(self, _permit: OwnedSemaphorePermit) {
        let (worker, lease) = (self.transfer.ledger.rng.u64(), self.queue.state.lease);
        if self.step(QueueStep::Claim { worker, lease }).await.is_err() {
            return;
        }
        let (this, shared) = (Arc::new(self), Shared::default());
        // After an error, the lease expires and any process continues.
        tokio::select! {
            _ = this.exchange(worker, &shared) => {}
            _ = this.keep_checking(&shared) => {}
            _ = this.keep_sending(&shared) => {}
        }
    }

    async fn step(&self, step: QueueStep) -> Result<bool, StoreError> {
        self.transfer
            .store
            .step_queue(&self.transfer.context(""), self.shard, self.queue.id, step)
            .await
    }

    /// Reads entries from the shard and reports what became of them, until the turn ends.
    async fn exchange(&self, worker: u64, shared: &Shared) -> Result<(), Error> {
        let begun = Instant::now();
        let (mut from, mut renew_at, mut busy_until, mut has_work) = (Seq(0), begun, begun, true);
        loop {
            // A restore of the shard brings back earlier entries.
            let is_renewal = Instant::now() >= renew_at;
            if is_renewal {
                (from, renew_at) = (Seq(0), Instant::now() + RENEW);
            }
            let room = shared.turn.lock().window.room();
            let entries = match room >= PAGE {
                true => {
                    self.transfer
                        .store
                        .queued(&self.transfer.context(""), self.shard, self.queue.id, from, PAGE)
                        .await?
                }
                false => Vec::new(),
            };
            if let Some(last) = entries.last() {
                (from, busy_until) = (Seq(last.number.0 + 1), Instant::now() + LINGER);
            }
            let (is_behind, is_crowded) = (entries.len() == PAGE, self.link.workers.available_permits() == 0);
            let may_rest = !has_work && (is_crowded || Instant::now() >= busy_until);
            let mut report = shared
                .turn
                .lock()
                .exchange(entries, may_rest, is_crowded && begun.elapsed() > TURN);
            shared.has_entries.notify_one();
            report.worker = worker;
            report.is_last |=
                self.transfer.endpoints().await?.0.get(self.queue.destination.name()) != self.link.endpoint.as_ref();
            // Each report also continues a scan.
            let is_scanning = has_work && shared.turn.lock().window.is_drained();
            if is_renewal || is_scanning || report.is_last || !report.settled.is_empty() {
                if shared.turn.lock().checked.is_none() {
                    report.error.clone_from(&self.queue.state.error);
                }
                has_work = self.step(QueueStep::Report(report.clone())).await?;
                if report.is_last {
                    return Ok(());
                }
                report
                    .settled
                    .iter()
                    .for_each(|settled| shared.turn.lock().window.forget(settled.number));
            }
            if !is_behind && !is_scanning {
                let _ = timeout(TICK, shared.has_results.notified()).await;
            }
        }
    }

    async fn keep_checking(&self, shared: &Shared) -> Infallible {
        loop {
            let checked = self.check().await.map_err(|error| error.sentence());
            shared.turn.lock().checked = Some(checked);
            shared.has_entries.notify_one();
            sleep(CHECK).await;
        }
    }

    async fn check(&self) -> Result<Handling, Error> {
        let Queue {
            destination,
            bucket,
            state,
            ..
        } = &self.queue;
        let allowed = self
            .transfer
            .endpoints()
            .await?
            .allowed(destination, &bucket.project)
            .map(drop);
        let is_stale = state.lag_s(self.transfer.ledger.now_ms()) > DELETED_LAG_S_MAX;
        if state.is_cancelled || state.is_bucket_deleted && (is_stale || allowed.is_err()) {
            return Ok(Handling::Discard);
        }
        allowed.map_err(Error::Invalid)?;
        match destination {
            Destination::Target(_) => Ok(Handling::Notify),
            Destination::Remote { bucket, .. } => {
                Ok(Handling::Replicate(Arc::new(Replicator::check(self, bucket).await?)))
            }
        }
    }

    async fn keep_sending(self: &Arc<Self>, shared: &Shared) -> Infallible {
        let mut sending = JoinSet::new();
        loop {
            while let Some((handling, entry)) = shared.next() {
                let this = self.clone();
                sending.spawn(async move { (this.send(handling, &entry).await, entry) });
            }
            tokio::select! {
                Some(ended) = sending.join_next() => {
                    let (result, entry) = ended.expect("the task runner reports a worker's panic");
                    shared.record(entry, result);
                }
                _ = timeout(TICK, shared.has_entries.notified()) => {}
            }
        }
    }

    async fn send(&self, handling: Handling, entry: &Entry) -> Result<Outcome, Error> {
        let _permit = self.link.requests.acquire().await;
        let result = match (handling, &self.link.client, &entry.item) {
            (Handling::Discard, ..) => return Ok(Outcome::Finished),
            (Handling::Replicate(replicator), ..) => Box::pin(replicator.send(self, entry)).await,
            (Handling::Notify, Ok(Client::Target(target)), Item::Event(event)) => {
                let document = events::document(&self.queue.bucket, entry, event, &self.transfer.region);
                target.send(document).await.map(|()| Outcome::Finished)
            }
            (_, client, _) => Err(client
                .as_ref()
                .err()
                .cloned()
                .unwrap_or(Error::later("the target has changed"))),
        };
        let word = if matches!(result, Err(_) | Ok(Outcome::Failed(_))) {
            "error"
        } else {
            "ok"
        };
        metrics::counter!("halo_deliveries_total", "endpoint" => self.queue.destination.name().to_owned(), "result" => word).increment(1);
        result
    }
}

impl Shared {
    fn next(&self) -> Option<(Handling, Entry)> {
        let mut turn = self.turn.lock();
        let handling = turn.checked.clone()?.ok().filter(|_| !turn.is_ending)?;
        Some((handling, turn.window.next(Instant::now())?))
    }

    fn record(&self, entry: Entry, result: Result<Outcome, Error>) {
        let (
            mut turn,
            Entry {
                number, revision, key, ..
            },
        ) = (self.turn.lock(), entry);
        match result {
            Ok(outcome) => {
                turn.window.succeeded(key);
                turn.settled.push(Settled {
                    number,
                    revision,
                    outcome,
                });
            }
            Err(error) => turn.window.failed(key, error.sentence(), Instant::now()),
        }
        if turn.settled.len() >= PAGE {
            self.has_results.notify_one();
        }
    }
}

impl Turn {
    /// Takes new entries, and returns the next report.
    fn exchange(&mut self, entries: Vec<Entry>, may_rest: bool, must_make_way: bool) -> Report {
        entries.into_iter().for_each(|entry| self.window.add(entry));
        self.is_ending = self.checked.is_some() && (must_make_way || may_rest && self.window.is_drained());
        let (remote_timeline, error) = match &self.checked {
            Some(Ok(Handling::Replicate(replicator))) => (replicator.timeline.clone(), self.window.error()),
            Some(Err(error)) => (None, Some(error.clone())),
            _ => (None, self.window.error()),
        };
        Report {
            settled: self.settled.drain(..self.settled.len().min(PAGE)).collect(),
            is_last: self.is_ending && self.window.sending == 0 && self.settled.is_empty(),
            remote_timeline,
            error,
            ..Report::default()
        }
    }
}
