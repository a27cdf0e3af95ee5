//! A backup file while it is being written. Until it is complete, its name ends with `.part` and it is locked, so the next backup
//! into that folder can recognize and delete files left by a killed process.

use std::fs::File;
use std::io::{self, BufWriter, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clock::threads;

use crate::private;
use crate::shard::DiskSpace;
use crate::shard::backup_file::{FIRST_FORMAT, Frame, raise_version_for, write_frame, write_magic};

const PART: &str = "part";
/// Bytes between two syncs, so that no single sync stalls the objects on the same disk.
const SYNC_EVERY_BYTES: u64 = 32 << 20;
/// How long the disk may take for one step.
const DISK_WITHIN: Duration = Duration::from_secs(120);

/// Why the file was not written, in a sentence.
pub(super) struct NotWritten(pub(super) String);

pub(super) struct Output {
    file: PathBuf,
    to: BufWriter<File>,
    version: u16,
    synced_bytes: u64,
    /// Set for a scheduled backup, which leaves the disk's reserve free.
    scheduled: Option<Arc<()>>,
}

impl Output {
    pub(super) async fn create(file: PathBuf, scheduled: Option<Arc<()>>) -> Result<Self, NotWritten> {
        on_disk(file.clone(), move |folder| {
            private::make_folder(folder)?;
            delete_abandoned(folder)?;
            // The folder may be shared: an existing file or link of that name must not receive the rows.
            let mut options = File::options();
            options.write(true).create_new(true).mode(0o600);
            let mut part = options.open(file.with_extension(PART))?;
            // Where locks do not work, nothing is taken for abandoned either.
            drop(part.try_lock());
            if scheduled.is_some() {
                keep_reserve(&part)?;
            }
            write_magic(&mut part)?;
            Ok(Self {
                file,
                to: BufWriter::new(part),
                version: FIRST_FORMAT,
                synced_bytes: 0,
                scheduled,
            })
        })
        .await
    }

    pub(super) async fn write(mut self, frame: Frame) -> Result<Self, NotWritten> {
        on_disk(self.file.clone(), move |_| {
            if self.scheduled.is_some() {
                keep_reserve(self.to.get_ref())?;
            }
            write_frame(&mut self.to, &frame)?;
            self.version = raise_version_for(self.to.get_ref(), self.version, &frame)?;
            let written = self.to.get_ref().stream_position()?;
            if written - self.synced_bytes >= SYNC_EVERY_BYTES {
                self.to.get_ref().sync_data()?;
                self.synced_bytes = written;
            }
            Ok(self)
        })
        .await
    }

    /// Returns the file's length.
    pub(super) async fn finish(self) -> Result<u64, NotWritten> {
        on_disk(self.file.clone(), move |folder| {
            let _in_use = self.scheduled;
            let written = self.to.into_inner().map_err(io::IntoInnerError::into_error)?;
            written.sync_all()?;
            std::fs::rename(self.file.with_extension(PART), &self.file)?;
            // The folder may be new too.
            for folder in folder.ancestors().take(2) {
                File::open(folder).map_or(Ok(()), |folder| folder.sync_all())?;
            }
            Ok(written.metadata()?.len())
        })
        .await
    }

    /// Deletes what was written of `file`, if anything.
    pub(super) async fn discard(file: &Path, in_use: Option<Arc<()>>) {
        let part = file.with_extension(PART);
        let deleted = on_disk(part.clone(), move |_| {
            let _in_use = in_use;
            std::fs::remove_file(part)
        });
        drop(deleted.await);
    }
}

pub(super) fn keep_reserve(file: &File) -> io::Result<()> {
    let stat = rustix::fs::fstatvfs(file)?;
    let space = DiskSpace {
        free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
        total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
    };
    if space.free_bytes < space.reserve_bytes() {
        let full = "the disk is nearly full; free some space, or set `metadata_backup_dir`";
        return Err(io::Error::new(io::ErrorKind::StorageFull, full));
    }
    Ok(())
}

/// An empty file may belong to a backup that is just about to lock it.
fn delete_abandoned(folder: &Path) -> io::Result<()> {
    // A folder that may be written and not read still takes a backup.
    let Ok(entries) = std::fs::read_dir(folder) else {
        return Ok(());
    };
    for entry in entries {
        let entry = entry?;
        let is_part = is_part(&entry.file_name().to_string_lossy());
        if !is_part || !entry.metadata().is_ok_and(|file| file.is_file() && file.len() > 0) {
            continue;
        }
        // NFS locks only what is open for writing.
        let opened = File::options().write(true).open(entry.path());
        if opened.is_ok_and(|file| file.try_lock().is_ok()) {
            drop(std::fs::remove_file(entry.path()));
        }
    }
    Ok(())
}

/// Whether the name is `metadata-CLUSTER-….part`.
fn is_part(name: &str) -> bool {
    let rest = name.strip_prefix("metadata-").and_then(|rest| rest.split_once('-'));
    let ending = |rest: &str| Path::new(rest).extension().is_some_and(|ending| ending == PART);
    rest.is_some_and(|(cluster, rest)| cluster.parse::<ids::ClusterId>().is_ok() && ending(rest))
}

/// Runs a job in the folder of `file`.
async fn on_disk<T: Send + 'static>(
    file: PathBuf,
    job: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, NotWritten> {
    let folder = file.parent().unwrap_or(&file).to_owned();
    let place = folder.display().to_string();
    let why = match tokio::time::timeout(DISK_WITHIN, threads::blocking(move || job(&folder))).await {
        Ok(Ok(Ok(done))) => return Ok(done),
        Ok(Ok(Err(error))) => error.to_string(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the disk does not respond".to_owned(),
    };
    Err(NotWritten(format!(
        "the backup was not written into {place} on the node's computer: {why}"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_backup_deletes_what_a_killed_one_left_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let at = |rest: &str| folder.path().join(format!("metadata-{}-{rest}", ids::ClusterId(1)));
        let (killed, complete, foreign) = (at("1.part"), at("2.halo"), folder.path().join("metadata-of-mine.part"));
        let running = Output::create(at("3.halo"), None).await.ok().unwrap();
        for file in [&killed, &complete, &foreign, &at("3.part")] {
            std::fs::write(file, "rows").unwrap();
        }
        let next = Output::create(at("4.halo"), None).await.ok().unwrap();
        assert!(!killed.exists() && complete.exists() && foreign.exists());
        assert!(running.finish().await.is_ok() && next.finish().await.is_ok());
        let mode = std::os::unix::fs::MetadataExt::mode(&at("4.halo").metadata().unwrap());
        assert_eq!(mode & 0o777, 0o600);
    }
}
