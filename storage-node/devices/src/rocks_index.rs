//! The index in RocksDB: three column families, written without sync, thrown away when it is damaged.
//!
//! ```text
//! entries    BlobKey                                   -> Entry                            (formats in `index`)
//! segments   segment u64                               -> version u8 (1), SegmentRow in postcard
//! kills      killed u64, tombstones_in u64             -> count u64                        (big endian)
//! default    "clearing"                                -> set while the others are being emptied
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use blobs::{BlobKey, KEY_BYTES};
use ids::ClusterId;
use rocksdb::{
    BoundColumnFamily, Cache, ColumnFamilyDescriptor, DB, DBCompressionType, Direction, ErrorKind, IteratorMode,
    Options, ReadOptions, ReadTier, WriteBatch, WriteOptions,
};

use super::index::{Entry, Index, IndexBatch, IndexError, Kill, SegmentRow};
use crate::block_cache::tables;
use crate::wal_order::ordered_wal_options;

/// A row's key and value as RocksDB gives them.
type RawRow = (Box<[u8]>, Box<[u8]>);

/// An index with another number is built anew from the segments.
const ROW_VERSION: u8 = 1;
const ENTRIES: &str = "entries";
const SEGMENTS: &str = "segments";
const KILLS: &str = "kills";
const CLEARING: &[u8] = b"clearing";
/// Bytes of the memtable of entries; two may exist.
const WRITE_BUFFER_BYTES: usize = 16 << 20;
/// Bytes of a memtable of the small families, whose rows are few and written over and over.
const SMALL_WRITE_BUFFER_BYTES: usize = 2 << 20;
/// Bytes of WAL after which memtables are flushed.
const WAL_BYTES_MAX: u64 = 128 << 20;
/// Files RocksDB keeps open.
const FILES_OPEN_MAX: i32 = 256;
/// Of so many neighbouring rows ...
const DELETED_WINDOW: usize = 4096;
/// ... so many removed ones ask for a compaction, so that scans do not crawl over them.
const DELETED_TRIGGER: usize = 2048;

/// An index in a folder of its own.
pub struct RocksIndex {
    db: DB,
    cluster: ClusterId,
    cache: Option<Cache>,
}

impl RocksIndex {
    /// Opens or makes the index in `dir`. A damaged one is thrown away: it is only a cache. `cache` is the process'
    /// block cache, shared by all its databases.
    pub fn open(dir: &Path, cluster: ClusterId, cache: Option<&Cache>) -> Result<Self, IndexError> {
        let leftover = dir.with_extension("old");
        let files = |error: std::io::Error| IndexError(format!("{}: {error}", dir.display()));
        if leftover.exists() {
            std::fs::remove_dir_all(&leftover).map_err(files)?;
        }
        let db = match open_db(dir, cache) {
            Err(error) if matches!(error.kind(), ErrorKind::Corruption | ErrorKind::InvalidArgument) => {
                tracing::warn!(%error, "the device's index is damaged and will be rebuilt");
                // Renamed first: a half-deleted database must never be taken for a whole one.
                std::fs::rename(dir, &leftover).map_err(files)?;
                std::fs::remove_dir_all(&leftover).map_err(files)?;
                open_db(dir, cache)
            }
            other => other,
        };
        let index = Self {
            db: db.map_err(failed)?,
            cluster,
            cache: cache.cloned(),
        };
        if index.db.get(CLEARING).map_err(failed)?.is_some() {
            index.clear()?;
        }
        Ok(index)
    }

    /// Opens the index in `dir` for reads alone, which takes no room. What it shows is on the disk.
    pub(super) fn open_read_only(dir: &Path, cluster: ClusterId, cache: Option<&Cache>) -> Result<Self, IndexError> {
        sync_all(dir).map_err(|error| IndexError(format!("{}: {error}", dir.display())))?;
        let index = Self {
            db: DB::open_cf_descriptors_read_only(&database(), dir, descriptors(cache), false).map_err(failed)?,
            cluster,
            cache: cache.cloned(),
        };
        match index.db.get(CLEARING).map_err(failed)? {
            None => Ok(index),
            Some(_) => Err(IndexError("it is being rebuilt".into())),
        }
    }

    fn family(&self, name: &str) -> Result<Arc<BoundColumnFamily<'_>>, IndexError> {
        self.db
            .cf_handle(name)
            .ok_or_else(|| IndexError(format!("column family {name} is missing")))
    }

    /// All rows of a small family.
    fn all(&self, name: &str) -> Result<Vec<RawRow>, IndexError> {
        let family = self.family(name)?;
        self.db
            .iterator_cf(&family, IteratorMode::Start)
            .map(|row| row.map_err(failed))
            .collect()
    }
}

