//! Tests of opening a device: the folder must belong to it, and the index must match the segments.

use std::sync::Arc;

use blobs::DeviceError;
use ids::{ClusterId, DeviceId};

use super::kit::{IDENTITY, Model, Step, World, audit, fill_segment, half_dead, key, put, reclaim, remove};
use crate::record::{HEADER_BYTES, file_name};
use crate::{DiskFaults, FaultyDisk, Identity, Index, IndexBatch, OnEmpty, Parts, SegmentRow, recovery};

fn open_as(world: &World, identity: Identity) -> Result<(), DeviceError> {
    let parts = Parts {
        disk: Arc::new(world.disk.clone()),
        index: Arc::clone(&world.index) as Arc<dyn Index>,
        clock: Arc::new(clock::ManualClock::at(1)),
        rng: Arc::clone(&world.rng) as Arc<dyn clock::Rng>,
    };
    recovery::open(parts, identity, world.options).map(|_| ())
}

fn refused(result: Result<(), DeviceError>) -> String {
    match result {
        Err(DeviceError::Refused(why)) => why,
        other => panic!("not refused: {other:?}"),
    }
}

#[test]
fn another_clusters_or_devices_folder_is_refused_with_advice() {
    let world = World::new(1);
    drop(world.open().unwrap());
    let cluster = refused(open_as(
        &world,
        Identity {
            cluster: ClusterId(2),
            ..IDENTITY
        },
    ));
    assert!(cluster.contains("another folder"), "{cluster}");
    let device = refused(open_as(
        &world,
        Identity {
            device: DeviceId(5),
            ..IDENTITY
        },
    ));
    assert!(device.contains("device 4") && device.contains("mounted"), "{device}");
    assert!(open_as(&world, IDENTITY).is_ok());
}

#[test]
fn foreign_files_are_refused_and_named() {
    let world = World::new(1);
    world.disk.plant("holiday.jpg", b"x");
    assert!(refused(open_as(&world, IDENTITY)).contains("holiday.jpg"));
    assert_eq!(world.disk.lengths().len(), 1, "nothing was made beside it");
}

#[test]
fn an_open_folder_is_not_opened_twice() {
    let world = World::new(1);
    let open = world.open().unwrap();
    assert!(refused(open_as(&world, IDENTITY)).contains("in use"));
    drop(open);
    assert!(open_as(&world, IDENTITY).is_ok());
}

#[test]
fn an_empty_folder_of_a_device_in_use_is_not_formatted() {
    let mut world = World::new(1);
    world.options.on_empty = OnEmpty::Refuse;
    assert!(refused(open_as(&world, IDENTITY)).contains("mount"));
    assert!(world.disk.lengths().is_empty());
}

/// The bytes of a segment with the number of another version in both copies of its header, and the check made anew.
fn of_version(segment: &[u8], version: u32) -> Vec<u8> {
    let mut bytes = segment.to_vec();
    for copy in bytes[..HEADER_BYTES as usize]
        .as_chunks_mut::<{ HEADER_BYTES as usize / 2 }>()
        .0
    {
        copy[8..12].copy_from_slice(&version.to_le_bytes());
        let check = *blake3::hash(&copy[..88]).as_bytes();
        copy[88..120].copy_from_slice(&check);
    }
    bytes
}

#[test]
fn dur2_a_newer_releases_segment_is_refused_and_stays_as_it_is() {
    let world = World::new(1);
    let (mut writer, _) = world.open().unwrap();
    put(&mut writer, 1).unwrap();
    writer.close().unwrap();
    drop(writer);
    let bytes = world.disk.bytes(&file_name(1)).unwrap();
    // With a header alone, and with records behind it.
    for len in [HEADER_BYTES as usize, bytes.len()] {
        let newer = of_version(&bytes[..len], 2);
        world.disk.plant(&file_name(1), &newer);
        for world in [&world, &world.without_index()] {
            let said = refused(open_as(world, IDENTITY));
            assert!(said.contains("written by a newer release"), "{said}");
            assert_eq!(world.disk.bytes(&file_name(1)).unwrap(), newer);
        }
    }
    world.disk.plant(&file_name(1), &of_version(&bytes, 1));
    let (writer, _) = world.open().unwrap();
    assert!(writer.core.read_verified(key(1)).is_ok());
}

#[test]
fn a_renamed_segment_is_refused() {
    let world = World::new(1);
    let (mut writer, _) = world.open().unwrap();
    put(&mut writer, 1).unwrap();
    drop(writer);
    let bytes = world.disk.bytes(&file_name(1)).unwrap();
    world.disk.plant(&file_name(2), &bytes);
    assert!(refused(open_as(&world.without_index(), IDENTITY)).contains("renamed"));
}

#[test]
fn an_index_of_another_life_of_the_folder_is_rebuilt_and_never_believed() {
    let old = World::new(1);
    let (mut writer, _) = old.open().unwrap();
    let next = fill_segment(&mut writer, 1);
    for n in 1..next {
        remove(&mut writer, n).unwrap();
    }
    while reclaim(&mut writer).unwrap().victim.is_some() {}
    drop(writer);
    let new = World::new(2);
    let (mut writer, _) = new.open().unwrap();
    let mut model = Model::default();
    for n in 1..30 {
        Step::Group(vec![(n, true)]).run(&mut writer, &mut model);
    }
    writer.close().unwrap();
    drop(writer);
    let mixed = World {
        index: Arc::clone(&old.index),
        ..new
    };
    let (writer, report) = mixed.open().unwrap();
    assert!(report.rebuilt.is_some());
    model.check(&writer.core, "mixed");
    audit(&writer.core, "mixed");
}

