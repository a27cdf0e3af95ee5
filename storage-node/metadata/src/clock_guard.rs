//! The trusted time that a shard uses to end retention and expire objects. Wrong clocks must not advance it (LOCK-1).
//!
//! When a majority of the clocks jump forward, shard time follows immediately and then stays ahead for a long time. So the
//! trusted time is the earliest of:
//!
//! - the shard time, which stops at a jump or outage of more than a day until an operator accepts it;
//! - the voters' clocks, which the leader writes into the command;
//! - the clocks at the last acceptance, plus the time that can have passed since. While shard time is still ahead, it would not
//!   show a second jump.
//!
//! ```text
//! Meta 'c' = postcard(ClockGuard)      since apply version 3
//! ```

use serde::{Deserialize, Serialize};

use crate::DAY_MS;

/// A longer step of shard time needs an operator's acceptance.
pub(crate) const STEP_MAX_MS: u64 = DAY_MS;
/// Shard time that is ahead of the clocks advances this many times slower than they do. If it stood still nothing would grow
/// old, and remembered replies would gather without a bound.
pub const PACE_WHEN_AHEAD: u32 = 2;

/// What a shard knows about jumps of its time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockGuard {
    /// Whether a bucket of the shard has ever had object lock or lifecycle rules.
    pub(crate) is_used: bool,
    /// The shard time before the first jump that is not accepted.
    pub(crate) jumped_from_ms: Option<u64>,
    pub(crate) accepted_shard_ms: u64,
    pub(crate) accepted_clock_ms: u64,
}

impl ClockGuard {
    /// The time at which locks and lifecycle rules have stopped, if they wait for an operator.
    #[must_use]
    pub fn stopped_at_ms(&self) -> Option<u64> {
        self.jumped_from_ms.filter(|_| self.is_used)
    }

    /// The time that has certainly been reached.
    #[must_use]
    pub fn trusted_ms(&self, shard_ms: u64, clock_ms: u64) -> u64 {
        let shard_ms = self.jumped_from_ms.unwrap_or(shard_ms);
        let since = shard_ms.saturating_sub(self.accepted_shard_ms);
        let possible = self
            .accepted_clock_ms
            .saturating_add(since.saturating_mul(PACE_WHEN_AHEAD.into()));
        shard_ms.min(clock_ms).min(possible)
    }
}
