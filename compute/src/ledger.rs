//! The door to the records: reads them as rows, and commits what belongs together.

use std::sync::Arc;
use std::time::Duration;

use clock::{Dice, WallClock};
use openstack::Refusal;
use serde::de::DeserializeOwned;
use store::{Bucket, PAGE_MAX, Record, RecordChange, RequestContext, RequestId, Store, StoreError};
use tokio::sync::OnceCell;
use uuid::Uuid;

use crate::entry::{Entry, Obstacle};
use crate::rows::{Stored, UnreadableRow, stored};

/// The project that the records belong to.
const PROJECT: &str = ":compute";
/// Their bucket.
const BUCKET: &str = "machines";
/// How long their shard may take to answer.
const DEADLINE: Duration = Duration::from_secs(10);
/// Names and values that one entry holds, in bytes. The shard's own limit is a little higher.
const ENTRY_BYTES_MAX: usize = 1_000_000;

/// A page of records, and whether there are more.
pub(crate) type Page = (Vec<(Vec<u8>, Record)>, bool);

pub(crate) struct Ledger {
    store: Store,
    clock: Arc<dyn WallClock>,
    pub(crate) dice: Arc<dyn Dice>,
    bucket: OnceCell<Bucket>,
}

/// Records cannot be read or changed now.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LedgerError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Unreadable(#[from] UnreadableRow),
}

/// An entry was not committed; nothing changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Uncommitted {
    /// A record stood in the way.
    #[error("conflict with a record: {0:?}")]
    Obstacle(Obstacle),
    /// It holds more than one entry can.
    #[error("the entry is too large")]
    TooLarge,
    #[error(transparent)]
    Failed(#[from] LedgerError),
}

impl From<LedgerError> for Refusal {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Store(error) => error.into(),
            LedgerError::Unreadable(error) => Self::internal(error),
        }
    }
}

impl Ledger {
    pub(crate) fn new(store: Store, clock: Arc<dyn WallClock>, dice: Arc<dyn Dice>) -> Self {
        Self {
            store,
            clock,
            dice,
            bucket: OnceCell::new(),
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    pub(crate) fn new_id(&self) -> Uuid {
        let mut bytes = [0; 16];
        self.dice.fill(&mut bytes);
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }

    fn context(&self) -> RequestContext {
        let request = RequestId::new(self.clock.now_ms(), self.dice.u128());
        RequestContext::new(request, PROJECT.to_owned(), DEADLINE)
    }

    async fn bucket(&self, cx: &RequestContext) -> Result<&Bucket, StoreError> {
        let find = || self.store.service_bucket(cx, PROJECT, BUCKET);
        self.bucket.get_or_try_init(find).await
    }

    /// One record as it is.
    pub(crate) async fn record(&self, name: &[u8]) -> Result<Option<Record>, LedgerError> {
        let cx = self.context();
        let bucket = self.bucket(&cx).await?;
        Ok(self.store.bucket_record(&cx, bucket, name).await?)
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, name: &[u8]) -> Result<Option<Stored<T>>, LedgerError> {
        let record = self.record(name).await?;
        Ok(record.map(|record| stored(&record)).transpose()?)
    }

    /// The row of each name.
    pub(crate) async fn get_all<T: DeserializeOwned>(
        &self,
        names: &[Vec<u8>],
    ) -> Result<Vec<Option<Stored<T>>>, LedgerError> {
        let cx = self.context();
        let bucket = self.bucket(&cx).await?;
        let records = self.store.all_named_records(&cx, bucket, names).await?;
        let rows = records.iter().map(|record| record.as_ref().map(stored).transpose());
        Ok(rows.collect::<Result<_, _>>()?)
    }

    /// A counter.
    pub(crate) async fn count(&self, name: &[u8]) -> Result<u64, LedgerError> {
        Ok(self.record(name).await?.map_or(0, |record| record.count()))
    }

    /// Records whose names begin with `prefix`, behind `after`.
    pub(crate) async fn page(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Result<Page, LedgerError> {
        let cx = self.context();
        let bucket = self.bucket(&cx).await?;
        let limit = limit.min(PAGE_MAX);
        Ok(self.store.bucket_records(&cx, bucket, prefix, after, limit).await?)
    }

    /// All records whose names begin with `prefix`, of which there may be at most `most` (MEM-1).
    pub(crate) async fn all(&self, prefix: &[u8], most: usize) -> Result<Vec<(Vec<u8>, Record)>, LedgerError> {
        let mut all = Vec::new();
        loop {
            let after = all.last().map(|(name, _): &(Vec<u8>, Record)| name.clone());
            let (page, more) = self.page(prefix, after.as_deref(), most - all.len()).await?;
            let empty = page.is_empty();
            all.extend(page);
            if !more || empty || all.len() >= most {
                return Ok(all);
            }
        }
    }

    /// Makes all changes or none.
    pub(crate) async fn commit(&self, entry: Entry) -> Result<(), Uncommitted> {
        let changes = entry.into_changes();
        if changes.iter().map(bytes_of).sum::<usize>() > ENTRY_BYTES_MAX {
            return Err(Uncommitted::TooLarge);
        }
        let cx = self.context();
        let bucket = self.bucket(&cx).await.map_err(LedgerError::from)?;
        match self.store.change_records(&cx, bucket, changes, None).await {
            Ok(_) => Ok(()),
            Err(StoreError::RecordRefused { name, .. }) => Err(Uncommitted::Obstacle(Obstacle::of(&name))),
            Err(error) => Err(LedgerError::from(error).into()),
        }
    }
}

fn bytes_of(change: &RecordChange) -> usize {
    match change {
        RecordChange::Put { name, value, .. } => name.len() + value.len(),
        RecordChange::Remove { name, .. } | RecordChange::Check { name, .. } | RecordChange::Count { name, .. } => {
            name.len()
        }
    }
}
