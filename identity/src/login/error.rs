//! Why a login or a password change is refused.

use crate::error::IdentityError;
use crate::token::TokenError;

// The console recognizes these three in Keystone's responses, also in those of another release.
/// The password is right, but too old.
pub const PASSWORD_EXPIRED: &str = "The password is expired and needs to be changed.";
/// The password is right, but somebody else set it.
pub const PASSWORD_MUST_CHANGE: &str = "The password must be changed before it is used.";
/// The password is right, but the user's rules ask for a second factor.
pub const PASSCODE_REQUIRED: &str = "A one-time password is required in addition to the password.";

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
