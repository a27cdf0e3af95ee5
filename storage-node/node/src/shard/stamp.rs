//! Shard time: the timestamp that a leader puts on its entries.
//!
//! Shard time determines how long a response is remembered, when deleted data is reclaimed and what date an object has, and it
//! never goes backwards. So it depends on no single wall clock. It advances with the monotonic clock from its last value, and the
//! voters' wall clocks together determine its target.
//!
//! | Most voters' clocks are | Possible cause | Shard time |
//! |---|---|---|
//! | ahead of it | an outage, a suspend, corrected clocks | jumps forward: several computers rarely share one error |
//! | behind it | wrong clocks have pushed it ahead | runs at half speed until they agree |
//! | neither | one or two clocks are wrong or unknown | advances with the monotonic clock |
//!
//! A sole voter has no other clock to compare with. After a start, an outage is the likely cause of a gap of any length, so its
//! clock is trusted at once. While the process runs, its monotonic clock contradicts a forward jump. The jump is accepted once it
//! has lasted for [`BELIEVED_AFTER`], so a jump that is fixed sooner does no harm.
//!
//! Knows: clocks. Must not know: entries, elections.

use std::sync::Arc;
use std::time::Duration;

use clock::milliseconds;
use ids::NodeId;
use metadata::clock_guard::PACE_WHEN_AHEAD;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::types::Raft;
use crate::shard::node_parts::Node;

/// A clock that is further than this from what most voters' clocks show is off, in milliseconds.
pub const CLOCK_SKEW_MAX_MS: u64 = 2_000;
const CLOCK_SKEW_MAX: Duration = Duration::from_millis(CLOCK_SKEW_MAX_MS);
/// How long the clock of an only voter must show a time that the steady clock does not explain.
const BELIEVED_AFTER: Duration = Duration::from_secs(60);

/// What the clocks of a shard's voters show, as time since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Clocks {
    voters: usize,
    /// Of those voters whose clocks are known, in order.
    shown: Vec<Duration>,
}

impl Clocks {
    pub(crate) fn new(voters: usize, mut shown: Vec<Duration>) -> Self {
        shown.sort_unstable();
        Self { voters, shown }
    }

    /// The latest time that most voters' clocks have reached, and the earliest that most have not passed: both are the
    /// median when the clocks of an odd number of voters are known. `None` while those of a majority are not.
    fn agreed(&self) -> Option<(Duration, Duration)> {
        let most = self.voters / 2 + 1;
        let reached = self.shown.get(self.shown.len().checked_sub(most)?)?;
        Some((*reached, *self.shown.get(most - 1)?))
    }

    /// True when most voters' clocks show another time than `clock`.
    pub(crate) fn contradict(&self, clock: Duration) -> bool {
        let differs = |(reached, unpassed): (Duration, Duration)| {
            clock + CLOCK_SKEW_MAX < reached || clock > unpassed + CLOCK_SKEW_MAX
        };
        self.agreed().is_some_and(differs)
    }
}

/// Shard time after `since` of the steady clock, when it stood at `last`. `step_held` is how long the clocks have shown a
/// time that the steady clock does not explain. Plain function.
fn next(last: Duration, since: Duration, clocks: &Clocks, step_held: Duration) -> Duration {
    let steady = last + since;
    let Some((reached, unpassed)) = clocks.agreed() else {
        return steady;
    };
    if steady > unpassed {
        return unpassed.max(last + since / PACE_WHEN_AHEAD);
    }
    let believed = clocks.voters > 1 || reached <= steady + CLOCK_SKEW_MAX || step_held >= BELIEVED_AFTER;
    if believed { steady.max(reached) } else { steady }
}

/// Where a replica knows its shard's time to stand.
#[derive(Clone, Copy, Debug)]
struct KnownTime {
    /// Shard time at `at`; zero in a shard that has no entry yet.
    time: Duration,
    at: Instant,
    /// What the shard's rows said last.
    rows: Duration,
    /// Since when the clocks have shown a later time than the steady clock explains.
    step_since: Option<Instant>,
    /// This process has stamped an entry, so its steady clock covers all that passed since the last one.
    stamped: bool,
}

