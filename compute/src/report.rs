//! A pure function that applies a host's report to a VM's row. Reports can be late, duplicated or lost, so each is validated
//! against the current row.

use compute_protocol::{Event, Power, Report, StopCause};
use uuid::Uuid;

use crate::hosts::is_delayed_start;
use crate::operations::finish;
use crate::rows::{DesiredState, Fault, Placement, Server, ShelveStage};
use crate::state::{PowerState, TaskState, VmState};
use crate::volumes;

/// Tries to run a machine, after which its user is told why it does not.
pub(crate) const TRIES_MAX: u32 = 3;

/// What becomes of the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The host is told no, and why.
    Refused(&'static str),
    /// The row says so already.
    Known,
    Changed(Box<Server>),
    /// It did not run; another try may do better, on this host or on another one.
    Again(Box<Server>),
    /// Nothing of it is left.
    Gone,
}

/// Judges a report of `host` about `server`.
pub(crate) fn reported(server: &Server, host: &str, report: &Report, now_ms: u64) -> Outcome {
    let Some(placement) = server.placement.as_ref().filter(|_| server.is_on(host)) else {
        return Outcome::Refused("the VM is on another host");
    };
    let mut after = Box::new(server.clone());
    after.updated_ms = now_ms;
    // The result of an operation is matched by its id, whatever the generation.
    if let Some((id, result, power)) = operation_result(&report.event) {
        // These stages are not the host's, so the report is repeated.
        let is_repeated = server.pending_transfer().is_some()
            || server.shelve_stage().is_some_and(|stage| stage != ShelveStage::Upload);
        if is_repeated
            || server.wish == DesiredState::Delete
            || server.operation.as_ref().is_none_or(|operation| operation.id != id)
        {
            return Outcome::Known;
        }
        finish(&mut after, result, power);
        return Outcome::Changed(after);
    }
    if let Event::Password { password } = &report.event {
        return posted(after, password);
    }
    if report.generation != placement.generation {
        return Outcome::Refused("the VM's generation has changed");
    }
    after.name_volumes(&report.names);
    let at = after.placement.as_mut().expect("it was found above");
    match &report.event {
        Event::Starting => return starting(server, at.clone(), after),
        Event::Running => running(&mut after, report),
        Event::Paused if server.wish == DesiredState::Pause => settle(&mut after, PowerState::Paused),
        Event::Suspended if server.wish == DesiredState::Suspend => settle(&mut after, PowerState::Suspended),
        // Without an id, this is a suspend that failed.
        Event::OperationFailed { .. }
            if server.wish == DesiredState::Suspend && server.power != PowerState::Suspended =>
        {
            after.wish = DesiredState::Run;
            settle(&mut after, PowerState::Running);
        }
        Event::Paused
        | Event::Suspended
        | Event::OperationDone { .. }
        | Event::OperationFailed { .. }
        | Event::VolumesRenamed
        | Event::Migration { .. }
        | Event::Leased { .. }
        | Event::Password { .. } => {}
        Event::VolumeAttached { .. }
        | Event::VolumeDetached { .. }
        | Event::AttachFailed { .. }
        | Event::DetachFailed { .. }
        | Event::Waiting { .. } => volumes::host::apply(&mut after, &report.event),
        // A host that has no files of the VM reports it deleted.
        Event::Evacuated | Event::Deleted if server.awaits_power_off() => volumes::restore::powered_off(&mut after),
        Event::Evacuated if server.leaves_shelved_copy() => after.offload(true),
        Event::Evacuated => return Outcome::Refused("the VM belongs to this host"),
        // The host starts the VM once it learns of the reboot.
        Event::Stopped { cause } if *cause != StopCause::Wanted && pending_reboot(server, report).is_some() => {
            return Outcome::Refused("a reboot of the VM was requested since");
        }
        Event::Stopped { cause } => stopped(&mut after, *cause),
        Event::Failed { reason, again } => {
            if server.wish == DesiredState::Delete {
                return Outcome::Known;
            }
            at.failures += 1;
            if *again && at.failures < TRIES_MAX {
                return Outcome::Again(after);
            }
            fail(&mut after, reason.clone(), now_ms);
        }
        Event::Deleted if server.wish == DesiredState::Delete => return Outcome::Gone,
        Event::Deleted if server.shelve_stage() == Some(ShelveStage::Remove) => after.offload(false),
        Event::Deleted => return Outcome::Refused("the VM is not marked for deletion"),
        Event::Other => return Outcome::Refused("this release does not support the reported event"),
    }
    if after.operation.is_some() {
        after.task = server.task;
    }
    after.updated_ms = server.updated_ms;
    if *after == *server {
        return Outcome::Known;
    }
    after.updated_ms = now_ms;
    Outcome::Changed(after)
}

