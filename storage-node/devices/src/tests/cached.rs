//! Tests of reads that are served from the page cache, on a real disk.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use blobs::conformance::sample_blob;
use blobs::{Blob, BlobStore, DeviceError, Purpose};
use clock::{ManualClock, SeededRng};
use rustix::fs::Advice;
use tempfile::TempDir;

use super::kit::{CLUSTER, IDENTITY};
use crate::record::file_name;
use crate::rocks_index::RocksIndex;
use crate::writer::{Op, Writer};
use crate::{DeviceOptions, DiskDevice, DiskFaults, FaultyDisk, Parts, RealDisk, recovery};

const ALL: std::ops::Range<u32> = 0..u32::MAX;

/// The folder lies beside the sources, because the system's may be in memory, where no read is made without waiting.
fn parts(faults: &Arc<DiskFaults>) -> (TempDir, Parts) {
    let dir = tempfile::tempdir_in(std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).unwrap();
    let disk = Arc::new(RealDisk::open(dir.path()).unwrap());
    let parts = Parts {
        disk: Arc::new(FaultyDisk::new(disk, Arc::clone(faults))),
        index: Arc::new(RocksIndex::open(&dir.path().join("index"), CLUSTER, None).unwrap()),
        clock: Arc::new(ManualClock::at(1)),
        rng: Arc::new(SeededRng::new(1)),
    };
    (dir, parts)
}

/// A device with one blob, which a client has read.
fn warmed(len: usize, faults: &Arc<DiskFaults>) -> (TempDir, Writer, Blob) {
    let (dir, parts) = parts(faults);
    let (mut writer, _) = recovery::open(parts, IDENTITY, DeviceOptions::default()).unwrap();
    let blob = sample_blob(CLUSTER, 1, 1, len, 1);
    let put = Op::Put {
        blob: Arc::new(blob.clone()),
        over: None,
    };
    writer.commit(&[put]).remove(0).unwrap();
    writer.core.read(blob.key, &ALL, Purpose::Serve).unwrap();
    (dir, writer, blob)
}

fn until_somebody_looks(faults: &DiskFaults) {
    let begun = std::time::Instant::now();
    while faults.cached_reads.load(Ordering::Relaxed) == 0 {
        assert!(begun.elapsed().as_secs() < 60, "nobody looks in the cache");
        std::thread::yield_now();
    }
}

fn segment(dir: &Path, writer: &Writer) -> std::fs::File {
    let path = dir.join(file_name(writer.active.as_ref().unwrap().segment));
    std::fs::OpenOptions::new().write(true).open(path).unwrap()
}

#[test]
fn what_is_cached_is_read_in_place_and_nothing_else() {
    let (_dir, mut writer, blob) = warmed(2 << 20, &Arc::default());
    let core = Arc::clone(&writer.core);
    for range in [0..70_000, 200_000..200_001, 1 << 20..(1 << 20) + (256 << 10)] {
        let slice = core.read_cached(blob.key, &range).expect("it is cached");
        slice.verify().unwrap();
        let bytes = range.start as usize..range.end as usize;
        assert_eq!(slice.bytes(range), blob.payload.to_bytes().slice(bytes));
    }
    assert!(
        core.read_cached(blob.key, &(0..(256 << 10) + 1)).is_none(),
        "that takes too long"
    );

    writer.commit(&[Op::Remove { keys: vec![blob.key] }]).remove(0).unwrap();
    assert!(core.read_cached(blob.key, &(0..1)).is_none());
}

/// A read that finds nothing has the system fetch it, so the answer is either none or the right one.
#[test]
fn what_left_the_cache_is_never_answered_in_part() {
    let (dir, writer, blob) = warmed(256 << 10, &Arc::default());
    rustix::fs::fadvise(segment(dir.path(), &writer), 128 << 10, None, Advice::DontNeed).unwrap();
    let slice = writer.core.read_cached(blob.key, &ALL);
    assert!(slice.is_none_or(|slice| slice.payload == blob.payload.to_bytes()));
    assert_eq!(writer.core.usage().corrupt_records, 0);
}

#[test]
fn damage_is_left_to_the_read_that_books_it() {
    let (dir, writer, blob) = warmed(100_000, &Arc::default());
    let place = writer.core.entry(&blob.key).unwrap().unwrap().place;
    let file = segment(dir.path(), &writer);
    std::os::unix::fs::FileExt::write_all_at(&file, b"rot", place.offset.into()).unwrap();
    assert!(writer.core.read_cached(blob.key, &ALL).is_none());
    let read = writer.core.read(blob.key, &ALL, Purpose::Serve);
    assert!(matches!(read, Err(DeviceError::Corrupt(_))), "{read:?}");
    assert_eq!(writer.core.usage().corrupt_records, 1);
}

#[test]
fn int_1_what_was_read_while_reclaim_gave_places_back_is_not_answered() {
    let faults = Arc::<DiskFaults>::default();
    let (_dir, writer, blob) = warmed(10_000, &faults);
    let held = faults.hang_cached_reads.lock();
    let core = Arc::clone(&writer.core);
    let reader = std::thread::spawn(move || core.read_cached(blob.key, &ALL));
    until_somebody_looks(&faults);
    writer.core.voids.fetch_add(1, Ordering::SeqCst);
    drop(held);
    assert!(reader.join().unwrap().is_none());
}

#[test]
fn a_cache_that_waits_all_the_same_holds_up_one_reader_only() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let faults = Arc::<DiskFaults>::default();
    let blob = sample_blob(CLUSTER, 1, 1, 10_000, 1);
    let [(_one_dir, one), (_other_dir, other)] = [(); 2].map(|()| {
        let (dir, parts) = parts(&faults);
        let (device, _) = DiskDevice::open_parts(parts, IDENTITY, DeviceOptions::default()).unwrap();
        runtime.block_on(device.put(blob.clone())).unwrap();
        (dir, device)
    });
    std::thread::scope(|threads| {
        let held = faults.hang_cached_reads.lock();
        // Another test of this process may be the one who looks just now.
        threads.spawn(|| {
            while faults.cached_reads.load(Ordering::Relaxed) == 0 {
                runtime.block_on(one.read(blob.key, ALL)).unwrap();
            }
        });
        until_somebody_looks(&faults);
        for device in [&one, &other] {
            let slice = runtime.block_on(device.read(blob.key, ALL)).unwrap();
            assert_eq!(slice.payload, blob.payload.to_bytes());
        }
        drop(held);
    });
}
