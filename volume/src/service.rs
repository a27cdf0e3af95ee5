//! The service's state, and what other services and operators read.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use clock::{Rng, WallClock};
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use identity::Identity;
use ledger::Ledger;
use openstack::Refusal;
use store::Store;
use uuid::Uuid;
use volume_disk::{DiskError, Disks};

use crate::backups::Backups;
use crate::images::ImageCopier;
use crate::jobs::JobQueue;
use crate::{Snapshot, Volume};

/// How often a process looks whether the cluster has its first volume.
const FIRST_USE_POLL: Duration = Duration::from_secs(2);
/// Disks whose usage is read at once.
const USAGE_READS_MAX: usize = 16;

/// The volume service. Several processes may have one each, over the same records.
pub struct Volumes {
    pub(crate) store: Store,
    pub(crate) ledger: Ledger,
    pub(crate) disks: Disks,
    pub(crate) identity: Arc<Identity>,
    pub(crate) images: ImageCopier,
    pub(crate) jobs: JobQueue,
    pub(crate) backups: Backups,
}

/// A volume as operators see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeSummary {
    /// Its id.
    pub id: Uuid,
    /// Its name, or nothing.
    pub name: String,
    /// The project that owns it.
    pub project: String,
    /// Its status in the API.
    pub status: &'static str,
    /// Its size.
    pub size_bytes: u64,
    /// The data it holds, without that of its image. None while its shard is unavailable.
    pub used_bytes: Option<u64>,
    /// The VM that it is attached to.
    pub server: Option<Uuid>,
    /// The host that may open it.
    pub host: Option<String>,
    /// Whether some of its data is known to be lost.
    pub damaged: bool,
}

pub(crate) fn disk_unavailable(error: DiskError) -> Refusal {
    Refusal::Unreachable(error.into())
}

impl Volumes {
    /// A service over the cluster's records.
    #[must_use]
    pub fn new(
        store: Store,
        images: Arc<glance::Images>,
        identity: Arc<Identity>,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
    ) -> Self {
        let disks = Disks::new(store.clone(), clock.clone(), rng.clone());
        Self {
            images: ImageCopier::new(store.clone(), disks.clone(), images, clock.clone(), rng.clone()),
            ledger: Ledger::new(store.clone(), clock, rng, (":volume", "volumes")).created_by_commit(),
            store,
            disks,
            identity,
            jobs: JobQueue::default(),
            backups: Backups::default(),
        }
    }

    /// Does the background work except [`Self::watch_backups`], forever. It writes nothing before the service's first use.
    pub fn work(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            while !self.is_used().await.unwrap_or(false) {
                self.jobs.wait(FIRST_USE_POLL).await;
            }
            tokio::join!(
                self.clone().run_jobs(),
                self.disks.clone().maintain(),
                self.images.run(),
                self.watch_damage()
            );
        })
    }

    /// Guards the records that release 0.3 cannot read.
    pub(crate) async fn require_0_4(&self) -> Result<(), Refusal> {
        match self.ledger.is_upgraded(true).await? && self.ledger.has_left_0_3().await? {
            true => Ok(()),
            false => Err(Refusal::Conflict(
                "This needs a finished upgrade. An operator runs `halo admin upgrade finish`.".into(),
            )),
        }
    }

    /// Whether a volume or a type was ever created.
    pub async fn is_used(&self) -> Result<bool, Refusal> {
        Ok(!self.ledger.is_unused().await?)
    }

    /// A volume as it is now.
    pub async fn volume(&self, id: Uuid) -> Result<Option<Volume>, Refusal> {
        Ok(self.find(id).await?.map(|stored| stored.row))
    }

    /// A snapshot as it is now.
    pub async fn snapshot(&self, id: Uuid) -> Result<Option<Snapshot>, Refusal> {
        Ok(self.find(id).await?.map(|stored| stored.row))
    }

    /// All volumes, by id.
    pub async fn inventory(&self) -> Result<Vec<VolumeSummary>, Refusal> {
        if !self.is_used().await? {
            return Ok(Vec::new());
        }
        let damaged = self.disks.damaged().await.map_err(disk_unavailable)?;
        let mut found = Vec::new();
        let summarize = |volume: Volume| {
            let reachable = damaged.was_checked(&volume.disk);
            let disk = (reachable && volume.has_disk()).then_some(volume.disk);
            let summary = VolumeSummary {
                id: volume.id,
                status: volume.status(),
                size_bytes: volume.size_bytes(),
                used_bytes: reachable.then_some(0),
                damaged: damaged.contains(&volume.disk),
                name: volume.name.unwrap_or_default(),
                project: volume.project,
                server: volume.attachment.as_ref().and_then(|attachment| attachment.server),
                host: volume.attachment.and_then(|attachment| attachment.host),
            };
            found.push((summary, disk));
            ControlFlow::Continue(())
        };
        self.scan(None, None, summarize).await?;
        let measured = stream::iter(found).map(|(mut summary, disk)| async move {
            let Some(disk) = disk else { return Ok(summary) };
            match self.disks.info(disk).await {
                Ok(info) => summary.used_bytes = Some(info.used_bytes),
                Err(DiskError::NotFound | DiskError::Damaged(_)) => {
                    // It may have been deleted since the scan.
                    summary.damaged = self.volume(summary.id).await?.is_some_and(|volume| volume.has_disk());
                }
                Err(error) => return Err(disk_unavailable(error)),
            }
            Ok(summary)
        });
        measured.buffered(USAGE_READS_MAX).try_collect().await
    }
}