/// As in Nova, the first password stays: every process in the guest can post one.
fn posted(mut server: Box<Server>, password: &str) -> Outcome {
    match &server.guest_password {
        Some(first) if first == password => Outcome::Known,
        Some(_) => Outcome::Refused("the password is set already"),
        // It may be that of the system which a rebuild replaces.
        None if server.operation.is_some() => Outcome::Refused("the server is being changed"),
        None => {
            server.guest_password = Some(password.to_owned());
            Outcome::Changed(server)
        }
    }
}

fn operation_result(event: &Event) -> Option<(Uuid, Result<(), &str>, Power)> {
    match event {
        Event::OperationDone { id, power } => Some((*id, Ok(()), *power)),
        Event::OperationFailed { id, reason, power } if !id.is_nil() => Some((*id, Err(reason), *power)),
        _ => None,
    }
}

/// The failure that stands for a request to start a VM on a host without the `missing` features.
pub(crate) fn unsupported(server: &Server, start: &Report, missing: &[String]) -> Report {
    let reason = format!(
        "its host does not support {}; a hard reboot tries again once an operator has upgraded the host",
        missing.join(", ")
    );
    let event = match &server.operation {
        Some(operation) => Event::OperationFailed {
            id: operation.id,
            reason,
            power: Power::Stopped,
        },
        None => Event::Failed { reason, again: true },
    };
    Report { event, ..start.clone() }
}

/// The machine is in [`VmState::Error`], and says why.
pub(crate) fn fail(server: &mut Server, message: String, now_ms: u64) {
    (server.state, server.task) = (VmState::Error, None);
    server.fault = Some(Fault {
        code: 500,
        message,
        details: None,
        at_ms: now_ms,
    });
}

/// Only what is accepted here is ever started. From then on the machine may run, so it stays on this host.
fn starting(server: &Server, mut placement: Placement, mut after: Box<Server>) -> Outcome {
    if server.wish != DesiredState::Run || server.awaits_power_off() || server.pending_transfer().is_some() {
        return Outcome::Refused("the VM's desired state is not running");
    }
    // After a state reset or a failed rebuild, the VM itself is sound.
    if server.has_failed() && placement.failures > 0 {
        return Outcome::Refused("this generation of the VM has failed");
    }
    if placement.started {
        return Outcome::Known;
    }
    placement.started = true;
    after.placement = Some(placement);
    Outcome::Changed(after)
}

/// Notes that the VM ran at the row's `updated_ms`.
pub(crate) fn mark_running(server: &mut Server) {
    if let Some(placement) = &mut server.placement {
        (placement.has_run, placement.started, placement.failures) = (true, true, 0);
    }
    server.waiting.take_if(|fault| is_delayed_start(fault));
    if server.launched_ms.is_none() {
        server.launched_ms = Some(server.updated_ms);
        volumes::host::mark_attached(server);
    }
    if server.wish == DesiredState::Run {
        server.take_shelved_copy();
        (server.power, server.shelf) = (PowerState::Running, None);
    }
}

/// The VM has reached its desired state. An error stays until its user has dealt with it.
fn settle(server: &mut Server, power: PowerState) {
    server.power = power;
    if !server.has_failed() && server.operation.is_none() {
        (server.state, server.task, server.fault) = (server.settled_state(), None, None);
    }
}

/// The task of a reboot that the host had not done at the time of its report.
fn pending_reboot(server: &Server, report: &Report) -> Option<TaskState> {
    let rebooted = report.reboots.soft >= server.reboots.soft && report.reboots.hard >= server.reboots.hard;
    server
        .task
        .filter(|task| !rebooted && matches!(task, TaskState::Rebooting | TaskState::RebootingHard))
}

fn running(server: &mut Server, report: &Report) {
    // This repeats a report from before the failure.
    if server.has_failed() && server.placement.as_ref().is_some_and(|at| at.failures > 0) {
        return;
    }
    mark_running(server);
    let reboot = pending_reboot(server, report);
    if server.wish == DesiredState::Run {
        settle(server, PowerState::Running);
        server.task = server.task.or(reboot);
    }
}

fn stopped(server: &mut Server, cause: StopCause) {
    server.power = match cause {
        StopCause::Crashed => PowerState::Crashed,
        StopCause::Wanted | StopCause::Guest | StopCause::Other => PowerState::Shutdown,
    };
    // It went off by itself, and stays off, also when its host restarts.
    if cause != StopCause::Wanted && server.wish != DesiredState::Delete {
        server.wish = DesiredState::Stop;
        if server.task == Some(TaskState::ImageSnapshot) {
            server.state = VmState::Stopped;
        }
    }
    if server.wish == DesiredState::Stop {
        settle(server, server.power);
    }
}

#[cfg(test)]
#[path = "report_tests.rs"]
mod tests;
