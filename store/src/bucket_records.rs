//! Records that a service keeps in a bucket, with the objects that they describe: images, VMs, quotas. Unlike those of `records`,
//! they are stored only in the bucket's key shard, and every read queries that shard. There may be hundreds of thousands, too
//! many for a copy in every process.

use std::sync::atomic::Ordering;

use client::LEVEL_OF_RECORDS;
use metadata::NAMED_RECORDS_MIN;
use metadata::command::{self, Command, Condition, RecordChange};
use metadata::model::{Key, Record, VersionSelector};
use metadata::query::{Found, Query};
use metadata::reply::Done;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::{Store, unexpected};

/// What changes of records may do to an object in the same entry. An object is put together with records by
/// [`Store::put_object`], whose `finish` returns them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectChange {
    /// Deletes the key's latest version, by the bucket's versioning. That there is none is fine.
    Delete {
        /// Which.
        key: Key,
    },
}

/// What changes of records made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordsChanged {
    /// The version of all records that were written; 0 when none was.
    pub version: u64,
}

impl Store {
    /// One record of a bucket.
    ///
    /// # Errors
    /// [`StoreError::NoSuchBucket`] when it is being deleted. [`StoreError::Unavailable`] also while a node is left whose
    /// release does not know records of buckets.
    pub async fn bucket_record(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        name: &[u8],
    ) -> Result<Option<Record>, StoreError> {
        self.check_records_known(cx).await?;
        let query = Query::BucketRecord {
            bucket: bucket.info.id,
            name: name.to_vec(),
        };
        match self.ask_bucket(cx, bucket, query).await? {
            Found::Record(record) => Ok(record),
            _ => Err(unexpected("BucketRecord")),
        }
    }

    /// The records with these names ([`PAGE_MAX`](crate::PAGE_MAX) at most), as they were at one moment. When they are large,
    /// only those of the first names: [`NAMED_RECORDS_MIN`] at the least.
    ///
    /// # Errors
    /// As [`Self::bucket_record`].
    pub async fn named_records(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        names: Vec<Vec<u8>>,
    ) -> Result<Vec<Option<Record>>, StoreError> {
        self.check_records_known(cx).await?;
        let asked = names.len();
        let query = Query::NamedRecords {
            bucket: bucket.info.id,
            names,
        };
        match self.ask_bucket(cx, bucket, query).await? {
            Found::NamedRecords(records) if (asked.min(NAMED_RECORDS_MIN)..=asked).contains(&records.len()) => {
                Ok(records)
            }
            _ => Err(unexpected("NamedRecords")),
        }
    }

    /// As [`Self::named_records`], but one answer for every name, in as many reads as that takes.
    ///
    /// # Errors
    /// As [`Self::bucket_record`].
    pub async fn all_named_records(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        names: &[Vec<u8>],
    ) -> Result<Vec<Option<Record>>, StoreError> {
        let mut records = Vec::with_capacity(names.len());
        while records.len() < names.len() {
            records.extend(self.named_records(cx, bucket, names[records.len()..].to_vec()).await?);
        }
        Ok(records)
    }

    /// The records whose names begin with `prefix`, in byte order, only those behind `after`, and whether there are more. A
    /// page has at most `limit` of them ([`PAGE_MAX`](crate::PAGE_MAX)), and fewer when they are large.
    ///
    /// # Errors
    /// As [`Self::bucket_record`].
    pub async fn bucket_records(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<(Vec<(Vec<u8>, Record)>, bool), StoreError> {
        self.check_records_known(cx).await?;
        let query = Query::BucketRecords {
            bucket: bucket.info.id,
            prefix: prefix.to_vec(),
            after: after.map(<[u8]>::to_vec),
            limit,
        };
        match self.ask_bucket(cx, bucket, query).await? {
            Found::BucketRecords { records, more } => Ok((records, more)),
            _ => Err(unexpected("BucketRecords")),
        }
    }

    /// Makes all changes and that of the object in one entry, or none of them. Names, values and their number are bounded:
    /// [`RECORD_CHANGES_MAX`](crate::RECORD_CHANGES_MAX) and its neighbours.
    ///
    /// # Errors
    /// As [`Self::bucket_record`]; [`StoreError::RecordRefused`] names the first record that does not allow its change.
    pub async fn change_records(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        changes: Vec<RecordChange>,
        object: Option<ObjectChange>,
    ) -> Result<RecordsChanged, StoreError> {
        self.check_records_known(cx).await?;
        let object = object.map(|ObjectChange::Delete { key }| command::ObjectChange::Delete {
            key,
            version: VersionSelector::Latest,
            condition: Condition::Always,
            owner: cx.project.clone(),
        });
        let command = Command::ChangeRecords {
            bucket: bucket.info.id,
            changes,
            object,
        };
        match self.change(cx, bucket, command).await? {
            Done::RecordsChanged { version, .. } => Ok(RecordsChanged { version }),
            _ => Err(unexpected("ChangeRecords")),
        }
    }

    /// Refuses while a node could not apply the command, or would call a question malformed. Once all know them they are
    /// not asked again: who goes back to an older release stops this process too, and after the first such command nobody can.
    pub(crate) async fn check_records_known(&self, cx: &RequestContext) -> Result<(), StoreError> {
        if self.inner.records_known.load(Ordering::Relaxed) {
            return Ok(());
        }
        let metadata = &self.inner.planes.metadata;
        if let Some(old) = metadata.nodes_below(LEVEL_OF_RECORDS, cx.deadline).await?.first() {
            return Err(StoreError::Unavailable(format!(
                "node {old} runs a release without bucket records: upgrade it first; nothing was changed"
            )));
        }
        self.inner.records_known.store(true, Ordering::Relaxed);
        Ok(())
    }
}
