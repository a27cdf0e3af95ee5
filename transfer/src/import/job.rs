//! The records of an unfinished import.
//!
//! ```text
//! job/BUCKET                              = 1 | JSON Job          its version is the worker's lease
//! problem/BUCKET/start of KEY 00 hash     = 1 | JSON ImportProblem    of the latest pass
//! ```

use std::collections::BTreeMap;

use ledger::{Changes, Stored, stored_rows, won};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use store::{BucketId, RecordCondition};
use ts_rs::TS;

use crate::{Error, Transfer};

pub(super) const JOBS_MAX: usize = 10_000;
/// Further problems are only counted.
pub(super) const PROBLEMS_MAX: u64 = 100_000;
pub(super) const PROBLEMS_PAGE: usize = 64;

/// One bucket's import.
#[derive(Clone, Debug, Default, Serialize, Deserialize, TS)]
#[serde(default)]
pub struct Import {
    /// The bucket here.
    pub bucket: String,
    /// Its project's id.
    pub project: String,
    /// The remote that is read.
    pub remote: String,
    /// The bucket there.
    pub source: String,
    /// Whether a pass is under way.
    pub state: ImportState,
    /// What the latest pass does.
    pub pass: PassKind,
    /// When it began.
    pub started_ms: u64,
    /// What it has done.
    pub progress: PassProgress,
    /// The limit for reading the source's objects.
    pub bytes_per_s: Option<u64>,
    /// Why it is not advancing.
    pub error: Option<String>,
    /// What differs from the source, although nothing is lost.
    pub notes: Vec<String>,
}

/// Whether a pass is under way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, TS)]
#[serde(rename_all = "snake_case")]
pub enum ImportState {
    /// It is.
    Running,
    /// By the operator, or by an error that needs one.
    Paused,
    /// The latest pass has ended.
    #[default]
    Idle,
}

/// What a pass does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, TS)]
#[serde(rename_all = "snake_case")]
pub enum PassKind {
    /// Brings what the source's listing shows as changed.
    #[default]
    Copy,
    /// Also reads every version's tags, metadata and lock again.
    CopyDetails,
    /// Compares everything but the data.
    Verify,
    /// Compares the data too.
    VerifyData,
}

impl PassKind {
    /// Whether it changes nothing.
    #[must_use]
    pub fn is_verify(self) -> bool {
        matches!(self, Self::Verify | Self::VerifyData)
    }
}

/// The counts of one pass.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, TS)]
#[serde(default)]
pub struct PassProgress {
    /// The source's versions and delete markers that were handled.
    pub versions: u64,
    /// Those that were copied.
    pub copied: u64,
    /// The bytes of data that were read from the source.
    pub bytes: u64,
    /// Versions whose tags, metadata or lock were changed.
    pub updated: u64,
    /// Versions that the source no longer has.
    pub removed: u64,
    /// Versions that changed in the source while they were read. The next pass brings them.
    pub postponed: u64,
    /// Versions and settings that could not be brought, or that differ.
    pub problems: u64,
}

/// A version or setting that could not be brought, or that differs.
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct ImportProblem {
    /// Empty for a setting of the bucket.
    pub key: String,
    /// The version's id, or the setting's name.
    pub version: String,
    /// What is wrong.
    pub reason: String,
}

impl ImportProblem {
    pub(super) fn new(key: &str, version: &str, error: &Error) -> Self {
        Self {
            key: format!("{key:.1100}"),
            version: format!("{version:.300}"),
            reason: error.sentence(),
        }
    }

    pub(super) fn name(&self, bucket: &str) -> Vec<u8> {
        format!(
            "problem/{bucket}/{:.200}\0{:016x}",
            self.key,
            hash(&(&self.key, &self.version))
        )
        .into()
    }
}

/// It is stored, so it must not change.
pub(super) fn hash(value: &impl Serialize) -> u64 {
    let digest = Sha256::digest(serde_json::to_vec(value).expect("it has no maps"));
    digest[..8].iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Job {
    pub(super) import: Import,
    pub(super) bucket: BucketId,
    /// Of the bucket, which may be restored from a backup without this record.
    pub(super) timeline: u64,
    pub(super) has_worker: bool,
    /// The pass has handled all keys up to this one.
    pub(super) after: String,
    /// A hash of each setting that was brought. It is brought again only when it changes in the source.
    pub(super) settings: BTreeMap<String, u64>,
}

pub(super) fn job_name(bucket: &str) -> Vec<u8> {
    format!("job/{bucket}").into()
}

impl Transfer {
    pub(super) async fn jobs(&self) -> Result<Vec<Stored<Job>>, Error> {
        Ok(stored_rows(&self.ledger.all(&job_name(""), JOBS_MAX).await?)?)
    }

    /// A page of the latest pass's problems, and where the next begins.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn import_problems(
        &self,
        bucket: &str,
        after: Option<&str>,
    ) -> Result<(Vec<ImportProblem>, Option<String>), Error> {
        let (records, more) = self
            .ledger
            .page(
                format!("problem/{bucket}/").as_bytes(),
                after.map(str::as_bytes),
                8 * PROBLEMS_PAGE,
            )
            .await?;
        let next = records
            .last()
            .filter(|_| more)
            .map(|(name, _)| String::from_utf8_lossy(name).into_owned());
        Ok((
            stored_rows(&records)?.into_iter().map(|stored| stored.row).collect(),
            next,
        ))
    }

    pub(super) async fn clear_problems(&self, bucket: &str) -> Result<(), Error> {
        let mut after = None;
        loop {
            let ((problems, next), mut changes) = (
                self.import_problems(bucket, after.as_deref()).await?,
                Changes::default(),
            );
            problems
                .iter()
                .for_each(|problem| changes.remove(problem.name(bucket), RecordCondition::Any));
            if problems.is_empty() || !won(self.ledger.commit(changes).await)? || next.is_none() {
                return Ok(());
            }
            after = next;
        }
    }
}
