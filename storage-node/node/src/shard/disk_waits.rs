//! Tracks when a replica's log is waiting for the disk. openraft does nothing else meanwhile: it sends no heartbeats and reads no
//! messages, but its election timer keeps running.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::sync_times::ALLOWANCE_MAX;

/// A shorter wait does not affect an election timer.
const LONG_WAIT: Duration = Duration::from_millis(150);

/// The waits of one log. Clones share them.
#[derive(Clone, Default)]
pub(super) struct DiskWaits(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    pending: usize,
    /// When the first pending wait began, or another one last ended.
    progress: Option<Instant>,
    /// The end of the last long wait plus twice its length: a peer with the same disk may need two syncs to send its next message.
    slow_until: Option<Instant>,
}

/// One wait, until this is dropped.
pub(super) struct DiskWait {
    waits: DiskWaits,
    begun: Instant,
}

impl DiskWaits {
    pub(super) fn begin(&self) -> DiskWait {
        let (begun, mut state) = (Instant::now(), self.0.lock());
        state.pending += 1;
        state.progress.get_or_insert(begun);
        DiskWait {
            waits: self.clone(),
            begun,
        }
    }

    /// For how long the log has waited without progress; `None` when it does not wait.
    pub(super) fn waiting(&self) -> Option<Duration> {
        self.0.lock().progress.map(|since| since.elapsed())
    }

    /// Whether the disk may be the reason that this replica has heard from no leader for `timeout`.
    pub(super) fn explain_silence(&self, timeout: Duration) -> bool {
        let state = self.0.lock();
        state.progress.is_some_and(|since| since.elapsed() >= LONG_WAIT)
            || state.slow_until.is_some_and(|until| Instant::now() < until + timeout)
    }
}

impl Drop for DiskWait {
    fn drop(&mut self) {
        let (now, mut state) = (Instant::now(), self.waits.0.lock());
        state.pending -= 1;
        state.progress = (state.pending > 0).then_some(now);
        let took = now.saturating_duration_since(self.begun);
        if took >= LONG_WAIT {
            state.slow_until = state.slow_until.max(Some(now + (took * 2).min(ALLOWANCE_MAX)));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_long_wait_delays_an_election_and_only_for_a_while() {
        let (waits, second) = (DiskWaits::default(), Duration::from_secs(1));
        let short = waits.begin();
        advance(LONG_WAIT / 2).await;
        assert!(waits.waiting() == Some(LONG_WAIT / 2) && !waits.explain_silence(second));
        drop(short);
        assert!(waits.waiting().is_none() && !waits.explain_silence(second));
        let long = waits.begin();
        advance(second).await;
        assert!(waits.explain_silence(second));
        drop(long);
        advance(3 * second - LONG_WAIT).await;
        assert!(waits.explain_silence(second));
        advance(LONG_WAIT).await;
        assert!(!waits.explain_silence(second));
    }
}
