//! Sparse storage of zeros: an all-zero payload is not written, and its blocks become a hole in the segment file.
//!
//! ```text
//! | record before | head, CRC table | zeros ............................ | record after  |
//!     written          written        written | hole: whole blocks | written
//! ```
//! A hole reads as zeros, so the record's format, its checksums and its readers are unaffected. The record's head is never in a
//! hole and shows whether the record was written. Nothing is durable before the following sync (DUR-4).
//!
//! The last byte of a payload is always written, so the file is as long as its records even if no space was reserved.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::direct::{BLOCK_BYTES, part};
use super::disk::DiskFile;
use super::record::payload_offset;

/// Shorter payloads are written: for them a hole costs the file system more than it saves.
const ZEROS_BYTES_MIN: u32 = 64 * 1024;

/// The blocks that a payload of `len` bytes needs no place for, whose record is at `offset`: none unless it is long and
/// nothing but zeros.
pub(super) fn hole_of<'a>(offset: u32, len: u32, mut payload: impl Iterator<Item = &'a Bytes>) -> Range<u32> {
    if len < ZEROS_BYTES_MIN || !payload.all(|piece| is_zeros(piece)) {
        return 0..0;
    }
    let block = BLOCK_BYTES as u32;
    let start = offset + payload_offset(len);
    start.next_multiple_of(block)..(start + len - 1) / block * block
}

/// Whether all bytes are zeros. Ordinary data is told by its first bytes, and the rest is compared as fast as memory is read.
fn is_zeros(bytes: &[u8]) -> bool {
    bytes
        .split_last()
        .is_none_or(|(_, but_last)| bytes[0] == 0 && but_last == &bytes[1..])
}

/// Writes `slices` one after the other from `offset` on, without the blocks in `holes`, which are zeros and ascend. Answers
/// how many bytes take no place on the disk. Where the file system makes no holes the zeros are written too.
pub(super) fn write_around(
    file: &dyn DiskFile,
    offset: u32,
    slices: &[&[u8]],
    holes: &[Range<u32>],
    makes_no_holes: &AtomicBool,
) -> io::Result<u64> {
    if holes.is_empty() {
        return file.write_at(offset.into(), slices).map(|()| 0);
    }
    let write = |bytes: Range<u32>| {
        let inside = (bytes.start - offset) as usize..(bytes.end - offset) as usize;
        match inside.is_empty() {
            true => Ok(()),
            false => file.write_at(bytes.start.into(), &part(slices, inside)),
        }
    };
    let len: usize = slices.iter().map(|slice| slice.len()).sum();
    let starts = std::iter::once(offset).chain(holes.iter().map(|hole| hole.end));
    let ends = holes.iter().map(|hole| hole.start).chain([offset + len as u32]);
    starts.zip(ends).try_for_each(|(start, end)| write(start..end))?;
    let mut spared = 0;
    for hole in holes {
        // These blocks may have their place already, because it was reserved.
        match file.punch(hole.start.into()..hole.end.into()) {
            Ok(()) => spared += u64::from(hole.end - hole.start),
            Err(error) => {
                if error.kind() == io::ErrorKind::Unsupported {
                    makes_no_holes.store(true, Ordering::Relaxed);
                }
                write(hole.clone())?;
            }
        }
    }
    Ok(spared)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::blob_disk_bytes;
    use crate::{Disk, MemoryDisk};

    fn hole(offset: u32, pieces: &[Vec<u8>]) -> Range<u32> {
        let pieces: Vec<Bytes> = pieces.iter().cloned().map(Bytes::from).collect();
        let len = pieces.iter().map(Bytes::len).sum::<usize>() as u32;
        hole_of(offset, len, pieces.iter())
    }

    #[test]
    fn only_long_payloads_of_zeros_are_holes_and_one_other_byte_anywhere_is_data() {
        assert!(!hole(8192, &[vec![0; 70_000]]).is_empty());
        assert!(!hole(8192, &[vec![0; 1], vec![0; 69_999]]).is_empty());
        assert!(hole(8192, &[vec![0; ZEROS_BYTES_MIN as usize - 1]]).is_empty());
        assert!(hole(8192, &[]).is_empty());
        for at in [0, 1, 4095, 40_000, 69_998, 69_999] {
            let mut payload = vec![0; 70_000];
            payload[at] = 1;
            let (first, second) = payload.split_at(at);
            assert!(hole(8192, &[first.to_vec(), second.to_vec()]).is_empty(), "{at}");
            assert!(hole(8192, &[payload]).is_empty(), "{at}");
        }
        assert!(
            hole(8192, &[vec![7; 70_000]]).is_empty(),
            "equal bytes that are no zeros"
        );
    }

    #[test]
    fn a_hole_is_whole_blocks_inside_of_the_payload_and_spares_its_last_byte() {
        for offset in (8192..8192 + 2 * BLOCK_BYTES as u32).step_by(128) {
            for len in (ZEROS_BYTES_MIN..).step_by(61).take(300) {
                let hole = hole(offset, &[vec![0; len as usize]]);
                let (start, end) = (offset + payload_offset(len), offset + payload_offset(len) + len);
                assert!(hole.start.is_multiple_of(BLOCK_BYTES as u32) && hole.end.is_multiple_of(BLOCK_BYTES as u32));
                assert!(start <= hole.start && hole.end < end, "{offset} {len}");
                assert!(hole.start - start < BLOCK_BYTES as u32 && end - hole.end <= BLOCK_BYTES as u32);
                assert!(end <= offset + blob_disk_bytes(len));
            }
        }
    }

    #[test]
    fn what_is_written_around_a_hole_reads_as_if_all_had_been_written() {
        let slices: [&[u8]; 4] = [&[1; 5000], &[0; 90_000], &[2; 3000], &[0; 70_000]];
        let holes = [8192..90_112, 98_304..163_840];
        for (refused, spared) in [(false, 147_456), (true, 0)] {
            let disk = MemoryDisk::default();
            if refused {
                disk.refuse_holes();
            }
            let file = disk.create("file").unwrap();
            let none = AtomicBool::new(false);
            assert_eq!(write_around(&*file, 100, &slices, &holes, &none).unwrap(), spared);
            assert_eq!(none.load(Ordering::Relaxed), refused);
            assert_eq!(disk.bytes("file").unwrap()[100..], slices.concat());
            assert_eq!(file.allocated().unwrap(), 168_100 - spared);
        }
    }
}
