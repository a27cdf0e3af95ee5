//! Images for machines: the OpenStack Image API v2 over the cluster's own objects and records.
//!
//! Knows: what an image is, the life of its bytes, who sees it, how it lies in its bucket, and how clients speak of it.
//! Must not know: disks, Raft, machines, how tokens are made, what is inside of a disk format.
//!
//! ```text
//! openstack::router --api--> handler --> Images --changes of records, in one entry--> store
//!                                          |  upload: lease, digests, inspector --object and records in one entry--> store
//!                                          `- watch: ends uploads whose process is gone
//! ```
//! An image is two records, its places in lists and its project's counters (`rows.rs` draws them). Each change of it is
//! one entry of its shard's log, all or nothing, so no image is half made, and no counter is ever wrong.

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
pub use source::{Connection, Destinations, Internet, Network};
pub use taps::HashAlgo;
pub use volumes::{VolumeImage, retain_free_properties};
