//! The real folders into which the nodes write their scheduled backups, and when each backup was made.
//!
//! The process works in a temporary folder and uses relative paths. Paths appear in messages, so they must be the same in
//! every run.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// A complete backup.
#[derive(Clone, Debug)]
pub(crate) struct Backup {
    pub(crate) file: PathBuf,
    /// It began and ended within these moments of the history.
    pub(crate) made: Range<u64>,
}

pub(crate) struct BackupFolders {
    _root: TempDir,
    folders: Vec<PathBuf>,
    /// The moment of the last look.
    looked: u64,
    /// For each backup, by its complete name: the last look at which it had no file.
    begun: BTreeMap<PathBuf, u64>,
    /// In the order in which they ended.
    complete: Vec<Backup>,
}

fn away(folder: &Path) -> PathBuf {
    folder.with_extension("away")
}

impl BackupFolders {
    /// `nodes` are the folders of each node's metadata and backups.
    pub(crate) fn create(nodes: impl Iterator<Item = (PathBuf, PathBuf)>) -> io::Result<Self> {
        let root = tempfile::Builder::new().prefix("halo-simulation-").tempdir()?;
        std::env::set_current_dir(root.path())?;
        let mut folders = Vec::new();
        for (metadata, backups) in nodes {
            // The scheduler compares the file systems of both.
            std::fs::create_dir_all(metadata)?;
            std::fs::create_dir_all(&backups)?;
            folders.push(backups);
        }
        Ok(Self {
            _root: root,
            folders,
            looked: 0,
            begun: BTreeMap::new(),
            complete: Vec::new(),
        })
    }

    /// Notes the backups that have begun or ended since the last look.
    pub(crate) fn look(&mut self, moment: u64) {
        // A folder that is missing has no new backups.
        let entries = self.folders.iter().flat_map(std::fs::read_dir).flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.sort_by(|one, other| one.file_name().cmp(&other.file_name()));
        for file in files {
            let complete = file.with_extension("halo");
            let begun = *self.begun.entry(complete.clone()).or_insert(self.looked);
            if file == complete && self.complete.iter().all(|known| known.file != file) {
                let made = begun..moment;
                self.complete.push(Backup { file, made });
            }
        }
        self.looked = moment;
    }

    /// The backup that ended last, among those that were not deleted.
    pub(crate) fn newest(&self) -> Option<Backup> {
        self.complete.iter().rfind(|backup| backup.file.exists()).cloned()
    }

    /// All backups fail until [`Self::bring_back`].
    pub(crate) fn take_away(&self) -> io::Result<()> {
        let mut folders = self.folders.iter();
        folders.try_for_each(|folder| std::fs::rename(folder, away(folder)))
    }

    pub(crate) fn bring_back(&self) -> io::Result<()> {
        for folder in self.folders.iter().filter(|folder| away(folder).exists()) {
            if folder.exists() {
                // A backup that was just starting has created the folder again.
                for entry in std::fs::read_dir(away(folder))? {
                    let entry = entry?;
                    std::fs::rename(entry.path(), folder.join(entry.file_name()))?;
                }
            } else {
                std::fs::rename(away(folder), folder)?;
            }
        }
        Ok(())
    }
}
