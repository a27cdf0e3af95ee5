//! Where the files are kept: folders here, and another S3 store in `halo-config`.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use clock::threads;
use parking_lot::RwLock;
use rustix::fs::{self, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;
use tokio::sync::Semaphore;

use super::file::FILE_BYTES_MAX;
use crate::shard::backup_output::keep_reserve;

/// A longer listing is refused.
pub const FILES_MAX: usize = 4_000_000;
/// Folders between the root and a file.
const DEPTH_MAX: usize = 3;
/// Threads that one disk can block.
const JOBS_MAX: usize = 4;
/// Shorter than the time for which a replica keeps an unused view open.
const DISK_WITHIN: Duration = Duration::from_secs(45);
const UNFINISHED: &str = "part";
const UNFINISHED_MAX: usize = 64;
/// No write takes this long.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// A store of whole files. Paths are relative, with `/` between their parts. Every call but a long listing ends within 45 s.
#[async_trait]
pub trait Destination: fmt::Debug + Send + Sync {
    /// The paths and sizes of all files in and below a folder.
    async fn list(&self, folder: &str) -> io::Result<Vec<(String, u64)>>;
    /// A file's bytes.
    async fn get(&self, path: &str) -> io::Result<Vec<u8>>;
    /// Stores a file atomically and durably.
    async fn put(&self, path: &str, bytes: Vec<u8>) -> io::Result<()>;
    /// Deletes a file, if it exists.
    async fn delete(&self, path: &str) -> io::Result<()>;
}

/// Folders, on one disk or several, that together are one destination.
#[derive(Debug, Default)]
pub struct FolderDestination(RwLock<BTreeMap<PathBuf, Arc<Semaphore>>>);

impl FolderDestination {
    /// These are not created, because a missing one may be on a disk that is not mounted.
    pub fn new(roots: impl IntoIterator<Item = PathBuf>) -> Self {
        let folders = Self::default();
        folders.set(roots);
        folders
    }

    pub(crate) fn set(&self, roots: impl IntoIterator<Item = PathBuf>) {
        let mut known = self.0.write();
        let mut before = std::mem::take(&mut *known);
        for root in roots {
            let jobs = before.remove(&root);
            known.insert(root, jobs.unwrap_or_else(|| Arc::new(Semaphore::new(JOBS_MAX))));
        }
    }

    pub(crate) fn roots(&self) -> Vec<PathBuf> {
        self.0.read().keys().cloned().collect()
    }

    /// In an order of its own for each folder, so that a shard's files stay on one disk and the shards use all disks.
    fn roots_for(&self, path: &str) -> Vec<PathBuf> {
        let folder = path.rsplit_once('/').map_or(path, |(folder, _)| folder);
        let mut roots = self.roots();
        roots.sort_by_cached_key(|root| *blake3::hash(root.join(folder).as_os_str().as_encoded_bytes()).as_bytes());
        roots
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        root: &Path,
        job: impl FnOnce(OwnedFd) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (jobs, owned) = (self.0.read().get(root).cloned(), root.to_owned());
        let done = async {
            let turn = jobs.ok_or(io::ErrorKind::NotConnected)?.acquire_owned().await;
            let done = threads::blocking(move || {
                let _turn = turn;
                // Not `NotFound`, which would mean that the files are gone.
                let missing = |error| io::Error::other(format!("{error}: create or mount the folder"));
                job(File::open(owned).map_err(missing)?.into())
            });
            done.await.map_err(|e| io::Error::other(e.to_string()))?
        };
        let done = tokio::time::timeout(DISK_WITHIN, done).await;
        let done = done.unwrap_or_else(|_| Err(io::Error::other("the disk does not respond")));
        done.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", root.display())))
    }
}

#[async_trait]
impl Destination for FolderDestination {
    async fn list(&self, folder: &str) -> io::Result<Vec<(String, u64)>> {
        let mut all = BTreeMap::new();
        for root in self.roots() {
            let folder = folder.to_owned();
            let listed = self.on_disk(&root, move |root| {
                let mut files = Vec::new();
                list(descend(root, &folder, false), &folder, DEPTH_MAX, &mut files).map(|()| files)
            });
            all.extend(listed.await?);
        }
        Ok(all.into_iter().collect())
    }

    async fn get(&self, path: &str) -> io::Result<Vec<u8>> {
        for root in self.roots_for(path) {
            let path = path.to_owned();
            match self.on_disk(&root, move |root| get(root, &path)).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                read => return read,
            }
        }
        Err(io::Error::new(
            io::ErrorKind::NotFound,
            format!("{path} has disappeared"),
        ))
    }

    async fn put(&self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
        let (bytes, mut outcome) = (
            Arc::new(bytes),
            Err(io::Error::other("the node has no folder for backups")),
        );
        for root in self.roots_for(path) {
            let (path, bytes) = (path.to_owned(), Arc::clone(&bytes));
            outcome = self.on_disk(&root, move |root| put(root, &path, &bytes)).await;
            if !matches!(&outcome, Err(error) if error.kind() == io::ErrorKind::StorageFull) {
                break;
            }
        }
        outcome
    }

    async fn delete(&self, path: &str) -> io::Result<()> {
        for root in self.roots_for(path) {
            let path = path.to_owned();
            match self.on_disk(&root, move |root| delete(root, &path)).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                deleted => deleted?,
            }
        }
        Ok(())
    }
}