impl Index for RocksIndex {
    fn get(&self, key: &BlobKey) -> Result<Option<Entry>, IndexError> {
        let found = self
            .db
            .get_pinned_cf(&self.family(ENTRIES)?, key.to_bytes())
            .map_err(failed)?;
        found
            .map(|bytes| Entry::decode(&bytes, self.cluster).ok_or_else(unknown_format))
            .transpose()
    }

    fn get_cached(&self, key: &BlobKey) -> Option<Entry> {
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::BlockCache);
        let entries = self.family(ENTRIES).ok()?;
        let found = self.db.get_pinned_cf_opt(&entries, key.to_bytes(), &options);
        Entry::decode(&found.ok()??, self.cluster)
    }

    fn scan(
        &self,
        from: Bound<BlobKey>,
        until_placement: u64,
        limit: usize,
    ) -> Result<Vec<(BlobKey, Entry)>, IndexError> {
        let mut options = ReadOptions::default();
        options.set_total_order_seek(true);
        if let Some(end) = until_placement.checked_add(1) {
            options.set_iterate_upper_bound(BlobKey::first(end).to_bytes());
        }
        let start = match from {
            Bound::Unbounded => [0; KEY_BYTES],
            Bound::Included(key) | Bound::Excluded(key) => key.to_bytes(),
        };
        let mode = IteratorMode::From(&start, Direction::Forward);
        let mut rows = Vec::new();
        for row in self.db.iterator_cf_opt(&self.family(ENTRIES)?, options, mode) {
            if rows.len() == limit {
                break;
            }
            let (key, entry) = row.map_err(failed)?;
            let key = BlobKey::from_bytes(&key).ok_or_else(unknown_format)?;
            if from != Bound::Excluded(key) {
                rows.push((key, Entry::decode(&entry, self.cluster).ok_or_else(unknown_format)?));
            }
        }
        Ok(rows)
    }

    fn rows(&self) -> Result<BTreeMap<u64, SegmentRow>, IndexError> {
        let rows = self.all(SEGMENTS)?;
        let decoded = rows.iter().map(|(segment, row)| {
            let segment = u64::from_be_bytes(segment[..].try_into().ok()?);
            let row = row.strip_prefix(&[ROW_VERSION])?;
            Some((segment, postcard::from_bytes(row).ok()?))
        });
        decoded.collect::<Option<_>>().ok_or_else(unknown_format)
    }

    fn kills(&self) -> Result<BTreeMap<Kill, u64>, IndexError> {
        let rows = self.all(KILLS)?;
        let decoded = rows.iter().map(|(kill, count)| {
            let killed = u64::from_be_bytes(kill.get(..8)?.try_into().ok()?);
            let tombstones_in = u64::from_be_bytes(kill.get(8..)?.try_into().ok()?);
            Some((
                Kill { killed, tombstones_in },
                u64::from_be_bytes(count[..].try_into().ok()?),
            ))
        });
        decoded.collect::<Option<_>>().ok_or_else(unknown_format)
    }

    fn apply(&self, batch: IndexBatch, sync: bool) -> Result<(), IndexError> {
        let (entries, segments, kills) = (self.family(ENTRIES)?, self.family(SEGMENTS)?, self.family(KILLS)?);
        let mut writes = WriteBatch::default();
        for (key, entry) in &batch.entries {
            match entry {
                Some(entry) => writes.put_cf(&entries, key.to_bytes(), entry.encode()),
                None => writes.delete_cf(&entries, key.to_bytes()),
            }
        }
        for (segment, row) in &batch.rows {
            match row {
                Some(row) => {
                    let bytes = postcard::serialize_with_flavor(row, vec![ROW_VERSION]);
                    let bytes = bytes.map_err(|error| IndexError(error.to_string()))?;
                    writes.put_cf(&segments, segment.to_be_bytes(), bytes);
                }
                None => writes.delete_cf(&segments, segment.to_be_bytes()),
            }
        }
        for (kill, count) in &batch.kills {
            let key = [kill.killed.to_be_bytes(), kill.tombstones_in.to_be_bytes()].concat();
            match count {
                0 => writes.delete_cf(&kills, key),
                count => writes.put_cf(&kills, key, count.to_be_bytes()),
            }
        }
        let mut options = WriteOptions::default();
        options.set_sync(sync);
        self.db.write_opt(writes, &options).map_err(failed)
    }

    fn clear(&self) -> Result<(), IndexError> {
        let mut synced = WriteOptions::default();
        synced.set_sync(true);
        self.db.put_opt(CLEARING, [], &synced).map_err(failed)?;
        for (name, options) in families(self.cache.as_ref()) {
            if self.db.cf_handle(name).is_some() {
                self.db.drop_cf(name).map_err(failed)?;
            }
            self.db.create_cf(name, &options).map_err(failed)?;
        }
        self.db.delete_opt(CLEARING, &synced).map_err(failed)
    }
}

