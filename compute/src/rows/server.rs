//! The row of a VM.
#![allow(missing_docs)]

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use compute_protocol::Reboots;
use network::Card;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::names::Part;
use super::{Ec2Settings, Image, Mapping, Migration, Operation, OperationKind, Resize, Scheduling, Shelf};
use crate::flavor::Flavor;
use crate::schedule::Amount;
use crate::state::{PowerState, TaskState, VmState};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Server {
    /// Also the UUID of its domain.
    pub(crate) id: Uuid,
    pub(crate) project: String,
    pub(crate) user: String,
    pub(crate) name: String,
    pub(crate) hostname: String,
    #[serde(default)]
    pub(crate) description: Option<String>,
    /// What the machines of one request share.
    pub(crate) reservation: String,
    /// Its place among them, from 0.
    #[serde(default)]
    pub(crate) index: u32,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
    /// When it ran first.
    #[serde(default)]
    pub(crate) launched_ms: Option<u64>,

    pub(crate) state: VmState,
    #[serde(default)]
    pub(crate) task: Option<TaskState>,
    #[serde(default)]
    pub(crate) power: PowerState,
    /// Why it is in [`VmState::Error`].
    #[serde(default)]
    pub(crate) fault: Option<Fault>,

    pub(crate) flavor: Flavor,
    pub(crate) image: Image,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) volumes: Vec<Mapping>,
    /// The device tags of its ports.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) nic_tags: BTreeMap<Uuid, String>,
    /// Why its guest waits for a volume, as its host reported, or why it may not start yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) waiting: Option<Fault>,
    /// A volume went back under its guest, and its host has not confirmed the power-off yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_stale_caches: bool,
    /// What its host had of it after the last restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) surveyed: Option<Surveyed>,
    #[serde(default)]
    pub(crate) key: Option<Key>,
    #[serde(default)]
    pub(crate) metadata: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) tags: Vec<String>,
    #[serde(default)]
    pub(crate) user_data: bool,
    /// The availability zone that was asked for.
    #[serde(default)]
    pub(crate) zone: Option<String>,
    #[serde(default, skip_serializing_if = "Scheduling::is_default")]
    pub(crate) scheduling: Scheduling,
    /// Only for a VM that was created before the network records were migrated, and not updated since.
    #[serde(default)]
    pub(crate) cards: Vec<Card>,

    /// Where it is; none when no host had room for it, or it is shelved.
    #[serde(default)]
    pub(crate) placement: Option<Placement>,
    pub(crate) wish: DesiredState,
    #[serde(default)]
    pub(crate) reboots: Reboots,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) operation: Option<Operation>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) resize: Option<Box<Resize>>,
    /// The image that it boots while it is rescued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rescue: Option<Box<Image>>,
    /// Its latest resize, migration or evacuation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) migration: Option<Box<Migration>>,
    /// The hosts that have disks of it from an evacuation or an interrupted migration.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) copies: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shelf: Option<Box<Shelf>>,
    /// The id of the policy under which its host has confirmed that it needs the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) confirmed_lease: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lock: Option<Lock>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) access_ipv4: Option<Ipv4Addr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) access_ipv6: Option<Ipv6Addr>,
    /// Nova's `OS-DCF:diskConfig`. As with Nova on libvirt, the guest grows its file system itself either way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) auto_disk_config: bool,
    /// For the config drive. The API never shows it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) admin_password: Option<String>,
    /// What the guest has posted to the metadata service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) guest_password: Option<String>,
    #[serde(default, skip_serializing_if = "Ec2Settings::is_default")]
    pub(crate) ec2: Ec2Settings,
    /// When its size last changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) resized_ms: Option<u64>,
    /// Set only in the history of deleted servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) deleted_ms: Option<u64>,
}

impl Server {
    /// Its user was told that it failed, and has not asked for another try: no host starts it.
    pub(crate) fn has_failed(&self) -> bool {
        self.state == VmState::Error && self.task.is_none()
    }

    pub(crate) fn operation_kind(&self) -> Option<&OperationKind> {
        self.operation.as_ref().map(|operation| &operation.kind)
    }

