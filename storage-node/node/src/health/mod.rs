//! Whether a cluster is well, and what is wrong with it: asks every node and every shard, and puts the answers together.
//!
//! Silence is never taken for health. Knows: what nodes and shards say of themselves. Must not know: how it is shown.

mod backups;
mod evidence;
mod lines;
mod placement;
mod problems;
mod replication;
mod rings;
mod stopping;
mod summary;
mod timeline_switch;
mod waiting;

pub use evidence::ask;
pub use lines::{
    DELETED_COUNTED_MAX, DeviceLine, LastPasses, LifecycleLine, MemberLine, NodeLine, ProblemLine, ShardHealth,
    ShardLine, Status,
};
pub use placement::Placement;
pub use problems::{first_clause, metadata_disk_hangs, metadata_disk_is_full, named, unproven};
pub use rings::{cannot_receive, holds_partitions, replicas_to_drain};
pub use stopping::against_stopping;
pub use summary::{Answers, MadeAnew, status};
