//! Fuzzes the headers of the disk images that users upload.

use inspector::{DiskFormat, Inspector, Qcow2Fault, Refusal, Verdict};

use crate::Target;

/// What follows an input, so that tables which its header names can be there, and the place where a CD has its mark.
static REST: [u8; 40 << 10] = [0; 40 << 10];

pub(crate) const TARGET: Target = Target {
    name: "disk-image",
    run: judged,
    seeds: || {
        vec![
            qcow2(2),
            qcow2(3),
            vmdk(),
            header(&[(0, b"conectix"), (54, b"\x10"), (63, b"\x03")]),
            header(&[(64, b"\x7f\x10\xda\xbe\x01\0\x01\0"), (76, b"\x01"), (370, b"\x10")]),
            b"# Disk DescriptorFile\nversion=1\n".to_vec(),
            b"QED\0".to_vec(),
        ]
    },
    words: &[
        b"QFI\xfb\0\0\0\x03",
        b"DATA\0\0\0\x08",
        b"\x23\x85\x28\x75\0\0\0\x18\0\0\0\x01\0\0\0\0",
        b"\x68\x03\xf8\x57\0\0\0\x30",
        b"\xe2\x79\x2a\xca\0\0\0\x03raw",
        b"\x7f\x10\xda\xbe",
        b"KDMV",
        b"createType=\"streamOptimized\"\n",
        b"RW 64 SPARSE \"",
        b"parentFileNameHint=",
        b"version=1\n",
    ],
};

/// The tables of a VHDX, which lie too far behind its mark for an input that begins with it.
pub(crate) const VHDX: Target = Target {
    name: "disk-image-vhdx",
    run: |tables| {
        let (regions, metadata) = tables.split_at(tables.len().min(REGIONS_BYTES));
        let pieces: [&[u8]; 6] = [
            b"vhdxfile",
            &ZEROS[8..192 << 10],
            regions,
            &ZEROS[regions.len()..64 << 10],
            metadata,
            &ZEROS,
        ];
        let whole = judge(DiskFormat::Vhdx, pieces.into_iter());
        assert_eq!(
            whole,
            judge(DiskFormat::Vhdx, pieces.concat().chunks(4099)),
            "pieces make no difference"
        );
        told(whole)
    },
    seeds: || {
        let mut tables = vec![0; REGIONS_BYTES + 64];
        let regions: &[(usize, &[u8])] = &[(0, b"regi"), (8, b"\x01"), (16, METADATA), (34, b"\x04")];
        let metadata: &[(usize, &[u8])] = &[(0, b"metadata\0\0\x01"), (32, DISK_SIZE), (50, b"\x01"), (52, b"\x08")];
        put(&mut tables, regions);
        put(&mut tables[REGIONS_BYTES..], metadata);
        vec![tables]
    },
    words: &[
        METADATA,
        DISK_SIZE,
        b"\x2d\x5f\xd3\xa8\x0b\xb3\x4d\x45\xab\xf7\xd3\xd8\x48\x34\xab\x0c",
    ],
};

static ZEROS: [u8; 192 << 10] = [0; 192 << 10];
/// So much of an input is the table of regions, with two entries.
const REGIONS_BYTES: usize = 80;
const METADATA: &[u8] = b"\x06\xa2\x7c\x8b\x90\x47\x9a\x4b\xb8\xfe\x57\x5f\x05\x0f\x88\x6e";
const DISK_SIZE: &[u8] = b"\x24\x42\xa5\x2f\x1b\xcd\x76\x48\xb2\x11\x5d\xbe\xd8\x3b\xf4\xb8";

fn put(bytes: &mut [u8], fields: &[(usize, &[u8])]) {
    for (at, field) in fields {
        bytes[*at..at + field.len()].copy_from_slice(field);
    }
}

/// A sector with these fields.
fn header(fields: &[(usize, &[u8])]) -> Vec<u8> {
    let mut bytes = vec![0; 512];
    put(&mut bytes, fields);
    bytes
}

/// A header, and a descriptor of one sector.
fn vmdk() -> Vec<u8> {
    let text = b"version=1\ncreateType=\"monolithicSparse\"\nRW 64 SPARSE \"a.vmdk\"\nddb.x = \"1\"\n";
    let fields: &[(usize, &[u8])] = &[(0, b"KDMV\x01"), (12, b"\x40"), (28, b"\x01"), (36, b"\x01")];
    [header(fields), header(&[(0, text)])].concat()
}

/// The first cluster of an image with clusters of 512 bytes: refcount table, a block of it, and L1 table follow.
fn qcow2(version: u8) -> Vec<u8> {
    let mut head = vec![0; 512];
    head[..8].copy_from_slice(&[b'Q', b'F', b'I', 0xfb, 0, 0, 0, version]);
    for (at, byte) in [
        (23, 9),
        (30, 0x40),
        (39, 1),
        (46, 6),
        (54, 2),
        (59, 1),
        (99, 4),
        (103, 104),
    ] {
        head[at] = byte;
    }
    head
}

/// Each of these has code of its own for the length of a file.
const DECLARED: [DiskFormat; 6] = [
    DiskFormat::Raw,
    DiskFormat::Qcow2,
    DiskFormat::Vmdk,
    DiskFormat::Vhd,
    DiskFormat::Vdi,
    DiskFormat::Ami,
];

/// The verdict is the same however the stream is cut.
fn judged(head: &[u8]) -> String {
    let outcomes = DECLARED.map(|declared| {
        let whole = judge(declared, [head, REST.as_slice()].into_iter());
        let pieces = judge(declared, head.chunks(7).chain([REST.as_slice()]));
        assert_eq!(whole, pieces, "pieces make no difference");
        told(whole)
    });
    outcomes.join(", ")
}

fn told(judged: Result<Verdict, Refusal>) -> String {
    match judged {
        Ok(verdict) => verdict.found.name().to_owned(),
        // Numbers would make an outcome of every one.
        Err(Refusal::CutOff { format, .. } | Refusal::Incomplete { format, .. }) => format!("{format} cut off"),
        Err(Refusal::Qcow2(Qcow2Fault::Version(_) | Qcow2Fault::Features(_))) => "unknown".to_owned(),
        Err(refusal) => refusal.to_string(),
    }
}

fn judge<'a>(declared: DiskFormat, mut pieces: impl Iterator<Item = &'a [u8]>) -> Result<Verdict, Refusal> {
    let mut inspector = Inspector::for_upload(declared);
    pieces.try_for_each(|piece| inspector.take(piece))?;
    inspector.end()
}
