//! Gives a volume another type. If that has another storage policy, the disk's maintenance moves the data.
//!
//! A policy belongs to a whole family of disks, so the volume must be the only one in it. No clone is recorded while it is
//! `retyping`. Its job waits for earlier ones, and then either gives up or sets the row's policy. Only then does it change the disk.

use std::ops::ControlFlow;
use std::time::Duration;

use ledger::retry;
use openstack::Refusal;
use store::PolicyId;
use uuid::Uuid;
use volume_disk::{DiskError, MoveStatus};

use crate::jobs::{Job, JobError};
use crate::service::disk_unavailable;
use crate::table::{not_found, replace};
use crate::{Snapshot, State, Volume, Volumes, names};

const POLL: Duration = Duration::from_secs(1);
/// Then the job makes room for others, and is taken up again when its lease expires.
const POLLS_MAX: usize = 60;
const SHARED: &str = "shares its data with a clone, or with the volume that it was made from. Delete the other volumes \
                      first, or restore a backup into a new volume of that type";
const INCOMPLETE: &str = "The volume has its new type, but some blocks keep the old storage policy: they are lost, or \
                          hundreds of snapshots share them. Copy the data to a new volume.";

impl Volumes {
    /// A volume that is `retyping` accepts another type, so that it can go back if the new policy has no room.
    pub(crate) async fn retype(&self, id: Uuid, name: &str, may_move: bool, is_admin: bool) -> Result<(), Refusal> {
        retry(|| async {
            let (before, types) = (self.get::<Volume>(id).await?, self.types().await?);
            let volume = &before.row;
            let is_moving = matches!(volume.state, State::Retyping { .. });
            if !is_moving {
                volume.require_available(true, "get another type")?;
            }
            let kind = types
                .row
                .iter()
                .find(|kind| kind.is_named(name) && (is_admin || kind.is_open_to(&volume.project)))
                .ok_or_else(|| not_found("Volume type", name))?;
            let policy = self.policy_id(kind.policy.as_deref())?;
            let mut after = self.with_state(volume, volume.state);
            if is_moving || policy != volume.policy {
                Box::pin(self.check_move(volume, may_move)).await?;
                after.state = State::Retyping {
                    request: self.ledger.new_id(),
                    volume_type: kind.id,
                    policy,
                };
            } else {
                after.volume_type = kind.id;
            }
            let mut changes = replace(Some(&before), Some(&after));
            changes.check(names::TYPES.to_vec(), types.unchanged());
            let won = self.commit(changes).await?;
            if won && !after.state.is_settled() {
                self.jobs.start(Job::Volume(id));
            }
            Ok(won.then_some(()))
        })
        .await
    }

    async fn check_move(&self, volume: &Volume, may_move: bool) -> Result<(), Refusal> {
        if !may_move {
            let why = "it must be on-demand, because the data has to move to another storage policy";
            return Err(Refusal::invalid("migration_policy", why));
        }
        self.require_0_4().await?;
        match self.disks.prepare_policy_change(volume.disk).await {
            Ok(change) if change.has_clones() => Err(volume.invalid(SHARED)),
            Ok(_) => Ok(()),
            Err(DiskError::NotFound) => Err(volume.invalid("has lost its data. Delete it")),
            Err(error) => Err(disk_unavailable(error)),
        }
    }

    pub(crate) async fn advance_retype(
        &self,
        volume: &Volume,
        volume_type: Uuid,
        policy: PolicyId,
    ) -> Result<(), JobError> {
        let error = match self.move_data(volume, policy).await {
            Ok(MoveStatus::Moving) => return Ok(()),
            Ok(MoveStatus::Done) => None,
            Ok(MoveStatus::Incomplete) => Some(INCOMPLETE.to_owned()),
            Err(JobError::Failed(why)) => Some(why),
            Err(retry) => return Err(retry),
        };
        let conclude = |row: &mut Volume| {
            if row.state == volume.state {
                (row.state, row.error) = (State::Ready, error.clone());
                if row.policy == policy {
                    row.volume_type = volume_type;
                }
            }
            Ok(())
        };
        self.edit_if_present(volume.id, conclude).await?;
        error.map_or(Ok(()), |why| Err(JobError::Failed(why)))
    }

    /// Also `Moving` if the row has gone on to something else.
    async fn move_data(&self, volume: &Volume, policy: PolicyId) -> Result<MoveStatus, JobError> {
        if volume.policy != policy && self.is_being_copied(volume.id).await? {
            return Err(JobError::Retry("a snapshot or clone of it is being created".into()));
        }
        let change = self.disks.prepare_policy_change(volume.disk).await?;
        let (has_clones, is_current) = (change.has_clones(), |row: &Volume| row.state == volume.state);
        let decide = |row: &mut Volume| {
            if is_current(row) && !has_clones {
                row.policy = policy;
            } else if is_current(row) && row.policy != policy {
                (row.state, row.error) = (State::Ready, Some(format!("The volume keeps its type: it {SHARED}.")));
            }
            Ok(())
        };
        if self
            .edit_if_present(volume.id, decide)
            .await?
            .filter(is_current)
            .is_none()
        {
            return Ok(MoveStatus::Moving);
        }
        // Even if the policy stays, this stops the stalled job of an earlier request.
        if !change.commit(policy).await? {
            return Err(JobError::Retry("its disk was changed meanwhile".into()));
        }
        for _ in 0..POLLS_MAX {
            let status = self.disks.move_status(volume.disk).await?;
            if status != MoveStatus::Moving {
                // A restore of the disk's shard may have undone the change.
                let has_policy = self.disks.info(volume.disk).await?.policy == policy;
                return Ok(if has_policy { status } else { MoveStatus::Moving });
            }
            tokio::time::sleep(POLL).await;
            let Some(row) = self.volume(volume.id).await?.filter(is_current) else {
                break;
            };
            // An interrupted detach is left to the same job.
            self.finish_fence(&row).await?;
        }
        Ok(MoveStatus::Moving)
    }

    async fn is_being_copied(&self, id: Uuid) -> Result<bool, Refusal> {
        let (mut sources, index) = (vec![id], names::snapshots_of(id));
        let collect = |snapshot: Snapshot| {
            sources.push(snapshot.id);
            ControlFlow::Continue(())
        };
        self.scan(Some(index.as_slice()), None, collect).await?;
        for source in sources {
            if self.ledger.count(&names::copies(source)).await? > 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
