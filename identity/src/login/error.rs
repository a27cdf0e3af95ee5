//! Why somebody does not get what only they may have: a token, a new password.

use crate::error::IdentityError;
use crate::token::TokenError;

/// Why a login, or a change of a password, fails.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// The request has not the form it must have; ask in another way.
    #[error("{0}")]
    Malformed(String),
    /// Who asks did not prove who they are. Why is not told.
    #[error("authentication failed")]
    Unproven,
    /// The secret is right, and not good for what was asked. Only who knows it gets to hear why.
    #[error("{0}")]
    Unusable(&'static str),
    /// Who asks is known, and may not do this.
    #[error("{0}")]
    Forbidden(String),
    /// Others change the same at this moment; try again.
    #[error("conflict with a concurrent change")]
    Contended,
    /// The records say no, or cannot be read.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

impl From<TokenError> for LoginError {
    fn from(error: TokenError) -> Self {
        match error {
            TokenError::Invalid => Self::Unproven,
            TokenError::Unavailable(cause) => Self::Identity(cause),
        }
    }
}
