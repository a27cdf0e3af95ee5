//! A server in EC2's terms.

use uuid::Uuid;

use crate::rows::{DesiredState, Ec2Settings, MappingState, Server};
use crate::state::{PowerState, TaskState, VmState};

/// EC2's states, with their codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It is being created or started.
    Pending = 0,
    /// Also while it reboots.
    Running = 16,
    /// It is being deleted.
    ShuttingDown = 32,
    /// It is deleted.
    Terminated = 48,
    /// It is being stopped, paused or suspended.
    Stopping = 64,
    /// Also paused, suspended or failed.
    Stopped = 80,
}

/// A server.
#[derive(Clone, Debug)]
pub struct Instance {
    /// Its id.
    pub id: Uuid,
    /// Its name.
    pub name: String,
    /// Its name in DNS.
    pub hostname: String,
    /// The id that the servers of one request share.
    pub reservation: String,
    /// Its place among them.
    pub index: u32,
    /// When it was created.
    pub created_ms: u64,
    /// Its state in EC2.
    pub phase: Phase,
    /// Nova's `vm_state`.
    pub state: &'static str,
    /// Nova's `task_state`.
    pub task: Option<&'static str>,
    /// Why it failed.
    pub fault: Option<String>,
    /// Its flavor's name.
    pub flavor: String,
    /// The name of the flavor that an unfinished [`Client::resize`](super::Client::resize) gives it.
    pub next_flavor: Option<String>,
    /// Its number of vCPUs.
    pub vcpus: u32,
    /// The image that it was created from, if that is known.
    pub image: Option<Uuid>,
    /// Its key pair's name.
    pub key: Option<String>,
    /// Its availability zone.
    pub zone: Option<String>,
    /// Its volumes.
    pub disks: Vec<Disk>,
    /// Whether its host's agent is connected.
    pub is_host_up: bool,
    /// Whether it is locked in Nova.
    pub is_locked: bool,
    /// What only EC2 shows.
    pub settings: Ec2Settings,
}

/// A volume of a server.
#[derive(Clone, Debug)]
pub struct Disk {
    /// The volume.
    pub volume: Uuid,
    /// The device name that was requested.
    pub device: String,
    /// Whether the server boots from it.
    pub is_root: bool,
    /// Whether it is deleted with the server.
    pub delete_on_termination: bool,
    /// `attaching`, `attached` or `detaching`.
    pub status: &'static str,
}

fn phase(server: &Server) -> Phase {
    let is_on = server.power == PowerState::Running;
    match (server.wish, server.state, server.task) {
        _ if server.deleted_ms.is_some() => Phase::Terminated,
        (DesiredState::Delete, ..) => Phase::ShuttingDown,
        (_, VmState::Error, None) if !is_on => Phase::Stopped,
        (DesiredState::Run, VmState::Building, _)
        | (DesiredState::Run, _, Some(TaskState::PoweringOn | TaskState::Unshelving)) => Phase::Pending,
        (DesiredState::Run, VmState::Stopped | VmState::Paused | VmState::Suspended, _) => Phase::Pending,
        (DesiredState::Run, VmState::Error, Some(_)) => Phase::Pending,
        (DesiredState::Run, ..) => Phase::Running,
        (_, _, Some(TaskState::PoweringOff | TaskState::Pausing | TaskState::Suspending | TaskState::Shelving)) => {
            Phase::Stopping
        }
        _ => Phase::Stopped,
    }
}

impl Instance {
    pub(super) fn of(server: Server, is_host_up: bool) -> Self {
        let disks = server.volumes.iter().map(|mapping| Disk {
            volume: mapping.volume,
            device: mapping.device.clone(),
            is_root: mapping.boot,
            delete_on_termination: mapping.delete_on_termination,
            status: match mapping.state {
                MappingState::Attaching => "attaching",
                MappingState::Attached => "attached",
                MappingState::Detaching => "detaching",
            },
        });
        let resize = server.resize.as_ref();
        Self {
            phase: phase(&server),
            disks: disks.collect(),
            next_flavor: resize
                .filter(|resize| resize.is_final)
                .map(|resize| resize.new.name.to_string()),
            zone: server.shown_zone().or(server.zone.as_deref()).map(str::to_owned),
            image: server.image.shown_id().or(server.ec2.image),
            id: server.id,
            name: server.name,
            hostname: server.hostname,
            reservation: server.reservation,
            index: server.index,
            created_ms: server.created_ms,
            state: server.state.name(),
            task: server.task.map(TaskState::name),
            fault: server
                .fault
                .filter(|_| server.state == VmState::Error)
                .map(|fault| fault.message),
            flavor: server.flavor.name.into_owned(),
            vcpus: server.flavor.vcpus,
            key: server.key.map(|key| key.name),
            is_host_up,
            is_locked: server.lock.is_some(),
            settings: server.ec2,
        }
    }
}
