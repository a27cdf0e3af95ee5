//! Shelving takes a server off its host, and keeps its ports, volumes and quota. A local root disk becomes a protected image,
//! until the server has run again.
//!
//! ```text
//! Stop -> Upload, for a local root disk -> Verify -> Remove -> no host
//! ```
//! The sweep of `volumes::sync` advances these stages.

use std::time::Duration;

use compute_protocol::{DiskFormat, Event, FailureKind, Power};
use ledger::retry;
use openstack::Refusal;
use uuid::Uuid;

use super::{Origin, Relocation, no_such};
use crate::desired_state::{conflict, next_generation};
use crate::entry::Entry;
use crate::image::reader_of;
use crate::operations::{Request, finish};
use crate::rows::{DesiredState, Image, Operation, OperationKind, Placement, Server, ShelveStage, Stored, Verb};
use crate::service::Compute;
use crate::state::{PowerState, TaskState, VmState};
use crate::volumes::for_nova;

const COPY_KEPT_MS: u64 = 7 * 86_400_000;
const EXPIRE_EVERY: Duration = Duration::from_secs(600);

/// Where a server should return.
#[derive(Default)]
pub(crate) struct Unshelving {
    /// Whether `zone` replaces the one that the server is restricted to.
    pub(crate) changes_zone: bool,
    pub(crate) zone: Option<String>,
    pub(crate) host: Option<String>,
}

impl Server {
    pub(crate) fn shelve_stage(&self) -> Option<ShelveStage> {
        match self.operation_kind() {
            Some(OperationKind::Shelve(stage)) if self.wish != DesiredState::Delete => Some(*stage),
            _ => None,
        }
    }

    pub(crate) fn set_shelve_stage(&mut self, stage: ShelveStage) {
        if let Some(operation) = &mut self.operation {
            operation.kind = OperationKind::Shelve(stage);
        }
    }

    /// Whether the next step of its shelving is the service's.
    pub(crate) fn is_ready_to_shelve(&self) -> bool {
        matches!(self.shelve_stage(), Some(ShelveStage::Stop | ShelveStage::Verify))
            && matches!(self.power, PowerState::Shutdown | PowerState::Crashed)
    }

    pub(crate) fn is_offloaded(&self) -> bool {
        self.shelf.is_some() && self.placement.is_none()
    }

    /// Its ephemeral disk, and perhaps its kernel, exist nowhere else.
    fn is_shelved_in_place(&self) -> bool {
        self.flavor.ephemeral_gib > 0 || self.image.kernel.is_some()
    }

    /// Empty once it is leaving its host for the shelf.
    pub(crate) fn host_of_ports(&self) -> &str {
        self.placement
            .as_ref()
            .filter(|_| self.shelve_stage() != Some(ShelveStage::Remove))
            .map_or("", |at| &at.host)
    }

    /// What a host creates its root disk from.
    pub(crate) fn root_image(&self) -> &Image {
        self.shelf
            .as_ref()
            .and_then(|shelf| shelf.image.as_ref())
            .filter(|_| !matches!(self.operation_kind(), Some(OperationKind::Rebuild { .. })))
            .unwrap_or(&self.image)
    }

    /// Whether its host should remove the VM, but keep the disks.
    pub(crate) fn leaves_shelved_copy(&self) -> bool {
        self.shelve_stage() == Some(ShelveStage::Remove) && !self.image.is_volume()
    }

    /// Takes the copy that shelving left out of `copies`, and returns its host.
    pub(crate) fn take_shelved_copy(&mut self) -> Option<String> {
        let (host, _) = self.shelf.as_mut()?.copy.take()?;
        let index = self.copies.iter().position(|copy| *copy == host)?;
        Some(self.copies.remove(index))
    }

