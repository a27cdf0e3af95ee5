//! The poll request, in which the agent describes its host.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, MACHINES_MAX, QUESTIONS_MAX};

/// What the host has, and the question for what it should have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Poll {
    /// Drawn when the agent starts: two agents with one host's key are seen at once.
    pub agent: Uuid,
    /// [`State::revision`](crate::State::revision) of the last answer; 0 asks for everything.
    pub revision: u64,
    /// What machines can use here in all, without what the host needs for itself.
    pub room: Room,
    /// The hardware that VMs can have here beyond the default; see [`Hardware::missing`](crate::Hardware::missing).
    #[serde(default, deserialize_with = "bounds::features")]
    pub features: Vec<String>,
    /// Each machine that this host holds anything of.
    #[serde(default, deserialize_with = "bounds::list::<MACHINES_MAX, _, _>")]
    pub machines: Vec<Observed>,
    /// Those of `machines` that no state has named since the agent started. They are left alone.
    #[serde(default, deserialize_with = "bounds::list::<MACHINES_MAX, _, _>")]
    pub unknown: Vec<Uuid>,
    /// Ids of the latest questions that the agent has received. A question that is not among them may be asked again.
    #[serde(default, deserialize_with = "bounds::list::<QUESTIONS_MAX, _, _>")]
    pub heard: Vec<Uuid>,
    /// What the agent last measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statistics: Option<crate::HostStatistics>,
}

/// What machines can use on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// Processors of all machines together; may be more than the host has, since they seldom all work.
    pub vcpus: u32,
    /// Memory.
    pub memory_mib: u64,
    /// Room for disks, taken or not.
    pub disk_gib: u64,
    /// How machines run.
    pub virt: VirtType,
}

/// How machines run on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VirtType {
    /// By the processor.
    Kvm,
    /// Emulated, ten times slower and more.
    Qemu,
    /// Something newer.
    #[serde(other)]
    Other,
}

/// One machine as the host has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observed {
    /// The machine.
    pub id: Uuid,
    /// The generation that was accepted last; 0 before the first.
    pub generation: u64,
    /// What it does now.
    pub power: Power,
    /// How often it was rebooted by wish.
    #[serde(default)]
    pub reboots: Reboots,
}

/// What a machine does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Power {
    /// It has files here, and no domain yet.
    Absent,
    /// It runs.
    Running,
    /// It is held, with its memory.
    Paused,
    /// It is off.
    Stopped,
    /// Its guest or its QEMU broke down.
    Crashed,
    /// Something newer.
    #[serde(other)]
    Other,
}

/// How many reboots were wanted, or done, since the machine was made. They only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reboots {
    /// The guest was asked to.
    pub soft: u64,
    /// The machine was reset.
    pub hard: u64,
}
