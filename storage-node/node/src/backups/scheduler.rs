//! One node's part in the schedule: waits for its turn, writes a backup, records the outcome, and deletes old files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use client::ClusterClient;
use clock::WallClock;
use futures::future::join_all;
use ids::{ClusterId, NodeId};
use tokio_util::sync::CancellationToken;
use wire::AddressBook;

use super::candidates::BackupFolders;
use super::folder::{self, Candidate};
use super::holder::ScheduledHolder;
use super::holds::{self, Hold, Holds};
use super::record::{self, Attempts, Backup, Records};
use super::turn::{Reason, STEP_MAX, STEPS, steps_to_wait};
use crate::config::NodeConfig;
use crate::open_devices::OpenDevices;
use crate::shard::{DataHolder, RESTORED_KEY, RESTORED_TABLE, Shards};

const STEP_MIN: Duration = Duration::from_secs(1);
const RECORD_WITHIN: Duration = Duration::from_secs(5);
/// Recorded instead of a quarantine's own reason, whose advice is wrong once the node has rejoined.
const NO_STORE: &str = "the node was waiting to rejoin the cluster";

pub(crate) struct Scheduler {
    cluster: ClusterId,
    node: NodeId,
    interval: Option<Duration>,
    kept: usize,
    reclaim_delay_s: u64,
    folders: BackupFolders,
    book: AddressBook,
    client: ClusterClient,
    holds: Arc<Holds>,
    shards: Shards,
    clock: Arc<dyn WallClock>,
}

impl Scheduler {
    pub(crate) fn new(
        config: &NodeConfig,
        holds: Arc<Holds>,
        shards: Shards,
        devices: Arc<OpenDevices>,
        clock: Arc<dyn WallClock>,
    ) -> Self {
        let reclaim_delay_s = config.work.settings.reclaim_delay_s;
        Self {
            cluster: config.cluster,
            node: config.node,
            interval: config.backups.interval(reclaim_delay_s),
            kept: config.backups.metadata_backups_kept,
            reclaim_delay_s,
            folders: BackupFolders::new(config, devices),
            book: config.book.clone(),
            client: holds.client.clone(),
            holds,
            shards,
            clock,
        }
    }

    pub(crate) async fn run(self, stop: CancellationToken) {
        let step = self
            .interval
            .map_or(STEP_MAX, |interval| Duration::from_secs(interval.as_secs() / STEPS));
        let step = step.clamp(STEP_MIN, STEP_MAX);
        let mut waited = 0;
        let looping = async {
            loop {
                // A new cluster has no leaders yet, and should not wait a whole step for its first backup.
                let failed = self.step(step, &mut waited).await.inspect_err(|error| {
                    tracing::debug!(error, "the backup schedule is not known");
                });
                self.pause(if failed.is_ok() { step } else { STEP_MIN }, waited > 0)
                    .await;
            }
        };
        let _: Option<()> = stop.run_until_cancelled(looping).await;
    }

    /// Ends early for a new request, and for an open one while this node `is_in_line`.
    async fn pause(&self, time: Duration, is_in_line: bool) {
        let known = self.holds.request().filter(|_| !is_in_line);
        for _ in 0..time.as_secs() / STEP_MIN.as_secs() {
            tokio::time::sleep(STEP_MIN).await;
            if self.holds.request().is_some_and(|request| Some(request) != known) {
                return;
            }
        }
    }

