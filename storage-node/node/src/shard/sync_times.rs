//! Tracks recent sync latency on this node and on its peers, and how far deadlines must be extended for it.
//!
//! A peer's latency is that of an append, from its first attempt to the response, so this works with peers of every release.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ids::NodeId;
use parking_lot::Mutex;

/// Syncs that typically take this long are slow: the status says so, and the node leads only if no faster one can.
pub const SLOW_SYNC: Duration = Duration::from_millis(250);
/// Shorter syncs fit into Raft's own timers, which then stay as they are.
const FAST_SYNC: Duration = Duration::from_millis(75);
/// The most that a deadline is extended.
pub(super) const ALLOWANCE_MAX: Duration = Duration::from_secs(8);
/// A write waits for the sync in progress and for its own; one more is the margin.
const SYNCS_ALLOWED: u32 = 3;
/// How many times are kept.
const KEPT: usize = 9;

/// The latest times of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct SyncTimes(VecDeque<Duration>);

impl SyncTimes {
    pub(crate) fn note(&mut self, took: Duration) {
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back(took);
    }

    /// The median; `None` before the first sync.
    pub(crate) fn typical(&self) -> Option<Duration> {
        self.quartile(2)
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.typical().is_some_and(|typical| typical >= SLOW_SYNC)
    }

    pub(crate) fn was_last_slow(&self) -> bool {
        self.0.back().is_some_and(|last| *last >= SLOW_SYNC)
    }

    pub(crate) fn is_fast(&self) -> bool {
        self.typical().is_some_and(|typical| typical < FAST_SYNC)
    }

    /// What to add to the deadline of something that waits for a sync. Zero on a fast disk, also after a single stall.
    pub(crate) fn allowance(&self) -> Duration {
        let long = self.quartile(3).filter(|long| *long >= FAST_SYNC);
        long.map_or(Duration::ZERO, |long| (long * SYNCS_ALLOWED).min(ALLOWANCE_MAX))
    }

    fn quartile(&self, quarters: usize) -> Option<Duration> {
        let mut times = [Duration::ZERO; KEPT];
        let times = &mut times[..self.0.len()];
        times.iter_mut().zip(&self.0).for_each(|(to, from)| *to = *from);
        times.sort_unstable();
        times.get(times.len() * quarters / 4).copied()
    }
}

/// The times of the peers to which this node has sent entries.
#[derive(Default)]
pub(crate) struct PeerSyncTimes(Mutex<BTreeMap<NodeId, SyncTimes>>);

impl PeerSyncTimes {
    pub(crate) fn note(&self, peer: NodeId, took: Duration) {
        self.0.lock().entry(peer).or_default().note(took);
    }

    pub(crate) fn of(&self, peer: NodeId) -> SyncTimes {
        self.0.lock().get(&peer).cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(times_ms: &[u64]) -> SyncTimes {
        let mut times = SyncTimes::default();
        times_ms.iter().for_each(|ms| times.note(Duration::from_millis(*ms)));
        times
    }

    #[test]
    fn deadlines_follow_a_slow_disk_and_not_a_single_stall() {
        let unknown = after(&[]);
        assert!(!unknown.is_slow() && !unknown.is_fast() && unknown.allowance().is_zero());
        let stalled = after(&[2, 2, 2, 2, 2, 2, 2, 2, 30_000]);
        assert!(stalled.is_fast() && stalled.allowance().is_zero());
        let slow = after(&[1000]);
        assert!(slow.is_slow() && slow.allowance() == Duration::from_secs(3));
        assert_eq!(after(&[60_000]).allowance(), ALLOWANCE_MAX);
        let recovered = after(&[1000, 1000, 1000, 1000, 1000, 1000, 1000, 1000, 2, 2, 2, 2, 2, 2, 2]);
        assert!(recovered.is_fast() && recovered.allowance().is_zero());
    }
}
