//! Keeps old versions in another container (`X-Versions-Location`, `X-History-Location`), for clients that predate versioning
//! within the container.
//!
//! ```text
//! archived name = length of the name in hex, three digits | name | / | time of the version
//! stack         DELETE restores the newest archived version
//! history       DELETE archives the object and a delete marker
//!
//! table "swift-archives", key = project     the project has such a container; only then does S3 read a bucket's settings
//!                                           from its shard
//! ```

use bytes::Bytes;
use futures::StreamExt;
use store::{
    Body, Bucket, Condition, CopyChanges, CopySource, CopyTarget, DeleteOutcome, Key, ObjectRow, PutObject,
    RecordCondition, RequestContext, Store, StoreError, VersionSelector, Versioning,
};

use super::attributes::attribute;
use super::expiry::{self, has_expired};
use super::quota;
use super::settings::{Container, Settings};
use super::writing::storage_of;
use crate::object_text::seconds;

/// Where old versions go, newest first restored.
pub(crate) const STACK: &str = "x-versions-location";
/// Where the whole history goes.
pub(crate) const HISTORY: &str = "x-history-location";
/// The type under which a deletion is listed.
pub(crate) const DELETED_TYPE: &str = "application/x-deleted;swift_versions_deleted=1";
/// Archived versions looked at in one round.
const PAGE: usize = 1000;
/// The projects with containers that archive.
const PROJECTS: &str = "swift-archives";

/// Why an object is not written or deleted.
#[derive(Debug)]
pub(crate) enum Fault {
    /// There is no container for its old version.
    NoArchive,
    /// The store says no.
    Store(StoreError),
}

impl Fault {
    /// What a client is told where there is no archive.
    pub(crate) const NO_ARCHIVE: &str = "The versions container does not exist";
}

impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// Notes that a project has containers that archive, before the first of them does.
pub(crate) async fn announce(store: &Store, cx: &RequestContext, project: &str) -> Result<(), StoreError> {
    if store.recent_record(cx, PROJECTS, project).await?.is_some() {
        return Ok(());
    }
    let (any, empty) = (RecordCondition::Any, Bytes::from_static(b"{}"));
    store.put_record(cx, PROJECTS, project, any, empty).await.map(drop)
}

/// The same for a container that may archive since before there was such a note.
pub(crate) async fn announce_old(store: &Store, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
    let (config, _) = store.bucket_state(cx, bucket).await?;
    match Settings::of_container(&config) {
        Ok(settings) if place(&settings).is_some() => announce(store, cx, &bucket.info.project).await,
        _ => Ok(()),
    }
}

/// A bucket as a container that archives, for a request that has not read its settings. `None`: it does not.
pub(crate) async fn find(store: &Store, cx: &RequestContext, bucket: &Bucket) -> Result<Option<Container>, StoreError> {
    let project = &bucket.info.project;
    if store.recent_record(cx, PROJECTS, project).await?.is_none() {
        return Ok(None);
    }
    let (config, totals) = store.bucket_state(cx, bucket).await?;
    let settings =
        Settings::of_container(&config).map_err(|_| StoreError::Internal("settings cannot be read".to_owned()))?;
    let container = Container {
        bucket: bucket.clone(),
        config,
        totals,
        settings,
    };
    Ok(place(&container.settings).is_some().then_some(container))
}

/// Where old versions go, and whether a deletion brings the newest of them back.
pub(crate) fn place(settings: &Settings) -> Option<(&str, bool)> {
    let stack = settings.get(STACK).map(|place| (place, true));
    stack.or_else(|| settings.get(HISTORY).map(|place| (place, false)))
}

fn prefix(name: &str) -> String {
    format!("{:03x}{name}/", name.len())
}

fn is_marker(row: &ObjectRow) -> bool {
    attribute(row, "content-type") == Some(DELETED_TYPE)
}

/// Whether the condition of a write or a deletion holds for what is there now. The store decides it again.
pub(crate) fn holds(condition: &Condition, row: &ObjectRow) -> bool {
    match condition {
        Condition::WrittenAt(ms) => row.modified_ms < *ms,
        _ => store::check_condition(condition, Some(row)).is_ok(),
    }
}

/// An object of a container that archives.
pub(crate) struct Archived<'a> {
    store: &'a Store,
    /// Acts for the container's project, which has the archive too.
    cx: RequestContext,
    container: &'a Container,
    object: &'a str,
    /// The archive's name.
    place: &'a str,
    /// Whether a deletion brings the newest old version back.
    stack: bool,
}

