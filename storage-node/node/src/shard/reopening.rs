//! Closes a store whose disk was full, and reopens it once there is space, without a process restart. It also reopens a store
//! that failed to open at startup because of its disk, and one in whose folder another disk has since been mounted.
//!
//! DUR-4   A write is never retried in place: after a write runs out of space, only the startup checks can validate the store.
//! Any other failure is permanent until an operator has inspected the disk and restarted the process.
//!
//! Knows: when to close and open the store. Must not know: how (`shards`, `opening`).

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

use clock::threads;
use ids::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::opening::OpenError;
use super::options::Damage;
use super::room::is_spent;
use super::shards::{Inner, Life, Shards};
use crate::shard::StoreFailed;

/// What is said until it is known what lies there.
const COVERED: &str = "the metadata store's folder is now on a different disk: a disk was mounted or unmounted after \
     the store was opened";
/// The pause between two looks.
const LOOK: Duration = Duration::from_secs(1);
/// The pause after the first attempt to open a store; it doubles with each that comes soon after the one before.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause. A store that was open for longer than this begins with the shortest again.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// What the reopening of a node's store needs to know beside the store.
#[derive(Default)]
pub(super) struct Reopening {
    stopped: CancellationToken,
    founders: Mutex<Option<BTreeSet<NodeId>>>,
}

impl Reopening {
    /// The node is stopping: nothing is opened any more.
    pub(super) fn stop(&self) {
        self.stopped.cancel();
    }

    /// Keeps what a start of this node has its shards initialized with.
    pub(super) fn bootstraps(&self, founders: &BTreeSet<NodeId>) {
        *self.founders.lock() = Some(founders.clone());
    }
}

/// When the store may be opened again.
#[derive(Debug)]
struct Pace {
    next: Instant,
    pause: Duration,
}

impl Pace {
    fn begin(now: Instant) -> Self {
        Self {
            next: now,
            pause: PAUSE_MIN,
        }
    }

    /// True when it may be tried now; the time after the next attempt is set then.
    fn may_try(&mut self, now: Instant) -> bool {
        if now < self.next {
            return false;
        }
        if now > self.next + PAUSE_MAX {
            self.pause = PAUSE_MIN;
        }
        self.next = now + self.pause;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        true
    }
}

/// Looks after the store as long as somebody uses the shards.
pub(super) async fn look_after(inner: Weak<Inner>) {
    let mut pace = Pace::begin(Instant::now());
    loop {
        tokio::time::sleep(LOOK).await;
        let Some(inner) = inner.upgrade() else { return };
        let shards = Shards { inner };
        if shards.inner.reopening.stopped.is_cancelled() {
            return;
        }
        let covered = shards.has_lost_its_folder().await;
        if !shards.is_closed_for_its_disk(covered).await || !shards.has_room().await || !pace.may_try(Instant::now()) {
            continue;
        }
        match shards.open_again().await {
            Ok(()) => tracing::info!("the metadata store is open again"),
            Err(error) => tracing::warn!(%error, "the metadata store does not open yet"),
        }
    }
}

impl Shards {
    /// Closes a store that has found no room, or is `covered` by another disk. True when it is closed.
    async fn is_closed_for_its_disk(&self, covered: bool) -> bool {
        let _turn = self.inner.renewing.lock().await;
        match self.life() {
            Life::Full(_) => true,
            Life::Quarantined(_) => false,
            Life::Running(running) => {
                let full = running.node.writer.failed().filter(StoreFailed::lacks_room);
                let why = full.map(|failure| failure.to_string());
                let Some(why) = why.or_else(|| covered.then(|| COVERED.to_owned())) else {
                    return false;
                };
                tracing::error!(why, "this node's shards are closed");
                self.set_life(Life::Full(why));
                running.end().await;
                true
            }
        }
    }

    /// Whether an attempt is worth it: a start writes to the disk what the log has and the tables lack.
    async fn has_room(&self) -> bool {
        let options = self.inner.options.clone();
        !threads::blocking(move || is_spent(&options)).await.unwrap_or(false)
    }

    async fn open_again(&self) -> Result<(), OpenError> {
        let _turn = self.inner.renewing.lock().await;
        if !matches!(self.life(), Life::Full(_)) {
            return Ok(());
        }
        let reopening = &self.inner.reopening;
        // Where somebody still holds it, opening says so.
        self.is_closed().await;
        let life = self.live(self.options(Damage::Quarantine)).await?;
        self.serve(life).await;
        if reopening.stopped.is_cancelled() {
            // That stop may have seen the store closed.
            self.stop().await;
            return Ok(());
        }
        let founders = reopening.founders.lock().clone();
        if let Some(founders) = founders
            && let Err(fault) = self.bootstrap(&founders).await
        {
            tracing::warn!(%fault, "the shards were not initialized");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_store_that_is_full_again_and_again_is_opened_ever_more_seldom() {
        let start = Instant::now();
        let mut pace = Pace::begin(start);
        let mut attempts = Vec::new();
        for second in 0..300 {
            if pace.may_try(start + Duration::from_secs(second)) {
                attempts.push(second);
            }
        }
        assert_eq!(attempts, [0, 1, 3, 7, 15, 31, 63, 123, 183, 243]);
        assert!(pace.may_try(start + Duration::from_secs(1000)));
        assert!(pace.may_try(start + Duration::from_secs(1001)), "it was open for long");
    }
}
