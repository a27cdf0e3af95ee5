//! MD5 of bodies that come in at the same time, computed together.
//!
//! MD5 is a chain: nothing makes that of one body faster than one core. But eight chains fit into the registers of one
//! core, and go nearly as fast together as one alone. So bodies that come at the same time share a thread.
//!
//! ```text
//! body 1   |== chunk ==|        |== chunk ==|
//! body 2        |== chunk ==|                     one lane for each, joined and left between two blocks
//! body 3   |= chunk =|    |== chunk ==|
//!          ^ one thread: 8 lanes with AVX2 or AVX-512VL, `md-5` for a chunk that is alone
//! ```
//! - A lane holds only bytes that are there already, so a body that stalls delays no other.
//! - Chunks wait a moment for company, while their writers have other things to do.
//! - Other processors, and simulations, read each chunk with `md-5`.
//!
//! Knows: MD5, threads. Must not know: where bytes come from, and what the digest is for.

mod body;
mod chain;
mod company;
mod kernel;
mod lanes;
mod threads;

pub use crate::body::BodyMd5;
pub use crate::threads::{Md5Threads, Stopped};
