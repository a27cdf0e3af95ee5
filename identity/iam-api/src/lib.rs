//! The IAM and STS APIs, in AWS's query protocol.
//!
//! Knows: actions, their parameters, responses and errors. Must not know: the listener,
//! request signatures, buckets, how records are stored.

mod api;
mod federation;
mod operations;
mod query;
mod sts;
#[cfg(test)]
mod tests;

pub use crate::federation::IssuerOptions;
pub use api::IamApi;
pub use sts::Sts;
