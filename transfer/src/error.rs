//! The crate's error, and whether another attempt can help.

use std::fmt::Display;

use http::StatusCode;
use ledger::{Contended, LedgerError, UnreadableRow};
use proxy::s3::foreign::Unsupported;
use store::foreign_versions::SUPERSEDED;
use store::{Class, StoreError};

const SENTENCE_CHARS_MAX: usize = 400;

/// Why a transfer failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// It may work later.
    #[error("{0}")]
    Later(String),
    /// It cannot work as asked.
    #[error("{0}")]
    Invalid(String),
    /// The other server's status, error code and message.
    #[error("the remote returned {} {}{}{}", .0.as_u16(), .1, if .2.is_empty() { "" } else { ": " }, .2)]
    Refused(StatusCode, String, String),
    /// This cluster's error.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Error {
    pub(crate) fn later(why: impl Display) -> Self {
        Self::Later(why.to_string())
    }

    pub(crate) fn invalid(why: impl Display) -> Self {
        Self::Invalid(why.to_string())
    }

    /// Whether it may go away by itself.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Later(_)
            | Self::Store(StoreError::Body(_) | StoreError::IncompleteBody | StoreError::Rejected(_)) => true,
            Self::Invalid(_) => false,
            Self::Refused(..) => matches!(self.status(), 408 | 429 | 500 | 502..),
            Self::Store(error) => {
                error.class() == Class::Later || *error == StoreError::InvalidState(SUPERSEDED.to_owned())
            }
        }
    }

    /// The other server's status, or 0.
    pub(crate) fn status(&self) -> u16 {
        if let Self::Refused(status, ..) = self {
            status.as_u16()
        } else {
            0
        }
    }

    /// The other server's error code, or an empty one.
    pub(crate) fn code(&self) -> &str {
        if let Self::Refused(_, code, _) = self { code } else { "" }
    }

    /// For records and terminals: it may quote another server.
    #[must_use]
    pub fn sentence(&self) -> String {
        let text = match self {
            Self::Store(StoreError::InvalidState(why)) => why.clone(),
            other => other.to_string(),
        };
        text.chars()
            .filter(|character| !character.is_control())
            .take(SENTENCE_CHARS_MAX)
            .collect()
    }
}

impl From<Unsupported> for Error {
    fn from(error: Unsupported) -> Self {
        Self::invalid(error)
    }
}

impl From<LedgerError> for Error {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Store(error) => error.into(),
            other => Self::later(other),
        }
    }
}

impl From<UnreadableRow> for Error {
    fn from(error: UnreadableRow) -> Self {
        LedgerError::from(error).into()
    }
}

impl From<Contended> for Error {
    fn from(error: Contended) -> Self {
        Self::Store(error.into())
    }
}
