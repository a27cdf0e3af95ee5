//! Background work: freeing what deleted disks and overwritten blocks leave behind, keeping chains short and pages in order,
//! and moving data to another storage policy.
//!
//! A commit that creates work also queues it, so the cost follows the changes and a crash loses nothing:
//!
//! ```text
//! deleted disk --> pages to prune --> changed objects --> deleted, or repacked and then deleted
//! ```
//!
//! No step changes the contents of a disk, and each is conditional on what it has read.

pub(crate) mod damage;
mod defragment;
mod delete;
mod family;
mod flatten;
mod objects;
mod pace;
mod pass;
pub(crate) mod policy;
mod prune;
mod repack;
mod sweep;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ledger::{Stored, retry};
use store::{Record, RecordChange, RecordCondition};
use tokio::time::Instant;

use self::pace::{EarlyPasses, Freed};
use self::pass::{Pass, Progress};
use crate::pool::Pool;
use crate::records::{WorkRecord, malformed, stored};
use crate::{DiskError, Disks, names};

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// Each may hold the objects of one repacking in memory (MEM-1).
const PASSES_MAX: usize = 3;
/// A family without writes for this long is packed more tightly.
const IDLE_MS: u64 = 8_000;
/// After this long, other processes take over from the one that queued the work or holds the lease.
pub(crate) const TAKEOVER: Duration = Duration::from_secs(20);
/// A pass defragments, or moves data to another policy, for this long. Then other work has its turn.
const COPY_TIME_MAX: Duration = Duration::from_secs(10);
/// Records read, or markers changed, at once.
const SCAN: usize = 1024;

impl Disks {
    /// Runs the background work, and never returns. Every process that opens disks must run it.
    pub async fn maintain(self) {
        tokio::join!(self.run_passes(), self.sweep_periodically());
    }

    async fn run_passes(&self) {
        let (mut running, mut passes) = (BTreeSet::new(), FuturesUnordered::new());
        let (mut waiting, mut early) = (Vec::new(), EarlyPasses::default());
        let poll = || async {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.queued().await
        };
        let mut polling = Box::pin(poll());
        loop {
            tokio::select! {
                (queued, complete) = &mut polling, if waiting.is_empty() => {
                    let own = queued.into_iter().filter(|(family, work)| self.is_responsible(*family, work));
                    waiting.extend(own.map(|(family, work)| (family, self.age_ms(&work.row) >= IDLE_MS)));
                    if complete.is_ok() {
                        self.leases.lock().end_round();
                    }
                    polling = Box::pin(poll());
                }
                family = early.next(), if waiting.is_empty() => waiting.push((family, false)),
                Some((family, begun, freed)) = passes.next() => {
                    running.remove(&family);
                    early.passed(family, begun, freed);
                }
            }
            while passes.len() < PASSES_MAX
                && let Some((family, idle)) = waiting.pop()
            {
                if running.insert(family) {
                    passes.push(self.logged_pass(family, idle));
                }
            }
        }
    }

    /// Does all queued work now, whichever process has begun it.
    pub async fn settle(&self) -> Result<(), DiskError> {
        retry(|| async move {
            let (queued, complete) = self.queued().await;
            if queued.is_empty() {
                return complete.map(Some);
            }
            for family in queued.into_keys() {
                self.pass(family, true).await?;
            }
            Ok(None)
        })
        .await
    }

    /// Takes the family's lease and does a bounded amount of its work.
    pub(crate) async fn pass(&self, family: u128, idle: bool) -> Result<Freed, DiskError> {
        let pool = self.pool(family).await?.fenced().await?;
        let Some(mut pass) = Pass::begin(pool, family).await? else {
            return Ok(Freed::default());
        };
        pass.queue_pages_of_deleted().await?;
        let pruned = pass.prune().await?;
        let ordered = Box::pin(pass.defragment(idle)).await?;
        // Packing tightly would copy blocks that are about to be defragmented.
        let reviewed = Box::pin(pass.review_objects(idle && ordered == Progress::Done)).await?;
        let flattened = pass.flatten().await?;
        let moved = Box::pin(pass.move_to_policy()).await?;
        let done = [pruned, ordered, reviewed, flattened, moved] == [Progress::Done; 5];
        let freed = pass.freed().await?;
        pass.end(done, idle).await.map(|()| freed)
    }

