//! The parts of a server's row that describe changes to its disks, size or host.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Image;
use crate::flavor::Flavor;

/// Migrations that are kept for each server. A new one overwrites the oldest.
pub(crate) const MIGRATIONS_MAX: u32 = 10;

/// Work that the host does once. It stays in the row until the host has reported its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Operation {
    pub(crate) id: Uuid,
    pub(crate) requested_ms: u64,
    pub(crate) kind: OperationKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OperationKind {
    Snapshot {
        image: Uuid,
    },
    /// The row already has the new image, and gets the old one back after a failure.
    Rebuild {
        old_image: Box<Image>,
    },
    Evacuate,
    /// The first half of a cold migration: the old host stops the VM.
    Leave(Move),
    /// The second half with release 0.3: the new host takes it over.
    Arrive {
        revert: bool,
    },
    Resize,
    ConfirmResize,
    RevertResize,
    Rescue,
    Unrescue,
    /// One host sends the VM to another.
    Transfer(Box<Transfer>),
    Shelve(ShelveStage),
    Unshelve,
}

/// See the module `migration`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transfer {
    /// The host that the server is not on.
    pub(crate) peer: String,
    /// That of the destination.
    pub(crate) zone: String,
    /// None for a live migration.
    pub(crate) cold: Option<Move>,
    /// In any other, the reports below may be out of date.
    pub(crate) timeline: u64,
    /// That of files which the destination had yet to delete, or 0.
    pub(crate) obsolete_generation: u64,
    pub(crate) is_cancelled: bool,
    pub(crate) is_forced: bool,
    pub(crate) is_sent: bool,
    pub(crate) is_received: bool,
    /// The destination has given up.
    pub(crate) is_rejected: bool,
    pub(crate) has_moved: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ShelveStage {
    Stop,
    Upload,
    Verify,
    Remove,
}

/// Lasts from the request to shelve until the server runs again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shelf {
    /// The image for a local root disk.
    pub(crate) snapshot: Option<Uuid>,
    /// The same once it is complete.
    pub(crate) image: Option<Image>,
    /// That of its last placement.
    pub(crate) generation: u64,
    /// The host that keeps the root disk as a copy, and until when: a backup from before has the server there, and lacks the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) copy: Option<(String, u64)>,
}

/// Why the service itself began a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Cause {
    Drain(Uuid),
    Balance,
}

/// Where a migration should go.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Move {
    /// None lets the scheduler choose.
    pub(crate) host: Option<String>,
    /// It undoes the previous migration.
    pub(crate) revert: bool,
    /// It needs no confirmation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_final: bool,
}

/// Both flavors stay reserved from the request until the host has confirmed or reverted it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Resize {
    pub(crate) old: Flavor,
    pub(crate) new: Flavor,
    /// It is confirmed as soon as it has succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_final: bool,
}

/// A resize, a migration or an evacuation, for the migrations list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Migration {
    pub(crate) id: Uuid,
    pub(crate) server: Uuid,
    /// How many migrations the server had before.
    pub(crate) number: u32,
    pub(crate) status: MigrationStatus,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cold_migration: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_live: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<Cause>,
    /// Counts those with the same cause in a row.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub(crate) attempt: u64,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    pub(crate) source: String,
    /// The same as `source` for a resize.
    pub(crate) destination: String,
    pub(crate) old_flavor: String,
    pub(crate) new_flavor: String,
    pub(crate) user: String,
    pub(crate) project: String,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
}

/// Serialized under Nova's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MigrationStatus {
    Migrating,
    /// A resize awaits confirmation.
    Finished,
    Confirming,
    Confirmed,
    Reverting,
    Reverted,
    /// An evacuation succeeded.
    Done,
    Error,
    /// This and the following are for live migrations.
    Preparing,
    Running,
    Completed,
    Cancelled,
}
