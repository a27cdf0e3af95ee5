//! Volumes, attachments and snapshots as they are stored, with the indexes and counters that follow from each.

use std::collections::BTreeMap;

use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::PolicyId;
use uuid::Uuid;
use volume_disk::DiskId;

use crate::backups::Restore;
use crate::names;
use crate::quota::{GIGABYTES, SNAPSHOTS, VOLUMES};
use crate::table::{Row, not_found};
use crate::transfers::Transfer;

pub(crate) const GIB: u64 = 1 << 30;

/// Properties that users set.
pub type Metadata = BTreeMap<String, String>;

/// The state of a volume or snapshot. All but `Ready` and `Error` have a job that ends them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// Its disk may not exist yet.
    Creating,
    /// It can be used.
    Ready,
    /// It is growing.
    Extending {
        /// The new size.
        size_gib: u64,
    },
    /// It is being copied to an image.
    Uploading {
        /// The new image.
        image: Uuid,
    },
    /// Its data is moving to another storage policy.
    Retyping {
        /// Random, so that the job of an earlier request cannot end this one.
        request: Uuid,
        /// The new type.
        volume_type: Uuid,
        /// That type's policy.
        policy: PolicyId,
    },
    /// A backup is about to replace its data.
    Restoring,
    /// Its disk may be gone already.
    Deleting,
    /// It could not be created.
    Error,
}

impl State {
    pub(crate) fn status(self) -> &'static str {
        match self {
            Self::Creating => "creating",
            Self::Ready => "available",
            Self::Extending { .. } => "extending",
            Self::Uploading { .. } => "uploading",
            Self::Retyping { .. } => "retyping",
            Self::Restoring => "restoring-backup",
            Self::Deleting => "deleting",
            Self::Error => "error",
        }
    }

    pub(crate) fn is_settled(self) -> bool {
        matches!(self, Self::Ready | Self::Error)
    }
}

/// What a new volume contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// Zeros.
    #[default]
    Blank,
    /// An image's data.
    Image(Uuid),
    /// A snapshot's data.
    Snapshot(Uuid),
    /// Another volume's data.
    Volume(Uuid),
    /// A backup's data.
    Backup(Uuid),
}

/// How far an attachment is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AttachStatus {
    /// It has no host yet.
    Reserved,
    /// Its host may connect.
    Attaching,
    /// The VM has the disk.
    Attached,
    /// The VM is giving the disk up.
    Detaching,
}

/// The right of one host to open a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// Its id.
    pub id: Uuid,
    /// The VM.
    pub server: Option<Uuid>,
    /// The device name that was requested.
    pub device: Option<String>,
    /// None from release 0.3, and until the VM has the disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) in_guest: Option<GuestDevice>,
    /// The host that may open the volume.
    pub host: Option<String>,
    /// Where the VM is migrating, or has last migrated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) destination: Option<Destination>,
    /// How far it is.
    pub status: AttachStatus,
    /// Made by the compute service, which alone may change it.
    pub(crate) by_compute: bool,
    /// Orders changes of the host.
    pub generation: u64,
    /// The volume grew, and the compute service has not acknowledged it.
    pub(crate) resized: bool,
    /// When it was created.
    pub created_ms: u64,
}

/// The host that may have a standby connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Destination {
    pub(crate) host: String,
    pub(crate) migration: Uuid,
    /// The disk's epoch right after the source was fenced.
    pub(crate) epoch: Option<u64>,
}

/// What the guest calls a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GuestDevice {
    /// None where it cannot be known.
    pub(crate) name: Option<String>,
}

