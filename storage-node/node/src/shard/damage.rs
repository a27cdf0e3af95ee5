//! Handles a store that cannot read some of its rows, because of a bad sector or flipped bits.
//!
//! ```text
//! a read hits the corruption     the status reports it; this node transfers the shards that it leads, and accepts none
//! all other voters are healthy   the store is abandoned, like one that is found corrupt at startup (`renewal`)
//! ```
//! Until then the store keeps voting: its log and its votes are intact, and two nodes with one bad sector each are still a
//! majority. A restart clears the corruption flag, and the next read of that data sets it again.
//!
//! Knows: this node's store and shards. Must not know: how the other nodes are queried (`node::rejoin`).

use ids::NodeId;

use super::balance::Led;
use super::group::ShardGroup;
use super::groups::Groups;
use super::shards::Shards;
use super::store_identity;

impl ShardGroup {
    /// What an operator is told of a damaged store.
    pub(super) fn damage_fault(&self) -> Option<String> {
        let damage = self.node.writer.damage()?;
        Some(format!(
            "its metadata store is damaged: the node rebuilds it automatically once no other node has a problem \
             ({damage})"
        ))
    }
}

/// Hands the shards that `me` leads over to voters that take them. One whose store is damaged too does not.
pub(super) async fn hand_over_all(groups: &Groups, me: NodeId, led: &[Led]) {
    for led in led {
        let Some(group) = groups.get(led.shard) else { continue };
        for target in led.well.iter().filter(|node| **node != me) {
            if group.hand_over(*target).await {
                break;
            }
        }
    }
}

impl Shards {
    /// Whether damage was met in a store that still counts.
    pub(crate) fn is_damaged(&self) -> bool {
        let running = self.running().ok();
        running.is_some_and(|running| running.node.quarantined().is_none() && running.node.writer.damage().is_some())
    }

    /// A damaged store takes no part from now on, so that the others can count without this node (DUR-5).
    pub(crate) fn leave_damaged_out(&self) {
        if let Ok(running) = self.running()
            && let Some(damage) = running.node.writer.damage()
        {
            running
                .node
                .enter_quarantine(store_identity::damaged(&damage.to_string()));
        }
    }
}
