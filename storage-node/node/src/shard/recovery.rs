//! Recovers shards from one node's surviving data, after an operator has accepted the loss (DUR-5).
//!
//! Each shard that the plan (`recovery_plan`) assigns to this node applies its whole log, and then has this node as its only
//! voter. Acknowledged writes in that log survive. Writes that were only in the lost stores are gone, and processes reload their
//! copies (`feed`). A shard may also come from a backup on this node (`recovery_backup`).
//!
//! The lost nodes may return with intact stores, and would still form a majority among themselves. So their stores are abandoned
//! before the shards restart:
//! ```text
//! this node    checks that the plan is valid    meanwhile a damaged store neither votes nor counts as intact
//!              durably records that it rejects all messages from the lost nodes' current stores
//!              GiveUp ──────────────────────>   every other node does the same, once it considers the lost nodes down;
//!                                               nodes that do not confirm are reported
//!              becomes the only voter, and starts
//! a lost node  learns this from the first node that it contacts, stops participating, and rejoins with an empty store
//! ```
//! Knows: logs, votes, peers. Must not know: how a lost node rejoins (`renewal`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::TimelineSwitch;
use clock::threads;
use ids::{NodeId, ShardId};
use metadata::command::{Command, RecordCondition};
use metadata::query::Query;
use openraft::CommittedLeaderId;
use tokio::time::Instant;
use wire::CallKind;
use wire::calls::{ReadFrom, ShardFault};

use super::departure::Members;
use super::earlier_state::EarlierState;
use super::envelope::{RaftFault, UpkeepAnswer, UpkeepMessage, VoteAnswer, VoteMessage};
use super::feed::in_new_history;
use super::group::{ShardGroup, time_of};
use super::log::{READ_BYTES_MAX, read_entries};
use super::options::Damage;
use super::recovery_backup::{self, Loaded};
use super::recovery_plan::{LogPosition, RecoveryPlan, Replica, ShardRecovery, StoreReport, StoreSurvey};
use super::renewal::{ALIVE_WITHIN, fatal, refuse_living};
use super::restore::{RECOVERED, RESTORED_KEY, RESTORED_TABLE};
use super::shard_rows::generations;
use super::shards::{Life, Running, Shards};
use super::snapshot::read_parts;
use super::state::ShardState;
use super::types::{LogId, Vote};
use super::writer::Durability;
use crate::shard::node_parts::Node;
use crate::shard::{StoreFailed, WriteSet};

/// How long a shard gets to prove that it has a majority.
const MAJORITY_WITHIN: Duration = Duration::from_secs(3);
/// How long another node may take to show that it is not lost.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// How long the other nodes may take to refuse the stores that are given up: for a while they count them as alive.
const REFUSED_WITHIN: Duration = ALIVE_WITHIN.saturating_add(ANSWER_WITHIN);
/// The pause before a node is told again.
const TOLD_AGAIN: Duration = Duration::from_millis(500);
/// How long the last user of a stopped replica may take to let go of it.
const RELEASED_WITHIN: Duration = Duration::from_secs(60);
/// How long a recovered shard may take to have a leader.
const LEADS_WITHIN: Duration = Duration::from_secs(10);
/// The pause between two looks.
const LOOK: Duration = Duration::from_millis(20);

impl Shards {
    /// What this node's store holds, also if it is quarantined.
    pub async fn survey(&self) -> StoreReport {
        let me = self.inner.options.node;
        let _turn = self.inner.renewing.lock().await;
        let status = self.status();
        if let Some(why) = status.store_failed {
            return StoreReport::Hidden(format!("the metadata store of node {me} has failed ({why})"));
        }
        let quarantine = status.quarantine;
        let running = match self.examined().await {
            Ok(running) => running,
            Err(ShardFault::Quarantined(why)) => return StoreReport::Lost(quarantine.unwrap_or(why)),
            Err(why) => return StoreReport::Hidden(format!("node {me}: {why}")),
        };
        let groups: Vec<_> = running.groups.iter().collect();
        let left = |group: &Arc<ShardGroup>| Some((group.shard, position(group.node.departures.of(group.shard)?.at)));
        let left = groups.iter().filter_map(left).collect();
        let read = threads::blocking(move || groups.iter().filter_map(|group| replica(group)).collect()).await;
        let report = match read {
            Ok(replicas) => StoreReport::Read(StoreSurvey {
                incarnation: running.node.identity.incarnation,
                doubt: quarantine.or_else(|| running.node.quarantined()),
                former_stores: running.node.peers.former_stores(),
                replicas,
                left,
                marks_shards: true,
                key_shards: running.node.key_shards.lock().ready,
                has_lineage: running.node.lineage.id().is_some(),
            }),
            Err(why) => StoreReport::Hidden(format!("node {me}: {why}")),
        };
        self.end_examination(running).await;
        report
    }

