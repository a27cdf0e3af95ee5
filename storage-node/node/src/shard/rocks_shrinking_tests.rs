use std::cell::Cell;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use clock::{Rng, SeededRng};

use super::*;
use crate::shard::rocks::{RocksMemory, RocksStore};
use crate::shard::{ReadSpaces, RowStore, WriteSet};

const OBJECTS: u64 = 12_000;
const LENT: u64 = 16 << 20;

/// What the folder takes on the disk.
fn disk_bytes(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir).unwrap();
    // A file may go while its folder is read.
    let size = |file: std::io::Result<std::fs::DirEntry>| {
        let file = file.ok()?;
        let (metadata, is_wal) = (
            file.metadata().ok()?,
            file.path().extension().is_some_and(|end| end == "log"),
        );
        // Any first record preallocates a whole WAL file, and a new file starts with one about its predecessor.
        Some(if is_wal {
            metadata.len()
        } else {
            metadata.blocks() * 512
        })
    };
    files.filter_map(size).sum()
}

fn key(number: u64) -> Vec<u8> {
    // Neighbours in time are none by their keys.
    number.reverse_bits().to_be_bytes().to_vec()
}

/// A body that no compression makes smaller, of 2 to 4 KiB.
fn body(rng: &SeededRng, number: u64) -> Vec<u8> {
    let words = 128 + number % 128;
    (0..words).flat_map(|_| rng.u128().to_le_bytes()).collect()
}

/// Log entries and small objects, as applied commands leave them.
fn fill(store: &RocksStore) {
    let rng = SeededRng::new(1);
    for number in 0..OBJECTS {
        let body = body(&rng, number);
        let mut set = WriteSet::new();
        set.put(Space::Log, number.to_be_bytes().to_vec(), body.clone());
        set.put(Space::Inline, key(number), body);
        set.put(Space::Current, key(number), vec![1; 100]);
        store.write(&set).unwrap();
    }
}

fn remove_half(store: &RocksStore) {
    for number in 0..OBJECTS {
        let mut set = WriteSet::new();
        set.remove(Space::Log, number.to_be_bytes().to_vec());
        if number % 2 == 0 {
            set.remove(Space::Inline, key(number));
            set.remove(Space::Current, key(number));
        }
        store.write(&set).unwrap();
    }
}

#[test]
fn deleted_small_objects_make_room_on_a_disk_that_has_little() {
    let dir = tempfile::tempdir().unwrap();
    let open = || RocksStore::open(dir.path(), RocksMemory::default()).unwrap();
    let store = open();
    fill(&store);
    drop(store);
    // What was in memory is in files now, and the write-ahead log is short.
    let store = open();
    let full = disk_bytes(dir.path());
    remove_half(&store);
    let before = disk_bytes(dir.path());
    assert!(before >= full, "the case has nothing to show");
    let most = Cell::new(0);
    let spare = || {
        most.set(most.get().max(disk_bytes(dir.path())));
        Some(LENT)
    };
    for _ in 0..12 {
        store.shrink(&spare);
    }
    let left = disk_bytes(dir.path());
    // Half of the objects and the whole log are gone: a quarter of the bytes is left.
    assert!(left < full * 2 / 5, "{left} of {full} bytes are left");
    assert!(
        most.get() < before + LENT,
        "{} bytes meanwhile, {before} before",
        most.get()
    );
    for number in 0..OBJECTS {
        let found = store.get(Space::Inline, &key(number)).unwrap();
        assert_eq!(found.is_some(), number % 2 == 1, "object {number}");
    }
}

fn file(level: i32, from: &str, until: &str, num_deletions: u64) -> LiveFile {
    LiveFile {
        column_family_name: String::new(),
        name: String::new(),
        size: 10,
        level,
        start_key: Some(from.into()),
        end_key: Some(until.into()),
        num_entries: 100,
        num_deletions,
    }
}

#[test]
fn a_space_is_cut_where_the_files_of_its_last_level_begin() {
    let files = [file(0, "a", "c", 50), file(6, "k", "n", 0), file(6, "b", "f", 0)];
    let pieces = pieces(&files.each_ref());
    let [first, second] = pieces.as_slice() else {
        panic!("{pieces:?}")
    };
    assert_eq!((first.from.as_deref(), second.until.as_deref()), (None, None));
    assert!(first.until.as_deref() < Some(b"k") && first.until.as_deref() > Some(b"j"));
    assert_eq!((first.bytes, second.bytes), (20, 10));
    assert!(first.has_many_removals() && !second.has_many_removals());
}

#[test]
fn files_that_lie_over_each_other_are_one_piece() {
    let pieces = pieces(&[&file(0, "a", "c", 0), &file(0, "b", "f", 0)]);
    assert_eq!(pieces.len(), 1);
    assert!(!pieces[0].has_many_removals());
}

#[test]
fn as_many_blob_files_are_copied_as_there_is_room_for() {
    let blobs = Blobs {
        files: 10,
        bytes: 1000,
        garbage_bytes: 500,
    };
    let files = |lent| blobs.copied_within(lent);
    assert_eq!([0, 49, 50, 149, 100_000].map(files), [0, 0, 1, 2, 10]);
    let rounded_down = |count| (blobs.part(count) * 10.0) as u64;
    assert_eq!([0, 1, 7, 10].map(rounded_down), [0, 1, 7, 10]);
}
