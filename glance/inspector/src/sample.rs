//! Sample images for tests, and helpers that inspect them.

use crate::{DiskFormat, Inspector, Refusal};

/// A whole and plain qcow2 of version 3: header, refcount table, refcount block, L1 table, in clusters of this many
/// bits.
pub(crate) fn sample(cluster_bits: u32) -> Vec<u8> {
    let cluster = 1_u64 << cluster_bits;
    let mut file = vec![0; 4 << cluster_bits];
    put(&mut file, 0, b"QFI\xfb\0\0\0\x03");
    put(&mut file, 20, &cluster_bits.to_be_bytes());
    put(&mut file, 24, &VIRTUAL_SIZE.to_be_bytes());
    put(&mut file, 36, &1_u32.to_be_bytes());
    put(&mut file, 40, &(3 * cluster).to_be_bytes());
    put(&mut file, 48, &cluster.to_be_bytes());
    put(&mut file, 56, &1_u32.to_be_bytes());
    put(&mut file, 96, &4_u32.to_be_bytes());
    put(&mut file, 100, &112_u32.to_be_bytes());
    file
}

/// As much as one L2 table of the smallest clusters reaches.
pub(crate) const VIRTUAL_SIZE: u64 = 512 * 64;

pub(crate) fn put(file: &mut [u8], at: usize, bytes: &[u8]) {
    file[at..at + bytes.len()].copy_from_slice(bytes);
}

/// The virtual size of a file that is declared to be of this format.
pub(crate) fn judge(declared: DiskFormat, file: &[u8]) -> Result<u64, Refusal> {
    let mut inspector = Inspector::new(declared);
    inspector.take(file)?;
    inspector.end().map(|verdict| verdict.virtual_size)
}

/// The head of a VHD that grows.
pub(crate) fn vhd() -> Vec<u8> {
    let mut file = vec![0; 4096];
    put(&mut file, 0, b"conectix");
    // Its original size was another one.
    put(&mut file, 40, &1_u64.to_be_bytes());
    put(&mut file, 48, &VIRTUAL_SIZE.to_be_bytes());
    put(&mut file, 60, &3_u32.to_be_bytes());
    file
}

/// The head of a VDI that grows.
pub(crate) fn vdi() -> Vec<u8> {
    let mut file = vec![0; 4096];
    put(&mut file, 0, b"<<< Oracle VM VirtualBox Disk Image >>>\n");
    put(&mut file, 64, b"\x7f\x10\xda\xbe\x01\0\x01\0");
    put(&mut file, 76, &1_u32.to_le_bytes());
    put(&mut file, 368, &VIRTUAL_SIZE.to_le_bytes());
    // The disk's own ids.
    put(&mut file, 392, &[7; 32]);
    file
}

/// Where the metadata of the sample lies.
pub(crate) const VHDX_METADATA_AT: usize = 1 << 20;

/// A VHDX up to the size of its disk.
pub(crate) fn vhdx() -> Vec<u8> {
    let mut file = vec![0; VHDX_METADATA_AT + (128 << 10)];
    put(&mut file, 0, b"vhdxfile");
    let regions = 192 << 10;
    put(&mut file, regions, b"regi\0\0\0\0\x01");
    put(
        &mut file,
        regions + 16,
        b"\x06\xa2\x7c\x8b\x90\x47\x9a\x4b\xb8\xfe\x57\x5f\x05\x0f\x88\x6e",
    );
    put(&mut file, regions + 32, &(VHDX_METADATA_AT as u64).to_le_bytes());
    put(&mut file, VHDX_METADATA_AT, b"metadata\0\0\x02");
    let entry = VHDX_METADATA_AT + 32;
    put(
        &mut file,
        entry,
        b"\x24\x42\xa5\x2f\x1b\xcd\x76\x48\xb2\x11\x5d\xbe\xd8\x3b\xf4\xb8\0\0\x01\0\x08",
    );
    put(&mut file, VHDX_METADATA_AT + (64 << 10), &VIRTUAL_SIZE.to_le_bytes());
    file
}

/// A monolithicSparse VMDK up to the end of its descriptor.
pub(crate) fn vmdk() -> Vec<u8> {
    let mut file = vec![0; 512 + 20 * 512];
    put(&mut file, 0, b"KDMV\x01\0\0\0\x03");
    put(&mut file, 12, &(VIRTUAL_SIZE / 512).to_le_bytes());
    put(&mut file, 20, &[128]);
    put(&mut file, 28, &1_u64.to_le_bytes());
    put(&mut file, 36, &20_u64.to_le_bytes());
    let descriptor = "# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=ffffffff\ncreateType=\"monolithicSparse\"\n\n\
                      # Extent description\nRW 64 SPARSE \"disk.vmdk\"\n\nddb.adapterType = \"ide\"\n";
    put(&mut file, 512, descriptor.as_bytes());
    file
}
