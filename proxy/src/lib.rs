//! The edges: the S3 and Swift APIs that the cluster's clients use.
//!
//! Knows: the S3 protocol ([`s3`]) and the Swift protocol ([`swift`]); how to parse a request, authenticate it, call [`store`],
//! and render the response. Must not know: the listener and its TLS, disks, Raft, the ring, where data is stored. Only container
//! sync acts as a client and opens sockets. The store decides all rules of the object model: conditions, versions and uploads.
//! Other rules that both APIs share are in [`rules`].
//!
//! ```text
//! socket -> http_server::Server (TLS, limits, slow clients) -> s3::S3Edge, swift::SwiftEdge -> store::Store
//! ```

mod bucket_deletion;
mod form_head;
mod header_bytes;
mod host;
mod object_text;
mod reached;
pub mod rules;
pub mod s3;
pub mod swift;
mod weight;

pub use object_text::{etag_text, parse_etag};
