//! A node's storage backends: where its metadata and devices are stored, and how it inspects its configured folders.
//!
//! A real node uses folders ([`ShardOptions::dir`](crate::shard::ShardOptions) and the paths of its devices), and inspects them
//! through [`SystemFolders`]. A simulation supplies its own [`Backends`]: in-memory stores and disks that can be mounted or
//! unmounted. They separate synced from unsynced writes, so that the simulation can inject a power cut.

use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use devices::{Disk, Index};
use ids::DeviceId;
use rustix::fs::{Mode, OFlags};

use crate::shard::{DiskSpace, OpenFailed, RowStore};

/// Bytes written by the probe of a folder.
const PROBE_BYTES: usize = 4096;

/// What a node sees of the folders and files that its configuration names, whatever is mounted there. Every call blocks.
pub trait Folders: fmt::Debug + Send + Sync + 'static {
    /// Whether the folder holds a name that is `wanted`.
    ///
    /// # Errors
    /// When the folder is not there or cannot be read.
    fn holds(&self, folder: &Path, wanted: &dyn Fn(&str) -> bool) -> io::Result<bool>;

    /// Which folder that is now.
    ///
    /// # Errors
    /// When it is not there or cannot be looked at.
    fn mark(&self, folder: &Path) -> io::Result<FolderMark>;

    /// Whether it can be seen that the folder has a file system of its own.
    fn is_mounted(&self, folder: &Path) -> bool {
        self.mark(folder).is_ok_and(|mark| mark.mounted)
    }

    /// Tries a write and a sync in the folder, which leave nothing behind.
    ///
    /// # Errors
    /// When they fail. Where that cannot be tried it is no failure: whoever opens the folder will see.
    fn probe(&self, folder: &Path) -> io::Result<()>;

    /// The bytes of a small file.
    ///
    /// # Errors
    /// When it is not there or cannot be read.
    fn read(&self, file: &Path) -> io::Result<Vec<u8>>;

    /// Puts a small file in place whole, and synced.
    ///
    /// # Errors
    /// When it cannot be written; the former file is there then.
    fn replace(&self, file: &Path, bytes: &[u8]) -> io::Result<()>;
}

/// Tells one folder from another under the same name, which is another disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FolderMark {
    /// The file system it is in.
    pub file_system: u64,
    /// Its number there.
    pub inode: u64,
    /// It has a file system of its own.
    pub mounted: bool,
}

/// The stores and disks of one node.
pub trait Backends: Folders {
    /// The folder in which the node notes how far its metadata is synced (DUR-5).
    fn note(&self) -> Arc<dyn Disk>;

    /// Opens the metadata store.
    ///
    /// # Errors
    /// When it is damaged, or not to be had.
    fn metadata(&self) -> Result<Arc<dyn RowStore>, OpenFailed>;

    /// Moves the metadata store and its note out of the way, so that the next one to be opened is empty.
    ///
    /// # Errors
    /// When the disk does not let it.
    fn set_metadata_aside(&self) -> io::Result<()>;

    /// What the file system under the metadata says of its space. The default does not tell, which counts as plenty.
    fn metadata_space(&self) -> DiskSpace {
        DiskSpace::UNKNOWN
    }

    /// The disk and the index of a device.
    fn device(&self, device: DeviceId) -> (Arc<dyn Disk>, Arc<dyn Index>);
}

/// How a node learns whether a folder has a file system of its own. [`has_own_file_system`] asks the system; a test,
/// which cannot mount, brings another one. Blocks.
pub type OwnFileSystem = fn(&Path) -> io::Result<bool>;

/// Whether a file system is mounted on this very folder. Blocks.
///
/// # Errors
/// When the folder is not there or cannot be looked at.
pub fn has_own_file_system(folder: &Path) -> io::Result<bool> {
    // A link may lead to another disk than the one it lies on.
    let folder = folder.canonicalize()?;
    let Some(parent) = folder.parent() else {
        return Ok(false);
    };
    Ok(std::fs::metadata(&folder)?.dev() != std::fs::metadata(parent)?.dev())
}

/// The folders of this machine.
#[derive(Clone, Copy, Debug)]
pub struct SystemFolders(pub OwnFileSystem);

/// What a node looks at its folders by: its backends, or else the system.
pub(crate) fn folders(backends: Option<&Arc<dyn Backends>>, own_file_system: OwnFileSystem) -> Arc<dyn Folders> {
    match backends {
        Some(backends) => Arc::<dyn Backends>::clone(backends),
        None => Arc::new(SystemFolders(own_file_system)),
    }
}

impl Folders for SystemFolders {
    fn holds(&self, folder: &Path, wanted: &dyn Fn(&str) -> bool) -> io::Result<bool> {
        for entry in std::fs::read_dir(folder)? {
            if wanted(&entry?.file_name().to_string_lossy()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn mark(&self, path: &Path) -> io::Result<FolderMark> {
        let folder = std::fs::metadata(path)?;
        if !folder.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        Ok(FolderMark {
            file_system: folder.dev(),
            inode: folder.ino(),
            mounted: (self.0)(path)?,
        })
    }

    /// By a file without a name, so that a crash leaves nothing behind either.
    fn probe(&self, folder: &Path) -> io::Result<()> {
        let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
        let file = match rustix::fs::open(folder, flags, Mode::RUSR | Mode::WUSR) {
            // A file system without such files, or a folder that has yet to be made.
            Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::ISDIR | rustix::io::Errno::NOENT) => return Ok(()),
            opened => opened?,
        };
        rustix::io::write(&file, &[0; PROBE_BYTES])?;
        Ok(rustix::fs::fdatasync(&file)?)
    }

    fn read(&self, file: &Path) -> io::Result<Vec<u8>> {
        std::fs::read(file)
    }

    fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let folder = path.parent().unwrap_or_else(|| Path::new("/"));
        let mut fresh = path.as_os_str().to_owned();
        fresh.push(".new");
        let mut file = File::create(&fresh)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        std::fs::rename(&fresh, path)?;
        File::open(folder)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYSTEM: SystemFolders = SystemFolders(has_own_file_system);

    #[test]
    fn a_link_to_a_folder_of_another_disk_is_no_mount() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/proc/self", dir.path().join("link")).unwrap();
        assert!(!has_own_file_system(&dir.path().join("link")).unwrap());
        assert!(has_own_file_system(Path::new("/proc")).unwrap());
        assert!(has_own_file_system(&dir.path().join("absent")).is_err());
    }

    #[test]
    fn a_probe_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        SYSTEM.probe(dir.path()).unwrap();
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        assert!(SYSTEM.mark(&dir.path().join("absent")).is_err());
    }

    #[test]
    fn a_small_file_is_replaced_whole() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.member");
        for bytes in [b"the first".as_slice(), b"another"] {
            SYSTEM.replace(&file, bytes).unwrap();
            assert_eq!(SYSTEM.read(&file).unwrap(), bytes);
        }
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
