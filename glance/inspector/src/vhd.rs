//! VHD, as defined in Microsoft's "Virtual Hard Disk Image Format Specification".
//!
//! ```text
//!  0  "conectix" 8 | features 4 | version 4 | data offset 8 | time 4 | creator: program 4, version 4, system 4
//! 40  original size 8 | current size 8 | geometry 4 | kind of disk 4 | checksum 4 | …
//! ```
//! All numbers are big-endian. This is the file's footer, and dynamic disks begin with a copy of it. A fixed-size disk does not:
//! it is a raw disk followed by a footer, and passes as raw.

use crate::fields::Fields;
use crate::headed::Header;
use crate::reader::possible;
use crate::{DiskFormat, Refusal};

pub(crate) static HEADER: Header = Header {
    format: DiskFormat::Vhd,
    at: 0,
    mark: b"conectix",
    rest_bytes: 512 - 8,
    virtual_size,
};

/// Kinds of disks.
const GROWING: u32 = 3;
const DIFFERENCE: u32 = 4;

fn virtual_size(rest: &[u8]) -> Result<u64, Refusal> {
    let mut fields = Fields(rest);
    // Up to the original size, and that as well: a disk may have been resized.
    fields.skip(32 + 8);
    let size = fields.be64();
    fields.skip(4);
    match fields.be32() {
        GROWING => possible(DiskFormat::Vhd, Some(size)),
        DIFFERENCE => Err(Refusal::Difference(DiskFormat::Vhd)),
        _ => Err(Refusal::Damaged {
            format: DiskFormat::Vhd,
            why: "its image type is unknown",
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{VIRTUAL_SIZE, judge, put, vhd};

    #[test]
    fn only_a_disk_that_grows_begins_with_the_mark() {
        assert_eq!(judge(DiskFormat::Vhd, &vhd()), Ok(VIRTUAL_SIZE));
        let of_kind = |kind: u32| {
            let mut file = vhd();
            put(&mut file, 60, &kind.to_be_bytes());
            judge(DiskFormat::Ami, &file)
        };
        assert_eq!(of_kind(4), Err(Refusal::Difference(DiskFormat::Vhd)));
        for kind in [0, 2, 5, u32::MAX] {
            let damaged = of_kind(kind).expect_err("it cannot be");
            assert!(damaged.to_string().contains("image type is unknown"), "{kind}");
        }
    }

    #[test]
    fn the_size_is_one_that_a_disk_can_have() {
        let sized = |size: u64| {
            let mut file = vhd();
            put(&mut file, 48, &size.to_be_bytes());
            judge(DiskFormat::Vhd, &file)
        };
        assert_eq!(sized(0), Ok(0));
        assert_eq!(sized(u64::MAX >> 1), Ok(u64::MAX >> 1));
        assert!(sized(1 << 63).is_err());
    }

    #[test]
    fn it_is_whole_when_its_footer_is() {
        for length in 8..512 {
            let cut = Refusal::CutOff {
                format: DiskFormat::Vhd,
                length,
            };
            assert_eq!(judge(DiskFormat::Vhd, &vhd()[..length as usize]), Err(cut));
        }
        assert!(judge(DiskFormat::Vhd, &vhd()[..512]).is_ok());
    }
}
