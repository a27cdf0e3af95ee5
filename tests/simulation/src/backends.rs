//! The storage of one simulated node, and what survives a crash.
//!
//! ```text
//! <node>/metadata   a separate disk: the store and its sync note
//! <node>/<device>   a separate disk each
//! <node>/backups    a real folder, in seeds with backups
//! <node>.member     next to the configuration, on the system disk
//! ```
//! Disks may be unmounted when the node starts. Anything that the node creates in their empty mount points would be hidden once
//! they are mounted. So the node must create nothing there, which [`NodeBackends::begun_below`] checks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use devices::{Disk, Index, MapIndex};
use ids::DeviceId;
use node::backends::{Backends, FolderMark, Folders};
use node::shard::{DiskSpace, FaultyStore, MemoryStore, OpenFailed, RowStore, StoreFaults};
use parking_lot::Mutex;

use crate::cached_index::CachedIndex;
use crate::disk::{DiskFaults, SimDisk};
use crate::restore::{RestoredStore, SYNCED_NOTE};
use crate::rng::SimRng;

/// The folder of the metadata.
const METADATA: &str = "metadata";
/// The file system that all folders without a disk are in.
const SYSTEM_DISK: u64 = 0;

/// How a node's process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Death {
    /// The process alone: what it wrote is in the system's cache.
    Kill,
    /// The whole machine: what was not synced is lost, kept or torn.
    PowerCut,
}

/// The disks of one node.
pub(crate) struct NodeBackends {
    rng: SimRng,
    home: PathBuf,
    note: SimDisk,
    rows: Mutex<Arc<MemoryStore>>,
    rows_mount: Mutex<Mount>,
    row_faults: Mutex<Arc<StoreFaults>>,
    row_syncs_fail: AtomicBool,
    devices: BTreeMap<DeviceId, DeviceBackend>,
    /// The file in which the node notes that it is in use.
    member: Mutex<Option<Vec<u8>>>,
    begun_below: Mutex<Vec<String>>,
}

struct DeviceBackend {
    disk: SimDisk,
    index: Mutex<Arc<MapIndex>>,
    mount: Mutex<Mount>,
}

/// What is mounted on a folder.
#[derive(Clone, Copy)]
struct Mount {
    missing: bool,
    /// Which disk it is; another one has another number.
    disk: u64,
}

impl Mount {
    const FIRST: Self = Self {
        missing: false,
        disk: 1,
    };
}

/// One of the folders.
enum Place<'a> {
    Metadata,
    Device(&'a DeviceBackend),
}

impl fmt::Debug for NodeBackends {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeBackends")
    }
}

impl NodeBackends {
    pub(crate) fn new(home: PathBuf, rng: SimRng, devices: &[DeviceId]) -> Self {
        let device = |id: &DeviceId| {
            let backends = DeviceBackend {
                disk: SimDisk::new(rng.clone()),
                index: Mutex::default(),
                mount: Mutex::new(Mount::FIRST),
            };
            (*id, backends)
        };
        Self {
            home,
            note: SimDisk::new(rng.clone()),
            rows: Mutex::new(Arc::new(MemoryStore::new())),
            rows_mount: Mutex::new(Mount::FIRST),
            row_faults: Mutex::default(),
            row_syncs_fail: AtomicBool::new(false),
            devices: devices.iter().map(device).collect(),
            member: Mutex::default(),
            begun_below: Mutex::default(),
            rng,
        }
    }

    pub(crate) fn device_ids(&self) -> Vec<DeviceId> {
        self.devices.keys().copied().collect()
    }

    pub(crate) fn metadata_folder(&self) -> PathBuf {
        self.home.join(METADATA)
    }

    pub(crate) fn backup_folder(&self) -> PathBuf {
        self.home.join("backups")
    }

    pub(crate) fn device_folder(&self, device: DeviceId) -> PathBuf {
        self.home.join(device.to_string())
    }

    pub(crate) fn member_file(&self) -> PathBuf {
        self.home.with_extension("member")
    }

    /// The process is gone; leaves the disks as the next one finds them.
    pub(crate) fn die(&self, death: Death) {
        let mut rows = self.rows.lock();
        let mut faults = self.row_faults.lock();
        let kept = match death {
            Death::Kill => rows.unsynced(),
            Death::PowerCut => self.rng.below(rows.unsynced() as u64 + 1) as usize,
        };
        *rows = Arc::new(rows.crash(kept));
        *faults = Arc::default();
        self.row_syncs_fail.store(false, Ordering::SeqCst);
        match death {
            Death::Kill => self.note.unlock(),
            Death::PowerCut => self.note.power_cut(),
        }
        for device in self.devices.values() {
            let mut index = device.index.lock();
            let kept = match death {
                Death::Kill => {
                    device.disk.unlock();
                    index.unsynced()
                }
                Death::PowerCut => {
                    device.disk.power_cut();
                    self.rng.below(index.unsynced() as u64 + 1) as usize
                }
            };
            *index = Arc::new(index.after_power_cut(kept));
        }
    }