    async fn step(&self, step: Duration, waited: &mut u64) -> Result<(), String> {
        let records = Records::read(&self.client).await?.nodes;
        let own = records.get(&self.node).cloned();
        let folders = self.folders.candidates().await;
        let (Some(interval), Some(folders)) = (self.interval, folders) else {
            return match own {
                Some(_) => record::remove(&self.client, self.node).await,
                None => Ok(()),
            };
        };
        let now_ms = self.clock.now_ms();
        let mut own = match own {
            Some(own) if own.limit_s == self.reclaim_delay_s => own,
            // Whether a node without a working disk belongs to the schedule is not known.
            None if folders.is_err() && self.folders.configured.is_none() => return Ok(()),
            own => {
                let joined = Attempts {
                    limit_s: self.reclaim_delay_s,
                    since_ms: now_ms,
                    obeys_holds: own.as_ref().is_none_or(|own| own.obeys_holds),
                    ..own.unwrap_or_default()
                };
                return self.record(&joined).await;
            }
        };
        if own.error.as_deref() == Some(NO_STORE) && !self.is_quarantined() {
            own.error = None;
            self.record(&own).await?;
        }
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let restored = self.client.record(RESTORED_TABLE, RESTORED_KEY, RECORD_WITHIN).await;
        let accepted = restored.map_err(|e| e.to_string())?.is_none();
        // Nothing is reclaimed until a restore is accepted, and the holds of the backups from before it stay.
        let reason = match accepted {
            true => self.reason(&records, now_ms).await?,
            false => Reason::Interval,
        };
        match steps_to_wait(self.node, &records, now_ms, ms(interval), ms(step), reason) {
            Some(wait) if *waited < wait => *waited += 1,
            Some(_) => {
                *waited = 0;
                self.attempt(own, folders, step, accepted, reason).await?;
            }
            None => *waited = 0,
        }
        Ok(())
    }

    fn is_quarantined(&self) -> bool {
        self.shards.status().quarantine.is_some()
    }

    async fn reason(&self, records: &BTreeMap<NodeId, Attempts>, now_ms: u64) -> Result<Reason, String> {
        let (mut holds, _) = holds::scheduled(&self.client).await?;
        let mut left = holds.running.clone();
        left.retain(|hold| hold.node == self.node.0);
        for hold in &left {
            self.settle(hold).await?;
            (holds, _) = holds::scheduled(&self.client).await?;
        }
        let backups = records.values().filter_map(|one| one.newest.as_ref());
        let newest = backups.min_by_key(|backup| backup.taken_ms.abs_diff(now_ms));
        if let Some(request) = holds.request {
            return Ok(Reason::Request(request));
        }
        let held = holds
            .newest
            .filter(|hold| newest.is_some_and(|backup| backup.path == hold.path));
        let is_upgraded = records.get(&self.node).is_some_and(|own| !own.obeys_holds);
        Ok(match held {
            Some(hold) if !is_upgraded && self.is_available(&hold, records).await => Reason::Interval,
            _ => Reason::Uncovered,
        })
    }

    /// Whether the newest backup could be restored now. No older one covers volumes.
    async fn is_available(&self, hold: &Hold, records: &BTreeMap<NodeId, Attempts>) -> bool {
        let node = NodeId(hold.node);
        if node == self.node {
            return self.has_file(hold).await == Ok(true);
        }
        // A node that has lost the file tries to make another, and records it if that fails.
        let has_failed = records.get(&node).is_some_and(|one| one.error.is_some());
        !has_failed && self.client.node_status(node, RECORD_WITHIN).await.is_ok()
    }

    /// A missing folder is an error: its disk may come back with the file.
    async fn has_file(&self, hold: &Hold) -> Result<bool, String> {
        let file = PathBuf::from(&hold.path);
        let exists = move |folder: &Path| folder.metadata().and_then(|_| file.try_exists());
        self.folders.on_disk(hold.folder(), exists).await
    }

    /// Ends the hold of an attempt that failed or was killed. Its file may have been completed all the same.
    async fn settle(&self, hold: &Hold) -> Result<(), String> {
        match self.has_file(hold).await {
            Ok(true) => self.holds.update(|all| all.complete(hold)).await.map(drop),
            Ok(false) => self.holds.update(|all| all.running.retain(|other| other != hold)).await,
            // The next backup ends it.
            Err(_) => Ok(()),
        }
    }