    /// Makes this node the only voter of the shards that the plan takes from it, and gives up the plan's stores. Returns
    /// the nodes that have not confirmed that they refuse those.
    ///
    /// # Errors
    /// When the plan no longer holds, this node's store is empty or cannot be read, or no leader comes of it.
    pub async fn recover(&self, plan: RecoveryPlan) -> Result<BTreeSet<NodeId>, ShardFault> {
        // A caller that goes away must not leave the shards stopped.
        let shards = self.clone();
        let recovering = tokio::spawn(async move { shards.carry_out(&plan).await });
        recovering.await.map_err(|e| ShardFault::Fatal(e.to_string()))?
    }

    async fn carry_out(&self, plan: &RecoveryPlan) -> Result<BTreeSet<NodeId>, ShardFault> {
        let _turn = self.inner.renewing.lock().await;
        let running = self.examined().await?;
        let own = own_part(&running, plan);
        let prepared = async {
            Ok((
                check(&running, plan, &own).await?,
                recovery_backup::load(&running, &own).await?,
            ))
        };
        let prepared: Result<_, ShardFault> = prepared.await;
        let (notes, mut loaded) = match prepared {
            Ok(prepared) => prepared,
            Err(why) => {
                self.end_examination(running).await;
                return Err(why);
            }
        };
        let shards: Vec<_> = own.iter().map(|one| one.shard).collect();
        let given_up: BTreeSet<NodeId> = plan.given_up.keys().copied().collect();
        tracing::error!(
            ?shards,
            ?given_up,
            "an operator has accepted data loss: these shards continue with only this node"
        );
        self.set_life(Life::Quarantined("its shards are being recovered".into()));
        running.end().await;
        let node = Arc::clone(&running.node);
        released(&running).await?;
        drop(running);
        let stores = node.peers.stores_of(&given_up);
        node.peers.give_up(&stores).await.map_err(fatal)?;
        let untold = tell_others(&node, stores, plan).await;
        for (shard, members) in notes {
            node.departures.note(shard, members).await.map_err(fatal)?;
        }
        for one in own {
            let (source, loaded) = (Arc::clone(&node), loaded.remove(&one.shard));
            let written = threads::blocking(move || sole_voter(&source, &one, loaded)).await;
            written.map_err(|e| ShardFault::Fatal(e.to_string()))?.map_err(fatal)?;
            let synced = node.writer.write(WriteSet::new(), Durability::Synced).await;
            synced.map_err(fatal)?;
        }
        drop(node);
        if !self.is_closed().await {
            return Err(still_in_use());
        }
        let life = self.live(self.options(Damage::Accept)).await;
        self.serve(life.map_err(|e| ShardFault::Fatal(e.to_string()))?).await;
        for shard in &shards {
            self.wait_for_leader(*shard, LEADS_WITHIN).await?;
        }
        Ok(untold)
    }

    /// Closes a store that was opened for questions alone.
    async fn end_examination(&self, running: Arc<Running>) {
        if !matches!(self.life(), Life::Running(_)) {
            running.end().await;
            drop(running);
            self.is_closed().await;
        }
    }

    /// The running shards. A store that takes no part is opened for questions alone, and takes none meanwhile either.
    async fn examined(&self) -> Result<Arc<Running>, ShardFault> {
        if let Life::Running(running) = self.life() {
            return Ok(running);
        }
        match self.live(self.options(Damage::Examine)).await {
            Ok(Life::Running(running)) => Ok(running),
            Ok(Life::Quarantined(reason) | Life::Full(reason)) => Err(ShardFault::Quarantined(reason)),
            Err(e) => Err(ShardFault::Fatal(e.to_string())),
        }
    }
}

