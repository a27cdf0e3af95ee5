//! One replica of one shard: its Raft instance, its packer and its reads.
//!
//! CON-1   A write's response comes from an entry that a majority has synced. A read is served after the read index is applied.
//!
//! Knows: Raft and the shard's state. Must not know: other shards.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clock::{milliseconds, threads};
use ids::{BucketId, NodeId, ShardId};
use metadata::command::Envelope;
use metadata::query::{Answer, Found, Query, answer};
use metadata::reply::Reply;
use openraft::error::RaftError;
use openraft::{ChangeMembers, Config, EmptyNode, ServerState, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use wire::calls::{ENVELOPES_MAX, FollowerVote, ReadFrom, ShardFault};
use wire::status::{DISK_HANGS, QUORUM_AGE_MAX_MS, ShardRole, ShardStatus};

use super::comparing::Comparison;
use super::export::Exports;
use super::feed::SystemFeed;
use super::founding::Founding;
use super::freshness::Freshness;
use super::handover::Handover;
use super::incoming::HEARTBEATS_WAITING_MAX;
use super::leadership::Leadership;
use super::load::Load;
use super::log::{LogParts, ShardLog};
use super::machine::{ShardMachine, clean_up};
use super::network::{Contacts, ShardNetwork};
use super::packer::Packer;
use super::pool::PoolFault;
use super::read_index::ReadIndex;
use super::rounds::{AnyRound, LeaderRound};
use super::shard_rows::ShardRows;
use super::stamp::ShardTime;
use super::state::ShardState;
use super::types::{LogId, Raft, RaftMetrics, known_leader};
use crate::shard::node_parts::Node;
use crate::shard::{ReadPurpose, StoreFailed};

/// A leader that no majority has answered for this long says so at once instead of letting commands wait.
const QUORUM_SILENCE_MAX: Duration = Duration::from_millis(QUORUM_AGE_MAX_MS);
/// Followers that answered within this time count as live.
pub(crate) const LIVE_WITHIN: Duration = Duration::from_secs(2);
/// A node that is being added and does not answer for this long is given up.
const LEARNER_SILENCE_MAX: Duration = Duration::from_secs(30);
/// The pause between two looks at how far it has come.
const LEARNER_LOOK: Duration = Duration::from_millis(20);

/// One replica.
pub(crate) struct ShardGroup {
    pub(crate) shard: ShardId,
    pub(crate) node: Arc<Node>,
    pub(crate) raft: Raft,
    pub(crate) log: ShardLog,
    pub(crate) state: Arc<ShardState>,
    pub(crate) contacts: Arc<Contacts>,
    pub(crate) handover: Handover,
    /// One permit for each heartbeat that may wait for Raft.
    pub(super) heartbeats: tokio::sync::Semaphore,
    /// How up to date a leader's messages have shown this replica to be.
    pub(crate) freshness: Mutex<Freshness>,
    /// Why this replica stopped itself.
    pub(crate) stopped: OnceLock<String>,
    pub(crate) receiving: tokio::sync::Mutex<Option<super::incoming::Transfer>>,
    pub(crate) comparison: Comparison,
    pub(crate) exports: Exports,
    pub(super) load: Load,
    pub(crate) time: Arc<ShardTime>,
    packer: Packer,
    leadership: Arc<Leadership>,
    leader_reads: ReadIndex,
    any_reads: ReadIndex,
    pub(super) proposed: Mutex<Instant>,
    pub(super) founding: Founding,
}

impl ShardGroup {
    /// Opens the replica and starts its Raft.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) async fn open(
        node: Arc<Node>,
        shard: ShardId,
        feed: Option<Arc<SystemFeed>>,
    ) -> Result<Self, StoreFailed> {
        let OpenedShard {
            state,
            log,
            founding,
            time_ms,
        } = open_store(&node, shard, feed).await?;
        if log.last().is_some() || state.applied().last.is_some() {
            node.lineage.fix();
        }
        let contacts = Arc::new(Contacts::default());
        let network = ShardNetwork::new(&node, &state, &contacts, &log);
        tokio::spawn(clean_up(Arc::clone(&state), log.clone(), node.pools.bulk.clone()));
        let machine = ShardMachine {
            state: Arc::clone(&state),
            log: log.clone(),
            applies: node.pools.applies.clone(),
            bulk: node.pools.bulk.clone(),
        };
        let raft = Raft::new(
            node.identity.node.0,
            raft_config(&node, shard)?,
            network.into_links(),
            log.clone(),
            machine,
        )
        .await;
        let raft = raft.map_err(|e| StoreFailed {
            doing: "starting raft",
            reason: e.to_string(),
        })?;
        let time = Arc::new(ShardTime::found(Arc::clone(&node), raft.clone(), time_ms));
        let leadership = Arc::new(Leadership {
            node: Arc::clone(&node),
            shard,
            log: log.watch(),
            state: Arc::downgrade(&state),
            contacts: Arc::clone(&contacts),
            turn: Default::default(),
        });
        let leader_round = LeaderRound {
            raft: raft.clone(),
            leadership: Arc::clone(&leadership),
            own_sync: log.own_sync().clone(),
        };
        let any_round = AnyRound {
            local: leader_round.clone(),
            node: Arc::clone(&node),
            shard,
        };
        Ok(Self {
            shard,
            packer: Packer::start(raft.clone(), Arc::clone(&time), node.options.packing),
            time,
            leadership,
            leader_reads: ReadIndex::start(Arc::new(leader_round)),
            any_reads: ReadIndex::start(Arc::new(any_round)),
            handover: Handover::default(),
            heartbeats: tokio::sync::Semaphore::new(HEARTBEATS_WAITING_MAX),
            freshness: Mutex::default(),
            stopped: OnceLock::new(),
            receiving: tokio::sync::Mutex::new(None),
            comparison: Comparison::default(),
            exports: Exports::default(),
            load: Load::default(),
            proposed: Mutex::new(Instant::now()),
            founding,
            node,
            raft,
            log,
            state,
            contacts,
        })
    }

    pub(crate) fn metrics(&self) -> RaftMetrics {
        self.raft.metrics().borrow().clone()
    }

    /// Has commands decided, each exactly once by its request id.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn propose(&self, envelopes: Vec<Envelope>) -> Result<Vec<Reply>, ShardFault> {
        if envelopes.len() > ENVELOPES_MAX {
            return Err(ShardFault::BadCall(format!("more than {ENVELOPES_MAX} commands")));
        }
        self.handover.finished().await;
        self.check_leads()?;
        self.check_room(&envelopes).await?;
        *self.proposed.lock() = Instant::now();
        self.load.count(envelopes.len());
        self.packer.propose(envelopes).await
    }

    /// Answers a query from one consistent view.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn query(&self, query: Query, from: ReadFrom) -> Result<Answer, ShardFault> {
        self.check_runs()?;
        self.check_rows()?;
        let index = match from {
            ReadFrom::Leader => self.read_index().await?,
            ReadFrom::WithVote(vote) => match self.leadership.index_by_vote(vote) {
                None => self.read_index().await?,
                index => index,
            },
            ReadFrom::AnyReplica => self.any_reads.get().await?,
            ReadFrom::Local => None,
        };
        if let Some(index) = index {
            self.load.count(1);
            self.applied(index).await?;
        }
        if let Some(answer) = self.answer_from_memory(&query) {
            return Ok(answer);
        }
        let (state, shard) = (Arc::clone(&self.state), self.shard);
        let answered = self
            .node
            .pools
            .reads
            .run(move || answer_from(&state, shard, &query, ReadPurpose::Serve))
            .await;
        answered
            .map_err(fault_of_pool)?
            .map_err(|e| ShardFault::Fatal(e.to_string()))
    }

    /// The next buckets that have objects here. Linearizable, and no query, so that it needs no upgraded peer.
    pub(crate) async fn occupied_buckets(
        &self,
        after: Option<BucketId>,
        limit: usize,
    ) -> Result<Vec<BucketId>, String> {
        self.catch_up().await.map_err(|e| e.to_string())?;
        let (store, shard) = (Arc::clone(&self.node.store), self.shard);
        let listed = self.node.pools.reads.run(move || {
            let mut found = Err("the store returned no read view".to_owned());
            store.with_view(ReadPurpose::Bulk, &mut |view| {
                let rows = ShardRows::live(view, shard).map_err(|e| e.to_string());
                found =
                    rows.and_then(|rows| metadata::occupied_buckets(&rows, after, limit).map_err(|e| e.to_string()));
            });
            found
        });
        listed.await.map_err(|fault| fault_of_pool(fault).to_string())?
    }

    /// Answers a lookup of cached rows on this thread, which avoids two thread wake-ups. Only one runs at a time, so a store whose
    /// own lock is held for long stops at most one of the runtime's threads.
    fn answer_from_memory(&self, query: &Query) -> Option<Answer> {
        static LOOKING: Mutex<()> = Mutex::new(());
        let is_lookup = matches!(query, Query::GetObject { .. } | Query::BucketRecord { .. });
        if !is_lookup {
            return None;
        }
        // Simulations run side by side in one process and must not affect each other.
        let _alone = if threads::simulated() {
            None
        } else {
            Some(LOOKING.try_lock()?)
        };
        answer_from(&self.state, self.shard, query, ReadPurpose::Cached).ok()
    }

    /// Whom this replica follows now, for [`ReadFrom::WithVote`].
    pub(crate) fn follower_vote(&self) -> Option<FollowerVote> {
        // A replica whose rows differ from the leader's refuses its heartbeats too.
        self.check_runs().and_then(|()| self.check_rows()).ok()?;
        self.leadership.follower_vote()
    }

    /// The index a reader must have applied to see all that was acknowledged before this call (leader only).
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn read_index(&self) -> Result<Option<u64>, ShardFault> {
        self.check_runs()?;
        self.handover.finished().await;
        self.leader_reads.get().await
    }

    /// Waits until this replica has applied all that was acknowledged before this call.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn catch_up(&self) -> Result<(), ShardFault> {
        self.check_runs()?;
        self.check_rows()?;
        match self.any_reads.get().await? {
            Some(index) => self.applied(index).await,
            None => Ok(()),
        }
    }

    /// Waits until the entry at `index` is applied here.
    async fn applied(&self, index: u64) -> Result<(), ShardFault> {
        let mut applied_next = self.state.applied_next();
        let wait = applied_next.wait_for(|next| *next > index);
        match tokio::time::timeout(self.node.options.packing.wait_max, wait).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ShardFault::Fatal("the shard has stopped".into())),
            Err(_) => Err(ShardFault::Unavailable(format!(
                "entry {index} was not applied in time"
            ))),
        }
    }

    /// Why this replica cannot do anything.
    pub(crate) fn check_runs(&self) -> Result<(), ShardFault> {
        if let Some(reason) = self.node.quarantined() {
            return Err(ShardFault::Quarantined(reason));
        }
        match self.fault() {
            Some(reason) => Err(ShardFault::Fatal(reason)),
            None => Ok(()),
        }
    }

    fn fault(&self) -> Option<String> {
        let stopped = self.stopped.get().cloned();
        let stopped = stopped.or_else(|| self.node.writer.failed().map(|failure| failure.to_string()));
        stopped.or_else(|| ended(&self.raft.metrics()))
    }

    /// What an operator is told while the metadata disk ends no write: nothing has failed, and it may all be done in the
    /// end.
    fn disk_fault(&self) -> Option<String> {
        let after = self.node.options.hangs_after;
        let hangs = self.node.writer.waits_for_disk() > after;
        // The same words as long as it lasts, so that shards which say the same are named in one sentence.
        hangs.then(|| {
            format!(
                "{DISK_HANGS}: a write has been pending for more than {} s",
                after.as_secs()
            )
        })
    }

    /// Why this replica cannot decide anything now.
    fn check_leads(&self) -> Result<(), ShardFault> {
        self.check_runs()?;
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        if metrics.state != ServerState::Leader {
            return Err(ShardFault::NotLeader {
                leader: known_leader(&metrics),
            });
        }
        let followed = self.followed_since(&metrics);
        if followed.is_some_and(|since| since.elapsed() > QUORUM_SILENCE_MAX) {
            return Err(ShardFault::Unavailable("the leader cannot reach a majority".into()));
        }
        Ok(())
    }

    /// The newest entry in the log or the rows; `None` for an empty replica.
    pub(super) fn last_entry(&self) -> Option<LogId> {
        self.log.last().max(self.state.applied().last)
    }

    /// True once the shard has members.
    pub(crate) fn is_initialized(&self) -> bool {
        self.raft
            .metrics()
            .borrow()
            .membership_config
            .voter_ids()
            .next()
            .is_some()
    }

    /// Adds a member that receives everything but does not vote; returns when it has caught up but for a few entries.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn add_learner(&self, node: NodeId) -> Result<(), ShardFault> {
        self.check_leads()?;
        if self.node.peers.is_dismissed(node) {
            self.node.tell_if_given_up(node, self.shard).await;
            let reason = format!("the metadata store of node {node} is gone and no replacement is registered here yet");
            return Err(ShardFault::Unavailable(reason));
        }
        let added = self.raft.add_learner(node.0, EmptyNode::default(), false).await;
        added.map_err(|e| membership_fault(&e))?;
        let mut heard = Instant::now();
        loop {
            self.check_leads()?;
            let metrics = self.metrics();
            let matched = metrics
                .replication
                .as_ref()
                .and_then(|all| all.get(&node.0).copied().flatten());
            let has = matched.map_or(0, |matched| matched.index + 1);
            if has + self.node.options.limits.well_behind_max > metrics.last_log_index.unwrap_or(0) {
                return Ok(());
            }
            if self.contacts.is_live(node, LIVE_WITHIN) {
                heard = Instant::now();
            }
            if heard.elapsed() > LEARNER_SILENCE_MAX {
                return Err(ShardFault::Unavailable(format!(
                    "node {node} is unreachable and has not caught up"
                )));
            }
            tokio::time::sleep(LEARNER_LOOK).await;
        }
    }

    /// Makes exactly `voters` the voters; voters that are not among them leave. New ones must be learners first.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn change_voters(&self, voters: &BTreeSet<NodeId>) -> Result<(), ShardFault> {
        let voters: BTreeSet<u64> = voters.iter().map(|node| node.0).collect();
        self.change_members(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    /// Changes the members. Only on the leader.
    ///
    /// # Errors
    /// [`ShardFault`].
    pub(crate) async fn change_members(&self, change: ChangeMembers<u64, EmptyNode>) -> Result<(), ShardFault> {
        self.check_leads()?;
        let changed = self.raft.change_membership(change, false).await;
        changed.map(|_| ()).map_err(|e| membership_fault(&e))
    }

    /// True while this replica leads and reaches a majority.
    pub(crate) fn leads(&self) -> bool {
        self.check_leads().is_ok()
    }

    /// Who votes, as far as this replica knows.
    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        self.metrics().membership_config.voter_ids().map(NodeId).collect()
    }

    /// Whether this replica is a voter, and is not known to have been left behind.
    pub(crate) fn votes(&self) -> bool {
        let me = self.node.identity.node.0;
        let is_listed = self
            .raft
            .metrics()
            .borrow()
            .membership_config
            .voter_ids()
            .any(|voter| voter == me);
        is_listed && self.node.departures.of(self.shard).is_none()
    }

    /// Stops this replica for good, with a reason for the operator.
    pub(crate) fn stop(&self, reason: String) {
        tracing::error!(shard = %self.shard, %reason, "this replica is stopping");
        if self.stopped.set(reason).is_ok() {
            let raft = self.raft.clone();
            tokio::spawn(async move { raft.shutdown().await });
        }
    }

    /// What an operator is shown.
    pub(crate) fn status(&self) -> ShardStatus {
        let metrics = self.metrics();
        let fault = self.fault();
        let matched = metrics.replication.iter().flatten();
        let membership = metrics.membership_config.membership();
        ShardStatus {
            shard: self.shard,
            role: role(&metrics, fault.is_some()),
            leader: known_leader(&metrics),
            term: metrics.current_term,
            last_index: metrics.last_log_index,
            applied_index: self.state.applied().last.map(|last| last.index),
            purged_index: metrics.purged.map(|purged| purged.index),
            log_bytes: self.log.bytes(),
            voters: membership.voter_ids().map(NodeId).collect(),
            learners: membership.learner_ids().map(NodeId).collect(),
            matched: matched
                .map(|(node, log_id)| (NodeId(*node), log_id.map(|log_id| log_id.index)))
                .collect(),
            quorum_age_ms: self.followed_since(&metrics).map(|since| milliseconds(since.elapsed())),
            fault: fault
                .or_else(|| self.disk_fault())
                .or_else(|| self.damage_fault())
                .or_else(|| self.rows_fault())
                .or_else(|| self.time.own_clock_is_off().then(|| "this node's clock is off".into()))
                .or_else(|| self.room_fault()),
        }
    }
}

