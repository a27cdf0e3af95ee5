//! VM images: the OpenStack Image API v2, on top of the cluster's own objects and records.
//!
//! Knows: images, the life cycle of their data, their visibility, their layout in the bucket, and their API documents.
//! Must not know: disks, Raft, VMs, how tokens are issued, the internals of disk formats.
//!
//! ```text
//! openstack::router --api--> handler --> Images --changes of records, in one entry--> store
//!                                          |  upload: lease, digests, inspector --object and records in one entry--> store
//!                                          `- watch: aborts uploads whose process died
//! ```
//! An image consists of two records, its index rows and its share of the project's counters (see `rows.rs`). Each change is one
//! atomic entry in the shard's log, so no image is ever partly created and no counter is ever wrong.

mod api;
mod boot;
mod document;
mod fetch;
mod filter;
mod image;
mod import;
mod lease;
mod listing;
mod metadefs;
#[cfg(test)]
mod model_tests;
mod order;
mod patch;
mod quota;
mod reserve;
mod rows;
mod service;
mod snapshot;
mod source;
mod state;
mod taps;
mod task;
mod upload;
mod volumes;
mod watch;

pub use api::{ROUTES, router};
pub use boot::{BootImage, HostTicket};
pub use service::{ImageSettings, Images, ImagesOptions};
pub use source::{Destinations, Internet, Network, Socket};
pub use taps::HashAlgo;
pub use volumes::{VolumeImage, retain_free_properties};
