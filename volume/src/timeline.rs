//! Detects whether a restore or a recovery of a shard has rolled volumes back to an earlier state.

use openstack::Refusal;

use crate::service::disk_unavailable;
use crate::{Volume, Volumes};

/// The rotation keeps two equal timelines, as of one shard, from cancelling out.
pub(crate) fn combined(of_records: u64, of_disk: u64) -> u64 {
    of_records.rotate_left(1) ^ of_disk
}

impl Volumes {
    /// A number that changes whenever the volume's blocks or its attachment go back; 0 until then. An attachment that goes
    /// back can name a host again whose guest has missed all writes since.
    pub async fn timeline(&self, volume: &Volume) -> Result<u64, Refusal> {
        let (of_records, of_disk) = tokio::join!(self.ledger.timeline(), self.disks.timeline(volume.disk));
        Ok(combined(of_records?, of_disk.map_err(disk_unavailable)?))
    }

    /// The timelines other than 0 of the service's shards. Shards of disks that do not respond are left out.
    pub async fn timelines(&self) -> Result<Vec<u64>, Refusal> {
        let mut timelines = self.disks.timelines().await.map_err(disk_unavailable)?;
        timelines.push(self.ledger.timeline().await?);
        timelines.retain(|timeline| *timeline != 0);
        Ok(timelines)
    }
}
