//! Detects whether disks were rolled back to an earlier state. Their epochs cannot show this, because they are rolled back too.

use std::collections::BTreeMap;

use futures::future::join_all;

use crate::{DiskError, DiskId, Disks};

impl Disks {
    /// A number that changes whenever the disk's shard is restored or recovered; 0 until then.
    pub async fn timeline(&self, id: DiskId) -> Result<u64, DiskError> {
        let pool = self.pool(id.family).await?;
        Ok(self.store.timeline(&self.context(), &pool.bucket).await?)
    }

    /// The same for each shard that has disks and responds.
    pub async fn timelines(&self) -> Result<Vec<u64>, DiskError> {
        let (pools, cx) = (self.pools().await?, self.context());
        let shards: BTreeMap<_, _> = pools.iter().map(|pool| (pool.bucket.info.shard, pool)).collect();
        let reads = shards.values().map(|pool| self.store.timeline(&cx, &pool.bucket));
        Ok(join_all(reads).await.into_iter().flatten().collect())
    }
}
