//! Tests that all-zero payloads use no disk space and read like any other.

use std::sync::Arc;

use blobs::{Blob, DeviceError};

use super::kit::{World, ZEROS, audit, blob, key, put, reclaim, remove, zeros};
use crate::record::file_name;
use crate::writer::{Committed, Op, Writer};
use crate::{Disk, MemoryDisk};

const CHUNK: usize = 4 << 20;
/// More than a chunk of zeros takes: the blocks at its two ends.
const ENDS: u64 = 3 * 4096;

/// Segments long enough for some chunks.
fn world(seed: u64) -> World {
    let mut world = World::new(seed);
    world.options.segment_bytes = 64 << 20;
    world.options.reserve_bytes = 1 << 20;
    world
}

fn put_all(writer: &mut Writer, blobs: &[Blob]) -> Vec<Result<Committed, DeviceError>> {
    let puts = blobs.iter().map(|blob| Op::Put {
        blob: Arc::new(blob.clone()),
        over: None,
    });
    writer.commit(&puts.collect::<Vec<_>>())
}

fn allocated(disk: &MemoryDisk) -> u64 {
    let names = disk.list().unwrap();
    let files = names.iter().map(|name| disk.open(name).unwrap());
    files.map(|file| file.allocated().unwrap()).sum()
}

/// Where images lie, a pass over a disk took months otherwise: rot in other blobs was found that much later.
#[test]
fn int_1_zeros_hardly_count_for_the_pace_of_scrub() {
    let world = world(2);
    let (mut writer, _) = world.open().unwrap();
    assert!(
        put_all(&mut writer, &[zeros(100, CHUNK), zeros(101, CHUNK)])
            .iter()
            .all(Result::is_ok)
    );
    let report = crate::scrub::step(&writer.core, None, CHUNK as u64).unwrap();
    assert_eq!((report.blobs, report.bytes, report.next), (2, 2 * CHUNK as u64, None));
    assert!(report.paced_bytes < CHUNK as u64 / 4, "{}", report.paced_bytes);
}

#[test]
fn zeros_take_no_disk_and_usage_says_so_also_after_a_restart_and_a_rebuild() {
    let world = world(1);
    let (mut writer, _) = world.open().unwrap();
    let blobs = [
        blob(7),
        zeros(100, CHUNK),
        blob(1),
        zeros(101, CHUNK),
        zeros(102, CHUNK),
        blob(2),
    ];
    assert!(put_all(&mut writer, &blobs).iter().all(Result::is_ok));
    // What is reserved behind them must not fill the holes again.
    put(&mut writer, 23).unwrap();
    writer.close().unwrap();
    let check = |writer: &Writer, context: &str| {
        for blob in &blobs {
            let read = writer.core.read_verified(blob.key).unwrap();
            assert_eq!(read.payload, blob.payload.to_bytes(), "{context}");
        }
        let usage = writer.core.usage();
        assert_eq!(usage.used_bytes, allocated(&world.disk), "{context}");
        assert!(usage.used_bytes < 200_000 + 3 * ENDS, "{context}: {usage:?}");
        assert!(
            usage.live_bytes <= usage.used_bytes && usage.live_bytes > 140_000,
            "{context}: {usage:?}"
        );
        assert_eq!(usage.dead_bytes, 0, "{context}");
        audit(&writer.core, context);
    };
    check(&writer, "written");
    drop(writer);
    let (writer, _) = world.open().unwrap();
    check(&writer, "opened again");
    drop(writer);
    let (writer, report) = world.without_index().open().unwrap();
    assert_eq!((report.rot_regions, report.torn_bytes), (0, 0));
    check(&writer, "rebuilt");
}

