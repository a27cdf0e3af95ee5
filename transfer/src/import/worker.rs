//! Runs the passes. Every proxy takes running imports that have no worker, and continues from their saved positions.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use ledger::{Changes, LeaseWatch, Stored};
use parking_lot::Mutex;
use store::RecordCondition;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::copy::LARGE_AT_ONCE;
use super::job::{ImportState, Job, PROBLEMS_MAX, PROBLEMS_PAGE, job_name};
use super::pass::{Pass, Unsaved};
use super::source::Source;
use crate::{Error, Transfer};

const POLL: Duration = Duration::from_millis(500);
const SAVE: Duration = Duration::from_secs(1);
const LEASE: Duration = Duration::from_secs(8);
const RETRY: Duration = Duration::from_secs(2);
/// In one process.
const IMPORTS_AT_ONCE: usize = 2;

impl Transfer {
    /// Runs until it is dropped.
    pub fn run_imports(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (mut leases, mut workers) = (LeaseWatch::new(LEASE), JoinSet::<()>::new());
            loop {
                tokio::select! {
                    Some(ended) = workers.join_next() => ended.expect("the task runner reports a worker's panic"),
                    () = sleep(POLL) => {}
                }
                if workers.len() == IMPORTS_AT_ONCE
                    || !self
                        .endpoints()
                        .await
                        .is_ok_and(|all| all.0.values().any(|endpoint| endpoint.kind.is_remote()))
                {
                    continue;
                }
                let mut jobs = self.jobs().await.unwrap_or_default();
                // The one that has waited longest comes first.
                jobs.sort_by_key(|job| job.version);
                for job in jobs
                    .into_iter()
                    .filter(|job| job.row.import.state == ImportState::Running)
                {
                    let is_free =
                        !job.row.has_worker || leases.has_expired(job.row.bucket, job.version, Instant::now());
                    if is_free && workers.len() < IMPORTS_AT_ONCE {
                        workers.spawn(self.clone().work(job));
                    }
                }
                leases.end_round();
            }
        })
    }

    async fn work(self, Stored { mut version, row }: Stored<Job>) {
        let job = Job {
            has_worker: true,
            ..row
        };
        let (unsaved, has_ended) = (
            Arc::new(Mutex::new(Unsaved {
                job,
                problems: Vec::new(),
            })),
            Notify::new(),
        );
        if self.save(&unsaved, &mut version).await.is_err() {
            return sleep(POLL).await;
        }
        let passing = async {
            let result = Box::pin(self.pass(&unsaved)).await;
            unsaved.lock().job.import.error = result.as_ref().err().map(Error::sentence);
            let state = match result {
                Ok(()) => ImportState::Idle,
                Err(error) if error.is_transient() => ImportState::Running,
                Err(_) => ImportState::Paused,
            };
            if state == ImportState::Running {
                sleep(RETRY).await;
            }
            has_ended.notify_one();
            Ok(state)
        };
        let saving = async {
            while timeout(SAVE, has_ended.notified()).await.is_err() {
                self.save(&unsaved, &mut version).await?;
            }
            self.save(&unsaved, &mut version).await
        };
        // If a save fails, the operator has changed the job, or its lease will expire.
        if let Ok((state, ())) = tokio::try_join!(passing, saving) {
            let _ = self.end(&unsaved, &mut version, state).await;
        }
    }

    /// The position is saved only after the problems before it.
    async fn save(&self, unsaved: &Mutex<Unsaved>, version: &mut u64) -> Result<(), Error> {
        let (job, problems) = {
            let mut unsaved = unsaved.lock();
            (unsaved.job.clone(), std::mem::take(&mut unsaved.problems))
        };
        let (bucket, unchanged) = (&job.import.bucket, RecordCondition::Version(*version));
        for page in problems.chunks(PROBLEMS_PAGE) {
            let mut changes = Changes::default();
            changes.check(job_name(bucket), unchanged);
            page.iter()
                .for_each(|problem| changes.put(problem.name(bucket), RecordCondition::Any, problem));
            self.ledger.commit(changes).await.map_err(Error::later)?;
        }
        let mut changes = Changes::default();
        changes.put(job_name(bucket), unchanged, &job);
        *version = self.ledger.commit_for_version(changes).await.map_err(Error::later)?;
        Ok(())
    }

    async fn end(&self, unsaved: &Mutex<Unsaved>, version: &mut u64, state: ImportState) -> Result<(), Error> {
        let mut job = unsaved.lock().job.clone();
        let (count, mut after) = (&mut job.import.progress.problems, None);
        // A worker that continues another's pass finds some of its problems again.
        if (1..=PROBLEMS_MAX).contains(count) {
            *count = 0;
            loop {
                let (page, next) = self.import_problems(&job.import.bucket, after.as_deref()).await?;
                (*count, after) = (*count + page.len() as u64, next);
                if after.is_none() {
                    break;
                }
            }
        }
        (job.import.state, job.has_worker) = (state, false);
        unsaved.lock().job = job;
        self.save(unsaved, version).await
    }

    async fn pass(&self, unsaved: &Arc<Mutex<Unsaved>>) -> Result<(), Error> {
        let Job {
            import,
            bucket: id,
            after,
            timeline: known,
            ..
        } = unsaved.lock().job.clone();
        let (cx, run) = (self.context(&import.project), self.ledger.rng.u64());
        let bucket = self.store.bucket(&cx, &import.bucket).await?;
        let earlier = self
            .store
            .import_run(&cx, &bucket)
            .await?
            .filter(|_| bucket.info.id == id);
        let earlier = earlier.ok_or_else(|| {
            Error::invalid("the bucket is no longer being imported: run `halo admin import finish --force`")
        })?;
        let source = Source::open(self, &import.remote, &import.source).await?;
        self.store
            .swap_import_run(&cx, &bucket, Some(earlier), Some(run))
            .await
            .map_err(Error::later)?;
        let pass = Arc::new(Pass {
            transfer: self.clone(),
            source,
            bucket,
            kind: import.pass,
            run,
            unsaved: unsaved.clone(),
            large_bodies: Semaphore::new(LARGE_AT_ONCE),
            paced_until: Instant::now().into(),
        });
        let timeline = self.store.timeline(&cx, &pass.bucket).await?;
        if timeline != known {
            let job = &mut unsaved.lock().job;
            job.timeline = timeline;
            (job.after, job.settings, job.import.progress) = Default::default();
        }
        if after.is_empty() || timeline != known {
            self.clear_problems(&import.bucket).await?;
            pass.count(|progress| progress.problems = 0);
            pass.bring_settings().await?;
        }
        let walked = pass.walk().await;
        self.store.abort_foreign_uploads(&cx, &pass.bucket, None).await?;
        walked
    }
}
