//! Records new backups and takes their snapshots, within the request. A job sends the data.

use futures::future::try_join_all;
use ledger::{Changes, Stored, retry};
use openstack::Refusal;
use uuid::Uuid;
use volume_backup::{Consistency, Description, Layer, Manifest, ServerPart};

use super::locations::choose;
use super::record::Progress;
use super::{Backup, Location, Schedule, ServerDescription};
use crate::jobs::Job;
use crate::quota::{BACKUP_GIGABYTES, BACKUPS};
use crate::service::disk_unavailable;
use crate::table::{Row, add_replacement, not_found};
use crate::{Metadata, Snapshot, State, Volume, Volumes, names};

/// What is backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Subject {
    Volume(Uuid),
    Server(Uuid),
}

#[derive(Default)]
pub(crate) struct NewBackup {
    /// The subject's owner, for which the request was authorized.
    pub(crate) project: String,
    pub(crate) user: String,
    pub(crate) name: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) metadata: Metadata,
    pub(crate) location: Option<String>,
    pub(crate) snapshot: Option<Uuid>,
    /// Continues an earlier backup where that is possible.
    pub(crate) incremental: bool,
    pub(crate) force: bool,
    /// With the time of its run, which begins in the same entry, so that only one process starts it.
    pub(crate) schedule: Option<(Stored<Schedule>, u64)>,
}

impl Volumes {
    /// The project that owns the subject, if it exists.
    pub(crate) async fn owner_of(&self, subject: Subject) -> Result<Option<String>, Refusal> {
        Ok(match subject {
            Subject::Volume(id) => self.volume(id).await?.map(|volume| volume.project),
            Subject::Server(id) => self.servers()?.describe(id).await?.map(|server| server.project),
        })
    }

    pub(super) async fn server_to_back_up(&self, id: Uuid, project: &str) -> Result<ServerDescription, Refusal> {
        let server = self
            .servers()?
            .describe(id)
            .await?
            .filter(|server| server.project == project);
        match server.ok_or_else(|| not_found("Server", id))? {
            ServerDescription {
                obstacle: Some(why), ..
            } => Err(Refusal::Conflict(why)),
            server => Ok(server),
        }
    }

    /// One backup for each volume. If the snapshots fail, they are returned with the status `error`.
    pub(crate) async fn create_backups(&self, subject: Subject, new: &NewBackup) -> Result<Vec<Backup>, Refusal> {
        let backups = retry(|| self.record_backups(subject, new)).await?;
        if backups.is_empty() {
            return Ok(backups);
        }
        let captured = self.capture(subject, &backups).await;
        let marked = retry(|| async {
            let (mut changes, mut rows) = (Changes::default(), Vec::new());
            for backup in &backups {
                let before = self.get::<Backup>(backup.id).await?;
                let mut row = before.row.clone();
                match (&mut row.progress, &captured) {
                    (None, _) => {}
                    (Some(_), Err(why)) => row.fail(&why.to_string()),
                    (Some(progress), Ok(consistency)) => {
                        progress.source = None;
                        row.manifest
                            .server
                            .iter_mut()
                            .for_each(|server| server.consistency = *consistency);
                    }
                }
                add_replacement(&mut changes, Some(&before), Some(&row));
                rows.push(row);
            }
            Ok(self.commit(changes).await?.then_some(rows))
        })
        .await;
        backups
            .iter()
            .for_each(|backup| self.jobs.start(Job::Backup(backup.id)));
        if captured.is_err() {
            metrics::counter!("halo_volume_backups_total", "outcome" => "failed").increment(backups.len() as u64);
        }
        marked
    }

    async fn capture(&self, subject: Subject, backups: &[Backup]) -> Result<Option<Consistency>, Refusal> {
        let disks = Vec::from_iter(
            backups
                .iter()
                .filter_map(|backup| backup.progress.as_ref()?.source.zip(backup.disk)),
        );
        let snapshots = async {
            let all = disks
                .into_iter()
                .map(|(source, disk)| self.disks.snapshot(source, disk));
            try_join_all(all).await.map(drop).map_err(disk_unavailable)
        };
        let Subject::Server(id) = subject else {
            return snapshots.await.map(|()| None);
        };
        let servers = self.servers()?;
        let consistency = servers.quiesced(id, Box::pin(snapshots)).await?;
        let volumes = Vec::from_iter(backups.iter().map(|backup| backup.manifest.volume.id));
        match servers
            .describe(id)
            .await?
            .is_some_and(|server| server.volumes == volumes)
        {
            true => Ok(Some(consistency)),
            false => Err(Refusal::Conflict(
                "The server's volumes changed meanwhile. Try again.".into(),
            )),
        }
    }

