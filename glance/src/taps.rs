//! Passes an image's data, on its way to the disks, to the inspector and to the digest that clients check. (The
//! store computes MD5.)

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use inspector::{Inspector, Refusal, Verdict};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use sha512::Sha512;
use store::{Tap, Tapped};

/// The algorithm of the digest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HashAlgo {
    /// What clients of OpenStack know best.
    #[default]
    Sha512,
    /// Costs less on processors that have instructions for it.
    Sha256,
}

impl HashAlgo {
    /// Its name, as Python's `hashlib` has it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Sha512 => "sha512",
            Self::Sha256 => "sha256",
        }
    }

    fn hasher(self) -> Hasher {
        match self {
            Self::Sha512 => Hasher::Sha512(Sha512::default()),
            Self::Sha256 => Hasher::Sha256(Sha256::default()),
        }
    }
}

enum Hasher {
    Sha512(Sha512),
    Sha256(Sha256),
}

/// Computes the digest; leaves it in hexadecimal.
pub(crate) struct HashTap {
    hasher: Hasher,
    found: Arc<OnceLock<String>>,
}

impl HashTap {
    pub(crate) fn new(algo: HashAlgo, found: Arc<OnceLock<String>>) -> Self {
        Self {
            hasher: algo.hasher(),
            found,
        }
    }
}

impl Tap for HashTap {
    fn take(&mut self, bytes: &Bytes) -> Result<(), Tapped> {
        match &mut self.hasher {
            Hasher::Sha512(sha) => sha.update(bytes),
            Hasher::Sha256(sha) => sha.update(bytes),
        }
        Ok(())
    }

    fn end(&mut self) -> Result<(), Tapped> {
        let digest = match &mut self.hasher {
            Hasher::Sha512(sha) => hex::encode(std::mem::take(sha).finish()),
            Hasher::Sha256(sha) => hex::encode(sha.finalize_reset()),
        };
        // It ends once, so nothing was found before.
        let _ = self.found.set(digest);
        Ok(())
    }
}

/// Holds the bytes against the declared format; leaves its verdict.
pub(crate) struct InspectorTap {
    inspector: Inspector,
    found: Arc<OnceLock<Verdict>>,
}

impl InspectorTap {
    pub(crate) fn new(inspector: Inspector, found: Arc<OnceLock<Verdict>>) -> Self {
        Self { inspector, found }
    }
}

impl Tap for InspectorTap {
    fn take(&mut self, bytes: &Bytes) -> Result<(), Tapped> {
        self.inspector.take(bytes).map_err(refused)
    }

    fn end(&mut self) -> Result<(), Tapped> {
        let verdict = self.inspector.end().map_err(refused)?;
        // It ends once, so nothing was found before.
        let _ = self.found.set(verdict);
        Ok(())
    }
}

fn refused(refusal: Refusal) -> Tapped {
    Tapped {
        code: "inspector",
        message: format!("The image is refused: {refusal}."),
    }
}
