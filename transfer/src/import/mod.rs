//! Imports a bucket from a remote, in passes that the operator starts. The source is only read.
//!
//! ```text
//! worker    takes a running import, and saves its position
//! pass      walks the source's versions (`listing`) and ours, key by key
//! changes   decides what one key needs
//! copy, verify, settings    do that for one version, and for the bucket
//! ```

mod changes;
mod copy;
mod job;
mod listing;
mod pass;
mod plan;
mod settings;
mod source;
mod verify;
mod worker;

use ledger::{Changes, Stored, retry, won};
use proxy::rules::access::{AccessRecords, NewBuckets};
use serde::{Deserialize, Serialize};
use store::{Bucket, PolicyId, RecordCondition, StoreError, Totals, Versioning};
use ts_rs::TS;

pub use self::job::{Import, ImportProblem, ImportState, PassKind, PassProgress};
use self::job::{JOBS_MAX, Job, job_name};
pub use self::listing::fuzz as fuzz_listing;
pub use self::plan::ImportPlan;
pub use self::settings::fuzz as fuzz_lifecycle;
use self::source::Source;
use crate::{Error, Transfer};

/// What to import.
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct NewImport {
    /// The remote's name.
    pub remote: String,
    /// The bucket there.
    pub source: String,
    /// The bucket here.
    pub bucket: String,
    /// Its project.
    pub project: String,
}

