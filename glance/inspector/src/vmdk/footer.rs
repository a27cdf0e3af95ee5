//! The footer of a VMDK that was written as a stream: a second header, which has the directory's offset.
//!
//! ```text
//! marker: sectors 8 | size 4 = 0 | kind 4 = 3 | zeros     footer: a header     end of stream: zeros
//! ```

use super::{AT_THE_END, Header, MARK, SECTOR_BYTES, damaged};
use crate::fields::Fields;
use crate::reader::{End, TAIL_BYTES};
use crate::{DiskFormat, Refusal};

const SECTOR: usize = SECTOR_BYTES as usize;
const FOOTER: u32 = 3;

/// Refuses a footer that says something else than the header, because it counts for some programs.
pub(super) fn check(header: &Header, end: End<'_>) -> Result<(), Refusal> {
    if end.tail.len() < TAIL_BYTES {
        return Err(end.too_early(DiskFormat::Vmdk));
    }
    let (marker, rest) = end.tail.split_at(SECTOR);
    let (footer, end_of_stream) = rest.split_at(SECTOR);
    let mut fields = Fields(marker);
    fields.skip(8);
    let is_marker = fields.le32() == 0 && fields.le32() == FOOTER && is_zero(fields.0);
    let Some(footer) = footer
        .strip_prefix(MARK)
        .filter(|_| is_marker && is_zero(end_of_stream))
    else {
        return Err(end.too_early(DiskFormat::Vmdk));
    };
    let footer = Header::read(footer);
    let same = Header {
        directory: footer.directory,
        ..*header
    };
    if footer != same || footer.directory == AT_THE_END {
        return Err(damaged("its header and its footer contradict each other"));
    }
    Ok(())
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}