/// A volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Its id.
    pub id: Uuid,
    /// The project that owns it.
    pub project: String,
    /// Its name, which need not be unique.
    pub name: Option<String>,
    /// Its size.
    pub size_gib: u64,
    /// Whether a VM may boot from it.
    pub bootable: bool,
    /// Whether it is attached read-only.
    pub read_only: bool,
    /// Properties of the image that its data came from.
    pub image_metadata: Metadata,
    /// Where its data is. Chosen by [`create_volume`](crate::Volumes::create_volume).
    pub disk: DiskId,
    /// Its type.
    pub volume_type: Uuid,
    /// What is being done to it.
    pub state: State,
    /// Why its last job failed.
    pub error: Option<String>,
    /// Some of its data is lost, as of a few seconds ago.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub damaged: bool,
    /// Who may open it.
    pub attachment: Option<Attachment>,
    pub(crate) user: String,
    /// Its description.
    pub description: Option<String>,
    /// Its properties.
    pub metadata: Metadata,
    /// Its availability zone.
    pub zone: String,
    pub(crate) policy: PolicyId,
    /// What it was created from.
    pub source: Source,
    /// A former host may still have it open. The value is random, so that an earlier fence cannot clear a later one.
    pub(crate) pending_fence: Option<Uuid>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) transfer: Option<Transfer>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restore: Option<Restore>,
    /// Disks that its job has yet to delete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) discarded: Vec<DiskId>,
    /// See [`status`](crate::status).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) set_status: Option<String>,
    /// When it was created.
    pub created_ms: u64,
    pub(crate) updated_ms: u64,
}

impl Volume {
    /// Its status in the API.
    #[must_use]
    pub fn status(&self) -> &'static str {
        if let Some(status) = self.status_override() {
            return status;
        }
        match (self.state, self.attachment.as_ref().map(|attachment| attachment.status)) {
            (State::Ready, None) if self.transfer.is_some() => "awaiting-transfer",
            (State::Ready, Some(AttachStatus::Reserved)) => "reserved",
            (State::Ready, Some(AttachStatus::Attaching)) => "attaching",
            (State::Ready, Some(AttachStatus::Attached)) => "in-use",
            (State::Ready, Some(AttachStatus::Detaching)) => "detaching",
            (state, _) => state.status(),
        }
    }

    /// Its size in bytes.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.size_gib * GIB
    }

    /// Whether its data can be read and written.
    #[must_use]
    pub fn has_disk(&self) -> bool {
        !matches!(self.state, State::Creating | State::Deleting | State::Error)
    }

    /// For a request that was authorized while the volume belonged to `project`: it may have been transferred since.
    pub(crate) fn require_owner(&self, project: &str) -> Result<(), Refusal> {
        match self.project == project {
            true => Ok(()),
            false => Err(not_found(Self::TITLE, self.id)),
        }
    }

    /// Refuses unless it is `available`, or `in-use` where that is allowed.
    pub(crate) fn require_available(&self, or_in_use: bool, purpose: &str) -> Result<(), Refusal> {
        match (self.status(), or_in_use) {
            ("available", _) | ("in-use", true) => Ok(()),
            (_, true) => Err(self.wrong_status("available or in-use", purpose)),
            (_, false) => Err(self.wrong_status("available", purpose)),
        }
    }

    /// For what an `in-use` volume allows only if the request has `option`.
    pub(crate) fn require_available_or(&self, option: &str, given: bool, purpose: &str) -> Result<(), Refusal> {
        if !given && self.status() == "in-use" {
            return Err(self.invalid(&format!(
                "status must be available to {purpose} without {option}, but it is in-use. Use {option}, or detach it first"
            )));
        }
        self.require_available(given, purpose)
    }

    pub(crate) fn wrong_status(&self, expected: &str, purpose: &str) -> Refusal {
        let status = self.status();
        let remedy = match status {
            "error_restoring" => "Its data is unchanged. Restore it again, or ask an administrator to reset its status",
            _ if self.status_override().is_some() => "An administrator has set this status",
            "awaiting-transfer" => "Delete its transfer first",
            "in-use" => "Detach it first",
            "error" => "Delete it and create another",
            "deleting" => "Use another volume",
            _ => "Try again when its status has changed",
        };
        self.invalid(&format!(
            "status must be {expected} to {purpose}, but it is {status}. {remedy}"
        ))
    }

    pub(crate) fn invalid(&self, why: &str) -> Refusal {
        Refusal::BadRequest(format!("Invalid volume: Volume {} {why}.", self.id))
    }
}

