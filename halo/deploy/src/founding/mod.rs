//! What a new cluster begins with, on one machine or on several: secrets, the first ring, an administrator, and the files
//! that clients read.
//!
//! Knows: what these are. Must not know: where they lie, and how many processes the cluster has.

mod clients;
mod credentials;
mod first_ring;

pub use clients::{ADMIN, CLOUD, Cloud, DOMAIN, Endpoints, aws_lines};
pub use credentials::{Credentials, draw_secret};
pub use first_ring::first_ring;
