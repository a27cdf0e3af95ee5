//! Cluster operations: the admin API of a server process, including health and metrics, and the commands that call that API
//! (`halo admin`, `halo ring apply`).
//!
//! Knows: the cluster's members, rings and status. Must not know: how a server process is assembled.

#![allow(
    missing_docs,
    unreachable_pub,
    reason = "a part of the executable, not a library for others"
)]

pub mod address_note;
pub mod api;
pub mod audit_search;
pub mod commands;
pub mod declarations;
pub mod failed_tasks;
pub mod join;
pub mod monitoring;
pub mod operator;
pub mod readiness;
pub mod rehearsal;
mod ring_change;
pub mod ring_live;
mod shared_cache;
pub mod traffic;
pub mod waiting;

/// The entry points of `tests/fuzz`.
pub mod fuzzing {
    pub use crate::api::import_users::fuzzing::{minio_export, minio_zip};
    pub use crate::audit_search::files::fuzz as audit_file;
}
