//! Identity's records: JSON documents in tables of the system shard, read in three ways.
//!
//! ```text
//! get, list        linearizable: for API responses, and for reads that a change depends on
//! peek             this process's copy; the shard confirms a miss, so that a new record works everywhere at once
//! recent, scan     this process's copy, even for misses: within the staleness bound; no round trip, so fit for every request
//! ```
//! A change returns once this process's copy reflects it, so a revocation takes effect here immediately. [`Records::settle`]
//! returns once no process acts on the old state.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use clock::{Rng, WallClock};
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::{RecordCondition, RequestContext, RequestId, Store, StoreError};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::error::IdentityError;
use crate::row;

/// Whose name identity's own commands carry.
const OWNER: &str = "identity";
/// How long the system shard may take to answer.
const DEADLINE: Duration = Duration::from_secs(10);
/// Records asked for in one round of a listing.
pub(crate) const LIST_PAGE: usize = 1000;
/// Records asked for in the first round of a scan of one owner's records, of which there are few.
const SCAN_PAGE: usize = 32;
/// The most records one listing answers with (MEM-1). Any tenant may fill a table beyond that, so revocations use
/// [`Records::select`].
const LIST_MAX: usize = 100_000;
/// How many names that may be a stranger's invention the shard is asked about at once.
const TURNS: usize = 4;
/// How often this process's copy is looked at while it does not show a change yet.
const COPY_POLL: Duration = Duration::from_millis(2);
/// How far the system shard's time may be behind: a clock that is no further ahead of it is believed.
const SHARD_BEHIND_MS: u64 = 120_000;
/// How long what was computed from records may be used without looking again.
pub const COMPUTED_MAX: Duration = Duration::from_millis(100);

/// The door to the records.
pub struct Records {
    store: Store,
    pub(crate) clock: Arc<dyn WallClock>,
    pub(crate) rng: Arc<dyn Rng>,
    /// Counts this process's own changes: whatever was computed before the last one is stale.
    changes: AtomicU64,
    turns: Semaphore,
    /// [`LIST_MAX`], except in tests.
    pub(crate) list_max: AtomicUsize,
}

impl Records {
    pub(crate) fn new(store: Store, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>) -> Self {
        Self {
            store,
            clock,
            rng,
            changes: AtomicU64::new(0),
            turns: Semaphore::new(TURNS),
            list_max: AtomicUsize::new(LIST_MAX),
        }
    }