impl Node {
    /// A node without replicas sends no Raft message, so it learns only from one that its store was given up. This node
    /// leads `shard`: in one that it has left it sends none either.
    pub(super) async fn tell_if_given_up(&self, node: NodeId, shard: ShardId) {
        if self.peers.awaits_new_store(node) {
            let (kind, message) = (CallKind::RaftVote, VoteMessage::Room);
            let told = self.exchange::<_, VoteAnswer>(node, shard, kind, &message, ANSWER_WITHIN);
            // If nobody had met that store, the next one to speak would be taken for it.
            if let Ok((header, Err(RaftFault::ReceiverReplaced))) = told.await {
                self.peers.meet(node, header.incarnation).await.ok();
            }
        }
    }

    /// Gives up the stores of those nodes that have said nothing of late, because another node has; returns them.
    pub(super) async fn give_up_silent(
        &self,
        mut stores: BTreeMap<NodeId, Option<u128>>,
    ) -> Result<BTreeSet<NodeId>, StoreFailed> {
        stores.retain(|node, _| refuse_living(self, *node).is_ok());
        self.peers.give_up(&stores).await?;
        Ok(stores.into_keys().collect())
    }
}

fn log_id(at: LogPosition) -> LogId {
    LogId::new(CommittedLeaderId::new(at.term, at.leader), at.index)
}

pub(super) fn position(entry: LogId) -> LogPosition {
    LogPosition {
        term: entry.leader_id.term,
        leader: entry.leader_id.node_id,
        index: entry.index,
    }
}

/// `None` for one that is empty or unreadable. Blocks on the store.
fn replica(group: &ShardGroup) -> Option<(ShardId, Replica)> {
    let (applied, logged) = (group.state.applied(), group.metrics().membership_config);
    // A Raft that has only just started may not show its members yet.
    let membership = if group.is_initialized() {
        &*logged
    } else {
        &applied.membership
    };
    let voters = membership.membership().get_joint_config().iter();
    let replica = Replica {
        last: position(group.last_entry()?),
        time_ms: time_of(&group.state, group.shard).ok()?,
        voters: voters.map(|set| set.iter().copied().map(NodeId).collect()).collect(),
        behind: group
            .node
            .departures
            .of(group.shard)
            .map(|members| position(members.at)),
        // A leader whose voters have never answered it still counts as leading, but its shard needs a recovery.
        leads: group.leads() && group.followed_since(&group.metrics()).is_some(),
        // Only a quarantined store is read whole: that takes long, and such a store serves nobody.
        unreadable: group.node.quarantined().is_some()
            && read_parts(&group.state, Vote::default(), &mut |_| true).is_err(),
    };
    Some((group.shard, replica))
}

/// The shards that this node recovers now. A quarantined store loads no backup: so many writes could hide its damage from
/// the next start. It is sound after its own replicas' turn.
fn own_part(running: &Running, plan: &RecoveryPlan) -> Vec<ShardRecovery> {
    let (me, in_doubt) = (running.node.identity.node, running.node.quarantined().is_some());
    let own = plan.shards.iter().filter(|one| one.source == me);
    own.filter(|one| !in_doubt || one.backup.is_none()).cloned().collect()
}

/// Checks that the plan holds for this node. Returns the notes that keep a quarantined store from voting in the other
/// shards until it has caught up: it may lack what they have decided with it.
async fn check(
    running: &Running,
    plan: &RecoveryPlan,
    own: &[ShardRecovery],
) -> Result<BTreeMap<ShardId, Members>, ShardFault> {
    let (me, in_doubt) = (running.node.identity.node, running.node.quarantined().is_some());
    if own.is_empty() || plan.given_up.contains_key(&me) {
        return Err(ShardFault::BadCall(format!("the plan takes no shard from node {me}")));
    }
    let checks = running.groups.iter().map(|group| async move {
        let (shard, last) = (group.shard, group.last_entry());
        let changed = || ShardFault::Unavailable(format!("shard {shard} has changed since the recovery was planned"));
        match plan.shards.iter().find(|one| one.shard == shard) {
            Some(one) if own.contains(one) => {
                let has_majority = answers(&group).await || group.members_as_told().await.is_some();
                let is_as_planned = match one.backup {
                    Some(_) => last.is_none_or(|last| last.index <= one.last.index),
                    None => last.map(position) == Some(one.last),
                };
                if has_majority || !is_as_planned {
                    return Err(changed());
                }
                Ok(None)
            }
            _ if !in_doubt || last.is_none() => Ok(None),
            Some(one) => {
                let (at, nodes) = (in_new_history(log_id(one.last)), BTreeSet::from([one.source]));
                Ok(Some((shard, Members { at, nodes })))
            }
            None => Ok(Some((shard, group.members_as_told().await.ok_or_else(changed)?))),
        }
    });
    let notes = futures::future::try_join_all(checks).await?;
    Ok(notes.into_iter().flatten().collect())
}