impl KnownTime {
    fn found(rows: Duration, now: Instant) -> Self {
        Self {
            time: rows,
            at: now,
            rows,
            step_since: None,
            stamped: false,
        }
    }

    /// Goes on to `now`, as a leader does.
    fn go_on(&mut self, clocks: &Clocks, own: Duration, now: Instant) -> Duration {
        let since = now.saturating_duration_since(self.at);
        let explained = self.time + since + CLOCK_SKEW_MAX;
        let steps = clocks.agreed().is_some_and(|(reached, _)| reached > explained);
        self.step_since = steps.then(|| self.step_since.unwrap_or(now));
        let held = match self.step_since {
            Some(begun) if self.stamped => now.saturating_duration_since(begun),
            _ => Duration::MAX,
        };
        self.time = match clocks.agreed() {
            None if self.time.is_zero() => own,
            _ => next(self.time, since, clocks, held),
        };
        self.at = now;
        self.time
    }

    /// Takes what the shard's rows say. A follower learns its leader's stamps so; a leader is ahead of its rows, unless
    /// the log held more than they did when it began to lead.
    fn learn(&mut self, rows: Duration, leads: bool, now: Instant) {
        let moved = rows != self.rows;
        self.rows = rows;
        if (moved && !leads) || rows > self.time + now.saturating_duration_since(self.at) {
            (self.time, self.at) = (rows, now);
        }
    }
}

/// One shard's time on one node.
pub(crate) struct ShardTime {
    node: Arc<Node>,
    raft: Raft,
    standing: Mutex<KnownTime>,
}

impl ShardTime {
    /// Begins where the shard's rows stand.
    pub(crate) fn found(node: Arc<Node>, raft: Raft, rows_ms: u64) -> Self {
        let standing = KnownTime::found(Duration::from_millis(rows_ms), Instant::now());
        Self {
            node,
            raft,
            standing: Mutex::new(standing),
        }
    }

    /// The stamp of the next entry, in milliseconds since the Unix epoch.
    pub(crate) fn stamp_ms(&self) -> u64 {
        let (clocks, own) = (self.clocks(), self.own_clock());
        let mut standing = self.standing.lock();
        let time = standing.go_on(&clocks, own, Instant::now());
        standing.stamped = true;
        milliseconds(time)
    }

    /// To be called again and again, so that a new leader begins where the one before stood, and an idle one notices how
    /// long a step of its clock has lasted.
    pub(crate) fn look(&self, rows_ms: u64, leads: bool) {
        let (clocks, own) = (self.clocks(), self.own_clock());
        let mut standing = self.standing.lock();
        standing.learn(Duration::from_millis(rows_ms), leads, Instant::now());
        if leads && standing.stamped {
            standing.go_on(&clocks, own, Instant::now());
        }
    }

    /// What the voters' clocks show, as far as this node has measured them of late.
    pub(crate) fn clocks(&self) -> Clocks {
        let metrics = self.raft.metrics();
        let voters: Vec<NodeId> = metrics.borrow().membership_config.voter_ids().map(NodeId).collect();
        let mut shown = self.node.peers.clocks();
        shown.insert(self.node.identity.node, self.own_clock());
        let shown = voters.iter().filter_map(|voter| shown.get(voter).copied());
        Clocks::new(voters.len(), shown.collect())
    }

    /// The time that most voters' clocks have reached, or this node's while theirs are unknown.
    pub(crate) fn clocks_ms(&self) -> u64 {
        milliseconds(
            self.clocks()
                .agreed()
                .map_or_else(|| self.own_clock(), |(reached, _)| reached),
        )
    }

    /// True when this node's clock differs from most voters'.
    pub(crate) fn own_clock_is_off(&self) -> bool {
        self.clocks().contradict(self.own_clock())
    }

    fn own_clock(&self) -> Duration {
        Duration::from_millis(self.node.clock.now_ms())
    }
}

#[cfg(test)]
#[path = "stamp_tests.rs"]
mod tests;