    async fn attempt(
        &self,
        mut own: Attempts,
        folders: Result<Vec<Candidate>, String>,
        step: Duration,
        accepted: bool,
        reason: Reason,
    ) -> Result<(), String> {
        own.attempt_ms = self.clock.now_ms();
        let was_quarantined = self.is_quarantined();
        let outcome = match &folders {
            Ok(folders) => tokio::select! {
                outcome = self.write(folders, accepted, own.error.is_some()) => outcome,
                never = self.renew_lease(own.clone(), step) => match never {},
            },
            Err(why) => Err(why.clone()),
        };
        own.running_ms = None;
        own.error = outcome.as_ref().err().cloned();
        match outcome {
            Ok(backup) => {
                tracing::info!(file = backup.path, "the metadata is backed up");
                self.prune(&folders.unwrap_or_default(), accepted, backup.taken_ms, true)
                    .await;
                own.newest = Some(backup);
                own.obeys_holds = true;
            }
            Err(error) => {
                tracing::warn!(error, "the scheduled backup of the metadata failed");
                if was_quarantined || self.is_quarantined() {
                    own.error = Some(NO_STORE.to_owned());
                }
                if let Reason::Request(request) = reason {
                    own.failed_request = Some(request);
                }
                // A lower `metadata_backups_kept` may make room.
                if let Some(newest) = &own.newest {
                    self.prune(&folders.unwrap_or_default(), accepted, newest.taken_ms, false)
                        .await;
                }
            }
        }
        self.record(&own).await
    }

    async fn renew_lease(&self, mut own: Attempts, step: Duration) -> std::convert::Infallible {
        loop {
            own.running_ms = Some(self.clock.now_ms());
            // Without it another node may make a second backup.
            drop(self.record(&own).await);
            tokio::time::sleep(step).await;
        }
    }

    /// Writes to the disk with the most free space. After a failure it is any of them, in case that one is broken.
    async fn write(&self, folders: &[Candidate], accepted: bool, has_failed: bool) -> Result<Backup, String> {
        let any = usize::try_from(self.clock.now_ms() / 1000).unwrap_or_default() % folders.len().max(1);
        let emptiest = folders.iter().max_by_key(|one| one.free_bytes);
        let to = if has_failed { folders.get(any) } else { emptiest };
        let to = to.ok_or("the node has no folder for backups")?;
        let mut others = self.book.nodes();
        others.retain(|node| *node != self.node);
        let (ending, in_use) = (folder::ending(self.node, accepted), self.folders.claim(&to.path)?);
        let holder = accepted.then(|| ScheduledHolder {
            holds: &self.holds,
            node: self.node,
            hold: parking_lot::Mutex::default(),
        });
        let holding = holder.as_ref().map(|holder| holder as &dyn DataHolder);
        let done = self
            .shards
            .scheduled_backup(&to.path, &ending, in_use, &others, holding)
            .await?;
        if let Some(hold) = holder.map(|holder| holder.hold.into_inner())
            && !self.holds.update(|all| all.complete(&hold)).await?
        {
            // As the newest file it would be restored.
            let file = done.file;
            self.folders
                .on_disk(&to.path, move |_| std::fs::remove_file(file))
                .await?;
            return Err("the backup was deleted, because a later one was faster or the disks were full".to_owned());
        }
        Ok(Backup {
            node: self.node.0,
            path: done.file.display().to_string(),
            taken_ms: done.taken_ms,
            on_metadata_disk: done.on_metadata_disk,
        })
    }

    /// Until a restore is accepted, the backups from before it stay: the operator may need another one.
    async fn prune(&self, folders: &[Candidate], accepted: bool, now_ms: u64, is_new: bool) {
        let mut expired = folder::expired(self.list(folders, accepted).await, now_ms, self.kept);
        if accepted && is_new {
            expired.extend(self.list(folders, false).await.into_iter().map(|(_, file)| file));
        }
        for file in expired {
            let folder = file.parent().unwrap_or(&file).to_owned();
            if let Err(error) = self.folders.on_disk(&folder, move |_| std::fs::remove_file(file)).await {
                tracing::warn!(error, "an old backup of the metadata was not deleted");
            }
        }
    }

    async fn list(&self, folders: &[Candidate], accepted: bool) -> Vec<(u64, PathBuf)> {
        let (cluster, node) = (self.cluster, self.node);
        let list = move |path: &Path| folder::list(path, cluster, &folder::ending(node, accepted));
        let lists = join_all(folders.iter().map(|one| self.folders.on_disk(&one.path, list))).await;
        lists.into_iter().flatten().flatten().collect()
    }

    async fn record(&self, own: &Attempts) -> Result<(), String> {
        record::write(&self.client, &self.node.to_string(), own.clone()).await
    }
}
