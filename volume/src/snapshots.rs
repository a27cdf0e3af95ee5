//! Creates and deletes snapshots.

use ledger::retry;
use openstack::Refusal;
use uuid::Uuid;

use crate::jobs::Job;
use crate::table::Row;
use crate::{Metadata, Snapshot, State, Volume, Volumes, names};

/// A request for a snapshot.
#[derive(Clone, Debug, Default)]
pub struct NewSnapshot {
    /// The id of the user who asks.
    pub user: String,
    /// Its name.
    pub name: Option<String>,
    /// Its description.
    pub description: Option<String>,
    /// Its properties.
    pub metadata: Metadata,
    /// Also if the volume is attached.
    pub force: bool,
}

impl Volumes {
    /// Creates a snapshot, unless it exists. Returns it as it was recorded, before its job ran.
    pub async fn create_snapshot(&self, id: Uuid, volume: Uuid, new: NewSnapshot) -> Result<Snapshot, Refusal> {
        retry(|| async {
            let source = self.get::<Volume>(volume).await?;
            let now_ms = self.ledger.now_ms();
            let snapshot = Snapshot {
                id,
                project: source.row.project.clone(),
                volume,
                size_gib: source.row.size_gib,
                bootable: source.row.bootable,
                image_metadata: source.row.image_metadata.clone(),
                state: State::Creating,
                damaged: false,
                user: new.user.clone(),
                name: new.name.clone(),
                description: new.description.clone(),
                metadata: new.metadata.clone(),
                disk: source.row.disk.child(self.ledger.rng.u128()),
                set_status: None,
                created_ms: now_ms,
                updated_ms: now_ms,
            };
            // Read in this order, a repeated request is not refused for the quota that the first one took.
            let changes = self.within_quota(None, &snapshot).await;
            match self.snapshot(id).await? {
                Some(found) if found.volume == volume => return Ok(Some(found)),
                Some(_) => return Err(Refusal::Conflict(format!("The snapshot id {id} is taken."))),
                None => {}
            }
            source.row.require_available_or("force", new.force, "take a snapshot")?;
            let mut changes = changes?;
            changes.check(names::row(Volume::KIND, volume), source.unchanged());
            if self.commit(changes).await? {
                self.run_now(Job::Snapshot(id)).await;
                return Ok(Some(snapshot));
            }
            Ok(None)
        })
        .await
    }

    /// Deletes a snapshot, if it exists. Volumes made from it are not affected.
    pub async fn delete_snapshot(&self, id: Uuid) -> Result<(), Refusal> {
        self.mark_snapshot_deleting(id).await?;
        self.run_now(Job::Snapshot(id)).await;
        Ok(())
    }

    pub(crate) async fn mark_snapshot_deleting(&self, id: Uuid) -> Result<(), Refusal> {
        let mark = |snapshot: &mut Snapshot| {
            snapshot.state = State::Deleting;
            Ok(())
        };
        self.edit_if_present(id, mark).await.map(drop)
    }
}
