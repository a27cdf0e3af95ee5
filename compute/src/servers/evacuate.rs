//! Rebuilds a server of a forced-down or lost host on another host, and keeps track of the copy that stays behind.

use futures::future::BoxFuture;
use ledger::{LedgerError, retry};
use openstack::Refusal;
use uuid::Uuid;

use super::{Origin, Relocation, no_such};
use crate::desired_state::require_host;
use crate::entry::Entry;
use crate::hosts::HostError;
use crate::operations::{Request, begin, check};
use crate::rows::{Assignment, Host, Migration, MigrationStatus, OperationKind, Server, Stored, Verb, names};
use crate::schedule::NoHost;
use crate::service::Compute;
use crate::volumes::retried_later;

/// Servers whose copies are listed.
const LISTED_MAX: usize = 10_000;

/// What an administrator asks for.
pub(crate) struct Evacuation {
    pub(crate) host: Option<String>,
    pub(crate) admin_password: Option<String>,
    pub(crate) stays_off: bool,
}

/// The disks that an evacuated server left on its old host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EvacuatedCopy {
    /// The old host.
    pub host: String,
    /// The server's name.
    pub name: String,
    /// The server's id.
    pub server: Uuid,
    /// The id of the server's project.
    pub project: String,
}

impl Compute {
    pub(crate) async fn evacuate(&self, id: Uuid, evacuation: &Evacuation, origin: &Origin) -> Result<(), Refusal> {
        self.require_upgraded().await?;
        retry(|| async {
            let server = self.server(id).await?.ok_or_else(|| no_such(id))?;
            if self
                .committed(self.evacuation(&server, evacuation, origin).await?)
                .await?
            {
                if !server.row.volumes.is_empty() {
                    retried_later(self.sync_volumes(id).await);
                }
                return Ok(Some(()));
            }
            Ok(None)
        })
        .await
    }

    async fn evacuation(
        &self,
        server: &Stored<Server>,
        evacuation: &Evacuation,
        origin: &Origin,
    ) -> Result<Entry, Refusal> {
        let (before, mut entry) = (&server.row, Entry::default());
        if let Some(host) = &evacuation.host {
            self.check_destination(before, host).await?;
        }
        check(before, Verb::Evacuate)?;
        let source = require_host(before)?;
        if !self.stays_forced_down(&mut entry, source).await? {
            return Err(Refusal::BadRequest(format!(
                "Compute service of {source} is still in use. Make sure that the host is powered off, then run: \
                 openstack compute service set --down {source} nova-compute"
            )));
        }
        let none = self.evacuate_in(&mut entry, server, evacuation, origin).await?;
        none.map_or(Ok(entry), |none| Err(none.into()))
    }

    /// For a server whose host is fenced. Returns why no host takes it.
    pub(crate) async fn evacuate_in(
        &self,
        entry: &mut Entry,
        server: &Stored<Server>,
        evacuation: &Evacuation,
        origin: &Origin,
    ) -> Result<Option<NoHost>, Refusal> {
        let before = &server.row;
        // What it has reserved for a pending change stays behind.
        let moving = Server {
            operation: before.operation.clone().filter(|_| before.transfer().is_some()),
            resize: None,
            rescue: None,
            copies: before.copies.iter().chain(before.peer_with_disks()).cloned().collect(),
            ..before.clone()
        };
        let destination = self
            .relocate(&moving, Relocation::Evacuate(evacuation.host.as_deref()))
            .await?;
        let destination = match destination {
            Ok(destination) => destination,
            Err(none) => return Ok(Some(none)),
        };
        let request = Request::Evacuate {
            host: destination.host.clone(),
            stays_off: evacuation.stays_off,
        };
        let mut after = begin(before, &request, self.ledger.new_id(), origin)?;
        after.admin_password = evacuation.admin_password.clone().or(after.admin_password);
        after.guest_password.take_if(|_| !after.image.is_volume());
        destination.apply(entry, &mut after);
        entry.move_server(server, &after, destination.most);
        let was_migrating = before.transfer().is_some()
            || before.resize.is_some()
            || before.operation_kind() == Some(&OperationKind::Evacuate);
        if let Some(interrupted) = before.migration.clone().filter(|_| was_migrating) {
            entry.put_migration(&Migration {
                status: MigrationStatus::Error,
                updated_ms: after.updated_ms,
                ..*interrupted
            });
        }
        self.edit_actions(entry, after.id, |actions| {
            actions.fail(after.updated_ms, "the server was evacuated");
            actions.begin(origin.action(Verb::Evacuate));
        })
        .await?;
        Ok(None)
    }

