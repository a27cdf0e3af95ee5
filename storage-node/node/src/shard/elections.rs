//! Stops slow syncs from causing elections, and from making them fail.
//!
//! An election takes four sequential syncs: the candidate's vote, the voter's vote, the committed vote and the first entry.
//! openraft's timers are fixed and shorter than one slow sync. So this module disables openraft's elections for a replica in
//! these cases:
//! ```text
//! it waits for its disk, or just did            its timer expired while it could not read messages (`disk_waits`)
//! its vote request is pending at a live peer    the peer is syncing the vote, and a new term would discard that
//! it was rejected twice for a shorter log       its new terms would keep defeating the slower replica that can win
//! it twice rejected a peer with a longer log    the same, if its old voter list lacks that peer, so it never requests its vote
//! it rejected a peer only because of the lease  in a handover, no heartbeats come while the leader syncs its vote for that peer
//! a voter found its rows wrong                  its longer log would win again, and no follower would accept its entries
//! ```
//! This module also sends the heartbeats of a leader that is waiting for a slow disk. It sends none during a wait that far
//! exceeds the disk's recent sync times, so a leader whose disk hangs is replaced. These are ordinary messages, which every
//! release can read.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ids::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::group::ShardGroup;
use super::groups::Groups;
use super::network::ShardNetwork;
use super::types::{Vote, makes_leader};

/// A peer that has sent nothing for this long is not waited for.
const HEARD_WITHIN: Duration = Duration::from_secs(5);
/// How long a candidate with a shorter log leaves the elections to others: two attempts with syncs of one second.
const SHORTER_LOG_PAUSE: Duration = Duration::from_secs(12);
/// How long a former leader with wrong rows does the same.
const WRONG_ROWS_PAUSE: Duration = Duration::from_secs(24);

/// Whether a replica starts elections, and how its last one went.
#[derive(Default)]
pub(crate) struct Elections(Mutex<State>);

#[derive(Default)]
struct State {
    /// The replica may lead at all.
    allowed: bool,
    postponed: bool,
    /// The vote that it last asked for, and who has not responded yet.
    asked: Option<Vote>,
    pending: BTreeSet<NodeId>,
    /// The last vote that a peer with a longer log refused, since there was a leader.
    outdone: Option<Vote>,
    paused_until: Option<Instant>,
    /// Unlike the pause, this also holds while there is a leader.
    successor_due: Option<Instant>,
    /// Whose longer log causes no pause, and until when.
    ignored: Option<(NodeId, Instant)>,
}

impl State {
    fn is_undecided(&self, current: Option<Vote>, is_live: impl Fn(NodeId) -> bool) -> bool {
        self.asked == current && self.pending.iter().copied().any(is_live)
    }

    fn outdo(&mut self, vote: Vote) {
        if self.outdone.replace(vote).is_some_and(|before| before != vote) {
            self.paused_until = Some(Instant::now() + SHORTER_LOG_PAUSE);
        }
    }
}

impl Elections {
    /// A vote request is sent to `peer`.
    pub(super) fn ask(&self, vote: Vote, peer: NodeId) {
        let mut state = self.0.lock();
        if state.asked.replace(vote) != Some(vote) {
            state.pending.clear();
        }
        state.pending.insert(peer);
    }

    /// The request has ended, with or without a response.
    pub(super) fn end(&self, vote: Vote, peer: NodeId, has_longer_log: bool) {
        let mut state = self.0.lock();
        if state.asked != Some(vote) {
            return;
        }
        state.pending.remove(&peer);
        let is_ignored = state
            .ignored
            .is_some_and(|(node, until)| node == peer && Instant::now() < until);
        if has_longer_log && !is_ignored {
            state.outdo(vote);
        }
    }

    /// This replica's own candidacy, `vote`, has defeated a leader, or a candidate with a longer log.
    pub(super) fn refuse_longer_log(&self, vote: Vote) {
        let mut state = self.0.lock();
        // That candidate may be unable to win, so this replica gets its turn between two pauses.
        let has_had_its_turn = |until: Instant| until + SHORTER_LOG_PAUSE <= Instant::now();
        if state.paused_until.is_none_or(has_had_its_turn) {
            state.outdo(vote);
        }
    }

    /// A peer may win with the leader's vote, which takes up to `syncs`.
    pub(super) fn wait_for_successor(&self, syncs: Duration) {
        self.0.lock().successor_due = Some(Instant::now() + syncs);
    }

    /// A voter has refused this replica because its rows are wrong.
    pub(super) fn pause_for_wrong_rows(&self) {
        self.0.lock().paused_until = Some(Instant::now() + WRONG_ROWS_PAUSE);
    }

    /// That peer's rows are wrong, so this replica must not leave the elections to it.
    pub(super) fn ignore_log_of(&self, peer: NodeId) {
        self.0.lock().ignored = Some((peer, Instant::now() + WRONG_ROWS_PAUSE));
    }