impl Transfer {
    /// All unfinished imports.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn imports(&self) -> Result<Vec<Import>, Error> {
        Ok(self.jobs().await?.into_iter().map(|job| job.row.import).collect())
    }

    /// Starts a pass, or resumes the unfinished one. `bytes_per_s` replaces the limit; 0 removes it.
    ///
    /// # Errors
    /// If the source cannot be read, or the bucket's name is taken.
    pub async fn start_import(
        &self,
        wanted: &NewImport,
        pass: PassKind,
        bytes_per_s: Option<u64>,
        new_buckets: NewBuckets,
    ) -> Result<Import, Error> {
        let source = Source::open(self, &wanted.remote, &wanted.source).await?;
        let (cx, access) = (self.context(&wanted.project), AccessRecords::new(self.store.clone()));
        let bucket = match self.destination(wanted, &source).await? {
            Some(bucket) => bucket,
            None => {
                access
                    .create_bucket(&cx, &wanted.bucket, true, PolicyId::default(), new_buckets.settings())
                    .await?
                    .0
            }
        };
        let is_new = self.store.import_run(&cx, &bucket).await?.is_none();
        if is_new {
            if self.jobs().await?.len() >= JOBS_MAX {
                return Err(Error::Invalid(format!(
                    "{JOBS_MAX} imports are unfinished: finish some first"
                )));
            }
            access.allow_foreign_versions(&cx, &bucket).await?;
            self.store.swap_import_run(&cx, &bucket, None, Some(0)).await?;
        }
        self.change_job(&wanted.bucket, |job| {
            let mut job = job
                .filter(|job| job.bucket == bucket.info.id && !is_new)
                .unwrap_or_default();
            let NewImport {
                remote,
                source,
                bucket: name,
                project,
            } = wanted.clone();
            let bytes_per_s = bytes_per_s.or(job.import.bytes_per_s).filter(|rate| *rate > 0);
            (job.bucket, job.import) = (
                bucket.info.id,
                Import {
                    remote,
                    source,
                    bucket: name,
                    project,
                    bytes_per_s,
                    ..job.import
                },
            );
            Ok(self.begin(job, pass))
        })
        .await
    }

    /// The bucket to import into, if it exists already.
    async fn destination(&self, wanted: &NewImport, source: &Source) -> Result<Option<Bucket>, Error> {
        let (name, cx) = (&wanted.bucket, self.context(&wanted.project));
        let refused = |why: &str| {
            Err(Error::Invalid(format!(
                "the bucket {name:?} {why}: name only the other buckets, or rename this one with --to"
            )))
        };
        let bucket = match self.store.bucket(&cx, name).await {
            _ if !proxy::s3::is_new_bucket_name(name) => {
                return refused("cannot be created, since S3 does not allow its name");
            }
            Err(StoreError::NoSuchBucket) => return Ok(None),
            Ok(bucket) if bucket.info.project != wanted.project || !bucket.info.global => {
                return refused("belongs to another project");
            }
            found => found?,
        };
        let (config, totals) = self.store.bucket_state(&cx, &bucket).await?;
        let job = self.ledger.get::<Job>(&job_name(name)).await?.map(|job| job.row.import);
        match (self.store.import_run(&cx, &bucket).await?, job) {
            (None, _) if totals != Totals::default() => refused("is not empty, or its import is finished"),
            (None, _) if config.versioning != Versioning::Off && source.versioning == Versioning::Off => {
                refused("has versioning, and the source has none")
            }
            (Some(_), Some(other)) if (&other.remote, &other.source) != (&wanted.remote, &wanted.source) => {
                refused(&format!("is being imported from {}/{}", other.remote, other.source))
            }
            _ => Ok(Some(bucket)),
        }
    }

    fn begin(&self, mut job: Job, pass: PassKind) -> Job {
        if job.import.state == ImportState::Idle || job.import.pass != pass {
            (job.import.pass, job.import.started_ms) = (pass, self.ledger.now_ms());
            (job.import.progress, job.after) = Default::default();
        }
        (job.import.state, job.import.error) = (ImportState::Running, None);
        job
    }

    /// Starts a pass that compares both sides, or resumes it.
    ///
    /// # Errors
    /// While a pass copies.
    pub async fn verify_import(&self, bucket: &str, data: bool) -> Result<Import, Error> {
        self.change_job(bucket, |job| match job.ok_or_else(|| no_import(bucket))? {
            job if job.import.state == ImportState::Running && !job.import.pass.is_verify() => {
                Err(Error::invalid("a pass is copying: wait for it, or pause it"))
            }
            job => Ok(self.begin(job, if data { PassKind::VerifyData } else { PassKind::Verify })),
        })
        .await
    }

    /// Stops the pass within a second.
    ///
    /// # Errors
    /// If the bucket has no import.
    pub async fn pause_import(&self, bucket: &str) -> Result<Import, Error> {
        self.change_job(bucket, |job| {
            let mut job = job.ok_or_else(|| no_import(bucket))?;
            if job.import.state == ImportState::Running {
                job.import.state = ImportState::Paused;
            }
            Ok(job)
        })
        .await
    }

    /// Ends an import for good, and lets the bucket's lifecycle rules run.
    ///
    /// # Errors
    /// Without `force`, unless the latest pass found both sides equal.
    pub async fn finish_import(&self, name: &str, force: bool) -> Result<(), Error> {
        let (job, cx) = (self.ledger.get::<Job>(&job_name(name)).await?, self.context(""));
        if !force {
            let Import { state, progress, .. } = job.as_ref().ok_or_else(|| no_import(name))?.row.import;
            let PassProgress {
                copied,
                updated,
                removed,
                postponed,
                problems,
                ..
            } = progress;
            if state != ImportState::Idle || copied + updated + removed + postponed + problems > 0 {
                return Err(Error::invalid(
                    "the latest pass did not find both sides equal: stop the writers and run `halo admin import start` and `verify`, or pass --force to accept the differences",
                ));
            }
        }
        match self.store.bucket(&cx, name).await {
            Ok(bucket) => match self.store.import_run(&cx, &bucket).await? {
                None if job.is_none() => return Err(no_import(name)),
                run => {
                    if !force
                        && job.as_ref().map(|job| job.row.timeline) != Some(self.store.timeline(&cx, &bucket).await?)
                    {
                        return Err(Error::invalid(
                            "the bucket's metadata was restored since the latest pass began: start another",
                        ));
                    }
                    self.store.swap_import_run(&cx, &bucket, run, None).await?;
                    self.store.abort_foreign_uploads(&cx, &bucket, None).await?;
                }
            },
            Err(StoreError::NoSuchBucket) if job.is_some() => {}
            Err(error) => return Err(error.into()),
        }
        let mut changes = Changes::default();
        changes.remove(job_name(name), RecordCondition::Any);
        self.clear_problems(name).await?;
        Ok(won(self.ledger.commit(changes).await).map(drop)?)
    }

    /// A worker notices the change when it next saves, and stops.
    async fn change_job(
        &self,
        bucket: &str,
        change: impl Fn(Option<Job>) -> Result<Job, Error> + Sync,
    ) -> Result<Import, Error> {
        retry(|| async {
            let stored = self.ledger.get::<Job>(&job_name(bucket)).await?;
            let expect = stored.as_ref().map_or(RecordCondition::Absent, Stored::unchanged);
            let job = Job {
                has_worker: false,
                ..change(stored.map(|stored| stored.row))?
            };
            let mut changes = Changes::default();
            changes.put(job_name(bucket), expect, &job);
            Ok(won(self.ledger.commit(changes).await)?.then_some(job.import))
        })
        .await
    }
}

fn no_import(bucket: &str) -> Error {
    Error::Invalid(format!("the bucket {bucket:?} has no unfinished import"))
}
