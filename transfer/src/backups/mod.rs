//! The buckets of volume backups. Tenants see these errors, so addresses and other servers' messages only go to the log.

mod local;
mod remote;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use clock::WallClock;
use futures::TryStreamExt;
use proxy::rules::endpoints::Endpoint;
use store::{BodyStream, KeyError, StoreError};
use volume_backup::{Address, Bucket, Connector, Error as BackupError};

use self::local::Local;
use self::remote::Remote;
use crate::client::S3;
use crate::{Error, Transfer};

const PAGE: usize = 1000;
const NO_BUCKET: &str = "its bucket does not exist";
const FULL: &str = "it is full, or its quota is exceeded";

/// A bucket of any S3 store, without a cluster. The endpoint's secret is not encrypted. Its errors have all details.
///
/// # Errors
/// [`Error::Invalid`] for a bad URL, CA or bucket name.
pub fn remote_bucket(endpoint: &Endpoint, bucket: &str, clock: Arc<dyn WallClock>) -> Result<Arc<dyn Bucket>, Error> {
    crate::check_endpoint(endpoint, true)?;
    let s3 = S3::with_secret(endpoint, endpoint.secret.clone(), clock)?;
    Ok(Arc::new(Remote::new(s3, bucket, for_operator)?))
}

/// The remote of this name, if backups are safe there.
///
/// # Errors
/// If it does not exist, or if projects may replicate with its access key, under any name.
pub fn backup_remote<'a>(all: &'a BTreeMap<String, Endpoint>, name: &str) -> Result<&'a Endpoint, Error> {
    let remote = all.get(name).filter(|found| found.kind.is_remote());
    let remote = remote.ok_or_else(|| {
        Error::Invalid(format!(
            "there is no remote {name:?}: add it with `halo admin remote add`"
        ))
    })?;
    // The URLs do not count, because one server can have several.
    if all
        .values()
        .any(|other| !other.projects.is_empty() && other.user == remote.user)
    {
        return Err(Error::Invalid(format!(
            "projects that replicate with the access key of {name} could overwrite volume backups: give backups a remote with its own key and without --project"
        )));
    }
    Ok(remote)
}

impl Transfer {
    /// Checks that a folder of a remote's bucket can be listed. The error has all details.
    ///
    /// # Errors
    /// Also those of [`backup_remote`].
    pub async fn check_backup_folder(&self, remote: &str, bucket: &str, folder: &str) -> Result<(), Error> {
        let prefix = String::from_iter(folder.split_terminator('/').flat_map(|name| [name, "/"]));
        self.backup_bucket(remote, bucket)
            .await?
            .page(&prefix, None)
            .await
            .map(drop)
    }

    async fn backup_bucket(&self, remote: &str, bucket: &str) -> Result<Remote, Error> {
        let all = self.endpoints().await?;
        Remote::new(
            S3::new(self, remote, backup_remote(&all.0, remote)?)?,
            bucket,
            for_tenant,
        )
    }
}

#[async_trait]
impl Connector for Transfer {
    async fn connect(&self, address: &Address) -> Result<Arc<dyn Bucket>, BackupError> {
        let bucket: Arc<dyn Bucket> = match address {
            Address::Local { project, bucket } => Arc::new(Local {
                transfer: self.clone(),
                project: project.clone(),
                name: bucket.clone(),
            }),
            Address::Remote { remote, bucket } => {
                Arc::new(self.backup_bucket(remote, bucket).await.map_err(for_tenant)?)
            }
        };
        Ok(bucket)
    }
}

/// `None` if the body has more than `bytes_max`.
async fn collect(mut body: BodyStream, bytes_max: usize) -> Result<Option<Bytes>, StoreError> {
    let mut all = Vec::new();
    while let Some(piece) = body.try_next().await? {
        if piece.len() > bytes_max - all.len() {
            return Ok(None);
        }
        all.extend_from_slice(&piece);
    }
    Ok(Some(all.into()))
}

fn is_full(error: &Error) -> bool {
    error.status() == 507 || ["Quota", "StorageFull"].iter().any(|word| error.code().contains(word))
}

fn classify(error: &Error, why: String) -> BackupError {
    let is_interrupted = matches!(
        error.code(),
        "RequestTimeout" | "IncompleteBody" | "BadDigest" | "OperationAborted"
    );
    match is_interrupted || (error.is_transient() && !is_full(error)) {
        true => BackupError::Unavailable(why),
        false => BackupError::Refused(why),
    }
}

fn for_operator(error: Error) -> BackupError {
    classify(&error, error.sentence())
}

fn for_tenant(error: Error) -> BackupError {
    tracing::warn!(error = error.sentence(), "a request to a volume backup location failed");
    let why = match &error {
        _ if is_full(&error) => FULL.into(),
        _ if error.code() == "NoSuchBucket" => NO_BUCKET.into(),
        Error::Store(StoreError::QuotaExceeded) => FULL.into(),
        Error::Store(StoreError::NoSuchBucket) => NO_BUCKET.into(),
        Error::Store(StoreError::Lock(why)) => why.to_string(),
        Error::Store(StoreError::Key(KeyError::NotConfigured)) => {
            "its bucket has default encryption, but this process has no keys".into()
        }
        Error::Refused(_, _, message)
            if ["Object Lock", "ObjectLock", "object lock", "WORM"]
                .iter()
                .any(|words| message.contains(words)) =>
        {
            "the object is locked, or the bucket does not have object lock".into()
        }
        _ if matches!(error.status(), 401 | 403) => {
            "access is denied; an operator must check the remote's access key".into()
        }
        Error::Refused(status, ..) => format!("it returned {status}; the cluster's log has details"),
        _ if error.is_transient() => "it cannot be reached; the cluster's log has details".into(),
        _ => "it cannot be used; the cluster's log has details".into(),
    };
    classify(&error, why)
}
