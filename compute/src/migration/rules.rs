//! How reports and requests change the row of a migrating server.
//!
//! Giving up is safe until the server has moved, because the destination never runs the VM before. Moving needs the source's
//! report even if the source is fenced: it may have resumed the guest, and then the received memory is older than the volumes.

use compute_protocol::Power;
use compute_protocol::bounds::{REASON_BYTES_MAX, beginning};
use compute_protocol::migration::{Migration, Role, Stage};
use openstack::Refusal;
use uuid::Uuid;

use crate::desired_state::next_generation;
use crate::operations::{finish, set_migration};
use crate::rows::{DesiredState, MigrationStatus, OperationKind, Server, Transfer};
use crate::state::PowerState;

impl Server {
    pub(crate) fn transfer(&self) -> Option<&Transfer> {
        match self.operation_kind() {
            Some(OperationKind::Transfer(transfer)) if self.wish != DesiredState::Delete => Some(transfer),
            _ => None,
        }
    }

    /// The transfer, until the server has moved.
    pub(crate) fn pending_transfer(&self) -> Option<&Transfer> {
        self.transfer().filter(|transfer| !transfer.has_moved)
    }

    pub(crate) fn destination(&self) -> Option<&str> {
        self.pending_transfer().map(|transfer| transfer.peer.as_str())
    }

    /// The other host, if it must keep what it has when this one dies.
    pub(crate) fn peer_with_disks(&self) -> Option<&String> {
        self.transfer()
            .filter(|transfer| transfer.is_received && !self.has_only_volumes())
            .map(|transfer| &transfer.peer)
    }

    fn transfer_mut(&mut self, id: Uuid) -> Option<&mut Transfer> {
        self.pending_transfer()?;
        match &mut self.operation.as_mut().filter(|operation| operation.id == id)?.kind {
            OperationKind::Transfer(transfer) => Some(transfer),
            _ => None,
        }
    }

    /// What `host` has to do.
    pub(crate) fn migration_for(&self, host: &str) -> Option<Migration> {
        let transfer = self.transfer()?;
        Some(Migration {
            id: self.operation.as_ref()?.id,
            role: match (self.is_on(host), transfer.has_moved) {
                (true, false) => Role::Source,
                (true, true) => Role::Owner,
                (false, false) if transfer.peer == host => Role::Destination,
                (false, _) => return None,
            },
            is_live: transfer.cold.is_none(),
            aborts: transfer.is_cancelled || transfer.is_rejected,
            pauses: transfer.is_forced,
        })
    }
}

/// None for a report that is late, or not from one of the migration's hosts.
pub(super) fn reported(
    server: &Server,
    host: &str,
    id: Uuid,
    stage: &Stage,
    timeline: u64,
    now_ms: u64,
) -> Option<Server> {
    let mut after = Server {
        updated_ms: now_ms,
        ..server.clone()
    };
    let Some(transfer) = after.transfer_mut(id).filter(|transfer| transfer.timeline == timeline) else {
        // The source often notices a failure before the destination has said why.
        let Stage::Failed { reason } = stage else { return None };
        server
            .migration
            .as_ref()
            .filter(|last| (last.id, last.destination.as_str(), last.status) == (id, host, MigrationStatus::Error))?;
        explain(&mut after, &format!("{host}: {reason}"));
        return Some(after);
    };
    let migration = server.migration_for(host)?;
    match (migration.role, stage) {
        (Role::Source, Stage::Sending) if !migration.aborts => set_migration(&mut after, MigrationStatus::Running),
        (Role::Source, Stage::Sent) => transfer.is_sent = true,
        (Role::Source, Stage::Failed { reason }) => fail(&mut after, &format!("{host}: {reason}")),
        (Role::Destination, Stage::Received) => transfer.is_received = true,
        (Role::Destination, Stage::Failed { reason }) => {
            transfer.is_rejected = true;
            explain(&mut after, &format!("{host}: {reason}"));
        }
        _ => return None,
    }
    match after.pending_transfer().filter(|transfer| transfer.is_sent) {
        Some(transfer) if transfer.is_rejected => fail(&mut after, "the VM starts again on the source"),
        Some(transfer) if transfer.is_received => switch(&mut after, id)?,
        _ => {}
    }
    Some(after)
}

fn switch(server: &mut Server, id: Uuid) -> Option<()> {
    let mut placement = server.placement.clone()?;
    let transfer = server.transfer_mut(id)?;
    std::mem::swap(&mut placement.host, &mut transfer.peer);
    transfer.has_moved = true;
    let zone = transfer.zone.clone();
    server.scheduling.set_host_zone(&zone);
    (server.placement, server.waiting) = (Some(placement), None);
    next_generation(server);
    Some(())
}

pub(super) fn steered(server: &Server, id: Uuid, aborts: bool) -> Result<Server, Refusal> {
    let mut after = server.clone();
    let is_running = server
        .migration
        .as_ref()
        .is_some_and(|migration| migration.status == MigrationStatus::Running);
    match after.transfer_mut(id).filter(|transfer| !transfer.is_sent) {
        None => {
            return Err(Refusal::BadRequest(format!(
                "Migration {id} has ended, or the guest is already switching to its new host."
            )));
        }
        Some(transfer) if aborts => transfer.is_cancelled = true,
        Some(transfer) if is_running => transfer.is_forced = true,
        Some(_) => {
            return Err(Refusal::BadRequest(format!(
                "Migration {id} is still preparing. Try again when it is running."
            )));
        }
    }
    Ok(after)
}

/// Ends the transfer before the server has moved.
pub(crate) fn fail(server: &mut Server, reason: &str) {
    let power = match server.power {
        _ if server.transfer().is_some_and(|transfer| transfer.is_sent) => Power::Stopped,
        PowerState::Running => Power::Running,
        PowerState::Paused => Power::Paused,
        _ => Power::Stopped,
    };
    finish(server, Err(reason), power);
}

fn explain(server: &mut Server, reason: &str) {
    if let Some(migration) = &mut server.migration {
        let all = match migration.reason.take() {
            Some(first) if first.contains(reason) => first,
            Some(first) => format!("{first}; {reason}"),
            None => reason.to_owned(),
        };
        migration.reason = Some(beginning(&all, 2 * REASON_BYTES_MAX).replace(char::is_control, " "));
    }
}

/// Applies the end of a transfer.
pub(crate) fn finished(server: &mut Server, transfer: &Transfer, result: Result<(), &str>) {
    if let Err(reason) = result {
        explain(server, reason);
        // The new host has not confirmed that it has the disks.
        server.copies.extend(transfer.has_moved.then(|| transfer.peer.clone()));
    }
    let status = match (&transfer.cold, result.is_ok()) {
        (None, true) => MigrationStatus::Completed,
        (None, false) if transfer.is_cancelled => MigrationStatus::Cancelled,
        (Some(cold), true) if cold.revert => MigrationStatus::Reverted,
        (Some(cold), true) if cold.is_final => MigrationStatus::Confirmed,
        (Some(_), true) => MigrationStatus::Finished,
        (Some(cold), false) if cold.revert && !transfer.has_moved => MigrationStatus::Finished,
        (_, false) => MigrationStatus::Error,
    };
    server.resize.take_if(|_| status != MigrationStatus::Finished);
    set_migration(server, status);
}
