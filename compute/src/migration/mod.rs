//! Migrations in which one host sends a VM to another: live ones, and cold ones once the VM is off.
//!
//! ```text
//! request: capacity reserved -> both hosts report -> one entry moves the server -> volumes fenced -> the VM continues
//!          `peer` is the destination                  `peer` is the source, which keeps its files until then
//! ```
//! The steps that follow no report run in the sweep of `volumes::sync`.

mod rules;
mod tunnel;

use compute_protocol::migration::{FEATURE, Progress, Stage};
use compute_protocol::{QuestionKind, Reply};
use ledger::{LedgerError, retry};
use openstack::Refusal;
use uuid::Uuid;

use crate::desired_state::require_host;
use crate::entry::Entry;
use crate::operations::{Request, begin, check};
use crate::rows::{Assignment, Cause, Host, MigrationStatus, Move, Server, Stored, Transfer, Verb, names};
use crate::schedule::NoHost;
use crate::servers::{Destination, Origin, Relocation, no_such};
use crate::service::Compute;
use crate::state::VmState;
use crate::volumes::retried_later;
pub(crate) use rules::{fail, finished};
pub(crate) use tunnel::Tunnels;

/// Why a server cannot move now.
pub(crate) fn check_movable(server: &Server, source: &Host, is_up: bool, is_live: bool) -> Result<(), Refusal> {
    check(server, if is_live { Verb::LiveMigration } else { Verb::Migrate })?;
    source.require_migration()?;
    if !is_up || source.is_fenced() {
        return Err(Refusal::BadRequest(format!(
            "Compute service of {} is unavailable at this time. Evacuate the server if its host is off.",
            source.name
        )));
    }
    if server.has_volume_change() {
        return Err(Refusal::Conflict(format!(
            "Instance {} waits for a volume, or one is being attached or detached. Try again afterwards.",
            server.id
        )));
    }
    Ok(())
}

impl Host {
    pub(crate) fn can_migrate(&self) -> bool {
        self.features.iter().any(|feature| feature == FEATURE)
    }

    pub(crate) fn require_migration(&self) -> Result<(), Refusal> {
        match self.can_migrate() {
            true => Ok(()),
            false => Err(Refusal::Conflict(format!(
                "The agent of host {} is too old for migrations. Upgrade it; its VMs keep running.",
                self.name
            ))),
        }
    }
}

impl From<NoHost> for Refusal {
    fn from(none: NoHost) -> Self {
        Self::BadRequest(format!("{none} {}", none.details()))
    }
}

impl Compute {
    pub(crate) async fn host_row(&self, name: &str) -> Result<Stored<Host>, LedgerError> {
        Ok(self.ledger.get(&names::host(name)).await?.unwrap_or_default())
    }

    pub(crate) async fn migrate_live(&self, id: Uuid, host: Option<&str>, origin: &Origin) -> Result<(), Refusal> {
        self.require_0_4().await?;
        retry(|| async {
            let server = self.server(id).await?.ok_or_else(|| no_such(id))?;
            let entry = self.begin_move(&server, host, true, None, origin).await?;
            Ok::<_, Refusal>(self.committed(entry).await?.then_some(()))
        })
        .await?;
        retried_later(self.sync_volumes(id).await);
        Ok(())
    }

    /// The entry that begins a live migration, or a cold one that needs no confirmation.
    pub(crate) async fn begin_move(
        &self,
        server: &Stored<Server>,
        host: Option<&str>,
        is_live: bool,
        cause: Option<Cause>,
        origin: &Origin,
    ) -> Result<Entry, Refusal> {
        let (before, mut entry) = (&server.row, Entry::default());
        origin.check_lock(before)?;
        let source = self.host_row(require_host(before)?).await?.row;
        check_movable(before, &source, self.contacts.lives(&source.name), is_live)?;
        if let Some(host) = host {
            self.check_destination(before, host)
                .await
                .map_err(crate::volumes::for_nova)?;
            self.host_row(host).await?.row.require_migration()?;
        }
        let to = Move {
            host: host.map(str::to_owned),
            revert: false,
            is_final: true,
        };
        let destination = self.relocate(before, Relocation::Send { to: &to, is_live }).await??;
        let request = match is_live {
            true => Request::MigrateLive(self.transfer(before, &destination, None).await?),
            false => Request::Migrate {
                to,
                likely_host: destination.host.clone(),
            },
        };
        let mut after = begin(before, &request, self.ledger.new_id(), origin)?;
        if let Some(migration) = &mut after.migration {
            let earlier = before
                .migration
                .as_ref()
                .filter(|last| cause.is_some() && last.cause == cause);
            (migration.cause, migration.attempt) = (cause, earlier.map_or(1, |last| last.attempt + 1));
        }
        destination.reserve(&mut entry);
        entry.change_server(server, &after);
        self.edit_actions(&mut entry, after.id, |actions| {
            actions.begin(origin.action(request.verb()))
        })
        .await?;
        Ok(entry)
    }

