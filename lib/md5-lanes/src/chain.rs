//! The running MD5 state of one byte stream.

use md5::block_api::compress;

use crate::kernel::{Block, State};

const BLOCK_BYTES: usize = size_of::<Block>();

/// What MD5 begins with (RFC 1321, 3.3).
const BEGINNING: State = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476];

/// The chain of a stream's blocks.
pub(crate) struct Chain {
    pub(crate) state: State,
    /// Bytes taken, those of the last block included.
    len: u64,
    /// The block that is not whole yet.
    last: Block,
}

impl Chain {
    pub(crate) fn new() -> Self {
        Self {
            state: BEGINNING,
            len: 0,
            last: [0; BLOCK_BYTES],
        }
    }

    /// How many bytes of the last block are there.
    pub(crate) fn begun(&self) -> usize {
        (self.len % BLOCK_BYTES as u64) as usize
    }

    /// Notes that `count` blocks went into the state.
    pub(crate) fn count(&mut self, count: usize) {
        self.len += (count * BLOCK_BYTES) as u64;
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        let missing = (BLOCK_BYTES - self.begun()) % BLOCK_BYTES;
        let (first, bytes) = bytes.split_at(missing.min(bytes.len()));
        self.fill(first);
        let (blocks, rest) = bytes.as_chunks();
        compress(&mut self.state, blocks);
        self.count(blocks.len());
        self.fill(rest);
    }

    /// Takes bytes that fit into the last block.
    fn fill(&mut self, bytes: &[u8]) {
        let begun = self.begun();
        self.last[begun..begun + bytes.len()].copy_from_slice(bytes);
        self.len += bytes.len() as u64;
        if begun + bytes.len() == BLOCK_BYTES {
            compress(&mut self.state, &[self.last]);
        }
    }

    pub(crate) fn finish(mut self) -> [u8; 16] {
        let bits = self.len.wrapping_mul(8);
        // The end is marked by one bit, then zeros until only the length is missing (RFC 1321, 3.1).
        let zeros = (2 * BLOCK_BYTES - 1 - size_of::<u64>() - self.begun()) % BLOCK_BYTES;
        self.update(&[0x80]);
        self.update(&[0; BLOCK_BYTES][..zeros]);
        self.update(&bits.to_le_bytes());
        let mut digest = [0; 16];
        for (bytes, word) in digest.as_chunks_mut().0.iter_mut().zip(self.state) {
            *bytes = word.to_le_bytes();
        }
        digest
    }
}

#[cfg(test)]
mod tests {
    use md5::{Digest, Md5};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn every_length_of_the_last_block_has_its_digest() {
        let bytes: Vec<u8> = (0..=255).collect();
        for len in 0..=bytes.len() {
            let mut chain = Chain::new();
            chain.update(&bytes[..len]);
            assert_eq!(chain.finish(), <[u8; 16]>::from(Md5::digest(&bytes[..len])), "{len}");
        }
    }

    proptest! {
        #[test]
        fn a_stream_in_pieces_has_the_digest_of_the_whole(pieces: Vec<Vec<u8>>) {
            let mut chain = Chain::new();
            pieces.iter().for_each(|piece| chain.update(piece));
            prop_assert_eq!(chain.finish(), <[u8; 16]>::from(Md5::digest(pieces.concat())));
        }
    }
}
