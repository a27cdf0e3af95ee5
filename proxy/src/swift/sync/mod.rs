//! Container sync: sends a container's objects and deletions, in the background, to another container in this cluster or in
//! another Swift-compatible cluster.
//!
//! ```text
//! write over any API -> the bucket's shard queues the key (in one log entry) -------+
//! X-Container-Sync-To -> record of the container; its worker queues all keys -------+-> queue in the shard
//!                                                                                       |
//!   worker   holds a lease, reads the queue in order, sends each key's state      <-----+
//!            PUT and DELETE with the write's timestamp, then removes the queue entries
//!   incoming signature -> the write gets that timestamp, unless the stored state is at least as new
//! ```
//! The queue and the record are stored in the metadata plane, so if a worker dies, any other proxy's worker resumes where it
//! stopped. Sending a change twice is harmless, because the second one is not newer.
//!
//! Knows: Swift's container sync. Must not know: how the queue is stored.

mod incoming;
mod realms;
mod record;
mod send;
mod sender;
mod worker;

pub use realms::{SyncOptions, SyncRealm};

pub(crate) use incoming::{Elsewhere, handle, judge};
pub(crate) use realms::Realms;
pub(crate) use record::{Intent, arrange, is_source};
pub(crate) use worker::{Leases, round, run_forever};

/// The header and setting that says where a container is sent to.
pub(crate) const TO: &str = "x-container-sync-to";
/// The header and setting with the key that both containers share.
pub(crate) const KEY: &str = "x-container-sync-key";
