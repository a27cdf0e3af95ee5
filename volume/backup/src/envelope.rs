//! The header, checksum and encryption that every object has.
//!
//! ```text
//! "HALOVOL" | format: u8 = 1 | key check: 8 bytes | digest: 32 bytes | content [| tag: 16 bytes]
//! ```
//! `derive(PURPOSE, INPUT)` is BLAKE3's key derivation with the context `halo volume backup 1 PURPOSE`.
//!
//! - The key check is the start of `derive(check, KEY)`. Without encryption, KEY is empty.
//! - The digest is the content's BLAKE3, keyed with `derive(digest, KEY | BACKUP)`. BACKUP has 16 bytes.
//! - The cipher is AES-256-GCM with `derive(cipher, KEY | BACKUP)`, and the first 12 bytes of the digest as the nonce.

use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Error;

const MAGIC: &[u8; 7] = b"HALOVOL";
const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 48;

/// An encryption key. Its text form is 64 hexadecimal digits.
#[derive(Clone)]
pub struct Key([u8; 32]);

impl std::str::FromStr for Key {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = blake3::Hash::from_hex(text.trim());
        Ok(Self(
            bytes
                .map_err(|_| "a key has 64 hexadecimal digits, as from `openssl rand -hex 32`")?
                .into(),
        ))
    }
}

/// Names and verifies an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Digest(blake3::Hash);

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        digest.to_string()
    }
}

impl TryFrom<String> for Digest {
    type Error = blake3::HexError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self)
    }
}

impl Digest {
    fn nonce(self) -> Nonce {
        Nonce::assume_unique_for_key(std::array::from_fn(|at| self.0.as_bytes()[at]))
    }
}

/// The keys of one backup's objects.
#[derive(Clone, Copy)]
pub(crate) struct Envelope {
    check: [u8; 32],
    digest: [u8; 32],
    cipher: Option<[u8; 32]>,
}

impl Envelope {
    pub(crate) fn new(key: Option<&Key>, backup: Uuid) -> Self {
        let derive = |purpose: &str, more: &[u8]| {
            let input = [key.map_or(&[][..], |key| &key.0), more].concat();
            blake3::derive_key(&format!("halo volume backup 1 {purpose}"), &input)
        };
        Self {
            check: derive("check", &[]),
            digest: derive("digest", backup.as_bytes()),
            cipher: key.map(|_| derive("cipher", backup.as_bytes())),
        }
    }

    fn cipher(&self) -> Option<LessSafeKey> {
        Some(LessSafeKey::new(
            UnboundKey::new(&AES_256_GCM, &self.cipher?).expect("the key has 32 bytes"),
        ))
    }

    pub(crate) fn seal(&self, content: &[u8]) -> (Digest, Bytes) {
        let digest = Digest(blake3::keyed_hash(&self.digest, content));
        let mut object = Vec::with_capacity(HEADER_BYTES + content.len() + AES_256_GCM.tag_len());
        for field in [&MAGIC[..], &[FORMAT], &self.check[..8], digest.0.as_bytes(), content] {
            object.extend_from_slice(field);
        }
        if let Some(cipher) = self.cipher() {
            let tag = cipher.seal_in_place_separate_tag(digest.nonce(), Aad::empty(), &mut object[HEADER_BYTES..]);
            object.extend_from_slice(tag.expect("an object is below the cipher's limit").as_ref());
        }
        (digest, object.into())
    }

    /// `name` is for errors.
    pub(crate) fn open(&self, name: &str, object: Bytes, expected: Option<Digest>) -> Result<Bytes, Error> {
        let damaged = || Error::Damaged(name.to_owned());
        let header = object
            .get(..HEADER_BYTES)
            .and_then(|header| header.strip_prefix(MAGIC))
            .ok_or_else(damaged)?;
        match header[0] {
            0 => return Err(damaged()),
            FORMAT if header[1..9] == self.check[..8] => {}
            FORMAT => return Err(Error::WrongKey),
            newer => return Err(Error::NewerFormat(newer)),
        }
        let digest = Digest(blake3::Hash::from_slice(&header[9..]).map_err(|_| damaged())?);
        let mut content = object.slice(HEADER_BYTES..);
        if let Some(cipher) = self.cipher() {
            let mut buffer = content.to_vec();
            let length = cipher
                .open_in_place(digest.nonce(), Aad::empty(), &mut buffer)
                .map_err(|_| damaged())?
                .len();
            content = Bytes::from(buffer).slice(..length);
        }
        let is_intact = expected.unwrap_or(digest) == digest && blake3::keyed_hash(&self.digest, &content) == digest.0;
        is_intact.then_some(content).ok_or_else(damaged)
    }
}
