//! Deletes backups, their objects and their hidden snapshots.

use std::cmp::Reverse;

use ledger::{Changes, Stored, retry};
use openstack::Refusal;
use openstack::form::moment;
use store::RecordCondition::{Absent, Any, Version};
use uuid::Uuid;

use super::{Backup, HOUR_MS, MINUTE_MS};
use crate::jobs::{Job, JobError};
use crate::table::{Row, replace};
use crate::{State, Volumes, names};

const PARENTS_MAX: usize = 256;
const CLEANUPS_AT_ONCE: usize = 16;
/// The bucket's clock may be behind.
pub(super) const LOCK_MARGIN_MS: u64 = 15 * MINUTE_MS;

impl Backup {
    fn deletable_ms(&self) -> u64 {
        let lock = self.manifest.locked_until_ms.filter(|_| self.owns_objects);
        lock.map_or(0, |until_ms| until_ms.saturating_add(LOCK_MARGIN_MS))
    }
}

impl Volumes {
    /// With `force`, also one that is being created, is locked, or whose bucket is gone.
    pub(crate) async fn delete_backup(&self, id: Uuid, force: bool) -> Result<(), Refusal> {
        retry(|| async {
            let before = self.get::<Backup>(id).await?;
            let backup = &before.row;
            if self.ledger.count(&names::restoring(id)).await? > 0 {
                return Err(backup.invalid("status must be available or error, but it is restoring"));
            }
            match backup.state {
                _ if force => {}
                State::Creating => return Err(backup.invalid("status must be available or error, but it is creating")),
                State::Ready if self.ledger.now_ms() < backup.deletable_ms() => {
                    return Err(backup.invalid(&format!("is locked until {}", moment(backup.deletable_ms()))));
                }
                _ => {}
            }
            let after = Backup {
                state: State::Deleting,
                progress: None,
                can_be_parent: false,
                is_abandoned: force || backup.is_abandoned || backup.state == State::Error,
                updated_ms: self.ledger.now_ms(),
                ..backup.clone()
            };
            let mut changes = replace(Some(&before), Some(&after));
            changes.check(names::restoring(id), Absent);
            Ok(self.commit(changes).await?.then(|| self.jobs.start(Job::Backup(id))))
        })
        .await
    }

    pub(super) async fn remove_backup(&self, backup: &Backup) -> Result<(), JobError> {
        self.require_no_copies(backup).await?;
        self.delete_unused_disk(backup).await?;
        if backup.is_abandoned {
            self.delete_objects_later(backup).await?;
        } else if let Err(error) = self.delete_objects(backup).await {
            let (JobError::Failed(why) | JobError::Retry(why)) = &error;
            let note = |row: &mut Backup| {
                row.error = Some(why.clone());
                if matches!(error, JobError::Failed(_)) && !row.is_abandoned {
                    (row.state, row.set_status) = (State::Error, Some("error_deleting".into()));
                }
                Ok(())
            };
            self.edit_if_present(backup.id, note).await?;
            return Err(error);
        }
        let remove = || async {
            let stored = self
                .find::<Backup>(backup.id)
                .await?
                .filter(|stored| stored.row.state == State::Deleting);
            Ok::<_, Refusal>((stored.is_none() || self.commit(replace(stored.as_ref(), None)).await?).then_some(()))
        };
        Ok(retry(remove).await?)
    }

    async fn require_no_copies(&self, backup: &Backup) -> Result<(), JobError> {
        match self.ledger.count(&names::copies(backup.manifest.id)).await? {
            0 => Ok(()),
            _ => Err(JobError::Retry(
                "an unfinished incremental backup still needs it".into(),
            )),
        }
    }

    async fn delete_objects(&self, backup: &Backup) -> Result<(), JobError> {
        self.require_no_copies(backup).await?;
        let mut locations = self.backup_locations().await?.row.into_iter();
        if let Some(location) = locations.find(|location| location.name == backup.location && !location.read_only)
            && backup.owns_objects
            && self.ledger.count(&names::backup_records(backup.manifest.id)).await? == 0
        {
            self.archive_of(&location).await?.delete(&backup.manifest).await?;
        }
        Ok(())
    }

