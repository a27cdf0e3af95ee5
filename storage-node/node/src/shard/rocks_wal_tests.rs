//! What RocksDB recovers from the WAL files that a power cut leaves.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::rocks::{RocksMemory, RocksStore};
use crate::shard::{ReadSpaces, RowStore, Space, WriteSet};

const KEYS: [&str; 3] = ["first", "second", "third"];

fn write(store: &RocksStore, space: Space, key: &str) {
    let mut set = WriteSet::new();
    set.put(space, key.into(), b"value".as_slice());
    store.write(&set).unwrap();
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    files
}

fn wal_files(dir: &Path) -> Vec<PathBuf> {
    let is_wal = |file: &PathBuf| file.extension().is_some_and(|end| end == "log");
    files(dir).into_iter().filter(is_wal).collect()
}

fn copy(files: &[PathBuf], to: &Path) {
    for file in files {
        std::fs::copy(file, to.join(file.file_name().unwrap())).unwrap();
    }
}

/// A store with two keys in one WAL file and the third in the next. `resize` gets the older file's size after the first and after
/// the second key, and returns the size that the power cut leaves.
fn after_power_cut(resize: fn(u64, u64) -> u64) -> TempDir {
    let (dir, image) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let store = RocksStore::open(dir.path(), RocksMemory::default()).unwrap();
    write(&store, Space::Log, "to be flushed");
    write(&store, Space::Rows, KEYS[0]);
    copy(&files(dir.path()), image.path());
    let older = wal_files(image.path()).pop().unwrap();
    let short = older.metadata().unwrap().len();
    write(&store, Space::Rows, KEYS[1]);
    store.flush(Space::Log);
    write(&store, Space::Rows, KEYS[2]);
    copy(&wal_files(dir.path()), image.path());
    let file = std::fs::File::options().write(true).open(&older).unwrap();
    file.set_len(resize(short, older.metadata().unwrap().len())).unwrap();
    image
}

fn recovered(dir: &Path) -> [bool; 3] {
    let store = RocksStore::open(dir, RocksMemory::default()).unwrap();
    KEYS.map(|key| store.get(Space::Rows, key.as_bytes()).unwrap().is_some())
}

#[test]
fn store_2_no_write_survives_after_one_that_the_older_wal_file_lost() {
    assert_eq!(recovered(after_power_cut(|_, whole| whole).path()), [true; 3]);
    let image = after_power_cut(|short, _| short);
    assert_eq!(recovered(image.path()), [true, false, false]);
    assert_eq!(recovered(image.path()), [true, false, false], "at the next start");
}

#[test]
fn store_3_old_bytes_after_the_end_of_a_recycled_wal_file_are_no_gap() {
    assert_eq!(recovered(after_power_cut(|_, whole| whole + 100).path()), [true; 3]);
}

#[test]
fn the_tables_of_a_store_without_wal_files_can_be_read() {
    let image = after_power_cut(|_, whole| whole);
    recovered(image.path());
    wal_files(image.path())
        .iter()
        .for_each(|file| std::fs::remove_file(file).unwrap());
    assert_eq!(recovered(image.path()), [true; 3]);
}
