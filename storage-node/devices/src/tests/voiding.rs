//! Tests of freeing dead bytes in place, and of completely full disks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use blobs::{BlobKey, BlobSlice, DeviceError, Purpose};

use super::kit::{
    IDENTITY, Known, Model, Step, World, audit, blob, fill_segment, give_back, half_dead, is_ok, key, put, reclaim,
    remove,
};
use crate::record::file_name;
use crate::reserve::give_back_reserve;
use crate::unopened::give_back_dead;
use crate::writer::Writer;
use crate::{Disk, Entry, Index, IndexBatch, IndexError, Kill, MapIndex, NO_ROOM, SegmentRow, voids};

#[test]
fn dur2_a_power_cut_at_any_operation_of_giving_back_loses_nothing() {
    let (world, _) = half_dead(2);
    let (writer, _) = world.open().unwrap();
    let before = world.disk.ops();
    assert!(give_back(&writer.core, 0).unwrap() > 0);
    let takes = world.disk.ops() - before;
    assert!(takes >= 3, "void records, a sync, holes");
    for cut in 1..=takes + 1 {
        for sample in 0..12 {
            let context = format!("cut {cut} sample {sample}");
            let (world, mut model) = half_dead(100 * cut + sample);
            let (writer, _) = world.open().unwrap();
            world.disk.cut_power_at(world.disk.ops() + cut);
            let _ = give_back(&writer.core, 0);
            drop(writer);
            let after = world.after_power_cut();
            let bare = after.without_index();
            let (rebuilt, report) = bare.open().unwrap();
            assert_eq!(report.rot_regions, 0, "{context}: a power cut was taken for rot");
            model.check(&rebuilt.core, &format!("{context}, rebuilt"));
            drop(rebuilt);
            let (mut writer, report) = after.open().unwrap();
            assert_eq!(report.rebuilt, None, "{context}");
            // Once more, from wherever it was stopped.
            give_back(&writer.core, 0).unwrap();
            model.check(&writer.core, &context);
            audit(&writer.core, &context);
            while reclaim(&mut writer).unwrap().victim.is_some() {}
            model.check(&writer.core, &format!("{context}, finished"));
        }
    }
}

#[test]
fn what_was_given_back_is_no_longer_used_and_not_given_back_again() {
    let (world, mut model) = half_dead(3);
    world.disk.set_capacity(1 << 30);
    let (mut writer, _) = world.open().unwrap();
    let (before, free) = (writer.core.usage(), world.disk.free_bytes().unwrap());
    let freed = give_back(&writer.core, 0).unwrap();
    let after = writer.core.usage();
    assert!(freed > 0 && world.disk.free_bytes().unwrap() == free + freed);
    assert_eq!(after.used_bytes, before.used_bytes - freed);
    assert_eq!(after.dead_bytes, before.dead_bytes - freed);
    let ops = world.disk.ops();
    assert_eq!(give_back(&writer.core, 0), Ok(0));
    assert_eq!(world.disk.ops(), ops, "nothing was written for it");
    model.check(&writer.core, "given back");
    writer.close().unwrap();
    let used = writer.core.usage().used_bytes;
    drop(writer);
    let (writer, _) = world.open().unwrap();
    assert_eq!(
        writer.core.usage().used_bytes,
        used,
        "holes are counted after a restart as well"
    );
    drop(writer);
    let (writer, report) = world.without_index().open().unwrap();
    assert_eq!(report.rot_regions, 0);
    give_back(&writer.core, 0).unwrap();
    assert_eq!(
        writer.core.usage().used_bytes,
        used,
        "and after a rebuild, by the next look"
    );
    model.check(&writer.core, "rebuilt");
}

