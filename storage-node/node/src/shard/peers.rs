//! This node's view of its peers: the incarnation of each peer's store (DUR-5), and each peer's clock.
//!
//! The first incarnation that a peer presents is synced to disk before the peer gets a response. From then on, requests and
//! responses from that node id with another incarnation are rejected, so a node that lost its store cannot vote again under its
//! old identity. [`Peers::forget`] clears the recorded incarnation, as part of removing the node from the cluster.
//!
//! A node whose store an operator has abandoned is recorded as [`GIVEN_UP`], an incarnation that no store has. Each node's former
//! stores are recorded too:
//! ```text
//! abandoned   incarnation (16 bytes, little-endian) ...    oldest first
//! ```
//! None of them is accepted again: a store on a disk that was missing for a while would vote from outdated state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ids::NodeId;
use metadata::rows::Visit;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::envelope::Stores;
use super::layout;
use super::writer::{Durability, Writer};
use crate::shard::{RowStore, Space, StoreFailed, WriteSet};

/// What is known of a node whose store was given up.
const GIVEN_UP: u128 = u128::MAX;

/// The rows of a store that takes these nodes for lost, with whatever stores they had.
pub(super) fn lost(nodes: impl IntoIterator<Item = NodeId>) -> WriteSet {
    let mut set = WriteSet::new();
    for node in nodes {
        set.put(Space::State, layout::peer(node), to_row(&[GIVEN_UP]));
    }
    set
}

/// How many former stores of one node are remembered, the latest ones.
const FORMER_MAX: usize = 256;

/// A node silent for longer than this is away.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// Answers that took longer say nothing about clocks, in milliseconds.
const CLOCK_ROUND_TRIP_MAX_MS: u64 = 500;
/// How long a measure of a peer's clock counts: the clock may have been set since.
const CLOCK_MEASURE_AGE_MAX: Duration = Duration::from_secs(10);

/// The other nodes, as this one has met them.
pub(crate) struct Peers {
    writer: Writer,
    /// A restore built this store.
    pub(super) is_restored: bool,
    incarnations: Mutex<BTreeMap<NodeId, u128>>,
    /// The stores of each node that were given up, oldest first.
    given_up: Mutex<BTreeMap<NodeId, Vec<u128>>>,
    /// Held while a first incarnation is written, so that what is kept in memory is what is on the disk.
    learning: tokio::sync::Mutex<()>,
    /// What their clocks showed, in milliseconds, and when by the steady clock: so a step of the own clock does not look
    /// like one of all the others.
    clocks: Mutex<BTreeMap<NodeId, (u64, Instant)>>,
    /// When each was last heard of, with the store known here.
    heard: Mutex<BTreeMap<NodeId, Instant>>,
    /// Those that do not answer, of whom the log says so once.
    away: Mutex<BTreeSet<NodeId>>,
    /// Those whose known store is gone: nobody makes them members before they are known with another one.
    dismissed: Mutex<BTreeSet<NodeId>>,
}

