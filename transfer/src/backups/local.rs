//! A bucket of this cluster. The store and the bucket's shard apply its versioning, lock, encryption, quota and replication.

use async_trait::async_trait;
use bytes::Bytes;
use store::object_lock::{Mode, ObjectLock, Retention};
use store::{Condition, Key, ListVersions, PutObject, RequestContext, Seq, StoreError, VersionFound, VersionSelector};
use volume_backup::{Bucket, Error, Listed, Page};

use super::{PAGE, collect, for_tenant};
use crate::Transfer;

pub(super) struct Local {
    pub(super) transfer: Transfer,
    pub(super) project: String,
    pub(super) name: String,
}

fn failed(error: StoreError) -> Error {
    for_tenant(error.into())
}

fn selector(version: Option<&str>) -> Result<VersionSelector, Error> {
    version
        .map_or(Some(VersionSelector::Latest), VersionSelector::parse)
        .ok_or_else(|| failed(StoreError::InvalidVersionId))
}

impl Local {
    async fn open(&self) -> Result<(RequestContext, store::Bucket), Error> {
        let cx = self.transfer.context(&self.project);
        let bucket = self.transfer.store.bucket(&cx, &self.name).await.map_err(failed)?;
        if bucket.info.project != self.project {
            return Err(failed(StoreError::NoSuchBucket));
        }
        Ok((cx, bucket))
    }
}

#[async_trait]
impl Bucket for Local {
    async fn put(&self, key: &str, body: Bytes, locked_until_ms: Option<u64>) -> Result<(), Error> {
        let (cx, bucket) = self.open().await?;
        let mut put = PutObject {
            length: Some(body.len() as u64),
            ..PutObject::plain()
        };
        if let Some(until_ms) = locked_until_ms {
            put.extensions = put.extensions.with_lock(ObjectLock {
                retention: Some(Retention {
                    mode: Mode::Compliance,
                    until_ms,
                }),
                legal_hold: None,
            });
        }
        let body: store::Body = Box::pin(futures::stream::iter([Ok(body)]));
        let stored = self.transfer.store.put_object(&cx, &bucket, key.into(), put, body);
        stored.await.map(drop).map_err(failed)
    }

    async fn get(&self, key: &str, version: Option<&str>, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let (cx, bucket) = self.open().await?;
        let (store, version) = (&self.transfer.store, selector(version)?);
        let reader = match store.open_object(&cx, &bucket, key.as_bytes(), version).await {
            Err(StoreError::NoSuchKey | StoreError::NoSuchVersion | StoreError::DeleteMarker { .. }) => {
                return Ok(None);
            }
            opened => opened.map_err(failed)?,
        };
        match collect(reader.read(0..u64::MAX), bytes_max).await {
            Ok(None) | Err(StoreError::Lost) => Err(Error::Damaged(key.to_owned())),
            read => read.map_err(failed),
        }
    }

    async fn list(&self, prefix: &str, next: Option<&str>) -> Result<Page, Error> {
        let (cx, bucket) = self.open().await?;
        let next = next.map(serde_json::from_str::<(Key, Seq)>).transpose();
        let (after, after_version) = next.map_err(|error| for_tenant(crate::Error::invalid(error)))?.unzip();
        let list = ListVersions {
            prefix: prefix.into(),
            after,
            after_version,
            limit: PAGE,
            ..ListVersions::default()
        };
        let page = self
            .transfer
            .store
            .list_versions(&cx, &bucket, list)
            .await
            .map_err(failed)?;
        let last = page.entries.last().filter(|_| page.more);
        let next = last.map(|(key, version)| serde_json::json!([key, version.seq()]).to_string());
        let versions = page.entries.into_iter().map(|(key, version)| Listed {
            key: String::from_utf8_lossy(&key).into_owned(),
            is_marker: matches!(version, VersionFound::Marker { .. }),
            version: Some(version.into_row().version_id()),
        });
        Ok(Page {
            versions: versions.collect(),
            next,
        })
    }

    async fn delete(&self, listed: &Listed) -> Result<(), Error> {
        let (cx, bucket) = self.open().await?;
        let (key, version) = (listed.key.clone().into_bytes(), selector(listed.version.as_deref())?);
        let deleted = self
            .transfer
            .store
            .delete_object(&cx, &bucket, key, version, Condition::Always);
        deleted.await.map(drop).map_err(failed)
    }
}