/// As when another program has taken the last tenth of the disk.
#[test]
fn a_disk_without_a_free_byte_gets_room_from_deletes() {
    for left in [0, 1] {
        let context = format!("half removed, {left}");
        let mut world = World::new(left);
        world.options.reserve_bytes = 32 << 10;
        let (mut writer, _) = world.open().unwrap();
        let (mut model, mut next) = (Model::default(), 1);
        for _ in 0..4 {
            next = fill_segment(&mut writer, next);
        }
        model.0.extend((1..next).map(|n| (n, Known::Present)));
        world.disk.fill_up();
        world.clock.advance_ms(1000);
        assert_eq!(put(&mut writer, 1001), Err(DeviceError::Full), "{context}");
        // Of every sixteen, which are as large together, half.
        for n in (1..next).filter(|n| n / 8 % 2 == left) {
            remove(&mut writer, n).unwrap();
            model.0.insert(n, Known::Absent);
        }
        while reclaim(&mut writer).unwrap().victim.is_some() {}
        put(&mut writer, 1001).unwrap_or_else(|error| panic!("{context}: {error}"));
        model.0.insert(1001, Known::Present);
        model.check(&writer.core, &context);
        audit(&writer.core, &context);
        drop(writer);
        let (rebuilt, _) = world.without_index().open().unwrap();
        model.check(&rebuilt.core, &format!("{context}, rebuilt"));
    }
}

#[test]
fn a_full_disk_gets_room_from_what_died_in_its_newest_segment() {
    let mut world = World::new(4);
    world.options.segment_bytes = 400 << 10;
    let (mut writer, _) = world.open().unwrap();
    let mut model = Model::default();
    (1..32).for_each(|n| Step::Group(vec![(n, true)]).run(&mut writer, &mut model));
    assert_eq!(writer.core.usage().segments, 1);
    world.disk.fill_up();
    world.clock.advance_ms(1000);
    assert_eq!(put(&mut writer, 100), Err(DeviceError::Full));
    Step::Group((1..24).map(|n| (n, false)).collect()).run(&mut writer, &mut model);
    let freed = reclaim(&mut writer).unwrap().freed_bytes;
    assert!(freed > 200_000, "{freed}");
    Step::Group(vec![(100, true)]).run(&mut writer, &mut model);
    assert_eq!(model.0.get(&100), Some(&Known::Present));
    model.check(&writer.core, "given back");
    audit(&writer.core, "given back");
    drop(writer);
    let (rebuilt, _) = world.without_index().open().unwrap();
    model.check(&rebuilt.core, "rebuilt");
}

#[test]
fn puts_leave_the_disk_what_is_not_the_devices_to_take() {
    let mut world = World::new(5);
    world.options.left_free_bytes = 1 << 20;
    world.disk.set_capacity(1 << 20);
    let (mut writer, _) = world.open().unwrap();
    assert_eq!(put(&mut writer, 7), Err(DeviceError::Full));
    world.disk.set_capacity(2 << 20);
    world.clock.advance_ms(1000);
    assert!(put(&mut writer, 7).is_ok());
}

#[test]
fn without_holes_the_last_share_of_the_disk_is_kept_for_tombstones() {
    let (mut world, mut model) = half_dead(8);
    let used: usize = world.disk.lengths().values().sum();
    world.options.capacity_bytes = Some(used as u64 + 100);
    world.disk.refuse_holes();
    let (mut writer, _) = world.open().unwrap();
    assert_eq!(put(&mut writer, 900), Err(DeviceError::Full));
    assert_eq!(
        reclaim(&mut writer).unwrap().freed_bytes,
        0,
        "the file system is asked once"
    );
    assert_eq!(reclaim(&mut writer), Err(DeviceError::Full));
    assert!(remove(&mut writer, 2).is_ok(), "removes are always admitted");
    model.0.insert(2, Known::Absent);
    model.check(&writer.core, "full");
    audit(&writer.core, "full");
    assert!(is_ok(&writer.core));
}

