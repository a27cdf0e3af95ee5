//! Restores a backup into a clone of the volume's disk, which replaces that disk once it is complete. A restore that fails
//! therefore changes no data. Each attempt has its own clone, so a stalled process cannot write to a finished volume.

use std::time::Duration;

use futures::TryStreamExt;
use futures::future::try_join_all;
use ledger::{Changes, retry};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::RecordCondition::Absent;
use uuid::Uuid;
use volume_backup::{Description, Run};
use volume_disk::{Disk, DiskError, DiskId};

use super::Backup;
use crate::jobs::{Job, JobError};
use crate::table::{Row, replace};
use crate::{State, Volume, Volumes, check_metadata_size, names};

const ATTEMPTS_MAX: u32 = 5;
const PARTS_AT_ONCE: usize = 4;
const WRITE_RETRIES_MAX: u32 = 20;
const WRITE_PAUSE: Duration = Duration::from_secs(2);

/// A volume's restore in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Restore {
    pub(crate) backup: Uuid,
    /// What the latest attempt writes to.
    pub(crate) disk: Option<DiskId>,
    attempts: u32,
}

impl Restore {
    pub(crate) fn of(backup: Uuid) -> Self {
        Self {
            backup,
            disk: None,
            attempts: 0,
        }
    }
}

fn conclude(volume: &mut Volume, disk: DiskId, outcome: Result<&Description, &String>) {
    let is_new = volume.state == State::Creating;
    (volume.restore, volume.state) = (None, State::Ready);
    match outcome {
        Ok(source) => {
            volume.discarded.push(std::mem::replace(&mut volume.disk, disk));
            (volume.bootable, volume.image_metadata) = (source.bootable, source.image_metadata.clone());
            let mut metadata = source.metadata.clone();
            metadata.extend(volume.metadata.clone());
            if check_metadata_size(&metadata).is_ok() {
                volume.metadata = metadata;
            }
        }
        Err(why) => {
            volume.discarded.push(disk);
            volume.error = Some(why.clone());
            match is_new {
                true => volume.state = State::Error,
                false => volume.set_status = Some("error_restoring".into()),
            }
        }
    }
}

impl Volumes {
    /// Makes the entry depend on the backup, if it can be restored into the volume.
    pub(crate) async fn check_restore(
        &self,
        changes: &mut Changes,
        backup: Uuid,
        volume: &Volume,
    ) -> Result<(), Refusal> {
        let stored = self.get::<Backup>(backup).await?;
        stored.row.require_available()?;
        let size_gib = stored.row.manifest.volume.size_gib;
        if volume.size_gib < size_gib {
            return Err(volume.invalid(&format!(
                "size {} is too small to restore a backup of size {size_gib}",
                volume.size_gib
            )));
        }
        changes.check(names::row(Backup::KIND, backup), stored.unchanged());
        Ok(())
    }

    /// Starts a restore into an existing volume of `project`.
    pub(crate) async fn restore_into(&self, backup: Uuid, id: Uuid, project: &str) -> Result<(), Refusal> {
        retry(|| async {
            let before = self.get::<Volume>(id).await?;
            let mut after = before.row.clone();
            after.require_owner(project)?;
            after.set_status.take_if(|status| status == "error_restoring");
            after.require_available(false, "be restored")?;
            if after.read_only {
                return Err(after.invalid("is read-only. Restore into a new volume, or make it writable"));
            }
            if self.ledger.count(&names::copies(id)).await? > 0 {
                return Err(after.invalid("cannot be restored while a snapshot or clone of it is being created"));
            }
            (after.state, after.error, after.restore) = (State::Restoring, None, Some(Restore::of(backup)));
            after.touch(self.ledger.now_ms());
            let mut changes = replace(Some(&before), Some(&after));
            changes.check(names::copies(id), Absent);
            self.check_restore(&mut changes, backup, &after).await?;
            Ok(self.commit(changes).await?.then(|| self.jobs.start(Job::Volume(id))))
        })
        .await
    }