    /// A number that differs after every change made through this process.
    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// The time, milliseconds since the Unix epoch.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// The time by which records are judged that other processes wrote: the clock's, within what the system shard's time
    /// allows. So processes agree on it, and a wrong clock harms none but its own.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub async fn common_ms(&self) -> Result<u64, IdentityError> {
        let shard_ms = self.store.records_time_ms().await?;
        Ok(self.now_ms().clamp(shard_ms, shard_ms.saturating_add(SHARD_BEHIND_MS)))
    }

    /// A new id as OpenStack makes them: 32 hex digits.
    #[must_use]
    pub fn new_id(&self) -> String {
        format!("{:032x}", self.rng.u128())
    }

    /// Draws bytes that nobody can guess.
    pub fn draw(&self, bytes: &mut [u8]) {
        self.rng.fill(bytes);
    }

    /// One record and its version.
    ///
    /// # Errors
    /// When it cannot be read or the cluster does not answer.
    pub async fn get<T: DeserializeOwned>(&self, table: &str, key: &str) -> Result<Option<(u64, T)>, IdentityError> {
        let record = self.store.record(&self.context(), table, key).await?;
        let decode = |record: store::Record| Ok((record.version, row::decode(table, key, &record.value)?));
        record.map(decode).transpose()
    }

    /// One record out of the copy; a miss is confirmed.
    ///
    /// # Errors
    /// When it cannot be read or the cluster does not answer.
    pub async fn peek<T: DeserializeOwned>(&self, table: &str, key: &str) -> Result<Option<T>, IdentityError> {
        let record = self.store.record_from_copy(&self.context(), table, key).await?;
        record.map(|record| row::decode(table, key, &record.value)).transpose()
    }

    /// One record out of the copy as it is stored; a miss is confirmed.
    pub(crate) async fn peek_raw(&self, table: &str, key: &str) -> Result<Option<store::Record>, IdentityError> {
        Ok(self.store.record_from_copy(&self.context(), table, key).await?)
    }

    /// As [`Self::peek_raw`]; a miss is believed.
    pub(crate) async fn recent_raw(&self, table: &str, key: &str) -> Result<Option<store::Record>, IdentityError> {
        Ok(self.store.recent_record(&self.context(), table, key).await?)
    }

    /// A turn to have a miss confirmed that anybody may cause. Without one so much time went by that the copy shows all
    /// there was before, and its miss can be believed.
    pub(crate) async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        let turn = tokio::time::timeout(self.store.options().staleness_bound, self.turns.acquire());
        turn.await.ok()?.ok()
    }

    /// One record out of the copy; a miss is believed.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub async fn recent<T: DeserializeOwned>(&self, table: &str, key: &str) -> Result<Option<T>, IdentityError> {
        let record = self.store.recent_record(&self.context(), table, key).await?;
        record.map(|record| row::decode(table, key, &record.value)).transpose()
    }

    /// All records of a table whose keys begin with `prefix`, by key.
    ///
    /// # Errors
    /// [`IdentityError::TooMany`]; or one cannot be read, or the cluster does not answer.
    pub async fn list<T: DeserializeOwned>(
        &self,
        table: &str,
        prefix: &str,
    ) -> Result<Vec<(String, T)>, IdentityError> {
        self.collect(table, prefix, LIST_PAGE, false, row::decode, |_| true)
            .await
    }

    /// As [`Self::list`], out of the copy.
    ///
    /// # Errors
    /// As [`Self::list`].
    pub async fn scan<T: DeserializeOwned>(
        &self,
        table: &str,
        prefix: &str,
    ) -> Result<Vec<(String, T)>, IdentityError> {
        self.collect(table, prefix, SCAN_PAGE, true, row::decode, |_| true)
            .await
    }

    /// As [`Self::scan`] of a whole table. Only the wanted records count towards the limit.
    pub(crate) async fn scan_for<T: DeserializeOwned>(
        &self,
        table: &str,
        is_wanted: impl Fn(&T) -> bool,
    ) -> Result<Vec<(String, T)>, IdentityError> {
        self.collect(table, "", SCAN_PAGE, true, row::decode, is_wanted).await
    }

    /// The number of records whose keys begin with `prefix`, and the bytes of their values, out of the copy.
    ///
    /// # Errors
    /// As [`Self::list`].
    pub async fn usage(&self, table: &str, prefix: &str) -> Result<(usize, usize), IdentityError> {
        let sizes = self
            .collect(table, prefix, SCAN_PAGE, true, |_, _, value| Ok(value.len()), |_| true)
            .await?;
        Ok((sizes.len(), sizes.iter().map(|(_, bytes)| bytes).sum()))
    }

    async fn collect<T>(
        &self,
        table: &str,
        prefix: &str,
        first_page: usize,
        from_copy: bool,
        read: fn(&str, &str, &[u8]) -> Result<T, IdentityError>,
        is_wanted: impl Fn(&T) -> bool,
    ) -> Result<Vec<(String, T)>, IdentityError> {
        let mut found = Vec::new();
        let mut after = (!prefix.is_empty()).then(|| prefix.to_owned());
        let mut page = first_page;
        loop {
            let cx = self.context();
            let (records, more) = if from_copy {
                self.store.recent_records(&cx, table, after, page).await?
            } else {
                self.store.list_records(&cx, table, after, page).await?
            };
            after = records.last().map(|(key, _)| key.clone());
            for (key, record) in records {
                if !key.starts_with(prefix) {
                    return Ok(found);
                }
                let row = read(table, &key, &record.value)?;
                if is_wanted(&row) {
                    found.push((key, row));
                }
                if found.len() > self.list_max.load(Ordering::Relaxed) {
                    return Err(IdentityError::TooMany);
                }
            }
            if !more || after.is_none() {
                return Ok(found);
            }
            page = LIST_PAGE;
        }
    }

    /// The records of a table of which `is_wanted` says so, by key, also where there are more than a listing answers with.
    ///
    /// # Errors
    /// When one cannot be read, or the cluster does not answer.
    pub async fn select<T: DeserializeOwned>(
        &self,
        table: &str,
        is_wanted: impl Fn(&T) -> bool,
    ) -> Result<Vec<(String, T)>, IdentityError> {
        self.select_keyed(table, move |_, row: &T| is_wanted(row)).await
    }

    /// As [`Self::select`], for a filter that needs the key.
    ///
    /// # Errors
    /// As [`Self::select`].
    pub async fn select_keyed<T: DeserializeOwned>(
        &self,
        table: &str,
        is_wanted: impl Fn(&str, &T) -> bool,
    ) -> Result<Vec<(String, T)>, IdentityError> {
        let (mut after, mut found) = (None, Vec::new());
        while let Some((page, next)) = self.page(table, after).await? {
            found.extend(page.into_iter().filter(|(key, row)| is_wanted(key, row)));
            after = Some(next);
        }
        Ok(found)
    }

    /// Removes the records of a table of which `is_over` says so, page by page as [`Self::select`] reads them.
    pub(crate) async fn sweep<T: DeserializeOwned>(
        &self,
        table: &str,
        is_over: impl Fn(T) -> bool,
    ) -> Result<(), IdentityError> {
        let mut after = None;
        while let Some((page, next)) = self.page(table, after).await? {
            for (key, row) in page {
                if is_over(row) {
                    self.remove(table, &key).await?;
                }
            }
            after = Some(next);
        }
        Ok(())
    }

    /// The records of a table after a key, and the last one's key; `None` when there are no more.
    async fn page<T: DeserializeOwned>(
        &self,
        table: &str,
        after: Option<String>,
    ) -> Result<Option<(Vec<(String, T)>, String)>, IdentityError> {
        let (records, _) = self
            .store
            .list_records(&self.context(), table, after, LIST_PAGE)
            .await?;
        let Some(last) = records.last().map(|(key, _)| key.clone()) else {
            return Ok(None);
        };
        let decode = |(key, record): (String, store::Record)| {
            let row = row::decode(table, &key, &record.value)?;
            Ok((key, row))
        };
        let rows = records.into_iter().map(decode).collect::<Result<_, IdentityError>>()?;
        Ok(Some((rows, last)))
    }

    /// Writes a record that must not exist.
    ///
    /// # Errors
    /// [`IdentityError::Taken`] when it does.
    pub async fn insert(&self, table: &str, key: &str, row: &impl Serialize) -> Result<(), IdentityError> {
        self.write(table, key, RecordCondition::Absent, row).await
    }

    /// Writes a record that must stand at `version`.
    ///
    /// # Errors
    /// [`IdentityError::Taken`] when somebody else changed it.
    pub async fn replace(
        &self,
        table: &str,
        key: &str,
        version: u64,
        row: &impl Serialize,
    ) -> Result<(), IdentityError> {
        self.write(table, key, RecordCondition::Version(version), row).await
    }

    /// Writes a record, whatever stands there.
    ///
    /// # Errors
    /// When the cluster does not answer; it may have been written.
    pub async fn put(&self, table: &str, key: &str, row: &impl Serialize) -> Result<(), IdentityError> {
        self.write(table, key, RecordCondition::Any, row).await
    }

    async fn write(
        &self,
        table: &str,
        key: &str,
        expect: RecordCondition,
        row: &impl Serialize,
    ) -> Result<(), IdentityError> {
        let value = row::encode(row);
        let written = self.store.put_record(&self.context(), table, key, expect, value).await;
        self.changes.fetch_add(1, Ordering::AcqRel);
        match written {
            Ok(version) => {
                self.wait_for_copy(table, key, |seen| seen.is_some_and(|seen| seen >= version))
                    .await;
                self.changes.fetch_add(1, Ordering::AcqRel);
                Ok(())
            }
            Err(StoreError::RecordConflict { .. }) => Err(IdentityError::Taken),
            Err(other) => Err(other.into()),
        }
    }

    /// Writes a record, or removes it, if it stands at `version` (none: if there is none).
    /// Nothing is computed anew after it, and this process's copy may show it later. Answers the new version.
    /// If permissions follow from the record, the caller must settle.
    ///
    /// # Errors
    /// [`IdentityError::Taken`] when the version differs.
    pub async fn note(
        &self,
        table: &str,
        key: &str,
        version: Option<u64>,
        row: Option<&impl Serialize>,
    ) -> Result<u64, IdentityError> {
        let cx = self.context();
        let expect = version.map_or(RecordCondition::Absent, RecordCondition::Version);
        let noted = match row {
            Some(row) => self.store.put_record(&cx, table, key, expect, row::encode(row)).await,
            None => self.store.delete_record(&cx, table, key, expect).await.map(|()| 0),
        };
        noted.map_err(|error| match error {
            StoreError::RecordConflict { .. } => IdentityError::Taken,
            other => other.into(),
        })
    }

    /// Removes a record, if it is there.
    ///
    /// # Errors
    /// When the cluster does not answer; it may have been removed.
    pub async fn remove(&self, table: &str, key: &str) -> Result<(), IdentityError> {
        let cx = self.context();
        let removed = self.store.delete_record(&cx, table, key, RecordCondition::Any).await;
        self.changes.fetch_add(1, Ordering::AcqRel);
        removed?;
        self.wait_for_copy(table, key, |seen| seen.is_none()).await;
        self.changes.fetch_add(1, Ordering::AcqRel);
        Ok(())
    }

    /// Returns when no process acts on what the records said before this call. To be awaited after rights were taken.
    pub async fn settle(&self) {
        self.store.settle_records().await;
        tokio::time::sleep(COMPUTED_MAX).await;
    }

    /// Waits, no longer than copies may be stale, until the own copy shows what was done.
    async fn wait_for_copy(&self, table: &str, key: &str, shows: impl Fn(Option<u64>) -> bool) {
        let ends = tokio::time::Instant::now() + self.store.options().staleness_bound;
        while tokio::time::Instant::now() < ends {
            match self.store.recent_record(&self.context(), table, key).await {
                Ok(record) if !shows(record.as_ref().map(|record| record.version)) => {}
                _ => return,
            }
            tokio::time::sleep(COPY_POLL).await;
        }
    }

    /// Whether a project has a bucket of this name.
    pub(crate) async fn has_bucket(&self, project: &str, name: &str) -> Result<bool, IdentityError> {
        let cx = self.context().acting_for(project.to_owned());
        match self.store.bucket(&cx, name).await {
            Ok(bucket) => Ok(bucket.info.project == project),
            Err(error) if error.class() == store::Class::Absent => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// A context for one question or change of identity's own.
    pub(crate) fn context(&self) -> RequestContext {
        let id = RequestId::new(self.clock.now_ms(), self.rng.u128());
        RequestContext::new(id, OWNER.to_owned(), DEADLINE)
    }
}
