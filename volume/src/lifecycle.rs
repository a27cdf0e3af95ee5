//! Creates, extends and deletes volumes. Each request records its intent in one entry, and a job does the rest.

use identity::policy::allowed;
use identity::token::TokenContext;
use ledger::{Changes, retry};
use openstack::{Action, Refusal, Target};
use store::{PolicyId, RecordCondition};
use uuid::Uuid;
use volume_disk::{DISK_BYTES_MAX, DiskId};

use crate::backups::Restore;
use crate::jobs::Job;
use crate::records::GIB;
use crate::table::{Row, not_found, replace};
use crate::types::DEFAULT_TYPE;
use crate::{Backup, Metadata, Snapshot, Source, State, Volume, Volumes, names};

/// The zone of volumes that name none. A zone is only a label: every host reaches every volume.
pub(crate) const DEFAULT_ZONE: &str = "nova";
/// The largest volume.
pub const SIZE_GIB_MAX: u64 = DISK_BYTES_MAX / GIB;

/// A request for a volume.
#[derive(Clone, Debug, Default)]
pub struct NewVolume {
    /// Its size; by default that of the snapshot or volume that it is made from.
    pub size_gib: Option<u64>,
    /// What it contains.
    pub source: Source,
    /// The name or id of its type.
    pub volume_type: Option<String>,
    /// Its name.
    pub name: Option<String>,
    /// Its description.
    pub description: Option<String>,
    /// Its availability zone.
    pub zone: Option<String>,
    /// Its properties.
    pub metadata: Metadata,
}

/// How a volume is deleted.
#[derive(Clone, Copy, Debug, Default)]
pub struct Deletion {
    /// With its snapshots.
    pub cascade: bool,
    /// Also while it is being created, extended, restored or backed up. A backup is still completed.
    pub force: bool,
}

fn check_size(size_gib: u64) -> Result<(), Refusal> {
    if (1..=SIZE_GIB_MAX).contains(&size_gib) {
        return Ok(());
    }
    Err(Refusal::invalid(
        "size",
        &format!("it must be from 1 to {SIZE_GIB_MAX} GiB"),
    ))
}

impl Volumes {
    /// A row that the caller may do `action` to. One that the caller may not see is not found.
    pub(crate) async fn authorized<T: Row>(
        &self,
        caller: &TokenContext,
        action: Action,
        id: Uuid,
    ) -> Result<T, Refusal> {
        let row = self.get::<T>(id).await?.row;
        let may = |action| allowed(action, Some(caller), &Target::project(row.project()));
        match (may(action), may(Action::VolumeRead)) {
            (true, _) => Ok(row),
            (false, true) => Err(Refusal::not_allowed(action)),
            (false, false) => Err(not_found(T::TITLE, id)),
        }
    }

    /// The volume that a new one inherits from; for a snapshot, its volume as it was then.
    async fn parent(&self, caller: &TokenContext, source: Source) -> Result<Option<Volume>, Refusal> {
        Ok(match source {
            Source::Blank | Source::Image(_) | Source::Backup(_) => None,
            Source::Volume(id) => Some(self.authorized(caller, Action::VolumeWrite, id).await?),
            Source::Snapshot(id) => {
                let snapshot: Snapshot = self.authorized(caller, Action::VolumeWrite, id).await?;
                let volume = self.get::<Volume>(snapshot.volume).await?.row;
                Some(Volume {
                    size_gib: snapshot.size_gib,
                    bootable: snapshot.bootable,
                    image_metadata: snapshot.image_metadata,
                    ..volume
                })
            }
        })
    }

