//! The IAM and STS APIs, in AWS's query protocol.
//!
//! Knows: actions, their parameters, responses and errors; how to verify a web identity token. Must not know: the listener,
//! request signatures, buckets, how records are stored.

mod api;
mod oidc;
mod operations;
mod query;
mod sts;
#[cfg(test)]
mod tests;

pub use api::IamApi;
pub use oidc::IssuerOptions;
pub use sts::Sts;
