//! Detects that this node was removed from a shard, and deactivates its replica.
//!
//! DUR-5   A leader sends nothing to non-members, so a removed replica keeps its outdated member list. It would start elections
//! forever without winning. And if a node on that list lost its store, the empty replacement would vote for it. So the replica
//! queries its peers:
//! ```text
//! replica       Members ────>  the nodes it knows; a member confirms its response like a read (CON-1)
//!               syncs a departure note: the shard's log position, at which this node is no longer a member
//!               from then on sends no Raft messages and starts no elections
//!  leader       adds the node again: once its log reaches that position, its member list is as new and the note is deleted
//! ```
//! The same note deactivates a replica that has lost entries, after an operator has accepted that loss for other shards. Until it
//! has regained what the shard had committed, it starts no election and votes for no candidate that lacks those entries too
//! (`recovery`). This also applies to a replica whose store was rolled back, for example by a VM snapshot: a heartbeat shows
//! which entries it had acknowledged. And it applies to a replica that passes outdated member lists while it catches up.
//!
//! Knows: one replica and its peers. Must not know: why the check is requested (`renewal`, `node::work`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use ids::{NodeId, ShardId};
use openraft::ServerState;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use wire::CallKind;

use super::envelope::{UpkeepAnswer, UpkeepMessage};
use super::feed::HISTORY_APART;
use super::group::ShardGroup;
use super::introductions::member_lists;
use super::layout;
use super::shards::Shards;
use super::types::{Entry, LogId, from_value, to_value};
use super::writer::{Durability, Writer};
use crate::shard::{ReadSpaces, Space, StoreFailed, WriteSet};

/// How many nodes are asked at once about one shard.
pub(super) const ASKED_AT_ONCE: usize = 8;
/// A member must apply all that is committed before it responds. With slow disks under load that takes several syncs.
const PROOF_WITHIN: Duration = Duration::from_secs(8);

/// Who belonged to a shard at some moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Members {
    /// The last entry that was applied then.
    pub(crate) at: LogId,
    /// Voters and learners.
    pub(crate) nodes: BTreeSet<NodeId>,
}

/// Whether a log that ends at `last` has come as far as `at`. After a recovery it may continue in a lower term.
pub(super) fn reaches(last: Option<LogId>, at: LogId) -> bool {
    last.is_some_and(|last| last >= at || last.index / HISTORY_APART > at.index / HISTORY_APART)
}

/// The shards that this node knows to have gone on without it.
pub(crate) struct Departures {
    writer: Writer,
    noted: Mutex<BTreeMap<ShardId, Members>>,
    /// Held while a note is written, so that what is kept in memory is what is on the disk.
    noting: tokio::sync::Mutex<()>,
}

impl Departures {
    /// Loads what was noted of the shards up to `key_shards`. Blocks on the store.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) fn load(store: &dyn ReadSpaces, writer: Writer, key_shards: u64) -> Result<Self, StoreFailed> {
        let mut noted = BTreeMap::new();
        for shard in (0..=key_shards).map(ShardId) {
            if let Some(value) = store.get(Space::State, &layout::departure(shard))? {
                noted.insert(shard, from_value(&value)?);
            }
        }
        Ok(Self {
            writer,
            noted: Mutex::new(noted),
            noting: tokio::sync::Mutex::default(),
        })
    }

    /// Who went on, when this node is known to have been left behind.
    pub(crate) fn of(&self, shard: ShardId) -> Option<Members> {
        self.noted.lock().get(&shard).cloned()
    }

    /// Notes where a shard was when it had gone on.
    ///
    /// # Errors
    /// When the store fails.
    pub(super) async fn note(&self, shard: ShardId, members: Members) -> Result<(), StoreFailed> {
        let _noting = self.noting.lock().await;
        if self.of(shard).is_some_and(|known| known.at >= members.at) {
            return Ok(());
        }
        let mut set = WriteSet::new();
        set.put(Space::State, layout::departure(shard), to_value(&members));
        // Silent first: whoever is told afterwards that this replica is no danger may rely on it.
        self.noted.lock().insert(shard, members);
        self.writer.write(set, Durability::Synced).await
    }

    /// Ends the note of a shard when the replica's log, up to `last`, has come to where the shard had gone on. Returns
    /// whether it has.
    async fn end(&self, shard: ShardId, last: Option<LogId>) -> Result<bool, StoreFailed> {
        let _noting = self.noting.lock().await;
        if self.of(shard).is_some_and(|known| !reaches(last, known.at)) {
            return Ok(false);
        }
        let mut set = WriteSet::new();
        set.remove(Space::State, layout::departure(shard));
        self.writer.write(set, Durability::Synced).await?;
        self.forget(shard);
        Ok(true)
    }

    /// The note of a shard was removed from the store.
    pub(super) fn forget(&self, shard: ShardId) {
        self.noted.lock().remove(&shard);
    }
}

