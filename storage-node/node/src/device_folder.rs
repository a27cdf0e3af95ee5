//! Decides whether a device may be opened in its folder. A folder that was in use is never reinitialized (DUR-1).
//!
//! ```text
//! the folder                              the node's record lists the device   result
//! holds segments                          not checked                          the device is opened
//! is empty or absent                      not known yet                        the device waits for the record
//! is empty or absent                      no                                   a new device is created there
//! is empty, on its own file system        yes                                  the same: the disk was replaced
//! is empty or absent otherwise            yes                                  out of service: disk not mounted
//! is no longer on its own file system     not checked                          out of service: disk not mounted
//! is not suitable for a new device        not checked                          out of service: disk not mounted
//! ```
//! The configuration sets which kind of folder a new device needs ([`FolderRule`]), because the system disk could otherwise fill
//! up unnoticed. With `halo admin device replace`, an operator can have a device opened or created in any folder.
//!
//! Knows: the observed state of a folder. Must not know: where the record is fetched from.

use std::io;
use std::path::Path;

use devices::OnEmpty;

use super::config::FolderRule;
use crate::backends::{FolderMark, Folders};

/// The ending of a segment's name.
const SEGMENT: &str = ".seg";

/// What was seen of a device's folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Folder {
    Absent,
    /// It holds no segment.
    Empty(FolderMark),
    Used(FolderMark),
}

impl Folder {
    /// Looks at the folder of a device that is not open. Blocks.
    ///
    /// # Errors
    /// With a sentence, when it cannot be looked at.
    pub(super) fn look(folders: &dyn Folders, path: &Path) -> Result<Self, String> {
        // Read first: a disk that is mounted on demand is mounted by that.
        let used = match holds_segments(folders, path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::Absent),
            used => used.map_err(|error| sentence(path, &error))?,
        };
        let mark = folders.mark(path).map_err(|error| sentence(path, &error))?;
        Ok(if used { Self::Used(mark) } else { Self::Empty(mark) })
    }

    /// Looks at the folder of a device that is open, without reading through it. Blocks.
    ///
    /// # Errors
    /// With a sentence, when it cannot be looked at.
    pub(super) fn glance(folders: &dyn Folders, path: &Path) -> Result<Self, String> {
        match folders.mark(path) {
            Ok(mark) => Ok(Self::Used(mark)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::Absent),
            Err(error) => Err(sentence(path, &error)),
        }
    }

    pub(super) fn mark(self) -> Option<FolderMark> {
        match self {
            Self::Absent => None,
            Self::Empty(mark) | Self::Used(mark) => Some(mark),
        }
    }

    /// Whether a new device may begin here.
    fn is(self, rule: FolderRule) -> bool {
        match rule {
            FolderRule::Any => true,
            FolderRule::Folder => self != Self::Absent,
            FolderRule::Disk => self.mark().is_some_and(|mark| mark.mounted),
        }
    }
}

/// Whether a device has written here. Blocks.
///
/// # Errors
/// When the folder is not there or cannot be read.
pub(super) fn holds_segments(folders: &dyn Folders, path: &Path) -> io::Result<bool> {
    folders.holds(path, &|name| name.ends_with(SEGMENT))
}

fn sentence(path: &Path, error: &io::Error) -> String {
    format!("the device folder {}: {error}", path.display())
}

/// What may be done with a device that is not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    Open(OnEmpty),
    /// The node's record has to be asked first.
    Ask,
    NotMounted,
}

