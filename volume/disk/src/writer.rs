//! Commits batches. A write is acknowledged only after its commit (DUR-1).
//!
//! Workers run as separate tasks, so that a cancelled request cannot leave a commit whose outcome is never observed.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ledger::retry;
use store::PolicyId;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::batch::{Batch, Plan};
use crate::cache::PageVersion;
use crate::disk::OpenDisk;
use crate::map::pages_of;
use crate::page::{PAGE_BLOCKS, Slot};
use crate::pool::Commit;
use crate::queue::Write;
use crate::{BLOCK, DiskError, names};

const GATHER_MAX: Duration = Duration::from_millis(10);

impl OpenDisk {
    /// Writes `data`, or zeros, to the ranges. Even after an error it waits for all parts, so that none is left pending.
    pub(crate) async fn submit(
        self: &Arc<Self>,
        ranges: &[Range<u64>],
        mut data: Option<Bytes>,
    ) -> Result<(), DiskError> {
        let pages = Vec::from_iter(ranges.iter().flat_map(pages_of));
        let hold = Arc::new(self.map.cache.holds().write(&pages).await);
        let (mut writes, mut outcomes) = (Vec::new(), Vec::new());
        for range in ranges.iter().filter(|range| !range.is_empty()) {
            for page in pages_of(range) {
                let blocks = range.start.max(page * PAGE_BLOCKS)..range.end.min((page + 1) * PAGE_BLOCKS);
                let length = (blocks.end - blocks.start) as usize * BLOCK;
                let data = data.as_mut().map(|data| data.split_to(length));
                let (done, outcome) = oneshot::channel();
                writes.push(Write {
                    blocks,
                    data,
                    done,
                    _hold: hold.clone(),
                });
                outcomes.push(outcome);
            }
        }
        drop(hold);
        if self.queue.lock().push(writes) {
            self.start_worker();
        }
        let mut result = Ok(());
        for outcome in outcomes {
            let stopped = |_| Err(self.map.close(DiskError::Uncertain("the writer stopped".into())));
            result = result.and(outcome.await.unwrap_or_else(stopped));
        }
        result.map_err(|error| self.map.check_open().err().unwrap_or(error))
    }

    fn start_worker(self: &Arc<Self>) {
        tokio::spawn(self.clone().work());
    }

    async fn work(self: Arc<Self>) {
        loop {
            let Some(writes) = self.queue.lock().take() else {
                return;
            };
            if self.queue.lock().add_worker() {
                self.start_worker();
            }
            let begun = Instant::now();
            let result = match self.commit(Batch::new(&writes)).await {
                Err(error @ (DiskError::Uncertain(_) | DiskError::Fenced)) => Err(self.map.close(error)),
                result => result,
            };
            let gathered = self.queue.lock().finish(&writes);
            for write in writes {
                write.done.send(result.clone()).ok();
            }
            if let Some(gathered) = gathered {
                let wait = (begun.elapsed() / 2).min(GATHER_MAX);
                timeout(wait, gathered).await.ok();
            }
        }
    }

    /// The policy for a commit that is conditional on this version of the disk's record.
    async fn policy_at(&self, version: u64) -> Result<PolicyId, DiskError> {
        let (known, mut policy) = *self.policy.lock();
        if known != version {
            policy = self.map.family().await?.policy;
            *self.policy.lock() = (version, policy);
        }
        Ok(policy)
    }

    async fn commit(&self, batch: Batch) -> Result<(), DiskError> {
        let (map, pool) = (&self.map, &self.map.pool);
        let zero = if self.base.lock().is_some() {
            Slot::Zero
        } else {
            Slot::Unwritten
        };
        retry(|| async {
            map.check_open()?;
            let current = map.pages(batch.pages()).await?;
            let (record, object) = (map.record(), pool.disks.rng.u64());
            let Plan { mut changes, pages } = batch.plan(map.id, &record, object, zero, &current)?;
            changes.push(pool.disks.queue_work(map.id.family));
            let outcome = if batch.body.is_empty() {
                pool.commit(changes, None).await?
            } else {
                let policy = self.policy_at(record.version).await?;
                let key = names::object_key(map.id.family, object);
                let outcome = pool
                    .commit_object(policy, key, batch.body.clone(), changes, false)
                    .await?;
                metrics::counter!("halo_volume_batch_bytes_total").increment((batch.body.len() * BLOCK) as u64);
                outcome
            };
            if let Commit::Applied(version) = outcome {
                let layer = record.row.chain[0];
                for (page, encoded) in pages {
                    map.cache.committed(
                        page,
                        PageVersion {
                            layer,
                            version,
                            encoded,
                        },
                    );
                }
                return Ok(Some(()));
            }
            // A new epoch ends the loop here. A snapshot, an extension or maintenance only needs a new plan.
            map.cache.forget(batch.pages());
            map.refresh().await?;
            Ok(None)
        })
        .await
    }
}
