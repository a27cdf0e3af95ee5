//! Object bodies that are derived entirely from their size, so that a reader can verify (INT-1) and identify them.

use std::collections::BTreeSet;

use crate::rng::{SimRng, mix};

/// Hands out sizes, each once.
#[derive(Default)]
pub(crate) struct Sizes(BTreeSet<u64>);

impl Sizes {
    pub(crate) fn draw(&mut self, rng: &SimRng) -> u64 {
        loop {
            let size = match rng.below(10) {
                // Inline, one chunk, several chunks.
                0..4 => rng.within(1..4_000),
                4..8 => rng.within(4_200..16_000),
                _ => rng.within(16_400..60_000),
            };
            if self.0.insert(size) {
                return size;
            }
        }
    }

    pub(crate) fn take(&mut self, size: u64) -> bool {
        self.0.insert(size)
    }
}

/// The bytes of the body with this size.
pub(crate) fn bytes_of(size: u64) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(size as usize + 8);
    let mut word = 0;
    while bytes.len() < size as usize {
        bytes.extend_from_slice(&mix(size << 32 | word).to_le_bytes());
        word += 1;
    }
    bytes.truncate(size as usize);
    bytes
}
