//! The size limits and timeouts that trigger a shard's rare code paths. A server uses the defaults. The simulation picks small
//! random values, so that those paths run often.

use std::time::Duration;

/// Limits of a node's shards. Nodes may differ in all but [`Self::digest_every`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Committed entries that may wait to be applied, in bytes of the log. openraft keeps them in memory in a queue without a
    /// bound, and a node that catches up receives faster than it applies.
    pub unapplied_bytes_max: u64,
    /// How long an append waits for them to become fewer; well below the heartbeat interval.
    pub unapplied_wait_max: Duration,
    /// The log is counted and purged in groups of entries of about this many bytes.
    pub log_mark_bytes: u64,
    /// One read for replication returns at most about this many bytes, and at least one entry. At least 1.
    pub log_read_bytes_max: usize,
    /// Rows removed from the log in one batch.
    pub log_remove_rows_max: u64,
    /// Entries in one append. At least 1.
    pub append_entries_max: u64,
    /// Bytes of one batch of the writer; a larger job goes alone.
    pub writer_batch_bytes_max: usize,
    /// Jobs that may wait for the writer; beyond it appends wait. At least 1.
    pub writer_queue_max: usize,
    /// Rows of one part of a snapshot, in bytes of keys and values, and at least one row.
    pub snapshot_part_bytes: usize,
    /// How long one part may take.
    pub snapshot_part_deadline: Duration,
    /// How long the last part may take, which verifies and switches.
    pub snapshot_install_deadline: Duration,
    /// A sender of a snapshot that has sent nothing for this long is gone: it repeats a part much sooner.
    pub snapshot_silence_max: Duration,
    /// Bytes of keys and values in the change feed of the system shard.
    pub feed_bytes_max: usize,
    /// Bytes of rows in one response of the feed. At least 1.
    pub feed_page_bytes_max: usize,
    /// The digest is kept at every log index that this divides, for comparison with other replicas.
    pub digest_every: u64,
    /// How far a follower's log may be behind and still count as up to date, in entries. At least 2.
    pub well_behind_max: u64,
}

impl Limits {
    /// What a server uses.
    pub const DEFAULT: Self = Self {
        unapplied_bytes_max: 16 * 1024 * 1024,
        unapplied_wait_max: Duration::from_millis(50),
        log_mark_bytes: 1024 * 1024,
        log_read_bytes_max: 2 * 1024 * 1024,
        log_remove_rows_max: 4096,
        append_entries_max: 300,
        writer_batch_bytes_max: 8 * 1024 * 1024,
        writer_queue_max: 1024,
        snapshot_part_bytes: 512 * 1024,
        snapshot_part_deadline: Duration::from_secs(10),
        snapshot_install_deadline: Duration::from_secs(60),
        snapshot_silence_max: Duration::from_secs(120),
        feed_bytes_max: 4 * 1024 * 1024,
        feed_page_bytes_max: 512 * 1024,
        digest_every: 256,
        well_behind_max: 64,
    };
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}