    /// Whether the last election is a reason not to start another, for a replica whose vote is `current`.
    fn should_wait(&self, current: Option<Vote>, is_live: impl Fn(NodeId) -> bool) -> bool {
        let mut state = self.0.lock();
        if current.is_some_and(|vote| vote.is_committed()) {
            (state.outdone, state.paused_until) = (None, None);
        }
        let until = state.paused_until.max(state.successor_due);
        state.is_undecided(current, is_live) || until.is_some_and(|until| Instant::now() < until)
    }
}

impl ShardGroup {
    /// Lets this replica start elections, or forbids it.
    pub(super) fn allow_elections(&self, allowed: bool) {
        self.switch_elections(|state| state.allowed = allowed);
    }

    /// Whether this replica is a candidate, and a live peer has not responded yet.
    pub(super) fn awaits_votes(&self) -> bool {
        let vote = self.log.newest_vote();
        let state = self.contacts.elections.0.lock();
        state.is_undecided(vote, |peer| self.is_live(peer))
    }

    fn is_live(&self, peer: NodeId) -> bool {
        self.node.peers.heard_within(peer, HEARD_WITHIN)
    }

    fn switch_elections(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.contacts.elections.0.lock();
        change(&mut state);
        self.raft.runtime_config().elect(state.allowed && !state.postponed);
    }

    fn allow_for_slow_syncs(&self) {
        let (waits, vote) = (self.log.disk_waits(), self.log.newest_vote());
        let timeout = Duration::from_millis(self.node.options.timers.election_max_ms);
        let is_live = |peer| self.is_live(peer);
        let postponed = self.contacts.elections.should_wait(vote, is_live) || waits.explain_silence(timeout);
        self.switch_elections(|state| state.postponed = postponed);

        let me = self.node.identity.node;
        let (Some(vote), Some(waiting)) = (vote.filter(|vote| makes_leader(*vote, me)), waits.waiting()) else {
            return;
        };
        if waiting < self.node.writer.sync_times().allowance() && self.check_runs().is_ok() {
            let network = ShardNetwork::new(&self.node, &self.state, &self.contacts, &self.log);
            let members = self.metrics().membership_config;
            for peer in members.nodes().map(|(id, _)| NodeId(*id)).filter(|peer| *peer != me) {
                network.send_heartbeat(peer, vote);
            }
        }
    }
}

/// Looks at every replica once per heartbeat interval, which is well within an election timeout.
pub(super) async fn look_after(groups: Arc<Groups>, interval: Duration, stop: CancellationToken) {
    while stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
        groups.iter().for_each(|group| group.allow_for_slow_syncs());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    #[test]
    fn a_candidate_waits_for_the_response_of_a_live_peer() {
        let (elections, vote) = (Elections::default(), Vote::new(4, 1));
        elections.ask(vote, PEER);
        assert!(elections.should_wait(Some(vote), |_| true));
        assert!(!elections.should_wait(Some(vote), |_| false));
        assert!(!elections.should_wait(Some(Vote::new(4, 3)), |_| true));
        elections.end(Vote::new(3, 1), PEER, false);
        assert!(elections.should_wait(Some(vote), |_| true));
        elections.end(vote, PEER, false);
        assert!(!elections.should_wait(Some(vote), |_| true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_candidate_with_a_shorter_log_pauses_after_its_second_election_until_there_is_a_leader() {
        let elections = Elections::default();
        let lose = |term| {
            let vote = Vote::new(term, 1);
            elections.ask(vote, PEER);
            elections.end(vote, PEER, true);
            elections.should_wait(Some(vote), |_| true)
        };
        assert_eq!([lose(1), lose(1), lose(2)], [false, false, true]);
        tokio::time::advance(SHORTER_LOG_PAUSE).await;
        assert!(!elections.should_wait(Some(Vote::new(2, 1)), |_| true));
        assert!(lose(3));
        assert!(!elections.should_wait(Some(Vote::new_committed(4, 2)), |_| true));
        assert!(!lose(5));
    }

    #[tokio::test(start_paused = true)]
    async fn a_former_leader_with_wrong_rows_pauses_and_the_others_do_not() {
        let (wrong, healthy) = (Elections::default(), Elections::default());
        wrong.pause_for_wrong_rows();
        healthy.ignore_log_of(PEER);
        let who_waits = |terms: [u64; 2]| {
            for vote in terms.map(|term| Vote::new(term, 1)) {
                healthy.ask(vote, PEER);
                healthy.end(vote, PEER, true);
            }
            [&wrong, &healthy].map(|one| one.should_wait(None, |_| true))
        };
        assert_eq!(who_waits([1, 2]), [true, false]);
        tokio::time::advance(WRONG_ROWS_PAUSE).await;
        assert_eq!(who_waits([3, 4]), [false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_candidate_that_keeps_defeating_a_longer_log_takes_turns_with_it() {
        let elections = Elections::default();
        let defeat = |term| {
            elections.refuse_longer_log(Vote::new(term, 1));
            elections.should_wait(Some(Vote::new(term, 1)), |_| true)
        };
        assert_eq!([defeat(1), defeat(2)], [false, true]);
        tokio::time::advance(SHORTER_LOG_PAUSE).await;
        assert_eq!([defeat(3), defeat(4)], [false, false]);
        tokio::time::advance(SHORTER_LOG_PAUSE).await;
        assert!(defeat(5));
    }
}
