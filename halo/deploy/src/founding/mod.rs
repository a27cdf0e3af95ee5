//! The initial state of a new cluster, on one computer or several: secrets, the first ring, an administrator, and the clients'
//! configuration files.
//!
//! Knows: their contents. Must not know: where they are stored, or how many processes the cluster has.

mod clients;
mod credentials;
mod first_ring;

pub use clients::{ADMIN, CLOUD, Cloud, DOMAIN, Endpoints, aws_lines};
pub use credentials::{Credentials, draw_secret};
pub use first_ring::first_ring;
