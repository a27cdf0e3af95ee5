//! Resolves diverged replicas. A follower whose rows differ from its leader's determines which of the two is wrong, and fetches
//! all rows again if its own are.
//!
//! ```text
//! leader      AppendMessage { digest }  ->  a follower with another digest at that log index accepts nothing from this
//!                                           leader, serves no queries and starts no election
//! each voter  <- Digests                    requested by the follower at every upkeep; `divergence` decides:
//!   the follower is wrong                   SendRows -> leader: a snapshot, as for a follower that was offline too long
//!   the leader is wrong                     the follower starts an election; the old leader detects its own divergence
//!                                           when it follows the new one
//!   two differ, and the third is down       they wait for the third
//!   a voter does not support the request    the follower stops permanently: earlier releases cannot decide which is wrong
//! ```
//! The log and the vote are kept, because both are correct even if the rows are not. A restart discards the comparison, and the
//! next digest reveals the difference again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ids::NodeId;
use openraft::ServerState;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use wire::calls::ShardFault;
use wire::status::ROWS_DIFFER;
use wire::{CallKind, WireError};

use super::divergence::{Mark, Verdict, judge};
use super::envelope::{RaftFault, UpkeepAnswer, UpkeepMessage};
use super::group::ShardGroup;
use super::network::ShardNetwork;
use super::types::{RaftMetrics, Vote};
use crate::shard::node_parts::PeerFault;

/// How long another replica may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// A leader that has said nothing for this long leads no more, and nobody differs from it.
const LEADER_SILENCE_MAX: Duration = Duration::from_secs(2);

/// Why a voter refuses a former leader. The candidate compares this text, which earlier releases send too.
pub(super) const WRONG_CANDIDATE: &str = "the candidate's rows are wrong";

/// What one replica knows of rows that differ.
#[derive(Default)]
pub(crate) struct Comparison {
    difference: Mutex<Option<Difference>>,
    /// Members that are being sent all rows.
    sending: Mutex<BTreeSet<NodeId>>,
}

/// A leader with other rows than this replica has.
#[derive(Clone, Copy)]
struct Difference {
    leader: NodeId,
    /// What the leader showed where this replica has another digest.
    shown: Mark,
    /// When the leader last sent something.
    heard: Instant,
    verdict: Verdict,
}

impl ShardGroup {
    /// Whether the rows of the leader that shows `digest` differ from this replica's: then nothing is taken from it.
    pub(super) fn differs_from(&self, leader: &Vote, digest: Option<Mark>) -> bool {
        let Some(node) = leader.leader_id().voted_for().map(NodeId) else {
            return false;
        };
        let mut difference = self.comparison.difference.lock();
        let before = difference.filter(|before| before.leader == node && self.state.deviates_from(before.shown));
        let shown = digest.filter(|digest| self.state.deviates_from(*digest));
        let Some(shown) = shown.or(before.map(|before| before.shown)) else {
            *difference = None;
            return false;
        };
        if *leader < self.raft.metrics().borrow().vote {
            // It leads no more, and Raft tells it so.
            return false;
        }
        if before.is_none() {
            let index = shown.0;
            tracing::error!(shard = %self.shard, leader = %node, index, "this replica's rows differ from the leader's");
            self.allow_elections(false);
        }
        *difference = Some(Difference {
            leader: node,
            shown,
            heard: Instant::now(),
            verdict: before.map_or(Verdict::Wait, |before| before.verdict),
        });
        true
    }

    fn difference(&self) -> Option<Difference> {
        let difference = *self.comparison.difference.lock();
        difference.filter(|found| found.heard.elapsed() <= LEADER_SILENCE_MAX && self.state.deviates_from(found.shown))
    }

    /// Why nobody should believe this replica's rows now.
    pub(super) fn rows_fault(&self) -> Option<String> {
        let Difference { leader, verdict, .. } = self.difference()?;
        // The difference itself stays, so that the former leader gets no vote.
        if verdict == Verdict::ReplaceLeader && self.raft.metrics().borrow().state == ServerState::Leader {
            return None;
        }
        Some(match verdict {
            Verdict::Wait => format!(
                "{ROWS_DIFFER} from those of its leader, node {leader}: waiting for a majority to determine which \
                 are wrong"
            ),
            Verdict::TakeRows => format!("{ROWS_DIFFER} and are wrong: resyncing them from node {leader}"),
            Verdict::ReplaceLeader => {
                format!(
                    "{ROWS_DIFFER} from those of its leader, node {leader}, which are wrong: a new leader will be \
                     elected"
                )
            }
        })
    }

    /// Refuses queries while the rows may be wrong.
    pub(super) fn check_rows(&self) -> Result<(), ShardFault> {
        self.rows_fault()
            .map_or(Ok(()), |why| Err(ShardFault::Unavailable(why)))
    }

    /// Whether this replica may lead, as far as its rows are concerned.
    pub(super) fn may_stand(&self) -> bool {
        let difference = self.difference();
        difference.is_none_or(|found| found.verdict == Verdict::ReplaceLeader)
    }

    /// Whether a candidate led with rows that a majority has found wrong. Its log may be the longest, and it must not
    /// lead on.
    pub(super) fn knows_as_wrong(&self, candidate: &Vote) -> bool {
        let candidate = candidate.leader_id().voted_for().map(NodeId);
        let difference = self.difference();
        difference.is_some_and(|found| found.verdict == Verdict::ReplaceLeader && Some(found.leader) == candidate)
    }

