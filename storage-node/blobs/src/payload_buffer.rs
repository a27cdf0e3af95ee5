//! A buffer for a payload that is being received from a client or another process.
//!
//! A long payload is aligned in memory so that a device can write it without another copy.
//!
//! ```text
//! memory    | room for the CRCs | payload ...        |                    |
//!           ^ a block's boundary                     ^ the next           ^ ...
//! ```
//! If the device also starts the CRCs at a block boundary, every disk block of the payload is block-aligned in memory.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ids::BlobId;

use crate::blob::{CACHED_BYTES, FrameHasher, Pieces, frames_of};

/// The block of a write past the page cache. A disk with larger ones refuses that, and is written through the cache.
pub const ALIGNMENT_BYTES: usize = 4096;

/// Shorter payloads are not aligned: the padding that a device puts before an aligned one would be too large a share.
pub const ALIGNED_BYTES_MIN: u32 = 512 * 1024;

/// Memory of one payload.
#[derive(Debug)]
pub struct PayloadBuffer {
    /// What has come and was not taken.
    memory: BytesMut,
    /// The most that `memory` may hold.
    bytes_max: usize,
}

impl PayloadBuffer {
    /// For a payload of `len` bytes; the caller bounds them.
    #[must_use]
    pub fn new(len: u32) -> Self {
        let bytes_max = len as usize;
        if len < ALIGNED_BYTES_MIN {
            let memory = BytesMut::with_capacity(bytes_max);
            return Self { memory, bytes_max };
        }
        let table = size_of::<u32>() * frames_of(len);
        let mut memory = BytesMut::with_capacity(ALIGNMENT_BYTES + table + bytes_max);
        let address = memory.as_ptr().addr();
        let start = address.next_multiple_of(ALIGNMENT_BYTES) - address + table;
        memory.resize(start, 0);
        memory.advance(start);
        Self { memory, bytes_max }
    }

    /// How many more bytes fit.
    #[must_use]
    pub fn missing(&self) -> usize {
        self.bytes_max - self.memory.len()
    }

    /// Takes as much from the front of `bytes` as fits.
    pub fn fill_from(&mut self, bytes: &mut Bytes) {
        let fitting = bytes.split_to(bytes.len().min(self.missing()));
        self.memory.extend_from_slice(&fitting);
    }

    /// Adds as much of `bytes` as fits, and returns it to be changed in place.
    pub fn append(&mut self, bytes: &[u8]) -> &mut [u8] {
        let start = self.memory.len();
        self.memory.extend_from_slice(&bytes[..bytes.len().min(self.missing())]);
        &mut self.memory[start..]
    }

    /// What has come since the last call.
    pub fn take(&mut self) -> Bytes {
        self.bytes_max -= self.memory.len();
        self.memory.split().freeze()
    }
}

/// A blob's payload that comes from another process. Its CRCs are taken while its bytes are in the processor's cache.
#[derive(Debug)]
pub struct ArrivingPayload {
    id: BlobId,
    buffer: PayloadBuffer,
    crcs: FrameHasher,
    /// Bytes that `crcs` has seen.
    seen: usize,
}

impl ArrivingPayload {
    /// Of blob `id`, of which `len` bytes will come; the caller bounds them.
    #[must_use]
    pub fn new(id: BlobId, len: u32) -> Self {
        Self {
            id,
            buffer: PayloadBuffer::new(len),
            crcs: FrameHasher::new(id),
            seen: 0,
        }
    }

    /// Where the next bytes go; `None` when all have come.
    pub fn room(&mut self) -> Option<impl BufMut + '_> {
        self.take_crcs();
        let room = self.buffer.missing().min(CACHED_BYTES);
        (room > 0).then(|| (&mut self.buffer.memory).limit(room))
    }

    /// All that came.
    #[must_use]
    pub fn finish(mut self) -> Pieces {
        self.take_crcs();
        Pieces::from(self.buffer.take()).with_crcs(self.id, self.crcs.finish())
    }

    /// INT-1: of the memory that reaches the disk.
    fn take_crcs(&mut self) {
        self.crcs.update(&self.buffer.memory[self.seen..]);
        self.seen = self.buffer.memory.len();
    }
}

#[cfg(test)]
mod tests {
    use ids::ClusterId;

    use super::*;
    use crate::conformance::sample_blob;
    use crate::{BLOB_BYTES_MAX, Blob, BlobFault, FRAME_BYTES};

    const LONG: usize = ALIGNED_BYTES_MIN as usize;

    fn sent(len: usize) -> Blob {
        sample_blob(ClusterId(1), 2, 3, len, 4)
    }

    /// The blob, with `bytes` in place of its payload.
    fn arrived(blob: &Blob, bytes: &[u8]) -> Blob {
        let mut payload = ArrivingPayload::new(blob.key.id, bytes.len() as u32);
        for piece in bytes.chunks(100_003) {
            payload.room().unwrap().put_slice(piece);
        }
        assert!(payload.room().is_none());
        Blob {
            payload: payload.finish(),
            ..blob.clone()
        }
    }

    #[test]
    fn a_long_payload_lies_in_one_piece_behind_room_for_its_crcs() {
        for len in [LONG, LONG + 1, BLOB_BYTES_MAX] {
            let sent = sent(len);
            let blob = arrived(&sent, &sent.payload.to_bytes());
            assert_eq!(blob.check(), Ok(()));
            let pieces: Vec<_> = blob.payload.iter().collect();
            assert!(pieces == [&sent.payload.to_bytes()]);
            assert_eq!(pieces[0].as_ptr().addr() % ALIGNMENT_BYTES, 4 * sent.frame_crcs.len());
        }
    }

    #[test]
    fn int_1_what_arrives_otherwise_than_it_was_sent_fails_the_check() {
        for len in [LONG - 1, LONG + 1] {
            let sent = sent(len);
            let bytes = sent.payload.to_bytes();
            assert_eq!(arrived(&sent, &bytes).check(), Ok(()));
            for at in [0, FRAME_BYTES, len - 1] {
                let mut changed = bytes.to_vec();
                changed[at] ^= 1;
                let frame = at / FRAME_BYTES;
                assert_eq!(arrived(&sent, &changed).check(), Err(BlobFault::Frame { frame }));
            }
            assert_eq!(arrived(&sent, &bytes[1..]).check(), Err(BlobFault::Length));
            assert_eq!(arrived(&sent, &bytes.repeat(2)).check(), Err(BlobFault::Length));
        }
    }

    #[test]
    fn int_1_crcs_taken_on_arrival_hold_for_no_other_blob_and_no_longer_payload() {
        let sent = sent(LONG);
        let mut renamed = arrived(&sent, &sent.payload.to_bytes());
        renamed.key.id.chunk += 1;
        assert_eq!(renamed.check(), Err(BlobFault::Frame { frame: 0 }));

        let mut longer = arrived(&sent, &sent.payload.to_bytes());
        longer.payload.push(Bytes::from_static(b"x"));
        longer.header.len += 1;
        longer.frame_crcs.push(0);
        let frame = sent.frame_crcs.len();
        assert_eq!(longer.check(), Err(BlobFault::Frame { frame }));
    }
}
