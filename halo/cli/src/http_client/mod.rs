//! The HTTP client used by the load generator, the start-up checks and `halo admin`.
//!
//! Knows: connections, requests, responses. Must not know: what they mean.

pub mod connection;
pub mod payload;
