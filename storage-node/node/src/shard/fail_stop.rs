//! A store wrapper that rejects all writes after the first failure.
//!
//! DUR-4   Only the startup checks can determine what a failed write or sync has left on the disk. RocksDB resumes automatically
//! once a full disk has space again, but this wrapper passes it no more writes. Reads continue.
//!
//! A read that hits corruption fails without stopping the store, and the corruption is recorded: see `damage`.
//!
//! Knows: that something failed. Must not know: what is written, or what reopens the store (`reopening`).

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use metadata::rows::Visit;

use super::under_way::UnderWay;
use crate::shard::{ReadPurpose, ReadSpaces, RowStore, Space, StoreFailed, WriteSet};

/// Any store, until it fails.
pub(crate) struct FailStopStore {
    inner: Arc<dyn RowStore>,
    failed: OnceLock<StoreFailed>,
    damage: OnceLock<StoreFailed>,
    /// Writes, and what the writer's thread does. Removals of ranges may take minutes.
    pub(crate) under_way: UnderWay,
}

impl FailStopStore {
    pub(crate) fn new(inner: Arc<dyn RowStore>) -> Self {
        Self {
            inner,
            failed: OnceLock::new(),
            damage: OnceLock::new(),
            under_way: UnderWay::default(),
        }
    }

    /// The first failure.
    pub(crate) fn failed(&self) -> Option<StoreFailed> {
        self.failed.get().cloned()
    }

    /// The first damage that anybody met, reading or writing.
    pub(crate) fn damage(&self) -> Option<StoreFailed> {
        self.damage.get().cloned()
    }

    fn noting_damage<T>(&self, outcome: Result<T, StoreFailed>) -> Result<T, StoreFailed> {
        outcome.inspect_err(|failure| {
            if failure.is_damage() && self.damage.set(failure.clone()).is_ok() {
                tracing::error!(%failure, "the metadata store is damaged");
            }
        })
    }

    fn unless_failed(&self, change: impl FnOnce() -> Result<(), StoreFailed>) -> Result<(), StoreFailed> {
        if let Some(failure) = self.failed.get() {
            return Err(failure.clone());
        }
        self.noting_damage(change()).inspect_err(|failure| {
            if self.failed.set(failure.clone()).is_ok() {
                tracing::error!(%failure, "the metadata store failed; this node's shards stop");
            }
        })
    }
}

impl ReadSpaces for FailStopStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreFailed> {
        self.noting_damage(self.inner.get(space, key))
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        until: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit,
    ) -> Result<(), StoreFailed> {
        self.noting_damage(self.inner.scan(space, from, until, visit))
    }

    fn last(&self, space: Space, from: &[u8], until: &[u8]) -> Result<Option<(Vec<u8>, Bytes)>, StoreFailed> {
        self.noting_damage(self.inner.last(space, from, until))
    }
}

/// A view of the store that notes damage too.
struct View<'a> {
    store: &'a FailStopStore,
    rows: &'a dyn ReadSpaces,
}

impl ReadSpaces for View<'_> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreFailed> {
        self.store.noting_damage(self.rows.get(space, key))
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        until: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit,
    ) -> Result<(), StoreFailed> {
        self.store.noting_damage(self.rows.scan(space, from, until, visit))
    }

    fn last(&self, space: Space, from: &[u8], until: &[u8]) -> Result<Option<(Vec<u8>, Bytes)>, StoreFailed> {
        self.store.noting_damage(self.rows.last(space, from, until))
    }
}

impl RowStore for FailStopStore {
    fn write(&self, set: &WriteSet) -> Result<(), StoreFailed> {
        let _write = self.under_way.begin();
        self.unless_failed(|| self.inner.write(set))
    }

    fn sync(&self) -> Result<(), StoreFailed> {
        self.unless_failed(|| self.inner.sync())
    }

    fn sequence(&self) -> u64 {
        self.inner.sequence()
    }

    fn with_view(&self, purpose: ReadPurpose, read: &mut dyn FnMut(&dyn ReadSpaces)) {
        self.inner
            .with_view(purpose, &mut |rows| read(&View { store: self, rows }));
    }

    fn drop_range(&self, space: Space, from: &[u8], until: &[u8]) -> Result<(), StoreFailed> {
        self.unless_failed(|| self.inner.drop_range(space, from, until))
    }

    fn shrink(&self, spare: &dyn Fn() -> Option<u64>) {
        if self.failed.get().is_none() {
            self.inner.shrink(&|| spare().filter(|_| self.failed.get().is_none()));
        }
    }

    fn end_background_work(&self) {
        self.inner.end_background_work();
    }

    fn bytes_between(&self, space: Space, from: &[u8], until: &[u8]) -> u64 {
        self.inner.bytes_between(space, from, until)
    }
}

#[cfg(test)]
mod tests {
    use super::super::faulty::{FaultyStore, StoreFaults};
    use super::super::memory::MemoryStore;
    use super::*;

    #[test]
    fn dur_4_after_a_write_without_room_nothing_is_written_in_place_when_there_is_room_again() {
        let (memory, faults) = (Arc::new(MemoryStore::new()), Arc::new(StoreFaults::default()));
        let faulty = FaultyStore::new(Arc::clone(&memory) as Arc<dyn RowStore>, Arc::clone(&faults));
        let store = FailStopStore::new(Arc::new(faulty));
        let row = |key: &str| {
            let mut set = WriteSet::new();
            set.put(Space::Rows, key.into(), b"v".as_slice());
            set
        };
        store.write(&row("before")).unwrap();
        faults.set_full(true);
        assert!(store.write(&row("without room")).unwrap_err().lacks_room());
        faults.set_full(false);
        assert_eq!(store.write(&row("after")), Err(store.failed().unwrap()));
        assert!(store.sync().is_err() && store.drop_range(Space::Rows, b"a", b"z").is_err());
        assert!(store.get(Space::Rows, b"before").unwrap().is_some(), "reads go on");
        assert_eq!((memory.sequence(), memory.unsynced()), (1, 1));
    }

    #[test]
    fn damage_that_a_read_met_is_remembered_and_ends_nothing_else() {
        let faults = Arc::new(StoreFaults::default());
        let faulty = FaultyStore::new(Arc::new(MemoryStore::new()), Arc::clone(&faults));
        let store = FailStopStore::new(Arc::new(faulty));
        let mut set = WriteSet::new();
        set.put(Space::Rows, b"bad".into(), b"v".as_slice());
        set.put(Space::Rows, b"good".into(), b"v".as_slice());
        store.write(&set).unwrap();
        faults.damage(Some(b"bad"));
        store.with_view(ReadPurpose::Serve, &mut |rows| {
            assert!(rows.get(Space::Rows, b"good").unwrap().is_some());
            assert_eq!(store.damage(), None);
            assert!(rows.get(Space::Rows, b"bad").is_err());
        });
        assert!(store.damage().is_some_and(|damage| damage.is_damage()));
        let all = store.scan(Space::Rows, b"a", b"z", &mut |_, _| Visit::Next);
        assert!(all.is_err(), "a listing across it must not leave it out");
        assert_eq!(store.failed(), None);
        store.write(&set).unwrap();
    }
}
