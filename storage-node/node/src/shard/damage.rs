//! A store that does not give back some of its rows: a bad place on its disk, or bits that flipped.
//!
//! ```text
//! somebody has met it       the status says so; this node hands its shards over, and takes none
//! all other voters are well it is given up, like one that was found damaged at a start (`renewal`)
//! ```
//! Until then it counts: its log and its votes are whole, and two nodes with a bad place each are still a majority. A restart
//! forgets the damage, and whoever meets it next finds it again.
//!
//! Knows: this node's store and shards. Must not know: how the others are asked (`node::rejoin`).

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
