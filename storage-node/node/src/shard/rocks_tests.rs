//! Tests the cost of a lookup in a database whose rows exceed its cache, and the errors that RocksDB reports for a bad database.

use std::path::Path;
use std::time::Instant;

use ids::{ShardId, WriteId};
use metadata::keys;
use metadata::rows::Family;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
use rocksdb::{BlockBasedOptions, Cache, ColumnFamilyDescriptor, DB, Options, WriteBatch, WriteOptions};

use super::layout;
use super::rocks::{OpenFailed, RocksMemory, RocksStore, family_options, name};
use crate::shard::{ReadPurpose, ReadSpaces, RowStore, Space, WriteSet};

/// Rows written at once.
const BATCH: usize = 10_000;

/// Files with whole filters, as earlier releases wrote them.
fn whole_filters(_: Space, _: &Cache) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_bloom_filter(10.0, false);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options
}

/// A database whose rows lie in files of the last level, as all do some time after they were written.
fn fill(dir: &Path, options: fn(Space, &Cache) -> Options, keys: impl Iterator<Item = Vec<u8>>) {
    let cache = Cache::new_lru_cache(8 << 20);
    let mut database = Options::default();
    database.create_if_missing(true);
    database.create_missing_column_families(true);
    let families = Space::ALL.map(|space| ColumnFamilyDescriptor::new(name(space), options(space, &cache)));
    let db = DB::open_cf_descriptors(&database, dir, families).unwrap();
    let rows = db.cf_handle(name(Space::Rows)).unwrap();
    let mut unlogged = WriteOptions::default();
    unlogged.disable_wal(true);
    let mut batch = WriteBatch::default();
    for key in keys {
        batch.put_cf(&rows, key, 0_u64.to_be_bytes());
        if batch.len() == BATCH {
            db.write_opt(std::mem::take(&mut batch), &unlogged).unwrap();
        }
    }
    db.write_opt(batch, &unlogged).unwrap();
    db.flush_cf(&rows).unwrap();
    db.compact_range_cf(&rows, None::<&[u8]>, None::<&[u8]>);
}

#[test]
fn dur_5_a_space_that_only_a_newer_release_knows_is_no_damage() {
    let dir = tempfile::tempdir().unwrap();
    fill(dir.path(), family_options, std::iter::empty());
    let db = DB::open_cf(&Options::default(), dir.path(), Space::ALL.map(name)).unwrap();
    db.create_cf("later", &Options::default()).unwrap();
    drop(db);
    let opened = RocksStore::open(dir.path(), RocksMemory::default());
    let Err(OpenFailed::Other(why)) = opened else {
        panic!("opened, or taken for damaged");
    };
    assert!(why.contains("newer release"), "{why}");
}

fn blocks_read(lookup: impl FnOnce()) -> u64 {
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut context = PerfContext::default();
    context.reset();
    lookup();
    context.metric(PerfMetric::BlockReadCount)
}

#[test]
fn the_filter_of_a_large_file_stays_in_memory() {
    // Its filter has 0.6 MB. RocksDB by itself cuts such a cache into shards of half a megabyte.
    let key = |number: u32| number.reverse_bits().to_be_bytes().to_vec();
    let memory = RocksMemory {
        cache_bytes: 8 << 20,
        ..RocksMemory::default()
    };
    for (files, options) in [("earlier", whole_filters as fn(_, &_) -> _), ("new", family_options)] {
        let dir = tempfile::tempdir().unwrap();
        fill(dir.path(), options, (0..450_000).map(key));
        let store = RocksStore::open(dir.path(), memory).unwrap();
        let look_up = || assert_eq!(store.get(Space::Rows, &key(500_001)).unwrap(), None);
        look_up();
        assert_eq!(blocks_read(look_up), 0, "{files} files");
    }
}

#[test]
fn a_flipped_bit_is_known_as_damage_and_a_store_in_use_as_that() {
    let dir = tempfile::tempdir().unwrap();
    let key = |number: u32| number.to_be_bytes().to_vec();
    fill(dir.path(), family_options, (0..100).map(key));
    let files = std::fs::read_dir(dir.path())
        .unwrap()
        .map(|entry| entry.unwrap().path());
    for table in files.filter(|file| file.extension().is_some_and(|kind| kind == "sst")) {
        let mut bytes = std::fs::read(&table).unwrap();
        bytes[8] ^= 1;
        std::fs::write(&table, bytes).unwrap();
    }
    let open = || RocksStore::open(dir.path(), RocksMemory::default());
    let store = open().unwrap();
    let failure = store.get(Space::Rows, &key(7)).unwrap_err();
    assert!(failure.is_damage(), "{failure}");
    assert!(matches!(open(), Err(OpenFailed::InUse(_))));
}

/// What each commit of a new stream asks on every replica: whether somebody condemned it.
#[test]
#[ignore = "a measurement, run by name"]
fn lookups_of_new_streams_beside_two_million_condemned_ones() {
    const SHARDS: u64 = 8;
    const CONDEMNED: u64 = 250_000;
    const LOOKUPS: u64 = 10_000;
    let key = |shard, number: u64| {
        // Its time, and behind that what makes it the only one.
        let drawn = u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835) >> 48;
        let write = WriteId(u128::from(number) << 80 | drawn);
        let prefix = layout::generation(ShardId(shard), 0);
        layout::row(&prefix, Family::Condemned, &keys::write(write))
    };
    let dir = tempfile::tempdir().unwrap();
    let condemned = (0..CONDEMNED).flat_map(|number| (1..=SHARDS).map(move |shard| key(shard, number)));
    fill(dir.path(), family_options, condemned);
    let store = RocksStore::open(dir.path(), RocksMemory::default()).unwrap();
    let begun = Instant::now();
    let read = blocks_read(|| {
        for number in 0..LOOKUPS {
            let new = key(1 + number % SHARDS, CONDEMNED + number);
            assert_eq!(store.get(Space::Rows, &new).unwrap(), None);
        }
    });
    let each = begun.elapsed().as_secs_f64() * 1e6 / LOOKUPS as f64;
    eprintln!(
        "{each:.1} us and {:.3} blocks read for each lookup",
        read as f64 / LOOKUPS as f64
    );
}

#[test]
fn a_cached_view_fails_where_it_would_need_the_disk() {
    let dir = tempfile::tempdir().unwrap();
    let open = || RocksStore::open(dir.path(), RocksMemory::default()).unwrap();
    let write = |store: &RocksStore, key: &[u8]| {
        let mut set = WriteSet::new();
        set.put(Space::Current, key.to_vec(), b"value".as_slice());
        store.write(&set).unwrap();
    };
    // Opening moves the row from the write-ahead log into a file.
    write(&open(), b"flushed");
    let store = open();
    write(&store, b"recent");
    store.with_view(ReadPurpose::Cached, &mut |rows| {
        assert!(rows.get(Space::Current, b"recent").unwrap().is_some());
        assert!(rows.get(Space::Current, b"flushed").is_err());
        assert!(rows.last(Space::Current, b"a", b"z").is_err());
    });
}
