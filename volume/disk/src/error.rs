//! Disk errors, classified by what the caller should do next.

use ledger::Contended;
use store::StoreError;

/// Why an operation on a disk failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// The disk was never created, or is deleted.
    #[error("the disk does not exist")]
    NotFound,
    /// The request is wrong.
    #[error("{0}")]
    Invalid(&'static str),
    /// The request reaches past the end.
    #[error("the request reaches past the end of the disk")]
    OutOfRange,
    /// The disk is a snapshot.
    #[error("a snapshot cannot be changed")]
    ReadOnly,
    /// The handle is no longer valid: end the connection.
    #[error("the disk was opened elsewhere, detached or deleted")]
    Fenced,
    /// The cluster is unreachable, busy or full. No write is pending: wait, then repeat the request.
    #[error("{0}")]
    Unavailable(String),
    /// A commit may still be applied. The handle fails from now on; opening the disk again fences that commit.
    #[error("the outcome of a write is unknown: {0}")]
    Uncertain(String),
    /// Data or records are missing or unreadable.
    #[error("the disk is damaged: {0}")]
    Damaged(String),
}

impl DiskError {
    /// Whether the cause is a full data or metadata disk. The store tells that only in its message.
    #[must_use]
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Unavailable(why) | Self::Uncertain(why) if why.contains(" full"))
    }
}

impl From<Contended> for DiskError {
    fn from(_: Contended) -> Self {
        Self::Unavailable("too many concurrent changes of the disk; try again".into())
    }
}

impl From<StoreError> for DiskError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::NoSuchKey => Self::Damaged("an object in its block map does not exist".into()),
            StoreError::Lost => Self::Damaged(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}
