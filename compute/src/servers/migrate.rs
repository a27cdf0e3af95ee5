//! Cold migration. Its revert is a migration back.
//!
//! ```text
//! request -> the old host stops the VM -> one entry moves it -> its volumes follow -> the new host starts it
//! ```
//! Between current agents, the module `migration` makes the move, with the VM's files. Otherwise all disks must be volumes.

use compute_protocol::Power;
use compute_protocol::migration::FEATURE;
use ledger::LedgerError;
use openstack::Refusal;

use super::{Origin, Relocation};
use crate::desired_state::{next_generation, require_host};
use crate::entry::Entry;
use crate::operations::{Request, finish, move_to};
use crate::rows::{DesiredState, Move, OperationKind, Server, Stored, Verb};
use crate::service::Compute;
use crate::state::PowerState;

impl Server {
    /// The migration for which its host should stop it.
    pub(crate) fn pending_move(&self) -> Option<&Move> {
        match self.operation_kind() {
            Some(OperationKind::Leave(pending)) if self.wish != DesiredState::Delete => Some(pending),
            _ => None,
        }
    }

    pub(crate) fn is_ready_to_move(&self) -> bool {
        self.pending_move().is_some() && matches!(self.power, PowerState::Shutdown | PowerState::Crashed)
    }
}

impl Move {
    fn relocation(&self, server: &Server) -> Relocation<'_> {
        match server.has_only_volumes() && !self.is_final {
            true => Relocation::Migrate(self),
            false => Relocation::Send {
                to: self,
                is_live: false,
            },
        }
    }

    pub(crate) fn verb(&self) -> Verb {
        if self.revert { Verb::RevertResize } else { Verb::Migrate }
    }
}

impl Compute {
    pub(crate) async fn migrate(&self, server: &Server, to: Move, origin: &Origin) -> Result<(), Refusal> {
        if !server.has_only_volumes() {
            self.require_0_4().await?;
            self.require_feature(server, FEATURE).await?;
        }
        self.check_operation(server, to.verb(), origin).await?;
        let source = require_host(server)?;
        if !self.contacts.lives(source) || self.stays_forced_down(&mut Entry::default(), source).await? {
            return Err(Refusal::Conflict(
                "The server's host is down. An administrator can evacuate the server.".into(),
            ));
        }
        let destination = self.relocate(server, to.relocation(server)).await?.map_err(|none| {
            Refusal::BadRequest(match to.revert {
                true => "No valid host was found. The previous host cannot take the server back now.".into(),
                false => format!("{none} {}", none.details()),
            })
        })?;
        let request = Request::Migrate {
            to,
            likely_host: destination.host,
        };
        self.operate(server, request, origin, |_, _| ()).await.map(drop)
    }

    /// Schedules again, since nothing was reserved while the guest shut down. Without a host, the VM starts where it is.
    pub(crate) async fn move_stopped(&self, server: &Stored<Server>) -> Result<Entry, LedgerError> {
        let (mut after, mut entry, now_ms) = (server.row.clone(), Entry::default(), self.ledger.now_ms());
        let Some(to) = server.row.pending_move() else {
            return Ok(entry);
        };
        after.updated_ms = now_ms;
        next_generation(&mut after);
        let source = server.row.placement.as_ref().map_or("", |at| &at.host);
        let can_send = self.supports(source, FEATURE).await? && self.ledger.has_left_0_3().await?;
        match self.relocate(&server.row, to.relocation(&server.row)).await? {
            Ok(destination)
                if !after.has_only_volumes()
                    || to.is_final
                    || (can_send && self.supports(&destination.host, FEATURE).await?) =>
            {
                if let Some(operation) = &mut after.operation {
                    operation.kind =
                        OperationKind::Transfer(self.transfer(&server.row, &destination, Some(to.clone())).await?);
                }
                if let Some(migration) = after.migration.as_mut().filter(|_| !to.revert) {
                    migration.destination.clone_from(&destination.host);
                }
                destination.reserve(&mut entry);
                entry.change_server(server, &after);
            }
            Ok(destination) => {
                move_to(&mut after, &destination.host);
                if let Some(operation) = &mut after.operation {
                    operation.kind = OperationKind::Arrive { revert: to.revert };
                }
                if let Some(migration) = after.migration.as_mut().filter(|_| !to.revert) {
                    migration.destination.clone_from(&destination.host);
                }
                destination.apply(&mut entry, &mut after);
                entry.move_server(server, &after, destination.most);
            }
            Err(no_host) => {
                let reason = no_host.to_string();
                finish(&mut after, Err(&reason), Power::Stopped);
                entry.change_server(server, &after);
                self.edit_actions(&mut entry, after.id, |actions| actions.fail(now_ms, &reason))
                    .await?;
            }
        }
        Ok(entry)
    }
}
