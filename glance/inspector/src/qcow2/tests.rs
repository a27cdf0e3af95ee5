use Qcow2Fault::{BackingFile, Corrupt, Damaged, DataFile, Encrypted, Features, Version};

use super::*;
use crate::Inspector;
use crate::sample::{self, VIRTUAL_SIZE, put, sample};

/// Bytes, and where they go.
type Changes<'a> = [(usize, &'a [u8])];

fn judge(file: &[u8]) -> Result<u64, Refusal> {
    sample::judge(DiskFormat::Qcow2, file)
}

/// The sample with these bytes in these places.
fn changed(cluster_bits: u32, changes: &Changes) -> Result<u64, Refusal> {
    let mut file = sample(cluster_bits);
    for (at, bytes) in changes {
        put(&mut file, *at, bytes);
    }
    judge(&file)
}

#[test]
fn a_plain_image_has_the_size_that_it_says() {
    for cluster_bits in [9, 12, 16, 21] {
        assert_eq!(judge(&sample(cluster_bits)), Ok(VIRTUAL_SIZE));
    }
}

#[test]
fn each_field_is_held_to_what_qemu_takes() {
    let cases: &[(usize, &[u8], Qcow2Fault)] = &[
        (7, &[0], Version(0)),
        (7, &[1], Version(1)),
        (7, &[4], Version(4)),
        (15, &[1], BackingFile),
        (8, &[1], BackingFile),
        (23, &[8], Damaged("its cluster size is invalid")),
        (23, &[22], Damaged("its cluster size is invalid")),
        (20, &[255; 4], Damaged("its cluster size is invalid")),
        // One byte more than the L1 table reaches, and a size that any rounding up would carry over.
        (
            24,
            &[0, 0, 0, 0, 0, 0, 0x80, 1],
            Damaged("its L1 table is too small for its size"),
        ),
        (24, &[255; 8], Damaged("its L1 table is too small for its size")),
        (35, &[1], Encrypted),
        (35, &[2], Encrypted),
        (35, &[3], Damaged("its encryption method is unknown")),
        (36, &[0, 0x40, 0, 1], Damaged("its L1 table is invalid")),
        (47, &[1], Damaged("its L1 table is invalid")),
        (40, &[0x80], Damaged("its L1 table is invalid")),
        (46, &[0], Damaged("its L1 table is invalid")),
        (55, &[1], Damaged("its refcount table is invalid")),
        (
            48,
            &[0x7f, 255, 255, 255, 255, 255, 254, 0],
            Damaged("its refcount table is invalid"),
        ),
        (56, &[0, 0, 0x40, 1], Damaged("its refcount table is invalid")),
        (56, &[0; 4], Damaged("it has no reference counts")),
        (60, &[0, 1, 0, 1], Damaged("its snapshot table is invalid")),
        (63, &[1], Damaged("its snapshot table is invalid")),
        (71, &[1], Damaged("its snapshot table is invalid")),
        (79, &[0b10], Corrupt),
        (79, &[0b100], DataFile),
        (79, &[0b1000], Damaged("its compression fields are inconsistent")),
        (79, &[0b1_0000], Damaged("its clusters are too small for subclusters")),
        (79, &[0b10_0000], Features(1 << 5)),
        (72, &[0x80], Features(1 << 63)),
        (95, &[0b10], Damaged("it refers to a data file that it does not have")),
        (99, &[7], Damaged("its reference counts are too wide")),
        (100, &[0; 4], Damaged("its header length is invalid")),
        (103, &[72], Damaged("its header length is invalid")),
        (103, &[96], Damaged("its header length is invalid")),
        (103, &[105], Damaged("its header length is invalid")),
        (102, &[2, 8], Damaged("its header is longer than a cluster")),
        (
            100,
            &[255, 255, 255, 248],
            Damaged("its header is longer than a cluster"),
        ),
        (104, &[1], Damaged("its compression fields are inconsistent")),
        (104, &[2], Damaged("its compression type is unknown")),
    ];
    for (at, bytes, fault) in cases {
        assert_eq!(
            changed(9, &[(*at, bytes)]),
            Err(Refusal::Qcow2(*fault)),
            "{bytes:?} at {at}"
        );
    }
}

#[test]
fn what_does_no_harm_passes() {
    let zstd: &Changes = &[(79, &[0b1000]), (104, &[1])];
    let cases: &[(u32, &Changes)] = &[
        // Dirty; parts of clusters; every compatible feature; unknown autoclear features; all widths of counts.
        (9, &[(79, &[1])]),
        (14, &[(79, &[0b1_0000])]),
        (9, &[(80, &[255; 8])]),
        (9, &[(88, &[255, 255, 255, 255, 255, 255, 255, 0b1111_1101])]),
        (9, &[(99, &[0])]),
        (9, &[(99, &[6])]),
        (9, zstd),
        // A header as short, and as long, as it can be.
        (9, &[(103, &[104])]),
        (9, &[(102, &[2, 0])]),
        // The length of a backing file's name that is not there means nothing.
        (9, &[(16, &[255; 4])]),
    ];
    for (cluster_bits, changes) in cases {
        assert_eq!(changed(*cluster_bits, changes), Ok(VIRTUAL_SIZE), "{changes:?}");
    }
}

