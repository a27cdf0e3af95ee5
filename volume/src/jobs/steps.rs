//! What a job does in each state: it changes the disk, then the record. Every step may be repeated, or run late.

use std::time::Duration;

use ledger::{LedgerError, Stored};
use openstack::Refusal;
use uuid::Uuid;
use volume_disk::{DiskError, DiskId};

use crate::images::CopyError;
use crate::records::GIB;
use crate::table::{Row, replace};
use crate::{Snapshot, Source, State, Volume, Volumes, names};

/// Snapshots that one attempt deletes with their volume.
const CASCADE_MAX: usize = 256;
const DELETION_POLL: Duration = Duration::from_secs(4);

pub(crate) enum JobError {
    Retry(String),
    /// The job has ended, with a sentence for the user.
    Failed(String),
}

impl JobError {
    pub(crate) fn failed(cause: impl std::fmt::Display) -> Self {
        Self::Failed(format!("The operation failed because {cause}."))
    }
}

impl From<Refusal> for JobError {
    fn from(error: Refusal) -> Self {
        Self::Retry(std::error::Error::source(&error).map_or_else(|| error.to_string(), ToString::to_string))
    }
}

impl From<LedgerError> for JobError {
    fn from(error: LedgerError) -> Self {
        Self::Retry(error.to_string())
    }
}

impl From<DiskError> for JobError {
    fn from(error: DiskError) -> Self {
        match error {
            DiskError::NotFound | DiskError::Invalid(_) | DiskError::Damaged(_) => Self::failed(error),
            _ => Self::Retry(error.to_string()),
        }
    }
}

impl From<CopyError> for JobError {
    fn from(error: CopyError) -> Self {
        match error {
            CopyError::Retry(why) => Self::Retry(why),
            CopyError::Failed(why) => Self::Failed(why),
        }
    }
}

/// Records how a volume's job went.
fn conclude(volume: &mut Volume, outcome: &Result<(), JobError>) {
    match (outcome, volume.state) {
        (Err(JobError::Retry(_)), _) => {}
        (Err(JobError::Failed(why)), state) => {
            volume.error = Some(why.clone());
            volume.state = if state == State::Creating {
                State::Error
            } else {
                State::Ready
            };
        }
        (Ok(()), State::Extending { size_gib }) => {
            volume.state = State::Ready;
            volume.size_gib = size_gib;
            if let Some(attachment) = &mut volume.attachment {
                attachment.resized = attachment.by_compute;
            }
        }
        (Ok(()), _) => volume.state = State::Ready,
    }
}

impl Volumes {
    pub(super) async fn advance_volume(&self, id: Uuid) -> Result<(), JobError> {
        let Some(stored) = self.find::<Volume>(id).await? else {
            return Ok(());
        };
        let volume = &stored.row;
        self.finish_fence(volume).await?;
        self.delete_discarded(volume).await?;
        if let Some(restore) = volume.restore {
            return Box::pin(self.advance_restore(volume, restore)).await;
        }
        let outcome = match volume.state {
            State::Ready | State::Error | State::Restoring => return Ok(()),
            State::Deleting => {
                for snapshot in self
                    .first_rows::<Snapshot>(&names::snapshots_of(id), CASCADE_MAX)
                    .await?
                {
                    self.mark_snapshot_deleting(snapshot.id).await?;
                    self.advance_snapshot(snapshot.id).await?;
                }
                self.release_parents(id).await?;
                return self.remove(&stored, volume.disk).await;
            }
            State::Retyping {
                volume_type, policy, ..
            } => return Box::pin(self.advance_retype(volume, volume_type, policy)).await,
            State::Creating => self.create_disk(volume).await,
            State::Extending { size_gib } => self.disks.extend(volume.disk, size_gib * GIB).await.map_err(Into::into),
            State::Uploading { image } => self
                .images
                .upload(&volume.project, volume.disk, image)
                .await
                .map_err(Into::into),
        };
        let record = |current: &mut Volume| {
            if (current.disk, current.state) == (volume.disk, volume.state) {
                conclude(current, &outcome);
            }
            Ok(())
        };
        let current = self.edit_if_present(id, record).await?;
        self.undo_late_creation(volume.disk, current.map(|row| (row.disk, row.state)), id)
            .await?;
        outcome
    }