/// What a replica found in the store.
struct OpenedShard {
    state: Arc<ShardState>,
    log: ShardLog,
    founding: Founding,
    time_ms: u64,
}

async fn open_store(
    node: &Arc<Node>,
    shard: ShardId,
    feed: Option<Arc<SystemFeed>>,
) -> Result<OpenedShard, StoreFailed> {
    let node = Arc::clone(node);
    let opened = threads::blocking(move || {
        let mut state = ShardState::open(shard, Arc::clone(&node.store), node.writer.clone(), feed)?;
        state.limits = node.options.limits;
        let log = ShardLog::open(LogParts {
            node: node.identity.node,
            shard,
            store: Arc::clone(&node.store),
            writer: node.writer.clone(),
            reads: node.pools.logs.clone(),
            cache_bytes_max: node.options.log_cache_bytes,
            limits: node.options.limits,
            applied_next: state.applied_next(),
        })?;
        Ok(OpenedShard {
            founding: Founding::load(node.store.as_ref(), shard)?,
            time_ms: time_of(&state, shard)?,
            state: Arc::new(state),
            log,
        })
    });
    opened.await.unwrap_or_else(|e| {
        Err(StoreFailed {
            doing: "opening a shard",
            reason: e.to_string(),
        })
    })
}

fn raft_config(node: &Node, shard: ShardId) -> Result<Arc<Config>, StoreFailed> {
    let timers = node.options.timers;
    let config = Config {
        cluster_name: format!("shard {shard}"),
        heartbeat_interval: timers.heartbeat_ms,
        election_timeout_min: timers.election_min_ms,
        election_timeout_max: timers.election_max_ms,
        // Until all shards of the node are open: nobody can call it before.
        enable_elect: false,
        // Snapshots and purges are driven by `upkeep`, from bytes and age.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: node.options.limits.well_behind_max,
        max_payload_entries: node.options.limits.append_entries_max,
        ..Config::default()
    };
    let valid = config.validate().map_err(|e| StoreFailed {
        doing: "reading raft's timers",
        reason: e.to_string(),
    })?;
    Ok(Arc::new(valid))
}

