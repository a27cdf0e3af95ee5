//! Group commit: one thread per node makes the appends of all shards durable. Everything that is queued during a sync is written
//! as one batch and covered by the next sync.
//!
//! DUR-1   A callback is called with `Ok` only after the sync that covers its rows has returned.
//! DUR-4   A failed sync is never retried: the writer stops permanently, and every waiting and later job gets the failure. The
//! same happens when a direct write to the store has failed ([`Writer::store`]).
//!
//! Knows: batches and syncs. Must not know: what is written.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clock::threads::{self, BlockingWork};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::fail_stop::FailStopStore;
use super::limits::Limits;
use super::sync_times::SyncTimes;
use super::synced_note::SyncedNote;
use crate::shard::{RowStore, StoreFailed, WriteSet};

type Done = Box<dyn FnOnce(Result<(), StoreFailed>) + Send>;

/// Whether a job needs a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// Call back after a sync.
    Synced,
    /// Call back once written; a later sync covers it.
    Unsynced,
}

struct Job {
    set: WriteSet,
    durability: Durability,
    done: Done,
}

/// Hands jobs to the writer thread. Cheap to clone; the thread ends when the last handle is gone.
#[derive(Clone)]
pub(crate) struct Writer {
    jobs: mpsc::Sender<Job>,
    store: Arc<FailStopStore>,
    counts: Arc<Counts>,
    /// Held while a shard raises the version of the store's identity.
    pub(super) identity_lock: Arc<Mutex<()>>,
    /// Last, because the thread ends when `jobs` is gone.
    _thread: Arc<threads::Running>,
}

/// What the writer has done since it started.
#[derive(Debug, Default)]
struct Counts {
    syncs: AtomicU64,
    jobs: AtomicU64,
    sync_times: Mutex<SyncTimes>,
}

impl Writer {
    /// Starts the thread with the default limits.
    pub(crate) fn start(store: Arc<dyn RowStore>, note: SyncedNote) -> std::io::Result<Self> {
        Self::start_with(store, note, &Limits::DEFAULT)
    }

    /// Starts the thread. `note` is told the sequence number each sync has covered.
    pub(crate) fn start_with(store: Arc<dyn RowStore>, note: SyncedNote, limits: &Limits) -> std::io::Result<Self> {
        let (jobs, queue) = mpsc::channel(limits.writer_queue_max);
        let counts = Arc::new(Counts::default());
        let store = Arc::new(FailStopStore::new(store));
        let thread = WriterThread {
            store: Arc::clone(&store),
            note,
            queue,
            counts: Arc::clone(&counts),
            batch_bytes_max: limits.writer_batch_bytes_max,
            carried: None,
        };
        let thread = threads::start("shard-writer", tasks::watch("metadata writer".into(), thread.run()))?;
        Ok(Self {
            jobs,
            store,
            counts,
            identity_lock: Arc::default(),
            _thread: Arc::new(thread),
        })
    }

    /// The store, for whoever writes to it beside this writer: it takes nothing more after the first failure of either.
    pub(crate) fn store(&self) -> Arc<dyn RowStore> {
        Arc::clone(&self.store) as Arc<dyn RowStore>
    }

    /// Queues `set`; waits only for room in the queue. `done` is called on the writer thread.
    pub(crate) async fn submit(
        &self,
        set: WriteSet,
        durability: Durability,
        done: impl FnOnce(Result<(), StoreFailed>) + Send + 'static,
    ) {
        let job = Job {
            set,
            durability,
            done: Box::new(done),
        };
        if let Err(mpsc::error::SendError(job)) = self.jobs.send(job).await {
            (job.done)(Err(self.failure()));
        }
    }

    /// Writes `set` and waits until it is as durable as asked.
    ///
    /// # Errors
    /// When the store failed.
    pub(crate) async fn write(&self, set: WriteSet, durability: Durability) -> Result<(), StoreFailed> {
        let (done, result) = oneshot::channel();
        self.submit(set, durability, move |outcome| {
            let _ = done.send(outcome);
        })
        .await;
        result.await.unwrap_or_else(|_| Err(self.failure()))
    }

    /// Syncs done so far.
    pub(crate) fn syncs(&self) -> u64 {
        self.counts.syncs.load(Ordering::Relaxed)
    }

    /// How long the latest syncs took.
    pub(crate) fn sync_times(&self) -> SyncTimes {
        self.counts.sync_times.lock().clone()
    }

    /// Jobs written so far; with [`Self::syncs`] it shows how many share one.
    pub(crate) fn jobs(&self) -> u64 {
        self.counts.jobs.load(Ordering::Relaxed)
    }

    /// Why the store is not written to any more.
    pub(crate) fn failed(&self) -> Option<StoreFailed> {
        self.store.failed()
    }

    /// The first damage that anybody met in the store.
    pub(crate) fn damage(&self) -> Option<StoreFailed> {
        self.store.damage()
    }

    /// For how long the oldest write or sync that has not ended has been under way, of this writer and of whoever writes
    /// beside it.
    pub(crate) fn waits_for_disk(&self) -> Duration {
        self.store.under_way.longest()
    }

    fn failure(&self) -> StoreFailed {
        self.failed().unwrap_or(StoreFailed {
            doing: "writing",
            reason: "the writer has stopped".into(),
        })
    }
}

struct WriterThread {
    store: Arc<FailStopStore>,
    note: SyncedNote,
    queue: mpsc::Receiver<Job>,
    counts: Arc<Counts>,
    batch_bytes_max: usize,
    /// Taken from the queue, but too large for the batch before it.
    carried: Option<Job>,
}

impl WriterThread {
    async fn run(mut self) {
        while let Some(batch) = self.next_batch().await {
            let outcome = match self.store.failed() {
                Some(failure) => Err(failure),
                None => self.write(&batch.set, batch.done.len(), batch.synced).await,
            };
            for done in batch.done {
                done(outcome.clone());
            }
        }
        self.note.close();
    }

    /// Waits for a job and takes all that wait with it.
    async fn next_batch(&mut self) -> Option<Batch> {
        let first = match self.carried.take() {
            Some(carried) => carried,
            None => self.queue.recv().await?,
        };
        let mut batch = Batch {
            set: first.set,
            synced: first.durability == Durability::Synced,
            done: vec![first.done],
        };
        while let Ok(job) = self.queue.try_recv() {
            if batch.set.bytes() + job.set.bytes() > self.batch_bytes_max {
                self.carried = Some(job);
                break;
            }
            batch.set.append(job.set);
            batch.synced |= job.durability == Durability::Synced;
            batch.done.push(job.done);
        }
        Some(batch)
    }

    async fn write(&mut self, set: &WriteSet, jobs: usize, synced: bool) -> Result<(), StoreFailed> {
        if !set.is_empty() {
            self.store.write(set)?;
        }
        self.counts.jobs.fetch_add(jobs as u64, Ordering::Relaxed);
        if synced {
            let _sync = self.store.under_way.begin();
            let (begun, covered) = (Instant::now(), self.store.sequence());
            threads::simulated_time(BlockingWork::StoreSync).await;
            self.store.sync()?;
            self.counts.syncs.fetch_add(1, Ordering::Relaxed);
            self.note.synced(covered);
            self.counts.sync_times.lock().note(begun.elapsed());
        }
        Ok(())
    }
}

struct Batch {
    set: WriteSet,
    synced: bool,
    done: Vec<Done>,
}