    /// Authorizes and checks a request, and returns the volume for [`Self::create_volume`]. Stores nothing.
    pub async fn prepare_volume(&self, caller: &TokenContext, id: Uuid, mut new: NewVolume) -> Result<Volume, Refusal> {
        let project = caller.project().map(|project| project.id.as_str());
        let project = project
            .filter(|project| allowed(Action::VolumeWrite, Some(caller), &Target::project(project)))
            .ok_or_else(|| Refusal::not_allowed(Action::VolumeWrite))?;
        if let Source::Image(image) = new.source
            && let Some(snapshot) = self.images.root_snapshot(image, caller).await?
        {
            // The image's owner must not use an administrator's rights.
            if self
                .snapshot(snapshot)
                .await?
                .is_none_or(|found| found.project != project)
            {
                return Err(Refusal::BadRequest(format!(
                    "Image {image} is unacceptable: it has no data, and names no volume snapshot of this project."
                )));
            }
            new.source = Source::Snapshot(snapshot);
        }
        let parent = self.parent(caller, new.source).await?;
        let parent = parent.as_ref();
        let mut backup = None;
        if let Source::Backup(id) = new.source {
            let found: Backup = self.authorized(caller, Action::VolumeWrite, id).await?;
            // An administrator would otherwise run a tenant's server in the administrator's networks.
            if found.project != project {
                return Err(found.invalid(&format!(
                    "belongs to the project {}. Log in to that project",
                    found.project
                )));
            }
            let source = &*backup.insert(found.manifest.volume);
            let types = self.types().await?.row;
            let is_usable = |name: &String| types.iter().any(|kind| kind.name == *name && kind.is_open_to(project));
            new.volume_type = new.volume_type.or(source.volume_type.clone().filter(is_usable));
            new.size_gib = new.size_gib.or(Some(source.size_gib));
        }
        let size_gib = new.size_gib.or(parent.map(|parent| parent.size_gib));
        let size_gib = size_gib.ok_or_else(|| Refusal::invalid("size", "it is required"))?;
        check_size(size_gib)?;
        let volume_type = match &new.volume_type {
            None => parent.map_or(DEFAULT_TYPE, |parent| parent.volume_type),
            Some(name) => {
                let types = self.types().await?.row;
                let mut usable = types
                    .iter()
                    .filter(|kind| caller.is_admin() || kind.is_open_to(project));
                usable
                    .find(|kind| kind.is_named(name))
                    .ok_or_else(|| not_found("Volume type", name))?
                    .id
            }
        };
        let (bootable, image_metadata) = match (new.source, parent) {
            (Source::Image(image), _) => (true, self.images.check_source(image, caller, size_gib).await?),
            (_, Some(parent)) => (parent.bootable, parent.image_metadata.clone()),
            (_, None) => backup
                .map(|source| (source.bootable, source.image_metadata))
                .unwrap_or_default(),
        };
        let now_ms = self.ledger.now_ms();
        let volume = Volume {
            id,
            project: project.to_owned(),
            user: caller.user.id.clone(),
            name: new.name,
            description: new.description,
            metadata: new.metadata,
            zone: new
                .zone
                .unwrap_or_else(|| parent.map_or(DEFAULT_ZONE, |parent| &parent.zone).to_owned()),
            size_gib,
            bootable,
            read_only: false,
            image_metadata,
            disk: parent.map_or(DiskId::new(0), |parent| parent.disk),
            policy: parent.map_or(PolicyId(0), |parent| parent.policy),
            volume_type,
            source: new.source,
            state: State::Creating,
            error: None,
            damaged: false,
            attachment: None,
            pending_fence: None,
            restore: if let Source::Backup(id) = new.source {
                Some(Restore::of(id))
            } else {
                None
            },
            discarded: Vec::new(),
            transfer: None,
            set_status: None,
            created_ms: now_ms,
            updated_ms: now_ms,
        };
        self.creation(&volume).await?;
        Ok(volume)
    }

    /// The entry that creates a volume, on the condition that its type and source stay as they were checked.
    async fn creation(&self, prepared: &Volume) -> Result<Changes, Refusal> {
        let types = self.types().await?;
        let kind = types.row.iter().find(|kind| kind.id == prepared.volume_type);
        let kind = kind.ok_or_else(|| not_found("Volume type", prepared.volume_type))?;
        let mut volume = Volume {
            policy: self.policy_id(kind.policy.as_deref())?,
            // Not the volume's id, which its creator may use again after a deletion.
            disk: DiskId::new(self.ledger.rng.u128()),
            ..prepared.clone()
        };
        let mut conditions = vec![(names::TYPES.to_vec(), types.unchanged())];
        let source = match volume.source {
            Source::Blank | Source::Image(_) | Source::Backup(_) => None,
            Source::Volume(id) => {
                let source = self.get::<Volume>(id).await?;
                source.row.require_available(true, "be cloned")?;
                conditions.push((names::row(Volume::KIND, id), source.unchanged()));
                Some((source.row.disk, source.row.size_gib, source.row.policy))
            }
            Source::Snapshot(id) => {
                let source = self.get::<Snapshot>(id).await?;
                if source.row.status() != "available" {
                    return Err(Refusal::BadRequest(format!(
                        "Invalid snapshot: Snapshot {id} status must be available, but it is {}.",
                        source.row.status()
                    )));
                }
                conditions.push((names::row(Snapshot::KIND, id), source.unchanged()));
                let parent = self.get::<Volume>(source.row.volume).await?;
                if let State::Retyping { .. } = parent.row.state {
                    return Err(parent.row.invalid("is retyping. Use its snapshots when that has ended"));
                }
                conditions.push((names::row(Volume::KIND, parent.row.id), parent.unchanged()));
                Some((source.row.disk, source.row.size_gib, parent.row.policy))
            }
        };
        if let Some((disk, size_gib, policy)) = source {
            if disk.family != prepared.disk.family {
                return Err(Refusal::NotFound("The volume's source was deleted.".into()));
            }
            if volume.size_gib < size_gib {
                return Err(Refusal::invalid(
                    "size",
                    &format!("it must be at least the source's {size_gib} GiB"),
                ));
            }
            if volume.policy != policy {
                return Err(Refusal::invalid(
                    "volume_type",
                    "it must have the storage policy of the source, whose data is shared",
                ));
            }
            volume.disk = disk.child(volume.disk.id);
        }
        let mut changes = self.within_quota(None, &volume).await?;
        if let Some(restore) = volume.restore {
            self.check_restore(&mut changes, restore.backup, &volume).await?;
        }
        for (name, expect) in conditions {
            changes.check(name, expect);
        }
        Ok(changes)
    }

