//! Lets a leader sync an entry in parallel with its followers, so that a write waits for one sync instead of two in a row.
//!
//! openraft 0.9 replicates an entry only after the leader's append is reported as done. So `log` reports a leader's append at
//! once, and openraft may count a majority that includes the unsynced copy. Nothing acts on that commit before the sync (DUR-1):
//! ```text
//! machine   does not apply the entry, so no response, read or snapshot shows it
//! network   sends the commit to no follower; a leader whose disk hangs thus stops its heartbeats and is replaced
//! log       appends nothing more, so at most one append is unsynced
//! ```
//! A leader that crashes can lack an entry that followers have. It never reuses that entry's id, because it must be elected
//! again.

use tokio::sync::watch;

use crate::shard::StoreFailed;

/// The append of a leader that was reported before its sync. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct OwnSync(watch::Sender<State>);

#[derive(Default)]
enum State {
    #[default]
    Synced,
    /// The entries from this index on.
    Syncing(u64),
    Failed(StoreFailed),
}

impl OwnSync {
    /// Notes that the entries from `first` on are not synced.
    pub(super) fn begin(&self, first: u64) -> PendingSync {
        self.0.send_replace(State::Syncing(first));
        PendingSync {
            state: self.0.clone(),
            outcome: None,
        }
    }

    /// Waits until every reported entry up to `index` is synced.
    pub(super) async fn wait_for(&self, index: u64) -> Result<(), StoreFailed> {
        let mut state = self.0.subscribe();
        let ended = state.wait_for(|state| !matches!(state, State::Syncing(first) if *first <= index));
        match ended.await.as_deref() {
            Ok(State::Failed(failure)) => Err(failure.clone()),
            _ => Ok(()),
        }
    }

    /// Waits for the entries that are reported now, and not for later ones.
    pub(super) async fn wait(&self) -> Result<(), StoreFailed> {
        let first = match *self.0.borrow() {
            State::Syncing(first) => first,
            State::Synced | State::Failed(_) => 0,
        };
        self.wait_for(first).await
    }
}

/// Ends the waits when it is dropped: with a failure if the writer's thread died before the sync ended.
pub(super) struct PendingSync {
    state: watch::Sender<State>,
    outcome: Option<Result<(), StoreFailed>>,
}

impl PendingSync {
    pub(super) fn end(mut self, outcome: Result<(), StoreFailed>) {
        self.outcome = Some(outcome);
    }
}

impl Drop for PendingSync {
    fn drop(&mut self) {
        self.state.send_replace(match self.outcome.take() {
            Some(Ok(())) => State::Synced,
            Some(Err(failure)) => State::Failed(failure),
            None => State::Failed(StoreFailed {
                doing: "syncing",
                reason: "the writer has stopped".into(),
            }),
        });
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn dur_1_a_wait_ends_with_its_own_sync_and_fails_if_that_is_abandoned() {
        let sync = OwnSync::default();
        let first = sync.begin(5);
        assert!(sync.wait_for(4).now_or_never().is_some() && sync.wait_for(5).now_or_never().is_none());
        let mut waiting = Box::pin(sync.wait());
        assert!(futures::poll!(&mut waiting).is_pending());
        first.end(Ok(()));
        let second = sync.begin(6);
        assert!(matches!(waiting.now_or_never(), Some(Ok(()))));
        drop(second);
        assert!(matches!(sync.wait_for(6).now_or_never(), Some(Err(_))));
    }
}