#[test]
fn version_2_has_no_features() {
    let everything_behind_the_header = [0xff; 32];
    // The end of the extensions comes first, and what would be features of version 3 is not looked at.
    let version_2: &Changes = &[(7, &[2]), (80, &everything_behind_the_header)];
    assert_eq!(changed(9, version_2), Ok(VIRTUAL_SIZE));
    let extension: &Changes = &[(7, &[2]), (72, b"DATA\0\0\0\x01x")];
    assert_eq!(changed(9, extension), Err(Refusal::Qcow2(DataFile)));
}

/// An extension.
fn of_kind(kind: u32, data: &[u8]) -> Vec<u8> {
    let mut bytes = [kind.to_be_bytes(), (data.len() as u32).to_be_bytes()].concat();
    bytes.extend_from_slice(data);
    bytes.resize(bytes.len().next_multiple_of(8), 0);
    bytes
}

#[test]
fn extensions_are_read_one_after_the_other() {
    let other = of_kind(0x6803_f857, &[7; 45]);
    let bitmaps = |count: u32, nothing: u32, size: u64, offset: u64| {
        let numbers = [count.to_be_bytes(), nothing.to_be_bytes()].concat();
        of_kind(
            BITMAPS,
            &[numbers, size.to_be_bytes().to_vec(), offset.to_be_bytes().to_vec()].concat(),
        )
    };
    let senseless = Err(Refusal::Qcow2(Damaged("its bitmaps are invalid")));
    let cases = [
        (of_kind(BACKING_FORMAT, b"raw"), Ok(VIRTUAL_SIZE)),
        (
            of_kind(BACKING_FORMAT, &[b'r'; 16]),
            Err(Refusal::Qcow2(Damaged("it names an invalid format"))),
        ),
        (of_kind(DATA_FILE_NAME, b"/etc/passwd"), Err(Refusal::Qcow2(DataFile))),
        (
            of_kind(ENCRYPTION, &[0; 16]),
            Err(Refusal::Qcow2(Damaged("it has a key, but is not encrypted"))),
        ),
        (bitmaps(1, 0, 64, 512), Ok(VIRTUAL_SIZE)),
        (bitmaps(0, 0, 64, 512), senseless),
        (bitmaps(65_536, 0, 64, 512), senseless),
        (bitmaps(1, 1, 64, 512), senseless),
        (bitmaps(1, 0, 1024 * 65_535 + 1, 512), senseless),
        (bitmaps(1, 0, 64, 513), senseless),
        (of_kind(BITMAPS, &[0; 8]), senseless),
        (
            [0xff; 8].to_vec(),
            Err(Refusal::Qcow2(Damaged(
                "its header has an extension that is longer than a cluster",
            ))),
        ),
    ];
    for (extension, judgement) in cases {
        let both = [other.as_slice(), &extension].concat();
        assert_eq!(changed(9, &[(95, &[1]), (112, &both)]), judgement, "{extension:?}");
        // Behind the end, nothing counts.
        let ended = [of_kind(END, &[]), extension].concat();
        assert_eq!(changed(9, &[(95, &[1]), (112, &ended)]), Ok(VIRTUAL_SIZE));
    }
    // Bitmaps that are out of date are not read by anybody.
    assert_eq!(changed(9, &[(112, &bitmaps(0, 1, 1 << 60, 1))]), Ok(VIRTUAL_SIZE));
}

#[test]
fn extensions_that_fill_the_cluster_need_no_end() {
    let filling = of_kind(0x6803_f857, &[1; 512 - 112 - 8]);
    assert_eq!(changed(9, &[(112, &filling)]), Ok(VIRTUAL_SIZE));
}

#[test]
fn extensions_that_go_on_for_ever_are_refused_within_a_mebibyte() {
    let mut file = sample(21);
    let many = of_kind(0x6803_f857, &[]).repeat((2 << 20) / 8 - 14);
    put(&mut file, 112, &many);
    let mut inspector = Inspector::new(DiskFormat::Qcow2);
    let refusal = inspector.take(&file[..1 << 20]);
    let endless = Refusal::Qcow2(Damaged("its header does not end within 1 MiB"));
    assert_eq!(refusal, Err(endless));
}

#[test]
fn a_file_that_ends_before_its_tables_is_not_whole() {
    let file = sample(9);
    // The only entry of the L1 table ends 8 bytes into the last cluster.
    let whole = 3 * 512 + 8;
    assert_eq!(judge(&file[..whole]), Ok(VIRTUAL_SIZE));
    for length in 8..whole {
        let cut = Refusal::CutOff {
            format: DiskFormat::Qcow2,
            length: length as u64,
        };
        assert_eq!(judge(&file[..length]), Err(cut));
    }
}

#[test]
fn faults_say_what_to_do() {
    let text = |fault: Qcow2Fault| Refusal::Qcow2(fault).to_string();
    assert_eq!(
        text(BackingFile),
        "this qcow2 is an overlay that depends on a backing file: make a new one with \
         `qemu-img convert -O qcow2 FILE NEW`, and upload that"
    );
    assert!(text(Features(1 << 5 | 1 << 63)).contains("(bits 5, 63)"));
    for fault in [Version(1), Version(9), DataFile, Encrypted, Corrupt, Damaged("x")] {
        let text = text(fault);
        assert!(text.starts_with("this ") && text.contains("qcow"), "{text}");
        assert!(text.contains("upload"), "{text}");
    }
}