    /// An empty disk is in the metadata's place (DUR-5). Only while no process runs.
    pub(crate) fn lose_metadata(&self) {
        let mut rows = self.rows.lock();
        let empty = MemoryStore::new();
        // What fills the file system are others' files too.
        empty.set_full(rows.is_full());
        *rows = Arc::new(empty);
        drop(rows);
        self.note.wipe();
        self.rows_mount.lock().disk += 1;
    }

    pub(crate) fn has_lost_metadata(&self) -> bool {
        self.rows_mount.lock().disk != Mount::FIRST.disk
    }

    /// Puts a restored store on the empty metadata disk. Only while no process runs.
    pub(crate) fn put_metadata(&self, restored: RestoredStore) -> io::Result<()> {
        *self.rows.lock() = Arc::new(restored.rows);
        let note = self.note.create(SYNCED_NOTE)?;
        note.write_at(0, &[&restored.note])?;
        note.sync()?;
        self.note.sync_dir()
    }

    /// An empty disk is in the device's place. Only while no process runs.
    pub(crate) fn lose_disk(&self, device: DeviceId) {
        if let Some(device) = self.devices.get(&device) {
            device.disk.wipe();
            *device.index.lock() = Arc::default();
            device.mount.lock().disk += 1;
        }
    }

    /// A new machine is in this one's place, with disks of its own. Only while no process runs.
    pub(crate) fn lose_everything(&self) {
        self.lose_metadata();
        self.devices.keys().for_each(|device| self.lose_disk(*device));
        *self.member.lock() = None;
        self.mount();
    }

    /// The node is reached from now on, so what it stored must be known at its next start.
    pub(crate) fn serves(&self) {
        if self.member.lock().is_none() && !self.is_new() {
            let what = "DUR-5: a node serves and has not noted that it has a metadata store";
            self.begun_below.lock().push(what.to_owned());
        }
    }

    /// Nothing was stored here yet, and nothing tells a start that anything should be.
    fn is_new(&self) -> bool {
        self.member.lock().is_none() && self.rows.lock().sequence() == 0
    }

    /// These disks are missing until [`Self::mount`]. Only while no process runs. A machine that is new has no metadata to
    /// miss: its first start makes a store wherever its folder is.
    pub(crate) fn unmount(&self, metadata: bool, devices: bool) {
        self.rows_mount.lock().missing |= metadata && !self.is_new();
        self.devices
            .values()
            .for_each(|device| device.mount.lock().missing |= devices);
    }

    /// All disks are there again.
    pub(crate) fn mount(&self) {
        self.rows_mount.lock().missing = false;
        self.devices
            .values()
            .for_each(|device| device.mount.lock().missing = false);
    }

    /// What was made in folders whose disk was missing, once.
    pub(crate) fn begun_below(&self) -> Vec<String> {
        std::mem::take(&mut *self.begun_below.lock())
    }

    /// One file system under the metadata and all devices has no room left, or has some again.
    pub(crate) fn set_full(&self, full: bool) {
        self.rows.lock().set_full(full);
        let capacity = full.then_some(1);
        for device in self.devices.values() {
            device.disk.set_faults(DiskFaults {
                capacity,
                ..device.disk.faults()
            });
        }
    }

    /// From now on syncs of the metadata store fail, until the process ends.
    pub(crate) fn fail_row_syncs(&self) {
        self.row_syncs_fail.store(true, Ordering::SeqCst);
        self.row_faults.lock().fail_syncs();
    }

    /// True when only a new process will see good syncs again.
    pub(crate) fn row_syncs_fail(&self) -> bool {
        self.row_syncs_fail.load(Ordering::SeqCst)
    }

    pub(crate) fn set_disk_faults(&self, device: DeviceId, faults: DiskFaults) {
        if let Some(device) = self.devices.get(&device) {
            device.disk.set_faults(faults);
        }
    }

    pub(crate) fn flip_a_bit(&self, device: DeviceId) -> Option<String> {
        self.devices.get(&device)?.disk.flip_a_bit()
    }

    pub(crate) fn spoil_a_place(&self, device: DeviceId) -> Option<String> {
        self.devices.get(&device)?.disk.spoil_a_place()
    }

    fn place(&self, folder: &Path) -> io::Result<Place<'_>> {
        if folder == self.metadata_folder() {
            return Ok(Place::Metadata);
        }
        let mut devices = self.devices.iter();
        let found = devices.find(|(id, _)| folder == self.device_folder(**id));
        found
            .map(|(_, device)| Place::Device(device))
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn mount_of(&self, place: &Place<'_>) -> Mount {
        match place {
            Place::Metadata => *self.rows_mount.lock(),
            Place::Device(device) => *device.mount.lock(),
        }
    }

