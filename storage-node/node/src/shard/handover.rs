//! Graceful leadership transfer, which openraft 0.9 does not provide.
//!
//! The leader stops accepting new work, waits until the target has the whole log, requests that the target start an election, and
//! votes for it. With three voters that is a majority. With more, the leader's lease must first expire at the other voters, so
//! heartbeats and reads pause for that long. A voter whose last heartbeat was late still refuses, so the request is repeated: else
//! the old leader could win the next election, every time.

use std::time::Duration;

use ids::NodeId;
use tokio::sync::watch;
use wire::CallKind;

use super::envelope::{VoteAnswer, VoteMessage};
use super::group::ShardGroup;
use super::types::LogId;

/// How long each step may take with fast disks.
const STEP_MAX: Duration = Duration::from_secs(1);
/// With this many voters the leader's own vote and the candidate's make a majority.
const VOTERS_OF_TWO: usize = 3;
/// Elections that the target is asked for among more voters, half an election timeout apart.
const REQUESTS_MAX: u32 = 4;

/// Whether a handover is under way; proposals and reads wait for its end.
pub(crate) struct Handover {
    phase: watch::Sender<Phase>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Nothing is handed over.
    None,
    /// Nothing new is let in.
    Closed,
    /// And heartbeats pause.
    Quiet,
}

impl Default for Handover {
    fn default() -> Self {
        Self {
            phase: watch::Sender::new(Phase::None),
        }
    }
}

impl Handover {
    /// Waits until no handover is under way; every handover ends in bounded time.
    pub(crate) async fn finished(&self) {
        if *self.phase.borrow() == Phase::None {
            return;
        }
        // The sender lives as long as `self`.
        let _ = self.phase.subscribe().wait_for(|phase| *phase == Phase::None).await;
    }

    /// True while heartbeats pause.
    pub(crate) fn is_quiet(&self) -> bool {
        *self.phase.borrow() == Phase::Quiet
    }
}

impl ShardGroup {
    /// Hands leadership of this shard to `target`; true when it leads now.
    pub(crate) async fn hand_over(&self, target: NodeId) -> bool {
        let lease = Duration::from_millis(self.node.options.timers.election_max_ms + 50);
        // A new leader refuses its own vote for one lease, and the target's failed election would leave the shard without one.
        tokio::time::sleep_until(self.log.voted() + lease).await;
        let few = self.metrics().membership_config.voter_ids().count() <= VOTERS_OF_TWO;
        self.handover
            .phase
            .send_replace(if few { Phase::Closed } else { Phase::Quiet });
        if !few {
            self.raft.runtime_config().heartbeat(false);
            tokio::time::sleep(lease).await;
        }
        let done = self.take_over_by(target, if few { 1 } else { REQUESTS_MAX }).await;
        if !few {
            self.raft.runtime_config().heartbeat(true);
        }
        self.handover.phase.send_replace(Phase::None);
        tracing::info!(shard = %self.shard, %target, done, "transferred leadership");
        done
    }

    async fn take_over_by(&self, target: NodeId, requests: u32) -> bool {
        let step_max =
            STEP_MAX + self.node.writer.sync_times().allowance() + self.node.peer_syncs.of(target).allowance();
        let holds_all = |metrics: &super::types::RaftMetrics| {
            let matched = metrics
                .replication
                .as_ref()
                .and_then(|all| all.get(&target.0).copied().flatten());
            let last = metrics.last_log_index;
            matched.map(|matched| matched.index) == last && metrics.last_applied.map(|applied| applied.index) == last
        };
        if self
            .raft
            .wait(Some(step_max))
            .metrics(holds_all, "the target holds the whole log")
            .await
            .is_err()
        {
            return false;
        }
        let message = VoteMessage::TakeOver { last: self.log.last() };
        let leads = |metrics: &super::types::RaftMetrics| metrics.current_leader == Some(target.0);
        let pause = Duration::from_millis(self.node.options.timers.election_min_ms / 2);
        for request in 1..=requests {
            let asked = self
                .node
                .call_peer(target, self.shard, CallKind::RaftVote, &message, step_max)
                .await;
            // A target that has won refuses the later requests.
            if request == 1 && !matches!(asked, Ok(VoteAnswer::TakingOver(true))) {
                return false;
            }
            let waiting = self.raft.wait(Some(if request == requests { step_max } else { pause }));
            if waiting.metrics(leads, "the target leads").await.is_ok() {
                return true;
            }
        }
        false
    }

    /// Holds an election at once, if this replica's log ends at `last`. One that still waits for votes continues.
    pub(crate) async fn take_over(&self, last: Option<LogId>) -> bool {
        self.log.last() == last && (self.awaits_votes() || self.raft.trigger().elect().await.is_ok())
    }
}
