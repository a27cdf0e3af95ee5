//! SHA-512 of one long stream, faster than the libraries on processors with AVX-512VL.
//!
//! An image's digest is computed sequentially on one core, and is the slowest part of its upload. `sha2` handles other
//! processors, and the last blocks of each piece. `cargo run --release -p sha512 --example beside_sha2` measures both.
//!
//! Knows: SHA-512. Must not know: where bytes come from, and what the digest is for.

mod kernel;

use crate::kernel::{Block, State, compress};

/// The state before the first block (FIPS 180-4, 5.3.5).
const FIRST: State = [
    0x6a09_e667_f3bc_c908,
    0xbb67_ae85_84ca_a73b,
    0x3c6e_f372_fe94_f82b,
    0xa54f_f53a_5f1d_36f1,
    0x510e_527f_ade6_82d1,
    0x9b05_688c_2b3e_6c1f,
    0x1f83_d9ab_fb41_bd6b,
    0x5be0_cd19_137e_2179,
];
const BLOCK_BYTES: usize = size_of::<Block>();

/// The digest of a stream that is still coming in.
#[derive(Clone, Debug)]
pub struct Sha512 {
    state: State,
    /// Holds the bytes behind the last whole block.
    begun: Block,
    bytes: u128,
}

impl Default for Sha512 {
    fn default() -> Self {
        Self {
            state: FIRST,
            begun: [0; BLOCK_BYTES],
            bytes: 0,
        }
    }
}

impl Sha512 {
    /// Takes the next bytes.
    pub fn update(&mut self, mut bytes: &[u8]) {
        let begun = self.begun_bytes();
        self.bytes += bytes.len() as u128;
        if begun > 0 {
            let few;
            (few, bytes) = bytes.split_at(bytes.len().min(BLOCK_BYTES - begun));
            self.begun[begun..begun + few.len()].copy_from_slice(few);
            if begun + few.len() == BLOCK_BYTES {
                compress(&mut self.state, &[self.begun]);
            }
        }
        let (blocks, rest) = bytes.as_chunks();
        compress(&mut self.state, blocks);
        self.begun[..rest.len()].copy_from_slice(rest);
    }

    /// The digest of all that was taken.
    #[must_use]
    pub fn finish(mut self) -> [u8; 64] {
        let bits = (self.bytes * 8).to_be_bytes();
        self.update(&[0x80]);
        let zeros = (2 * BLOCK_BYTES - bits.len() - self.begun_bytes()) % BLOCK_BYTES;
        self.update(&[0; BLOCK_BYTES][..zeros]);
        self.update(&bits);
        let words = self.state.map(u64::to_be_bytes);
        std::array::from_fn(|at| words.as_flattened()[at])
    }

    fn begun_bytes(&self) -> usize {
        (self.bytes % BLOCK_BYTES as u128) as usize
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use sha2::Digest;

    use super::*;

    fn digest(pieces: &[Vec<u8>]) -> [u8; 64] {
        let mut sha = Sha512::default();
        pieces.iter().for_each(|piece| sha.update(piece));
        sha.finish()
    }

    fn expected(bytes: &[u8]) -> [u8; 64] {
        sha2::Sha512::digest(bytes).into()
    }

    /// The padding differs with each length of the last block, and the kernel's work with each number of blocks.
    #[test]
    fn every_short_length_has_its_digest() {
        let bytes: Vec<u8> = (0..14 * BLOCK_BYTES).map(|at| (at % 251) as u8).collect();
        for len in 0..bytes.len() {
            let bytes = &bytes[..len];
            assert_eq!(digest(&[bytes.to_vec()]), expected(bytes), "{len} bytes");
        }
    }

    proptest! {
        #[test]
        fn pieces_of_any_lengths_have_the_digest_of_the_whole(
            pieces in prop::collection::vec(prop_oneof![0..200_usize, 0..6000_usize].prop_flat_map(
                |len| prop::collection::vec(any::<u8>(), len)
            ), 0..6)
        ) {
            prop_assert_eq!(digest(&pieces), expected(&pieces.concat()));
        }
    }
}
