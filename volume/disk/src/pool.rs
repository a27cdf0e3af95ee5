//! Access to one of the buckets that hold disks. Every call to the store is here.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use store::{
    Bucket, Condition, Finished, ObjectChange, ObjectReader, PolicyId, PutObject, Record, RecordChange, RecordRefusal,
    StoreError, VersionSelector,
};

use crate::records::malformed;
use crate::{DiskError, Disks};

#[derive(Clone)]
pub(crate) struct Pool {
    pub(crate) disks: Disks,
    pub(crate) bucket: Bucket,
    /// Part of every commit.
    fence: Option<RecordChange>,
}

/// The known outcome of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub(crate) enum Commit {
    /// With the version of the records that it wrote.
    Applied(u64),
    /// A condition failed, and nothing changed.
    Conflict,
}

impl Pool {
    pub(crate) fn new(disks: Disks, bucket: Bucket) -> Self {
        let fence = None;
        Self { disks, bucket, fence }
    }

    /// The same pool, whose commits fail once the shard is restored or recovered. Call it before reading what they rely on.
    pub(crate) async fn fenced(mut self) -> Result<Self, DiskError> {
        let cx = self.disks.context();
        self.fence = Some(self.disks.store.timeline_fence(&cx, &self.bucket).await?);
        Ok(self)
    }

    /// The fence comes first, so that a refusal names it.
    fn with_fence(&self, changes: Vec<RecordChange>) -> Vec<RecordChange> {
        self.fence.iter().cloned().chain(changes).collect()
    }

    /// Up to [`store::NAMED_RECORDS_MIN`] records are read atomically; more are read in order.
    pub(crate) async fn get<const N: usize>(&self, names: [Vec<u8>; N]) -> Result<[Option<Record>; N], DiskError> {
        self.get_all(&names).await?.try_into().map_err(|_| malformed())
    }

    pub(crate) async fn get_all(&self, names: &[Vec<u8>]) -> Result<Vec<Option<Record>>, DiskError> {
        let cx = self.disks.context();
        Ok(self.disks.store.all_named_records(&cx, &self.bucket, names).await?)
    }

    /// Records under `prefix` that follow `after`, and whether there are more.
    pub(crate) async fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<(Vec<(Vec<u8>, Record)>, bool), DiskError> {
        let (store, cx) = (&self.disks.store, self.disks.context());
        Ok(store.bucket_records(&cx, &self.bucket, prefix, after, limit).await?)
    }

    pub(crate) async fn open_object(&self, key: &[u8]) -> Result<ObjectReader, DiskError> {
        let (store, cx) = (&self.disks.store, self.disks.context());
        Ok(store
            .open_object(&cx, &self.bucket, key, VersionSelector::Latest)
            .await?)
    }

    /// Changes records, and deletes the object if one is given.
    pub(crate) async fn commit(
        &self,
        changes: Vec<RecordChange>,
        delete: Option<Vec<u8>>,
    ) -> Result<Commit, DiskError> {
        let (store, cx) = (&self.disks.store, self.disks.context());
        let delete = delete.map(|key| ObjectChange::Delete { key });
        let result = store
            .change_records(&cx, &self.bucket, self.with_fence(changes), delete)
            .await;
        outcome(result.map(|done| done.version))
    }

    /// Stores a new object and changes records in one entry. One that `frees_space` may use the reserve of full disks.
    pub(crate) async fn commit_object(
        &self,
        policy: PolicyId,
        key: Vec<u8>,
        body: Vec<Bytes>,
        records: Vec<RecordChange>,
        frees_space: bool,
    ) -> Result<Commit, DiskError> {
        let records = self.with_fence(records);
        let proposed = Arc::new(AtomicBool::new(false));
        let proposing = proposed.clone();
        let length = Some(body.iter().map(|piece| piece.len() as u64).sum());
        let put = PutObject {
            condition: Condition::Absent,
            length,
            bytes_max: length,
            frees_space,
            finish: Box::new(move |_| {
                proposing.store(true, Ordering::Relaxed);
                Ok(Finished {
                    checksum: None,
                    records,
                })
            }),
            ..PutObject::plain()
        };
        let (cx, bucket) = (self.disks.context(), self.bucket.storing_under(policy));
        let body = Box::pin(futures::stream::iter(body.into_iter().map(Ok)));
        match self.disks.store.put_object(&cx, &bucket, key, put, body).await {
            Err(error) if !proposed.load(Ordering::Relaxed) => Err(error.into()),
            result => outcome(result.map(|done| done.records_version)),
        }
    }
}

/// Only the shard's own refusal proves that a proposed commit will never be applied.
fn outcome(result: Result<u64, StoreError>) -> Result<Commit, DiskError> {
    match result {
        Ok(version) => Ok(Commit::Applied(version)),
        Err(StoreError::PreconditionFailed) => Ok(Commit::Conflict),
        Err(StoreError::RecordRefused { name, .. }) if name.starts_with(store::FENCE_PREFIX) => Err(DiskError::Fenced),
        Err(StoreError::RecordRefused { why, .. }) => match why {
            RecordRefusal::Version(_) => Ok(Commit::Conflict),
            _ => Err(DiskError::Damaged(format!("a block counter is wrong: {why}"))),
        },
        Err(error) => Err(DiskError::Uncertain(error.to_string())),
    }
}
