//! Reports of events on one VM. The agent retries a report until it receives a [`Verdict`], so delivery is at least once.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, DEVICES_MAX, REASON_BYTES_MAX, STEPS_MAX};
use crate::{NamedVolume, Power, Reboots};

/// What happened to one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// As in [`Poll::agent`](crate::Poll::agent). `starting` is refused to any but the one that polled last.
    pub agent: Uuid,
    /// The machine.
    pub machine: Uuid,
    /// The generation that this is about. A report about an older one than the row's is refused.
    pub generation: u64,
    /// What happened.
    pub event: Event,
    /// How many reboots are done.
    #[serde(default)]
    pub reboots: Reboots,
    /// What was done since the last accepted report, and how long it took.
    #[serde(default, deserialize_with = "bounds::list::<STEPS_MAX, _, _>")]
    pub steps: Vec<Step>,
    /// The names of the volumes that the guest has now, or will have when it starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "bounds::list::<DEVICES_MAX, _, _>")]
    pub names: Vec<NamedVolume>,
}

/// What can happen to a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Event {
    /// It will be started as soon as this is accepted, and not otherwise. From then on it may run.
    Starting,
    /// It runs: it was started, or rebooted.
    Running,
    /// It is off.
    Stopped {
        /// Why.
        cause: StopCause,
    },
    /// This generation does not run here, and will not be tried again.
    Failed {
        /// For the machine's user.
        #[serde(deserialize_with = "bounds::text::<REASON_BYTES_MAX, _>")]
        reason: String,
        /// Another try may do better: a server did not answer, a disk was full. False when the image or the machine is
        /// at fault.
        again: bool,
    },
    /// It is paused, as requested.
    Paused,
    /// It is off, with its memory saved.
    Suspended,
    /// This host's copy of an evacuated VM is off. Its disks are still here.
    Evacuated,
    /// An operation succeeded.
    OperationDone {
        /// The operation.
        id: Uuid,
        /// What the VM does now; a suspended one is stopped.
        power: Power,
    },
    /// An operation failed, and the disks are as they were before it. The VM returns to its desired state once that no
    /// longer has the operation.
    OperationFailed {
        /// The operation.
        id: Uuid,
        /// For the VM's user.
        #[serde(deserialize_with = "bounds::text::<REASON_BYTES_MAX, _>")]
        reason: String,
        /// What the VM does now.
        power: Power,
    },
    /// The VM has the volume, or will have it when it starts.
    VolumeAttached {
        /// The attachment.
        attachment: Uuid,
    },
    /// The VM no longer has the volume.
    VolumeDetached {
        /// The attachment.
        attachment: Uuid,
    },
    /// The VM did not get the volume.
    AttachFailed {
        /// The attachment.
        attachment: Uuid,
        /// For the VM's user.
        #[serde(deserialize_with = "bounds::text::<REASON_BYTES_MAX, _>")]
        reason: String,
    },
    /// The VM still has the volume.
    DetachFailed {
        /// The attachment.
        attachment: Uuid,
        /// For the VM's user.
        #[serde(deserialize_with = "bounds::text::<REASON_BYTES_MAX, _>")]
        reason: String,
    },
    /// Only [`Report::names`] is new.
    VolumesRenamed,
    /// The VM cannot start or continue until a volume is available.
    Waiting {
        /// For the VM's user. None once it no longer waits.
        #[serde(deserialize_with = "bounds::maybe_text::<REASON_BYTES_MAX, _>")]
        reason: Option<String>,
    },
    /// The guest has posted its password. The report's generation does not matter.
    Password {
        /// As it was posted.
        #[serde(deserialize_with = "bounds::text::<{ bounds::PASSWORD_BYTES_MAX }, _>")]
        password: String,
    },
    /// A migration has reached a stage.
    Migration {
        /// The migration.
        id: Uuid,
        /// The stage.
        stage: crate::migration::Stage,
    },
    /// The VM can send only while the host has its lease.
    Leased {
        /// [`Machine::lease`](crate::Machine::lease).
        policy: u64,
        /// That of the desired state.
        revision: u64,
    },
    /// Nothing of it is left here.
    Deleted,
    /// Something newer.
    #[serde(other)]
    Other,
}

/// A failure on which the compute service acts. It is sent as the reason of [`Event::Failed`], which is all that agents of
/// release 0.3 send, so those words must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The VM has run on this host, and its disk is not there.
    DiskIsGone,
}

impl FailureKind {
    /// How it is sent, and what the VM's user reads.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::DiskIsGone => "the VM's disk is missing from its host and will not be recreated",
        }
    }

    /// The kind that an event reports, if any.
    #[must_use]
    pub fn of(event: &Event) -> Option<Self> {
        match event {
            Event::Failed { reason, .. } if reason.starts_with(Self::DiskIsGone.reason()) => Some(Self::DiskIsGone),
            _ => None,
        }
    }
}

/// Why a machine is off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StopCause {
    /// It was wanted so.
    Wanted,
    /// The guest shut itself down. The row should want it stopped from now on, as the guest does.
    Guest,
    /// The guest or its QEMU broke down. The row should want it stopped from now on.
    Crashed,
    /// Something newer.
    #[serde(other)]
    Other,
}

/// One thing that the agent did, for the events of an instance action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// What.
    pub kind: StepKind,
    /// When it began, in milliseconds since the Unix epoch.
    pub began_ms: u64,
    /// When it ended.
    pub ended_ms: u64,
    /// Why it failed, if it did.
    #[serde(default, deserialize_with = "bounds::maybe_text::<REASON_BYTES_MAX, _>")]
    pub error: Option<String>,
}

/// What the agent does for a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepKind {
    /// Its image was brought to this host, or waited for.
    FetchImage,
    /// Its root disk and config drive were made.
    MakeDisks,
    /// Its networks were made ready.
    MakeNetworks,
    /// Its domain was defined.
    Define,
    /// Its domain was started, and its cards joined their networks.
    Start,
    /// It was asked to shut down, or ended.
    Stop,
    /// It was rebooted.
    Reboot,
    /// Its memory was saved.
    Suspend,
    /// Its root disk was copied.
    Snapshot,
    /// That copy was uploaded.
    UploadImage,
    /// It was removed.
    Delete,
    /// Something newer.
    #[serde(other)]
    Other,
}

/// What the records say to a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// The row has it. A refused `starting` means: do not start; poll again.
    pub accepted: bool,
    /// Why not.
    #[serde(default, deserialize_with = "bounds::maybe_text::<REASON_BYTES_MAX, _>")]
    pub why: Option<String>,
    /// The row's revision now. After a machine stopped by itself the agent acts on no older wish for it.
    #[serde(default)]
    pub revision: u64,
}