/// Reads blob 2, and has `meanwhile` done between its bytes and the answer, which then holds zeros.
fn read_slowly(writer: &RefCell<Writer>, meanwhile: impl Fn(&mut Writer)) -> Result<BlobSlice, DeviceError> {
    let core = Arc::clone(&writer.borrow().core);
    let first = AtomicBool::new(true);
    core.with_entry(key(2), |entry| {
        let file = core.files.get(entry.place.segment)?;
        let mut slice = file.read(key(2), entry, 0..entry.header.len, Purpose::Serve)?;
        if first.swap(false, Ordering::Relaxed) {
            meanwhile(&mut writer.borrow_mut());
            slice.payload = vec![0; slice.payload.len()].into();
        }
        Ok(slice)
    })
}

#[test]
fn int1_a_reader_with_the_old_place_gets_no_zeros() {
    let (world, _) = half_dead(5);
    let writer = RefCell::new(world.open().unwrap().0);
    let living = read_slowly(&writer, |_| {}).unwrap();
    assert!(living.verify().is_err(), "the test shows zeros when nothing happens");
    let moved = read_slowly(&writer, |writer| {
        let place = writer.core.entry(&key(2)).unwrap().unwrap().place;
        let over = Some(place);
        let blob = Arc::new(blob(2));
        let moved = writer.commit(&[crate::writer::Op::Put { blob, over }]);
        assert!(moved[0].is_ok());
        voids::give_back(&writer.core, place.segment).unwrap();
    });
    assert_eq!(moved.unwrap().payload, blob(2).payload.to_bytes());
    let removed = read_slowly(&writer, |writer| {
        remove(writer, 2).unwrap();
        give_back(&writer.core, 0).unwrap();
    });
    assert!(matches!(removed, Err(DeviceError::NotFound)));
    assert_eq!(
        writer.borrow().core.usage().corrupt_records,
        0,
        "nobody was told of damage"
    );
}

/// An index on a disk without a free byte.
struct FullIndex {
    inner: Arc<MapIndex>,
    full: AtomicBool,
    /// What the system says then.
    says: &'static str,
}

impl Index for FullIndex {
    fn get(&self, key: &BlobKey) -> Result<Option<Entry>, IndexError> {
        self.inner.get(key)
    }

    fn scan(&self, from: Bound<BlobKey>, until: u64, limit: usize) -> Result<Vec<(BlobKey, Entry)>, IndexError> {
        self.inner.scan(from, until, limit)
    }

    fn rows(&self) -> Result<BTreeMap<u64, SegmentRow>, IndexError> {
        self.inner.rows()
    }

    fn kills(&self) -> Result<BTreeMap<Kill, u64>, IndexError> {
        self.inner.kills()
    }

    fn apply(&self, batch: IndexBatch, sync: bool) -> Result<(), IndexError> {
        if self.full.load(Ordering::Relaxed) {
            return Err(IndexError(format!("IO error: {}: 000012.log", self.says)));
        }
        self.inner.apply(batch, sync)
    }

    fn clear(&self) -> Result<(), IndexError> {
        self.inner.clear()
    }
}

#[test]
fn an_index_without_room_gets_some_from_the_dead_and_the_next_open_goes_on() {
    NO_ROOM.into_iter().for_each(index_without_room);
}

fn index_without_room(says: &'static str) {
    let (world, mut model) = half_dead(6);
    let index = Arc::new(FullIndex {
        inner: Arc::clone(&world.index),
        full: AtomicBool::new(false),
        says,
    });
    let (mut writer, _) = world
        .open_with(Arc::new(world.disk.clone()), Arc::clone(&index) as Arc<dyn Index>)
        .unwrap();
    index.full.store(true, Ordering::Relaxed);
    Step::Group(vec![(2, false)]).run(&mut writer, &mut model);
    assert!(matches!(put(&mut writer, 900), Err(DeviceError::ReadOnly(_))));
    let report = reclaim(&mut writer).unwrap();
    assert!(report.victim == Some(1) && report.freed_bytes > 0 && report.moved_blobs == 0);
    assert_eq!(reclaim(&mut writer).unwrap().victim, None);
    drop(writer);
    let (mut writer, report) = world.open().unwrap();
    assert_eq!(
        report.rebuilt, None,
        "want of space is no reason to build the index anew"
    );
    model.check(&writer.core, "opened again");
    audit(&writer.core, "opened again");
    put(&mut writer, 900).unwrap();
}

