//! Opens the replicas of shards that were added to the cluster, and remembers their number.
//!
//! A node has a replica of every shard, which stays empty unless it becomes a member. The number is kept in the store, because
//! a node must open its replicas before the system shard has a majority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::{ShardCount, ShardLayout};
use ids::{NodeId, ShardId};
use metadata::rows::{Family, ReadRows};
use metadata::shard_weights::KEY_SHARDS_TABLE;
use metadata::{codec, keys};
use serde::{Deserialize, Serialize};
use wire::calls::ShardFault;

use super::envelope::Stores;
use super::layout;
use super::renewal::fatal;
use super::shards::{Running, Shards};
use super::types::{from_value, to_value};
use super::writer::Durability;
use crate::shard::{ReadSpaces, Space, StoreFailed, WriteSet};

/// The key shards that a store knows of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyShards {
    pub(crate) count: u64,
    /// How many of them may have buckets.
    pub(crate) ready: u64,
}

impl KeyShards {
    /// Blocks on the store.
    pub(super) fn load(store: &dyn ReadSpaces, configured: u64) -> Result<Self, StoreFailed> {
        let stored = store.get(Space::State, &layout::key_shards())?;
        let initial = Self {
            count: configured,
            ready: configured,
        };
        stored.map_or(Ok(initial), |value| from_value(&value))
    }

    pub(super) fn row(self) -> WriteSet {
        let mut set = WriteSet::new();
        set.put(Space::State, layout::key_shards(), to_value(&self));
        set
    }
}

/// What the rows of a system shard say.
pub(super) fn layout_in(rows: &dyn ReadRows, configured: u64) -> Option<ShardLayout> {
    ShardLayout::of(configured, |key| {
        let row = rows.get(Family::Records, &keys::record(KEY_SHARDS_TABLE, key)).ok()??;
        Some(codec::decode_row::<metadata::model::Record>(&row).ok()?.value)
    })
}

/// The shards of the last addition that name this store as a founder, each with all its founders. DUR-5: every founder names
/// the same members, and a store that has replaced a founder's knows nothing of its votes.
pub(crate) fn founded_by(shards: &ShardCount, node: NodeId, incarnation: u128) -> BTreeMap<ShardId, Stores> {
    let parse = |(node, store): (&u64, &String)| Some((NodeId(*node), u128::from_str_radix(store, 16).ok()?));
    let all = shards.founders.iter();
    all.filter_map(|(shard, founders)| Some((ShardId(*shard), founders.iter().map(parse).collect::<Option<Stores>>()?)))
        .filter(|(_, founders)| founders.get(&node) == Some(&incarnation))
        .collect()
}

impl Shards {
    /// How many key shards this node has opened.
    pub(crate) fn key_shards(&self) -> u64 {
        let known = self.running().map(|running| running.node.key_shards.lock().count);
        known.unwrap_or(self.inner.options.key_shards)
    }

    pub(crate) fn set_homes(&self, layout: &ShardLayout) {
        if let Ok(running) = self.running() {
            let leaders = layout.nodes.leaders.iter();
            *running.node.homes.lock() = leaders.map(|(shard, home)| (ShardId(*shard), NodeId(*home))).collect();
        }
    }

    /// Whether [`Self::set_count`] would change anything.
    pub(crate) fn has_other_count(&self, layout: &ShardLayout) -> bool {
        let differs = |running: Arc<Running>| wanted(&running, layout) != *running.node.key_shards.lock();
        self.running().is_ok_and(differs)
    }

    /// Stores the number of shards, and opens those that this node lacks.
    pub(crate) async fn set_count(&self, layout: &ShardLayout) -> Result<(), ShardFault> {
        let Some((_turn, running)) = self.undisturbed()? else {
            return Ok(());
        };
        let (node, wanted) = (&running.node, wanted(&running, layout));
        let written = node.writer.write(wanted.row(), Durability::Synced);
        written.await.map_err(fatal)?;
        for shard in (1..=wanted.count).map(ShardId) {
            if running.groups.get(shard).is_none() {
                running.open_group(shard).await.map_err(fatal)?;
            }
        }
        *node.key_shards.lock() = wanted;
        Ok(())
    }

    /// Initializes the new shards whose founder this node's store is.
    pub(crate) async fn found(&self, layout: &ShardLayout, nodes: &[NodeId]) -> Result<(), ShardFault> {
        let Some((_turn, running)) = self.undisturbed()? else {
            return Ok(());
        };
        let (identity, known) = (running.node.identity, *running.node.key_shards.lock());
        let own = founded_by(&layout.shards, identity.node, identity.incarnation);
        for (shard, founders) in own
            .into_iter()
            .filter(|(shard, _)| shard.0 > known.ready.max(layout.ready()))
        {
            let group = running.groups.get(shard).ok_or(ShardFault::NoSuchShard)?;
            if !running.learn_lineage(nodes).await {
                return Err(ShardFault::Unavailable("the system shard did not respond".into()));
            }
            let members: BTreeSet<NodeId> = founders.keys().copied().collect();
            running.node.register(founders).await.map_err(fatal)?;
            group.initialize(&members).await?;
        }
        Ok(())
    }

    /// `None` while the store is quarantined, or a recovery or renewal is waiting for it.
    fn undisturbed(&self) -> Result<Option<(impl Sized + Send, Arc<Running>)>, ShardFault> {
        let (turn, running) = (self.inner.renewing.try_lock().ok(), self.running()?);
        Ok(turn.filter(|_| running.node.quarantined().is_none()).zip(Some(running)))
    }
}

/// The number falls after a restore, or if the node's configuration was wrong, but never below a shard with rows here.
fn wanted(running: &Running, layout: &ShardLayout) -> KeyShards {
    let used = running.groups.iter().filter(|group| group.is_initialized());
    KeyShards {
        count: used.map(|group| group.shard.0).fold(layout.shards.count, u64::max),
        ready: layout.ready(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dur_5_only_the_named_store_of_a_node_is_a_founder() {
        let stores = |stores: [(u64, u128); 2]| stores.map(|(node, store)| (node, format!("{store:032x}"))).into();
        let shards = ShardCount {
            founders: [(4, stores([(1, 0xa), (2, 0xb)])), (5, stores([(2, 0xb), (3, 0xa)]))].into(),
            ..ShardCount::default()
        };
        let of_node_1 = |store| founded_by(&shards, NodeId(1), store);
        let founders = Stores::from([(NodeId(1), 0xa), (NodeId(2), 0xb)]);
        assert_eq!(of_node_1(0xa), [(ShardId(4), founders)].into());
        assert_eq!(of_node_1(0xb), BTreeMap::new());
    }
}
