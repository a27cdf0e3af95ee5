//! The HTTP/1.1 client for all servers but storage nodes, on hyper and rustls.
//!
//! Knows: CAs, connections, bounded responses, and AWS's signature. Must not know: any API, or which addresses are allowed. A
//! caller that checks addresses connects by itself, and passes the socket to [`Server::open`].
//!
//! It follows no redirect, uses no proxy from the environment and repeats no request, because the first two could reach a host
//! that the operator did not allow, and a request may have taken effect.

mod attempts;
mod connection;
mod server;
pub mod sigv4;
mod trust;

use std::error::Error as _;
use std::io;

use tokio::io::{AsyncRead, AsyncWrite};

pub use attempts::{first_success, in_turn};
pub use connection::{Connection, read_body};
pub use server::{Server, is_loopback};
pub use trust::{Trust, TrustError};

/// A stream of bytes in both directions.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// Why a request has no response. It never contains the request's path or headers.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The host or port is malformed.
    #[error("the URL has no valid host and port")]
    Address,
    /// TCP or TLS failed, so nothing was sent.
    #[error("cannot connect to {0}: {1}")]
    Connect(String, io::Error),
    /// The request may have been received.
    #[error("{}", explain(.0))]
    Broken(hyper::Error),
    /// The response's body exceeds the caller's limit.
    #[error("the response is longer than {0} bytes")]
    TooLong(usize),
}

fn explain(error: &hyper::Error) -> String {
    let what = if error.is_parse() { "" } else { "the connection broke: " };
    let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
    format!("{what}{error}{cause}")
}

#[cfg(test)]
mod tests;
