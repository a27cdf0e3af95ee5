//! Tracks a store's in-flight writes and syncs. A hung disk returns no errors, so its only symptom is that they do not complete.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// What was begun and has not ended. As many as there are threads that write.
#[derive(Default)]
pub(crate) struct UnderWay(Mutex<Begun>);

#[derive(Default)]
struct Begun {
    next: u64,
    /// By number, so the oldest comes first.
    since: BTreeMap<u64, Instant>,
}

/// One write or sync, until this is dropped.
pub(crate) struct Work<'a> {
    under_way: &'a UnderWay,
    number: u64,
}

impl UnderWay {
    /// Something begins now.
    pub(crate) fn begin(&self) -> Work<'_> {
        let mut begun = self.0.lock();
        let number = begun.next;
        begun.next += 1;
        begun.since.insert(number, Instant::now());
        Work {
            under_way: self,
            number,
        }
    }

    /// For how long the oldest has been under way; zero when nothing is.
    pub(crate) fn longest(&self) -> Duration {
        let begun = self.0.lock();
        begun.since.values().next().map_or(Duration::ZERO, Instant::elapsed)
    }
}

impl Drop for Work<'_> {
    fn drop(&mut self) {
        self.under_way.0.lock().since.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_that_does_not_end_is_seen_behind_others_that_do() {
        let (under_way, second) = (UnderWay::default(), Duration::from_secs(1));
        assert_eq!(under_way.longest(), Duration::ZERO);
        let hangs = under_way.begin();
        tokio::time::advance(second).await;
        drop(under_way.begin());
        let last = under_way.begin();
        tokio::time::advance(second).await;
        assert_eq!(under_way.longest(), 2 * second);
        drop(hangs);
        assert_eq!(under_way.longest(), second);
        drop(last);
        assert_eq!(under_way.longest(), Duration::ZERO);
    }
}
