//! Rate-limits log messages about the same process, however often it connects.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long the same is not said again.
const PAUSE: Duration = Duration::from_secs(60);
/// How many processes are remembered; of one more nothing is said before another's pause is over (MEM-1).
const KEPT_MAX: usize = 16;

/// Whom something was said of, and when.
pub(super) struct LogLimiter<W>(Mutex<BTreeMap<W, Instant>>);

impl<W> Default for LogLimiter<W> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<W: Ord> LogLimiter<W> {
    /// True when it is time to say it of `who`; that counts as said.
    pub(super) fn is_due(&self, who: W) -> bool {
        let mut said = self.0.lock();
        said.retain(|_, at| at.elapsed() < PAUSE);
        let due = said.len() < KEPT_MAX && !said.contains_key(&who);
        if due {
            said.insert(who, Instant::now());
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn mem_1_the_same_is_said_once_a_minute_and_of_a_bounded_number() {
        let limiter = LogLimiter::default();
        assert!(limiter.is_due(0) && !limiter.is_due(0) && limiter.is_due(1));
        tokio::time::advance(PAUSE - Duration::from_millis(1)).await;
        assert!(!limiter.is_due(0));
        let strangers = (10..10_000).filter(|who| limiter.is_due(*who)).count();
        assert_eq!(strangers, KEPT_MAX - 2);
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(limiter.is_due(0), "a flood of others does not silence it for ever");
    }
}
