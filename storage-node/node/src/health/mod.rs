//! Cluster health: queries every node and every shard, and combines the responses into a status and a list of problems.
//!
//! A missing response never counts as healthy. Knows: what nodes and shards report about themselves. Must not know: how the
//! status is displayed.

mod advice;
mod backups;
mod evidence;
mod free_space;
mod lines;
mod placement;
mod problems;
mod replication;
mod rings;
mod stopping;
mod summary;
mod timeline_switch;
mod tolerance;
mod waiting;

pub use advice::advice;
pub use evidence::ask;
pub use free_space::FreeSpace;
pub use lines::{
    DELETED_COUNTED_MAX, DeviceLine, LastPasses, LifecycleLine, MemberLine, NodeLine, ProblemLine, ShardHealth,
    ShardLine, Status,
};
pub use placement::Placement;
pub use problems::{first_clause, metadata_disk_hangs, metadata_disk_is_full, named, unproven};
pub use rings::{cannot_receive, holds_partitions, replicas_to_drain};
pub use stopping::against_stopping;
pub use summary::{Answers, Rereplication, status};
pub use tolerance::{Limit, Part, Tolerance};