    /// What it takes of its host and its project's quota. This covers every outcome of a pending change, so that neither
    /// a failure nor a revert needs more.
    pub(crate) fn claim(&self) -> Amount {
        let mut claim = Amount::of(&self.flavor, &self.image);
        let mut cover = |other: Amount| {
            for part in Part::ALL {
                *claim.part_mut(part) = claim.part(part).max(other.part(part));
            }
        };
        if let Some(resize) = &self.resize {
            cover(Amount::of(&resize.old, &self.image));
            cover(Amount::of(&resize.new, &self.image));
        }
        if let Some(OperationKind::Rebuild { old_image }) = self.operation_kind() {
            cover(Amount::of(&self.flavor, old_image));
        }
        if let Some(Resize { old, new, .. }) = self.resize.as_deref() {
            // For a revert, the host keeps the original of each disk that grows.
            let disks = [
                (self.image.root_gib(old), self.image.root_gib(new)),
                (old.ephemeral_gib, new.ephemeral_gib),
            ];
            claim.disk_gib += disks
                .iter()
                .filter(|(old, new)| old < new)
                .map(|(old, _)| old)
                .sum::<u64>();
        }
        claim.disk_gib += self.rescue.as_ref().map_or(0, |image| image.host_gib);
        claim
    }

    /// Its state once its host has done what its user wants.
    pub(crate) fn settled_state(&self) -> VmState {
        match self.wish {
            DesiredState::Delete => self.state,
            _ if self.resize.is_some() => VmState::Resized,
            _ if self.rescue.is_some() => VmState::Rescued,
            DesiredState::Run => VmState::Active,
            DesiredState::Stop if self.shelf.is_some() => VmState::Shelved,
            DesiredState::Stop => VmState::Stopped,
            DesiredState::Pause => VmState::Paused,
            DesiredState::Suspend => VmState::Suspended,
        }
    }

    /// Whether a forgotten process of release 0.2 would drop something by rewriting the row.
    pub(crate) fn is_hidden_from_0_2(&self) -> bool {
        self.image.needs_new_agent()
            || self.flavor.needs_new_agent()
            || !self.flavor.extra_specs.is_empty()
            || !self.volumes.is_empty()
            || self.operation.is_some()
            || self.rescue.is_some()
            || self.migration.is_some()
            || !self.scheduling.is_default()
            || self.lock.is_some()
            || self.access_ipv4.is_some()
            || self.access_ipv6.is_some()
            || self.admin_password.is_some()
            || !self.ec2.is_default()
    }

    pub(crate) fn shown_status(&self) -> &'static str {
        self.deleted_ms
            .map_or(crate::state::status(self.state, self.task), |_| "DELETED")
    }

    pub(crate) fn shown_state(&self) -> &'static str {
        self.deleted_ms.map_or(self.state.name(), |_| "deleted")
    }

    pub(crate) fn disk_config(&self) -> &'static str {
        if self.auto_disk_config { "AUTO" } else { "MANUAL" }
    }

    pub(crate) fn shown_zone(&self) -> Option<&str> {
        self.placement.as_ref().map(|_| self.host_zone())
    }

    pub(crate) fn locked_by(&self) -> Option<&'static str> {
        self.lock
            .as_ref()
            .map(|lock| if lock.by_admin { "admin" } else { "owner" })
    }

    /// Its host, and the other one of its migration.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = &String> {
        self.placement
            .iter()
            .map(|at| &at.host)
            .chain(self.transfer().map(|transfer| &transfer.peer))
    }

    /// Whether this host has it.
    pub(crate) fn is_on(&self, host: &str) -> bool {
        self.placement.as_ref().is_some_and(|placement| placement.host == host)
    }
}

/// A VM as its host reported it in the survey after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Surveyed {
    pub(crate) timeline: u64,
    pub(crate) generation: u64,
    pub(crate) is_on: bool,
}

impl Surveyed {
    /// A VM that was created after the restore cannot be on another host, like one that runs on its own.
    pub(crate) fn created_in(timeline: u64) -> Self {
        Self {
            timeline,
            generation: 0,
            is_on: true,
        }
    }
}

/// Keeps everybody but administrators from changing a VM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lock {
    /// It was set from outside the project, so the project cannot remove it.
    pub(crate) by_admin: bool,
    pub(crate) reason: Option<String>,
}

/// What its user wants it to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DesiredState {
    Run,
    Stop,
    Pause,
    Suspend,
    /// It stays until its host says that nothing is left of it.
    Delete,
}

/// A machine on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Placement {
    pub(crate) host: String,
    /// Which try to run it this is, over all hosts.
    pub(crate) generation: u64,
    /// The host was allowed to start this generation or an earlier one here: it may run, so it is never placed elsewhere.
    #[serde(default)]
    pub(crate) started: bool,
    /// It has run here, so its disk is here.
    #[serde(default)]
    pub(crate) has_run: bool,
    /// Tries in a row that failed.
    #[serde(default)]
    pub(crate) failures: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fault {
    pub(crate) code: u16,
    pub(crate) message: String,
    /// Only administrators see this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) details: Option<String>,
    pub(crate) at_ms: u64,
}

/// A key pair as it was when the machine was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Key {
    pub(crate) name: String,
    pub(crate) public: String,
}
