//! Wraps any store to inject faults: a configurable sync delay, and failures for tests.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use metadata::rows::Visit;
use parking_lot::Mutex;

use super::room::DiskSpace;
use crate::shard::{ReadPurpose, ReadSpaces, RowStore, Space, StoreFailed, WriteSet};

/// How often a held write looks whether it may go on.
const HOLD_POLL: Duration = Duration::from_millis(1);

/// The switches of a [`FaultyStore`], to be turned while it runs.
#[derive(Debug, Default)]
pub struct StoreFaults {
    sync_delay_us: AtomicU64,
    syncs_fail: AtomicBool,
    syncs_begun: AtomicU64,
    syncs_held: AtomicBool,
    rows_held: AtomicBool,
    removals_held: AtomicBool,
    removals_begun: AtomicU64,
    shrinks_begun: AtomicU64,
    full: AtomicBool,
    space: Mutex<Option<DiskSpace>>,
    damaged: Mutex<Option<Vec<u8>>>,
}

impl StoreFaults {
    /// Syncs that take `delay` longer.
    #[must_use]
    pub fn slow(delay: Duration) -> Arc<Self> {
        let faults = Self::default();
        faults.set_sync_delay(delay);
        Arc::new(faults)
    }

    /// Changes the delay.
    pub fn set_sync_delay(&self, delay: Duration) {
        self.sync_delay_us
            .store(u64::try_from(delay.as_micros()).unwrap_or(u64::MAX), Ordering::SeqCst);
    }

    /// From now on every sync fails, as a dying disk's would.
    pub fn fail_syncs(&self) {
        self.syncs_fail.store(true, Ordering::SeqCst);
    }

    /// From now on writes find no space left, until told otherwise.
    pub fn set_full(&self, full: bool) {
        self.full.store(full, Ordering::SeqCst);
    }

    /// What the file system says from now on about its space; `None`: the truth.
    pub fn set_space(&self, space: Option<DiskSpace>) {
        *self.space.lock() = space;
    }

    /// What it was told to say.
    pub(crate) fn space(&self) -> Option<DiskSpace> {
        *self.space.lock()
    }

    /// From now on rows whose keys contain these bytes cannot be read, as those in a bad block; `None`: all can.
    pub fn damage(&self, part: Option<&[u8]>) {
        *self.damaged.lock() = part.map(<[u8]>::to_vec);
    }

    /// Holds every sync, or lets them go on.
    pub fn hold_syncs(&self, held: bool) {
        self.syncs_held.store(held, Ordering::SeqCst);
    }

    /// Holds every write of rows, as a stalled disk would, or lets them go on; log and votes are written all the same.
    pub fn hold_rows(&self, held: bool) {
        self.rows_held.store(held, Ordering::SeqCst);
    }

    /// Holds every removal of a range, which may take a disk minutes, or lets them go on.
    pub fn hold_removals(&self, held: bool) {
        self.removals_held.store(held, Ordering::SeqCst);
    }

    /// How many removals of ranges were begun.
    pub fn removals_begun(&self) -> u64 {
        self.removals_begun.load(Ordering::SeqCst)
    }

    /// How often the store was to give back what was removed.
    pub fn shrinks_begun(&self) -> u64 {
        self.shrinks_begun.load(Ordering::SeqCst)
    }

    /// How many syncs were begun.
    pub fn syncs_begun(&self) -> u64 {
        self.syncs_begun.load(Ordering::SeqCst)
    }
}

/// A store with [`StoreFaults`].
pub struct FaultyStore {
    inner: Arc<dyn RowStore>,
    faults: Arc<StoreFaults>,
}

impl FaultyStore {
    /// Wraps `inner`.
    #[must_use]
    pub fn new(inner: Arc<dyn RowStore>, faults: Arc<StoreFaults>) -> Self {
        Self { inner, faults }
    }

    fn readable(&self) -> Readable<'_> {
        Readable {
            rows: self.inner.as_ref(),
            damaged: self.faults.damaged.lock().clone(),
        }
    }

    fn check_room(&self) -> Result<(), StoreFailed> {
        if self.faults.full.load(Ordering::SeqCst) {
            return Err(StoreFailed::no_room());
        }
        Ok(())
    }
}

