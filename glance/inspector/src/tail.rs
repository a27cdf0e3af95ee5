//! Keeps the last bytes of a stream, which a reader may need once the stream has ended.

use crate::reader::TAIL_BYTES;

/// Keeps at least the last [`TAIL_BYTES`], and at most twice as many, so that small pieces cost little.
#[derive(Debug, Default)]
pub(crate) struct Tail(Vec<u8>);

impl Tail {
    pub(crate) fn see(&mut self, bytes: &[u8]) {
        let last = last(bytes);
        if self.0.len() + last.len() > 2 * TAIL_BYTES {
            self.0.drain(..self.0.len() - TAIL_BYTES);
        }
        self.0.extend_from_slice(last);
    }

    /// The last bytes.
    pub(crate) fn bytes(&self) -> &[u8] {
        last(&self.0)
    }

    /// How many are kept.
    #[cfg(test)]
    pub(crate) fn kept(&self) -> usize {
        self.0.capacity()
    }
}

fn last(bytes: &[u8]) -> &[u8] {
    &bytes[bytes.len().saturating_sub(TAIL_BYTES)..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_bytes_are_there_whatever_the_pieces() {
        let stream: Vec<u8> = (0..10_000_u32).map(|at| (at % 251) as u8).collect();
        for length in [0, 1, 1535, 1536, 1537, 3072, 3073, 10_000] {
            for piece in [1, 7, 1536, 1537, 4000, 10_000] {
                let mut tail = Tail::default();
                stream[..length].chunks(piece).for_each(|piece| tail.see(piece));
                assert_eq!(tail.bytes(), last(&stream[..length]), "{length} in pieces of {piece}");
            }
        }
    }
}
