//! Files that `qemu-img` does not create; `tests/incomplete.rs` covers those that it does.

use super::*;
use crate::sample::{judge, put, sample};
use crate::{Inspector, Refusal};

const MIB: usize = 1 << 20;

/// The length that an upload of the file is told to lack.
fn lacks(declared: DiskFormat, file: &[u8]) -> Option<u64> {
    let mut inspector = Inspector::for_upload(declared);
    let judged = file.chunks(509).try_for_each(|piece| inspector.take(piece));
    match judged.and_then(|()| inspector.end()) {
        Ok(_) => None,
        Err(Refusal::Incomplete { least, .. }) => Some(least),
        Err(other) => panic!("{other}"),
    }
}

/// A disk whose one partition ends at 1 MiB.
fn mbr(kind: u8) -> Vec<u8> {
    let mut disk = vec![0; MIB];
    put(&mut disk, 446, &[0x80, 0, 0, 0, kind, 0, 0, 0, 64, 0, 0, 0, 0xc0, 7]);
    put(&mut disk, 510, b"\x55\xaa");
    disk
}

#[test]
fn a_raw_disk_holds_its_partitions() {
    let mut disks = vec![mbr(0x83)];
    for sector in [512, 4096] {
        let mut disk = mbr(0xee);
        // The protective entry covers the largest disk there can be.
        put(&mut disk, 458, &[255; 4]);
        put(&mut disk, sector, b"EFI PART");
        put(&mut disk, sector + 72, &[2, 0, 0, 0, 0, 0, 0, 0, 128, 0, 0, 0, 128]);
        put(&mut disk, 2 * sector + 100 * 128, &[1]);
        put(
            &mut disk,
            2 * sector + 100 * 128 + 40,
            &(MIB / sector - 1).to_le_bytes(),
        );
        disks.push(disk);
    }
    for disk in disks {
        assert_eq!(lacks(DiskFormat::Raw, &disk), None);
        assert_eq!(lacks(DiskFormat::Raw, &disk[..MIB - 1]), Some(MIB as u64));
        assert!(
            judge(DiskFormat::Raw, &disk[..MIB / 2]).is_ok(),
            "what is stored still boots"
        );
    }
}

#[test]
fn a_raw_disk_without_partitions_holds_its_ext_file_system() {
    let with_ext = |mut disk: Vec<u8>, blocks: u32| {
        put(&mut disk, 1024 + 4, &blocks.to_le_bytes());
        put(&mut disk, 1024 + 24, &[2]);
        put(&mut disk, 1024 + 56, b"\x53\xef");
        put(&mut disk, 1024 + 336, &[1]);
        disk
    };
    let mut disk = with_ext(vec![0; MIB], 256);
    assert_eq!(lacks(DiskFormat::Raw, &disk), None);
    assert_eq!(lacks(DiskFormat::Raw, &disk[..MIB / 2]), Some(MIB as u64));
    disk[1024 + 96] = 0x80;
    assert_eq!(lacks(DiskFormat::Raw, &disk), Some((1 << 44) + MIB as u64), "64 bits");
    disk[1024 + 76] = 9;
    assert_eq!(lacks(DiskFormat::Raw, &disk), None, "no such revision");
    assert_eq!(lacks(DiskFormat::Raw, &with_ext(mbr(0x83), 9999)), None, "left over");
}

#[test]
fn what_is_no_partition_table_asks_for_nothing() {
    // No signature, code in place of a boot flag, an unused entry, one that covers its own sector.
    for (at, byte) in [(511, 0), (462, b'e'), (450, 0), (454, 0)] {
        let mut disk = mbr(0x83);
        disk[at] = byte;
        assert_eq!(lacks(DiskFormat::Raw, &disk[..4096]), None, "{at}");
    }
}

#[test]
fn a_disc_has_the_blocks_of_its_volume() {
    let mut disc = vec![0; MIB];
    put(&mut disc, 32_768, b"\x01CD001");
    put(&mut disc, 32_768 + 80, &512_u32.to_le_bytes());
    put(&mut disc, 32_768 + 128, &2048_u16.to_le_bytes());
    assert_eq!(lacks(DiskFormat::Iso, &disc), None);
    assert_eq!(lacks(DiskFormat::Iso, &disc[..MIB - 1]), Some(MIB as u64));
}

#[test]
fn a_disc_has_the_partitions_after_its_volume() {
    let mut disc = mbr(0xef);
    put(&mut disc, 32_768, b"\x01CD001");
    put(&mut disc, 32_768 + 80, &32_u32.to_le_bytes());
    put(&mut disc, 32_768 + 128, &2048_u16.to_le_bytes());
    assert_eq!(lacks(DiskFormat::Iso, &disc), None);
    assert_eq!(lacks(DiskFormat::Iso, &disc[..MIB / 2]), Some(MIB as u64));
    assert_eq!(lacks(DiskFormat::Iso, &disc[..32 * 2048]), None);
}

#[test]
fn clusters_that_a_crash_leaked_are_not_missed() {
    let mut file = sample(9);
    put(&mut file, 512, &1024_u64.to_be_bytes());
    put(&mut file, 1024, &[0, 1].repeat(20));
    assert_eq!(lacks(DiskFormat::Qcow2, &file), None);
    // With an L2 table before the L1 table, only the counts tell.
    put(&mut file, 1536, &1024_u64.to_be_bytes());
    assert_eq!(lacks(DiskFormat::Qcow2, &file), Some(19 * 512 + 1));
}

#[test]
fn only_the_last_tables_are_remembered_and_adjacent_ones_as_one() {
    let mut ahead = Ahead(BTreeMap::new());
    (0..10_000).for_each(|table| ahead.add(table * 512, 512, ()));
    assert_eq!(ahead.0.len(), 1);
    (10_000..20_000).for_each(|table| ahead.add(table * 1024, 512, ()));
    assert_eq!(ahead.0.len(), TABLES_MAX);
    assert_eq!(ahead.0.last_key_value().map(|(at, _)| *at), Some(19_999 * 1024));
}
