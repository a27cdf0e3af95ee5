//! One node of the cluster: its shards (Raft groups over one RocksDB), its devices, repair and scrub, and its server.
//!
//! ```text
//! wire port --> NodeService --> Shards (Raft over one RocksDB)
//! blob port --> DeviceSet   --> DiskDevice ...
//! background work --> ClusterClient --> own shards and devices directly, those of others over wire and blob ports
//! ```
//! At startup the shards open first and the node becomes reachable. Its devices then open in parallel.
//!
//! Knows: all parts of this crate, in order to connect them. Must not know: objects, users, the HTTP APIs of the edges.

pub mod backends;
pub mod backups;
mod before_start;
mod config;
mod device_care;
mod device_folder;
mod device_opening;
mod first_start;
pub mod health;
pub mod key_shards;
pub mod metadata_copies;
mod node_core;
mod node_names;
mod node_note;
mod open_devices;
mod open_files;
mod private;
mod recover;
mod register;
mod rejoin;
mod service;
pub mod shard;
mod shared_cache;
mod storage_node;
mod watchers;
pub mod work;

pub use before_start::{DiskOutlook, disk_outlook};
pub use config::{CacheSettings, DeviceConfig, FolderRule, NodeConfig, WorkOptions, WorkSettings};
pub use node_core::{Links, NodeCore, Serve};
pub use recover::{RECOVERY_WITHIN, Recovery, recovery_call};
pub use storage_node::{BoundNode, StartError, StorageNode};

#[cfg(test)]
mod released;
#[cfg(test)]
mod start_tests;
