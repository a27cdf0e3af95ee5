//! One disk: immutable blobs in append-only segments, with an index that is only a cache of them.
//!
//! ```text
//! put ----> queue ----> writer thread: append a group, one fdatasync, index batch unsynced, response
//! read ---> index ----> one pread of the record; CRCs are sent with the bytes, the last hop verifies
//! open ---> folder, newest segment's tail, replay of the records that the index lacks
//! zeros ---> are not written: a long payload of only zeros is a hole in the segment file
//! reclaim-> copy what is needed through the writer, sync, switch, sync the index, delete the old segment;
//!           or, without room for copies: void records over the dead ones, sync, holes in the file
//! ```
//! Read in this order: the crate `blobs` (the data types and the contract), `record` (the on-disk format), `index`, `accounts`
//! (space accounting and its decisions), `writer`, `holes`, `recovery`, `reclaim`, `voids`, `disk_device` (the async
//! interface).
//!
//! - DUR-1: a put is acknowledged after the sync that covers it, and a repeated put after the stored copy was read and
//!   verified.
//! - DUR-2: a segment is deleted only after its live records were rewritten and synced, and the index was updated and synced.
//! - DUR-3: a removed blob never reappears, because a tombstone outlives every older copy of its blob.
//! - DUR-4: after any prefix and permitted reordering of unsynced writes, the device reopens with all acknowledged data
//!   readable.
//! - INT-1: corrupt bytes are never served as valid. This crate verifies heads, the last hop verifies frames, and scrub
//!   verifies everything.
//!
//! Knows: one folder of one disk. Must not know: rings, replicas, shards' contents, the network.

mod accounts;
mod block_cache;
mod core;
mod cpu;
mod direct;
mod disk;
mod disk_device;
mod faulty_disk;
mod holes;
mod index;
mod memory_disk;
mod options;
mod reclaim;
mod record;
mod recovery;
mod reserve;
mod rocks_index;
mod room;
mod scrub;
mod segment;
mod status;
mod unopened;
mod voids;
mod wal_order;
mod writer;

#[cfg(test)]
mod tests;

pub use self::core::Parts;
pub use block_cache::{block_cache, tables};
pub use cpu::{UnsupportedCpu, check_cpu};
pub use disk::{Disk, DiskFile, NO_ROOM, RealDisk, lacks_room};
pub use disk_device::DiskDevice;
pub use faulty_disk::{DiskFaults, FaultyDisk};
pub use index::{Entry, Index, IndexBatch, IndexError, Kill, MapIndex, SegmentRow};
pub use memory_disk::MemoryDisk;
pub use options::{DeviceOptions, GROUP_BYTES_MAX, OnEmpty, SEGMENT_BYTES_MAX};
pub use reclaim::ReclaimReport;
pub use record::{Identity, fuzz as fuzz_record};
pub use recovery::OpenReport;
pub use rocks_index::RocksIndex;
pub use scrub::ScrubReport;
pub use wal_order::{ordered_wal_options, wal_check_misjudges};
