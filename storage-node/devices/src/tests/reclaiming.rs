//! Step-by-step tests of reclaim, the code with the highest risk of losing data.

use std::sync::Arc;

use blobs::DeviceError;

use super::kit::{Model, Step, World, audit, fill_segment, half_dead, is_ok, key, op, reclaim, remove};
use crate::record::{blob_disk_bytes, file_name};
use crate::writer::Writer;
use crate::{DiskFaults, FaultyDisk, Index, ReclaimReport};

#[test]
fn dur2_living_blobs_move_and_the_dead_ones_bytes_come_back() {
    let (world, mut model) = half_dead(1);
    let (mut writer, _) = world.open().unwrap();
    let before = writer.core.usage();
    let report = reclaim(&mut writer).unwrap();
    assert_eq!(report.victim, Some(1));
    assert!(report.moved_blobs > 0 && report.freed_bytes > report.moved_bytes && report.damaged.is_empty());
    assert!(!world.disk.lengths().contains_key(&file_name(1)));
    let after = writer.core.usage();
    assert!(after.used_bytes < before.used_bytes && after.live_bytes == before.live_bytes);
    model.check(&writer.core, "reclaimed");
    audit(&writer.core, "reclaimed");
    assert_eq!(
        reclaim(&mut writer).unwrap().victim,
        None,
        "there is nothing more to gain"
    );
}

#[test]
fn dur2_a_power_cut_at_any_operation_of_reclaim_loses_nothing() {
    let (world, _) = half_dead(2);
    let (mut writer, _) = world.open().unwrap();
    let before = world.disk.ops();
    reclaim(&mut writer).unwrap();
    let takes = world.disk.ops() - before;
    assert!(takes >= 4, "moves, syncs, removes, syncs the folder");
    for cut in 1..=takes + 1 {
        for sample in 0..12 {
            let context = format!("cut {cut} sample {sample}");
            let (world, mut model) = half_dead(100 * cut + sample);
            let (mut writer, _) = world.open().unwrap();
            world.disk.cut_power_at(world.disk.ops() + cut);
            let _ = reclaim(&mut writer);
            drop(writer);
            let after = world.after_power_cut();
            let (mut writer, report) = after.open().unwrap();
            assert_eq!(
                report.rebuilt, None,
                "{context}: the index must be synced before the deletion"
            );
            model.check(&writer.core, &context);
            audit(&writer.core, &context);
            while reclaim(&mut writer).unwrap().victim.is_some() {}
            model.check(&writer.core, &format!("{context}, finished"));
            drop(writer);
            let bare = after.without_index();
            let (writer, _) = bare.open().unwrap();
            model.check(&writer.core, &format!("{context}, finished, rebuilt"));
        }
    }
}

#[test]
fn dur2_a_segment_with_a_damaged_living_blob_stays_until_repair_puts_it_again() {
    let (world, mut model) = half_dead(3);
    let (mut writer, _) = world.open().unwrap();
    let victim = key(2);
    let place = writer.core.entry(&victim).unwrap().unwrap().place;
    world
        .disk
        .rot(&file_name(1), |bytes| bytes[place.offset as usize + 200] ^= 1);
    let report = reclaim(&mut writer).unwrap();
    assert_eq!((report.victim, &report.damaged[..]), (Some(1), &[victim][..]));
    assert!(world.disk.lengths().contains_key(&file_name(1)));
    assert_eq!(writer.core.usage().blocked_segments, 1);
    assert_eq!(
        reclaim(&mut writer).unwrap().victim,
        None,
        "it is not tried again as it stands"
    );
    let blob = super::kit::blob(2).into();
    let repair = crate::writer::Op::Put {
        blob,
        over: Some(place),
    };
    writer.commit(&[repair]).remove(0).unwrap();
    assert_eq!(reclaim(&mut writer).unwrap().victim, Some(1));
    assert!(!world.disk.lengths().contains_key(&file_name(1)));
    model.check(&writer.core, "repaired");
    audit(&writer.core, "repaired");
}

/// Where the head of the dead blob 3 lies: behind its neighbour.
fn head_of_three(writer: &Writer) -> usize {
    let neighbour = writer.core.entry(&key(2)).unwrap().unwrap();
    (neighbour.place.offset + blob_disk_bytes(neighbour.header.len)) as usize
}

#[test]
fn dur2_a_segment_with_an_unreadable_head_of_a_living_blob_is_not_deleted() {
    let (world, _) = half_dead(4);
    let (mut writer, _) = world.open().unwrap();
    let at = writer.core.entry(&key(2)).unwrap().unwrap().place.offset as usize;
    world.disk.rot(&file_name(1), |bytes| bytes[at + 30] ^= 1);
    let before = world.disk.bytes(&file_name(1));
    let report = reclaim(&mut writer).unwrap();
    assert_eq!(
        (report.victim, report.damaged),
        (Some(1), vec![key(2)]),
        "it is written anew"
    );
    assert_eq!(world.disk.bytes(&file_name(1)), before);
    assert_eq!(
        reclaim(&mut writer).unwrap().victim,
        None,
        "it is left alone for a while"
    );
    assert!(writer.core.usage().corrupt_records > 0 && is_ok(&writer.core));
    assert_eq!(writer.core.usage().blocked_segments, 1);
    world.clock.advance_ms(3_600_000);
    assert_eq!(reclaim(&mut writer).unwrap().damaged, [key(2)], "it is looked at again");
}

