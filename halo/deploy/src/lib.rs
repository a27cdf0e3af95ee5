//! Cluster setup: `halo up` and `halo down` on one computer, `halo cluster` on several, `halo kubernetes` in
//! the pods of the chart, and `halo doctor`.
//!
//! Knows: the folders, configuration files and processes of a cluster. Must not know: how a server process is assembled.

#![allow(
    missing_docs,
    unreachable_pub,
    reason = "a part of the executable, not a library for others"
)]

pub mod cluster;
pub mod doctor;
mod founding;
pub mod kubernetes;
pub mod reach;
pub mod up;
