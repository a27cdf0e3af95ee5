//! Restarts the servers whose volumes were rolled back by a restore or recovery. A guest that kept running would write its cached
//! data over an older file system.
//!
//! ```text
//! ticket is invalid, guest is paused -> all hosts are surveyed -> the host gets `evacuated` -> it reports -> new ticket -> start
//! ```
//! `evacuated` is the only desired state that terminates QEMU immediately, discards saved memory, keeps the disks and is always
//! reported, even by agents of release 0.3.
//!
//! A single shard can be rolled back on its own, so the attachments of the two services are compared as well.

use std::time::Duration;

use ledger::LedgerError;
use openstack::Refusal;
use tokio::time::sleep;

use super::release;
use crate::entry::Entry;
use crate::rows::{Action, DesiredState, MappingState, Placement, Server, Stored, Verb, names, stored_rows};

use crate::service::Compute;
use crate::state::{PowerState, TaskState};

const CHECK_EVERY: Duration = Duration::from_secs(5);
const SERVERS_PER_PAGE: usize = 256;

const REASON: &str = "a volume was restored to an earlier state, so the server was powered off";

/// Applies the host's report that the VM is off and has no saved memory.
pub(crate) fn powered_off(server: &mut Server) {
    let mut is_given_up = false;
    if let Some(placement) = &mut server.placement {
        placement.generation += 1;
        is_given_up = placement.failures > 0;
    }
    for mapping in &mut server.volumes {
        mapping.host = None;
    }
    (server.has_stale_caches, server.waiting, server.power) = (false, None, PowerState::Shutdown);
    if matches!(server.wish, DesiredState::Pause | DesiredState::Suspend) || (is_given_up && server.has_failed()) {
        server.wish = DesiredState::Stop;
    }
    if server.has_failed() || server.operation.is_some() {
        return;
    }
    match server.wish {
        DesiredState::Run => server.task = server.task.or(Some(TaskState::RebootingHard)),
        _ => (server.state, server.task) = (server.settled_state(), None),
    }
}

impl Compute {
    /// Whether the guest may have cached data that one of its volumes no longer has, or never got.
    pub(super) async fn has_restored_volume(&self, server: &Server, placement: &Placement) -> Result<bool, Refusal> {
        let volumes = self.volumes()?;
        for mapping in &server.volumes {
            if mapping.host.is_none() || server.wish == DesiredState::Delete {
                continue;
            }
            let Some(volume) = volumes.volume(mapping.volume).await? else {
                continue;
            };
            let attachment = volume.attachment.as_ref();
            let Some(attachment) = attachment.filter(|attachment| attachment.id == mapping.attachment) else {
                continue;
            };
            // Only a restore puts the volume service ahead of the server's row, or takes a host from an attachment.
            let disagrees = attachment
                .host
                .as_ref()
                .is_none_or(|host| *host != placement.host && attachment.generation >= placement.generation);
            if disagrees || volumes.timeline(&volume).await? != mapping.timeline {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// `None` until all hosts are surveyed: the VM may be on another one.
    pub(super) async fn request_power_off(&self, server: &Stored<Server>) -> Result<Option<Entry>, Refusal> {
        if !self.unsurveyed_hosts().await?.is_empty() {
            return Ok(None);
        }
        let (mut after, mut entry, now_ms) = (server.row.clone(), Entry::default(), self.ledger.now_ms());
        // The destination may have the guest's memory too.
        if after.pending_transfer().is_some() {
            crate::migration::fail(&mut after, REASON);
            return Ok(Some(self.migration_entry(server, &after).await?));
        }
        (after.has_stale_caches, after.updated_ms) = (true, now_ms);
        if let Some(placement) = &mut after.placement {
            // Generations went back too. This one is above all that a report or an attachment can still have.
            placement.generation = now_ms.max(placement.generation + 1);
        }
        entry.change_server(server, &after);
        let origin = self.own_origin(&after.project);
        let action = Action {
            ended: true,
            reason: Some(REASON.into()),
            ..origin.action(if after.wish == DesiredState::Run {
                Verb::Reboot
            } else {
                Verb::Stop
            })
        };
        self.edit_actions(&mut entry, after.id, |actions| actions.begin(action))
            .await?;
        Ok(Some(entry))
    }

    pub(crate) async fn watch_restores(&self) {
        let mut checked = Vec::new();
        while self.volumes.is_some() {
            sleep(CHECK_EVERY).await;
            if let Err(error) = self.sweep_restored(&mut checked).await {
                tracing::debug!(%error, "the check for restored volumes failed; retrying later");
            }
        }
    }

    /// Checks all servers and attachments if a shard has a timeline that is not in `checked`.
    pub(crate) async fn sweep_restored(&self, checked: &mut Vec<u64>) -> Result<(), Refusal> {
        let volumes = self.volumes()?;
        if !volumes.is_used().await? {
            return Ok(());
        }
        let mut timelines = volumes.timelines().await?;
        timelines.push(self.ledger.timeline().await?);
        let is_new = |timeline: &u64| *timeline != 0 && !checked.contains(timeline);
        if !timelines.iter().any(is_new) || !self.unsurveyed_hosts().await?.is_empty() {
            return Ok(());
        }
        self.release_orphans().await?;
        let result = self.check_servers().await;
        // A server may have given up a volume while its attachment was being renewed.
        self.release_orphans().await?;
        result.map(|()| *checked = timelines)
    }

    /// Continues after a failure, so that one unavailable shard does not hold up the other servers.
    async fn check_servers(&self) -> Result<(), Refusal> {
        let (mut after, mut result) = (None, Ok(()));
        loop {
            let (mut page, more) = self
                .ledger
                .page(names::SERVERS, after.as_deref(), SERVERS_PER_PAGE)
                .await?;
            for Stored { row, .. } in stored_rows::<Server>(&page).map_err(LedgerError::from)? {
                if !row.volumes.is_empty() && row.wish != DesiredState::Delete {
                    result = result.and(self.check_server(&row).await);
                }
            }
            after = page.pop().map(|(name, _)| name);
            if !more || after.is_none() {
                return result;
            }
        }
    }

    /// Renews the attachments that the volume service has lost, unless the volume is in other use.
    async fn check_server(&self, server: &Server) -> Result<(), Refusal> {
        let volumes = self.volumes()?;
        for mapping in server.volumes.iter().filter(|one| one.state == MappingState::Attached) {
            let volume = volumes.volume(mapping.volume).await?;
            if volume.is_some_and(|volume| {
                volume.attachment.is_none() && matches!(volume.status(), "available" | "retyping")
            }) {
                volumes
                    .reserve(mapping.volume, mapping.attachment, server.id, Some(&mapping.device))
                    .await?;
            }
        }
        self.sync_volumes(server.id).await
    }

    /// Ends the attachments that no server has. Nothing else could, because the API leaves them to this service.
    async fn release_orphans(&self) -> Result<(), Refusal> {
        let volumes = self.volumes()?;
        for (volume, attachment) in volumes.server_attachments().await? {
            // An attach replaces this record with the mapping in one entry, so the order of the reads matters.
            let is_pending = self
                .ledger
                .record(&release::record_name(attachment.id))
                .await?
                .is_some();
            let server = self.server(attachment.server.unwrap_or_default()).await?;
            if !is_pending && !server.is_some_and(|server| server.row.has_attachment(attachment.id)) {
                tracing::info!(%volume, "detaching a volume that no server has after a restore");
                volumes.release(volume, attachment.id).await?;
            }
        }
        Ok(())
    }
}