    async fn record_backups(&self, subject: Subject, new: &NewBackup) -> Result<Option<Vec<Backup>>, Refusal> {
        let (mut changes, locations) = (Changes::default(), self.backup_locations().await?);
        let location = choose(&locations.row, new.location.as_deref())?;
        changes.check(names::BACKUP_LOCATIONS.to_vec(), locations.unchanged());
        if let Some((schedule, at_ms)) = &new.schedule {
            if self.get::<Schedule>(schedule.row.id()).await?.version != schedule.version {
                return Ok(Some(Vec::new()));
            }
            add_replacement(&mut changes, Some(schedule), Some(&schedule.row.started(*at_ms)));
        }
        let mut backups = Vec::new();
        match subject {
            Subject::Volume(id) => backups.push(self.plan_backup(&mut changes, id, location, new).await?),
            Subject::Server(id) => {
                let mut server = self.server_to_back_up(id, &new.project).await?;
                for volume in server.volumes {
                    backups.push(self.plan_backup(&mut changes, volume, location, new).await?);
                }
                let ids = Vec::from_iter(backups.iter().map(|backup| backup.id));
                for backup in &mut backups {
                    backup.manifest.server = Some(ServerPart {
                        id,
                        name: server.name.clone(),
                        backups: ids.clone(),
                        consistency: None,
                        settings: server.settings.take(),
                    });
                }
            }
        }
        backups
            .iter()
            .for_each(|backup| add_replacement(&mut changes, None, Some(backup)));
        let quota = self.quota(&new.project).await?;
        let gib = backups.iter().map(|backup| backup.manifest.volume.size_gib).sum();
        for (resource, more) in [(BACKUPS, backups.len() as u64), (BACKUP_GIGABYTES, gib)] {
            self.limit_growth(&mut changes, &quota, &new.project, resource, more)
                .await?;
        }
        Ok(self.commit(changes).await?.then_some(backups))
    }

    /// The volume as it is, or as it was at the snapshot.
    async fn backup_source(&self, changes: &mut Changes, id: Uuid, new: &NewBackup) -> Result<(Volume, u64), Refusal> {
        let stored = self.get::<Volume>(id).await?;
        stored.row.require_owner(&new.project)?;
        changes.check(names::row(Volume::KIND, id), stored.unchanged());
        let Some(snapshot) = new.snapshot else {
            stored.row.require_available_or("force", new.force, "be backed up")?;
            return Ok((stored.row, self.ledger.now_ms()));
        };
        let found = self
            .find::<Snapshot>(snapshot)
            .await?
            .filter(|found| found.row.project == new.project);
        let found = found.ok_or_else(|| not_found(Snapshot::TITLE, snapshot))?;
        if (found.row.volume, found.row.status()) != (id, "available") {
            return Err(Refusal::invalid(
                "snapshot_id",
                "it must be an available snapshot of the volume",
            ));
        }
        changes.check(names::row(Snapshot::KIND, snapshot), found.unchanged());
        let Snapshot {
            size_gib,
            bootable,
            image_metadata,
            disk,
            created_ms,
            ..
        } = found.row;
        Ok((
            Volume {
                size_gib,
                bootable,
                image_metadata,
                disk,
                ..stored.row
            },
            created_ms,
        ))
    }

    async fn plan_backup(
        &self,
        changes: &mut Changes,
        volume: Uuid,
        location: &Location,
        new: &NewBackup,
    ) -> Result<Backup, Refusal> {
        let (volume, data_ms) = self.backup_source(changes, volume, new).await?;
        let (id, now_ms) = (self.ledger.new_id(), self.ledger.now_ms());
        let (least_lock, full_lock) = location.locks(self.cluster_time_ms().await?);
        let can_continue = |parent: &Backup| {
            (&parent.location, &parent.project, parent.status()) == (&location.name, &new.project, "available")
                && parent.disk.is_some_and(|disk| disk.family == volume.disk.family)
                && parent.manifest.volume.size_gib <= volume.size_gib
                && parent.manifest.locked_until_ms >= least_lock
        };
        let parent = self
            .parents(volume.id)
            .await?
            .into_iter()
            .find(|parent| can_continue(&parent.row));
        let parent = parent
            .filter(|parent| new.incremental && parent.row.manifest.has_room())
            .map(|parent| {
                changes.check(names::row(Backup::KIND, parent.row.id), parent.unchanged());
                parent.row
            });
        let progress = Progress {
            source: Some(volume.disk),
            parent: parent.as_ref().and_then(|parent| Some((parent.id, parent.disk?))),
            timeline: self.ledger.timeline().await?,
            next_block: 0,
            layer: Layer { id, ..Layer::default() },
        };
        let manifest = Manifest {
            id,
            name: new.name.clone(),
            description: new.description.clone(),
            metadata: new.metadata.clone(),
            project: volume.project,
            data_ms,
            locked_until_ms: parent
                .as_ref()
                .map_or(full_lock, |parent| parent.manifest.locked_until_ms),
            volume: Description {
                id: volume.id,
                name: volume.name,
                description: volume.description,
                size_gib: volume.size_gib,
                volume_type: self.type_names().await?.remove(&volume.volume_type),
                bootable: volume.bootable,
                metadata: volume.metadata,
                image_metadata: volume.image_metadata,
            },
            server: None,
            run: new
                .schedule
                .as_ref()
                .map(|(schedule, at_ms)| (schedule.row.id(), *at_ms)),
            layers: parent.map(|parent| parent.manifest.layers).unwrap_or_default(),
        };
        Ok(Backup {
            user: new.user.clone(),

            state: State::Creating,
            snapshot: new.snapshot,
            disk: Some(volume.disk.child(self.ledger.rng.u128())),
            progress: Some(progress),
            created_ms: now_ms,
            updated_ms: now_ms,
            ..Backup::new(manifest, &location.name)
        })
    }
}
