//! The services' records in the metadata: versioned rows, atomic changes, indexes, retries after conflicts, and leases.
//!
//! Knows: the encoding of rows, a log entry's limits, and when a lease has expired. Must not know: any service, or what a row
//! means.
//!
//! A [`Ledger`] is one bucket of records, which change together. Its reads fail with a [`LedgerError`] when the shard is not
//! available or a row cannot be decoded.

mod changes;
mod format;
mod holdings;
mod lease;
mod retry;
mod row;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clock::{Rng, WallClock};
use serde::de::DeserializeOwned;
use store::{Bucket, PAGE_MAX, RECORD_CHANGES_MAX, Record, RecordChange, RequestContext, RequestId, Store, StoreError};
use tokio::sync::OnceCell;
use uuid::Uuid;

pub use changes::Changes;
pub use format::{Format, UnreadableRow};
pub use holdings::Holding;
pub use lease::LeaseWatch;
pub use retry::{ATTEMPTS_MAX, Contended, retry, retry_from, retry_or};
pub use row::{Stored, decode, encode, hide_from_0_2, stored, stored_rows};

/// How long the shard may take to respond.
const DEADLINE: Duration = Duration::from_secs(10);
/// Names and values that one entry holds, in bytes. The shard's own limit is a little higher.
const ENTRY_BYTES_MAX: usize = 1_000_000;
const SCAN_PAGE: usize = 500;

/// A page of records, and whether there are more.
pub type Page = (Vec<(Vec<u8>, Record)>, bool);

type TouchListener = Box<dyn Fn(&[u8], u64) + Send + Sync>;

/// Reads records as rows, and commits changes.
pub struct Ledger {
    store: Store,
    clock: Arc<dyn WallClock>,
    /// The source of random numbers.
    pub rng: Arc<dyn Rng>,
    project: &'static str,
    name: &'static str,
    reads_create_bucket: bool,
    bucket: OnceCell<Bucket>,
    records_read: AtomicUsize,
    on_touch: OnceLock<TouchListener>,
}

/// Records cannot be read or changed now.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// The shard is not available.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A row cannot be decoded.
    #[error("a record cannot be read: {0}")]
    Unreadable(UnreadableRow),
}

/// Why a commit failed.
#[derive(Debug, thiserror::Error)]
pub enum Uncommitted {
    /// The condition on the record of this name does not hold.
    #[error("conflict with the record {}", String::from_utf8_lossy(.0))]
    Conflict(Vec<u8>),
    /// It holds more than one entry can.
    #[error("the entry is too large")]
    TooLarge,
    /// The shard did not respond, so the entry may still be committed.
    #[error(transparent)]
    Failed(#[from] LedgerError),
}

impl From<UnreadableRow> for LedgerError {
    fn from(error: UnreadableRow) -> Self {
        Self::Unreadable(error)
    }
}

impl From<Contended> for LedgerError {
    fn from(error: Contended) -> Self {
        Self::Store(error.into())
    }
}

impl Ledger {
    /// The records in a project's bucket, which is created at its first use.
    pub fn new(
        store: Store,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
        (project, name): (&'static str, &'static str),
    ) -> Self {
        Self {
            store,
            clock,
            rng,
            project,
            name,
            reads_create_bucket: true,
            bucket: OnceCell::new(),
            records_read: AtomicUsize::new(0),
            on_touch: OnceLock::new(),
        }
    }

    /// Leaves the bucket's creation to the first commit. Until then reads find nothing.
    #[must_use]
    pub fn created_by_commit(mut self) -> Self {
        self.reads_create_bucket = false;
        self
    }

    /// Whether a bucket that is [`Self::created_by_commit`] does not exist yet.
    pub async fn is_unused(&self) -> Result<bool, LedgerError> {
        Ok(!self.reads_create_bucket && !self.exists().await?)
    }

