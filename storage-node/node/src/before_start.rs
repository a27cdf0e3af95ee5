//! Predicts how a start would treat this node's disks, without opening them.
//!
//! Knows: folders, and the node's own state file. Must not know: the cluster, which alone records which devices were in use.

use std::io;
use std::path::Path;
use std::thread;

use ids::{ClusterId, DeviceId, NodeId};

use super::config::DeviceConfig;
use super::device_folder::{Entry, Folder, entry};
use super::node_note::Noted;
use crate::backends::{Folders, OwnFileSystem, SystemFolders};

/// What this machine shows of a node's disks.
#[derive(Debug, PartialEq, Eq)]
pub struct DiskOutlook {
    /// The node was in use before. Then it starts without the disks that are missing, and others stand in for them.
    pub is_member: bool,
    /// Devices that would stay out if they were new, each with a sentence that names its folder.
    pub out: Vec<(DeviceId, String)>,
}

/// Looks at the disks of a node that does not run, all at once. Blocks as long as the slowest of them.
#[must_use]
pub fn disk_outlook(
    note: &Path,
    (cluster, node): (ClusterId, NodeId),
    devices: &[DeviceConfig],
    own_file_system: OwnFileSystem,
) -> DiskOutlook {
    let folders = SystemFolders(own_file_system);
    let noted = Noted::of(folders.read(note), cluster, node);
    let mounted = noted.mounted();
    let look = |device: &DeviceConfig| why_out(&folders, device, mounted.contains(&device.id));
    let out = thread::scope(|scope| {
        let looks = devices.iter().map(|device| (device.id, scope.spawn(|| look(device))));
        let looks: Vec<_> = looks.collect();
        let told =
            |(id, look): (DeviceId, thread::ScopedJoinHandle<'_, Option<String>>)| Some((id, look.join().ok()??));
        looks.into_iter().filter_map(told).collect()
    });
    DiskOutlook {
        is_member: noted != Noted::Nothing,
        out,
    }
}

fn why_out(folders: &SystemFolders, device: &DeviceConfig, had_own_file_system: bool) -> Option<String> {
    let path = &device.path;
    let folder = match Folder::look(folders, path) {
        Ok(folder) => folder,
        Err(why) => return Some(why),
    };
    match entry(folder, had_own_file_system, device.rule, Some(false)) {
        Entry::Open(_) => match folders.probe(path) {
            // Deletes and reads go on.
            Err(error) if !is_full(&error) => {
                Some(format!("the device folder {} is not writable: {error}", path.display()))
            }
            _ => None,
        },
        Entry::Ask | Entry::NotMounted if folder == Folder::Absent => {
            Some(format!("the device folder {} does not exist", path.display()))
        }
        Entry::Ask | Entry::NotMounted => Some(format!("no disk is mounted on the device folder {}", path.display())),
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

#[cfg(test)]
mod tests {
    use devices::DeviceOptions;

    use super::*;
    use crate::config::FolderRule;

    const NODE: (ClusterId, NodeId) = (ClusterId(7), NodeId(3));

    fn marked_as_mounted(folder: &Path) -> io::Result<bool> {
        Ok(folder.with_extension("mounted").exists())
    }

    #[test]
    fn disks_are_judged_as_a_start_does_and_nothing_is_made() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        for folder in ["plain", "disk", "used"] {
            std::fs::create_dir(at(folder)).unwrap();
        }
        std::fs::write(at("disk.mounted"), "").unwrap();
        std::fs::write(at("used/0000000000000001.seg"), "").unwrap();
        let names = ["absent", "plain", "disk", "used"];
        let look = |rule| {
            let device = |(id, name): (u32, &&str)| DeviceConfig {
                id: DeviceId(id),
                path: at(name),
                rule,
                options: DeviceOptions::default(),
            };
            let devices: Vec<_> = (0..).zip(&names).map(device).collect();
            disk_outlook(&at("node.member"), NODE, &devices, marked_as_mounted)
        };
        let out = |rule| -> Vec<u32> { look(rule).out.iter().map(|(id, _)| id.0).collect() };
        assert_eq!(out(FolderRule::Any), Vec::<u32>::new());
        assert_eq!(out(FolderRule::Folder), [0]);
        assert_eq!(out(FolderRule::Disk), [0, 1]);
        assert!(!at("absent").exists() && !look(FolderRule::Disk).is_member);
        let noted = r#"{"version":1,"cluster":"00000000000000000000000000000007","node":3,"mounted":[3]}"#;
        std::fs::write(at("node.member"), noted).unwrap();
        let look = look(FolderRule::Any);
        assert!(look.is_member);
        assert_eq!(look.out.len(), 1, "its disk had a file system of its own: {look:?}");
    }
}
