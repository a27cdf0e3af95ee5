//! The state of the shards' replicas, as their nodes report it.

use ids::{NodeId, ShardId};
use wire::status::ShardStatus;

use super::{LOOK_MS, SETTLE_MS, World};
use crate::cluster::{KEY_SHARDS, NodeMachine};

impl World {
    /// With those that any running node has added.
    pub(super) fn shards(&self) -> impl Iterator<Item = ShardId> + use<> {
        let statuses = self.nodes.values().filter_map(NodeMachine::shards_status);
        let known = statuses.flat_map(|status| status.shards).map(|line| line.shard.0);
        (0..=known.fold(KEY_SHARDS, u64::max)).map(ShardId)
    }

    pub(super) fn replicas(&self, shard: ShardId) -> impl Iterator<Item = (NodeId, ShardStatus)> {
        let statuses = self.nodes.values().filter_map(NodeMachine::shards_status);
        statuses.filter_map(move |status| {
            let line = status.shards.into_iter().find(|line| line.shard == shard)?;
            Some((status.node, line))
        })
    }

    /// A shard as its leader shows it.
    pub(super) fn led(&self, shard: ShardId) -> Option<ShardStatus> {
        let lines = self.replicas(shard).map(|(_, line)| line);
        lines.filter(ShardStatus::decides).max_by_key(|line| line.term)
    }

    /// Waits until every voter has applied what any replica has applied now. Clients do not notice one that never does, until
    /// another node fails.
    pub(super) fn replicas_catch_up(&mut self) -> Result<(), String> {
        let until = self.now_ms + SETTLE_MS;
        for shard in self.shards() {
            let applied = self.replicas(shard).filter_map(|(_, line)| line.applied_index).max();
            while let Some(why) = self.lags(shard, applied).filter(|_| !self.is_broken()) {
                if self.now_ms >= until {
                    return Err(format!(
                        "HEAL-1: shard {shard} is not replicated after {SETTLE_MS} ms: {why}"
                    ));
                }
                self.run_for(LOOK_MS);
            }
        }
        Ok(())
    }

    fn lags(&self, shard: ShardId, applied: Option<u64>) -> Option<String> {
        let Some(led) = self.led(shard) else {
            return Some("it has no leader".to_owned());
        };
        let mut voters = self.replicas(shard).filter(|(node, _)| led.voters.contains(node));
        let (node, line) = voters.find(|(_, line)| line.applied_index < applied)?;
        Some(format!("node {node} has not applied entry {applied:?}: {line:?}"))
    }
}
