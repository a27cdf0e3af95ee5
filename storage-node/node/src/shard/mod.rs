//! The shards of one node: Raft groups over one ordered store.
//!
//! ```text
//!  propose ─> packer ─> raft ──append──> log ──> writer thread ──> store: write, one sync for all shards
//!                        │ commits                                    ^
//!                        └─────> machine ─> state: apply ─────────────┘ rows + applied id, unsynced, same WAL
//!  query ──> read index (at most one round for all) ─> applied? ─> view of the store ─> metadata::query::answer
//! ```
//! Read in this order: `wire::calls` (what is asked from outside), `shards` (a node), `group` (one replica), `packer`,
//! `stamp` (shard time), `log` and `writer` (durability), `state` (rows), `read_index` and `leadership`, `snapshot`, `network` and
//! `incoming` (between nodes), `opening` (start), `room` (what a full disk still takes), `shrinking` (how it gets room).
//!
//! # Promises kept here
//! - **DUR-1** A proposal is answered after its entry is synced on a majority: a follower confirms an append only
//!   after `writer` has synced it, and a leader waits for its own sync before it acts on a commit (`own_sync`).
//! - **DUR-4** A failed sync is never retried; every shard of the node stops ([`ShardFault::Fatal`]). Where the disk was
//!   full, `reopening` closes the store and opens it anew, with the checks of a start, once there is room.
//! - **CON-1** Commands carry request ids; `metadata::apply` keeps the replies in the shard's rows, so a repeat at any
//!   leader gets the first one. Reads wait for a read index that a majority confirmed after they began; no leases.
//! - **CON-2** Rows of an acknowledged entry are visible before its reply is sent.
//! - **MEM-1** Queues, caches, batches, pools and pages have named limits; snapshots pass in parts.
//!
//! # DUR-5: a store that lost something does not vote
//! Every store has a random *incarnation*. Beside the database lies a small file that notes, after each sync, the
//! sequence number that sync has covered, so a database that opens below it has lost synced writes, and an empty one
//! beside a note was emptied. Both open *quarantined*: no Raft is started, every call answers
//! [`ShardFault::Quarantined`] with a sentence that says what to do. For a folder that was emptied altogether the
//! peers speak: each Raft message and answer shows its sender's incarnation and the one it expects at the other end;
//! every node keeps, synced, the first incarnation it met of each node id and refuses another, and a node that is told
//! so quarantines itself. It comes back as a new member, with an empty store and a new incarnation: the steps are in
//! `renewal`, the table of verdicts in `store_identity`, the file in `synced_note`. Where no majority is left an operator
//! decides: `recovery`. A replica whose rows alone went wrong takes those anew, without all this: `comparing`. One that
//! cannot read some of its rows counts until the others can do without it: `damage`. One whose node has left the shard falls
//! silent (`departure`) and is then erased (`removal`).
//!
//! # What follows from openraft 0.9
//! - It awaits each append, so throughput comes from packing ([`Packing`]), and `own_sync` lets leader and followers sync at once.
//! - It sends a message for each commit: `commit_notice` leaves out those that the next entry replaces.
//! - Its snapshots and purges go by counts: `upkeep` drives them from bytes and age ([`LogLimits`]).
//! - It purges the log while a snapshot is still being installed: `log` makes that purge durable only with the install.
//! - Its timers are fixed, and shorter than a slow sync: `runtime` lifts its deadlines, and `elections` postpones its elections.
//! - It has no leadership transfer: `handover` builds one from an election that the leader itself asks for.
//!
//! Knows: Raft, RocksDB, the trait of the wire. Must not know: sockets, objects, what commands mean.
//!
//! [`ShardFault::Fatal`]: wire::calls::ShardFault::Fatal
//! [`ShardFault::Quarantined`]: wire::calls::ShardFault::Quarantined

mod backup;
mod backup_file;
mod backup_output;
mod backup_reader;
mod balance;
mod commit_notice;
mod comparing;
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
mod late_store;
mod layout;
mod leadership;
mod limits;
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

pub(crate) use backup::DataHolder;
pub use backup::{BackedUp, ON_METADATA_DISK};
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
pub use renewal::{Newcomer, VOTERS_WANTED};
pub(crate) use restore::RECOVERED;
pub use restore::{RESTORED_KEY, RESTORED_TABLE, Restored, restore};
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