/// The last rows may lie in the page cache only, after a kill.
fn sync_all(dir: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        File::open(entry?.path())?.sync_all()?;
    }
    File::open(dir)?.sync_all()
}

fn open_db(dir: &Path, cache: Option<&Cache>) -> Result<DB, rocksdb::Error> {
    DB::open_cf_descriptors(&database(), dir, descriptors(cache))
}

fn database() -> Options {
    let mut options = ordered_wal_options();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_max_open_files(FILES_OPEN_MAX);
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_max_background_jobs(2);
    options.set_keep_log_file_num(2);
    options
}

fn descriptors(cache: Option<&Cache>) -> [ColumnFamilyDescriptor; 3] {
    families(cache).map(|(name, options)| ColumnFamilyDescriptor::new(name, options))
}

fn families(cache: Option<&Cache>) -> [(&'static str, Options); 3] {
    let mut blocks = tables(cache);
    blocks.set_bloom_filter(10.0, false);
    let mut entries = Options::default();
    entries.set_write_buffer_size(WRITE_BUFFER_BYTES);
    entries.set_compression_type(DBCompressionType::Lz4);
    entries.set_block_based_table_factory(&blocks);
    entries.add_compact_on_deletion_collector_factory(DELETED_WINDOW, DELETED_TRIGGER, 0.5);
    let mut small = Options::default();
    small.set_write_buffer_size(SMALL_WRITE_BUFFER_BYTES);
    [(ENTRIES, entries), (SEGMENTS, small.clone()), (KILLS, small)]
}

fn failed(error: rocksdb::Error) -> IndexError {
    IndexError(error.to_string())
}

fn unknown_format() -> IndexError {
    IndexError("a row has an unknown format".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A segment's row says how far it is indexed, so a batch that is skipped before a later one would never be indexed again.
    #[test]
    fn no_batch_is_recovered_after_one_that_a_power_cut_lost() {
        let (dir, image) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let index = RocksIndex::open(dir.path(), ClusterId(1), None).unwrap();
        let write = |killed| {
            let batch = IndexBatch {
                kills: [(
                    Kill {
                        killed,
                        tombstones_in: 9,
                    },
                    1,
                )]
                .into_iter()
                .collect(),
                ..IndexBatch::default()
            };
            index.apply(batch, false).unwrap();
        };
        let copy = |wanted: &dyn Fn(&Path) -> bool| {
            for entry in std::fs::read_dir(dir.path()).unwrap() {
                let (from, to) = entry
                    .map(|entry| (entry.path(), image.path().join(entry.file_name())))
                    .unwrap();
                if wanted(&to) {
                    std::fs::copy(from, to).unwrap();
                }
            }
        };
        index.db.put("starts a new WAL file when flushed", "").unwrap();
        write(1);
        copy(&|_| true);
        write(2);
        index.db.flush().unwrap();
        write(3);
        copy(&|to| to.extension().is_some_and(|end| end == "log") && !to.exists());
        let recovered = RocksIndex::open(image.path(), ClusterId(1), None).unwrap();
        let killed: Vec<u64> = recovered.kills().unwrap().keys().map(|kill| kill.killed).collect();
        assert_eq!(killed, [1]);
    }

    #[test]
    fn mem_1_the_small_families_keep_little_in_memory() {
        let dir = tempfile::tempdir().unwrap();
        let index = RocksIndex::open(dir.path(), ClusterId(1), None).unwrap();
        for killed in 0..200 {
            let kill = |tombstones_in| (Kill { killed, tombstones_in }, 1);
            let batch = IndexBatch {
                kills: (0..1000).map(kill).collect(),
                ..IndexBatch::default()
            };
            index.apply(batch, false).unwrap();
        }
        let family = index.family(KILLS).unwrap();
        let in_memory = index
            .db
            .property_int_value_cf(&family, "rocksdb.cur-size-all-mem-tables");
        let in_memory = in_memory.unwrap().unwrap();
        assert!(in_memory < 4 * SMALL_WRITE_BUFFER_BYTES as u64, "{in_memory}");
    }
}
