//! The rows of hosts, and of the assignments that hold each VM's desired state on its host.
#![allow(missing_docs)]

use compute_protocol::{Reboots, Room};
use serde::{Deserialize, Serialize};

use super::{DesiredState, Server, is_zero};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Host {
    pub(crate) name: String,
    /// SHA-256 of its agent's key, in hexadecimal digits.
    pub(crate) key_sha256: String,
    pub(crate) added_ms: u64,
    /// What machines can use there in all; none until its agent has said it.
    #[serde(default)]
    pub(crate) room: Option<Room>,
    /// The hardware that VMs can have there, as its agent said last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) features: Vec<String>,
    /// It gets no new servers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) disabled: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) disabled_reason: Option<String>,
    /// An operator has declared it off, so its servers can be evacuated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) forced_down: bool,
    /// The timeline in which it was last forced down. An earlier declaration may have been withdrawn in the lost changes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) forced_down_in: u64,
    /// The timeline in which it was added.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) added_in: u64,
    /// The timeline in which its key was registered. An earlier key may have been revoked in the lost changes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) key_in: u64,
    /// The timeline in which it last reported its VMs for a survey.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) reported_in: u64,
    /// The same once it ran no VM that belongs elsewhere.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) surveyed_in: u64,
    /// Its last drain, until it is enabled again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) drain: Option<Drain>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) loss: Option<Loss>,
    /// It was forced down, and may still run VMs that were evacuated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) was_down: bool,
    /// The id of the policy with which it was last sent all its VMs.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) restart_policy: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Drain {
    pub(crate) id: uuid::Uuid,
    /// The host's servers at the start.
    pub(crate) total: u32,
    pub(crate) allows_restart: bool,
    pub(crate) is_running: bool,
}

/// The mark of a silent host, which gets no lease while it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Loss {
    pub(crate) id: uuid::Uuid,
    pub(crate) stage: LossStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LossStage {
    /// Its lease may still run.
    Marked,
    /// Too many hosts are silent, so an operator must decide.
    Undecided,
    /// Its protected servers may start elsewhere.
    Fenced,
}

/// What a host should do with a machine. It is written when it changes, and only then the host hears of the machine:
/// the version of its record is the machine's revision there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Assignment {
    pub(crate) generation: u64,
    pub(crate) wish: DesiredState,
    #[serde(default)]
    pub(crate) reboots: Reboots,
    #[serde(default)]
    pub(crate) has_run: bool,
    /// The machine was placed elsewhere before it was started here: what the host has of it is to go, and then this.
    #[serde(default)]
    pub(crate) left: bool,
    /// With `left`: the server was evacuated, and the host keeps its disks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) evacuated: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) operation: Option<uuid::Uuid>,
}

impl Assignment {
    pub(crate) fn removal(generation: u64) -> Self {
        Self {
            generation,
            wish: DesiredState::Delete,
            reboots: Reboots::default(),
            has_run: false,
            left: true,
            evacuated: false,
            operation: None,
        }
    }

    /// Of a machine that is on a host.
    pub(crate) fn of(server: &Server) -> Option<Self> {
        server.placement.as_ref().map(|placement| Self {
            generation: placement.generation,
            wish: server.wish,
            reboots: server.reboots,
            has_run: placement.has_run,
            left: false,
            evacuated: false,
            operation: server.operation.as_ref().map(|operation| operation.id),
        })
    }
}
