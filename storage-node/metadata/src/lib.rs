//! The cluster's metadata, and the state machine that changes it.
//!
//! Knows: buckets, keys, versions, multipart uploads, small records; the commands that change them, the queries that read them,
//! and `apply`, the pure function from state and command to reply. Rows are accessed through the [`rows`] traits.
//! Must not know: Raft, RocksDB, HTTP, clocks, randomness, and the bytes of blobs (only the inline bytes of small objects).
//!
//! A *shard* is an ordered set of rows that only [`apply`](apply::apply_batch) changes. Shard 0 (the system shard) owns bucket
//! names and the records that every process needs. The others (key shards) own the keys of their buckets and the records that
//! services store with those keys, so that one log entry can change both.

pub mod access;
pub mod apply;
pub mod begun;
pub mod class;
pub mod clock_guard;
pub mod codec;
pub mod command;
pub mod encryption;
pub mod extensions;
mod fences;
pub mod foreign;
pub mod growth;
pub mod keys;
pub mod lifecycle;
pub mod lock;
pub mod model;
pub mod multipart;
mod occupied;
pub mod outbox;
pub mod query;
mod quota;
mod read;
pub mod reply;
pub mod rows;
pub mod shard_weights;
mod skip_ids;
mod values;

pub use fences::{FENCE_PREFIX, fence_removals};
pub use occupied::occupied_buckets;
pub use quota::Quota;
pub use skip_ids::skip_lost_ids;

/// The newest version of the outcomes that commands have in this program. During an upgrade old and new replicas apply
/// the same entries, and their rows must not differ; so a command that exists keeps its outcome until the shard's own row
/// says otherwise ([`Command::RaiseApplyVersion`](command::Command::RaiseApplyVersion)). A new shard begins with version 0 as
/// well, since a founder may run the release before, and is told as soon as all founders have said that they know the newest;
/// an upgraded one a day after every node has, and until then the release before can be started again.
///
/// | Version | From it on |
/// |--:|---|
/// | 0 | the outcomes of release 0.1 |
/// | 1 | what ends and has many rows is taken apart by several entries; parts can be read until their blobs are gone |
/// | 2 | a bucket's quota holds |
/// | 3 | object lock, lifecycle rules, encryption, storage classes and [access] settings; rows may have [extensions]; jumps of shard time are recorded |
/// | 4 | new buckets are placed by the [weights](shard_weights) of the shards; shards may have five voters, which release 0.3 would reduce to three; [foreign] versions, and [queues](outbox) of replicas and events; larger inline objects of volumes |
pub const APPLY_VERSION: u32 = 4;
/// The apply version of release 0.4, from which shards may have five voters, be added, and be backed up continuously.
pub const RELEASE_0_4_SINCE: u32 = 4;
/// The apply version from which a shard may be sent the commands and queries of object lock and lifecycle.
pub const LOCK_AND_LIFECYCLE_SINCE: u32 = 3;
/// The project of the buckets that hold the blocks of volumes. No project of a user has a colon in its id.
pub const VOLUME_PROJECT: &str = ":volume-data";
/// A day in milliseconds.
pub const DAY_MS: u64 = 86_400_000;
/// From this version of outcomes on a shard holds buckets to their [`Quota`].
pub const QUOTAS_HOLD_SINCE: u32 = 2;
/// An inline object's largest size in bytes; anything longer goes to blobs.
pub const INLINE_BYTES_MAX: usize = 4096;
/// The same for the objects of [`VOLUME_PROJECT`], from [`RELEASE_0_4_SINCE`] on: a database's page then waits for one sync.
pub const VOLUME_INLINE_BYTES_MAX: usize = 16 << 10;
/// The longest stream in bytes: what one body may have, whoever sends it.
pub const STREAM_BYTES_MAX: u64 = 1 << 40;
/// A key's largest size in bytes (AWS: 1024 bytes of UTF-8; Swift's limit is configured to the same).
pub const KEY_BYTES_MAX: usize = 1024;
/// The largest number of parts of one multipart upload (AWS).
pub const PARTS_MAX: u16 = 10_000;
/// The longest name of a bucket's record, in bytes; the shortest has 1.
pub const RECORD_NAME_BYTES_MAX: usize = 1024;
/// The largest value of a bucket's record, in bytes.
pub const BUCKET_RECORD_BYTES_MAX: usize = 256 << 10;
/// How many records that are asked for by name are read at one moment, however large they are.
pub const NAMED_RECORDS_MIN: usize = 4;
/// The largest number of changes of records in one command.
pub const RECORD_CHANGES_MAX: usize = 4096;
/// The largest size of a command's names and values of records together, in bytes: about what one Raft entry carries.
pub const RECORD_CHANGES_BYTES_MAX: usize = 1 << 20;
/// The largest page a listing query returns, in entries (keys and common prefixes together).
pub const PAGE_MAX: usize = 10_000;
/// How long a shard remembers a request's reply, in milliseconds of its own time.
pub const REQUEST_WINDOW_MS: u64 = 300_000;
/// How long a completed multipart upload answers a repeated Complete, in milliseconds of shard time.
pub const COMPLETED_UPLOAD_MS: u64 = 7 * 86_400_000;
/// How long after its id was drawn a stream may still be committed, in milliseconds of shard time (DUR-3: see
/// [`apply`]).
pub const STREAM_LIFE_MS: u64 = 7 * 86_400_000;
/// How long a bucket that keeps deletions remembers one, in milliseconds of shard time: a write from elsewhere that is
/// older than the deletion and comes later than this is taken (Swift's `reclaim_age` is the same).
pub const DELETION_LIFE_MS: u64 = 7 * 86_400_000;
/// How far ahead of shard time a write from elsewhere may be dated, in milliseconds: its writer's clock is wrong.
pub const WRITTEN_AHEAD_MS: u64 = 86_400_000;
/// How far the time in a [`WriteId`](ids::WriteId) may lie ahead of shard time, in milliseconds: beyond it the writer's
/// clock is wrong, or the id was not made by [`WriteId::new`](ids::WriteId::new).
pub const STREAM_AHEAD_MS: u64 = 3_600_000;