impl ReadSpaces for FaultyStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreFailed> {
        self.readable().get(space, key)
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        until: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit,
    ) -> Result<(), StoreFailed> {
        self.readable().scan(space, from, until, visit)
    }

    fn last(&self, space: Space, from: &[u8], until: &[u8]) -> Result<Option<(Vec<u8>, Bytes)>, StoreFailed> {
        self.readable().last(space, from, until)
    }
}

/// Rows of which some cannot be read.
struct Readable<'a> {
    rows: &'a dyn ReadSpaces,
    damaged: Option<Vec<u8>>,
}

impl Readable<'_> {
    fn check(&self, key: &[u8]) -> Result<(), StoreFailed> {
        let part = self.damaged.as_deref().filter(|part| !part.is_empty());
        if part.is_some_and(|part| key.windows(part.len()).any(|window| window == part)) {
            return Err(StoreFailed {
                doing: "reading a row",
                reason: "Corruption: injected fault".into(),
            });
        }
        Ok(())
    }
}

impl ReadSpaces for Readable<'_> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreFailed> {
        self.check(key)?;
        self.rows.get(space, key)
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        until: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit,
    ) -> Result<(), StoreFailed> {
        let mut met = Ok(());
        self.rows.scan(space, from, until, &mut |key, value| {
            met = self.check(key);
            if met.is_err() { Visit::Stop } else { visit(key, value) }
        })?;
        met
    }

    fn last(&self, space: Space, from: &[u8], until: &[u8]) -> Result<Option<(Vec<u8>, Bytes)>, StoreFailed> {
        let found = self.rows.last(space, from, until)?;
        found.iter().try_for_each(|(key, _)| self.check(key))?;
        Ok(found)
    }
}

impl RowStore for FaultyStore {
    fn write(&self, set: &WriteSet) -> Result<(), StoreFailed> {
        let rows = set.rows();
        if rows.iter().any(|row| !matches!(row.space, Space::Log | Space::State)) {
            wait_while(&self.faults.rows_held);
        }
        self.check_room()?;
        self.inner.write(set)
    }

    fn sync(&self) -> Result<(), StoreFailed> {
        self.faults.syncs_begun.fetch_add(1, Ordering::SeqCst);
        wait_while(&self.faults.syncs_held);
        let delay = self.faults.sync_delay_us.load(Ordering::SeqCst);
        if delay > 0 {
            // This is the writer's own thread: a slow disk would hold it just so.
            std::thread::sleep(Duration::from_micros(delay));
        }
        if self.faults.syncs_fail.load(Ordering::SeqCst) {
            return Err(StoreFailed {
                doing: "syncing",
                reason: "injected fault".into(),
            });
        }
        self.inner.sync()
    }

    fn sequence(&self) -> u64 {
        self.inner.sequence()
    }

    fn with_view(&self, purpose: ReadPurpose, read: &mut dyn FnMut(&dyn ReadSpaces)) {
        let damaged = self.faults.damaged.lock().clone();
        self.inner.with_view(purpose, &mut |rows| {
            read(&Readable {
                rows,
                damaged: damaged.clone(),
            });
        });
    }

    fn drop_range(&self, space: Space, from: &[u8], until: &[u8]) -> Result<(), StoreFailed> {
        self.faults.removals_begun.fetch_add(1, Ordering::SeqCst);
        wait_while(&self.faults.removals_held);
        self.check_room()?;
        self.inner.drop_range(space, from, until)
    }

    fn shrink(&self, spare: &dyn Fn() -> Option<u64>) {
        self.faults.shrinks_begun.fetch_add(1, Ordering::SeqCst);
        self.inner.shrink(spare);
    }

    fn end_background_work(&self) {
        self.inner.end_background_work();
    }

    fn bytes_between(&self, space: Space, from: &[u8], until: &[u8]) -> u64 {
        self.inner.bytes_between(space, from, until)
    }
}

/// The thread that writes waits here, as it would for a disk.
fn wait_while(held: &AtomicBool) {
    while held.load(Ordering::SeqCst) {
        std::thread::sleep(HOLD_POLL);
    }
}