    /// Applies the report that its host has removed it.
    pub(crate) fn offload(&mut self, has_copy: bool) {
        if let (Some(shelf), Some(placement)) = (&mut self.shelf, self.placement.take()) {
            shelf.generation = placement.generation;
            if has_copy {
                self.copies.push(placement.host.clone());
                shelf.copy = Some((placement.host, self.updated_ms + COPY_KEPT_MS));
            }
            self.image.host_gib = shelf.image.as_ref().unwrap_or(&self.image).host_gib;
        }
        self.volumes.iter_mut().for_each(|mapping| mapping.host = None);
        (self.state, self.task, self.operation, self.waiting) = (VmState::ShelvedOffloaded, None, None, None);
    }
}

impl Compute {
    pub(crate) async fn shelve(&self, server: &Server, origin: &Origin) -> Result<(), Refusal> {
        self.require_0_4().await?;
        self.check_operation(server, Verb::Shelve, origin).await?;
        if server.image.is_volume() || server.is_shelved_in_place() {
            return self
                .operate(server, Request::Shelve { snapshot: None }, origin, |_, _| ())
                .await
                .map(drop);
        }
        self.snapshot_to_shelve(server, origin).await
    }

    pub(crate) async fn continue_shelving(&self, server: &Stored<Server>) -> Result<Entry, Refusal> {
        let (mut after, mut entry, now_ms) = (server.row.clone(), Entry::default(), self.ledger.now_ms());
        after.updated_ms = now_ms;
        match (
            after.shelve_stage(),
            after.shelf.as_ref().and_then(|shelf| shelf.snapshot),
        ) {
            _ if after.is_shelved_in_place() => {
                finish(&mut after, Ok(()), Power::Stopped);
                self.edit_actions(&mut entry, after.id, |actions| actions.end(now_ms, false))
                    .await?;
            }
            (_, None) => after.set_shelve_stage(ShelveStage::Remove),
            (Some(ShelveStage::Stop), _) => after.set_shelve_stage(ShelveStage::Upload),
            (_, Some(id)) => match (
                self.visible_image(&reader_of(&after.project), id).await?,
                &mut after.shelf,
            ) {
                // The project could have uploaded a larger disk in its place.
                (Some(facts), Some(shelf))
                    if facts.active && facts.virtual_bytes <= Some(after.image.root_gib(&after.flavor) << 30) =>
                {
                    let host_gib = facts.bytes.div_ceil(1 << 30);
                    shelf.image = Some(Image {
                        id,
                        bytes: facts.bytes,
                        host_gib,
                        digest: facts.digest,
                        disk_format: DiskFormat::Qcow2,
                        ..after.image.clone()
                    });
                    after.set_shelve_stage(ShelveStage::Remove);
                }
                _ => {
                    let reason = "the snapshot was deleted or changed, so the server stays on its host";
                    finish(&mut after, Err(reason), Power::Stopped);
                    self.edit_actions(&mut entry, after.id, |actions| actions.fail(now_ms, reason))
                        .await?;
                }
            },
        }

        entry.change_server(server, &after);
        Ok(entry)
    }

    /// The row that unshelves a server from its image, if `event` says that its host has no disk to start it from.
    pub(crate) fn fall_back_to_shelved_image(&self, server: &Server, event: &Event) -> Option<Server> {
        let is_gone = FailureKind::of(event) == Some(FailureKind::DiskIsGone);
        let has_image = server.shelf.as_ref().is_some_and(|shelf| shelf.image.is_some());
        if !is_gone || !has_image || server.wish != DesiredState::Run || server.operation.is_some() {
            return None;
        }
        let mut after = server.clone();
        (after.task, after.updated_ms) = (Some(TaskState::Unshelving), self.ledger.now_ms());
        // The host refuses this operation if the disk is back by then.
        after.operation = Some(Operation {
            id: self.ledger.new_id(),
            requested_ms: after.updated_ms,
            kind: OperationKind::Unshelve,
        });
        next_generation(&mut after);
        Some(after)
    }

    pub(crate) async fn watch_shelved_copies(&self) {
        loop {
            tokio::time::sleep(EXPIRE_EVERY).await;
            if let Err(error) = self.expire_shelved_copies().await {
                tracing::debug!(%error, "the check for old copies of shelved servers failed; retrying later");
            }
        }
    }

