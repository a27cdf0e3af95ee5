//! The shards of one node: Raft groups over one ordered store.
//!
//! ```text
//!  propose ─> packer ─> raft ──append──> log ──> writer thread ──> store: write, one sync for all shards
//!                        │ commits                                    ^
//!                        └─────> machine ─> state: apply ─────────────┘ rows + applied id, unsynced, same WAL
//!  query ──> read index (at most one round for all) ─> applied? ─> view of the store ─> metadata::query::answer
//! ```
//! Read in this order: `wire::calls` (external requests), `shards` (a node), `group` (one replica), `packer`, `stamp` (shard
//! time), `log` and `writer` (durability), `state` (rows), `read_index` and `leadership`, `snapshot`, `network` and `incoming`
//! (between nodes), `opening` (startup), `room` (which writes a full disk still accepts), `shrinking` (how it frees space).
//!
//! # Guarantees
//! - **DUR-1** A proposal is acknowledged after its entry is synced on a majority: a follower confirms an append only after
//!   `writer` has synced it, and a leader waits for its own sync before it acts on a commit (`own_sync`).
//! - **DUR-4** A failed sync is never retried; every shard of the node stops ([`ShardFault::Fatal`]). If the disk was full,
//!   `reopening` closes the store and reopens it with the startup checks once there is space.
//! - **CON-1** Commands carry request ids. `metadata::apply` stores the responses in the shard's rows, so a retry at any leader
//!   gets the original response. Reads wait for a read index that a majority confirmed after they began; there are no leases.
//! - **CON-2** The rows of an acknowledged entry are visible before its response is sent.
//! - **MEM-1** Queues, caches, batches, pools and pages have named limits, and snapshots are transferred in parts.
//!
//! # DUR-5: a store that has lost data does not vote
//! Every store has a random *incarnation*. After each sync, a small file next to the database records the sequence number that
//! the sync covered. A database that opens below that number has lost synced writes, and an empty database next to such a file
//! was wiped. Both open *quarantined*: Raft does not start, and every request returns [`ShardFault::Quarantined`] with a message
//! that says what to do.
//!
//! Peers detect a folder that was wiped entirely. Each Raft request and response carries its sender's incarnation and the one
//! that it expects at the receiver. Every node durably records the first incarnation that it sees for each node id, or that a
//! leader names (`introductions`), and rejects any other. A node that is rejected this way quarantines itself. It rejoins as a new
//! member, with an empty store and a new incarnation. `renewal` has the steps, `store_identity` the decision table, and
//! `synced_note` the file.
//!
//! If no majority is left, an operator decides (`recovery`). If only a replica's rows have diverged, it fetches them again
//! without these steps (`comparing`). A replica that cannot read some of its rows keeps voting until the others no longer need it
//! (`damage`). A replica whose node has left the shard is deactivated (`departure`) and then erased (`removal`).
//!
//! # Consequences of using openraft 0.9
//! - It awaits each append, so throughput comes from packing ([`Packing`]), and `own_sync` lets leader and followers sync in
//!   parallel.
//! - It sends a message for each commit: `commit_notice` skips those that the next entry makes redundant.
//! - It triggers snapshots and purges by entry count: `upkeep` triggers them by size and age ([`LogLimits`]).
//! - It purges the log while a snapshot is still being installed: `log` makes that purge durable only with the install.
//! - Its timers are fixed, and shorter than a slow sync: `runtime` disables its deadlines, and `elections` postpones its
//!   elections.
//! - It has no leadership transfer: `handover` builds one from an election that the leader itself requests.
//!
//! Knows: Raft, RocksDB, the transport trait. Must not know: sockets, objects, what commands mean.
//!
//! [`ShardFault::Fatal`]: wire::calls::ShardFault::Fatal
//! [`ShardFault::Quarantined`]: wire::calls::ShardFault::Quarantined

pub(crate) mod added_id;
mod adding;
mod backup;
mod backup_file;
mod backup_output;
mod backup_reader;
mod balance;
mod commit_notice;
mod comparing;
pub mod continuous;
mod coverage;
mod damage;
mod departure;
mod disk_waits;
mod divergence;
mod earlier_state;
mod elections;
mod envelope;
mod export;
mod fail_stop;
mod faulty;
mod feed;
mod founding;
mod freshness;
mod group;
mod groups;
mod handover;
mod identity_row;
mod incoming;
mod introductions;
mod late_store;
mod layout;
mod leadership;
mod limits;
mod lineage;
mod load;
mod log;
mod machine;
mod memory;
mod network;
mod node_parts;
mod opening;
mod options;
mod own_sync;
mod packer;
mod peers;
mod pool;
mod read_index;
mod recovery;
mod recovery_backup;
mod recovery_plan;
mod removal;
mod renewal;
mod reopening;
mod replication_report;
mod restore;
mod retention;
mod rocks;
mod rocks_shrinking;
mod room;
mod rounds;
mod row_store;
mod runtime;
mod serve;
mod shard_rows;
mod shards;
mod shrinking;
mod snapshot;
mod stamp;
mod state;
mod store_identity;
mod sync_times;
mod synced_note;
mod tidier;
mod types;
mod under_way;
mod upkeep;
mod watch;
mod writer;

pub(crate) use adding::founded_by;
pub(crate) use backup::DataHolder;
pub use backup::{BackedUp, ON_METADATA_DISK};
pub(crate) use balance::home;
pub(crate) use coverage::Coverage;
pub use faulty::{FaultyStore, StoreFaults};
pub(crate) use late_store::holds_store;
pub use limits::Limits;
pub use memory::MemoryStore;
pub use opening::OpenError;
pub(crate) use opening::space as metadata_space;
pub use options::{Damage, OwnDisk, Packing, RaftTimers, ShardOptions, Upkeep};
pub use recovery_plan::{
    BackupChoice, BackupSurvey, LogPosition, NoPlan, RecoveryPlan, Replica, ShardRecovery, StoreReport, StoreSurvey,
    plan_recovery, plan_with_backup,
};
pub use renewal::{Newcomer, VOTERS_MIN};
pub(crate) use restore::RECOVERED;
pub use restore::{RESTORED_KEY, RESTORED_TABLE, Restored, check_no_store, restore, restore_continuous};
pub use retention::LogLimits;
pub use rocks::{OpenFailed, RocksMemory, RocksStore};
pub use room::DiskSpace;
pub use row_store::{ReadPurpose, ReadSpaces, RowStore, Space, SpaceRow, StoreFailed, WriteSet};
pub use shards::Shards;
pub use stamp::CLOCK_SKEW_MAX_MS;
pub use store_identity::StoreIdentity;
pub use sync_times::SLOW_SYNC;

#[cfg(test)]
mod conformance_tests;
#[cfg(test)]
mod released;
#[cfg(test)]
mod rocks_tests;
#[cfg(test)]
mod rocks_wal_tests;
#[cfg(test)]
mod suite_tests;

#[cfg(test)]
pub(crate) use released::messages;
