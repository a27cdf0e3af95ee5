//! The single background task that removes expired data: by lifecycle rules, by `X-Delete-At`, and by `unfinished_upload_days`.
//!
//! Every proxy runs it. It only proposes deletions, which the shards decide, so several can run at once and any can crash. It
//! also moves objects between storage classes, in parallel with the deletions, so that a large object does not delay them.

use std::sync::Arc;
use std::time::Duration;

use clock::{Rng, WallClock};
use futures::future::BoxFuture;
use store::{DAY_MS, RequestContext, RequestId, ShardId, Store, StoreError};
use tokio::sync::watch::Sender;
use tokio::time::Instant;

use super::expiry;

/// The pause between two rounds, and the time that lifecycle passes get in one.
pub(crate) const ROUND: Duration = Duration::from_secs(30);
/// A test's short day still has this many rounds.
const ROUNDS_PER_DAY_MIN: u32 = 20;
/// Finding old uploads reads the totals of all buckets, so it is done less often.
const UPLOADS_EVERY: Duration = Duration::from_secs(3600);
/// How long one request to a shard may take.
pub(crate) const DEADLINE: Duration = Duration::from_secs(20);

/// The task's dependencies and settings.
#[derive(Clone)]
pub struct Expirer {
    /// The cluster.
    pub store: Store,
    /// This process's clock.
    pub clock: Arc<dyn WallClock>,
    /// The source of request ids.
    pub rng: Arc<dyn Rng>,
    /// The age at which unfinished uploads expire in all buckets.
    pub unfinished_upload_days: Option<u32>,
}

impl Expirer {
    pub(super) fn context(&self, project: &str) -> RequestContext {
        let id = RequestId::new(self.clock.now_ms(), self.rng.u128());
        RequestContext::new(id, project.to_owned(), DEADLINE)
    }

    /// Runs until it is dropped.
    pub fn run(self) -> BoxFuture<'static, ()> {
        let day_ms = self.store.options().lifecycle_day_ms;
        if day_ms != DAY_MS {
            tracing::warn!(
                day_ms,
                "lifecycle rules use a shortened day; remove proxy.lifecycle_day_s unless this is a test"
            );
        }
        let pause = ROUND.min(Duration::from_millis(day_ms) / ROUNDS_PER_DAY_MIN);
        Box::pin(async move {
            let (backlogs, mut queued) = tokio::sync::watch::channel(Vec::new());
            let expiring = async {
                let mut uploads_at = Instant::now();
                loop {
                    tokio::time::sleep(pause).await;
                    while self.round(&mut uploads_at, &backlogs).await {}
                }
            };
            let moving = async {
                while queued.changed().await.is_ok() {
                    let shards = queued.borrow_and_update().clone();
                    if self.move_objects(shards).await {
                        queued.mark_changed();
                    }
                }
            };
            futures::future::join(expiring, moving).await;
        })
    }

    /// Moves some objects of each shard. Returns whether more are waiting.
    async fn move_objects(&self, shards: Vec<ShardId>) -> bool {
        let mut more = false;
        for shard in shards {
            match self.store.move_queued(&self.context(""), shard).await {
                Ok(has_more) => more |= has_more,
                Err(error) => tracing::warn!(%error, %shard, "could not move objects to their storage classes"),
            }
        }
        more
    }

    /// Does the work that is due. Returns whether lifecycle passes are unfinished.
    async fn round(&self, uploads_at: &mut Instant, backlogs: &Sender<Vec<ShardId>>) -> bool {
        let cx = self.context("");
        let backlog = self.store.lifecycle_backlog(&cx).await;
        let waiting_ms = backlog.due.iter().map(|due| due.waiting_ms).max();
        metrics::gauge!("halo_lifecycle_buckets_due").set(backlog.due.len() as f64);
        metrics::gauge!("halo_lifecycle_waiting_seconds").set(Duration::from_millis(waiting_ms.unwrap_or(0)));
        metrics::gauge!("halo_lifecycle_stopped").set(u8::from(backlog.stopped_at_ms.is_some()));
        metrics::gauge!("halo_lifecycle_moves_queued").set(backlog.moves.values().sum::<u64>() as f64);
        backlogs.send_replace(backlog.moves.into_keys().collect());
        if backlog.stopped_at_ms.is_some() {
            return false;
        }
        log("expired objects", self.sweep_delete_at().await);
        if let Some(days) = self.unfinished_upload_days.filter(|_| Instant::now() >= *uploads_at) {
            *uploads_at = Instant::now() + UPLOADS_EVERY;
            let age = Duration::from_millis(u64::from(days) * DAY_MS);
            log("unfinished uploads", self.store.end_old_uploads(&cx, age).await);
        }
        self.store.run_lifecycle(&cx, backlog.due, ROUND).await
    }

    /// Removes the objects whose `X-Delete-At` has passed, and returns their number.
    ///
    /// # Errors
    /// When a shard is not available; the next round finds the rest.
    pub async fn sweep_delete_at(&self) -> Result<usize, StoreError> {
        expiry::sweep(self).await
    }
}

fn log(what: &str, removed: Result<usize, StoreError>) {
    match removed {
        Ok(0) => {}
        Ok(count) => tracing::info!(count, "{what} were removed"),
        Err(error) => tracing::warn!(%error, "could not remove all {what}"),
    }
}