    async fn logged_pass(&self, family: u128, idle: bool) -> (u128, Instant, Freed) {
        let begun = Instant::now();
        let freed = self.pass_unless_leased(family, idle).await;
        if let Err(error) = &freed {
            metrics::counter!("halo_volume_maintenance_errors_total").increment(1);
            let family = format!("{family:032x}");
            tracing::warn!(family, %error, "could not free space of a volume; retrying");
        }
        (family, begun, freed.unwrap_or_default())
    }

    async fn pass_unless_leased(&self, family: u128, idle: bool) -> Result<Freed, DiskError> {
        if let [Some(lease)] = self.pool(family).await?.get([names::lease(family)]).await? {
            let lease = stored::<WorkRecord>(Some(lease))?;
            if lease.row.process != self.process && !self.has_expired(names::lease(family), lease.version) {
                return Ok(Freed::default());
            }
        }
        self.pass(family, idle).await
    }

    /// The writing process is preferred, because it can hold back its writes instead of conflicting with them.
    fn is_responsible(&self, family: u128, work: &Stored<WorkRecord>) -> bool {
        work.row.process == self.process || self.is_open(family) || self.has_expired(names::work(family), work.version)
    }

    fn has_expired(&self, name: Vec<u8>, version: u64) -> bool {
        self.leases.lock().has_expired(name, version, Instant::now())
    }

    /// A time far ahead comes from a wrong clock, and counts as old.
    fn age_ms(&self, work: &WorkRecord) -> u64 {
        self.clock.now_ms().abs_diff(work.at_ms)
    }

    /// The families with work in the shards that respond, and whether all did.
    async fn queued(&self) -> (BTreeMap<u128, Stored<WorkRecord>>, Result<(), DiskError>) {
        let pools = match self.pools().await {
            Ok(pools) => pools,
            Err(error) => return (BTreeMap::new(), Err(error)),
        };
        let (mut queued, mut complete) = (BTreeMap::new(), Ok(()));
        for found in futures::future::join_all(pools.iter().map(queued_in)).await {
            complete = complete.and(found.map(|found| queued.extend(found)));
        }
        (queued, complete)
    }

    pub(crate) async fn pools(&self) -> Result<Vec<Pool>, DiskError> {
        let buckets = self.store.all_volume_buckets(&self.context()).await?;
        let pool = |bucket| Pool::new(self.clone(), bucket);
        Ok(buckets.into_iter().map(pool).collect())
    }
}

async fn queued_in(pool: &Pool) -> Result<Vec<(u128, Stored<WorkRecord>)>, DiskError> {
    let records = scan_all(pool, &[names::WORK]).await?.into_iter();
    records
        .map(|(name, record)| Ok((last_id(&name)?, stored(Some(record))?)))
        .collect()
}

/// Only for prefixes with about one record for each disk.
async fn scan_all(pool: &Pool, prefix: &[u8]) -> Result<Vec<(Vec<u8>, Record)>, DiskError> {
    let mut all: Vec<(Vec<u8>, Record)> = Vec::new();
    loop {
        let after = all.last().map(|(name, _)| name.as_slice());
        let (records, more) = pool.scan(prefix, after, SCAN).await?;
        all.extend(records);
        if !more {
            return Ok(all);
        }
    }
}

/// The family or disk with which a name ends.
fn last_id(name: &[u8]) -> Result<u128, DiskError> {
    Ok(u128::from_be_bytes(*name.last_chunk().ok_or_else(malformed)?))
}

/// The page or object with which a name ends.
fn last_number(name: &[u8]) -> Result<u64, DiskError> {
    Ok(u64::from_be_bytes(*name.last_chunk().ok_or_else(malformed)?))
}

fn remove(name: Vec<u8>) -> RecordChange {
    let expect = RecordCondition::Any;
    RecordChange::Remove { name, expect }
}

fn remove_version(name: Vec<u8>, version: u64) -> RecordChange {
    let expect = RecordCondition::Version(version);
    RecordChange::Remove { name, expect }
}
