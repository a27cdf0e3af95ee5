//! Which actions a server allows in which state, and how power actions change its row. Its host then carries them out.

use openstack::Refusal;

use crate::rows::{DesiredState, Server, Verb};
use crate::state::{PowerState, TaskState, VmState};

/// An action that only changes the desired state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Start,
    Stop,
    RebootSoft,
    RebootHard,
    Pause,
    Unpause,
    Suspend,
    Resume,
    Delete,
}

impl Action {
    /// Its name in the action log.
    pub(crate) fn verb(self) -> Verb {
        match self {
            Self::Start => Verb::Start,
            Self::Stop => Verb::Stop,
            Self::RebootSoft | Self::RebootHard => Verb::Reboot,
            Self::Pause => Verb::Pause,
            Self::Unpause => Verb::Unpause,
            Self::Suspend => Verb::Suspend,
            Self::Resume => Verb::Resume,
            Self::Delete => Verb::Delete,
        }
    }

    fn check(self, server: &Server) -> Result<(), Refusal> {
        use TaskState::{Pausing, Rebooting, RebootingHard, Resuming, Suspending, Unpausing};
        use VmState::{Active, Error, Paused, Stopped, Suspended};
        let states: &[VmState] = match self {
            Self::Start => &[Stopped],
            Self::Stop => &[Active, Error],
            Self::RebootSoft | Self::Pause | Self::Suspend => &[Active],
            Self::RebootHard => &[Active, Stopped, Paused, Suspended, Error],
            Self::Unpause => &[Paused],
            Self::Resume => &[Suspended],
            Self::Delete => return Ok(()),
        };
        match (self, server.task) {
            (Self::RebootHard, Some(Rebooting | RebootingHard | Pausing | Unpausing | Suspending | Resuming)) => Ok(()),
            (Self::Pause | Self::Suspend, _) => {
                require_settled(server, self.verb(), states)?;
                // After a state reset, a server can be active without running.
                match (server.wish, server.power) {
                    (DesiredState::Run, PowerState::Running) => Ok(()),
                    _ => Err(conflict(
                        server,
                        self.verb().name(),
                        "power_state",
                        "other than running",
                    )),
                }
            }
            _ => require_idle(server, self.verb(), states),
        }
    }
}

/// 409 in Nova's form, which clients match.
pub(crate) fn conflict(server: &Server, action: &str, attribute: &str, value: &str) -> Refusal {
    let advice = match (value, server.task) {
        ("resized", None) => ". Confirm or revert the resize first.",
        ("suspended", None) if action == "migrate" => ". Resume it first.",
        ("rescued", None) => ". Unrescue it first.",
        ("shelved" | "shelved_offloaded", None) => ". Unshelve it first.",
        _ => "",
    };
    let id = server.id;
    Refusal::Conflict(format!(
        "Cannot '{action}' instance {id} while it is in {attribute} {value}{advice}"
    ))
}

/// A server's host, or 409.
pub(crate) fn require_host(server: &Server) -> Result<&str, Refusal> {
    let id = server.id;
    let host = server.placement.as_ref().map(|placement| placement.host.as_str());
    host.ok_or_else(|| {
        if server.is_offloaded() {
            return Refusal::Conflict(format!("Instance {id} is shelved. Unshelve it first."));
        }
        Refusal::Conflict(format!(
            "Instance {id} is not ready: it has no host. It can only be deleted."
        ))
    })
}

/// 409 unless the server has a host and is in one of `states`.
pub(crate) fn require_state(server: &Server, verb: Verb, states: &[VmState]) -> Result<(), Refusal> {
    if server.is_offloaded() {
        return Err(conflict(server, verb.name(), "vm_state", "shelved_offloaded"));
    }
    require_host(server)?;
    match states.contains(&server.state) {
        true => Ok(()),
        false => Err(conflict(server, verb.name(), "vm_state", server.state.name())),
    }
}

/// Like [`require_state`], and without a task.
pub(crate) fn require_idle(server: &Server, verb: Verb, states: &[VmState]) -> Result<(), Refusal> {
    require_state(server, verb, states)?;
    match server.task {
        None => Ok(()),
        Some(task) => Err(conflict(server, verb.name(), "task_state", task.name())),
    }
}

