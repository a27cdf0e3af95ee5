//! VDI, as defined in VirtualBox's `VDICore.h`.
//!
//! ```text
//!   0  text 64 | magic 4 | version 4 | header's length 4 | kind of disk 4 | flags 4 | comment 256
//! 340  offsets: block map 4, blocks 4 | geometry 16 | unused 4 | disk's size 8 | block's size 4 | extra 4
//! 384  blocks: all 4, written 4 | ids: disk 16, its last change 16, parent 16, the parent's last change 16
//! ```
//! All numbers are little-endian.

use crate::fields::Fields;
use crate::headed::Header;
use crate::reader::possible;
use crate::{DiskFormat, Refusal};

pub(crate) static HEADER: Header = Header {
    format: DiskFormat::Vdi,
    at: 64,
    mark: b"\x7f\x10\xda\xbe",
    rest_bytes: 456 - 68,
    virtual_size,
};

/// Kinds of disks: one that grows, and one of fixed size.
const WHOLE: [u32; 2] = [1, 2];
/// A disk whose changes can be undone, and any other difference.
const DIFFERENCES: [u32; 2] = [3, 4];

fn virtual_size(rest: &[u8]) -> Result<u64, Refusal> {
    let mut fields = Fields(rest);
    fields.skip(8);
    let kind = fields.le32();
    // Flags, comment, offsets, geometry, nothing.
    fields.skip(4 + 256 + 8 + 16 + 4);
    let size = fields.le64();
    // Sizes and numbers of blocks, and the disk's own ids.
    fields.skip(16 + 32);
    let parent: [u8; 32] = fields.next();
    if DIFFERENCES.contains(&kind) || parent != [0; 32] {
        return Err(Refusal::Difference(DiskFormat::Vdi));
    }
    if !WHOLE.contains(&kind) {
        return Err(Refusal::Damaged {
            format: DiskFormat::Vdi,
            why: "its image type is unknown",
        });
    }
    possible(DiskFormat::Vdi, Some(size))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{VIRTUAL_SIZE, judge, put, vdi};

    fn changed(at: usize, bytes: &[u8]) -> Result<u64, Refusal> {
        let mut file = vdi();
        put(&mut file, at, bytes);
        judge(DiskFormat::Vdi, &file)
    }

    #[test]
    fn a_disk_without_parent_has_the_size_that_it_says() {
        assert_eq!(changed(0, b""), Ok(VIRTUAL_SIZE));
        assert_eq!(changed(76, &[2]), Ok(VIRTUAL_SIZE));
        assert_eq!(
            changed(368, &[255, 255, 255, 255, 255, 255, 255, 127]),
            Ok(u64::MAX >> 1)
        );
        assert!(changed(375, &[128]).is_err(), "no disk is so large");
        assert!(changed(76, &[0]).is_err(), "there is no such kind");
        assert!(changed(79, &[1]).is_err(), "there is no such kind");
    }

    #[test]
    fn differences_are_refused() {
        // By their kind, and by the first and last byte about a parent.
        for (at, byte) in [(76, 3), (76, 4), (424, 1), (455, 1)] {
            assert_eq!(changed(at, &[byte]), Err(Refusal::Difference(DiskFormat::Vdi)), "{at}");
        }
    }
}