    /// Creates a prepared volume, unless it exists. It may still be `creating` on return.
    pub async fn create_volume(&self, volume: &Volume) -> Result<(), Refusal> {
        self.create_volume_once(volume, None).await
    }

    /// With the digest of its request, the volume is not created if it has a [receipt](Self::receipt) either.
    pub async fn create_volume_once(&self, volume: &Volume, digest: Option<&str>) -> Result<(), Refusal> {
        retry(|| async {
            // Read in this order, a repeated request is not refused for the quota that the first one took.
            let changes = self.creation(volume).await;
            match self.volume(volume.id).await? {
                Some(found) if found.project == volume.project => return Ok(Some(())),
                Some(_) => return Err(Refusal::Conflict(format!("The volume id {} is taken.", volume.id))),
                None => {}
            }
            if digest.is_some() && self.receipt(volume.id).await?.is_some() {
                return Ok(Some(()));
            }
            let mut changes = changes?;
            if let Some(digest) = digest {
                self.add_receipt(&mut changes, volume.id, digest);
            }
            if self.commit(changes).await? {
                match (volume.source, volume.restore) {
                    (Source::Image(_), _) | (_, Some(_)) => self.jobs.start(Job::Volume(volume.id)),
                    _ => self.run_now(Job::Volume(volume.id)).await,
                }
                if digest.is_some() {
                    let _left_to_the_next = self.check_receipts().await;
                }
                return Ok(Some(()));
            }
            Ok(None)
        })
        .await
    }

    pub(crate) fn with_state(&self, volume: &Volume, state: State) -> Volume {
        Volume {
            state,
            error: None,
            transfer: None,
            updated_ms: self.ledger.now_ms(),
            ..volume.clone()
        }
    }

    /// Makes a volume larger; an attached one only with `in_use`.
    pub async fn extend_volume(&self, id: Uuid, size_gib: u64, in_use: bool) -> Result<(), Refusal> {
        check_size(size_gib)?;
        retry(|| async {
            let before = self.get::<Volume>(id).await?;
            let volume = &before.row;
            volume.require_available_or("API version 3.42", in_use, "be extended")?;
            if size_gib <= volume.size_gib {
                return Err(volume.invalid(&format!("has {} GiB, and its new size must be larger", volume.size_gib)));
            }
            if self.ledger.count(&names::copies(id)).await? > 0 {
                return Err(volume.invalid("cannot be extended while a snapshot or clone of it is being created"));
            }
            if volume
                .attachment
                .as_ref()
                .is_some_and(|current| current.migration().is_some())
            {
                return Err(volume.invalid("cannot be extended while its server migrates"));
            }
            let after = self.with_state(volume, State::Extending { size_gib });
            let mut changes = self.within_quota(Some(&before), &after).await?;
            changes.check(names::copies(id), RecordCondition::Absent);
            if self.commit(changes).await? {
                self.run_now(Job::Volume(id)).await;
                return Ok(Some(()));
            }
            Ok(None)
        })
        .await
    }

    /// Deletes a volume, if it exists. Volumes made from it are not affected.
    pub async fn delete_volume(&self, id: Uuid, how: Deletion) -> Result<(), Refusal> {
        retry(|| async {
            let Some(before) = self.find::<Volume>(id).await? else {
                return Ok(Some(()));
            };
            let volume = &before.row;
            if volume.attachment.is_some() {
                return Err(volume.invalid("is attached. Detach it first"));
            }
            match volume.state {
                State::Deleting => return Ok(Some(())),
                State::Retyping { .. } => {}
                State::Ready | State::Error
                    if volume.status() == "available" || volume.status().starts_with("error") => {}
                State::Ready | State::Error | State::Creating | State::Restoring | State::Extending { .. }
                    if how.force => {}
                _ => return Err(volume.wrong_status("available or error", "be deleted")),
            }
            let mut after = self.with_state(volume, State::Deleting);
            after
                .discarded
                .extend(after.restore.take().and_then(|restore| restore.disk));
            let mut changes = replace(Some(&before), Some(&after));
            if !how.force && self.ledger.count(&names::backing_up(id)).await? > 0 {
                return Err(volume.invalid("is being backed up. Try again when its backup is available"));
            }
            if !how.cascade {
                if self.ledger.count(&names::snapshot_count(id)).await? > 0 {
                    return Err(volume.invalid("has snapshots. Delete them first, or delete it with cascade"));
                }
                changes.check(names::snapshot_count(id), RecordCondition::Absent);
            }
            if self.commit(changes).await? {
                self.run_now(Job::Volume(id)).await;
                return Ok(Some(()));
            }
            Ok(None)
        })
        .await
    }
}
