//! Finds the volumes and snapshots that have lost data, and marks their rows, so that requests can show the damage at no extra
//! cost.
//!
//! While nothing is lost or marked, a pass reads no rows.

use std::ops::ControlFlow;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use uuid::Uuid;
use volume_disk::{Damage, DiskId};

use crate::service::disk_unavailable;
use crate::table::Row;
use crate::{Snapshot, State, Volume, Volumes, names};

const INTERVAL: Duration = Duration::from_secs(10);
/// The pause after a slow round is this many times as long as the round.
const PAUSE_FACTOR: u32 = 10;
const READS_IN_FLIGHT: usize = 16;

/// A volume or snapshot that has lost data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damaged {
    /// The project that owns it.
    pub project: String,
    /// The volume, or the one that the snapshot was taken of.
    pub volume: Uuid,
    /// Unset for a volume.
    pub snapshot: Option<Uuid>,
    /// Its name, or nothing.
    pub name: String,
}

trait HasData: Row {
    /// `None` while it is being created or deleted.
    fn disk(&self) -> Option<DiskId>;
    fn mark(&mut self) -> &mut bool;
    fn describe(self) -> Damaged;
}

impl HasData for Volume {
    fn disk(&self) -> Option<DiskId> {
        self.has_disk().then_some(self.disk)
    }

    fn mark(&mut self) -> &mut bool {
        &mut self.damaged
    }

    fn describe(self) -> Damaged {
        Damaged {
            project: self.project,
            volume: self.id,
            snapshot: None,
            name: self.name.unwrap_or_default(),
        }
    }
}

impl HasData for Snapshot {
    fn disk(&self) -> Option<DiskId> {
        (self.state == State::Ready).then_some(self.disk)
    }

    fn mark(&mut self) -> &mut bool {
        &mut self.damaged
    }

    fn describe(self) -> Damaged {
        Damaged {
            project: self.project,
            volume: self.volume,
            snapshot: Some(self.id),
            name: self.name.unwrap_or_default(),
        }
    }
}

/// A row as it was read, and whether it is damaged.
struct Finding {
    item: Damaged,
    is_marked: bool,
    is_damaged: bool,
}

impl Volumes {
    /// All volumes and snapshots that have lost data. Those in a shard that does not respond are listed if they are marked.
    pub async fn damaged(&self) -> Result<Vec<Damaged>, Refusal> {
        if !self.is_used().await? {
            return Ok(Vec::new());
        }
        let damage = self.disks.damaged().await.map_err(disk_unavailable)?;
        let mut findings = self.examine::<Volume>(&damage, true).await?;
        findings.extend(self.examine::<Snapshot>(&damage, true).await?);
        findings.retain(|finding| finding.is_damaged);
        Ok(findings.into_iter().map(|finding| finding.item).collect())
    }

    pub(crate) async fn watch_damage(&self) {
        let mut examined = Vec::new();
        loop {
            let begun = Instant::now();
            if let Err(error) = self.mark_damage(&mut examined).await {
                tracing::debug!(%error, "the check for damaged volumes failed; retrying later");
                sleep(INTERVAL).await;
                continue;
            }
            sleep(INTERVAL.max(begun.elapsed() * PAUSE_FACTOR)).await;
        }
    }

    /// One round. `examined` has the timelines in which all disks were looked for: only a restore makes one disappear.
    pub(crate) async fn mark_damage(&self, examined: &mut Vec<u64>) -> Result<(), Refusal> {
        let timelines = self.timelines().await?;
        let was_restored = timelines.iter().any(|timeline| !examined.contains(timeline));
        let damage = self.disks.damaged().await.map_err(disk_unavailable)?;
        if was_restored || !damage.is_empty() || !self.ledger.all(names::DAMAGED, 1).await?.is_empty() {
            self.update_marks::<Volume>(&damage, was_restored).await?;
            self.update_marks::<Snapshot>(&damage, was_restored).await?;
        }
        *examined = timelines;
        Ok(())
    }

    async fn update_marks<T: HasData>(&self, damage: &Damage, all_disks: bool) -> Result<(), Refusal> {
        let findings = self.examine::<T>(damage, all_disks).await?;
        for finding in findings.iter().filter(|found| found.is_marked != found.is_damaged) {
            let id = finding.item.snapshot.unwrap_or(finding.item.volume);
            let mark = |row: &mut T| {
                *row.mark() = finding.is_damaged && row.disk().is_some();
                Ok(())
            };
            self.edit_if_present(id, mark).await?;
            tracing::info!(kind = T::KIND, %id, damaged = finding.is_damaged, "updated the mark for lost data");
        }
        Ok(())
    }

    /// The rows that are damaged or marked. Only the disks of marked rows are looked for, unless `all_disks` is set.
    async fn examine<T: HasData>(&self, damage: &Damage, all_disks: bool) -> Result<Vec<Finding>, Refusal> {
        let mut suspects = Vec::new();
        let collect = |mut row: T| {
            let is_marked = *row.mark();
            if let Some(disk) = row
                .disk()
                .filter(|disk| all_disks || is_marked || damage.contains(disk))
            {
                suspects.push((row.id(), disk, is_marked, row.describe()));
            }
            ControlFlow::Continue(())
        };
        self.scan(None, None, collect).await?;
        let findings = stream::iter(suspects).map(|(id, disk, is_marked, item)| async move {
            let is_damaged = match damage.was_checked(&disk) {
                true => damage.contains(&disk) || self.has_lost_its_disk::<T>(id, disk).await?,
                false => is_marked,
            };
            Ok::<_, Refusal>((is_marked || is_damaged).then_some(Finding {
                item,
                is_marked,
                is_damaged,
            }))
        });
        let findings: Vec<_> = findings.buffered(READS_IN_FLIGHT).try_collect().await?;
        Ok(findings.into_iter().flatten().collect())
    }

    async fn has_lost_its_disk<T: HasData>(&self, id: Uuid, disk: DiskId) -> Result<bool, Refusal> {
        // It may have been deleted since the scan.
        Ok(self.disks.is_missing(disk).await.map_err(disk_unavailable)?
            && self.find::<T>(id).await?.is_some_and(|now| now.row.disk().is_some()))
    }
}
