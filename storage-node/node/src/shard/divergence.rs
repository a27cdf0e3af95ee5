//! Decides which replicas of a shard are wrong when their rows differ. It takes no action itself.
//!
//! All replicas keep digests of their rows at the same log indexes. Each digest covers all earlier changes, so replicas that
//! differ at one index differ at every later one.

use std::collections::{BTreeMap, BTreeSet};

use ids::NodeId;

/// Digest of all changes up to a log index.
pub(crate) type Digest = [u8; 32];
/// A log index and the digest there.
pub(crate) type Mark = (u64, Digest);

/// What a follower does about a leader whose rows differ from its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Its own rows are wrong: it takes the leader's.
    TakeRows,
    /// The leader's are: another one must lead.
    ReplaceLeader,
    /// Nobody can tell yet.
    Wait,
}

/// The nodes whose rows differ from those of a majority of the voters, by what each shows at one log index; none while
/// there is no such majority.
pub(crate) fn odd_ones(shown: &BTreeMap<NodeId, Digest>, voters: &BTreeSet<NodeId>) -> Option<BTreeSet<NodeId>> {
    let backers = |digest: &Digest| voters.iter().filter(|voter| shown.get(voter) == Some(digest)).count();
    let right = shown.values().find(|digest| backers(digest) * 2 > voters.len())?;
    let odd = shown.iter().filter(|(_, digest)| *digest != right);
    Some(odd.map(|(node, _)| *node).collect())
}

/// Judges between a follower and its leader, whose rows differ from the log index `since` on, by the digests that the
/// replicas keep: at the newest index at which there is a majority.
pub(crate) fn judge(
    leader: NodeId,
    since: u64,
    kept: &BTreeMap<NodeId, Vec<Mark>>,
    voters: &BTreeSet<NodeId>,
) -> Verdict {
    let mut shown: BTreeMap<u64, BTreeMap<NodeId, Digest>> = BTreeMap::new();
    for (node, marks) in kept {
        for (index, digest) in marks.iter().filter(|(index, _)| *index >= since) {
            shown.entry(*index).or_default().insert(*node, *digest);
        }
    }
    let with_leader = shown.values().rev().filter(|shown| shown.contains_key(&leader));
    let odd = with_leader.filter_map(|shown| odd_ones(shown, voters)).next();
    match odd {
        None => Verdict::Wait,
        Some(odd) if odd.contains(&leader) => Verdict::ReplaceLeader,
        Some(_) => Verdict::TakeRows,
    }
}

#[cfg(test)]
#[path = "divergence_tests.rs"]
mod tests;
