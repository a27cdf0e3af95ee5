//! A server's volumes: Nova's block device mappings.

use compute_protocol::GuestName;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{DesiredState, Server, is_zero};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mapping {
    pub(crate) volume: Uuid,
    pub(crate) attachment: Uuid,
    /// Its label; see `volumes::devices`.
    pub(crate) device: String,
    #[serde(default, skip_serializing_if = "GuestName::is_unset")]
    pub(crate) guest_name: GuestName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tag: Option<String>,
    pub(crate) boot: bool,
    pub(crate) delete_on_termination: bool,
    pub(crate) size_bytes: u64,
    pub(crate) read_only: bool,
    pub(crate) state: MappingState,
    /// The request that last attached or detached it, for the action log.
    pub(crate) request: String,
    /// The host that the volume service lets open it.
    pub(crate) host: Option<String>,
    /// The volume's timeline when the guest got it. The ticket is for this one, so a restore voids it until the VM was off.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) timeline: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MappingState {
    Attaching,
    Attached,
    Detaching,
}

impl Server {
    pub(crate) fn mapping(&self, volume: Uuid) -> Option<&Mapping> {
        self.volumes.iter().find(|mapping| mapping.volume == volume)
    }

    pub(crate) fn has_attachment(&self, attachment: Uuid) -> bool {
        self.volumes.iter().any(|mapping| mapping.attachment == attachment)
    }

    /// Whether its present host can open the volume.
    pub(crate) fn is_connected(&self, mapping: &Mapping) -> bool {
        mapping.host.as_ref().is_some_and(|host| self.is_on(host))
    }

    /// A volume that is being created, or that the previous host can still write. Until there is none, the server's
    /// host is not told about it.
    pub(crate) fn awaited_volume(&self) -> Option<&Mapping> {
        let awaited = self.volumes.iter().find(|mapping| !self.is_connected(mapping));
        awaited.filter(|_| self.wish != DesiredState::Delete && !self.is_offloaded())
    }

    /// Whether a volume is unavailable, or is being attached or detached.
    pub(crate) fn has_volume_change(&self) -> bool {
        self.volume_wait().is_some()
            || self
                .volumes
                .iter()
                .any(|mapping| mapping.state != MappingState::Attached)
    }

    /// Whether its host must power it off, whatever its user wants.
    pub(crate) fn awaits_power_off(&self) -> bool {
        self.has_stale_caches && self.wish != DesiredState::Delete
    }

    /// Whether it loses no data by moving to another host. A swap disk has none while the VM is off.
    pub(crate) fn has_only_volumes(&self) -> bool {
        self.image.is_volume() && self.flavor.ephemeral_gib == 0
    }
}
