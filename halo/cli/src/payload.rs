//! The body of a PUT: one block of random bytes, repeated up to the required size and never copied.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use clock::Rng;
use hyper::body::{Body, Frame, SizeHint};
use md5::{Digest, Md5};

/// The block that is repeated. Its length is odd, so that no two chunks or fragments of a body are the same: the parity of equal
/// fragments is zeros, which are not written.
const BLOCK_BYTES: usize = 1024 * 1024 + 1;

/// A body of known length.
#[derive(Clone, Debug)]
pub struct Payload {
    block: Bytes,
    left: u64,
    /// The value of `Content-MD5`.
    pub(crate) md5: Option<String>,
}

impl Payload {
    /// A body without bytes.
    #[must_use]
    pub fn empty() -> Self {
        Self {
            block: Bytes::new(),
            left: 0,
            md5: None,
        }
    }

    /// A given body.
    #[must_use]
    pub fn of(bytes: Bytes) -> Self {
        Self {
            left: bytes.len() as u64,
            block: bytes,
            md5: None,
        }
    }

    /// A given body that the server verifies.
    #[must_use]
    pub fn checked(bytes: Bytes) -> Self {
        Self {
            md5: Some(BASE64_STANDARD.encode(Md5::digest(&bytes))),
            ..Self::of(bytes)
        }
    }

    /// A random body of `size` bytes; clones share the block.
    #[must_use]
    pub fn random(size: u64, rng: &dyn Rng) -> Self {
        let block = usize::try_from(size).unwrap_or(usize::MAX).min(BLOCK_BYTES);
        let mut bytes = vec![0; block];
        rng.fill(&mut bytes);
        Self {
            block: Bytes::from(bytes),
            left: size,
            md5: None,
        }
    }

    /// Its length in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.left
    }
}

impl Body for Payload {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.left == 0 {
            return Poll::Ready(None);
        }
        let take = usize::try_from(self.left).unwrap_or(usize::MAX).min(self.block.len());
        self.left -= take as u64;
        Poll::Ready(Some(Ok(Frame::data(self.block.slice(..take)))))
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use clock::SeededRng;
    use http_body_util::BodyExt;

    #[tokio::test]
    async fn a_body_longer_than_its_block_has_its_exact_length() {
        let size = 2 * BLOCK_BYTES as u64 + 17;
        let payload = Payload::random(size, &SeededRng::new(1));
        assert_eq!(payload.size_hint().exact(), Some(size));
        let sent = payload.collect().await.expect("infallible").to_bytes();
        assert_eq!(sent.len() as u64, size);
    }

    #[tokio::test]
    async fn no_two_fragments_of_a_long_body_are_the_same() {
        let payload = Payload::random(16 << 20, &SeededRng::new(1));
        let sent = payload.collect().await.expect("infallible").to_bytes();
        let fragments: BTreeSet<&[u8]> = sent.chunks(256 << 10).collect();
        assert_eq!(fragments.len(), 64);
    }
}
