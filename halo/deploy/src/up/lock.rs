//! A lock that lets only one `up` or `down` work on a folder at a time.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use halo_cli::terminal;

use super::folder::Folder;

/// How long another `up` or `down` is waited for; longer than either may take.
const WAIT_MAX: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_millis(50);

/// Held while processes are started or stopped; released when dropped, or by the kernel when the holder dies.
pub struct FolderLock {
    _file: File,
}

/// Why the lock was not had.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// The file system refuses.
    #[error("cannot lock {}", path.display())]
    Disk {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// Somebody else works on the folder.
    #[error("another halo up or halo down has been using {} for more than {} s", path.display(), WAIT_MAX.as_secs())]
    Busy { path: PathBuf },
    /// A container or service runs the cluster.
    #[error("another container or service already runs the cluster in {}; stop it first", path.display())]
    Supervised { path: PathBuf },
}

impl FolderLock {
    /// Waits for the lock.
    ///
    /// # Errors
    /// [`LockError`].
    pub async fn take(folder: &Folder) -> Result<Self, LockError> {
        let begun = Instant::now();
        let mut said = false;
        while begun.elapsed() <= WAIT_MAX {
            if let Some(lock) = Self::try_take(&folder.lock_file())? {
                return Ok(lock);
            }
            if !std::mem::replace(&mut said, true) {
                terminal::note("waiting for another halo up or halo down on the same folder");
            }
            tokio::time::sleep(POLL).await;
        }
        Err(LockError::Busy {
            path: folder.path().to_owned(),
        })
    }

    /// The lock that `halo up --supervised` holds while it runs, because processes in another container cannot be seen.
    pub(super) fn of_supervisor(folder: &Folder) -> Result<Self, LockError> {
        let lock = Self::try_take(&folder.lock_file().with_file_name("supervised"))?;
        lock.ok_or_else(|| LockError::Supervised {
            path: folder.path().to_owned(),
        })
    }

    /// Locks the file, unless another process has.
    pub(super) fn try_take(path: &Path) -> Result<Option<Self>, LockError> {
        let failed = |source| LockError::Disk {
            path: path.to_owned(),
            source,
        };
        path.parent().map(std::fs::create_dir_all).transpose().map_err(failed)?;
        let file = File::options().create(true).truncate(false).write(true).open(path);
        let file = file.map_err(failed)?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Self { _file: file })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(source)) => Err(failed(source)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_second_taker_waits_for_the_first() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(dir.path()).expect("absolute");
        let first = FolderLock::take(&folder).await.expect("free");
        let second = tokio::spawn({
            let folder = folder.clone();
            async move { FolderLock::take(&folder).await.map(drop) }
        });
        tokio::time::sleep(POLL * 3).await;
        assert!(!second.is_finished());
        drop(first);
        second.await.expect("no panic").expect("the lock was released");
    }
}
