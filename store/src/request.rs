//! The store's inputs and outputs other than rows: bodies, digests, and the callback that approves a PUT before its commit.

use std::pin::Pin;

use bytes::Bytes;
use futures::Stream;
use metadata::command::{Condition, RecordChange};
use metadata::extensions::Extensions;
use metadata::model::{Attributes, Checksum, ChecksumAlgorithm};

use crate::error::StoreError;
use crate::storage::Storage;

/// The bytes of a PUT as they arrive.
pub type Body = Pin<Box<dyn Stream<Item = Result<Bytes, BodyError>> + Send>>;

/// The bytes of a GET: verified (INT-1), read ahead, in pieces of at most a slice
/// ([`StoreOptions::read_slice_bytes`](crate::StoreOptions::read_slice_bytes)). After an error nothing follows.
pub type BodyStream = Pin<Box<dyn Stream<Item = Result<Bytes, StoreError>> + Send>>;

/// The client's body broke off or broke a rule of its encoding: the client's fault, named by the edge's own code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the body failed: {code}: {message}")]
pub struct BodyError {
    /// The edge's code, carried through.
    pub code: &'static str,
    /// For people.
    pub message: String,
}

/// The edge's refusal of a body after its last byte, carried through to the edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("refused: {0}")]
pub struct Rejected(pub &'static str);

/// What was computed of a body while it came in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digests {
    /// MD5 of all bytes.
    pub md5: [u8; 16],
    /// Length in bytes.
    pub size: u64,
    /// What was asked for, big endian, in the order asked.
    pub checksums: Vec<(ChecksumAlgorithm, Vec<u8>)>,
}

impl Digests {
    /// The digest by `algorithm`, when it was asked for.
    #[must_use]
    pub fn checksum(&self, algorithm: ChecksumAlgorithm) -> Option<&[u8]> {
        self.checksums
            .iter()
            .find(|(computed, _)| *computed == algorithm)
            .map(|(_, value)| value.as_slice())
    }
}

/// Called once after the last byte and before the commit, when all taps have ended: compares the digests with what the
/// client promised, and says what is committed with the object, or refuses (then nothing is stored).
pub type Finish = Box<dyn FnOnce(&Digests) -> Result<Finished, Rejected> + Send>;

/// What is committed in the same entry as the object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Finished {
    /// The checksum to keep.
    pub checksum: Option<Checksum>,
    /// Changes of the bucket's records. When one is refused nothing is stored: [`StoreError::RecordRefused`].
    pub records: Vec<RecordChange>,
}

impl From<Option<Checksum>> for Finished {
    fn from(checksum: Option<Checksum>) -> Self {
        let records = Vec::new();
        Self { checksum, records }
    }
}

/// As [`Finish`], of a part: it has no records.
pub type FinishPart = Box<dyn FnOnce(&Digests) -> Result<Option<Checksum>, Rejected> + Send>;

/// Sees a body's bytes once, in order, beside the I/O and in no other tap's way. It runs on a thread for hashing: it may
/// compute, and must not wait.
///
/// What it finds out is handed over by sharing it with the closure [`PutObject::finish`], which runs later.
pub trait Tap: Send {
    /// Takes the next bytes; pieces are of any size, none is empty.
    ///
    /// # Errors
    /// Ends the body with this reason, also while the client is still sending: nothing is stored.
    fn take(&mut self, bytes: &Bytes) -> Result<(), Tapped>;

    /// The body has ended. Called once, also of an empty body, and quick: what costs time belongs to [`Self::take`].
    ///
    /// # Errors
    /// As [`Self::take`].
    fn end(&mut self) -> Result<(), Tapped> {
        Ok(())
    }
}

/// Why a [`Tap`] ended the body; carried through to whoever put it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the body was refused: {code}: {message}")]
pub struct Tapped {
    /// The service's code.
    pub code: &'static str,
    /// For people.
    pub message: String,
}

/// Everything about a PUT but its bytes.
pub struct PutObject {
    /// What must hold of the key at the commit.
    pub condition: Condition,
    /// Standard headers, lower-case names.
    pub attributes: Attributes,
    /// User metadata, names without the API's prefix.
    pub user: Attributes,
    /// Tags.
    pub tags: Attributes,
    /// The lock to give it.
    pub extensions: Extensions,
    /// Its encryption and storage class.
    pub storage: Storage,
    /// Declared length in bytes. A body of another length is [`StoreError::IncompleteBody`], and nothing is visible.
    pub length: Option<u64>,
    /// The most bytes that it may have, up to [`STREAM_BYTES_MAX`](crate::STREAM_BYTES_MAX); `None`: as many as S3 and Swift
    /// let one request bring ([`StoreOptions::body_bytes_max`](crate::StoreOptions::body_bytes_max)).
    pub bytes_max: Option<u64>,
    /// Digests to compute beside MD5, which is always computed.
    pub digests: Vec<ChecksumAlgorithm>,
    /// Who sees the bytes too.
    pub taps: Vec<Box<dyn Tap>>,
    /// Whether the stream is noted among the bucket's records until its commit, for one more entry. What a writer that dies
    /// leaves of it is then collected without an operator's word, however much it is. Whoever asks for this calls
    /// [`Store::forget_begun`](crate::Store::forget_begun) from time to time.
    pub noted: bool,
    /// It replaces larger objects, so full disks take it into their reserve. Never set for a client's data.
    pub frees_space: bool,
    /// Called after the last byte: it compares digests, and may refuse.
    pub finish: Finish,
}

impl PutObject {
    /// A put without conditions, metadata or checks.
    #[must_use]
    pub fn plain() -> Self {
        Self {
            condition: Condition::Always,
            attributes: Attributes::new(),
            user: Attributes::new(),
            tags: Attributes::new(),
            extensions: Extensions::default(),
            storage: Storage::default(),
            length: None,
            bytes_max: None,
            digests: Vec::new(),
            taps: Vec::new(),
            noted: false,
            frees_space: false,
            finish: Box::new(|_| Ok(Finished::default())),
        }
    }
}

impl std::fmt::Debug for PutObject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PutObject")
            .field("condition", &self.condition)
            .field("length", &self.length)
            .field("digests", &self.digests)
            .finish_non_exhaustive()
    }
}
