//! The status of a node and its shards, for operators and for leader discovery.

mod details;
mod nodes;
mod shards;

pub use details::{BackupProgress, DeviceDetails, NodeDetails, RefusedAppends, ShardLoad};
pub use nodes::{ClusterStatus, DeviceStatus, NOT_MOUNTED, NodeStatus, WorkLine};
pub use shards::{DISK_FULL, DISK_HANGS, QUORUM_AGE_MAX_MS, ROWS_DIFFER, ShardRole, ShardStatus, ShardsStatus};
