//! Keeps stores from before a restore away from those after it, even if they have never met (DUR-5).
//!
//! A restore draws an id, its lineage, which Raft messages carry (`envelope`). A cluster that was never restored has none.
//! ```text
//! this store            its peer    outcome
//! any                   the same    they work together
//! empty                 has one     this store adopts it, and keeps it for good with its first entry
//! has entries, no id    has one     this store is quarantined, and rejoins empty (`renewal`)
//! has one               has none    the peer is refused, and the response makes it do one of the above
//! has entries and id    another     the peer is refused: neither can tell which restore the operator wants
//! ```
//! An id is `time of the restore in ms (64 bits) | random (64 bits)`. A clock may be wrong, so the time quarantines nobody.
//! It only keeps a store of an earlier restore from quarantining one of a later restore (`node_parts`).
//!
//! Releases before 0.4 send no lineage, so the restore of a backup that they can open draws none.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clock::Rng;
use futures::StreamExt;
use ids::{NodeId, ShardId};
use parking_lot::Mutex;
use wire::CallKind;

use super::departure::ASKED_AT_ONCE;
use super::envelope::{RaftFault, UpkeepAnswer, UpkeepMessage};
use super::layout;
use super::node_parts::Node;
use super::shards::Running;
use super::types::{from_value, to_value};
use super::writer::{Durability, Writer};
use crate::shard::{ReadSpaces, Space, StoreFailed, WriteSet};

const RANDOM_BITS: u32 = 64;
const TOLD_WITHIN: Duration = Duration::from_secs(1);

/// The restore that a store's entries descend from.
pub(crate) struct Lineage {
    writer: Writer,
    id: Mutex<Option<u128>>,
    /// The store has entries, or is about to get some.
    is_fixed: AtomicBool,
    /// Held while the id is written.
    adopting: tokio::sync::Mutex<()>,
}

impl Lineage {
    /// Blocks on the store.
    pub(super) fn load(store: &dyn ReadSpaces, writer: Writer) -> Result<Self, StoreFailed> {
        let value = store.get(Space::State, &layout::lineage())?;
        Ok(Self {
            writer,
            id: Mutex::new(value.map(|value| from_value(&value)).transpose()?),
            is_fixed: AtomicBool::new(false),
            adopting: tokio::sync::Mutex::default(),
        })
    }

    /// The row with a new id.
    pub(super) fn of_restore(now_ms: u64, rng: &dyn Rng) -> WriteSet {
        Self::row((u128::from(now_ms) << RANDOM_BITS) | (rng.u128() >> RANDOM_BITS))
    }

    fn row(id: u128) -> WriteSet {
        let mut set = WriteSet::new();
        set.put(Space::State, layout::lineage(), to_value(&id));
        set
    }

    pub(super) fn id(&self) -> Option<u128> {
        *self.id.lock()
    }

    /// Whether `theirs` is the id of an earlier restore.
    pub(super) fn is_later_than(&self, theirs: Option<u128>) -> bool {
        let both = self.id().zip(theirs);
        both.is_some_and(|(own, theirs)| own >> RANDOM_BITS > theirs >> RANDOM_BITS)
    }

    pub(super) fn fix(&self) {
        self.is_fixed.store(true, Ordering::SeqCst);
    }

    fn is_fixed(&self) -> bool {
        self.is_fixed.load(Ordering::SeqCst)
    }

    /// Adopts a lineage if the store is empty. Returns whether the store has it now.
    pub(super) async fn join(&self, theirs: Option<u128>, brings_entries: bool) -> Result<bool, StoreFailed> {
        if self.is_fixed() {
            return Ok(self.id() == theirs);
        }
        let _adopting = self.adopting.lock().await;
        if let Some(id) = theirs
            && !self.is_fixed()
            && (brings_entries || self.id() != theirs)
        {
            // In memory first, because the caller may be cancelled. No later entry survives without the row (STORE-2).
            *self.id.lock() = theirs;
            self.writer.write(Self::row(id), Durability::Unsynced).await?;
        }
        let is_shared = self.id() == theirs;
        if is_shared && brings_entries {
            self.fix();
        }
        Ok(is_shared)
    }
}

impl Node {
    /// Refuses a request or response of another lineage.
    pub(super) async fn check_lineage(
        &self,
        peer: NodeId,
        theirs: Option<u128>,
        brings_entries: bool,
    ) -> Result<(), RaftFault> {
        let joined = self.lineage.join(theirs, brings_entries).await;
        if joined.map_err(|e| RaftFault::Stopped(e.to_string()))? {
            return Ok(());
        }
        if self.lineage.id().is_none() && !self.peers.is_restored {
            self.enter_quarantine(format!(
                "node {peer} has metadata that an operator has restored, and this node's store is from before that"
            ));
        }
        Err(RaftFault::Stopped(self.other_restore(peer)))
    }

    fn other_restore(&self, peer: NodeId) -> String {
        let me = self.identity.node;
        format!("the metadata stores of nodes {peer} and {me} are not from the same restore: set the earlier one aside")
    }
}

impl Running {
    /// The system shard's leader tells all nodes, because some may share no shard with a restored store.
    pub(super) async fn announce_lineage(&self, nodes: &[NodeId]) {
        let (node, shard) = (&self.node, ShardId::SYSTEM);
        let leads = self.groups.get(shard).is_some_and(|group| group.leads());
        if !leads || node.lineage.id().is_none() {
            return;
        }
        // Any question carries the lineage. The digests are not used.
        let (kind, message) = (CallKind::RaftUpkeep, &UpkeepMessage::Digests);
        let told = futures::stream::iter(self.others(nodes)).map(|peer| async move {
            let response = node
                .exchange::<_, UpkeepAnswer>(peer, shard, kind, message, TOLD_WITHIN)
                .await;
            // Two restored stores that each lead alone exchange nothing else.
            if response.is_ok_and(|(header, _)| header.lineage.is_some() && header.lineage != node.lineage.id()) {
                tracing::error!("{}", node.other_restore(peer));
            }
        });
        told.buffer_unordered(ASKED_AT_ONCE).count().await;
    }

    /// An empty store asks a member of the system shard before it founds a shard. False if none has responded.
    pub(super) async fn learn_lineage(&self, nodes: &[NodeId]) -> bool {
        if self.node.lineage.is_fixed() {
            return true;
        }
        let Some(group) = self.groups.get(ShardId::SYSTEM) else {
            return false;
        };
        let asked = futures::stream::iter(self.others(nodes))
            .map(|peer| group.members_told_by(peer))
            .buffer_unordered(ASKED_AT_ONCE)
            .filter_map(std::future::ready);
        std::pin::pin!(asked).next().await.is_some()
    }

    fn others(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let me = self.node.identity.node;
        nodes.iter().copied().filter(|node| *node != me).collect()
    }
}