    pub(crate) async fn delete_discarded(&self, volume: &Volume) -> Result<(), JobError> {
        for disk in &volume.discarded {
            self.disks.delete(*disk).await?;
            let forget = |row: &mut Volume| {
                row.discarded.retain(|other| other != disk);
                Ok(())
            };
            self.edit_if_present(volume.id, forget).await?;
        }
        Ok(())
    }

    async fn create_disk(&self, volume: &Volume) -> Result<(), JobError> {
        let (disk, size) = (volume.disk, volume.size_bytes());
        let source = match volume.source {
            Source::Blank => return Ok(self.disks.create(disk, size, volume.policy).await?),
            Source::Image(image) => return self.copy_image(image, volume).await,
            Source::Backup(_) => return Err(JobError::failed("the volume has no record of its restore")),
            Source::Snapshot(id) => self.get::<Snapshot>(id).await?.row.disk,
            Source::Volume(id) => self.get::<Volume>(id).await?.row.disk,
        };
        Ok(self.disks.clone_disk(source, disk, size).await?)
    }

    /// Stops when the volume is deleted, because only the volume's quota limits a project's copies.
    async fn copy_image(&self, image: Uuid, volume: &Volume) -> Result<(), JobError> {
        let is_wanted = |now: Volume| now.disk == volume.disk && now.state != State::Deleting;
        let deleted = async {
            loop {
                tokio::time::sleep(DELETION_POLL).await;
                if self
                    .volume(volume.id)
                    .await
                    .is_ok_and(|now| !now.is_some_and(is_wanted))
                {
                    break;
                }
            }
        };
        let copy = self
            .images
            .create_disk(&volume.project, image, volume.disk, volume.size_bytes(), volume.policy);
        tokio::select! {
            copied = copy => Ok(copied?),
            () = deleted => Ok(()),
        }
    }

    pub(super) async fn advance_snapshot(&self, id: Uuid) -> Result<(), JobError> {
        let Some(stored) = self.find::<Snapshot>(id).await? else {
            return Ok(());
        };
        let disk = stored.row.disk;
        match stored.row.state {
            State::Creating => {}
            State::Deleting => return self.remove(&stored, disk).await,
            _ => return Ok(()),
        }
        let source = self.get::<Volume>(stored.row.volume).await?.row.disk;
        let outcome = self.disks.snapshot(source, disk).await.map_err(JobError::from);
        let record = |current: &mut Snapshot| {
            if (current.disk, current.state) == (disk, State::Creating) {
                current.state = match outcome {
                    Ok(()) => State::Ready,
                    Err(JobError::Retry(_)) => State::Creating,
                    Err(JobError::Failed(_)) => State::Error,
                };
            }
            Ok(())
        };
        let current = self.edit_if_present(id, record).await?;
        self.undo_late_creation(disk, current.map(|row| (row.disk, row.state)), id)
            .await?;
        outcome
    }

    /// A step may create a disk after release 0.3, which leaves no tombstone, has deleted it.
    /// `current` is the row's disk and state after the step.
    async fn undo_late_creation(
        &self,
        disk: DiskId,
        current: Option<(DiskId, State)>,
        id: Uuid,
    ) -> Result<(), JobError> {
        match current {
            Some((same, state)) if same == disk && state != State::Deleting => Ok(()),
            Some((same, _)) if same == disk => self.delete_disk(id, disk).await,
            _ => Ok(self.disks.delete(disk).await?),
        }
    }

    /// The counters of a row that is being deleted can only fall.
    async fn delete_disk(&self, id: Uuid, disk: DiskId) -> Result<(), JobError> {
        for counter in [names::copies(id), names::snapshot_count(id)] {
            if self.ledger.count(&counter).await? > 0 {
                return Err(JobError::Retry(
                    "its snapshots or unfinished clones still need it".into(),
                ));
            }
        }
        Ok(self.disks.delete(disk).await?)
    }

    async fn remove<T: Row>(&self, stored: &Stored<T>, disk: DiskId) -> Result<(), JobError> {
        self.delete_disk(stored.row.id(), disk).await?;
        if self.commit(replace(Some(stored), None)).await? {
            Ok(())
        } else {
            Err(JobError::Retry("its record was changed meanwhile".into()))
        }
    }
}
