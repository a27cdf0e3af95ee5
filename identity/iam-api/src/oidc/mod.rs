//! OpenID Connect: the issuers that the operator allows, their tokens, and the providers that accounts register.

mod fetch;
mod issuer;
mod jwt;
mod keys;
pub(crate) mod providers;

pub use issuer::IssuerOptions;
pub(crate) use issuer::Issuers;
pub(crate) use jwt::{WebClaims, invalid_token};

/// An issuer's URL as ARNs and condition keys spell it.
pub(crate) fn provider_name(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, rest)| rest)
}