    /// Takes the next step when this replica's rows differ from its leader's.
    pub(super) async fn settle_difference(&self) {
        let Some(found) = self.difference() else { return };
        if found.verdict == Verdict::ReplaceLeader {
            return self.contacts.elections.ignore_log_of(found.leader);
        }
        let voters = self.voters();
        let (mut kept, all_can_tell) = self.digests_of_others(&voters).await;
        kept.insert(self.node.identity.node, self.state.digests());
        kept.entry(found.leader).or_default().push(found.shown);
        let verdict = judge(found.leader, found.shown.0, &kept, &voters);
        if verdict == Verdict::Wait && !all_can_tell {
            return self.stop_for_difference(found);
        }
        if let Some(difference) = self.comparison.difference.lock().as_mut()
            && difference.leader == found.leader
        {
            difference.verdict = verdict;
        }
        if verdict != found.verdict {
            tracing::error!(shard = %self.shard, leader = %found.leader, ?verdict, "found the diverged replica");
        }
        if verdict == Verdict::TakeRows {
            self.ask_for_rows(found).await;
        }
    }

    /// The digests that the other voters keep, and whether all that answer know the question.
    async fn digests_of_others(&self, voters: &BTreeSet<NodeId>) -> (BTreeMap<NodeId, Vec<Mark>>, bool) {
        let me = self.node.identity.node;
        let asked = voters.iter().filter(|voter| **voter != me).map(|voter| async move {
            let answer = self.tell(*voter, &UpkeepMessage::Digests).await;
            (*voter, answer)
        });
        let mut kept = BTreeMap::new();
        let mut all_can_tell = true;
        for (voter, answer) in futures::future::join_all(asked).await {
            match answer {
                Ok(UpkeepAnswer::Digests(digests)) => {
                    kept.insert(voter, digests);
                }
                Err(PeerFault::Wire(WireError::UnknownCall { .. })) => all_can_tell = false,
                Ok(_) | Err(_) => {}
            }
        }
        (kept, all_can_tell)
    }

    async fn ask_for_rows(&self, found: Difference) {
        match self.tell(found.leader, &UpkeepMessage::SendRows).await {
            Ok(_) => {}
            Err(PeerFault::Wire(WireError::UnknownCall { .. })) => self.stop_for_difference(found),
            Err(why) => tracing::warn!(shard = %self.shard, %why, "the leader has not sent its rows yet"),
        }
    }

    fn stop_for_difference(&self, found: Difference) {
        self.stop(format!(
            "this replica's rows differ from the leader's at log index {}",
            found.shown.0
        ));
    }

    /// Asks another replica, as one may whose store is examined.
    pub(super) async fn tell(&self, node: NodeId, message: &UpkeepMessage) -> Result<UpkeepAnswer, PeerFault> {
        let kind = CallKind::RaftUpkeep;
        self.node.ask_peer(node, self.shard, kind, message, ANSWER_WITHIN).await
    }

    /// Answers another replica.
    pub(crate) async fn on_upkeep(
        self: &Arc<Self>,
        from: NodeId,
        message: UpkeepMessage,
    ) -> Result<UpkeepAnswer, RaftFault> {
        self.check_runs().map_err(|e| RaftFault::Stopped(e.to_string()))?;
        match message {
            UpkeepMessage::Digests => Ok(UpkeepAnswer::Digests(self.state.digests())),
            UpkeepMessage::SendRows => Ok(UpkeepAnswer::Sending(self.begin_to_send_rows(from))),
            UpkeepMessage::GiveUp { stores } => match self.node.give_up_silent(stores).await {
                Ok(given_up) => Ok(UpkeepAnswer::GivenUp(given_up)),
                Err(e) => Err(RaftFault::Stopped(e.to_string())),
            },
            UpkeepMessage::Members => Ok(UpkeepAnswer::Members(self.members_now().await)),
            UpkeepMessage::Export { id, step } => {
                let exported = self.export(id, step).await;
                exported.map(UpkeepAnswer::Export).map_err(RaftFault::Stopped)
            }
            UpkeepMessage::Coverage { id } => Ok(UpkeepAnswer::Coverage(self.exports.coverage(id))),
        }
    }

    /// Sends all rows to a member in the background, once at a time; false when this replica does not lead.
    fn begin_to_send_rows(self: &Arc<Self>, to: NodeId) -> bool {
        if !self.leads() {
            return false;
        }
        if !self.comparison.sending.lock().insert(to) {
            return true;
        }
        let group = Arc::clone(self);
        tokio::spawn(async move {
            let sent = tokio::select! {
                () = leads_no_more(group.raft.metrics()) => Err("this replica is no longer the leader".to_owned()),
                sent = group.send_rows(to) => sent,
            };
            match sent {
                Ok(()) => tracing::warn!(shard = %group.shard, %to, "a diverged replica has been resynced"),
                Err(why) => tracing::warn!(shard = %group.shard, %to, why, "the rows were not sent"),
            }
            group.comparison.sending.lock().remove(&to);
        });
        true
    }

    async fn send_rows(&self, to: NodeId) -> Result<(), String> {
        // Raft installs only what ends behind all that the receiver knows to be committed: one more entry does.
        self.tick().await.map_err(|e| e.to_string())?;
        let network = ShardNetwork::new(&self.node, &self.state, &self.contacts, &self.log);
        let vote = self.raft.metrics().borrow().vote;
        network.send_rows(to, vote).await.map_err(|e| e.to_string())
    }
}

async fn leads_no_more(mut metrics: watch::Receiver<RaftMetrics>) {
    // A closed channel is an end too.
    let _ = metrics.wait_for(|metrics| metrics.state != ServerState::Leader).await;
}
