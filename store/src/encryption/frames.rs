//! Authenticated encryption of one object or part, in the frames of [`metadata::encryption`]. Format version 1:
//!
//! ```text
//! key   = BLAKE3 keyed with the data key, of "frames 1" | part number (2 bytes) | salt (16)      zeros if it is no part
//! nonce = frame number (8 bytes) | 00 00 00 | 01 for the last frame, else 00                     numbers are big endian
//! frame = AES-256-GCM
//! ```
//! So a frame does not decrypt at another position or in another part, and data that was cut has no last frame.

use std::ops::Range;

use aws_lc_rs::aead::{Aad, LessSafeKey, Nonce};
use blobs::PayloadBuffer;
use bytes::{Buf, Bytes};
use metadata::encryption::{FRAME_BYTES, PLAIN_FRAME_BYTES, Salt, TAG_BYTES, stored_bytes};

use super::SecretKey;
use crate::error::StoreError;

/// A download decrypts so many frames at a time, which are then sent from the processor's cache.
const FRAMES_AT_ONCE: usize = 4;

/// The key of one object that was put whole, or of one upload of a part.
pub(crate) struct FrameKey(LessSafeKey);

fn nonce(frame: u64, is_last: bool) -> Nonce {
    let mut bytes = [0; 12];
    bytes[..8].copy_from_slice(&frame.to_be_bytes());
    bytes[11] = is_last.into();
    Nonce::assume_unique_for_key(bytes)
}

impl FrameKey {
    pub(crate) fn of_object(data_key: &SecretKey) -> Self {
        Self::of_part(data_key, 0, Salt::default())
    }

    pub(crate) fn of_part(data_key: &SecretKey, number: u16, salt: Salt) -> Self {
        Self(
            data_key
                .derive(&[b"frames 1".as_slice(), &number.to_be_bytes(), &salt].concat())
                .cipher(),
        )
    }

    /// Encrypts a chunk that is stored at `offset` into new memory, because the digests still read the plain bytes.
    pub(crate) fn encrypt(&self, offset: u64, mut plain: Bytes, is_last_chunk: bool) -> Bytes {
        let length = u32::try_from(stored_bytes(plain.len() as u64)).expect("a chunk is at most a blob's limit");
        let (mut stored, mut frame) = (PayloadBuffer::new(length), offset / FRAME_BYTES as u64);
        while !plain.is_empty() {
            let text = stored.append(&plain.split_to(plain.len().min(PLAIN_FRAME_BYTES)));
            let nonce = nonce(frame, is_last_chunk && plain.is_empty());
            let tag = self.0.seal_in_place_separate_tag(nonce, Aad::empty(), text);
            stored.append(tag.expect("a frame always encrypts").as_ref());
            frame += 1;
        }
        stored.take()
    }
}

/// Turns the stored bytes of [`Self::stored_range`] into a range of plain bytes.
pub(crate) struct Decryptor {
    key: FrameKey,
    stored_size: u64,
    /// The plain bytes that are still wanted.
    range: Range<u64>,
    /// The beginning of a frame that arrives in several pieces.
    partial: Vec<u8>,
}

impl Decryptor {
    pub(crate) fn new(key: FrameKey, plain_size: u64, range: Range<u64>) -> Self {
        Self {
            key,
            stored_size: stored_bytes(plain_size),
            range,
            partial: Vec::new(),
        }
    }

    /// The whole frames that hold the wanted bytes.
    pub(crate) fn stored_range(&self) -> Range<u64> {
        let (plain, stored) = (PLAIN_FRAME_BYTES as u64, FRAME_BYTES as u64);
        self.range.start / plain * stored..self.stored_size.min(self.range.end.div_ceil(plain) * stored)
    }

    pub(crate) fn is_done(&self) -> bool {
        self.range.is_empty()
    }

    /// Takes bytes from the front of `stored`, and returns the plain bytes of the frames that they complete.
    pub(crate) fn decrypt(&mut self, stored: &mut Bytes) -> Result<Bytes, StoreError> {
        let start = self.range.start;
        let mut plain = Vec::with_capacity((self.partial.len() + stored.len()).min(FRAMES_AT_ONCE * FRAME_BYTES));
        while !self.is_done() && !stored.is_empty() && plain.len() < FRAMES_AT_ONCE * PLAIN_FRAME_BYTES {
            let offset = self.stored_range().start;
            let length = self.stored_size.saturating_sub(offset).min(FRAME_BYTES as u64) as usize;
            let taken = stored.len().min(length - self.partial.len());
            let mut frame = &stored[..taken];
            if taken < length {
                self.partial.extend_from_slice(frame);
                frame = &self.partial;
            }
            if frame.len() == length {
                let (number, at) = (offset / FRAME_BYTES as u64, plain.len());
                let nonce = nonce(number, offset + length as u64 == self.stored_size);
                plain.extend_from_slice(frame);
                self.key
                    .0
                    .open_in_place(nonce, Aad::empty(), &mut plain[at..])
                    .map_err(|_| not_authentic())?;
                plain.truncate(plain.len() - TAG_BYTES);
                self.range.start = self.range.end.min((number + 1) * PLAIN_FRAME_BYTES as u64);
                self.partial.clear();
            }
            stored.advance(taken);
        }
        let skipped = ((start % PLAIN_FRAME_BYTES as u64) as usize).min(plain.len());
        plain.truncate(skipped + (self.range.start - start) as usize);
        Ok(Bytes::from(plain).slice(skipped..))
    }
}

pub(crate) fn not_authentic() -> StoreError {
    tracing::error!("encrypted data does not match its authentication tag: it was changed or cut outside Halo");
    StoreError::Lost
}