/// Every release reads such a segment: byte for byte it is the one that would have been written.
#[test]
fn with_and_without_holes_a_segment_reads_the_same() {
    let life = |holes: bool| {
        let world = world(2);
        if !holes {
            world.disk.refuse_holes();
        }
        let (mut writer, _) = world.open().unwrap();
        put_all(&mut writer, &[blob(7), zeros(100, CHUNK), blob(1), zeros(101, 100_000)]);
        put(&mut writer, ZEROS).unwrap();
        writer.close().unwrap();
        assert_eq!(writer.core.usage().used_bytes, allocated(&world.disk), "holes: {holes}");
        (world.disk.bytes(&file_name(1)).unwrap(), allocated(&world.disk))
    };
    let ((with, few), (without, many)) = (life(true), life(false));
    assert!(with == without, "the bytes differ");
    assert!(many as usize > CHUNK && few < 200_000, "{few} {many}");
}

#[test]
fn fullness_counts_blocks_and_not_lengths() {
    let mut world = world(3);
    world.options.capacity_bytes = Some(2 << 20);
    let (mut writer, _) = world.open().unwrap();
    let chunks: Vec<Blob> = (100..103).map(|n| zeros(n, CHUNK)).collect();
    assert!(
        put_all(&mut writer, &chunks).iter().all(Result::is_ok),
        "12 MiB of zeros on a device of 2"
    );
    assert!(writer.core.usage().fill_permille() < 60);
    let (chunk, small) = (
        Blob::seal(zeros(200, 0).key, blob(1).header, bytes::Bytes::from(vec![1; CHUNK])),
        blob(7),
    );
    assert_eq!(
        put_all(&mut writer, &[chunk, small])[..],
        [Err(DeviceError::Full), Ok(Committed::Done)]
    );
}

#[test]
fn reclaim_moves_zeros_as_a_hole_and_dead_ones_leave_nothing() {
    let world = world(4);
    let (mut writer, _) = world.open().unwrap();
    put_all(
        &mut writer,
        &[zeros(100, CHUNK), blob(7), zeros(101, CHUNK), zeros(102, CHUNK)],
    );
    writer.end_newest().unwrap();
    for n in [7, 101] {
        writer.commit(&[Op::Remove {
            keys: vec![if n == 7 { key(n) } else { zeros(n, 0).key }],
        }]);
    }
    let report = reclaim(&mut writer).unwrap();
    assert_eq!((report.victim, report.moved_blobs), (Some(1), 2));
    assert!(writer.core.read_verified(zeros(100, 0).key).is_ok());
    assert!(
        allocated(&world.disk) < (2 << 20),
        "the reserve and next to nothing else"
    );
    for n in [100, 102] {
        writer.commit(&[Op::Remove {
            keys: vec![zeros(n, 0).key],
        }]);
    }
    writer.end_newest().unwrap();
    while reclaim(&mut writer).unwrap().victim.is_some() {}
    assert_eq!(writer.core.usage().blobs, 0);
    audit(&writer.core, "all gone");
}

#[test]
fn dur4_a_power_cut_while_zeros_are_written_leaves_the_record_or_nothing() {
    for seed in 0..12 {
        for cut in 1..18 {
            let world = World::new(seed);
            let (mut writer, _) = world.open().unwrap();
            put(&mut writer, 7).unwrap();
            world.disk.cut_power_at(world.disk.ops() + cut);
            let answered = put(&mut writer, ZEROS).is_ok();
            drop(writer);
            let context = format!("seed {seed} cut {cut}");
            let after = world.after_power_cut();
            let (mut writer, report) = after.open().unwrap();
            assert_eq!(report.rot_regions, 0, "{context}");
            assert!(writer.core.read_verified(key(7)).is_ok(), "{context}");
            match writer.core.read_verified(key(ZEROS)) {
                Ok(slice) => assert_eq!(slice.payload, blob(ZEROS).payload.to_bytes(), "{context}"),
                Err(error) => assert!(!answered && error == DeviceError::NotFound, "{context}: {error}"),
            }
            // What recovery wrote again over itself is a hole still.
            put(&mut writer, ZEROS).unwrap();
            writer.close().unwrap();
            assert!(allocated(&after.disk) < 115_000, "{context}");
            remove(&mut writer, ZEROS).unwrap();
        }
    }
}
