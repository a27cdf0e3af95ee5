//! A part holds up to 1,024 blocks, as runs that follow each other. Numbers are big endian.
//!
//! ```text
//! run: first block: u64 | blocks: u16 | 0 for zeros, or 1 and the data
//! ```

use bytes::{Buf, BufMut, Bytes};

/// The unit of all offsets and lengths.
pub const BLOCK_BYTES: u64 = 4096;
/// The most blocks in one part.
pub const PART_BLOCKS_MAX: usize = 1024;
const BLOCK: usize = BLOCK_BYTES as usize;
const RUN_HEADER_BYTES: usize = 11;
static ZEROS: [u8; BLOCK] = [0; BLOCK];

/// Consecutive blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// In bytes.
    pub offset: u64,
    /// In bytes.
    pub length: u64,
    /// `None` for zeros.
    pub data: Option<Bytes>,
}

/// `data` has a block for each of the ascending `numbers`.
pub(crate) fn encode(numbers: &[u64], data: &[u8]) -> Vec<u8> {
    let contents = data.chunks(BLOCK).map(|block| (*block != ZEROS).then_some(block));
    let blocks = Vec::from_iter(numbers.iter().copied().zip(contents));
    let mut part = Vec::with_capacity(data.len() + numbers.len() * RUN_HEADER_BYTES);
    for run in blocks.chunk_by(|a, b| a.0 + 1 == b.0 && a.1.is_some() == b.1.is_some()) {
        part.put_u64(run[0].0);
        part.put_u16(run.len() as u16);
        part.put_u8(run[0].1.is_some().into());
        for (_, block) in run {
            part.extend_from_slice(block.unwrap_or_default());
        }
    }
    part
}

/// `None` if the part is malformed, or reaches past `size` bytes.
pub(crate) fn decode(mut part: Bytes, size: u64) -> Option<Vec<Run>> {
    let (mut runs, mut room) = (Vec::new(), PART_BLOCKS_MAX);
    while !part.is_empty() {
        let offset = part.try_get_u64().ok()?.checked_mul(BLOCK_BYTES)?;
        let blocks = usize::from(part.try_get_u16().ok().filter(|blocks| *blocks > 0)?);
        room = room.checked_sub(blocks)?;
        let data = match part.try_get_u8().ok()? {
            0 => None,
            1 if part.len() >= blocks * BLOCK => Some(part.split_to(blocks * BLOCK)),
            _ => return None,
        };
        let length = blocks as u64 * BLOCK_BYTES;
        size.checked_sub(offset)?.checked_sub(length)?;
        runs.push(Run { offset, length, data });
    }
    Some(runs)
}
