//! The job that sends a backup's blocks. It records its progress after each index, so another process can continue it.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::{Instant, sleep};
use uuid::Uuid;
use volume_backup::{Archive, Digest, Error, INDEX_PARTS_MAX, Manifest, PART_BLOCKS_MAX};
use volume_disk::{BLOCK_BYTES, Disk, DiskError, DiskId};

use super::record::Progress;
use super::{Backup, MINUTE_MS};
use crate::jobs::JobError;
use crate::table::Row;
use crate::{State, Volumes, names};

const PARTS_IN_FLIGHT: usize = 4;
/// A backup fails if it cannot make progress for this long.
const STALLED_MS: u64 = 5 * MINUTE_MS;
/// If the volume is written within this time of a round's start, the backup pauses for a multiple of the round's time.
const WRITE_WATCH: Duration = Duration::from_millis(50);
const PAUSE_FACTOR: u32 = 4;
const PAUSE_MAX: Duration = Duration::from_secs(2);

const _: () = assert!(BLOCK_BYTES == volume_backup::BLOCK_BYTES);

/// The blocks that remain to be sent.
struct Pending {
    id: DiskId,
    disk: Disk,
    base: Option<Disk>,
    found: VecDeque<Range<u64>>,
    searched: u64,
}

impl Pending {
    fn position(&self) -> u64 {
        self.found.front().map_or(self.searched, |range| range.start)
    }

    fn is_done(&self) -> bool {
        self.position() >= self.disk.size() / BLOCK_BYTES
    }

    async fn take(&mut self, most: usize) -> Result<Vec<u64>, DiskError> {
        let mut blocks = Vec::new();
        while blocks.len() < most && !self.is_done() {
            if let Some(mut range) = self.found.pop_front() {
                blocks.extend(range.by_ref().take(most - blocks.len()));
                if !range.is_empty() {
                    self.found.push_front(range);
                }
            } else {
                let (found, searched) = self.disk.changes(self.base.as_ref(), self.searched).await?;
                (self.found, self.searched) = (found.into(), searched);
            }
        }
        Ok(blocks)
    }
}

impl Volumes {
    pub(crate) async fn advance_backup(&self, id: Uuid) -> Result<(), JobError> {
        let Some(stored) = self.find::<Backup>(id).await? else {
            return Ok(());
        };
        let mut backup = stored.row;
        if backup.state == State::Deleting {
            return self.remove_backup(&backup).await;
        }
        if backup.state != State::Creating {
            return self.delete_unused_disk(&backup).await;
        }
        let outcome = match self.send(&mut backup).await {
            Err(JobError::Retry(why))
                if backup
                    .failing_ms
                    .is_some_and(|since_ms| self.ledger.now_ms() > since_ms + STALLED_MS) =>
            {
                Err(JobError::failed(why))
            }
            outcome => outcome,
        };
        let conclude = |row: &mut Backup| {
            match &outcome {
                _ if row.progress != backup.progress => {}
                Ok(Some(manifest)) => {
                    (row.state, row.progress, row.can_be_parent) = (State::Ready, None, true);
                    row.manifest = manifest.clone();
                }
                Err(JobError::Failed(why)) => row.fail(why),
                Err(JobError::Retry(_)) => row.failing_ms = row.failing_ms.or(Some(self.ledger.now_ms())),
                Ok(None) => {}
            }
            Ok(())
        };
        match self.edit_if_present(id, conclude).await? {
            Some(row) if row.state == State::Creating => return outcome.map(drop),
            Some(row) if row.state != State::Deleting => self.delete_unused_disk(&row).await?,
            _ => return Ok(self.delete_objects_later(&backup).await?),
        }
        metrics::counter!("halo_volume_backups_total", "outcome" => if outcome.is_ok() { "ok" } else { "failed" })
            .increment(1);
        self.release_parents(backup.manifest.volume.id).await?;
        outcome.map(drop)
    }

