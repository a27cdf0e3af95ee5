//! Tests that a long payload has the same alignment in its segment as in memory, and that the padding has no side effects.

use blobs::{ALIGNMENT_BYTES, PayloadBuffer};

use super::crash::check;
use super::kit::{LONG, Model, Step, World, blob, key, put, reclaim};
use crate::Disk;
use crate::record::{HEAD_BYTES, HEADER_BYTES, file_name, payload_offset};
use crate::writer::Writer;

fn world(seed: u64) -> World {
    let mut world = World::new(seed);
    world.options.segment_bytes = 1 << 20;
    world
}

/// Long blobs alone, behind each other and among short ones, in more than one segment.
fn put_all(writer: &mut Writer, model: &mut Model) {
    let long = LONG.start;
    for group in [&[1, long][..], &[long + 1, long + 2, 2], &[3]] {
        Step::Group(group.iter().map(|n| (*n, true)).collect()).run(writer, model);
    }
}

#[test]
fn a_long_payload_lies_among_blocks_as_it_arrived() {
    let (mut writer, _) = world(1).open().unwrap();
    put_all(&mut writer, &mut Model::default());
    for blob in LONG.map(blob) {
        let mut buffer = PayloadBuffer::new(blob.header.len);
        buffer.fill_from(&mut blob.payload.to_bytes());
        let address = buffer.take().as_ptr().addr();
        let place = writer.core.entry(&blob.key).unwrap().unwrap().place;
        let offset = (place.offset + payload_offset(blob.header.len)) as usize;
        assert_eq!(offset % ALIGNMENT_BYTES, address % ALIGNMENT_BYTES);
    }
}

#[test]
fn padding_gives_a_full_device_no_work_and_dead_blobs_beside_it_do() {
    let (mut world, mut model) = (world(2), Model::default());
    let (mut writer, _) = world.open().unwrap();
    put_all(&mut writer, &mut model);
    assert!(writer.core.usage().dead_bytes <= HEAD_BYTES as u64, "but for a seal");
    world.options.capacity_bytes = Some(writer.core.space().0 * 11 / 10);
    drop(writer);
    for world in [&world.without_index(), &world] {
        assert_eq!(reclaim(&mut world.open().unwrap().0).unwrap().victim, None);
    }
    let (mut writer, _) = world.open().unwrap();
    let segment = writer.core.entry(&key(LONG.start)).unwrap().unwrap().place.segment;
    Step::Group(vec![(LONG.start + 1, false)]).run(&mut writer, &mut model);
    let report = reclaim(&mut writer).unwrap();
    assert_eq!(report.victim, Some(segment));
    assert!(report.freed_bytes > 500_000, "{report:?}");
    drop(writer);
    check(&world, &mut model, "given back");
}

#[test]
fn dur4_a_file_that_ends_inside_of_padding_is_mended_for_good() {
    let world = world(3);
    put(&mut world.open().unwrap().0, LONG.start).unwrap();
    let file = world.disk.open(&file_name(1)).unwrap();
    file.truncate(u64::from(HEADER_BYTES) + 200).unwrap();
    let world = world.without_index();
    drop(world.open().unwrap());
    assert_eq!(world.open().unwrap().1.rebuilt, None);
}

#[test]
fn dur4_a_power_cut_among_long_blobs_loses_nothing_acknowledged() {
    let whole = world(0);
    put_all(&mut whole.open().unwrap().0, &mut Model::default());
    for seed in 0..10 {
        for cut in 1..=whole.disk.ops() {
            let (world, mut model, context) = (world(seed), Model::default(), format!("seed {seed} cut {cut}"));
            world.disk.cut_power_at(cut);
            if let Ok((mut writer, _)) = world.open() {
                put_all(&mut writer, &mut model);
            }
            let after = world.after_power_cut();
            put_all(&mut check(&after, &mut model, &context), &mut model);
            check(&after.after_power_cut(), &mut model, &format!("{context}, second cut"));
        }
    }
}
