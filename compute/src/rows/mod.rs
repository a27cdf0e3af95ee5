//! The stored records of VMs and hosts.
//!
//! All are records of the bucket `machines` of the project `:compute`, which no S3 or Swift request can address. They are stored
//! in one key shard, so one log entry can change all related records. Names are text, with slashes between their parts:
//!
//! ```text
//! server/ID                      Server      a VM, complete except for its user data
//! list/PROJECT/NEWEST/ID         Server      the same value: a project's VMs, newest first
//! all/NEWEST/ID                  -           every project's VMs, newest first
//! actions/ID                     Actions     the actions performed on the VM, and their durations
//! data/ID                        text        the VM's user data, in Base64
//! migration/ID/SLOT              Migration   its latest resizes, migrations and evacuations
//! snapshot/IMAGE                 Pending     a snapshot whose image may still lack its data
//! copies/ID                      -           it has copies on hosts that it was evacuated from
//! used/PROJECT/instances         counter     the quota that a project's VMs use
//! used/PROJECT/cores             counter
//! used/PROJECT/ram               counter     in MiB
//!
//! key/USER/NAME                  Keypair
//! used/USER/key_pairs            counter
//!
//! host/NAME                      Host        a host, the hash of its agent's key, and its capacity for VMs
//! room/NAME/vcpus                counter     the capacity that VMs use
//! room/NAME/memory_mib           counter
//! room/NAME/disk_gib             counter
//! here/NAME/ID                   Assignment  a VM's desired state on the host
//! surveyed                       number      the timeline for which all hosts have reported their VMs; see `hosts::survey`
//! news/NAME                      -           written with every assignment: its version is the host's revision
//! ```
//! NEWEST consists of the creation time and the VM's position in the request, inverted so that the newest sorts first.
//! `history` and `servers::list` describe the records of deleted servers, usage and sort indexes.
//! `volumes` describes those of unfinished changes to attachments, and `maintenance` those of restarts and balancing.
//! The crate `ledger` encodes the values. The crate `network` has further records in this bucket.

mod actions;
mod ec2;
mod host;
mod image;
mod keypair;
mod mapping;
pub(crate) mod names;
mod operation;
mod scheduling;
mod server;

pub use ledger::UnreadableRow;
pub(crate) use ledger::{Stored, encode, stored, stored_rows};

pub(crate) use actions::{Action, Actions, Event, Verb};
pub use ec2::{ClientToken, Ec2Settings};
pub(crate) use host::{Assignment, Drain, Host, Loss, LossStage};
pub(crate) use image::{BootFile, Image};
pub(crate) use keypair::{KeyKind, Keypair};
pub(crate) use mapping::{Mapping, MappingState};
pub(crate) use operation::{
    Cause, MIGRATIONS_MAX, Migration, MigrationStatus, Move, Operation, OperationKind, Resize, Shelf, ShelveStage,
    Transfer,
};
pub(crate) use scheduling::{Aggregate, DEFAULT_ZONE, GroupPolicy, Scheduling, ServerGroup};
pub(crate) use server::{DesiredState, Fault, Key, Lock, Placement, Server, Surveyed};

fn is_zero(number: &u64) -> bool {
    *number == 0
}

#[cfg(test)]
mod tests;