    pub(super) async fn delete_objects_later(&self, backup: &Backup) -> Result<(), Refusal> {
        let (mut changes, at_ms) = (Changes::default(), backup.deletable_ms().max(self.ledger.now_ms()));
        changes.put(names::backup_cleanup(at_ms, backup.id), Any, backup);
        self.commit(changes).await.map(drop)
    }

    /// Deletes the objects of backups whose records are gone. What fails is tried again after an hour.
    pub(crate) async fn clean_up_backups(&self) -> Result<(), Refusal> {
        let now_ms = self.ledger.now_ms();
        let (mut due, _) = self.ledger.page(names::BACKUP_CLEANUPS, None, CLEANUPS_AT_ONCE).await?;
        due.retain(|(name, _)| *name <= names::backup_cleanup(now_ms, Uuid::max()));
        for (name, record) in due {
            let backup: Backup = ledger::decode(&record.value).map_err(ledger::LedgerError::from)?;
            let (mut claim, later) = (Changes::default(), names::backup_cleanup(now_ms + HOUR_MS, backup.id));
            claim.remove(name, Version(record.version));
            claim.put_bytes(later.clone(), Any, record.value);
            if !self.commit(claim).await? {
                continue;
            }
            if let Err(JobError::Failed(why) | JobError::Retry(why)) = self.delete_objects(&backup).await {
                tracing::warn!(backup = %backup.id, why, "cannot delete the objects of a deleted volume backup");
                continue;
            }
            let mut done = Changes::default();
            done.remove(later, Any);
            self.commit(done).await?;
        }
        Ok(())
    }

    pub(super) async fn delete_unused_disk(&self, backup: &Backup) -> Result<(), JobError> {
        if let Some(disk) = backup.disk.filter(|_| !backup.can_be_parent) {
            self.require_no_copies(backup).await?;
            self.disks.delete(disk).await?;
            let forget = |row: &mut Backup| {
                row.disk = None;
                Ok(())
            };
            self.edit_if_present(backup.id, forget).await?;
        }
        Ok(())
    }

    /// The volume's backups that an incremental one could continue, newest first.
    pub(super) async fn parents(&self, volume: Uuid) -> Result<Vec<Stored<Backup>>, Refusal> {
        let (index, _) = self
            .ledger
            .page(&names::backup_parents(volume), None, PARENTS_MAX)
            .await?;
        let ids = ledger::stored_rows::<Uuid>(&index).map_err(ledger::LedgerError::from)?;
        // An index record's version tells when the backup was completed, whatever the clocks say.
        let mut ids = Vec::from_iter(
            ids.into_iter()
                .map(|id| (Reverse(id.version), names::row(Backup::KIND, id.row))),
        );
        ids.sort_unstable();
        let rows = self
            .ledger
            .get_all::<Backup>(&Vec::from_iter(ids.into_iter().map(|(_, name)| name)))
            .await?;
        Ok(rows
            .into_iter()
            .flatten()
            .filter(|stored| stored.row.can_be_parent)
            .collect())
    }

    /// In each location the newest backup keeps its snapshot. So does the one before a manual backup, which may soon be deleted.
    pub(crate) async fn release_parents(&self, volume: Uuid) -> Result<(), Refusal> {
        let exists = self
            .volume(volume)
            .await?
            .is_some_and(|volume| volume.state != State::Deleting);
        let parents = self.parents(volume).await?;
        for (at, Stored { row: parent, .. }) in parents.iter().enumerate() {
            let newer = Vec::from_iter(
                parents[..at]
                    .iter()
                    .filter(|other| other.row.location == parent.location),
            );
            if !exists || newer.len() > 1 || newer.iter().any(|other| other.row.manifest.run.is_some()) {
                let release = |row: &mut Backup| {
                    row.can_be_parent = false;
                    Ok(())
                };
                self.edit_if_present(parent.id, release).await?;
                self.jobs.start(Job::Backup(parent.id));
            }
        }
        Ok(())
    }
}
