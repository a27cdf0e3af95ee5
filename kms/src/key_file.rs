//! The file of root keys. Its backup is a copy.
//!
//! ```text
//! halo-encryption-keys 1 CLUSTER
//! ID KEY                            16 and 64 hex digits; one line for each root key, the newest last
//! ```
//! The id is derived from the key, so it also detects a damaged line.

use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use serde::{Deserialize, Serialize};
use store::{ClusterId, SecretKey, StoreError};
use zeroize::Zeroizing;

const MAGIC: &str = "halo-encryption-keys";
const FORMAT: &str = "1";
const FILE_BYTES_MAX: usize = 32 << 10;
pub(crate) const ROOTS_MAX: usize = 256;

/// The public name of a root key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootId(pub(crate) [u8; 8]);

impl RootId {
    /// `None` unless these are 16 hex digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        hex::decode(text).ok()?.try_into().ok().map(Self)
    }
}

impl fmt::Display for RootId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// Why a key file cannot be used. It quotes nothing of the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum KeyFileError {
    #[error("the key file is missing")]
    Missing,
    #[error("the key file cannot be read ({0})")]
    Unreadable(ErrorKind),
    #[error("the key file is damaged or has an unknown format")]
    Invalid,
    #[error("the key file belongs to another cluster")]
    OtherCluster,
    #[error("the key file lacks the root key {0}")]
    Lacks(RootId),
    #[error("the key file cannot hold more than {ROOTS_MAX} root keys")]
    Full,
}

impl From<KeyFileError> for StoreError {
    fn from(error: KeyFileError) -> Self {
        crate::unavailable(format!("on this proxy, {error}")).into()
    }
}

/// The root keys of a cluster.
#[derive(Clone, Debug)]
pub struct KeyFile {
    cluster: ClusterId,
    roots: Vec<(RootId, SecretKey)>,
}

impl KeyFile {
    /// One without keys.
    #[must_use]
    pub fn new(cluster: ClusterId) -> Self {
        Self {
            cluster,
            roots: Vec::new(),
        }
    }

    /// Reads the file of `cluster`. Blocks.
    pub fn read(path: &Path, cluster: ClusterId) -> Result<Self, KeyFileError> {
        let bytes = read_secret(path).map_err(|error| match error.kind() {
            ErrorKind::NotFound => KeyFileError::Missing,
            kind => KeyFileError::Unreadable(kind),
        })?;
        let file = Self::parse(&bytes).ok_or(KeyFileError::Invalid)?;
        if file.cluster == cluster {
            Ok(file)
        } else {
            Err(KeyFileError::OtherCluster)
        }
    }

    /// `None` unless this is the text of a file with at least one key.
    #[must_use]
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let mut words = text::read(bytes).ok()?.split_whitespace();
        if (words.next()?, words.next()?) != (MAGIC, FORMAT) {
            return None;
        }
        let mut file = Self::new(words.next()?.parse().ok()?);
        while let Some(id) = words.next() {
            let key = Zeroizing::new(hex::decode(words.next()?).ok()?);
            if file.push(SecretKey::from_bytes(&key)?).ok()? != RootId::parse(id)? {
                return None;
            }
        }
        (!file.roots.is_empty()).then_some(file)
    }

    /// Adds a random root key.
    pub fn add(&mut self, rng: &dyn clock::Rng) -> Result<RootId, KeyFileError> {
        self.push(SecretKey::random(rng))
    }

    fn push(&mut self, key: SecretKey) -> Result<RootId, KeyFileError> {
        if self.roots.len() == ROOTS_MAX {
            return Err(KeyFileError::Full);
        }
        let id = RootId(*key.derive(b"id").reveal().first_chunk().expect("a key has 32 bytes"));
        self.roots.push((id, key));
        Ok(id)
    }

    /// The file's text, with the keys.
    #[must_use]
    pub fn reveal(&self) -> Zeroizing<String> {
        let mut text = Zeroizing::new(format!("{MAGIC} {FORMAT} {}\n", self.cluster));
        text.extend(
            self.roots
                .iter()
                .map(|(id, key)| format!("{id} {}\n", hex::encode(key.reveal()))),
        );
        text
    }

    /// The ids of its keys, the newest last.
    #[must_use]
    pub fn ids(&self) -> Vec<RootId> {
        self.roots.iter().map(|(id, _)| *id).collect()
    }

    pub(crate) fn key(&self, wanted: RootId) -> Result<&SecretKey, KeyFileError> {
        let found = self.roots.iter().find(|(id, _)| *id == wanted);
        found.map(|(_, key)| key).ok_or(KeyFileError::Lacks(wanted))
    }
}

pub(crate) fn read_secret(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    let file = std::fs::File::open(path)?;
    let mut bytes = Zeroizing::new(Vec::with_capacity(FILE_BYTES_MAX));
    if file.take(FILE_BYTES_MAX as u64).read_to_end(&mut bytes)? == FILE_BYTES_MAX {
        return Err(ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}
