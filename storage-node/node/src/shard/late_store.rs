//! Handles a metadata store whose disk was mounted after the node started, or whose folder was hidden by a later mount.

use std::path::Path;
use std::sync::Arc;

use clock::threads;

use super::opening::OpenError;
use super::options::{Damage, ShardOptions};
use super::shards::{Life, Shards};
use super::store_identity::emptied;
use super::synced_note;
use crate::backends::{self, FolderMark, Folders, has_own_file_system};

/// Whether a metadata store lies in `dir`.
pub(crate) async fn holds_store(folders: &Arc<dyn Folders>, dir: &Path) -> bool {
    let (folders, dir) = (Arc::clone(folders), dir.to_owned());
    let looked = threads::blocking(move || folders.holds(&dir, &|name| name == synced_note::NAME)).await;
    matches!(looked, Ok(Ok(true)))
}

/// Why the store cannot lie in its folder, where it can be seen that a disk is missing. Blocks.
pub(super) fn missing(options: &ShardOptions) -> Option<String> {
    if let Some(disk) = &options.own_disk {
        let folders = backends::folders(options.backends.as_ref(), disk.own_file_system);
        if !folders.is_mounted(&options.dir) {
            return Some(disk.unmounted.clone());
        }
    }
    let expected = options.expected.as_deref().filter(|_| is_bare(options));
    expected.map(emptied)
}

/// Which folder the store's is; `None` where that cannot be seen. Blocks.
pub(super) fn folder(options: &ShardOptions) -> Option<FolderMark> {
    let folders = backends::folders(options.backends.as_ref(), has_own_file_system);
    folders.mark(&options.dir).ok()
}

/// Whether nothing at all lies in the store's folder, or no such folder does. Blocks.
fn is_bare(options: &ShardOptions) -> bool {
    let folders = backends::folders(options.backends.as_ref(), has_own_file_system);
    match folders.holds(&options.dir, &|_| true) {
        Ok(any) => !any,
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

impl Shards {
    /// Whether the open store's folder is another one by now: new files of the store would lie beside those that it has.
    pub(super) async fn has_lost_its_folder(&self) -> bool {
        let running = self.running().ok();
        let Some(opened_in) = running.and_then(|running| running.node.folder) else {
            return false;
        };
        let options = self.inner.options.clone();
        let now = threads::blocking(move || folder(&options)).await;
        now.is_ok_and(|now| now.is_some_and(|now| now != opened_in))
    }

    /// Whether the store is being opened, replaced or recovered just now.
    pub(crate) fn is_renewing(&self) -> bool {
        self.inner.renewing.try_lock().is_err()
    }

    /// Opens the store of a node that is quarantined, as a start does. Nothing happens when it runs.
    ///
    /// # Errors
    /// [`OpenError`]; the node stays quarantined.
    pub(crate) async fn open_late(&self) -> Result<(), OpenError> {
        let _turn = self.inner.renewing.lock().await;
        if matches!(self.life(), Life::Quarantined(_)) {
            let life = self.live(self.options(Damage::Quarantine)).await?;
            self.serve(life).await;
        }
        Ok(())
    }
}
