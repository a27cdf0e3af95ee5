//! Computes how long ago a replica was last known to have applied all acknowledged entries. It takes no action itself.
//!
//! A follower learns this from its leader's messages, and a leader from the followers that accept its messages. Both measure from
//! an instant of the monotonic clock, because openraft's metrics freeze while its core waits for a hung disk.

use std::collections::{BTreeMap, BTreeSet};

use ids::NodeId;
use tokio::time::Instant;

use super::types::{LogId, Vote};

/// The index below which all is committed, when the leader of `vote` says so of an entry of its own. What it says before
/// leaves out what the leader before it may have acknowledged last.
pub(crate) fn proven_committed(vote: &Vote, committed: Option<&LogId>) -> Option<u64> {
    let own = committed.filter(|committed| committed.leader_id == *vote.leader_id());
    own.map(|committed| committed.index + 1)
}

/// Since when most voters have followed `me`: the latest moment at which a majority of each of `configs` had accepted a
/// message that was `sent` to it then.
pub(crate) fn followed_since(
    configs: &[BTreeSet<u64>],
    me: NodeId,
    now: Instant,
    sent: &BTreeMap<NodeId, Instant>,
) -> Option<Instant> {
    let by_most = |voters: &BTreeSet<u64>| {
        let moment = |voter: &u64| match NodeId(*voter) {
            voter if voter == me => Some(now),
            voter => sent.get(&voter).copied(),
        };
        let mut moments: Vec<Instant> = voters.iter().filter_map(moment).collect();
        moments.sort_unstable_by(|one, other| other.cmp(one));
        moments.get(voters.len() / 2).copied()
    };
    let all: Option<Vec<Instant>> = configs.iter().map(by_most).collect();
    all?.into_iter().min()
}

/// What a follower's leader last said.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Freshness {
    /// At this time everything committed was applied here.
    proven: Option<Instant>,
    /// At this time the leader had committed entries below this index, and not all were applied here.
    owed: Option<(Instant, u64)>,
}

impl Freshness {
    /// A message that came at `at` says that all entries below `committed_next` are committed.
    pub(crate) fn heard(&mut self, at: Instant, committed_next: u64, applied_next: u64) {
        self.settle(applied_next);
        if applied_next >= committed_next {
            self.proven = self.proven.max(Some(at));
            self.owed = None;
        } else if self.owed.is_none() {
            self.owed = Some((at, committed_next));
        }
    }

    /// The last time at which everything committed is known to be applied here by now.
    pub(crate) fn proven(&mut self, applied_next: u64) -> Option<Instant> {
        self.settle(applied_next);
        self.proven
    }

    fn settle(&mut self, applied_next: u64) {
        if let Some((at, committed_next)) = self.owed
            && applied_next >= committed_next
        {
            self.proven = self.proven.max(Some(at));
            self.owed = None;
        }
    }
}

#[cfg(test)]
#[path = "freshness_tests.rs"]
mod tests;
