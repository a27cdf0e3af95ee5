//! Updates the volume service to match a server's row, and the row to match the volumes' sizes. The same sweep advances
//! migrations and shelving, whose steps alternate with those.

use bytes::Bytes;
use compute_protocol::Power;
use ledger::retry;
use openstack::Refusal;
use store::RecordCondition;
use uuid::Uuid;
use volume::{AttachStatus, State};

use super::{SWEPT_MAX, sweep_each};
use crate::entry::Entry;
use crate::operations::finish;
use crate::report::fail;
use crate::rows::{Action, Event, Mapping, MappingState, Placement, Server, Stored, Verb, names};
use crate::service::Compute;

const PREFIX: &str = "volumes/sync/";

fn record_name(server: Uuid) -> Vec<u8> {
    format!("{PREFIX}{server}").into_bytes()
}

fn is_waiting(server: &Server) -> bool {
    server.awaited_volume().is_some() && !server.has_failed()
}

/// The entry in a server's action log when its host is told a volume's new size.
fn extended(server: &Server, placement: &Placement, request: String) -> Action {
    let now_ms = server.updated_ms;
    Action {
        verb: Verb::AttachVolume,
        is_extend: true,
        request,
        user: server.user.clone(),
        project: server.project.clone(),
        began_ms: now_ms,
        updated_ms: now_ms,
        ended: true,
        failed: false,
        reason: None,
        events: vec![Event {
            name: "compute_extend_volume".into(),
            host: placement.host.clone(),
            began_ms: now_ms,
            ended_ms: now_ms,
            error: None,
        }],
    }
}

impl Entry {
    /// Records the work that a new, changed or deleted server leaves for its volumes.
    pub(crate) fn track_volumes(&mut self, before: Option<&Server>, after: Option<&Server>) {
        let had = before.map_or(&[][..], |before| &before.volumes);
        if let Some(before) = before {
            self.release_removed(before, after);
        }
        if let Some(after) = after.filter(|after| {
            after.volumes != had
                || is_waiting(after)
                || after.is_ready_to_move()
                || after.is_ready_to_shelve()
                || after.destination() != before.and_then(Server::destination)
        }) {
            self.put_bytes(record_name(after.id), RecordCondition::Any, Bytes::new());
            self.has_volume_work = true;
        }
    }
}

impl Compute {
    pub(super) async fn sweep_changed(&self) -> Result<(), Refusal> {
        let records = self.ledger.all(PREFIX.as_bytes(), SWEPT_MAX).await?;
        let servers = records.iter().filter_map(|(name, _)| names::id_in(name)).collect();
        sweep_each(servers, |server| self.sync_volumes(server)).await;
        Ok(())
    }

    pub(super) async fn sweep_extended(&self) -> Result<(), Refusal> {
        let volumes = self.volumes()?;
        sweep_each(volumes.resized().await?, |(volume, server)| async move {
            if let Some(volume) = volumes.volume(volume).await? {
                self.sync_volumes(server).await?;
                volumes.acknowledge_resize(volume.id, volume.size_gib).await?;
            }
            Ok(())
        })
        .await;
        Ok(())
    }

    /// It only ends on a row that is still current, so a slow process corrects what it did for an older one.
    pub(crate) async fn sync_volumes(&self, id: Uuid) -> Result<(), Refusal> {
        retry(|| async {
            let (server, mut entry) = (self.server(id).await?, Entry::default());
            if let Some(server) = &server {
                if let Some(step) = self.next_step(server).await? {
                    self.committed(step).await?;
                    return Ok(None);
                }
                if is_waiting(&server.row) || server.row.destination().is_some() {
                    return Ok(Some(()));
                }
                entry.check(names::server(id), server.unchanged());
            } else {
                entry.check(names::server(id), RecordCondition::Absent);
            }
            entry.remove(record_name(id), RecordCondition::Any);
            Ok(self.committed(entry).await?.then_some(()))
        })
        .await
    }

