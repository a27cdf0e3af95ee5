//! Background work that RocksDB starts only under a steady load of writes.
//!
//! - Compacts ranges in which scans had to skip tombstones. A listing page after a million deleted keys reads a million
//!   tombstones until RocksDB compacts them, which may never happen after a burst of deletions.
//! - Flushes memtables that fill slowly. Otherwise a node with few writes grows for hours, and keeps its memtables when idle.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use clock::threads::Running;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, FlushOptions, properties};

use super::rocks::name;
use crate::shard::Space;

/// A scan that stepped over this many tombstones has their range compacted: they cost it some milliseconds.
const TOMBSTONES_MAX: u64 = 10_000;
/// The rest after a compaction in which no other is begun, as a multiple of the time that it took.
const REST_FACTOR: u32 = 4;
pub(super) const FLUSH_PERIOD: Duration = Duration::from_secs(300);
/// A smaller memtable stays in memory: each flush makes a file, and every fourth file starts a compaction.
const FLUSHED_BYTES_MIN: u64 = 4 << 20;

/// A range of rows with many tombstones.
struct Stretch {
    space: Space,
    from: Vec<u8>,
    until: Vec<u8>,
}

/// Compacts one range at a time; what is asked meanwhile is forgotten, since the next scan asks again.
pub(super) struct Tidier {
    // Goes before the thread, which then ends.
    asked: SyncSender<Stretch>,
    _thread: Running,
}

impl Tidier {
    pub(super) fn start(db: &Arc<DB>, flush_period: Duration) -> std::io::Result<Self> {
        let (asked, stretches) = sync_channel(1);
        let db = Arc::clone(db);
        let thread = Running::start("metadata-tidier", move || work(&db, &stretches, flush_period))?;
        Ok(Self { asked, _thread: thread })
    }

    /// To be told what a scan from `from` up to `until` stepped over.
    pub(super) fn scanned(&self, space: Space, from: &[u8], until: &[u8], stepped_over: u64) {
        // The log's rows are purged from its front, and no list is made of them.
        if stepped_over < TOMBSTONES_MAX || space == Space::Log {
            return;
        }
        let stretch = Stretch {
            space,
            from: from.to_vec(),
            until: until.to_vec(),
        };
        drop(self.asked.try_send(stretch));
    }
}

fn work(db: &DB, stretches: &Receiver<Stretch>, flush_period: Duration) {
    let (mut rest_until, mut flushed_at) = (Instant::now(), Instant::now());
    loop {
        match stretches.recv_timeout(flush_period.saturating_sub(flushed_at.elapsed())) {
            Ok(stretch) if Instant::now() >= rest_until => {
                let took = compact(db, stretch);
                rest_until = Instant::now() + (took * REST_FACTOR).max(Duration::from_secs(1));
            }
            Ok(_) | Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        if flushed_at.elapsed() >= flush_period {
            flush_large_memtables(db);
            flushed_at = Instant::now();
        }
    }
}

/// Returns how long it took.
fn compact(db: &DB, Stretch { space, from, until }: Stretch) -> Duration {
    let begun = Instant::now();
    if let Some(family) = db.cf_handle(name(space)) {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        // A lone file would only be moved down as it is, tombstones and all.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        db.compact_range_cf_opt(&family, Some(from), Some(until), &options);
        tracing::debug!(?space, took = ?begun.elapsed(), "compacted a range with many deleted rows");
    }
    begun.elapsed()
}

fn flush_large_memtables(db: &DB) {
    let mut options = FlushOptions::default();
    options.set_wait(false);
    for space in Space::ALL {
        if let Some(family) = db.cf_handle(name(space))
            && let Ok(Some(bytes)) = db.property_int_value_cf(&family, properties::CUR_SIZE_ACTIVE_MEM_TABLE)
            && bytes >= FLUSHED_BYTES_MIN
            && let Err(error) = db.flush_cf_opt(&family, &options)
        {
            // The rows are in the WAL, and the next write reports a failed store.
            tracing::debug!(?space, %error, "could not flush a memtable");
        }
    }
}

/// Counts the tombstones that this thread steps over.
pub(super) struct Steps(PerfContext);

impl Steps {
    pub(super) fn count() -> Self {
        set_perf_stats(PerfStatsLevel::EnableCount);
        let mut context = PerfContext::default();
        context.reset();
        Self(context)
    }

    pub(super) fn tombstones(&self) -> u64 {
        self.0.metric(PerfMetric::InternalDeleteSkippedCount)
    }
}

#[cfg(test)]
mod tests {
    use metadata::rows::Visit;

    use super::*;
    use crate::shard::rocks::{RocksMemory, RocksStore};
    use crate::shard::{ReadSpaces, RowStore, WriteSet};

    #[test]
    fn what_a_scan_stepped_over_is_soon_gone() {
        let dir = tempfile::tempdir().unwrap();
        let store = RocksStore::open(dir.path(), RocksMemory::default()).unwrap();
        let keys = || (0..3 * TOMBSTONES_MAX).map(|number| format!("{number:08}").into_bytes());
        let (mut put, mut delete) = (WriteSet::default(), WriteSet::default());
        keys().for_each(|key| put.put(Space::Current, key, b"row".as_slice()));
        keys().for_each(|key| delete.remove(Space::Current, key));
        store.write(&put).unwrap();
        store.write(&delete).unwrap();
        let step_over = || {
            let steps = Steps::count();
            store.scan(Space::Current, b"0", b"9", &mut |_, _| Visit::Next).unwrap();
            steps.tombstones()
        };
        assert!(step_over() >= TOMBSTONES_MAX, "the case has nothing to show");
        let begun = Instant::now();
        while step_over() > 0 {
            assert!(begun.elapsed() < Duration::from_secs(60), "the tombstones stay");
            std::thread::yield_now();
        }
    }

    #[test]
    fn large_memtables_are_flushed_without_further_writes_and_small_ones_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Arc::new(DB::open_cf(&options, dir.path(), Space::ALL.map(name)).unwrap());
        let family = |space| db.cf_handle(name(space)).unwrap();
        let rows = |space| {
            let rows = db.property_int_value_cf(&family(space), properties::NUM_ENTRIES_ACTIVE_MEM_TABLE);
            rows.unwrap().unwrap()
        };
        db.put_cf(&family(Space::Log), b"small", vec![1; 3 << 20]).unwrap();
        db.put_cf(&family(Space::Rows), b"large", vec![1; 4 << 20]).unwrap();
        let tidier = Tidier::start(&db, Duration::from_millis(1)).unwrap();
        let begun = Instant::now();
        while rows(Space::Rows) > 0 {
            assert!(begun.elapsed() < Duration::from_secs(60), "the memtable stays");
            std::thread::yield_now();
        }
        drop(tidier);
        assert_eq!(rows(Space::Log), 1);
    }
}