    /// Whether the bucket exists. This does not create it.
    pub async fn exists(&self) -> Result<bool, LedgerError> {
        if self.bucket.initialized() {
            return Ok(true);
        }
        match self.store.bucket(&self.context(), self.name).await {
            // A name that the project does not have may be a user's global one.
            Ok(bucket) => Ok(bucket.info.project == self.project),
            Err(StoreError::NoSuchBucket) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// This process's clock.
    pub fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// How many records this process has read in pages and batches: a measure of cost that does not depend on load.
    pub fn records_read(&self) -> usize {
        self.records_read.load(Ordering::Relaxed)
    }

    /// A random id.
    pub fn new_id(&self) -> Uuid {
        random_id(self.rng.as_ref())
    }

    /// Sets, once, what is called with the name and new version of each record that a commit has [touched](Changes::touch).
    pub fn on_touch(&self, listener: impl Fn(&[u8], u64) + Send + Sync + 'static) {
        self.on_touch.get_or_init(|| Box::new(listener));
    }

    /// Whether the cluster can no longer go back to release 0.2. With `wait`, a new cluster gets the seconds that it needs.
    pub async fn is_upgraded(&self, wait: bool) -> Result<bool, LedgerError> {
        let cx = self.context();
        let shard = self.bucket(&cx).await?.info.shard;
        if wait && self.store.check_upgraded(&cx, shard).await.is_ok() {
            return Ok(true);
        }
        Ok(self.store.is_upgraded(&cx, shard).await?)
    }

    /// Whether the cluster can no longer go back to release 0.3. A new cluster gets the seconds that it needs.
    pub async fn has_left_0_3(&self) -> Result<bool, LedgerError> {
        let cx = self.context();
        match self
            .store
            .check_transfers(&cx, self.bucket(&cx).await?.info.shard)
            .await
        {
            Err(StoreError::NotUpgraded) => Ok(false),
            checked => Ok(checked.map(|()| true)?),
        }
    }

    fn context(&self) -> RequestContext {
        let request = RequestId::new(self.clock.now_ms(), self.rng.u128());
        RequestContext::new(request, self.project.to_owned(), DEADLINE)
    }

    async fn bucket(&self, cx: &RequestContext) -> Result<&Bucket, StoreError> {
        let find = || self.store.service_bucket(cx, self.project, self.name);
        self.bucket.get_or_try_init(find).await
    }

    /// One record as it is.
    pub async fn record(&self, name: &[u8]) -> Result<Option<Record>, LedgerError> {
        if self.is_unused().await? {
            return Ok(None);
        }
        let cx = self.context();
        let bucket = self.bucket(&cx).await?;
        Ok(self.store.bucket_record(&cx, bucket, name).await?)
    }

    /// See [`Store::timeline`].
    pub async fn timeline(&self) -> Result<u64, LedgerError> {
        if self.is_unused().await? {
            return Ok(0);
        }
        let cx = self.context();
        Ok(self.store.timeline(&cx, self.bucket(&cx).await?).await?)
    }

    /// One row.
    pub async fn get<T: DeserializeOwned>(&self, name: &[u8]) -> Result<Option<Stored<T>>, LedgerError> {
        let record = self.record(name).await?;
        Ok(record.map(|record| stored(&record)).transpose()?)
    }

    /// The row of each name.
    pub async fn get_all<T: DeserializeOwned>(&self, names: &[Vec<u8>]) -> Result<Vec<Option<Stored<T>>>, LedgerError> {
        if self.is_unused().await? {
            return Ok(names.iter().map(|_| None).collect());
        }
        let cx = self.context();
        let bucket = self.bucket(&cx).await?;
        let records = self.store.all_named_records(&cx, bucket, names).await?;
        self.records_read.fetch_add(records.len(), Ordering::Relaxed);
        let rows = records.iter().map(|record| record.as_ref().map(stored).transpose());
        Ok(rows.collect::<Result<_, _>>()?)
    }

    /// A counter.
    pub async fn count(&self, name: &[u8]) -> Result<u64, LedgerError> {
        Ok(self.record(name).await?.map_or(0, |record| record.count()))
    }

    /// Records whose names begin with `prefix`, behind `after`.
    pub async fn page(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Result<Page, LedgerError> {
        if self.is_unused().await? {
            return Ok(Page::default());
        }
        let cx = self.context();
        let bucket = self.bucket(&cx).await?;
        let limit = limit.min(PAGE_MAX);
        let page = self.store.bucket_records(&cx, bucket, prefix, after, limit).await?;
        self.records_read.fetch_add(page.0.len(), Ordering::Relaxed);
        Ok(page)
    }

    /// All records whose names begin with `prefix`, of which there may be at most `most` (MEM-1).
    pub async fn all(&self, prefix: &[u8], most: usize) -> Result<Vec<(Vec<u8>, Record)>, LedgerError> {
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

    /// Visits the records whose names begin with `prefix`, behind `after`, with one page in memory.
    pub async fn scan(
        &self,
        prefix: &[u8],
        mut after: Option<Vec<u8>>,
        mut visit: impl FnMut(&[u8], &Record) -> Result<(), UnreadableRow>,
    ) -> Result<(), LedgerError> {
        loop {
            let (mut page, more) = self.page(prefix, after.as_deref(), SCAN_PAGE).await?;
            page.iter().try_for_each(|(name, record)| visit(name, record))?;
            after = page.pop().map(|(name, _)| name);
            if !more || after.is_none() {
                return Ok(());
            }
        }
    }

    /// Removes the records whose names begin with `prefix`, and then sort before `end`.
    pub async fn remove_before(&self, prefix: &str, end: &str) -> Result<(), LedgerError> {
        loop {
            let (mut page, _) = self.page(prefix.as_bytes(), None, SCAN_PAGE).await?;
            page.retain(|(name, _)| name[prefix.len()..] < *end.as_bytes());
            if page.is_empty() {
                return Ok(());
            }
            let mut changes = Changes::default();
            for (name, _) in page {
                changes.remove(name, store::RecordCondition::Any);
            }
            won(self.commit(changes).await)?;
        }
    }

    /// Makes all changes or none.
    pub async fn commit(&self, changes: Changes) -> Result<(), Uncommitted> {
        self.commit_for_version(changes).await.map(drop)
    }

    /// As [`Self::commit`], and returns the new version of the records that it wrote.
    pub async fn commit_for_version(&self, mut changes: Changes) -> Result<u64, Uncommitted> {
        self.date_holdings(&mut changes).await;
        let (changes, touched) = changes.into_parts();
        if changes.len() > RECORD_CHANGES_MAX
            || changes.iter().map(RecordChange::bytes).sum::<usize>() > ENTRY_BYTES_MAX
        {
            return Err(Uncommitted::TooLarge);
        }
        let cx = self.context();
        let bucket = self.bucket(&cx).await.map_err(LedgerError::from)?;
        match self.store.change_records(&cx, bucket, changes, None).await {
            Ok(changed) => {
                if let Some(listener) = self.on_touch.get() {
                    touched.iter().for_each(|name| listener(name, changed.version));
                }
                Ok(changed.version)
            }
            Err(StoreError::RecordRefused { name, .. }) => Err(Uncommitted::Conflict(name)),
            Err(error) => Err(LedgerError::from(error).into()),
        }
    }
}

/// Whether a commit of bounded size succeeded; false if another request changed a record first.
pub fn won(outcome: Result<(), Uncommitted>) -> Result<bool, LedgerError> {
    match outcome {
        Ok(()) => Ok(true),
        Err(Uncommitted::Conflict(_)) => Ok(false),
        Err(Uncommitted::TooLarge) => {
            Err(StoreError::Internal("the records do not fit into a log entry".to_owned()).into())
        }
        Err(Uncommitted::Failed(error)) => Err(error),
    }
}

/// A random UUID.
pub fn random_id(rng: &dyn Rng) -> Uuid {
    let mut bytes = [0; 16];
    rng.fill(&mut bytes);
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}