    pub(crate) async fn check_destination(&self, server: &Server, host: &str) -> Result<(), Refusal> {
        if !crate::is_host_name(host) || self.ledger.record(&names::host(host)).await?.is_none() {
            return Err(Refusal::NotFound(format!("Compute host {host} could not be found.")));
        }
        if server.is_on(host) {
            return Err(Refusal::BadRequest(format!(
                "The server is already on {host}. Choose another host."
            )));
        }
        if server.copies.iter().any(|copy| copy == host) {
            return Err(Refusal::Conflict(format!(
                "Host {host} still has the server's disks from an earlier evacuation. Choose another host, or run: \
                 halo admin compute remove-copy {host} {}",
                server.id
            )));
        }
        Ok(())
    }

    /// Whether a host is forced down. If so, the entry only commits while it still is.
    pub(crate) async fn stays_forced_down(&self, entry: &mut Entry, name: &str) -> Result<bool, LedgerError> {
        let host = self.ledger.get::<Host>(&names::host(name)).await?;
        let Some(host) = host.filter(|host| host.row.forced_down) else {
            return Ok(false);
        };
        entry.check(names::host(name), host.unchanged());
        Ok(true)
    }

    /// The copies of all evacuated servers, by host.
    ///
    /// # Errors
    /// When the records cannot be read now.
    pub fn list_copies(&self) -> BoxFuture<'_, Result<Vec<EvacuatedCopy>, HostError>> {
        Box::pin(async move {
            let mut copies = Vec::new();
            for Stored { row, .. } in self.servers_with_copies().await? {
                copies.extend(row.copies.into_iter().map(|host| EvacuatedCopy {
                    host,
                    name: row.name.clone(),
                    server: row.id,
                    project: row.project.clone(),
                }));
            }
            copies.sort();
            Ok(copies)
        })
    }

    pub(super) async fn servers_with_copies(&self) -> Result<Vec<Stored<Server>>, LedgerError> {
        let index = self.ledger.all(names::COPIES, LISTED_MAX).await?;
        let rows = Vec::from_iter(
            index
                .iter()
                .filter_map(|(name, _)| names::id_in(name).map(names::server)),
        );
        Ok(self.ledger.get_all(&rows).await?.into_iter().flatten().collect())
    }

    /// Has a host delete its copy of an evacuated server, now or when it is back. False if it has none.
    ///
    /// # Errors
    /// When the records cannot be changed now.
    pub fn remove_copy<'a>(&'a self, host: &'a str, server: Uuid) -> BoxFuture<'a, Result<bool, HostError>> {
        Box::pin(async move { Ok(self.drop_copy(host, server, u64::MAX).await?) })
    }

    /// Keeps a copy that is later than `generation`.
    pub(crate) async fn drop_copy(&self, host: &str, id: Uuid, generation: u64) -> Result<bool, LedgerError> {
        retry(|| async {
            let server = self.server(id).await?;
            let Some(server) = server.filter(|server| server.row.copies.iter().any(|copy| copy == host)) else {
                return Ok(Some(false));
            };
            let (mut after, mut entry) = (server.row.clone(), Entry::default());
            // A later copy also changes the server's row, which the entry requires to be unchanged.
            let copy = self.ledger.get::<Assignment>(&names::assignment(host, id)).await?;
            if copy.is_some_and(|copy| copy.row.generation > generation) {
                return Ok(Some(false));
            }
            after.copies.retain(|copy| copy != host);
            entry.change_server(&server, &after);
            Ok(self.committed(entry).await?.then_some(true))
        })
        .await
    }
}