/// Whether a replica here proves that its shard has a majority.
async fn answers(group: &ShardGroup) -> bool {
    let asked = group.query(Query::Summary, ReadFrom::AnyReplica);
    matches!(tokio::time::timeout(MAJORITY_WITHIN, asked).await, Ok(Ok(_)))
}

/// Has every other node refuse the same stores; returns those that have not confirmed it in time. The lost ones learn from
/// this node what they are, and from the others while it is away.
async fn tell_others(node: &Node, stores: BTreeMap<NodeId, Option<u128>>, plan: &RecoveryPlan) -> BTreeSet<NodeId> {
    let given_up: &BTreeSet<NodeId> = &stores.keys().copied().collect();
    let (kind, message) = (CallKind::RaftUpkeep, &UpkeepMessage::GiveUp { stores });
    let mut others = node.peers.known();
    // A quarantined source takes no message, and refuses them when its own turn comes.
    others.retain(|other| !plan.shards.iter().any(|one| one.source == *other && one.damaged));
    let told = others.into_iter().map(|other| async move {
        let until = Instant::now() + REFUSED_WITHIN;
        loop {
            let told = node
                .exchange(other, ShardId::SYSTEM, kind, message, ANSWER_WITHIN)
                .await;
            match told {
                Ok((_, Ok(UpkeepAnswer::GivenUp(silent)))) if silent == *given_up => return None,
                answer if Instant::now() >= until => {
                    tracing::warn!(node = %other, ?answer, "the node may still accept messages from the lost nodes");
                    return Some(other);
                }
                _ => tokio::time::sleep(TOLD_AGAIN).await,
            }
        }
    });
    futures::future::join_all(told).await.into_iter().flatten().collect()
}

/// Waits until nothing of the stopped replicas applies any more, so that the next ones begin where the rows are.
async fn released(running: &Running) -> Result<(), ShardFault> {
    let waiting = async {
        // The group itself, and nobody else.
        while running.groups.iter().any(|group| Arc::strong_count(&group.state) > 1) {
            tokio::time::sleep(LOOK).await;
        }
    };
    tokio::time::timeout(RELEASED_WITHIN, waiting)
        .await
        .map_err(|_| still_in_use())
}

fn still_in_use() -> ShardFault {
    ShardFault::Fatal("the stopped shards are still in use: restart this process and retry".into())
}

/// Makes this node the only voter of a shard, with the rows `loaded` from a backup, or else with all that its log holds.
/// Blocks on the store.
fn sole_voter(node: &Node, planned: &ShardRecovery, loaded: Option<Loaded>) -> Result<(), StoreFailed> {
    let (store, shard) = (node.store.as_ref(), planned.shard);
    let (generation, last, digest) = if let Some(Loaded { generation, digest }) = loaded {
        (generation, log_id(planned.last), digest)
    } else {
        let state = ShardState::open(shard, Arc::clone(&node.store), node.writer.clone(), None)?;
        loop {
            let entries = read_entries(store, shard, state.next_index(), u64::MAX, READ_BYTES_MAX)?;
            if entries.is_empty() {
                break;
            }
            state.apply(entries)?;
        }
        let applied = state.applied();
        (
            generations(store, shard)?.live,
            applied.last.unwrap_or_default(),
            applied.digest,
        )
    };
    let mark = TimelineSwitch {
        id: node.rng.u128(),
        at_ms: node.clock.now_ms(),
        as_of_ms: planned.as_of_ms,
        from_backup: planned.backup.is_some(),
    };
    let earlier = EarlierState {
        shard,
        generation,
        last,
        digest,
        mark,
    };
    // The system shard's holds of backups go back too, so reclaim must pause before any node reads them.
    let pause = (shard == ShardId::SYSTEM).then(|| Command::PutRecord {
        table: RESTORED_TABLE.to_owned(),
        key: RESTORED_KEY.to_owned(),
        expect: RecordCondition::Absent,
        value: format!("{RECOVERED}{}", planned.as_of_ms).into(),
    });
    earlier.write(&node.writer, node.identity.node, pause)
}
