//! Removes the records that outlive their family.

use std::time::Duration;

use super::{SCAN, last_id, remove_version};
use crate::pool::Pool;
use crate::records::{decode, malformed};
use crate::{DiskError, Disks, names};

const INTERVAL: Duration = Duration::from_secs(3600);
/// Far longer than a process stalls between reading a job and creating its disk.
const TOMBSTONE_MS: u64 = 7 * store::DAY_MS;

impl Disks {
    pub(super) async fn sweep_periodically(&self) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            if let Err(error) = self.sweep().await {
                tracing::debug!(%error, "cannot remove the tombstones of disks; retrying later");
            }
        }
    }

    pub(crate) async fn sweep(&self) -> Result<(), DiskError> {
        // One clock that is ahead expires nothing.
        let now_ms = self.clock.now_ms().min(self.store.records_time_ms().await?);
        for pool in self.pools().await? {
            expire_tombstones(&pool, now_ms).await?;
            remove_stray_markers(&pool).await?;
        }
        Ok(())
    }
}

async fn expire_tombstones(pool: &Pool, now_ms: u64) -> Result<(), DiskError> {
    let (mut after, mut more) = (None::<Vec<u8>>, true);
    while more {
        let (records, continues) = pool.scan(&[names::TOMBSTONE], after.as_deref(), SCAN).await?;
        more = continues;
        let mut expired = Vec::new();
        for (name, record) in records {
            if now_ms.saturating_sub(decode(&record.value)?) > TOMBSTONE_MS {
                expired.push(remove_version(name.clone(), record.version));
            }
            after = Some(name);
        }
        if !expired.is_empty() {
            let _left_to_the_next_sweep = pool.commit(expired, None).await?;
        }
    }
    Ok(())
}

/// Release 0.3 removes a family without its queue of fragmented pages.
async fn remove_stray_markers(pool: &Pool) -> Result<(), DiskError> {
    let mut after = None::<Vec<u8>>;
    while let Some((name, _)) = pool.scan(&[names::FRAGMENTED], after.as_deref(), 1).await?.0.pop() {
        let prefix = name.get(..names::PREFIX_BYTES).ok_or_else(malformed)?;
        let family = last_id(prefix)?;
        if let [None] = pool.get([names::family(family)]).await? {
            let (markers, _) = pool.scan(prefix, None, SCAN).await?;
            let changes = markers
                .into_iter()
                .map(|(name, record)| remove_version(name, record.version))
                .collect();
            let _left_to_the_next_sweep = pool.commit(changes, None).await?;
        }
        after = Some(names::marker(names::FRAGMENTED, family, u64::MAX));
    }
    Ok(())
}
