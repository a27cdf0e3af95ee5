//! Blob transfer between processes: HTTP/1.1 over pooled connections, with fixed body lengths and `TCP_NODELAY`.
//!
//! ```text
//! PUT  /v1/devices/{id}/blobs/{key}     head | payload  -> 204, after the sync (DUR-1)
//!                                       x-halo-purpose: free-space  it may use the reserve; releases up to 0.3 ignore this
//! GET  /v1/devices/{id}/blobs/{key}     range: bytes=a-b -> 200  head | whole frames that cover the range
//!                                       x-halo-purpose: upkeep  a hint: the blob will not be read again soon
//! HEAD /v1/devices/{id}/blobs/{key}     -> 200 with the head in `x-halo-head`, hex
//! POST /v1/devices/{id}/blobs/{key}     -> as HEAD, after the device has read and verified the whole blob (INT-1)
//! POST /v1/devices/{id}/remove          RemoveCall -> 204
//! POST /v1/devices/{id}/stat            StatCall   -> 200  StatAnswer
//! POST /v1/devices/{id}/list            ListCall   -> 200  ListAnswer
//! POST /v1/devices/{id}/digest          DigestCall -> 200  Digest
//! POST /v1/devices/{id}/policy-digest   PolicyDigestCall -> 200  Digest
//! ```
//! `{key}` is `{placement, 16 hex}.{write, 32 hex}.{chunk, decimal}`. Heads and POST bodies have their own version (see
//! [`codec`]). An error is a code in `x-halo-fault` and is never inferred from text.
//!
//! Before the first request, both sides authenticate with this crate's handshake on channel `Blobs`, inside mutual TLS except
//! on loopback (SEC-1). A token in each request would leak to any process that listens on a dead node's port. A handshake
//! reveals no secret, and costs nothing more once the connection is pooled.
//!
//! Knows: one node's devices. Must not know: rings, shards, quorums.

mod codec;
mod connection;
mod fault;
mod handlers;
mod pool;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod released;
mod remote;
mod server;
#[cfg(test)]
mod tests;

pub use codec::{DigestCall, ListAnswer, ListCall, PolicyDigestCall};
pub use connection::fuzz as fuzz_head;
pub use fault::{BlobClientError, Fault};
pub use remote::{BlobClient, RemoteBlobs};
pub use server::{Admission, BlobServer, BoundBlobs};

/// The header that says what a read is for; without it a client waits for the bytes.
const PURPOSE_HEADER: &str = "x-halo-purpose";
/// The value for repair and moves.
const UPKEEP: &str = "upkeep";
/// The value for a PUT of a blob that frees space.
const FREE_SPACE: &str = "free-space";
/// The header that carries a fault's code.
const FAULT_HEADER: &str = "x-halo-fault";
/// The header that carries a fault's sentence, for people.
const WHY_HEADER: &str = "x-halo-why";
/// The header that carries a blob's head in the answer to HEAD.
const HEAD_HEADER: &str = "x-halo-head";
