//! Space that is preallocated after the last record of the newest segment.
//!
//! ```text
//! | header | records, synced | zeros, allocated on the disk   |
//!                             ^ len                            ^ reserved: at least half a step ahead while there is room
//! ```
//! A sync that does not extend the file costs a sixth of one that does (measured on ext4). Also, if another program fills the
//! disk completely, tombstones still fit in this space. Without them nothing could be deleted.

use std::io;
use std::sync::Arc;

use super::direct::BLOCK_BYTES;
use super::disk::Disk;
use super::options::DeviceOptions;
use super::record::{file_name, segment_of};
use super::segment::SegmentFile;

/// Bytes read at once while looking for the last one that is not zero.
const READ_BYTES: u64 = 1 << 20;

/// The segment that takes records; all of it is synced.
pub(super) struct Active {
    pub(super) segment: u64,
    pub(super) file: Arc<SegmentFile>,
    /// Where the next record goes.
    pub(super) len: u32,
    /// Up to here the file has its place on the disk.
    pub(super) reserved: u32,
}

impl Active {
    pub(super) fn new(file: Arc<SegmentFile>, len: u32) -> Self {
        Self {
            segment: file.header.segment,
            file,
            len,
            reserved: len,
        }
    }

    /// Makes the file longer ahead of `bytes` more of records, a step at a time. Where that fails, writing will tell why.
    pub(super) fn reserve(&mut self, bytes: u32, options: &DeviceOptions) {
        let step = options.reserve_bytes.min(options.segment_bytes);
        let end = self.len + bytes;
        // The last half step is for the end of this segment and the beginning of the next.
        let most = options.segment_bytes.saturating_add(step / 2).max(end);
        if step == 0 || self.reserved >= end.saturating_add(step / 2).min(most) {
            return;
        }
        let ahead = end.saturating_add(step).min(most);
        // Not from the beginning: there are holes among the records, and they are to stay.
        let from = self.reserved.max(self.len);
        if self.file.file.reserve(from.into()..ahead.into()).is_ok() {
            self.reserved = ahead;
        }
    }
}

/// Gives back what the newest segment of a device that is not open has reserved and not used: on a disk without a free
/// byte its index could not even be opened. The zeros stay zeros, as a hole.
pub(super) fn give_back_reserve(disk: &dyn Disk) -> io::Result<()> {
    let newest = disk.list()?.iter().filter_map(|name| segment_of(name)).max();
    let Some(newest) = newest else { return Ok(()) };
    let file = disk.open(&file_name(newest))?;
    let len = file.len()?;
    let mut used = len;
    while used > 0 {
        let from = used.saturating_sub(READ_BYTES);
        let bytes = file.read_at(from, (used - from) as usize)?;
        if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
            used = from + last as u64 + 1;
            break;
        }
        used = from;
    }
    let unused = used.next_multiple_of(BLOCK_BYTES as u64)..len;
    if unused.is_empty() { Ok(()) } else { file.punch(unused) }
}
