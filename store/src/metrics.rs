//! The names of this crate's metrics. Each name has its unit last.

/// Bytes of bodies stored, counted once whatever the number of copies.
pub(crate) const WRITTEN_BYTES: &str = "halo_store_written_bytes";
/// Bytes of bodies read and verified.
pub(crate) const READ_BYTES: &str = "halo_store_read_bytes";
/// Copies asked of devices, by `outcome` (stored, failed, given_up).
pub(crate) const REPLICA_WRITES: &str = "halo_store_replica_writes_total";
/// Chunks committed with less than all their primaries.
pub(crate) const SHORT_CHUNKS: &str = "halo_store_short_chunks_total";
/// Writes that found no quorum.
pub(crate) const NO_QUORUM: &str = "halo_store_no_quorum_total";
/// Commits whose ring was retired meanwhile, so that their copies were placed again.
pub(crate) const PLACED_AGAIN: &str = "halo_store_placed_again_total";
/// Copies met by reads that fail their checksum (INT-1).
pub(crate) const CORRUPT_COPIES: &str = "halo_store_corrupt_copies_total";
/// Copies met by reads that their disk does not read.
pub(crate) const UNREADABLE_COPIES: &str = "halo_store_unreadable_copies_total";
/// Copies that a primary should have and has not.
pub(crate) const ABSENT_COPIES: &str = "halo_store_absent_copies_total";
/// Reads of referenced chunks of which no copy is good.
pub(crate) const LOST_READS: &str = "halo_store_lost_reads_total";
/// Second copies asked because the first was slow.
pub(crate) const HEDGED_READS: &str = "halo_store_hedged_reads_total";
/// Reads of erasure coded chunks that had to decode.
pub(crate) const DEGRADED_READS: &str = "halo_store_degraded_reads_total";
/// Findings of readers not told to the shard because too many were on their way.
pub(crate) const UNTOLD_FINDINGS: &str = "halo_store_untold_findings_total";
/// Bodies that were broken off, their blobs removed at once or left to the collector, by `removal` (now, later).
pub(crate) const UNFINISHED_BODIES: &str = "halo_store_unfinished_bodies_total";
/// Waits for memory that were in vain, by `pool`. A body that got none of `seats` went on in small
/// chunks, one that got none of `read` for a long slice asks again for a short one; others were refused.
pub(crate) const POOL_REFUSALS: &str = "halo_store_pool_refusals_total";
/// Bytes in use, by `pool`.
pub(crate) const POOL_USED_BYTES: &str = "halo_store_pool_used_bytes";
/// Deletions and changes of retention that object lock refused.
pub(crate) const LOCK_REFUSALS: &str = "halo_store_lock_refusals_total";
/// Versions and uploads that expired, `by` which setting.
pub(crate) const EXPIRED: &str = "halo_store_expired_total";
/// Data keys that were made for new objects and uploads, by `method`.
pub(crate) const ENCRYPTED: &str = "halo_encryption_data_keys_total";
/// Requests that failed because a key was not available.
pub(crate) const KEY_FAILURES: &str = "halo_encryption_key_failures_total";
/// Bytes that lifecycle rules moved to another storage class.
pub(crate) const MOVED_BYTES: &str = "halo_lifecycle_moved_bytes_total";
/// Moves that failed and will be tried again.
pub(crate) const MOVE_FAILURES: &str = "halo_lifecycle_move_failures_total";
