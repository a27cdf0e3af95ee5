//! Keys of 256 bits, and how one wraps another.
//!
//! ```text
//! wrapped key = 01 | salt (24 bytes) | AES-256-GCM of the key (32) | tag (16)
//! AES key     = BLAKE3 keyed with the wrapping key, of 01 | salt; the nonce is zero, the associated data is the context
//! ```
//! Each salt gives its own AES key, so there is no limit on how many keys one key may wrap.

use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use bytes::Bytes;
use clock::Rng;
use zeroize::Zeroizing;

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 25;
const KEY_BYTES: usize = 32;

/// A key. It is never printed, and is erased when it is dropped.
#[derive(Clone)]
pub struct SecretKey(Zeroizing<[u8; KEY_BYTES]>);

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey")
    }
}

impl SecretKey {
    /// A new key.
    #[must_use]
    pub fn random(rng: &dyn Rng) -> Self {
        let mut key = Self(Zeroizing::default());
        rng.fill(key.0.as_mut());
        key
    }

    /// `None` unless these are 32 bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self(Zeroizing::new(bytes.try_into().ok()?)))
    }

    /// Its bytes.
    #[must_use]
    pub fn reveal(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }

    /// Another key for each `purpose`, which tells nothing about this one.
    #[must_use]
    pub fn derive(&self, purpose: &[u8]) -> Self {
        Self(Zeroizing::new(blake3::keyed_hash(&self.0, purpose).into()))
    }

    pub(super) fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, self.reveal()).expect("the key has 256 bits"))
    }

    /// Encrypts `key`. Only the same `context` decrypts it.
    #[must_use]
    pub fn wrap_key(&self, key: &Self, context: &[u8], rng: &dyn Rng) -> Bytes {
        let (mut header, mut text) = ([FORMAT; HEADER_BYTES], *key.reveal());
        rng.fill(&mut header[1..]);
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        let tag = self
            .derive(&header)
            .cipher()
            .seal_in_place_separate_tag(nonce, Aad::from(context), &mut text);
        [&header, text.as_slice(), tag.expect("32 bytes always encrypt").as_ref()]
            .concat()
            .into()
    }

    /// `None` if another key or context wrapped it, or if it was changed.
    #[must_use]
    pub fn unwrap_key(&self, wrapped: &[u8], context: &[u8]) -> Option<Self> {
        let (header, text) = wrapped.split_at_checked(HEADER_BYTES)?;
        let (nonce, mut text) = (Nonce::assume_unique_for_key([0; 12]), Zeroizing::new(text.to_vec()));
        Self::from_bytes(
            self.derive(header)
                .cipher()
                .open_in_place(nonce, Aad::from(context), &mut text)
                .ok()?,
        )
    }
}