impl Peers {
    /// Loads what is known. Blocks on the store.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) fn load(store: &Arc<dyn RowStore>, writer: Writer) -> Result<Self, StoreFailed> {
        let read = |key: fn(NodeId) -> Vec<u8>| {
            let mut stores = BTreeMap::new();
            store.scan(
                Space::State,
                &key(NodeId(0)),
                &key(NodeId(u64::MAX)),
                &mut |key, value| {
                    if let Some(node) = layout::peer_node(key) {
                        stores.insert(node, from_row(value));
                    }
                    Visit::Next
                },
            )?;
            Ok::<_, StoreFailed>(stores)
        };
        let known = read(layout::peer)?.into_iter();
        let incarnations = known.filter_map(|(node, stores)| Some((node, *stores.last()?)));
        Ok(Self {
            writer,
            is_restored: store.get(Space::State, &layout::restored())?.is_some(),
            incarnations: Mutex::new(incarnations.collect()),
            given_up: Mutex::new(read(layout::given_up)?),
            learning: tokio::sync::Mutex::default(),
            clocks: Mutex::default(),
            heard: Mutex::default(),
            away: Mutex::default(),
            dismissed: Mutex::default(),
        })
    }

    /// The incarnation under which `node` is known.
    pub(crate) fn incarnation(&self, node: NodeId) -> Option<u128> {
        self.incarnations.lock().get(&node).copied()
    }

    /// Checks the incarnation a peer shows, and keeps it when it is the first. `false`: it is another one's.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) async fn meet(&self, node: NodeId, incarnation: u128) -> Result<bool, StoreFailed> {
        if let Some(known) = self.incarnation(node) {
            if known == incarnation {
                self.heard.lock().insert(node, Instant::now());
                // It was taken for gone, and its disk has come back.
                self.note_welcome(node);
            } else if known == GIVEN_UP && !self.given_up.lock().contains_key(&node) {
                // Nobody had met it before it was given up.
                self.note_given_up(node, incarnation).await?;
            }
            return Ok(known == incarnation);
        }
        let _learning = self.learning.lock().await;
        if let Some(known) = self.incarnation(node) {
            return Ok(known == incarnation);
        }
        self.keep(node, incarnation).await?;
        Ok(true)
    }

    /// Keeps the stores that another node has met, for the nodes that have none here.
    pub(super) async fn register(&self, mut stores: Stores) -> Result<(), StoreFailed> {
        let _learning = self.learning.lock().await;
        stores.retain(|node, _| self.incarnation(*node).is_none());
        if stores.is_empty() {
            return Ok(());
        }
        let mut set = WriteSet::new();
        for (node, store) in &stores {
            set.put(Space::State, layout::peer(*node), to_row(&[*store]));
        }
        self.writer.write(set, Durability::Synced).await?;
        self.incarnations.lock().extend(stores);
        Ok(())
    }

    async fn keep(&self, node: NodeId, incarnation: u128) -> Result<(), StoreFailed> {
        let former = self.living_store(node).filter(|former| *former != incarnation);
        let given_up = former.map(|former| self.given_up_with(node, former));
        let mut set = WriteSet::new();
        set.put(Space::State, layout::peer(node), to_row(&[incarnation]));
        if let Some(stores) = &given_up {
            set.put(Space::State, layout::given_up(node), to_row(stores));
        }
        self.writer.write(set, Durability::Synced).await?;
        self.incarnations.lock().insert(node, incarnation);
        self.given_up.lock().extend(given_up.map(|stores| (node, stores)));
        self.dismissed.lock().remove(&node);
        self.heard.lock().insert(node, Instant::now());
        Ok(())
    }

    /// The stores these nodes were last met with.
    pub(crate) fn stores_of(&self, nodes: &BTreeSet<NodeId>) -> BTreeMap<NodeId, Option<u128>> {
        let given_up = self.given_up.lock();
        let last_given_up = |node| given_up.get(&node)?.last().copied();
        let store = |node| self.living_store(node).or_else(|| last_given_up(node));
        nodes.iter().map(|node| (*node, store(*node))).collect()
    }

    fn living_store(&self, node: NodeId) -> Option<u128> {
        self.incarnation(node).filter(|known| *known != GIVEN_UP)
    }

    /// Whether this store was restored, and has accepted no store of `node` that is still in use.
    pub(crate) fn may_predate_restore(&self, node: NodeId) -> bool {
        self.is_restored && self.living_store(node).is_none()
    }

    /// Refuses what these nodes say with the stores they have, until they are known with new ones. `stores` names those
    /// that another node has met: who was never met here may have started over before it is.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) async fn give_up(&self, stores: &BTreeMap<NodeId, Option<u128>>) -> Result<(), StoreFailed> {
        let _learning = self.learning.lock().await;
        for (node, told) in stores {
            if let Some(store) = self.living_store(*node).or(*told) {
                self.note_given_up(*node, store).await?;
            }
            if self.incarnation(*node) == Some(GIVEN_UP) {
                continue;
            }
            self.keep(*node, GIVEN_UP).await?;
            self.heard.lock().remove(node);
        }
        Ok(())
    }

    async fn note_given_up(&self, node: NodeId, incarnation: u128) -> Result<(), StoreFailed> {
        let stores = self.given_up_with(node, incarnation);
        let mut set = WriteSet::new();
        set.put(Space::State, layout::given_up(node), to_row(&stores));
        self.writer.write(set, Durability::Synced).await?;
        self.given_up.lock().insert(node, stores);
        Ok(())
    }

    /// The stores of a node that are given up once `incarnation` is.
    fn given_up_with(&self, node: NodeId, incarnation: u128) -> Vec<u128> {
        let mut stores = self.given_up.lock().get(&node).cloned().unwrap_or_default();
        stores.retain(|store| *store != incarnation);
        stores.push(incarnation);
        stores.drain(..stores.len().saturating_sub(FORMER_MAX));
        stores
    }

    /// Whether a node with this store is refused because it was given up.
    pub(crate) fn refuses(&self, node: NodeId, incarnation: u128) -> bool {
        match self.incarnation(node) {
            Some(GIVEN_UP) => true,
            Some(known) => known != incarnation && self.has_given_up(node, incarnation),
            None => false,
        }
    }

    /// Whether this very store of a node was given up.
    pub(crate) fn has_given_up(&self, node: NodeId, incarnation: u128) -> bool {
        let given_up = self.given_up.lock();
        given_up.get(&node).is_some_and(|stores| stores.contains(&incarnation))
    }

    /// All stores of other nodes that were replaced or given up.
    pub(crate) fn former_stores(&self) -> Vec<(NodeId, u128)> {
        let given_up = self.given_up.lock();
        let of_node =
            |(node, stores): (&NodeId, &Vec<u128>)| stores.iter().map(|store| (*node, *store)).collect::<Vec<_>>();
        given_up.iter().flat_map(of_node).collect()
    }

    /// Whether a node's store was given up, and no new one is known.
    pub(crate) fn awaits_new_store(&self, node: NodeId) -> bool {
        self.incarnation(node) == Some(GIVEN_UP)
    }

    /// Nodes whose stores are known here.
    pub(crate) fn known(&self) -> BTreeSet<NodeId> {
        let incarnations = self.incarnations.lock();
        let known = incarnations.iter().filter(|(_, known)| **known != GIVEN_UP);
        known.map(|(node, _)| *node).collect()
    }

    /// Knows a node with another store from now on. The caller has made sure that the one before has no vote left.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) async fn replace(&self, node: NodeId, incarnation: u128) -> Result<(), StoreFailed> {
        let _learning = self.learning.lock().await;
        self.keep(node, incarnation).await
    }

    /// A call to a node failed: said once in an outage, not at every message.
    pub(crate) fn note_silence(&self, node: NodeId, why: &dyn std::fmt::Display) {
        if !self.heard_within(node, SILENCE_MAX) && self.away.lock().insert(node) {
            tracing::warn!(%node, %why, "the node is unreachable");
        }
    }

    /// A call to a node was answered.
    pub(crate) fn note_answer(&self, node: NodeId) {
        if self.away.lock().remove(&node) {
            tracing::info!(%node, "the node is reachable again");
        }
    }

    /// The store known here of a node is gone.
    pub(crate) fn note_dismissed(&self, node: NodeId) {
        self.dismissed.lock().insert(node);
    }

    /// The store known here of a node is the one it has.
    pub(crate) fn note_welcome(&self, node: NodeId) {
        self.dismissed.lock().remove(&node);
    }

    /// True until the node is known with another store.
    pub(crate) fn is_dismissed(&self, node: NodeId) -> bool {
        // The set is in memory only, and a recovery opens the store again.
        self.awaits_new_store(node) || self.dismissed.lock().contains(&node)
    }

    /// True when the node was heard of within `age`, with the store known here.
    pub(crate) fn heard_within(&self, node: NodeId, age: Duration) -> bool {
        self.heard.lock().get(&node).is_some_and(|at| at.elapsed() <= age)
    }

    pub(crate) fn heard_s(&self) -> Vec<(u64, u64)> {
        self.heard
            .lock()
            .iter()
            .map(|(node, at)| (node.0, at.elapsed().as_secs()))
            .collect()
    }

    /// Forgets a node that was taken out of the cluster, so that its id may come back with a new store.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) async fn forget(&self, node: NodeId) -> Result<(), StoreFailed> {
        let mut set = WriteSet::new();
        set.remove(Space::State, layout::peer(node));
        set.remove(Space::State, layout::given_up(node));
        self.writer.write(set, Durability::Synced).await?;
        self.incarnations.lock().remove(&node);
        self.given_up.lock().remove(&node);
        Ok(())
    }

    /// Takes a peer's clock from an answer to a call that was sent at `sent_ms` and ended at `now_ms`.
    pub(crate) fn note_clock(&self, node: NodeId, theirs_ms: u64, sent_ms: u64, now_ms: u64) {
        if let Some(shown_ms) = clock_by_now(theirs_ms, sent_ms, now_ms) {
            self.clocks.lock().insert(node, (shown_ms, Instant::now()));
        }
    }

    /// What every peer's clock shows now, as time since the Unix epoch, if it was measured of late.
    pub(crate) fn clocks(&self) -> BTreeMap<NodeId, Duration> {
        let clocks = self.clocks.lock();
        let recent = clocks
            .iter()
            .filter(|(_, (_, at))| at.elapsed() <= CLOCK_MEASURE_AGE_MAX);
        recent
            .map(|(node, (shown_ms, at))| (*node, Duration::from_millis(*shown_ms) + at.elapsed()))
            .collect()
    }

    /// Every peer's clock minus ours, which shows `now_ms`, in milliseconds.
    pub(crate) fn clock_offsets(&self, now_ms: u64) -> Vec<(NodeId, i64)> {
        let offset = |theirs: Duration| {
            let theirs_ms = i64::try_from(theirs.as_millis()).unwrap_or(i64::MAX);
            theirs_ms.saturating_sub_unsigned(now_ms)
        };
        let clocks = self.clocks().into_iter();
        clocks.map(|(node, theirs)| (node, offset(theirs))).collect()
    }
}

fn to_row(stores: &[u128]) -> Bytes {
    stores.iter().flat_map(|store| store.to_le_bytes()).collect()
}

fn from_row(row: &[u8]) -> Vec<u128> {
    let (stores, _) = row.as_chunks();
    stores.iter().map(|store| u128::from_le_bytes(*store)).collect()
}

/// What their clock shows now, when the answer came fast enough to tell.
fn clock_by_now(theirs_ms: u64, sent_ms: u64, now_ms: u64) -> Option<u64> {
    let round_trip = now_ms
        .checked_sub(sent_ms)
        .filter(|ms| *ms <= CLOCK_ROUND_TRIP_MAX_MS)?;
    theirs_ms.checked_add(round_trip / 2)
}

#[cfg(test)]
#[path = "peers_tests.rs"]
mod tests;