impl Row for Volume {
    const KIND: &'static str = "volume";
    const TITLE: &'static str = "Volume";

    fn id(&self) -> Uuid {
        self.id
    }

    fn project(&self) -> &str {
        &self.project
    }

    fn created_ms(&self) -> u64 {
        self.created_ms
    }

    fn touch(&mut self, now_ms: u64) {
        self.updated_ms = now_ms;
    }

    fn has_job(&self) -> bool {
        !self.state.is_settled() || self.pending_fence.is_some() || !self.discarded.is_empty()
    }

    fn indexes(&self) -> Vec<Vec<u8>> {
        let mut indexes = Vec::from_iter(self.damaged.then(|| names::damaged(Self::KIND, self.id)));
        indexes.extend(self.transfer.as_ref().map(|transfer| names::transfer(transfer.id)));
        if let Some(attachment) = &self.attachment {
            indexes.push(names::attachment(attachment.id));
            indexes.extend(attachment.resized.then(|| names::under(names::RESIZED, self.id)));
        }
        indexes
    }

    fn counters(&self) -> Vec<Vec<u8>> {
        let mut counters = vec![names::of_type(self.volume_type)];
        if let State::Retyping { volume_type, .. } = self.state {
            counters.push(names::of_type(volume_type));
        }
        counters.extend(self.restore.map(|restore| names::restoring(restore.backup)));
        if let (State::Creating, Source::Snapshot(source) | Source::Volume(source)) = (self.state, self.source) {
            counters.push(names::copies(source));
        }
        counters
    }

    fn state_and_gib(&self) -> Option<(State, u64)> {
        Some((self.state, self.size_gib))
    }

    fn usage(&self) -> [(&'static str, u64); 2] {
        match self.state {
            State::Extending { size_gib } => [(VOLUMES, 1), (GIGABYTES, size_gib)],
            _ => [(VOLUMES, 1), (GIGABYTES, self.size_gib)],
        }
    }
}

/// A volume's data at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Its id.
    pub id: Uuid,
    /// The project that owns it and its volume.
    pub project: String,
    /// Its volume, which exists for as long as it does.
    pub volume: Uuid,
    /// The volume's size at that moment.
    pub size_gib: u64,
    /// Whether the volume was bootable.
    pub bootable: bool,
    /// The volume's image properties.
    pub image_metadata: Metadata,
    /// What is being done to it.
    pub state: State,
    /// Some of its data is lost, as of a few seconds ago.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub damaged: bool,
    pub(crate) user: String,
    /// Its name.
    pub name: Option<String>,
    /// Its description.
    pub description: Option<String>,
    /// Its properties.
    pub metadata: Metadata,
    pub(crate) disk: DiskId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) set_status: Option<String>,
    /// When it was created.
    pub created_ms: u64,
    pub(crate) updated_ms: u64,
}

impl Row for Snapshot {
    const KIND: &'static str = "snapshot";
    const TITLE: &'static str = "Snapshot";

    fn id(&self) -> Uuid {
        self.id
    }

    fn project(&self) -> &str {
        &self.project
    }

    fn created_ms(&self) -> u64 {
        self.created_ms
    }

    fn touch(&mut self, now_ms: u64) {
        self.updated_ms = now_ms;
    }

    fn has_job(&self) -> bool {
        !self.state.is_settled()
    }

    fn indexes(&self) -> Vec<Vec<u8>> {
        let mut indexes = vec![names::under(&names::snapshots_of(self.volume), self.id)];
        indexes.extend(self.damaged.then(|| names::damaged(Self::KIND, self.id)));
        indexes
    }

    fn counters(&self) -> Vec<Vec<u8>> {
        let mut counters = vec![names::snapshot_count(self.volume)];
        counters.extend((self.state == State::Creating).then(|| names::copies(self.volume)));
        counters
    }

    fn state_and_gib(&self) -> Option<(State, u64)> {
        Some((self.state, self.size_gib))
    }

    fn usage(&self) -> [(&'static str, u64); 2] {
        [(SNAPSHOTS, 1), (GIGABYTES, self.size_gib)]
    }
}