/// Opens a folder below `at`. It follows no link, because others may write to a destination.
fn descend(mut at: OwnedFd, folder: &str, creates: bool) -> io::Result<OwnedFd> {
    for name in folder.split('/') {
        at = match open_folder(&at, name) {
            Err(Errno::NOENT) if creates => {
                fs::mkdirat(&at, name, Mode::RWXU).or_else(|e| if e == Errno::EXIST { Ok(()) } else { Err(e) })?;
                fs::fsync(&at)?;
                open_folder(&at, name)?
            }
            opened => opened?,
        };
    }
    Ok(at)
}

fn open_folder(at: &OwnedFd, name: &str) -> Result<OwnedFd, Errno> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    fs::openat(at, name, flags, Mode::empty())
}

/// The folder of a file, and its name.
fn locate(root: OwnedFd, path: &str, creates: bool) -> io::Result<(OwnedFd, &str)> {
    let (folder, name) = path.rsplit_once('/').ok_or(io::ErrorKind::InvalidInput)?;
    Ok((descend(root, folder, creates)?, name))
}

fn list(opened: io::Result<OwnedFd>, folder: &str, depth: usize, files: &mut Vec<(String, u64)>) -> io::Result<()> {
    let at = match opened {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    for entry in fs::Dir::read_from(&at)? {
        let entry = entry?;
        let name = entry.file_name().to_str().ok().filter(|name| !name.starts_with('.'));
        // Another node may have deleted it just now.
        let found = name.and_then(|name| fs::statat(&at, name, AtFlags::SYMLINK_NOFOLLOW).ok());
        let Some((name, found)) = name.zip(found) else { continue };
        let path = format!("{folder}/{name}");
        match FileType::from_raw_mode(found.st_mode) {
            _ if files.len() >= FILES_MAX => return Err(io::Error::other(format!("it has over {FILES_MAX} files"))),
            FileType::Directory if depth > 0 => {
                list(open_folder(&at, name).map_err(Into::into), &path, depth - 1, files)?
            }
            FileType::RegularFile => files.push((path, found.st_size.unsigned_abs())),
            _ => {}
        }
    }
    Ok(())
}

fn get(root: OwnedFd, path: &str) -> io::Result<Vec<u8>> {
    let (folder, name) = locate(root, path, false)?;
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let (file, mut bytes) = (File::from(fs::openat(folder, name, flags, Mode::empty())?), Vec::new());
    if !file.metadata()?.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it is not a regular file"));
    }
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map(|_| bytes)
}

fn delete(root: OwnedFd, path: &str) -> io::Result<()> {
    let (folder, name) = locate(root, path, false)?;
    Ok(fs::unlinkat(folder, name, AtFlags::empty())?)
}

fn put(root: OwnedFd, path: &str, bytes: &[u8]) -> io::Result<()> {
    let (folder, name) = locate(root, path, true)?;
    let (part, mut to) = create_part(&folder)?;
    let written = keep_reserve(&to)
        .and_then(|()| to.write_all(bytes))
        .and_then(|()| to.sync_data())
        .and_then(|()| Ok(fs::renameat(&folder, &part, &folder, name)?));
    written.inspect_err(|_| _ = fs::unlinkat(&folder, &part, AtFlags::empty()))?;
    Ok(fs::fsync(folder)?)
}

/// Takes the first free one of a few names, so that killed processes leave a bounded number of files.
fn create_part(folder: &OwnedFd) -> io::Result<(String, File)> {
    for part in (0..UNFINISHED_MAX).map(|number| format!("{number}.{UNFINISHED}")) {
        let found = fs::statat(folder, &part, AtFlags::SYMLINK_NOFOLLOW).ok();
        let written = found
            .and_then(|found| SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(found.st_mtime.unsigned_abs())));
        if written.and_then(|time| time.elapsed().ok()) > Some(ABANDONED_AFTER) {
            _ = fs::unlinkat(folder, &part, AtFlags::empty());
        }
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        match fs::openat(folder, &part, flags, Mode::RUSR | Mode::WUSR) {
            Err(Errno::EXIST) => {}
            created => return Ok((part, created?.into())),
        }
    }
    Err(io::Error::other(format!(
        "too many unfinished files: delete all *.{UNFINISHED}"
    )))
}