    /// The image with the server's disk, if it cannot be read.
    async fn lost_image(&self, server: &Server) -> Result<Option<Uuid>, Refusal> {
        let Some(image) = server.root_image().shown_id() else {
            return Ok(None);
        };
        let facts = self.visible_image(&reader_of(&server.project), image).await?;
        Ok(facts.is_none_or(|facts| !facts.active).then_some(image))
    }

    pub(crate) async fn expire_shelved_copies(&self) -> Result<(), Refusal> {
        if !self.unsurveyed_hosts().await?.is_empty() {
            return Ok(());
        }
        for server in self.servers_with_copies().await? {
            let copy = server.row.shelf.as_ref().and_then(|shelf| shelf.copy.as_ref());
            if copy.is_some_and(|(_, until_ms)| *until_ms <= self.ledger.now_ms())
                && self.lost_image(&server.row).await?.is_none()
            {
                let (mut after, mut entry) = (server.row.clone(), Entry::default());
                after.take_shelved_copy();
                entry.change_server(&server, &after);
                self.committed(entry).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn unshelve(&self, id: Uuid, to: &Unshelving, origin: &Origin) -> Result<(), Refusal> {
        retry(|| async {
            let server = self.server(id).await?.ok_or_else(|| no_such(id))?;
            let (mut after, mut entry) = (server.row.clone(), Entry::default());
            origin.check_lock(&after)?;
            let generation = match (&after.shelf, after.task) {
                (_, Some(task)) => return Err(conflict(&after, "unshelve", "task_state", task.name())),
                (Some(shelf), _) if after.is_offloaded() || !(to.changes_zone || to.host.is_some()) => shelf.generation,
                _ => return Err(conflict(&after, "unshelve", "vm_state", after.state.name())),
            };
            (after.wish, after.task, after.updated_ms) =
                (DesiredState::Run, Some(TaskState::Unshelving), origin.began_ms);
            if after.is_offloaded() {
                self.place_shelved(&mut entry, &mut after, to, generation).await?;
            }
            next_generation(&mut after);
            entry.change_server(&server, &after);
            self.edit_actions(&mut entry, id, |actions| actions.begin(origin.action(Verb::Unshelve)))
                .await?;
            Ok(self.committed(entry).await?.then_some(()))
        })
        .await
    }

    async fn place_shelved(
        &self,
        entry: &mut Entry,
        server: &mut Server,
        to: &Unshelving,
        generation: u64,
    ) -> Result<(), Refusal> {
        if to.changes_zone {
            server.zone.clone_from(&to.zone);
        }
        let mut without_copy = server.clone();
        let former = without_copy.take_shelved_copy();
        if let Some(host) = &to.host {
            self.check_destination(&without_copy, host).await.map_err(for_nova)?;
        }
        let lost = self.lost_image(server).await?;
        let host = to.host.as_deref().or(lost.and(former.as_deref()));
        if let Some(image) = lost.filter(|_| host.is_none() || host != former.as_deref()) {
            return Err(Refusal::Conflict(format!(
                "Image {image}, which has the server's disk, was deleted or deactivated."
            )));
        }

        let destination = self.relocate(&without_copy, Relocation::Evacuate(host)).await?;
        let destination = destination.map_err(|none| Refusal::BadRequest(none.to_string()))?;
        destination.reserve(entry);
        let has_disk = former.as_ref() == Some(&destination.host);
        if has_disk {
            *server = without_copy;
        }
        server.scheduling.set_host_zone(&destination.zone);
        server.placement = Some(Placement {
            host: destination.host,
            generation,
            started: true,
            has_run: has_disk,
            failures: 0,
        });
        server.operation = (!has_disk).then(|| Operation {
            id: self.ledger.new_id(),
            requested_ms: server.updated_ms,
            kind: OperationKind::Unshelve,
        });

        Ok(())
    }
}
