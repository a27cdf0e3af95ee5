//! Computes the MD5 of concurrent request bodies together, with SIMD.
//!
//! MD5 is sequential, so one body cannot be hashed faster than one core allows. But eight MD5 states fit into one core's
//! registers, and run nearly as fast together as one alone. So concurrent bodies share a thread.
//!
//! ```text
//! body 1   |== chunk ==|        |== chunk ==|
//! body 2        |== chunk ==|                     one lane for each, joined and left between two blocks
//! body 3   |= chunk =|    |== chunk ==|
//!          ^ one thread: 8 lanes with AVX2 or AVX-512VL, `md-5` for a chunk that is alone
//! ```
//! - A lane holds only bytes that have already arrived, so a stalled body delays no other.
//! - A chunk waits briefly for other chunks, while its writer has other work to do.
//! - Other processors, and simulations, hash each chunk with `md-5`.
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