    fn begins_metadata(&self) {
        if self.rows_mount.lock().missing {
            let what = "DUR-5: a metadata store is made in the folder of a disk that is not mounted";
            self.begun_below.lock().push(what.to_owned());
        }
    }
}

/// Of the file system under a node's metadata.
const DISK_BYTES: u64 = 1 << 40;

impl Folders for NodeBackends {
    fn holds(&self, folder: &Path, wanted: &dyn Fn(&str) -> bool) -> io::Result<bool> {
        let place = self.place(folder)?;
        if self.mount_of(&place).missing {
            return Ok(false);
        }
        let names: Vec<String> = match place {
            Place::Metadata => {
                let store = (self.rows.lock().sequence() > 0).then(|| "db".to_owned());
                self.note.list()?.into_iter().chain(store).collect()
            }
            Place::Device(device) => device.disk.list()?,
        };
        Ok(names.iter().any(|name| wanted(name)))
    }

    fn mark(&self, folder: &Path) -> io::Result<FolderMark> {
        let mount = self.mount_of(&self.place(folder)?);
        Ok(FolderMark {
            file_system: if mount.missing { SYSTEM_DISK } else { mount.disk },
            inode: 2,
            mounted: !mount.missing,
        })
    }

    fn probe(&self, folder: &Path) -> io::Result<()> {
        match self.place(folder)? {
            Place::Device(device) if !device.mount.lock().missing => device.disk.probe(),
            _ => Ok(()),
        }
    }

    fn read(&self, _file: &Path) -> io::Result<Vec<u8>> {
        self.member.lock().clone().ok_or(io::ErrorKind::NotFound.into())
    }

    fn replace(&self, _file: &Path, bytes: &[u8]) -> io::Result<()> {
        *self.member.lock() = Some(bytes.to_vec());
        Ok(())
    }
}

impl Backends for NodeBackends {
    fn note(&self) -> Arc<dyn Disk> {
        Arc::new(self.note.clone())
    }

    fn metadata(&self) -> Result<Arc<dyn RowStore>, OpenFailed> {
        self.begins_metadata();
        let rows = Arc::<MemoryStore>::clone(&self.rows.lock());
        let faults = Arc::clone(&self.row_faults.lock());
        Ok(Arc::new(FaultyStore::new(rows, faults)))
    }

    fn metadata_space(&self) -> DiskSpace {
        let free_bytes = if self.rows.lock().is_full() { 0 } else { DISK_BYTES };
        DiskSpace {
            free_bytes,
            total_bytes: DISK_BYTES,
        }
    }

    fn set_metadata_aside(&self) -> io::Result<()> {
        // A disk that was given up is not mounted over the store that took its place.
        self.rows_mount.lock().missing = false;
        self.lose_metadata();
        Ok(())
    }

    fn device(&self, device: DeviceId) -> (Arc<dyn Disk>, Arc<dyn Index>) {
        let backends = self
            .devices
            .get(&device)
            .expect("the node is configured with its own devices");
        if backends.mount.lock().missing {
            let what = format!("DUR-1: device {device} is begun anew in the folder of a disk that is not mounted");
            self.begun_below.lock().push(what);
        }
        let index = CachedIndex {
            index: Arc::clone(&backends.index.lock()),
            rng: self.rng.clone(),
        };
        (Arc::new(backends.disk.clone()), Arc::new(index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_made_where_a_disk_is_missing_is_noticed_and_the_disk_comes_back_as_it_was() {
        let device = DeviceId(0);
        let backends = NodeBackends::new("/simulated/1".into(), SimRng::new(1, "test"), &[device]);
        let folder = backends.device_folder(device);
        backends.device(device).0.create("1.seg").unwrap();
        backends.replace(&backends.member_file(), b"in use").unwrap();
        let mark = backends.mark(&folder).unwrap();

        backends.unmount(true, true);
        assert!(!backends.holds(&folder, &|_| true).unwrap());
        assert!(!backends.mark(&folder).unwrap().mounted);
        assert_eq!(backends.begun_below(), [""; 0]);
        drop((backends.device(device), backends.metadata()));
        assert_eq!(backends.begun_below().len(), 2);

        backends.mount();
        assert!(backends.holds(&folder, &|name| name == "1.seg").unwrap());
        assert_eq!(backends.mark(&folder).unwrap(), mark);
        backends.lose_disk(device);
        assert_ne!(backends.mark(&folder).unwrap(), mark, "another disk");
    }

    #[test]
    fn a_new_machine_misses_no_metadata_before_its_first_start() {
        let backends = NodeBackends::new("/simulated/1".into(), SimRng::new(1, "test"), &[DeviceId(0)]);
        backends.replace(&backends.member_file(), b"in use").unwrap();
        backends.unmount(true, true);
        backends.lose_everything();
        drop(backends.metadata());
        backends.unmount(true, false);
        drop(backends.metadata());
        assert_eq!(backends.begun_below(), [""; 0]);
    }
}
