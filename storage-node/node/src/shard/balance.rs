//! Decides which leader transfers which shard to which voter, so that leaders are spread evenly. It performs no transfer itself.
//!
//! Every shard has a *home*: one of its voters, chosen by the shard's number, or else by the system shard's leader
//! (`work::shard_balance`). For balance, a leader transfers a shard only to its home, and only if it leads more than its fair share or the home has been
//! healthy for a while. The home never transfers the shard back, so leadership does not flap.
//!
//! A leader with a skewed clock transfers to another healthy voter. If there is none it stays leader, because shard time does not
//! depend on its clock. Skew is measured against all voters' clocks, so no voter transfers the shard back to it.
//!
//! A home with slow syncs receives no shard, because every write waits for the leader's sync. A leader with slow syncs transfers
//! to a voter with fast ones.

use std::collections::BTreeMap;
use std::time::Duration;

use ids::{NodeId, ShardId};

/// The voter that should lead a shard.
pub(crate) fn home(shard: ShardId, voters: &[NodeId]) -> Option<NodeId> {
    let mut voters = voters.to_vec();
    voters.sort_unstable();
    let count = u64::try_from(voters.len()).ok().filter(|count| *count > 0)?;
    let at = usize::try_from(shard.0 % count).ok()?;
    voters.get(at).copied()
}

/// What a leader sees of one of its shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Led {
    pub(crate) shard: ShardId,
    pub(crate) voters: Vec<NodeId>,
    /// The home that replaces the one by number, if it is a voter.
    pub(crate) chosen: Option<NodeId>,
    /// Voters that answered lately, have all but the last few entries, a clock that is not off and room on their disks.
    pub(crate) well: Vec<NodeId>,
    /// This node's clock is off.
    pub(crate) clock_off: bool,
    pub(crate) disks: Disks,
}

/// The voters by the speed of their syncs. Those in between, or not measured, are in neither list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Disks {
    pub(crate) slow: Vec<NodeId>,
    pub(crate) fast: Vec<NodeId>,
}

impl Led {
    /// Who should lead instead of `me`.
    fn successor(&self, me: NodeId) -> Option<NodeId> {
        let well: Vec<NodeId> = self.well.iter().copied().filter(|node| *node != me).collect();
        let chosen = self.chosen.filter(|chosen| self.voters.contains(chosen));
        let at_home = chosen
            .or(home(self.shard, &self.voters))
            .filter(|home| well.contains(home) && !self.disks.slow.contains(home));
        let stands_in = || home(self.shard, &well).filter(|_| self.clock_off);
        let fast: Vec<NodeId> = well
            .iter()
            .copied()
            .filter(|node| self.disks.fast.contains(node))
            .collect();
        let faster = || home(self.shard, &fast).filter(|_| self.disks.slow.contains(&me));
        at_home.or_else(faster).or_else(stands_in)
    }
}

/// Remembers since when each handover would have been right.
#[derive(Debug, Default)]
pub(crate) struct Balance {
    since: BTreeMap<ShardId, (NodeId, Duration)>,
}

impl Balance {
    /// Looks at the shards this node leads at time `now` (of any steady clock) and names at most one handover.
    pub(crate) fn look(
        &mut self,
        me: NodeId,
        led: &[Led],
        now: Duration,
        settle: Duration,
    ) -> Option<(ShardId, NodeId)> {
        let wishes: BTreeMap<ShardId, NodeId> = led
            .iter()
            .filter_map(|led| Some((led.shard, led.successor(me)?)))
            .collect();
        self.since
            .retain(|shard, (successor, _)| wishes.get(shard) == Some(successor));
        for (shard, successor) in wishes {
            self.since.entry(shard).or_insert((successor, now));
        }
        let settled = |since: Duration| now.saturating_sub(since) >= settle;
        let (shard, successor) = self
            .since
            .iter()
            .find_map(|(shard, (successor, since))| settled(*since).then_some((*shard, *successor)))?;
        // One attempt per settling time: a handover that failed waits as long as the first.
        self.since.remove(&shard);
        Some((shard, successor))
    }
}

#[cfg(test)]
#[path = "balance_tests.rs"]
mod tests;