impl Shards {
    /// Asks whether shards have gone on without this node, and removes the replicas that others have replaced. `nodes` are those
    /// of the cluster.
    pub async fn look_for_departures(&self, nodes: &[NodeId]) {
        let Ok(running) = self.running() else { return };
        let me = running.node.identity.node;
        if let Some(group) = running.groups.iter().find(|group| group.may_have_left()) {
            // After a recovery, only a node that this one has never talked to may know that its store was abandoned.
            let is_unknown = |node: &NodeId| *node != me && running.node.peers.incarnation(*node).is_none();
            let unknown: Vec<NodeId> = nodes.iter().copied().filter(is_unknown).collect();
            let asked = futures::stream::iter(unknown).map(|node| group.members_told_by(node));
            asked.buffer_unordered(ASKED_AT_ONCE).count().await;
        }
        // A leader that has started over since a recovery does not know which stores that abandoned, and would take them in.
        let told =
            futures::stream::iter(nodes.to_vec()).map(|node| running.node.tell_if_given_up(node, ShardId::SYSTEM));
        told.buffer_unordered(ASKED_AT_ONCE).count().await;
        running.announce_lineage(nodes).await;
        let looks = running.groups.iter().map(|group| async move {
            if group.may_have_left()
                && let Err(e) = group.went_on_without(me).await
            {
                tracing::warn!(shard = %group.shard, error = %e, "could not record that this node left the shard");
            }
        });
        futures::future::join_all(looks).await;
        self.remove_replaced(&running).await;
    }
}

impl ShardGroup {
    /// A replica that has missed its removal stands for election; one that has seen it, or never voted, is a learner.
    fn may_have_left(&self) -> bool {
        let is_outside = matches!(self.metrics().state, ServerState::Candidate | ServerState::Learner);
        is_outside && self.last_entry().is_some() && self.node.departures.of(self.shard).is_none()
    }

    /// Whether the shard has gone on without this node and without `other`. If so, this replica is silent when the call
    /// returns.
    ///
    /// # Errors
    /// When the store fails.
    pub(super) async fn went_on_without(&self, other: NodeId) -> Result<bool, StoreFailed> {
        let Some(now) = self.members_as_told().await else {
            return Ok(false);
        };
        let counted = [self.node.identity.node, other]
            .iter()
            .any(|node| now.nodes.contains(node));
        // Whoever still leads by an old list learns from those it sends to that it does no more.
        let leads = self.metrics().state == ServerState::Leader;
        if counted || leads || self.log.last() >= Some(now.at) {
            return Ok(false);
        }
        self.allow_elections(false);
        self.node.departures.note(self.shard, now).await?;
        Ok(true)
    }

    /// This replica has confirmed the entries up to `confirmed` to the leader, and has them no more. With its vote a
    /// majority could forget what was acknowledged, so it is silent until it has them again.
    ///
    /// # Errors
    /// When the store fails.
    pub(super) async fn was_put_back(&self, confirmed: LogId) -> Result<(), StoreFailed> {
        let departures = &self.node.departures;
        if departures.of(self.shard).is_some_and(|known| known.at >= confirmed) {
            return Ok(());
        }
        tracing::error!(shard = %self.shard, %confirmed, "this replica has lost acknowledged entries and will not vote");
        self.allow_elections(false);
        let nodes = self.voters();
        departures.note(self.shard, Members { at: confirmed, nodes }).await
    }

    /// Entries may bring a member list that the leader's, at entry `current`, has replaced. If the leader failed just then, this
    /// replica would start an election by that list, and a node on it that has an empty store by now would vote for it.
    pub(super) async fn note_outdated_members(
        &self,
        entries: &[Entry],
        current: Option<LogId>,
    ) -> Result<(), StoreFailed> {
        let me = self.node.identity.node.0;
        let Some(at) = current.filter(|_| member_lists(entries).any(|list| list.voter_ids().any(|voter| voter == me)))
        else {
            return Ok(());
        };
        if !reaches(self.last_entry().max(entries.last().map(|entry| entry.log_id)), at) {
            let nodes = self.voters();
            self.node.departures.note(self.shard, Members { at, nodes }).await?;
            self.allow_elections(false);
        }
        Ok(())
    }

    /// Whether this replica is left behind. The note ends when its log has come to where the shard had gone on.
    pub(super) async fn is_left_behind(&self) -> bool {
        let departures = &self.node.departures;
        departures.of(self.shard).is_some() && !matches!(departures.end(self.shard, self.log.last()).await, Ok(true))
    }

    /// Whether a candidate with entries up to `last` lacks some that this replica should have and has not. One that has them
    /// all gets its vote: with the others gone, nobody else could bring them.
    pub(super) async fn lets_forget(&self, last: Option<LogId>) -> bool {
        let lacks = |known: Members| !reaches(last, known.at);
        self.is_left_behind().await && self.node.departures.of(self.shard).is_some_and(lacks)
    }

    /// Who belongs to the shard now, by the word of a member.
    pub(super) async fn members_as_told(&self) -> Option<Members> {
        let listed = self.voters();
        let (likely, others): (Vec<_>, Vec<_>) = self
            .node
            .peers
            .known()
            .into_iter()
            .partition(|node| listed.contains(node));
        let asked = futures::stream::iter(likely.into_iter().chain(others))
            .map(|node| self.members_told_by(node))
            .buffer_unordered(ASKED_AT_ONCE)
            .filter_map(std::future::ready);
        std::pin::pin!(asked).next().await
    }

    /// Who belongs to the shard now, if `node` proves that its replica is up to date.
    pub(super) async fn members_told_by(&self, node: NodeId) -> Option<Members> {
        let (kind, message) = (CallKind::RaftUpkeep, &UpkeepMessage::Members);
        match self.node.ask_peer(node, self.shard, kind, message, PROOF_WITHIN).await {
            Ok(UpkeepAnswer::Members(members)) => members,
            _ => None,
        }
    }

    /// Who belongs to the shard now; none when this replica cannot prove it.
    pub(super) async fn members_now(&self) -> Option<Members> {
        self.catch_up().await.ok()?;
        let applied = self.state.applied();
        let nodes = applied.membership.nodes().map(|(id, _)| NodeId(*id)).collect();
        applied.last.map(|at| Members { at, nodes })
    }
}
