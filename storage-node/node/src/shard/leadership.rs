//! Confirms with as few messages as possible that a leader may serve a read (CON-1). No clock is involved.
//!
//! A leader may serve a read if a majority still held its vote at some moment after the read began: then no later leader had been
//! elected when the read began. With three voters, the leader needs one other voter:
//! ```text
//! the read comes from a follower   the follower's vote comes with the query            no message
//! it comes from anywhere else      one heartbeat, to the voter that responded in time  two messages
//! ```
//! Both cases require that the leader has applied its whole log, so that its rows give the read's result. Otherwise, or with more
//! voters, openraft contacts all voters.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ids::{NodeId, ShardId};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use wire::CallKind;
use wire::calls::FollowerVote;

use super::envelope::AppendMessage;
use super::group::LIVE_WITHIN;
use super::log::LogWatch;
use super::network::Contacts;
use super::node_parts::Node;
use super::state::ShardState;
use super::types::{Applied, LogId, Vote, makes_leader};

/// How long one voter is waited for before all are asked.
const PATIENCE: Duration = Duration::from_millis(2);

/// What one replica knows about its own part in reads.
pub(super) struct Leadership {
    pub(super) node: Arc<Node>,
    pub(super) shard: ShardId,
    /// Both are weak, because a replica is removed only when nothing else holds them.
    pub(super) log: LogWatch,
    pub(super) state: Weak<ShardState>,
    pub(super) contacts: Arc<Contacts>,
    /// Counts the voters that were late, and so picks the one to ask.
    pub(super) turn: AtomicUsize,
}

/// A leader that has applied its whole log.
#[derive(Debug, PartialEq, Eq)]
struct Settled {
    vote: Vote,
    index: u64,
    /// The voters that are a majority together with the leader.
    partners: Vec<NodeId>,
}

/// `applied` must have been read after `last`, and `vote` not before it.
fn settled(me: NodeId, vote: Vote, last: LogId, applied: &Applied) -> Option<Settled> {
    let leads = makes_leader(vote, me);
    // Applying an entry from its own term proves that all earlier commits are applied.
    let is_own = last.leader_id == *vote.leader_id() && applied.last == Some(last);
    let [voters] = &applied.membership.membership().get_joint_config()[..] else {
        return None;
    };
    (leads && is_own && voters.contains(&me.0) && voters.len() <= 3).then(|| Settled {
        vote,
        index: last.index,
        partners: voters
            .iter()
            .filter(|voter| **voter != me.0)
            .copied()
            .map(NodeId)
            .collect(),
    })
}

impl Leadership {
    fn settled(&self) -> Option<Settled> {
        let (vote, last) = self.log.vote_and_last()?;
        settled(self.node.identity.node, vote, last?, &self.state.upgrade()?.applied())
    }

    /// The leader that this replica follows. A new vote is stored before it is granted, so this is never out of date.
    pub(super) fn follower_vote(&self) -> Option<FollowerVote> {
        let (vote, me) = (
            Some(self.log.vote_and_last()?.0).filter(Vote::is_committed)?,
            self.node.identity.node,
        );
        let leader = vote
            .leader_id()
            .voted_for()
            .map(NodeId)
            .filter(|leader| *leader != me)?;
        self.node.departures.of(self.shard).is_none().then_some(FollowerVote {
            node: me,
            store: self.node.identity.incarnation,
            term: vote.leader_id().get_term(),
            leader,
        })
    }

    /// The read index, if a follower's vote that was taken after the read began is enough.
    pub(super) fn index_by_vote(&self, theirs: FollowerVote) -> Option<u64> {
        let Settled { vote, index, partners } = self.settled()?;
        let follows = (theirs.term, theirs.leader) == (vote.leader_id().get_term(), self.node.identity.node);
        // DUR-5: a store that was replaced or given up has no vote.
        let is_known = self.node.peers.incarnation(theirs.node) == Some(theirs.store);
        let is_member = self.node.departures.of(self.shard).is_none() && partners.contains(&theirs.node);
        (follows && is_known && is_member).then_some(index)
    }

    /// The read index, once the voter of this `turn` has accepted a heartbeat.
    pub(super) async fn confirmed_index(&self, turn: usize, deadline: Duration) -> Option<u64> {
        let Settled { vote, index, partners } = self.settled()?;
        let partner = *partners.get(turn.checked_rem(partners.len())?)?;
        // A heartbeat delays the voter's election. If openraft has stopped sending its own, this leader must be replaced.
        if self
            .contacts
            .followed(&vote)
            .get(&partner)
            .is_none_or(|sent| sent.elapsed() > LIVE_WITHIN)
        {
            self.skip(turn);
            return None;
        }
        let request = AppendEntriesRequest {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let message = AppendMessage {
            digest: self.state.upgrade()?.last_digest(),
            request,
        };
        let asked = self
            .node
            .call_peer(partner, self.shard, CallKind::RaftAppend, &message, deadline);
        let response: Result<AppendEntriesResponse<u64>, _> = asked.await;
        let is_confirmed = response.is_ok_and(|response| response.is_success());
        if !is_confirmed {
            self.skip(turn);
        }
        is_confirmed.then_some(index)
    }

    /// Returns when the voter that was asked is late. The next read asks another.
    pub(super) async fn skip_when_late(&self, turn: usize) {
        tokio::time::sleep(PATIENCE).await;
        self.skip(turn);
    }

    pub(super) fn turn(&self) -> usize {
        self.turn.load(Ordering::Relaxed)
    }

    fn skip(&self, turn: usize) {
        self.turn.store(turn.wrapping_add(1), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use openraft::{CommittedLeaderId, StoredMembership};

    use super::*;

    #[test]
    fn only_a_leader_of_few_voters_that_has_applied_its_own_last_entry_is_settled() {
        let entry = |term, leader, index| LogId::new(CommittedLeaderId::new(term, leader), index);
        let partners = |vote, last, applied, configs: &[&[u64]]| {
            let configs: Vec<BTreeSet<u64>> = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
            let applied = Applied {
                last: Some(applied),
                membership: StoredMembership::new(None, openraft::Membership::new(configs, None)),
                ..Applied::default()
            };
            settled(NodeId(1), vote, last, &applied).map(|settled| settled.partners)
        };
        let (vote, own, three): (_, _, &[&[u64]]) = (Vote::new_committed(5, 1), entry(5, 1, 9), &[&[1, 2, 3]]);
        assert_eq!(partners(vote, own, own, three), Some(vec![NodeId(2), NodeId(3)]));
        assert_eq!(partners(Vote::new(5, 1), own, own, three), None);
        assert_eq!(
            partners(Vote::new_committed(5, 2), entry(5, 2, 9), entry(5, 2, 9), three),
            None
        );
        assert_eq!(partners(vote, entry(4, 1, 9), entry(4, 1, 9), three), None);
        assert_eq!(partners(vote, own, entry(5, 1, 8), three), None);
        assert_eq!(partners(vote, own, own, &[&[1, 2, 3, 4]]), None);
        assert_eq!(partners(vote, own, own, &[&[2, 3, 4]]), None);
        assert_eq!(partners(vote, own, own, &[&[1, 2, 3], &[1, 4, 5]]), None);
    }
}
