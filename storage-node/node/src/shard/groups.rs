//! A node's replicas by shard. One is missing only while `removal` replaces it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ids::ShardId;
use parking_lot::RwLock;

use super::group::ShardGroup;

#[derive(Default)]
pub(crate) struct Groups(RwLock<BTreeMap<ShardId, Arc<ShardGroup>>>);

impl Groups {
    pub(crate) fn get(&self, shard: ShardId) -> Option<Arc<ShardGroup>> {
        self.0.read().get(&shard).cloned()
    }

    /// Fetches one at a time, so that a slow loop does not keep the others in use.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Arc<ShardGroup>> {
        let shards: Vec<ShardId> = self.0.read().keys().copied().collect();
        shards.into_iter().filter_map(move |shard| self.get(shard))
    }

    pub(super) fn insert(&self, group: Arc<ShardGroup>) {
        self.0.write().insert(group.shard, group);
    }

    pub(super) fn remove(&self, shard: ShardId) {
        self.0.write().remove(&shard);
    }
}