    async fn next_step(&self, server: &Stored<Server>) -> Result<Option<Entry>, Refusal> {
        if server.row.awaits_power_off() {
            return Ok(None);
        }
        if server.row.is_ready_to_move() {
            return Ok(Some(self.move_stopped(server).await?));
        }
        if server.row.is_ready_to_shelve() {
            return Box::pin(self.continue_shelving(server)).await.map(Some);
        }
        if let Some(entry) = Box::pin(self.check_migration(server)).await? {
            return Ok(Some(entry));
        }
        let destination = server
            .row
            .operation
            .as_ref()
            .map(|operation| operation.id)
            .zip(server.row.destination());
        let Some(placement) = &server.row.placement else {
            for mapping in server.row.volumes.iter().filter(|_| server.row.is_offloaded()) {
                self.volumes()?
                    .describe_attachment(
                        mapping.volume,
                        mapping.attachment,
                        AttachStatus::Attached,
                        mapping.shown_device(),
                    )
                    .await?;
            }
            return Ok(None);
        };
        if self.has_restored_volume(&server.row, placement).await? {
            return self.request_power_off(server).await;
        }
        let (mut after, mut entry, mut failure) = (server.row.clone(), Entry::default(), None);
        for mapping in &mut after.volumes {
            let problem = self.sync_mapping(mapping, placement, destination).await?;
            // Otherwise the host finds out, and reports it.
            if is_waiting(&server.row) && !server.row.is_connected(mapping) {
                failure = failure.or(problem.map(|why| format!("Volume {} cannot be attached: {why}", mapping.volume)));
            }
        }
        if after == server.row && failure.is_none() {
            return Ok(None);
        }
        let now_ms = self.ledger.now_ms();
        after.updated_ms = now_ms;
        let has_grown = |(old, new): (&Mapping, &Mapping)| old.size_bytes < new.size_bytes;
        if failure.is_none() && server.row.volumes.iter().zip(&after.volumes).any(has_grown) {
            let action = extended(&after, placement, format!("req-{}", self.ledger.new_id()));
            self.edit_actions(&mut entry, after.id, |actions| actions.begin(action))
                .await?;
        }
        if let Some(reason) = failure {
            self.edit_actions(&mut entry, after.id, |actions| actions.fail(now_ms, &reason))
                .await?;
            finish(&mut after, Err(&reason), Power::Stopped);
            fail(&mut after, reason, now_ms);
        }
        entry.change_server(server, &after);
        Ok(Some(entry))
    }

    /// Returns why the volume will never be usable.
    async fn sync_mapping(
        &self,
        mapping: &mut Mapping,
        placement: &Placement,
        destination: Option<(Uuid, &str)>,
    ) -> Result<Option<String>, Refusal> {
        let volumes = self.volumes()?;
        let Some(volume) = volumes.volume(mapping.volume).await? else {
            return Ok(Some("it was deleted".into()));
        };
        match volume.state {
            State::Creating => return Ok(None),
            _ if volume.has_disk() => {}
            _ => return Ok(Some(volume.error.unwrap_or_else(|| "it was deleted".into()))),
        }
        let Some(attachment) = volume
            .attachment
            .as_ref()
            .filter(|attachment| attachment.id == mapping.attachment)
        else {
            return Ok(Some("its attachment was removed".into()));
        };
        let host = Some(placement.host.clone());
        // The volume may name the new host although the old one is not fenced yet, so the row decides too.
        if mapping.host != host || attachment.host != host {
            volumes
                .connect(volume.id, attachment.id, &placement.host, placement.generation)
                .await?;
        }
        if attachment.host == host && attachment.migration() != destination.map(|(id, _)| id) {
            volumes.set_destination(volume.id, attachment.id, destination).await?;
        }
        // No guest has the volume, or it would have to be powered off first.
        if mapping.host.is_none() {
            mapping.timeline = volumes.timeline(&volume).await?;
        }
        (mapping.host, mapping.size_bytes, mapping.read_only) = (host, volume.size_bytes(), volume.read_only);
        let status = match mapping.state {
            MappingState::Attaching => return Ok(None),
            MappingState::Attached => AttachStatus::Attached,
            MappingState::Detaching => AttachStatus::Detaching,
        };
        let name = mapping.shown_device();
        if attachment.status != status || attachment.shown_device() != name {
            volumes
                .describe_attachment(volume.id, attachment.id, status, name)
                .await?;
        }
        Ok(None)
    }
}