    /// The stored manifest; `None` if the backup was deleted, or another process is further.
    async fn send(&self, backup: &mut Backup) -> Result<Option<Manifest>, JobError> {
        let (Some(mut progress @ Progress { source: None, .. }), Some(id)) = (backup.progress.clone(), backup.disk)
        else {
            return Err(JobError::Retry("its snapshot was not taken".into()));
        };
        let archive = self.archive_of(&self.location(&backup.location).await?).await?;
        // The objects that its progress names may have been deleted in the lost changes.
        if self.ledger.timeline().await? != progress.timeline {
            return match archive.manifest(backup.manifest.volume.id, backup.id).await {
                Err(Error::Missing(_)) => Err(JobError::failed("the cluster's metadata was restored meanwhile")),
                manifest => Ok(Some(manifest?)),
            };
        }
        if progress.next_block == 0 && !self.has_intact_parent(&archive, &progress).await? {
            progress.parent = None;
            if !self.record_progress(backup, &progress).await? {
                return Ok(None);
            }
        }
        let mut pending = Pending {
            id,
            disk: self.disks.open_snapshot(id).await?,
            base: None,
            found: VecDeque::new(),
            searched: progress.next_block,
        };
        if let Some((_, base)) = progress.parent {
            pending.base = Some(self.disks.open_snapshot(base).await?);
        }
        while !pending.is_done() {
            let parts = self.send_parts(&archive, &backup.manifest, &mut pending).await?;
            progress.layer = archive.put_index(&backup.manifest, &progress.layer, &parts).await?;
            progress.next_block = pending.position();
            if !self.record_progress(backup, &progress).await? {
                return Ok(None);
            }
        }
        let mut manifest = backup.manifest.clone();
        archive.check_presence(manifest.volume.id, &progress.layer).await?;
        manifest.layers.push(progress.layer);
        archive.put_manifest(&manifest).await?;
        Ok(Some(manifest))
    }

    async fn has_intact_parent(&self, archive: &Archive, progress: &Progress) -> Result<bool, JobError> {
        let Some((parent, disk)) = progress.parent else {
            return Ok(true);
        };
        let parent = self.get::<Backup>(parent).await?.row;
        let volume = parent.manifest.volume.id;
        let checks = async {
            for layer in &parent.manifest.layers {
                archive
                    .check_presence(volume, layer)
                    .await
                    .map_err(|error| (layer.id, error))?;
            }
            archive
                .manifest(volume, parent.id)
                .await
                .map_err(|error| (Uuid::nil(), error))
        };
        match checks.await {
            Ok(_) => Ok(self.disks.info(disk).await != Err(DiskError::NotFound)),
            Err((_, error @ (Error::Unavailable(_) | Error::Refused(_)))) => Err(error.into()),
            Err((layer, error)) => self.mark_damaged_backups(&parent, layer, &error).await.map(|()| false),
        }
    }

    /// Marks `found` and the other backups that need the layer.
    async fn mark_damaged_backups(&self, found: &Backup, layer: Uuid, error: &Error) -> Result<(), JobError> {
        tracing::warn!(backup = %found.id, %error, "a volume's backup is damaged, so the next one is full");
        let mut ids = vec![found.id];
        let select = |other: Backup| {
            let needs_it = other.state == State::Ready && other.manifest.layers.iter().any(|own| own.id == layer);
            ids.extend(needs_it.then_some(other.id));
            ControlFlow::Continue(())
        };
        self.scan(Some(&names::project_index(&found.project, Backup::KIND)), None, select)
            .await?;
        let mark = |row: &mut Backup| {
            (row.set_status, row.error) = (Some("error".into()), Some(format!("A check found that {error}.")));
            Ok(())
        };
        for id in ids {
            self.edit_if_present(id, mark).await?;
        }
        Ok(())
    }

    /// False if the record's progress is no longer that of `backup`.
    async fn record_progress(&self, backup: &mut Backup, progress: &Progress) -> Result<bool, JobError> {
        let advance = |row: &mut Backup| {
            if row.progress == backup.progress {
                (row.progress, row.failing_ms) = (Some(progress.clone()), None);
                row.manifest.layers.retain(|_| progress.parent.is_some());
            }
            Ok(())
        };
        let row = self.edit_if_present(backup.id, advance).await?;
        let own = row.filter(|row| row.progress.as_ref() == Some(progress));
        Ok(own.map(|row| *backup = row).is_some())
    }

    /// Sends the parts of one index.
    async fn send_parts(
        &self,
        archive: &Archive,
        manifest: &Manifest,
        pending: &mut Pending,
    ) -> Result<Vec<(Digest, u64)>, JobError> {
        // Backups take turns, so that a large one does not hold up the others.
        let (_slot, mut parts) = (self.backups.sending.acquire().await, Vec::new());
        while parts.len() + PARTS_IN_FLIGHT <= INDEX_PARTS_MAX && !pending.is_done() {
            let begun = Instant::now();
            let (blocks, disk) = (pending.take(PARTS_IN_FLIGHT * PART_BLOCKS_MAX).await?, &pending.disk);
            let sends = blocks.chunks(PART_BLOCKS_MAX).map(|blocks| async move {
                let part = archive
                    .put_part(manifest, blocks.to_vec(), disk.read_blocks(blocks).await?)
                    .await?;
                metrics::counter!("halo_volume_backup_bytes_total", "direction" => "sent").increment(part.1);
                Ok::<_, JobError>(part)
            });
            let (sent, is_written) = tokio::join!(try_join_all(sends), self.disks.is_written(pending.id, WRITE_WATCH));
            parts.extend(sent?);
            if is_written? && !pending.is_done() {
                sleep((begun.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX)).await;
            }
        }
        Ok(parts)
    }
}
