//! Creates records for backups that are in a bucket.

use std::time::Duration;

use ledger::retry;
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use uuid::Uuid;
use volume_backup::Error;

use super::Backup;
use super::locations::unusable;
use crate::table::{not_found, replace};
use crate::{State, Volumes, names};

const PAGE_TIME: Duration = Duration::from_secs(10);
/// Leaves room for the labels that a user may add.
const RECORD_BYTES_MAX: usize = 216 << 10;

/// Which backups of a location get a record.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Import {
    /// The id of the project that gets them; by default each backup's own.
    pub project: Option<String>,
    /// Only those that the project with this id made.
    pub from_project: Option<String>,
    /// Deleting them also deletes their objects. The cluster that made them must no longer use them.
    pub own: bool,
    /// From [`Imported::next`].
    pub after: Option<(Uuid, Uuid)>,
}

/// One page of an import.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Imported {
    /// The new records.
    pub imported: Vec<Uuid>,
    /// How many had a record already.
    pub known: u64,
    /// Those that cannot be imported, and why.
    pub failed: Vec<(Uuid, String)>,
    /// Set if there are more.
    pub next: Option<(Uuid, Uuid)>,
}

impl Volumes {
    /// Imports some backups of a location. Quotas count them, but refuse none.
    pub async fn import_backups(&self, location: &str, import: &Import) -> Result<Imported, Refusal> {
        let found = self.location(location).await?;
        if import.own && found.read_only {
            return Err(Refusal::invalid(
                "own",
                "nothing can be deleted in a read-only location",
            ));
        }
        let archive = self.archive_of(&found).await.map_err(unusable)?;
        let mut all = archive.list(None).await.map_err(unusable)?;
        all.retain(|ids| Some(*ids) > import.after);
        let (mut page, begun) = (Imported::default(), Instant::now());
        for (volume, id) in all {
            match archive.manifest(volume, id).await {
                Ok(manifest)
                    if import
                        .from_project
                        .as_ref()
                        .is_some_and(|from| *from != manifest.project) => {}
                Ok(manifest) => {
                    let mut backup = Backup::new(manifest, location);
                    backup.project = import.project.clone().unwrap_or(backup.project);
                    backup.owns_objects = import.own;
                    match self.adopt(&backup).await {
                        Ok(true) => page.imported.push(id),
                        Ok(false) => page.known += 1,
                        Err(Refusal::BadRequest(why)) => page.failed.push((id, why)),
                        Err(other) => return Err(other),
                    }
                }
                Err(error @ Error::Unavailable(_)) => return Err(unusable(error)),
                Err(error) => page.failed.push((id, error.to_string())),
            }
            if begun.elapsed() > PAGE_TIME {
                page.next = Some((volume, id));
                break;
            }
        }
        Ok(page)
    }

    /// Imports one backup under the id `id`, from any location that has it.
    pub(crate) async fn import_record(
        &self,
        id: Uuid,
        (volume, stored): (Uuid, Uuid),
        project: &str,
    ) -> Result<Backup, Refusal> {
        let original = self.find::<Backup>(stored).await?.map(|stored| stored.row);
        let mut refusal = Refusal::BadRequest(format!(
            "Invalid backup: No location of this cluster has the backup {stored}. See `halo admin backup-location add`."
        ));
        for location in self.backup_locations().await?.row {
            match async { self.archive_of(&location).await?.manifest(volume, stored).await }.await {
                Ok(manifest) => {
                    let backup = Backup {
                        id,
                        project: project.to_owned(),
                        owns_objects: original
                            .is_some_and(|original| original.owns_objects && original.location == location.name),
                        ..Backup::new(manifest, &location.name)
                    };
                    if self.find::<Backup>(id).await?.is_some() || !self.adopt(&backup).await? {
                        return Err(backup.invalid("already exists"));
                    }
                    return Ok(backup);
                }
                Err(Error::Missing(_)) => {}
                Err(error) => refusal = unusable(error),
            }
        }
        Err(refusal)
    }

    /// False if it has a record already. That record may still gain the right to delete the objects.
    async fn adopt(&self, backup: &Backup) -> Result<bool, Refusal> {
        let own = |row: &mut Backup| {
            row.owns_objects |= backup.owns_objects && row.location == backup.location && row.state == State::Ready;
            Ok(())
        };
        retry(|| async {
            if self.edit_if_present(backup.id, own).await?.is_some() {
                return Ok(Some(false));
            }
            if ledger::encode(backup).len() > RECORD_BYTES_MAX {
                return Err(backup.invalid("has too large a description"));
            }
            if !openstack::form::is_id(&backup.project) || !self.has_project(&backup.project).await? {
                return Err(backup.invalid(&format!(
                    "is of the project {:?}, which does not exist here. Name another with --project",
                    backup.project
                )));
            }
            let locations = self.backup_locations().await?;
            if locations.row.iter().all(|location| location.name != backup.location) {
                return Err(not_found("Backup location", &backup.location));
            }
            let mut changes = replace(None, Some(backup));
            changes.check(names::BACKUP_LOCATIONS.to_vec(), locations.unchanged());
            Ok(self.commit(changes).await?.then_some(true))
        })
        .await
    }

    async fn has_project(&self, id: &str) -> Result<bool, Refusal> {
        let found = self
            .identity
            .records()
            .get::<serde_json::Value>(identity::registry::tables::PROJECTS, id)
            .await?;
        Ok(found.is_some())
    }
}