#[test]
fn dur2_an_unreadable_head_of_a_dead_blob_costs_nothing() {
    let (world, mut model) = half_dead(4);
    let (mut writer, _) = world.open().unwrap();
    let at = head_of_three(&writer);
    world.disk.rot(&file_name(1), |bytes| bytes[at + 30] ^= 1);
    assert_eq!(reclaim(&mut writer).unwrap().victim, Some(1));
    assert!(!world.disk.lengths().contains_key(&file_name(1)));
    model.check(&writer.core, "reclaimed");
    audit(&writer.core, "reclaimed");
}

/// Half of a segment is dead, and the disk does not read the sector so many bytes into the record of a living blob, number 6.
fn with_a_bad_sector(into: u64) -> Writer {
    let (world, _) = half_dead(9);
    let faults = Arc::new(DiskFaults::default());
    let disk = FaultyDisk::new(Arc::new(world.disk.clone()), Arc::clone(&faults));
    let index = Arc::clone(&world.index) as Arc<dyn Index>;
    let (writer, _) = world.open_with(Arc::new(disk), index).unwrap();
    let place = writer.core.entry(&key(6)).unwrap().unwrap().place;
    *faults.bad_place.lock() = Some((file_name(1), u64::from(place.offset) + into));
    writer
}

#[test]
fn one_bad_sector_holds_up_neither_other_segments_nor_tombstones() {
    // In the payload, and in a block without the head of any blob.
    let mut writer = with_a_bad_sector(2000);
    let next = fill_segment(&mut writer, 100);
    for n in 100..next {
        remove(&mut writer, n).unwrap();
    }
    let mut victims = Vec::new();
    let mut damaged = Vec::new();
    while let ReclaimReport {
        victim: Some(victim),
        damaged: found,
        ..
    } = reclaim(&mut writer).unwrap()
    {
        victims.push(victim);
        damaged.extend(found);
    }
    assert!(victims.contains(&1) && victims.contains(&2), "{victims:?}");
    assert_eq!(damaged, [key(6)], "all others of its segment moved");
    assert!(is_ok(&writer.core));
    let books = writer.core.books.lock();
    assert_eq!(books.row(1).unwrap().live_blobs, 1);
    assert!(books.droppable(2, 3), "nothing in 1 needs a tombstone elsewhere");
}

/// Nobody else would say so before scrub comes by, and the segment would give nothing back until then.
#[test]
fn a_blob_whose_head_cannot_be_read_is_damaged() {
    let mut writer = with_a_bad_sector(10);
    let report = reclaim(&mut writer).unwrap();
    assert_eq!(report.victim, Some(1));
    assert!(report.damaged.contains(&key(6)), "{:?}", report.damaged);
}

#[test]
fn dur2_retiring_a_segment_with_life_in_it_is_refused() {
    let (world, mut model) = half_dead(5);
    let (mut writer, _) = world.open().unwrap();
    assert!(matches!(writer.retire(1), Err(DeviceError::Io(_))));
    let active = writer.active.as_ref().unwrap().segment;
    assert!(writer.retire(active).is_err(), "the open segment stays");
    model.check(&writer.core, "refused");
}

#[test]
fn dur3_a_removed_blob_stays_removed_when_its_tombstone_moves_and_the_index_is_lost() {
    let world = World::new(6);
    let (mut writer, _) = world.open().unwrap();
    let mut model = Model::default();
    // Blob 1 lies in a segment that stays alive; its tombstone in one that is reclaimed again and again.
    let next = fill_segment(&mut writer, 1);
    for n in 1..next {
        Step::Group(vec![(n, true)]).run(&mut writer, &mut model);
    }
    Step::Group(vec![(1, false)]).run(&mut writer, &mut model);
    let mut from = next;
    for _ in 0..6 {
        let until = fill_segment(&mut writer, from);
        for n in from..until {
            remove(&mut writer, n).unwrap();
        }
        from = until;
        while reclaim(&mut writer).unwrap().victim.is_some() {}
        audit(&writer.core, "reclaimed");
        let mut seen = model.clone();
        let bare = World {
            disk: world.disk.clone(),
            ..world.without_index()
        };
        drop(writer);
        let (rebuilt, _) = bare.open().unwrap();
        for n in next..from {
            seen.0.insert(n, super::kit::Known::Absent);
        }
        // What `fill_segment` put last lies in the open segment and was removed as well.
        seen.check(&rebuilt.core, "rebuilt");
        drop(rebuilt);
        writer = world.open().unwrap().0;
    }
    let tombstones: u64 = writer.core.books.lock().rows().values().map(|row| row.tombstones).sum();
    assert!(tombstones < 40, "spent tombstones are dropped, {tombstones} are left");
}

#[test]
fn a_blob_removed_while_it_is_being_moved_stays_removed() {
    let (world, _) = half_dead(7);
    let (mut writer, _) = world.open().unwrap();
    let entry = writer.core.entry(&key(2)).unwrap().unwrap();
    let file = writer.core.files.get(1).unwrap();
    let slice = file.read_verified(key(2), &entry).unwrap();
    let head = file.file.read_at(entry.place.offset.into(), 400).unwrap();
    let record = crate::record::Record::decode(&head, entry.place, &file.header.salt, super::kit::CLUSTER);
    let moved = crate::writer::Moved {
        record: record.unwrap(),
        payload: slice.payload,
    };
    // In one group, the remove first: the copy must not be written behind its tombstone.
    let ops = [op(2, false), crate::writer::Op::Move { records: vec![moved] }];
    assert!(writer.commit(&ops).iter().all(Result::is_ok));
    assert_eq!(writer.core.entry(&key(2)).unwrap(), None);
    drop(writer);
    let (rebuilt, _) = world.without_index().open().unwrap();
    assert_eq!(rebuilt.core.entry(&key(2)).unwrap(), None);
}
