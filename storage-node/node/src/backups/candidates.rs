//! Finds the folders that can take a node's backups, and runs jobs in them without waiting for a disk that hangs.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use blobs::{BACKUPS_FOLDER, DeviceState};
use clock::threads;
use futures::future::join_all;

use super::folder::{self, Candidate};
use crate::config::NodeConfig;
use crate::open_devices::OpenDevices;
use crate::private;

/// How long a disk may take to list a folder or delete a file.
const DISK_WITHIN: Duration = Duration::from_secs(30);

pub(super) struct BackupFolders {
    metadata_dir: PathBuf,
    pub(super) configured: Option<PathBuf>,
    devices: Arc<OpenDevices>,
    /// Each job on a folder holds a clone until it returns, so a disk that hangs blocks only one thread.
    in_use: parking_lot::Mutex<BTreeMap<PathBuf, Arc<()>>>,
}

impl BackupFolders {
    pub(super) fn new(config: &NodeConfig, devices: Arc<OpenDevices>) -> Self {
        Self {
            metadata_dir: config.shards.dir.clone(),
            configured: config.backup_dir.clone(),
            devices,
            in_use: parking_lot::Mutex::default(),
        }
    }

    /// The [`Self::candidates`] that exist or could be created.
    pub(super) async fn created(&self) -> Option<Result<Vec<PathBuf>, String>> {
        let candidates = match self.candidates().await? {
            Ok(candidates) => candidates,
            Err(why) => return Some(Err(why)),
        };
        let create = |path: &Path| private::make_folder(path).map(|()| path.to_owned());
        let made = join_all(candidates.iter().map(|one| self.on_disk(&one.path, create))).await;
        Some(match made.iter().any(Result::is_ok) {
            true => Ok(made.into_iter().flatten().collect()),
            false => made.into_iter().collect(),
        })
    }

    /// The folders that can take a backup, or why there is none. `None`: all disks share the metadata's file system.
    pub(super) async fn candidates(&self) -> Option<Result<Vec<Candidate>, String>> {
        if let Some(path) = &self.configured {
            let found = self.look(path.clone(), path.clone()).await;
            return Some(
                found
                    .map(|one| vec![one])
                    .map_err(|why| format!("`metadata_backup_dir`: {why}")),
            );
        }
        let devices = self.devices.report();
        let working = devices
            .iter()
            .filter(|(_, _, usage)| usage.as_ref().is_ok_and(|usage| usage.state == DeviceState::Ok));
        let looks = working.map(|(_, path, _)| self.look(path.into(), Path::new(path).join(BACKUPS_FOLDER)));
        let found = join_all(looks).await.into_iter().flatten();
        let (shared, apart): (Vec<_>, Vec<_>) = found.partition(|one| one.on_metadata_disk);
        match (apart.is_empty(), shared.len() == devices.len()) {
            (true, true) => None,
            (true, false) => Some(Err(
                "the node has no working disk other than its metadata disk".to_owned()
            )),
            (false, _) => Some(Ok(apart)),
        }
    }

    async fn look(&self, disk: PathBuf, path: PathBuf) -> Result<Candidate, String> {
        let metadata_dir = self.metadata_dir.clone();
        let job = move |path: &Path| folder::look(&disk, path.to_owned(), &metadata_dir);
        self.on_disk(&path, job).await
    }

    pub(super) fn claim(&self, folder: &Path) -> Result<Arc<()>, String> {
        let mut in_use = self.in_use.lock();
        let token = in_use.entry(folder.to_owned()).or_default();
        match Arc::strong_count(token) {
            1 => Ok(Arc::clone(token)),
            _ => Err(format!("{} does not respond", folder.display())),
        }
    }

    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        folder: &Path,
        job: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let (in_use, path) = (self.claim(folder)?, folder.to_owned());
        let done = threads::blocking(move || {
            let _in_use = in_use;
            job(&path)
        });
        match tokio::time::timeout(DISK_WITHIN, done).await {
            Ok(Ok(done)) => done.map_err(|error| format!("{}: {error}", folder.display())),
            Ok(Err(_)) | Err(_) => Err(format!("{} does not respond", folder.display())),
        }
    }
}
