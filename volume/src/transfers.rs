//! Transfers a volume and its snapshots to another project. The owner creates an offer, and any user with its key can accept it.

use identity::token::TokenContext;
use ledger::{Changes, retry};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::quota::{GIGABYTES, SNAPSHOTS, VOLUMES, check_size};
use crate::table::{Row, add_replacement, not_found};
use crate::{Snapshot, Volume, Volumes, names};

pub(crate) const TITLE: &str = "Transfer";
/// They move in one log entry.
const SNAPSHOTS_MAX: u64 = 100;

/// An offer of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) id: Uuid,
    pub(crate) name: Option<String>,
    /// BLAKE3 of its key, in hexadecimal. The key is random, so it needs no salt.
    key_hash: String,
    pub(crate) no_snapshots: bool,
    pub(crate) created_ms: u64,
}

impl Transfer {
    fn has_key(&self, key: &str) -> bool {
        // Hashes are compared in constant time.
        blake3::Hash::from_hex(&self.key_hash).is_ok_and(|hash| hash == blake3::hash(key.as_bytes()))
    }
}

impl Volumes {
    /// Returns the volume with its offer, and the key.
    pub(crate) async fn offer(
        &self,
        id: Uuid,
        project: &str,
        name: Option<String>,
        no_snapshots: bool,
    ) -> Result<(Volume, String), Refusal> {
        let key = format!("{:032x}", self.ledger.rng.u128());
        let transfer = Transfer {
            id: self.ledger.new_id(),
            name,
            key_hash: blake3::hash(key.as_bytes()).to_hex().to_string(),
            no_snapshots,
            created_ms: self.ledger.now_ms(),
        };
        let snapshots = self.ledger.count(&names::snapshot_count(id)).await?;
        let offer = |volume: &mut Volume| {
            volume.require_owner(project)?;
            volume.require_available(false, "be transferred")?;
            check_snapshots(volume, &transfer, snapshots)?;
            volume.transfer = Some(transfer.clone());
            Ok(())
        };
        Ok((self.edit(id, offer).await?, key))
    }

    /// The id of the volume that a transfer may offer. Its row decides.
    pub(crate) async fn offered_volume(&self, transfer: Uuid) -> Result<Uuid, Refusal> {
        let index = self.ledger.get::<Uuid>(&names::transfer(transfer)).await?;
        Ok(index.ok_or_else(|| not_found(TITLE, transfer))?.row)
    }

    /// Moves the volume into the caller's project. Returns it as it was offered.
    pub(crate) async fn accept(
        &self,
        id: Uuid,
        key: &str,
        caller: &TokenContext,
        project: &str,
    ) -> Result<Volume, Refusal> {
        retry(|| async {
            let before = self.get::<Volume>(self.offered_volume(id).await?).await?;
            let transfer = before.row.transfer.as_ref().filter(|transfer| transfer.id == id);
            let transfer = transfer.ok_or_else(|| not_found(TITLE, id))?;
            if !transfer.has_key(key) {
                return Err(Refusal::BadRequest(
                    "Invalid auth key: it is not this transfer's key.".into(),
                ));
            }
            if let Some(status) = before.row.status_override() {
                return Err(before.row.invalid(&format!("has the status {status}")));
            }
            let types = self.types().await?.row;
            let is_open =
                |kind: &crate::types::VolumeType| kind.id == before.row.volume_type && kind.is_open_to(project);
            if !types.iter().any(is_open) {
                return Err(before
                    .row
                    .invalid("has a private type. Ask an administrator to give this project access"));
            }
            let mut after = Volume {
                project: project.to_owned(),
                user: caller.user.id.clone(),
                transfer: None,
                ..before.row.clone()
            };
            after.touch(self.ledger.now_ms());
            let mut changes = Changes::default();
            add_replacement(&mut changes, Some(&before), Some(&after));
            let (snapshots, snapshot_gib) = self.move_snapshots(&mut changes, &after, transfer).await?;
            if before.row.project != project {
                let quota = self.quota(project).await?;
                check_size(&quota, after.size_gib)?;
                for (resource, more) in [
                    (VOLUMES, 1),
                    (SNAPSHOTS, snapshots),
                    (GIGABYTES, after.size_gib + snapshot_gib),
                ] {
                    self.limit_growth(&mut changes, &quota, project, resource, more).await?;
                }
            }
            Ok(self.commit(changes).await?.then_some(before.row))
        })
        .await
    }

    /// Returns how many snapshots follow the volume, and their size. None can be added while it is offered.
    async fn move_snapshots(
        &self,
        changes: &mut Changes,
        to: &Volume,
        transfer: &Transfer,
    ) -> Result<(u64, u64), Refusal> {
        let most = SNAPSHOTS_MAX as usize + 1;
        let snapshots = self.first_rows::<Snapshot>(&names::snapshots_of(to.id), most).await?;
        check_snapshots(to, transfer, snapshots.len() as u64)?;
        for snapshot in &snapshots {
            let Some(before) = self.find::<Snapshot>(snapshot.id).await? else {
                continue;
            };
            let after = Snapshot {
                project: to.project.clone(),
                user: to.user.clone(),
                ..before.row.clone()
            };
            add_replacement(changes, Some(&before), Some(&after));
        }
        Ok((
            snapshots.len() as u64,
            snapshots.iter().map(|snapshot| snapshot.size_gib).sum(),
        ))
    }
}

fn check_snapshots(volume: &Volume, transfer: &Transfer, count: u64) -> Result<(), Refusal> {
    if transfer.no_snapshots && count > 0 {
        return Err(volume.invalid("has snapshots, which cannot stay without it. Delete them, or transfer them too"));
    }
    if count > SNAPSHOTS_MAX {
        return Err(volume.invalid(&format!("has more than {SNAPSHOTS_MAX} snapshots. Delete some first")));
    }
    Ok(())
}
