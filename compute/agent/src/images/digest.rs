//! The hexadecimal digests that identify images. A digest's length determines its algorithm.

use sha2::digest::DynDigest;
use sha2::{Sha256, Sha512};

const SHA256_DIGITS: usize = 64;
const SHA512_DIGITS: usize = 128;

/// Whether a text is one.
pub(super) fn is_digest(text: &str) -> bool {
    matches!(text.len(), SHA256_DIGITS | SHA512_DIGITS) && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// What computes a digest like this one.
pub(super) fn hasher_of(digest: &str) -> Box<dyn DynDigest> {
    match digest.len() {
        SHA256_DIGITS => Box::new(Sha256::default()),
        _ => Box::new(Sha512::default()),
    }
}