#[test]
fn dur_3_a_segment_whose_end_the_index_does_not_know_is_left_whole() {
    let life = |seed: u64| {
        let mut world = World::new(seed);
        world.options.segment_bytes = 100 << 10;
        let index = Arc::new(FullIndex {
            inner: Arc::clone(&world.index),
            full: AtomicBool::new(false),
            says: NO_ROOM[0],
        });
        let disk = Arc::new(world.disk.clone());
        let (mut writer, _) = world.open_with(disk, Arc::clone(&index) as Arc<dyn Index>).unwrap();
        let mut model = Model::default();
        let mut eight = 0;
        while writer.active.as_ref().unwrap().len < world.options.segment_bytes {
            // Neighbours die together, so that one hole lies over the ends of several groups.
            let puts = (eight + 1..eight + 7).map(|n| (n, true));
            puts.for_each(|put| Step::Group(vec![put]).run(&mut writer, &mut model));
            let removes = (eight + 2..eight + 7).map(|n| (n, false)).collect();
            Step::Group(removes).run(&mut writer, &mut model);
            eight += 8;
        }
        index.full.store(true, Ordering::Relaxed);
        assert!(matches!(put(&mut writer, 900), Err(DeviceError::ReadOnly(_))));
        while reclaim(&mut writer).unwrap().victim.is_some() {}
        (world, model)
    };
    for seed in 0..100 {
        let (world, mut model) = life(seed);
        let (writer, report) = world.after_power_cut().open().unwrap();
        assert_eq!((report.rot_regions, report.rebuilt), (0, None), "seed {seed}");
        model.check(&writer.core, &format!("seed {seed}"));
        audit(&writer.core, &format!("seed {seed}"));
    }
}

#[test]
fn an_index_that_finds_no_room_at_the_open_gets_what_the_newest_segment_reserved() {
    let world = World::new(7);
    let (mut writer, _) = world.open().unwrap();
    put(&mut writer, 1).unwrap();
    drop(writer);
    world.disk.fill_up();
    let name = file_name(1);
    let before = world.disk.bytes(&name).unwrap();
    give_back_reserve(&world.disk).unwrap();
    assert!(world.disk.free_bytes().unwrap() >= 4096);
    assert_eq!(world.disk.bytes(&name).unwrap(), before, "zeros are zeros");
    let (writer, report) = world.open().unwrap();
    assert_eq!((report.torn_bytes, report.rot_regions), (0, 0));
    assert!(writer.core.read_verified(key(1)).is_ok());
}

#[test]
fn dur_2_an_index_that_is_only_read_tells_what_can_be_given_back_before_it_opens() {
    let give_back = |world: &World| {
        let index = Arc::new(FullIndex {
            inner: Arc::clone(&world.index),
            full: AtomicBool::new(true),
            says: NO_ROOM[0],
        });
        let parts = world.parts(Arc::new(world.disk.clone()), index);
        give_back_dead(parts, IDENTITY, world.options)
    };
    let (world, _) = half_dead(8);
    let before = world.disk.ops();
    assert!(give_back(&world).unwrap() > 0);
    let takes = world.disk.ops() - before;
    assert_eq!(give_back(&world).unwrap(), 0, "it was given back already");
    for cut in 1..=takes + 1 {
        let (world, mut model) = half_dead(100 + cut);
        world.disk.cut_power_at(world.disk.ops() + cut);
        let _ = give_back(&world);
        let after = world.after_power_cut();
        let (writer, report) = after.open().unwrap();
        assert_eq!((report.rot_regions, report.rebuilt), (0, None), "cut {cut}");
        model.check(&writer.core, &format!("cut {cut}"));
        audit(&writer.core, &format!("cut {cut}"));
    }
}