impl<'a> Archived<'a> {
    /// `None`: the container does not archive.
    pub(crate) fn of(store: &'a Store, cx: &RequestContext, container: &'a Container, object: &'a str) -> Option<Self> {
        let (place, stack) = place(&container.settings)?;
        Some(Self {
            store,
            cx: cx.acting_for(container.bucket.info.project.clone()),
            container,
            object,
            place,
            stack,
        })
    }

    fn key(&self) -> Key {
        self.object.as_bytes().to_vec()
    }

    async fn archive(&self) -> Result<Bucket, Fault> {
        match self.store.bucket(&self.cx, self.place).await {
            Ok(bucket) if bucket.info.project == self.cx.project => Ok(bucket),
            Ok(_) | Err(StoreError::NoSuchBucket) => Err(Fault::NoArchive),
            Err(error) => Err(error.into()),
        }
    }

    async fn current(&self) -> Result<Option<ObjectRow>, StoreError> {
        let (bucket, latest) = (&self.container.bucket, VersionSelector::Latest);
        match self
            .store
            .object(&self.cx, bucket, self.object.as_bytes(), latest)
            .await
        {
            Ok(head) => Ok(Some(head.object)),
            Err(error) if error.class() == store::Class::Absent => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Archives the object that a write of `bytes` is about to replace, if there is room for both. Else what is refused
    /// after it would leave a version behind each time, and fill the account beyond its quota.
    pub(crate) async fn before_write(&self, condition: &Condition, bytes: u64) -> Result<(), Fault> {
        let archive = self.archive().await?;
        let Some(row) = self.current().await? else {
            return Ok(());
        };
        if !holds(condition, &row) {
            // The store refuses the write.
            return Ok(());
        }
        let quota = quota::of_container(&self.container.settings);
        if !quota.allows(&self.container.totals, true, bytes) {
            return Err(StoreError::QuotaExceeded.into());
        }
        let key = self.archived(&row);
        let room = self
            .store
            .project_room(&self.cx, &archive, Some(key.as_bytes()), bytes.max(1));
        room.await?;
        self.keep(&archive, &row).await
    }

    /// The name that the object's version has in the archive.
    fn archived(&self, row: &ObjectRow) -> String {
        format!("{}{}", prefix(self.object), seconds(row.modified_ms))
    }

    async fn keep(&self, archive: &Bucket, row: &ObjectRow) -> Result<(), Fault> {
        if store::check_customer_key(&row.extensions, None).is_err() {
            let why = "an object with a customer-provided key (SSE-C) cannot be archived; remove the container's \
                       X-Versions-Location or X-History-Location to replace or delete it";
            return Err(StoreError::InvalidState(why.to_owned()).into());
        }
        let name = self.archived(row);
        expiry::note(self.store, &self.cx, archive, &name, &row.attributes).await?;
        let from = CopySource {
            customer_key: None,
            bucket: self.container.bucket.clone(),
            key: self.key(),
            version: VersionSelector::Latest,
            condition: Condition::ETagIn(vec![row.etag]),
        };
        let to = CopyTarget {
            storage: Default::default(),
            bucket: archive.clone(),
            key: name.into_bytes(),
            condition: self.store.moving(&self.cx).await,
        };
        let copied = self.store.copy_object(&self.cx, from, to, CopyChanges::default(), None);
        match copied.await {
            Ok(_) | Err(StoreError::NoSuchKey) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Deletes what a request names: one version, or the object by the container's rule.
    pub(crate) async fn delete_version(
        &self,
        selector: VersionSelector,
        condition: Condition,
    ) -> Result<DeleteOutcome, Fault> {
        if is_whole(self.container, selector) {
            self.delete(condition).await?;
            return Ok(DeleteOutcome {
                version: None,
                marker: false,
                versioned: false,
            });
        }
        let bucket = &self.container.bucket;
        let done = self
            .store
            .delete_object(&self.cx, bucket, self.key(), selector, condition);
        Ok(done.await?)
    }

    /// Deletes the object; answers whether there was something to delete.
    pub(crate) async fn delete(&self, condition: Condition) -> Result<bool, Fault> {
        if !self.stack {
            return self.delete_with_history(condition).await;
        }
        match self.archive().await {
            Ok(archive) => self.pop(&archive, condition).await,
            // Without its container there are no versions to bring back.
            Err(Fault::NoArchive) => self.end(condition).await,
            Err(fault) => Err(fault),
        }
    }

    /// Deletes the object because it was deleted in the container that is synced with this one. What came back there comes
    /// as a write, so nothing is brought back here.
    pub(crate) async fn delete_as_elsewhere(&self, condition: Condition) -> Result<bool, Fault> {
        match self.stack {
            true => self.end(condition).await,
            false => self.delete_with_history(condition).await,
        }
    }

    /// The archived versions of the object, the newest last: at most two of them.
    async fn newest(&self, archive: &Bucket) -> Result<Vec<(Key, ObjectRow)>, StoreError> {
        let mut list = store::ListObjects {
            prefix: prefix(self.object).into_bytes(),
            limit: PAGE,
            ..store::ListObjects::default()
        };
        let mut newest = Vec::new();
        loop {
            let page = self.store.list_objects(&self.cx, archive, list.clone()).await?;
            let Some((last, _)) = page.entries.last() else { break };
            list.after = Some(last.clone());
            newest.extend(page.entries);
            newest.drain(..newest.len().saturating_sub(2));
            if !page.more {
                break;
            }
        }
        Ok(newest)
    }

    /// Brings the newest archived version back; without one the object ends. Where the newest is the marker of a deletion,
    /// an object is deleted back to it, and nothing is brought back to what was before it.
    async fn pop(&self, archive: &Bucket, condition: Condition) -> Result<bool, Fault> {
        let current = self.current().await?;
        // The store refuses it, or has nothing to delete.
        let refused = match &current {
            Some(row) => !holds(&condition, row),
            None => condition != Condition::Always,
        };
        if refused {
            return self.end(condition).await;
        }
        let mut versions = self.newest(archive).await?;
        let Some((key, row)) = versions.pop() else {
            return self.end(condition).await;
        };
        if !is_marker(&row) {
            self.restore(archive, key, &row, condition).await?;
            return Ok(true);
        }
        if current.is_some() {
            return self.end(condition).await;
        }
        if let Some((before, row)) = versions.pop()
            && !is_marker(&row)
        {
            self.restore(archive, before, &row, condition).await?;
        }
        self.remove(archive, key).await?;
        Ok(true)
    }

    /// Moves an archived version back into its place. A commit has only one condition, so quotas apply to a conditional restore.
    async fn restore(&self, archive: &Bucket, key: Key, row: &ObjectRow, condition: Condition) -> Result<(), Fault> {
        let bucket = &self.container.bucket;
        expiry::note(self.store, &self.cx, bucket, self.object, &row.attributes).await?;
        let from = CopySource {
            customer_key: None,
            bucket: archive.clone(),
            key: key.clone(),
            version: VersionSelector::Latest,
            condition: Condition::Always,
        };
        let (storage, condition) = match condition {
            Condition::Always => (Default::default(), self.store.moving(&self.cx).await),
            condition => (storage_of(row), condition),
        };
        let to = CopyTarget {
            storage,
            bucket: bucket.clone(),
            key: self.key(),
            condition,
        };
        let copied = self.store.copy_object(&self.cx, from, to, CopyChanges::default(), None);
        copied.await?;
        self.remove(archive, key).await
    }

    async fn remove(&self, archive: &Bucket, key: Key) -> Result<(), Fault> {
        let (latest, always) = (VersionSelector::Latest, Condition::Always);
        let done = self.store.delete_object(&self.cx, archive, key, latest, always);
        Ok(done.await.map(drop)?)
    }

    async fn end(&self, condition: Condition) -> Result<bool, Fault> {
        let (bucket, latest) = (&self.container.bucket, VersionSelector::Latest);
        let now_ms = self.cx.request.made_ms();
        let expired = self.current().await?.is_some_and(|row| has_expired(&row, now_ms));
        let done = self
            .store
            .delete_object(&self.cx, bucket, self.key(), latest, condition);
        Ok(done.await?.version.is_some() && !expired)
    }

    async fn delete_with_history(&self, condition: Condition) -> Result<bool, Fault> {
        let archive = self.archive().await?;
        let row = self.current().await?;
        match &row {
            Some(row) if holds(&condition, row) => self.keep(&archive, row).await?,
            None if condition == Condition::Always => {}
            _ => return self.end(condition).await,
        }
        let put = PutObject {
            attributes: vec![("content-type".to_owned(), DELETED_TYPE.to_owned())],
            length: Some(0),
            condition: self.store.moving(&self.cx).await,
            ..PutObject::plain()
        };
        let body: Body = futures::stream::empty().boxed();
        let at = self.cx.request.made_ms().max(row.map_or(0, |row| row.modified_ms + 1));
        let key = format!("{}{}", prefix(self.object), seconds(at)).into_bytes();
        self.store.put_object(&self.cx, &archive, key, put, body).await?;
        self.end(condition).await
    }
}

/// Whether a deletion means the object and no single version. Without versions of its own the container holds but null
/// ones, so whoever names `null` means the object.
pub(crate) fn is_whole(container: &Container, selector: VersionSelector) -> bool {
    match selector {
        VersionSelector::Latest => true,
        VersionSelector::Null => container.config.versioning == Versioning::Off,
        VersionSelector::Id(_) | VersionSelector::Foreign(_) => false,
    }
}
