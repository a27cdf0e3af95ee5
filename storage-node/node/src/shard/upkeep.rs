//! A replica's periodic maintenance: it purges its log, advances shard time, and reports which other voters could lead.
//!
//! Knows: one replica. Must not know: which shards a node transfers to other leaders (`balance`).

use clock::milliseconds;
use ids::{NodeId, RequestId};
use metadata::command::{Command, Envelope};
use metadata::query::{Found, Query};
use openraft::ServerState;
use tokio::time::Instant;
use wire::calls::{ReadFrom, ShardFault};

use super::balance::{Disks, Led};
use super::freshness::followed_since;
use super::group::{LIVE_WITHIN, ShardGroup};
use super::room::Room;
use super::sync_times::SLOW_SYNC;
use super::types::RaftMetrics;

impl ShardGroup {
    /// Purges what the limits let go, keeps the shard's time, and moves it forward when nothing else does.
    pub(crate) async fn upkeep(&self) {
        self.exports.close_idle();
        if self.check_runs().is_err() {
            return;
        }
        self.settle_difference().await;
        self.end_abandoned_transfer();
        let metrics = self.metrics();
        let leads = metrics.state == ServerState::Leader;
        self.purge_log(&metrics).await;
        // In a large cluster most replicas are empty.
        if self.state.next_index() > 0
            && let Ok(Ok(Found::Summary(summary))) = self.query(Query::Summary, ReadFrom::Local).await
        {
            self.time.look(summary.time_ms, leads);
            self.measure_load();
        }
        let left_behind = self.is_left_behind().await;
        self.allow_elections(!left_behind && self.may_stand());
        self.raft.runtime_config().heartbeat(!self.handover.is_quiet());
        let idle = self.proposed.lock().elapsed() >= self.node.options.upkeep.tick;
        if idle && leads {
            // A tick that fails is made up for by the next.
            let _ = self.tick().await;
        }
    }

    /// Commits an entry that only advances the shard's time.
    pub(super) async fn tick(&self) -> Result<(), ShardFault> {
        let tick = Envelope {
            request: RequestId::new(self.node.clock.now_ms(), self.node.rng.u128()),
            command: Command::Tick,
        };
        self.propose(vec![tick]).await.map(|_| ())
    }

    /// Whether `target` stores a new entry without a slow sync. The times that an idle leader knows may be from before the
    /// target's disk became slow.
    pub(crate) async fn syncs_in_time(&self, target: NodeId) -> bool {
        if self.tick().await.is_err() {
            return false;
        }
        let last = self.state.applied().last;
        let has_it = |metrics: &RaftMetrics| {
            let matched = metrics.replication.as_ref().and_then(|all| all.get(&target.0));
            matched.is_some_and(|matched| *matched >= last)
        };
        let waiting = self.raft.wait(Some(SLOW_SYNC));
        // If the commit itself was slow, a slow target has the entry by now too.
        waiting.metrics(has_it, "the target has the entry").await.is_ok()
            && !self.node.peer_syncs.of(target).was_last_slow()
    }

    async fn purge_log(&self, metrics: &RaftMetrics) {
        let applied = self.state.applied().last.map(|last| last.index);
        let Some(applied) = applied else { return };
        let limits = self.node.options.log_limits;
        let needed = if self.log.bytes() <= limits.bytes_max.saturating_mul(2) {
            self.needed_by_live(metrics)
        } else {
            None
        };
        let held = self.contacts.held().into_iter().chain(needed).min();
        let limits = match self.node.rooms.own() {
            Room::Plenty => limits,
            Room::Short | Room::Spent => limits.cramped(),
        };
        let Some(upto) = self.log.purge_upto(limits, applied, held) else {
            return;
        };
        // openraft purges only what a snapshot covers; ours is whatever is applied, but it must be told.
        let triggered = if metrics.snapshot.is_none_or(|snapshot| snapshot.index < upto) {
            self.raft.trigger().snapshot().await
        } else {
            self.raft.trigger().purge_log(upto).await
        };
        if let Err(e) = triggered {
            tracing::warn!(shard = %self.shard, error = %e, "the log was not purged");
        }
    }

    /// The first index that a follower which answers still lacks.
    fn needed_by_live(&self, metrics: &RaftMetrics) -> Option<u64> {
        let matched = metrics.replication.as_ref()?;
        let live = matched
            .iter()
            .filter(|(node, _)| self.contacts.is_live(NodeId(**node), LIVE_WITHIN));
        live.map(|(_, matched)| matched.map_or(0, |matched| matched.index + 1))
            .min()
    }

    /// What the balance of leaders needs to know, when this node leads the shard.
    pub(crate) fn led(&self) -> Option<Led> {
        if self.raft.metrics().borrow().state != ServerState::Leader || self.check_runs().is_err() {
            return None;
        }
        let metrics = self.metrics();
        let (clocks, shown) = (self.time.clocks(), self.node.peers.clocks());
        let matched = metrics.replication.as_ref()?;
        let last = metrics.last_log_index.unwrap_or(0);
        let is_well = |node: &NodeId| {
            let has = matched
                .get(&node.0)
                .copied()
                .flatten()
                .map_or(0, |matched| matched.index);
            self.contacts.is_live(*node, LIVE_WITHIN)
                && has + self.node.options.limits.well_behind_max >= last
                && shown.get(node).is_none_or(|clock| !clocks.contradict(*clock))
                && !self.node.rooms.is_short(*node)
        };
        let voters: Vec<NodeId> = metrics.membership_config.voter_ids().map(NodeId).collect();
        let well = voters.iter().copied().filter(is_well).collect();
        let syncs = |node: &NodeId| match *node == self.node.identity.node {
            true => self.node.writer.sync_times(),
            false => self.node.peer_syncs.of(*node),
        };
        let disks = Disks {
            slow: voters.iter().copied().filter(|node| syncs(node).is_slow()).collect(),
            fast: voters.iter().copied().filter(|node| syncs(node).is_fast()).collect(),
        };
        Some(Led {
            disks,
            shard: self.shard,
            chosen: self.node.homes.lock().get(&self.shard).copied(),
            voters,
            well,
            clock_off: self.time.own_clock_is_off(),
        })
    }

    /// Since when most voters have followed this replica, while it leads.
    pub(crate) fn followed_since(&self, metrics: &RaftMetrics) -> Option<Instant> {
        let sent = (metrics.state == ServerState::Leader).then(|| self.contacts.followed(&metrics.vote))?;
        let configs = metrics.membership_config.membership().get_joint_config();
        followed_since(configs, self.node.identity.node, Instant::now(), &sent)
    }

    /// How long ago this replica was last known to be up to date, in milliseconds.
    pub(crate) fn behind_ms(&self) -> u64 {
        let metrics = self.metrics();
        let proven = if metrics.state == ServerState::Leader {
            // Until an entry of its own is applied, what the leader before it acknowledged last may not be.
            let own = self.state.applied().last;
            let own = own.is_some_and(|last| last.leader_id == *metrics.vote.leader_id());
            self.followed_since(&metrics).filter(|_| own)
        } else {
            self.freshness.lock().proven(self.state.next_index())
        };
        proven.map_or(u64::MAX, |at| milliseconds(at.elapsed()))
    }
}
