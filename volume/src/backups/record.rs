//! A backup as it is stored in this cluster.

use openstack::Refusal;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use volume_backup::{Layer, Manifest};
use volume_disk::DiskId;

use crate::quota::{BACKUP_GIGABYTES, BACKUPS};
use crate::table::Row;
use crate::{Metadata, State, names};

/// A backup of one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// Its id. An imported record may have another than its manifest.
    pub id: Uuid,
    /// The project that owns it.
    pub project: String,
    /// Lacks the backup's own layer until the backup is complete.
    pub manifest: Manifest,
    pub(crate) user: String,
    pub(crate) name: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) metadata: Metadata,
    pub(crate) location: String,
    pub(crate) state: State,
    pub(crate) error: Option<String>,
    pub(crate) set_status: Option<String>,
    /// The user's snapshot that it was made from.
    pub(crate) snapshot: Option<Uuid>,
    /// When its job first failed since its last progress.
    pub(crate) failing_ms: Option<u64>,
    /// A hidden snapshot with its data.
    pub(crate) disk: Option<DiskId>,
    /// Its disk is kept, to find the changes for an incremental backup.
    pub(crate) can_be_parent: bool,
    /// Deleting it also deletes its objects.
    pub(crate) owns_objects: bool,
    /// Its deletion does not wait for the bucket.
    pub(crate) is_abandoned: bool,
    /// Set while it is being created.
    pub(crate) progress: Option<Progress>,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The disk to take the snapshot of, until that is done.
    pub(crate) source: Option<DiskId>,
    /// The backup that it continues, and that one's disk.
    pub(crate) parent: Option<(Uuid, DiskId)>,
    pub(crate) timeline: u64,
    /// The layer has the blocks before this one.
    pub(crate) next_block: u64,
    pub(crate) layer: Layer,
}

impl Backup {
    /// The record of a complete backup.
    pub(super) fn new(manifest: Manifest, location: &str) -> Self {
        Self {
            id: manifest.id,
            project: manifest.project.clone(),
            user: String::new(),
            name: manifest.name.clone(),
            description: manifest.description.clone(),
            metadata: manifest.metadata.clone(),
            location: location.to_owned(),
            state: State::Ready,
            error: None,
            set_status: None,
            snapshot: None,
            failing_ms: None,
            disk: None,
            can_be_parent: false,
            owns_objects: true,
            is_abandoned: false,
            progress: None,
            created_ms: manifest.data_ms,
            updated_ms: manifest.data_ms,
            manifest,
        }
    }

    /// Its own layer so far.
    pub(crate) fn layer(&self) -> Option<&Layer> {
        let complete = self.manifest.layers.last().filter(|layer| layer.id == self.manifest.id);
        complete.or(self.progress.as_ref().map(|progress| &progress.layer))
    }

    pub(crate) fn is_incremental(&self) -> bool {
        self.manifest
            .layers
            .first()
            .is_some_and(|layer| layer.id != self.manifest.id)
    }

    pub(super) fn fail(&mut self, why: &str) {
        (self.state, self.error, self.progress) = (State::Error, Some(why.to_owned()), None);
    }

    pub(crate) fn require_available(&self) -> Result<(), Refusal> {
        match self.status() {
            "available" => Ok(()),
            status => Err(self.invalid(&format!("status must be available, but it is {status}"))),
        }
    }

    pub(crate) fn invalid(&self, why: &str) -> Refusal {
        Refusal::BadRequest(format!("Invalid backup: Backup {} {why}.", self.id))
    }
}

impl Row for Backup {
    const KIND: &'static str = "backup";
    const TITLE: &'static str = "Backup";

    fn id(&self) -> Uuid {
        self.id
    }

    fn project(&self) -> &str {
        &self.project
    }

    fn created_ms(&self) -> u64 {
        self.created_ms
    }

    fn touch(&mut self, now_ms: u64) {
        self.updated_ms = now_ms;
    }

    fn has_job(&self) -> bool {
        !self.state.is_settled() || (self.disk.is_some() && !self.can_be_parent)
    }

    fn indexes(&self) -> Vec<Vec<u8>> {
        let parent = self
            .can_be_parent
            .then(|| names::backup_parents(self.manifest.volume.id));
        let scheduled = self
            .manifest
            .run
            .filter(|_| self.owns_objects)
            .map(|(schedule, _)| names::scheduled(&self.project, schedule));
        parent
            .into_iter()
            .chain(scheduled)
            .map(|prefix| names::under(&prefix, self.id))
            .collect()
    }

    fn counters(&self) -> Vec<Vec<u8>> {
        let volume = self.manifest.volume.id;
        let mut counters = vec![names::at_location(&self.location)];
        counters.extend((self.state != State::Deleting).then(|| names::backup_records(self.manifest.id)));
        counters.extend((self.state == State::Ready).then(|| names::backup_count(volume)));
        if let Some(progress) = &self.progress {
            counters.push(names::backing_up(volume));
            counters.extend(self.manifest.server.as_ref().map(|server| names::backing_up(server.id)));
            counters.extend(progress.source.map(|_| names::copies(self.snapshot.unwrap_or(volume))));
            counters.extend(progress.parent.map(|(parent, _)| names::copies(parent)));
        }
        counters
    }

    fn usage(&self) -> [(&'static str, u64); 2] {
        [(BACKUPS, 1), (BACKUP_GIGABYTES, self.manifest.volume.size_gib)]
    }
}
