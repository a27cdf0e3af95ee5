//! Releases attachments that belong to no server: after a detach, a deletion, or a request that failed or was killed.

use ledger::LedgerError;
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::RecordCondition;
use uuid::Uuid;
use volume::{Deletion, State};

use super::{SWEPT_MAX, retried_later, sweep_each};
use crate::entry::Entry;
use crate::rows::{Mapping, MappingState, Server, Stored, stored_rows};
use crate::service::Compute;

const PREFIX: &str = "volumes/release/";
/// After this time, a request that has not committed its mappings is considered dead.
const REQUEST_MS_MAX: u64 = 120_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Release {
    volume: Uuid,
    attachment: Uuid,
    /// Delete the volume too.
    delete: bool,
    /// Set while a request may still give the attachment to a server.
    not_before_ms: Option<u64>,
    /// That server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    server: Option<Uuid>,
}

impl Release {
    fn of(mapping: &Mapping, delete: bool) -> Self {
        Self {
            volume: mapping.volume,
            attachment: mapping.attachment,
            delete,
            not_before_ms: None,
            server: None,
        }
    }

    pub(super) fn name(&self) -> Vec<u8> {
        record_name(self.attachment)
    }
}

pub(super) fn record_name(attachment: Uuid) -> Vec<u8> {
    format!("{PREFIX}{attachment}").into_bytes()
}

/// The mappings that a change removes; all of them without `after`.
fn removed<'a>(before: &'a Server, after: Option<&Server>) -> Vec<&'a Mapping> {
    let stays = |mapping: &Mapping| after.is_some_and(|after| after.has_attachment(mapping.attachment));
    before.volumes.iter().filter(|mapping| !stays(mapping)).collect()
}

impl Entry {
    pub(super) fn release_removed(&mut self, before: &Server, after: Option<&Server>) {
        for mapping in removed(before, after) {
            // Its user asked to detach it, so they want to keep it.
            let is_detaching = mapping.state == MappingState::Detaching;
            let release = Release::of(
                mapping,
                after.is_none() && mapping.delete_on_termination && !is_detaching,
            );
            self.put(release.name(), RecordCondition::Any, &release);
            self.has_volume_work = true;
        }
    }
}

impl Compute {
    /// Records how to undo a reservation, before it is made.
    pub(super) async fn prepare_release(
        &self,
        server: Uuid,
        mapping: &Mapping,
        delete: bool,
    ) -> Result<Stored<Release>, Refusal> {
        let release = Release {
            not_before_ms: Some(self.ledger.now_ms() + REQUEST_MS_MAX),
            server: Some(server),
            ..Release::of(mapping, delete)
        };
        let mut entry = Entry::default();
        entry.put(release.name(), RecordCondition::Absent, &release);
        self.committed(entry).await?;
        let stored = self.ledger.get::<Release>(&release.name()).await?;
        stored
            .filter(|stored| stored.row.not_before_ms.is_some())
            .ok_or(Refusal::Unavailable)
    }

    /// Releases the volumes that a host has closed before the row changes, because clients use a volume as soon as its
    /// server no longer lists it.
    pub(crate) async fn release_closed(&self, before: &Server, after: Option<&Server>) {
        let Some(volumes) = &self.volumes else { return };
        for mapping in removed(before, after) {
            retried_later(volumes.release(mapping.volume, mapping.attachment).await);
        }
    }

    pub(super) async fn sweep_releases(&self) -> Result<(), Refusal> {
        let records = self.ledger.all(PREFIX.as_bytes(), SWEPT_MAX).await?;
        let releases = stored_rows::<Release>(&records).map_err(LedgerError::from)?;
        sweep_each(releases, |release| async move {
            let is_due = match release.row.not_before_ms {
                Some(ms) => ms < self.ledger.now_ms() && self.make_due(&release).await?,
                None => true,
            };
            if is_due {
                self.release(&release.row).await?;
            }
            Ok(())
        })
        .await;
        Ok(())
    }

    /// Undoes at once what a request that is considered dead has reserved for these servers.
    pub(super) async fn cancel_reservations_of(&self, servers: &[Uuid]) -> Result<(), Refusal> {
        let records = self.ledger.all(PREFIX.as_bytes(), SWEPT_MAX).await?;
        for release in stored_rows::<Release>(&records).map_err(LedgerError::from)? {
            if release.row.server.is_some_and(|server| servers.contains(&server)) && self.make_due(&release).await? {
                self.release(&release.row).await?;
            }
        }
        Ok(())
    }

    /// Afterwards the request's entry can no longer commit. False if it has, or if another process was faster.
    pub(super) async fn make_due(&self, release: &Stored<Release>) -> Result<bool, LedgerError> {
        let (due, mut entry) = (
            Release {
                not_before_ms: None,
                ..release.row.clone()
            },
            Entry::default(),
        );
        entry.put(due.name(), release.unchanged(), &due);
        self.committed(entry).await
    }

    /// For a request that has lost its record. Either a sweep took it, perhaps before the reservation was made, or the server
    /// got the volume and has since given it up. Then it may hold data, and the server's own record decides about it.
    pub(super) async fn release_if_reserved(&self, release: &Release) -> Result<(), Refusal> {
        let volume = self.volumes()?.volume(release.volume).await?;
        let attachment = volume.and_then(|volume| volume.attachment);
        if let Some(attachment) = attachment.filter(|attachment| attachment.id == release.attachment) {
            let delete = release.delete && attachment.host.is_none();
            self.release_volume(&Release { delete, ..*release }).await?;
        }
        Ok(())
    }

    pub(super) async fn release(&self, release: &Release) -> Result<(), Refusal> {
        if self.release_volume(release).await? {
            let mut entry = Entry::default();
            entry.remove(release.name(), RecordCondition::Any);
            self.committed(entry).await?;
        }
        Ok(())
    }

    /// False if the volume cannot be deleted yet.
    async fn release_volume(&self, release: &Release) -> Result<bool, Refusal> {
        let volumes = self.volumes()?;
        volumes.release(release.volume, release.attachment).await?;
        if release.delete
            && let Some(volume) = volumes.volume(release.volume).await?
        {
            if matches!(volume.state, State::Extending { .. } | State::Uploading { .. }) {
                return Ok(false);
            }
            match volumes
                .delete_volume(
                    volume.id,
                    Deletion {
                        cascade: false,
                        force: true,
                    },
                )
                .await
            {
                // As in Nova, a volume with snapshots outlives its server.
                Err(why) if why.status() == http::StatusCode::BAD_REQUEST => {
                    tracing::info!(volume = %volume.id, %why, "the volume of a deleted server is kept");
                }
                deleted => deleted?,
            }
        }
        Ok(true)
    }
}