    pub(crate) async fn advance_restore(&self, volume: &Volume, before: Restore) -> Result<(), JobError> {
        let _slot = self.backups.restoring.acquire().await;
        let disk = volume.disk.child(self.ledger.rng.u128());
        let own = Restore {
            disk: Some(disk),
            attempts: before.attempts + 1,
            ..before
        };
        let is_at =
            |row: &Volume, restore| (row.restore, row.state, row.disk) == (Some(restore), volume.state, volume.disk);
        let begin = |row: &mut Volume| {
            if is_at(row, before) {
                row.restore = Some(own);
                row.discarded.extend(before.disk);
            }
            Ok(())
        };
        let Some(row) = self
            .edit_if_present(volume.id, begin)
            .await?
            .filter(|row| is_at(row, own))
        else {
            return Ok(());
        };
        self.delete_discarded(&row).await?;
        let backup = self.get::<Backup>(own.backup).await?.row;
        let outcome = match self.fill(&row, &backup, disk).await {
            Ok(()) => Ok(()),
            Err(JobError::Retry(why)) if own.attempts < ATTEMPTS_MAX => return Err(JobError::Retry(why)),
            Err(JobError::Retry(why)) => Err(format!("The restore failed {ATTEMPTS_MAX} times: {why}.")),
            Err(JobError::Failed(why)) => Err(why),
        };
        let end = |row: &mut Volume| {
            if is_at(row, own) {
                conclude(row, disk, outcome.as_ref().map(|()| &backup.manifest.volume));
            }
            Ok(())
        };
        if let Some(row) = self.edit_if_present(volume.id, end).await? {
            self.delete_discarded(&row).await?;
        }
        outcome.map_err(JobError::Failed)
    }

    async fn fill(&self, volume: &Volume, backup: &Backup, id: DiskId) -> Result<(), JobError> {
        let archive = self.archive_of(&self.location(&backup.location).await?).await?;
        let manifest = &backup.manifest;
        for layer in &manifest.layers {
            archive.check_presence(manifest.volume.id, layer).await?;
        }
        let archive = archive.patient();
        if volume.state == State::Creating {
            self.disks
                .create(volume.disk, volume.size_bytes(), volume.policy)
                .await?;
        }
        self.disks.clone_disk(volume.disk, id, volume.size_bytes()).await?;
        let mut target = Target {
            id,
            timeline: self.disks.timeline(id).await?,
            disk: None,
        };
        self.write_runs(
            &mut target,
            &[Run {
                offset: 0,
                length: manifest.size_bytes(),
                data: None,
            }],
        )
        .await?;
        for layer in &manifest.layers {
            let mut parts = archive.read(manifest, layer).try_chunks(PARTS_AT_ONCE);
            while let Some(parts) = parts.try_next().await.map_err(|error| error.1)? {
                self.write_runs(&mut target, &parts.concat()).await?;
            }
            metrics::counter!("halo_volume_backup_bytes_total", "direction" => "restored").increment(layer.bytes);
        }
        Ok(())
    }

    /// Opening the disk again fences a write whose outcome is unknown, so the loss of a node repeats only these runs.
    async fn write_runs(&self, target: &mut Target, runs: &[Run]) -> Result<(), DiskError> {
        for _ in 0..WRITE_RETRIES_MAX {
            match self.write_once(target, runs).await {
                Err(DiskError::Unavailable(_) | DiskError::Uncertain(_)) => tokio::time::sleep(WRITE_PAUSE).await,
                result => return result,
            }
        }
        self.write_once(target, runs).await
    }

    async fn write_once(&self, target: &mut Target, runs: &[Run]) -> Result<(), DiskError> {
        let disk = match target.disk.take() {
            Some(disk) => disk,
            None => {
                self.disks
                    .open(target.id, self.disks.info(target.id).await?.epoch)
                    .await?
            }
        };
        let writes = runs.iter().map(|run| async {
            match &run.data {
                Some(data) => disk.write(run.offset, data.clone()).await,
                None => disk.zero(run.offset, run.length).await,
            }
        });
        try_join_all(writes).await?;
        // A recovery of the shard may have lost earlier writes.
        if self.disks.timeline(target.id).await? != target.timeline {
            return Err(DiskError::Fenced);
        }
        target.disk = Some(disk);
        Ok(())
    }
}

struct Target {
    id: DiskId,
    timeline: u64,
    disk: Option<Disk>,
}
