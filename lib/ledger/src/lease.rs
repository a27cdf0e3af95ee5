//! The rule by which a lease expires.
//!
//! A lease is a record that its holder keeps rewriting, which changes the record's version. It has expired for a process that
//! has seen the same version for the lease's period, on its own monotonic clock. No clocks are compared, so a wrong one neither
//! ends a lease nor extends it. Some holders also write their time, because release 0.3 goes by that.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// What one process has seen of the leases of one kind, each named by a `K`.
#[derive(Debug)]
pub struct LeaseWatch<K> {
    period: Duration,
    seen: BTreeMap<K, Seen>,
}

#[derive(Debug)]
struct Seen {
    version: u64,
    since: Instant,
    in_this_round: bool,
}

impl<K: Ord> LeaseWatch<K> {
    /// For leases that expire when they are not renewed for `period`.
    pub const fn new(period: Duration) -> Self {
        let seen = BTreeMap::new();
        Self { period, seen }
    }

    /// Notes the version that a lease has `now`, and returns whether it has expired. If others write the record too, pass a
    /// field that only the holder changes.
    pub fn has_expired(&mut self, lease: K, version: u64, now: Instant) -> bool {
        let known = self.seen.get(&lease).filter(|seen| seen.version == version);
        let (since, in_this_round) = (known.map_or(now, |seen| seen.since), true);
        self.seen.insert(
            lease,
            Seen {
                version,
                since,
                in_this_round,
            },
        );
        now.duration_since(since) >= self.period
    }

    /// Forgets the leases that were not seen since the last call. Call it after each round over all leases (MEM-1).
    pub fn end_round(&mut self) {
        self.seen.retain(|_, seen| std::mem::take(&mut seen.in_this_round));
    }

    /// A whole round: returns those of all `leases`, with their versions, that have expired.
    pub fn expired(&mut self, leases: impl IntoIterator<Item = (K, u64)>, now: Instant) -> Vec<(K, u64)>
    where
        K: Copy,
    {
        let mut leases = Vec::from_iter(leases);
        leases.retain(|(lease, version)| self.has_expired(*lease, *version, now));
        self.end_round();
        leases
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_expires_one_period_after_its_version_was_first_seen() {
        let (mut watch, begun) = (LeaseWatch::new(Duration::from_secs(30)), Instant::now());
        let mut expired = |at, leases: &[(char, u64)]| watch.expired(leases.to_vec(), begun + Duration::from_secs(at));
        assert_eq!(expired(100, &[('a', 1), ('b', 1)]), []);
        assert_eq!(expired(129, &[('a', 1), ('b', 2)]), []);
        assert_eq!(expired(130, &[('a', 1), ('b', 2)]), [('a', 1)]);
        assert_eq!(expired(159, &[('b', 2)]), [('b', 2)]);
        assert_eq!(expired(160, &[('a', 1)]), [], "it was forgotten");
    }
}