/// What the shard's last entry was stamped with. Blocks on the store.
///
/// # Errors
/// When the store fails.
pub(super) fn time_of(state: &ShardState, shard: ShardId) -> Result<u64, StoreFailed> {
    match answer_from(state, shard, &Query::Summary, ReadPurpose::Serve) {
        Ok(Ok(Found::Summary(summary))) => Ok(summary.time_ms),
        other => Err(StoreFailed {
            doing: "reading a shard's time",
            reason: format!("{other:?}"),
        }),
    }
}

fn answer_from(state: &ShardState, shard: ShardId, query: &Query, purpose: ReadPurpose) -> Result<Answer, String> {
    let mut answered = Err("the store returned no read view".to_owned());
    state.store.with_view(purpose, &mut |view| {
        let rows = ShardRows::live(view, shard).map_err(|e| e.to_string());
        answered = rows.and_then(|rows| answer(&rows, query).map_err(|e| e.to_string()));
    });
    answered
}

fn fault_of_pool(fault: PoolFault) -> ShardFault {
    match fault {
        PoolFault::Full => ShardFault::Busy,
        PoolFault::Panicked => ShardFault::Fatal("the query failed".into()),
    }
}

fn membership_fault(error: &RaftError<u64, openraft::error::ClientWriteError<u64, EmptyNode>>) -> ShardFault {
    use openraft::error::ClientWriteError;
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => ShardFault::NotLeader {
            leader: forward.leader_id.map(NodeId),
        },
        RaftError::APIError(ClientWriteError::ChangeMembershipError(e)) => ShardFault::Unavailable(e.to_string()),
        RaftError::Fatal(e) => ShardFault::Fatal(e.to_string()),
    }
}

/// Why Raft runs no more. After a panic it says nothing: then nobody is left to write its metrics.
fn ended(metrics: &watch::Receiver<RaftMetrics>) -> Option<String> {
    let said = metrics.borrow().running_state.as_ref().err().map(ToString::to_string);
    let panicked = || metrics.has_changed().is_err();
    said.or_else(|| panicked().then(|| "it aborted: check this node's log and restart the node".to_owned()))
}

fn role(metrics: &RaftMetrics, stopped: bool) -> ShardRole {
    match metrics.state {
        _ if stopped => ShardRole::Stopped,
        ServerState::Leader => ShardRole::Leader,
        ServerState::Follower => ShardRole::Follower,
        ServerState::Candidate => ShardRole::Candidate,
        ServerState::Learner => ShardRole::Learner,
        ServerState::Shutdown => ShardRole::Stopped,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_raft_that_panicked_does_not_look_as_if_it_ran() {
        let (metrics, seen) = watch::channel(RaftMetrics::new_initial(1));
        assert_eq!(ended(&seen), None);
        drop(metrics);
        assert!(ended(&seen).is_some_and(|why| why.contains("restart the node")));
    }
}
