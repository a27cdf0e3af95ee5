//! OpenID Connect as a relying party: discovery, signing keys, tokens, and the authorization code flow.
//!
//! Knows: the protocol. Must not know: users, roles, or where its settings are stored.

mod client;
mod fetch;
mod issuer;
mod jwt;
mod keys;

pub use client::{Client, ClientOptions, Endpoints, Flow};
pub use issuer::{IssuerOptions, Issuers};
pub use jwt::{WebClaims, fuzz as fuzz_token, unverified_issuer};

/// Why a token or a code is not accepted. The text may be shown to its sender.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Sending it again will not help.
    #[error("{0}")]
    Invalid(&'static str),
    /// The sender needs a new token.
    #[error("The web identity token has expired.")]
    Expired,
    /// The request may be repeated.
    #[error("{0}")]
    Unreachable(&'static str),
}