/// Like [`require_idle`], and without a resize or rescue that an error or a state reset hides.
pub(crate) fn require_settled(server: &Server, verb: Verb, states: &[VmState]) -> Result<(), Refusal> {
    require_idle(server, verb, states)?;
    match server.settled_state() {
        state @ (VmState::Resized | VmState::Rescued) => Err(conflict(server, verb.name(), "vm_state", state.name())),
        _ => Ok(()),
    }
}

/// Makes earlier reports obsolete, and lets the host try again: it never starts a generation that has failed.
pub(crate) fn next_generation(server: &mut Server) {
    if let Some(placement) = &mut server.placement {
        placement.generation += 1;
        placement.failures = 0;
    }
}

/// The row after a user's action.
pub(crate) fn wished(server: &Server, action: Action, now_ms: u64) -> Result<Server, Refusal> {
    action.check(server)?;
    let (wish, task) = match action {
        Action::Start => (DesiredState::Run, TaskState::PoweringOn),
        Action::Stop => (DesiredState::Stop, TaskState::PoweringOff),
        Action::RebootSoft => (DesiredState::Run, TaskState::Rebooting),
        Action::RebootHard => (DesiredState::Run, TaskState::RebootingHard),
        Action::Pause => (DesiredState::Pause, TaskState::Pausing),
        Action::Unpause => (DesiredState::Run, TaskState::Unpausing),
        Action::Suspend => (DesiredState::Suspend, TaskState::Suspending),
        Action::Resume => (DesiredState::Run, TaskState::Resuming),
        Action::Delete => (DesiredState::Delete, TaskState::Deleting),
    };
    let mut after = server.clone();
    (after.wish, after.task, after.updated_ms) = (wish, Some(task), now_ms);
    after.reboots.soft += u64::from(action == Action::RebootSoft);
    after.reboots.hard += u64::from(action == Action::RebootHard);
    let has_failures = server
        .placement
        .as_ref()
        .is_some_and(|placement| placement.failures > 0);
    if wish == DesiredState::Run && (server.wish == DesiredState::Stop || has_failures) {
        next_generation(&mut after);
    }
    // The host has already reported that it is off, and will not do so again.
    if wish == DesiredState::Stop && matches!(server.power, PowerState::Shutdown | PowerState::Crashed) {
        (after.state, after.task, after.fault) = (after.settled_state(), None, None);
    }
    Ok(after)
}

/// The row after an administrator has reset its state. The VM is not touched. A deletion or an operation keeps its task,
/// because only the host knows what has become of the disks.
pub(crate) fn reset(server: &Server, state: VmState) -> Server {
    let keeps_task = server.operation.is_some() || server.wish == DesiredState::Delete;
    Server {
        state,
        task: server.task.filter(|_| keeps_task),
        fault: server.fault.clone().filter(|_| state == VmState::Error),
        ..server.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::running;

    #[test]
    fn what_has_failed_is_tried_as_a_new_generation() {
        let mut server = running("vm");
        server.state = VmState::Error;
        let placement = server.placement.as_mut().expect("it is on a host");
        (placement.generation, placement.failures) = (3, 3);
        let after = wished(&server, Action::RebootHard, 9).expect("it is allowed");
        let placement = after.placement.expect("it stays there");
        assert_eq!((placement.generation, placement.failures), (4, 0));
        assert_eq!((after.wish, after.reboots.hard), (DesiredState::Run, 1));
    }

    #[test]
    fn a_start_is_a_new_generation_and_a_reboot_of_what_runs_is_none() {
        let generation = |server: &Server| server.placement.as_ref().map(|placement| placement.generation);
        for action in [Action::Stop, Action::RebootSoft, Action::RebootHard] {
            let after = wished(&running("vm"), action, 9).expect("it is allowed");
            assert_eq!(generation(&after), Some(1), "{action:?}");
        }
        let mut off = running("vm");
        (off.state, off.wish) = (VmState::Stopped, DesiredState::Stop);
        for action in [Action::Start, Action::RebootHard] {
            let after = wished(&off, action, 9).expect("it is allowed");
            assert_eq!(generation(&after), Some(2), "{action:?}");
        }
    }
}
