//! OpenID Connect in AWS's terms: the providers that accounts register, and the errors of their tokens.

pub(crate) mod providers;

pub use oidc::IssuerOptions;
pub(crate) use oidc::{Issuers, WebClaims};

use crate::query::Error;

/// An issuer's URL as ARNs and condition keys spell it.
pub(crate) fn provider_name(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, rest)| rest)
}

pub(crate) fn invalid_token(message: &str) -> Error {
    Error::new(400, "InvalidIdentityToken", message)
}

impl From<oidc::Error> for Error {
    fn from(error: oidc::Error) -> Self {
        match error {
            oidc::Error::Invalid(why) => invalid_token(why),
            oidc::Error::Expired => Self::new(400, "ExpiredTokenException", error.to_string()),
            oidc::Error::Unreachable(why) => Self::new(400, "IDPCommunicationError", why),
        }
    }
}