    pub(crate) async fn transfer(
        &self,
        server: &Server,
        destination: &Destination,
        cold: Option<Move>,
    ) -> Result<Box<Transfer>, LedgerError> {
        let left = self
            .ledger
            .get::<Assignment>(&names::assignment(&destination.host, server.id))
            .await?;
        Ok(Box::new(Transfer {
            obsolete_generation: left
                .filter(|left| !left.row.evacuated)
                .map_or(0, |left| left.row.generation),
            peer: destination.host.clone(),
            zone: destination.zone.clone(),
            cold,
            timeline: self.ledger.timeline().await?,
            ..Transfer::default()
        }))
    }

    /// Aborts a live migration, or forces it to complete.
    pub(crate) async fn steer_migration(
        &self,
        server: Uuid,
        id: Uuid,
        aborts: bool,
        origin: &Origin,
    ) -> Result<(), Refusal> {
        let verb = if aborts {
            Verb::LiveMigrationAbort
        } else {
            Verb::LiveMigrationForceComplete
        };
        self.update_server(server, origin, Some(verb), |server| rules::steered(server, id, aborts))
            .await
            .map(drop)
    }

    /// None unless the source is copying.
    pub(crate) async fn migration_progress(&self, server: &Server) -> Option<Progress> {
        server.pending_transfer().filter(|transfer| transfer.cold.is_none())?;
        match self
            .call(require_host(server).ok()?, server.id, QuestionKind::Migration)
            .await
        {
            Ok(Reply::Migration(progress)) => Some(progress),
            _ => None,
        }
    }

    /// Returns whether the host may go on.
    pub(crate) async fn report_migration(
        &self,
        host: &str,
        machine: Uuid,
        id: Uuid,
        stage: &Stage,
    ) -> Result<bool, LedgerError> {
        retry(|| async {
            let (server, timeline) = tokio::try_join!(self.server(machine), self.ledger.timeline())?;
            let exists = server.is_some();
            let changed = server.and_then(|server| {
                Some((
                    rules::reported(&server.row, host, id, stage, timeline, self.ledger.now_ms())?,
                    server,
                ))
            });
            let Some((after, server)) = changed else {
                // After a restore, nothing else tells a destination to give up.
                if *stage == Stage::Received
                    && exists
                    && self.ledger.record(&names::assignment(host, machine)).await?.is_none()
                {
                    let mut entry = Entry::default();
                    entry.check(names::assignment(host, machine), store::RecordCondition::Absent);
                    entry.discard(host, machine, 0);
                    self.committed(entry).await?;
                }
                return Ok(Some(false));
            };
            let entry = self.migration_entry(&server, &after).await?;
            Ok(self.committed(entry).await?.then_some(true))
        })
        .await
    }

    /// Gives up a migration that waits for a fenced host, or that a restore has brought back.
    pub(crate) async fn check_migration(&self, server: &Stored<Server>) -> Result<Option<Entry>, LedgerError> {
        let Some(transfer) = server.row.pending_transfer() else {
            return Ok(None);
        };
        let mut after = Server {
            updated_ms: self.ledger.now_ms(),
            ..server.row.clone()
        };
        if transfer.timeline != self.ledger.timeline().await? {
            fail(&mut after, "the metadata was restored");
        } else if self.host_row(&transfer.peer).await?.row.is_fenced() {
            fail(&mut after, "the destination is down");
        } else if !transfer.is_sent && self.host_row(server.row.host_of_ports()).await?.row.is_fenced() {
            after.copies.extend(server.row.peer_with_disks().cloned());
            fail(&mut after, "the source is down");
        } else {
            return Ok(None);
        }
        self.migration_entry(server, &after).await.map(Some)
    }

    pub(crate) async fn migration_entry(&self, before: &Stored<Server>, after: &Server) -> Result<Entry, LedgerError> {
        let mut entry = Entry::default();
        entry.change_server(before, after);
        if before.row.operation.is_some() && after.operation.is_none() {
            // The reason names hosts and their paths, so only the migration has it.
            let reason = match after.migration.as_ref().map(|migration| migration.status) {
                Some(MigrationStatus::Cancelled) => "the migration was cancelled",
                _ => "the migration failed, and the server stays on its host; an administrator can see why",
            };
            self.edit_actions(&mut entry, after.id, |actions| actions.fail(after.updated_ms, reason))
                .await?;
        }
        Ok(entry)
    }
}

impl Server {
    /// Whether a migration would have to take its memory along.
    pub(crate) fn is_in_memory(&self) -> bool {
        matches!(self.state, VmState::Active | VmState::Paused)
    }
}
