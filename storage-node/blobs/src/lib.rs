//! Blobs, and the contract of a device that stores them.
//!
//! [`Blob`] is the unit of transfer, [`BlobStore`] is the contract, and [`conformance`] tests that contract. The crate also has
//! an in-memory device, a fault-injecting device, and the set of a node's open devices.
//!
//! Knows: the structure of blobs, their checksums, and the memory alignment that devices need ([`PayloadBuffer`]).
//! Must not know: files, rings, the network.

mod blob;
mod blob_store;
pub mod conformance;
mod device_set;
mod error;
mod faulty_device;
mod memory_device;
mod payload_buffer;

pub use blob::{
    BLOB_BYTES_MAX, Blob, BlobFault, BlobHeader, BlobKey, BlobSlice, FRAME_BYTES, FRAMES_MAX, KEY_BYTES, Pieces,
    frame_span, frames_of,
};
pub use blob_store::{
    BlobStore, DeviceState, Digest, FULL_PERMILLE, LIST_MAX, Purpose, REMOVE_BATCH, RESERVE_PERMILLE, Usage, permille,
};
pub use device_set::DeviceSet;
pub use error::DeviceError;
pub use faulty_device::FaultyDevice;
pub use memory_device::MemoryDevice;
pub use payload_buffer::{ALIGNED_BYTES_MIN, ALIGNMENT_BYTES, ArrivingPayload, PayloadBuffer};

/// The folder inside a device's folder in which its node keeps scheduled backups of the metadata.
pub const BACKUPS_FOLDER: &str = "metadata-backups";
