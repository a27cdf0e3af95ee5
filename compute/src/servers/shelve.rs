//! Shelving takes a server off its host, and keeps its ports, volumes and quota. A local root disk becomes a protected image,
//! until the server has run again.
//!
//! ```text
//! Stop -> Upload, for a local root disk -> Verify -> Remove -> no host
//! ```
//! The sweep of `volumes::sync` advances these stages.

use compute_protocol::{DiskFormat, Power};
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

    /// Applies the report that its host has removed it.
    pub(crate) fn offload(&mut self) {
        if let (Some(shelf), Some(placement)) = (&mut self.shelf, self.placement.take()) {
            shelf.generation = placement.generation;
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
        if let Some(host) = &to.host {
            self.check_destination(server, host).await.map_err(for_nova)?;
        }
        if let Some(image) = server.root_image().shown_id()
            && !self
                .visible_image(&reader_of(&server.project), image)
                .await?
                .is_some_and(|facts| facts.active)
        {
            return Err(Refusal::Conflict(format!(
                "Image {image}, which has the server's disk, was deleted or deactivated."
            )));
        }
        if to.changes_zone {
            server.zone.clone_from(&to.zone);
        }
        let destination = self.relocate(server, Relocation::Evacuate(to.host.as_deref())).await?;
        let destination = destination.map_err(|none| Refusal::BadRequest(none.to_string()))?;
        destination.reserve(entry);
        server.scheduling.set_host_zone(&destination.zone);
        server.placement = Some(Placement {
            host: destination.host,
            generation,
            started: true,
            has_run: false,
            failures: 0,
        });
        server.operation = Some(Operation {
            id: self.ledger.new_id(),
            requested_ms: server.updated_ms,
            kind: OperationKind::Unshelve,
        });

        Ok(())
    }
}
