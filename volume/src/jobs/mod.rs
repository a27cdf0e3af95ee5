//! Runs the background work that a volume's or snapshot's state requires.
//!
//! The process that records a job runs it, and periodically rewrites the job's record. Any process takes over a job whose record
//! has not changed for [`LEASE`] on its own clock. The lease only avoids duplicate work: two processes may run the same job.

mod steps;

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ledger::{Changes, LeaseWatch};
use openstack::Refusal;
use parking_lot::Mutex;
use store::RecordCondition;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

pub(crate) use self::steps::JobError;
use crate::table::Row;
use crate::{Backup, Snapshot, Volume, Volumes, names};

const POLL: Duration = Duration::from_secs(2);
const RENEWAL: Duration = Duration::from_secs(4);
const LEASE: Duration = Duration::from_secs(12);
/// Jobs of each kind that one process runs in the background at once.
const RUNNING_MAX: usize = 64;
/// Jobs of each kind that one process watches. Others wait in their records.
const WATCHED_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Job {
    Volume(Uuid),
    Snapshot(Uuid),
    Backup(Uuid),
}

impl Job {
    fn id(self) -> Uuid {
        let (Self::Volume(id) | Self::Snapshot(id) | Self::Backup(id)) = self;
        id
    }

    fn record(self) -> Vec<u8> {
        match self {
            Self::Volume(id) => names::job(Volume::KIND, id),
            Self::Snapshot(id) => names::job(Snapshot::KIND, id),
            Self::Backup(id) => names::job(Backup::KIND, id),
        }
    }
}

/// The jobs that this process is to run.
#[derive(Default)]
pub(crate) struct JobQueue {
    waiting: Mutex<BTreeSet<Job>>,
    running: Mutex<BTreeSet<Job>>,
    added: Notify,
}

fn has_room(running: &BTreeSet<Job>, job: Job) -> bool {
    running
        .iter()
        .filter(|other| discriminant(*other) == discriminant(&job))
        .count()
        < RUNNING_MAX
}

impl JobQueue {
    /// Runs a job in the background.
    pub(crate) fn start(&self, job: Job) {
        let mut waiting = self.waiting.lock();
        if waiting.len() < WATCHED_MAX {
            waiting.insert(job);
        }
        self.added.notify_one();
    }

    /// Returns when a job is added, or after `most`.
    pub(crate) async fn wait(&self, most: Duration) {
        timeout(most, self.added.notified()).await.unwrap_or_default();
    }

    /// A job for which there is no room is left to its lease. If it waited here, another process would run it too.
    fn take(&self) -> Option<Job> {
        let (mut waiting, mut running) = (self.waiting.lock(), self.running.lock());
        waiting.retain(|job| running.contains(job) || has_room(&running, *job));
        let job = *waiting.difference(&running).next()?;
        running.insert(job);
        waiting.take(&job)
    }
}

impl Volumes {
    /// Runs a short job within its request. If that fails, it goes on in the background.
    pub(crate) async fn run_now(&self, job: Job) {
        if !self.attempt(job).await {
            self.jobs.start(job);
        }
    }

    /// Tries every recorded job once, whoever holds its lease.
    pub async fn settle(&self) -> Result<(), Refusal> {
        for (job, _) in self.recorded_jobs().await? {
            self.attempt(job).await;
        }
        Ok(())
    }

    /// Whether the job has ended.
    async fn attempt(&self, job: Job) -> bool {
        let outcome = match job {
            Job::Volume(id) => Box::pin(self.advance_volume(id)).await,
            Job::Snapshot(id) => Box::pin(self.advance_snapshot(id)).await,
            Job::Backup(id) => Box::pin(self.advance_backup(id)).await,
        };
        let label = match &outcome {
            Ok(()) => "ok",
            Err(JobError::Failed(why)) => {
                tracing::warn!(?job, why, "a volume job failed");
                "failed"
            }
            Err(JobError::Retry(why)) => {
                tracing::info!(?job, why, "a volume job will be retried");
                "retried"
            }
        };
        metrics::counter!("halo_volume_jobs_total", "outcome" => label).increment(1);
        !matches!(outcome, Err(JobError::Retry(_)))
    }

    pub(crate) async fn run_jobs(self: Arc<Self>) {
        let dispatch = async {
            // A panic of the previous call has aborted its jobs.
            self.jobs.running.lock().clear();
            let mut tasks = FuturesUnordered::new();
            loop {
                while let Some(job) = self.jobs.take() {
                    // After a panic the job's lease expires, and a process takes it over.
                    let task = tasks::attempt("volume job".into(), self.clone().run_with_lease(job));
                    let task = AbortOnDropHandle::new(tokio::spawn(task));
                    tasks.push(async move { (job, task.await) });
                }
                tokio::select! {
                    Some((job, _)) = tasks.next() => { self.jobs.running.lock().remove(&job); }
                    () = self.jobs.added.notified() => {}
                }
            }
        };
        let watch = async {
            let mut leases = LeaseWatch::new(LEASE);
            loop {
                if let Err(error) = self.take_over_expired(&mut leases).await {
                    tracing::debug!(%error, "cannot read the volume jobs");
                }
                sleep(POLL).await;
            }
        };
        tokio::join!(dispatch, watch);
    }

    /// A job that fails twice is left to whichever process sees its lease expire.
    async fn run_with_lease(self: Arc<Self>, job: Job) {
        let run = async {
            if !self.attempt(job).await {
                sleep(POLL).await;
                self.attempt(job).await;
            }
        };
        let renew = async {
            loop {
                sleep(RENEWAL).await;
                if let Ok(Some(record)) = self.ledger.record(&job.record()).await {
                    self.take_lease(job, record.version).await;
                }
            }
        };
        tokio::select! {
            () = run => {}
            () = renew => {}
        }
    }

    async fn take_lease(&self, job: Job, version: u64) -> bool {
        let mut changes = Changes::default();
        changes.put(job.record(), RecordCondition::Version(version), &job.id());
        self.ledger.commit(changes).await.is_ok()
    }

    async fn take_over_expired(&self, leases: &mut LeaseWatch<Job>) -> Result<(), Refusal> {
        for (job, version) in leases.expired(self.recorded_jobs().await?, Instant::now()) {
            let has_room = has_room(&self.jobs.running.lock(), job);
            if has_room && self.take_lease(job, version).await {
                self.jobs.start(job);
            }
        }
        Ok(())
    }

    /// Each job with the version of its record.
    async fn recorded_jobs(&self) -> Result<BTreeSet<(Job, u64)>, Refusal> {
        let mut records = self.ledger.all(names::JOBS, WATCHED_MAX).await?;
        // Backups sort first, and must not hide the others.
        if records.len() >= WATCHED_MAX {
            for kind in [Snapshot::KIND, Volume::KIND] {
                records.extend(
                    self.ledger
                        .all(&[names::JOBS, &names::rows(kind)].concat(), WATCHED_MAX)
                        .await?,
                );
            }
        }
        let jobs = records.iter().filter_map(|(name, record)| {
            let id = ledger::decode(&record.value).ok()?;
            let job = [Job::Volume(id), Job::Snapshot(id), Job::Backup(id)]
                .into_iter()
                .find(|job| job.record() == *name)?;
            Some((job, record.version))
        });
        Ok(jobs.collect())
    }
}