/// Decides by the table above. Plain function.
pub(super) fn entry(folder: Folder, had_own_file_system: bool, rule: FolderRule, named: Option<bool>) -> Entry {
    let mounted = folder.mark().is_some_and(|mark| mark.mounted);
    match (folder, named) {
        _ if had_own_file_system && !mounted => Entry::NotMounted,
        (Folder::Used(_), _) => Entry::Open(OnEmpty::Refuse),
        _ if !folder.is(rule) => Entry::NotMounted,
        (_, None) => Entry::Ask,
        (_, Some(false)) => Entry::Open(OnEmpty::Format),
        (Folder::Empty(_), Some(true)) if mounted => Entry::Open(OnEmpty::Format),
        (_, Some(true)) => Entry::NotMounted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backends::{SystemFolders, has_own_file_system};

    const PLAIN: FolderMark = FolderMark {
        file_system: 1,
        inode: 2,
        mounted: false,
    };
    const DISK: FolderMark = FolderMark { mounted: true, ..PLAIN };

    #[test]
    fn dur_1_a_folder_that_was_used_is_never_begun_anew() {
        let (open, make) = (Entry::Open(OnEmpty::Refuse), Entry::Open(OnEmpty::Format));
        let (ask, out) = (Entry::Ask, Entry::NotMounted);
        let cases = [
            // The folder, and what becomes of it when the record is not known, does not name the device, names it.
            (Folder::Used(PLAIN), [open, open, open]),
            (Folder::Used(DISK), [open, open, open]),
            (Folder::Empty(PLAIN), [ask, make, out]),
            (Folder::Empty(DISK), [ask, make, make]),
            (Folder::Absent, [ask, make, out]),
        ];
        for (folder, wanted) in cases {
            let decided = [None, Some(false), Some(true)].map(|named| entry(folder, false, FolderRule::Any, named));
            assert_eq!(decided, wanted, "{folder:?}");
        }
    }

    #[test]
    fn what_lies_under_a_disk_that_is_not_mounted_is_not_the_device() {
        for folder in [Folder::Used(PLAIN), Folder::Empty(PLAIN), Folder::Absent] {
            for named in [None, Some(false), Some(true)] {
                let decided = entry(folder, true, FolderRule::Any, named);
                assert_eq!(decided, Entry::NotMounted, "{folder:?} {named:?}");
            }
        }
        let mounted = entry(Folder::Used(DISK), true, FolderRule::Any, None);
        assert_eq!(mounted, Entry::Open(OnEmpty::Refuse));
    }

    #[test]
    fn a_new_device_begins_only_where_it_may() {
        let (open, make) = (Entry::Open(OnEmpty::Refuse), Entry::Open(OnEmpty::Format));
        let out = Entry::NotMounted;
        let cases = [
            // The folder, and what becomes of a new device there on each ground.
            (Folder::Absent, [make, out, out]),
            (Folder::Empty(PLAIN), [make, make, out]),
            (Folder::Empty(DISK), [make, make, make]),
            (Folder::Used(PLAIN), [open, open, open]),
        ];
        for (folder, wanted) in cases {
            let rules = [FolderRule::Any, FolderRule::Folder, FolderRule::Disk];
            let decided = rules.map(|rule| entry(folder, false, rule, Some(false)));
            assert_eq!(decided, wanted, "{folder:?}");
        }
    }

    #[test]
    fn a_folder_is_used_when_it_holds_a_segment() {
        let system = SystemFolders(has_own_file_system);
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("d");
        assert_eq!(Folder::look(&system, &folder), Ok(Folder::Absent));
        std::fs::create_dir(&folder).unwrap();
        // What an interrupted start leaves, and what mkfs makes.
        std::fs::create_dir(folder.join("index")).unwrap();
        std::fs::create_dir(folder.join("lost+found")).unwrap();
        let empty = Folder::look(&system, &folder).unwrap();
        assert!(matches!(empty, Folder::Empty(mark) if !mark.mounted), "{empty:?}");
        std::fs::write(folder.join("0000000000000001.seg"), "").unwrap();
        let used = Folder::look(&SystemFolders(|_| Ok(true)), &folder).unwrap();
        assert!(matches!(used, Folder::Used(mark) if mark.mounted), "{used:?}");
        std::fs::write(dir.path().join("file"), "").unwrap();
        assert!(Folder::look(&system, &dir.path().join("file")).is_err());
    }
}
