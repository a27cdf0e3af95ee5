//! What a shard knows about encryption: the wrapped key of each object, the bucket's default, and the sizes. It has no keys.
//!
//! ```text
//! stored data = frame ...                       none for an empty object or part
//! frame       = ciphertext | tag (16 bytes)     65,536 bytes, except for the last
//! bucket document "encryption" = 01 | postcard(BucketEncryption)    since apply version 3
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::codec;
use crate::model::BucketConfig;

/// The length of a frame's authentication tag.
pub const TAG_BYTES: usize = 16;
/// The length of a stored frame. It is that of a disk's frame, so a range reads nothing twice.
pub const FRAME_BYTES: usize = 1 << 16;
/// The plain bytes in a frame.
pub const PLAIN_FRAME_BYTES: usize = FRAME_BYTES - TAG_BYTES;

/// The reason in [`Refusal::InvalidBucketState`](crate::reply::Refusal::InvalidBucketState), which proxies of release 0.2 can
/// decode, for a write that ignores the bucket's default.
pub const NOT_ENCRYPTED: &str = "the bucket encrypts new objects and this proxy did not; retry, or upgrade the proxy";
/// The same for a copy that would share data without its key or storage class.
pub const NOT_SHAREABLE: &str = "the source is encrypted or has a storage class; upgrade the proxy to copy it";

/// Random bytes that give each upload of a part its own key.
pub type Salt = [u8; 16];

/// Which key wraps an object's data key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Method {
    /// SSE-S3: the cluster's key.
    #[default]
    Cluster,
    /// SSE-KMS: a named key.
    Kms {
        /// The name as the client gave it; `None` for the default key.
        key_id: Option<String>,
        /// The encryption context as the client gave it.
        context: Option<String>,
    },
    /// SSE-C: a key that the client sends with every request.
    Customer,
}

/// A bucket's default encryption.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketEncryption {
    /// Never [`Method::Customer`].
    pub method: Method,
    /// `BucketKeyEnabled`, as the client set it.
    pub bucket_key: bool,
    /// `BlockedEncryptionTypes`: whether new objects with SSE-C are refused; `None` if the client did not say.
    pub blocks_customer_keys: Option<bool>,
}

impl BucketEncryption {
    /// The name of the bucket's document.
    pub const DOCUMENT: &str = "encryption";

    /// `None` for a bucket without a default.
    #[must_use]
    pub fn of(config: &BucketConfig) -> Option<Self> {
        codec::decode_row(config.documents.get(Self::DOCUMENT)?).ok()
    }
}

/// How an object or upload is encrypted. It names no bucket, stream or chunk size, so copies and moves keep it as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encryption {
    /// Which key wraps the data key.
    pub method: Method,
    /// The object's random data key, encrypted.
    pub wrapped_key: Bytes,
    /// Whether the ETag is a keyed hash of the MD5.
    pub hides_md5: bool,
}

/// The stored length of so many plain bytes.
#[must_use]
pub fn stored_bytes(plain: u64) -> u64 {
    plain.saturating_add(plain.div_ceil(PLAIN_FRAME_BYTES as u64) * TAG_BYTES as u64)
}

/// The plain length of so many stored bytes.
#[must_use]
pub fn plain_bytes(stored: u64) -> u64 {
    stored.saturating_sub(stored.div_ceil(FRAME_BYTES as u64) * TAG_BYTES as u64)
}