#[test]
fn an_index_older_than_a_deletion_is_rebuilt() {
    let world = World::new(1);
    let (mut writer, _) = world.open().unwrap();
    let next = fill_segment(&mut writer, 1);
    writer.close().unwrap();
    let old_index = world.index.after_power_cut(usize::MAX);
    let mut model = Model::default();
    for n in 1..next {
        Step::Group(vec![(n, n % 2 == 0)]).run(&mut writer, &mut model);
    }
    assert!(reclaim(&mut writer).unwrap().freed_bytes > 0);
    drop(writer);
    let restored = World {
        index: Arc::new(old_index),
        ..world
    };
    let (writer, report) = restored.open().unwrap();
    assert!(report.rebuilt.unwrap().contains("is missing"));
    model.check(&writer.core, "restored");
    audit(&writer.core, "restored");
}

#[test]
fn a_restart_goes_on_in_the_same_segment() {
    let world = World::new(1);
    for n in 0..5 {
        let (mut writer, _) = world.open().unwrap();
        put(&mut writer, n).unwrap();
        writer.close().unwrap();
    }
    assert_eq!(world.disk.lengths().len(), 1);
}

#[test]
fn an_index_with_the_same_numbers_of_other_segments_is_rebuilt() {
    let (old, new) = (World::new(1), World::new(2));
    for (world, n) in [(&old, 1), (&new, 2)] {
        let (mut writer, _) = world.open().unwrap();
        put(&mut writer, n).unwrap();
        writer.close().unwrap();
    }
    let mixed = World {
        index: Arc::clone(&old.index),
        ..new
    };
    let (writer, report) = mixed.open().unwrap();
    assert!(report.rebuilt.unwrap().contains("not the file that was indexed"));
    assert!(writer.core.read_verified(key(2)).is_ok());
    assert!(matches!(writer.core.read_verified(key(1)), Err(DeviceError::NotFound)));
}

#[test]
fn dur2_a_segment_is_not_deleted_on_the_word_of_another_devices_index() {
    let world = World::new(1);
    let (mut writer, _) = world.open().unwrap();
    put(&mut writer, 1).unwrap();
    writer.close().unwrap();
    drop(writer);
    let mut batch = IndexBatch::default();
    let row = SegmentRow {
        tag: 12345,
        retired: true,
        sealed: true,
        indexed: 9000,
        ..SegmentRow::default()
    };
    batch.rows.insert(1, Some(row));
    let foreign = world.without_index();
    foreign.index.apply(batch, true).unwrap();
    let (writer, report) = foreign.open().unwrap();
    assert!(report.rebuilt.is_some());
    assert!(writer.core.read_verified(key(1)).is_ok());
}

#[test]
fn one_bad_sector_keeps_no_device_from_opening() {
    let (world, mut model) = half_dead(1);
    let newest = file_name(2);
    let len = world.disk.lengths()[&newest] as u64;
    // In either copy of a header, and in the newest record.
    for (file, at) in [(1, 100), (1, 5000), (2, 100), (2, 5000), (2, len - 1)] {
        let faults = Arc::new(DiskFaults::default());
        *faults.bad_place.lock() = Some((file_name(file), at));
        let disk = Arc::new(FaultyDisk::new(Arc::new(world.disk.clone()), faults));
        let (writer, report) = world
            .open_with(disk, Arc::clone(&world.index) as Arc<dyn Index>)
            .unwrap_or_else(|error| panic!("segment {file}, byte {at}: {error}"));
        assert_eq!(report.rebuilt, None);
        model.check(&writer.core, &format!("segment {file}, byte {at}"));
    }
}

/// The release before did not sync its index when it sealed a segment.
#[test]
fn dur4_an_index_that_lost_its_last_minutes_is_completed_from_the_segments() {
    let world = World::new(5);
    let (mut writer, _) = world.open().unwrap();
    let (mut model, mut indexes) = (Model::default(), Vec::new());
    for n in 0..60 {
        Step::Group(vec![(n % 40, n % 3 != 0)]).run(&mut writer, &mut model);
        indexes.push(world.index.after_power_cut(usize::MAX));
    }
    assert!(world.disk.lengths().len() > 3);
    for (n, index) in indexes.into_iter().enumerate() {
        let context = format!("an index of step {n}");
        let older = World {
            index: Arc::new(index),
            ..world.after_power_cut()
        };
        let (mut writer, report) = older.open().unwrap();
        assert_eq!((report.rebuilt, report.rot_regions), (None, 0), "{context}");
        model.check(&writer.core, &context);
        audit(&writer.core, &context);
        while reclaim(&mut writer).unwrap().victim.is_some() {}
        drop(writer);
        // All that was sealed by now is known durably, so that reclaim could give parts of it back.
        let after = older.after_power_cut();
        let (writer, report) = after.open().unwrap();
        assert_eq!((report.rebuilt, report.rot_regions), (None, 0), "{context}, cut");
        model.check(&writer.core, &format!("{context}, cut"));
    }
}
