//! Block devices stored as immutable objects and a block map.
//!
//! Knows: how writes become objects, the map's records, epochs, snapshots and clones, and how dead blocks are freed.
//! Must not know: NBD, HTTP, projects, attachments. The design is in `docs/design/volumes.md`.

mod batch;
mod cache;
mod changes;
mod disk;
mod disks;
mod error;
mod holds;
mod id;
mod maintenance;
mod map;
mod names;
mod output;
mod page;
mod pool;
mod queue;
mod read;
mod records;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
mod timeline;
mod writer;

pub use crate::disk::{Disk, Extent};
pub use crate::disks::{DiskInfo, Disks};
pub use crate::error::DiskError;
pub use crate::id::DiskId;
pub use crate::maintenance::damage::Damage;
pub use crate::maintenance::policy::{MoveStatus, PolicyChange};

/// The unit of offsets, lengths and sizes. A write of one block is atomic.
pub const BLOCK_BYTES: u64 = 4096;
/// The longest read or write.
pub const REQUEST_BYTES_MAX: u64 = 32 << 20;
/// The largest disk.
pub const DISK_BYTES_MAX: u64 = 64 << 40;

/// [`BLOCK_BYTES`] for indexing buffers.
const BLOCK: usize = BLOCK_BYTES as usize;
