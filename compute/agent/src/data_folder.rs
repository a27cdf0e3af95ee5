//! The layout and permissions of the agent's data folder.
//!
//! ```text
//! DATA/                          0711: QEMU's and dnsmasq's users can traverse it, but not list it
//!   mark                         see the module folder_mark
//!   images/                      see the module images
//!   machines/ID/record.json      the agent's persistent state (reconcile::Record), version 1 or 2
//!              disk.qcow2        the root disk, on top of an image
//!              ephemeral.raw, swap.raw, rescue.qcow2     other disks, if it has them
//!              *.new, *.old      disks that an operation has staged or replaced; see the module disks
//!              kernel, ramdisk   its own copies, for a direct boot
//!              config.iso        the config drive
//!              nvram.fd          the UEFI variables, which libvirt creates; rescue-nvram.fd during a rescue
//!              console.log       the guest's serial console output; console.old has the older output
//!              metadata.json     see the module metadata
//!              held, frozen      see the module holds
//!   plan.json                    see the module networks
//!   processes.json               the compute processes that the service listed: {"version": 1, "urls": [URL]}
//!   networks/                    see the crate datapath
//!   libvirt/                     settings and state of the agent's own libvirtd
//! ```

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::reconcile::Record;

pub(crate) const NETWORKS: &str = "networks";
/// The version of the JSON files.
const VERSION: u32 = 1;
/// The version of a record that release 0.2 must not rewrite. The fields are the same.
const NEW_RECORD_VERSION: u32 = 2;

/// The agent's folder.
#[derive(Clone, Debug)]
pub struct DataFolder(PathBuf);

/// The files of one machine.
#[derive(Clone, Debug)]
pub struct MachineFolder(PathBuf);

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    version: u32,
    #[serde(flatten)]
    content: T,
}

impl DataFolder {
    /// Opens the folder, and makes it when it is not there.
    ///
    /// # Errors
    /// When it cannot be made.
    pub fn open(path: &Path) -> io::Result<Self> {
        let folder = Self(path.to_owned());
        for made in [path.to_owned(), folder.images(), folder.machines()] {
            make_folder(&made)?;
        }
        Ok(folder)
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The first folder above this one that not everybody may pass. QEMU's own user cannot open a disk behind it.
    #[must_use]
    pub fn barrier(&self) -> Option<&Path> {
        let closed = |path: &&Path| fs::metadata(path).is_ok_and(|about| about.permissions().mode() & 0o001 == 0);
        self.0.ancestors().find(closed)
    }

    /// Where images are kept.
    #[must_use]
    pub fn images(&self) -> PathBuf {
        self.0.join("images")
    }

    pub(crate) fn plan(&self) -> PathBuf {
        self.0.join("plan.json")
    }

    pub(crate) fn processes(&self) -> PathBuf {
        self.0.join("processes.json")
    }

    /// Where one machine's files are.
    #[must_use]
    pub fn machine(&self, id: Uuid) -> MachineFolder {
        MachineFolder(self.machines().join(id.to_string()))
    }

    /// Each machine that has a folder.
    ///
    /// # Errors
    /// When the folder cannot be read.
    pub fn machine_ids(&self) -> io::Result<Vec<Uuid>> {
        let mut ids = Vec::new();
        for entry in fs::read_dir(self.machines())? {
            let name = entry?.file_name();
            ids.extend(name.to_str().and_then(|name| name.parse::<Uuid>().ok()));
        }
        Ok(ids)
    }

    fn machines(&self) -> PathBuf {
        self.0.join("machines")
    }
}

impl MachineFolder {
    /// Makes it.
    ///
    /// # Errors
    /// When that fails.
    pub fn make(&self) -> io::Result<()> {
        make_folder(&self.0)
    }

    /// Whether it is there. After an I/O error it may be, so that counts as yes.
    #[must_use]
    pub fn exists(&self) -> bool {
        self.0.try_exists().unwrap_or(true)
    }

    /// The same for its root disk.
    pub(crate) fn has_disk(&self) -> bool {
        self.disk().try_exists().unwrap_or(true)
    }

    /// The root disk.
    #[must_use]
    pub fn disk(&self) -> PathBuf {
        self.0.join("disk.qcow2")
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn ephemeral_disk(&self) -> PathBuf {
        self.0.join("ephemeral.raw")
    }

    pub(crate) fn swap_disk(&self) -> PathBuf {
        self.0.join("swap.raw")
    }

    pub(crate) fn rescue_disk(&self) -> PathBuf {
        self.0.join("rescue.qcow2")
    }

    pub(crate) fn rescue_nvram(&self) -> PathBuf {
        self.0.join("rescue-nvram.fd")
    }

    pub(crate) fn kernel(&self) -> PathBuf {
        self.0.join("kernel")
    }

    pub(crate) fn ramdisk(&self) -> PathBuf {
        self.0.join("ramdisk")
    }

    /// Makes the renames in it durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }

    /// The config drive.
    #[must_use]
    pub fn config_drive(&self) -> PathBuf {
        self.0.join("config.iso")
    }

    pub(crate) fn held(&self) -> PathBuf {
        self.0.join("held")
    }

    pub(crate) fn frozen(&self) -> PathBuf {
        self.0.join("frozen")
    }

    pub(crate) fn metadata(&self) -> PathBuf {
        self.0.join("metadata.json")
    }

    /// The UEFI variables.
    #[must_use]
    pub fn nvram(&self) -> PathBuf {
        self.0.join("nvram.fd")
    }

    /// What the guest writes to its serial port.
    #[must_use]
    pub fn console(&self) -> PathBuf {
        self.0.join("console.log")
    }

    /// What it wrote before that.
    #[must_use]
    pub fn console_before(&self) -> PathBuf {
        self.0.join("console.old")
    }

    /// What the agent wrote down; none before the first time.
    ///
    /// # Errors
    /// When it is there and cannot be read: then nothing may be concluded about the machine.
    pub fn record(&self) -> io::Result<Option<Record>> {
        load_up_to(NEW_RECORD_VERSION, &self.record_path())
    }

    /// Writes it down, whole or not at all.
    ///
    /// # Errors
    /// When the disk refuses.
    pub fn keep(&self, record: &Record) -> io::Result<()> {
        let version = if record.needs_new_agent() {
            NEW_RECORD_VERSION
        } else {
            VERSION
        };
        save_as(version, &self.record_path(), record)
    }

    /// Removes everything of the machine. The record goes last, with its folder.
    ///
    /// # Errors
    /// When something cannot be removed; what is left is found again.
    pub fn remove(&self) -> io::Result<()> {
        for file in [
            self.disk(),
            self.config_drive(),
            self.nvram(),
            self.console(),
            self.console_before(),
        ] {
            there(fs::remove_file(file))?;
        }
        there(fs::remove_dir_all(&self.0)).map(|_| ())
    }

    fn record_path(&self) -> PathBuf {
        self.0.join("record.json")
    }
}

/// Reads what [`save`] wrote; none without a file.
pub(crate) fn load<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    load_up_to(VERSION, path)
}

fn load_up_to<T: DeserializeOwned>(version: u32, path: &Path) -> io::Result<Option<T>> {
    let Some(bytes) = there(fs::read(path))? else {
        return Ok(None);
    };
    let file: Versioned<T> = serde_json::from_slice(&bytes)?;
    if file.version > version {
        let text = format!("{} was written by a newer agent", path.display());
        return Err(io::Error::new(io::ErrorKind::Unsupported, text));
    }
    Ok(Some(file.content))
}

/// Writes a JSON object with a `version` field, for root alone.
pub(crate) fn save(path: &Path, content: &impl Serialize) -> io::Result<()> {
    save_as(VERSION, path, content)
}

fn save_as(version: u32, path: &Path, content: &impl Serialize) -> io::Result<()> {
    replace(path, &serde_json::to_vec(&Versioned { version, content })?, 0o600)
}

/// Whether a file was there to be worked on.
///
/// # Errors
/// All but `NotFound`.
pub fn there<T>(done: io::Result<T>) -> io::Result<Option<T>> {
    match done {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        done => done.map(Some),
    }
}

/// Puts `bytes` at `path` in one step: a reader and a crash find the old file or the new one.
///
/// # Errors
/// When the disk refuses.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let aside = path.with_extension("part");
    let mut file = File::create(&aside)?;
    file.set_permissions(fs::Permissions::from_mode(mode))?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&aside, path)
}

/// Makes a folder that others pass through and do not list, and those above it.
///
/// # Errors
/// When it cannot be made.
pub fn make_folder(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    if let Some(above) = path.parent() {
        make_folder(above)?;
    }
    // Another agent may just have made it.
    fs::create_dir_all(path)?;
    // The process's mask may have taken bits away, and QEMU's user needs them.
    fs::set_permissions(path, fs::Permissions::from_mode(0o711))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reconcile::Phase;

    #[test]
    fn a_record_comes_back_and_goes_with_its_machine() {
        let place = tempfile::tempdir().expect("a folder");
        let data = DataFolder::open(&place.path().join("data")).expect("it is made");
        let machine = data.machine(Uuid::from_u128(5));
        assert_eq!(machine.record().expect("it can be read"), None);
        machine.make().expect("it is made");
        let record = Record {
            generation: 3,
            phase: Phase::Running,
            config_drive: "ab".into(),
            ..Record::default()
        };
        machine.keep(&record).expect("it is written");
        assert_eq!(machine.record().expect("it can be read"), Some(record));
        assert_eq!(data.machine_ids().expect("it can be read"), [Uuid::from_u128(5)]);
        machine.remove().expect("it goes");
        machine.remove().expect("a second time changes nothing");
        assert!(data.machine_ids().expect("it can be read").is_empty());
    }

    #[test]
    fn release_0_2_can_read_only_records_that_it_would_not_damage() {
        let place = tempfile::tempdir().unwrap();
        let machine = DataFolder::open(place.path()).unwrap().machine(Uuid::nil());
        machine.make().unwrap();
        let version = |change: fn(&mut Record)| {
            let mut record = Record::default();
            change(&mut record);
            machine.keep(&record).unwrap();
            assert_eq!(machine.record().unwrap(), Some(record));
            let file = fs::read(machine.record_path()).unwrap();
            serde_json::from_slice::<Versioned<Record>>(&file).unwrap().version
        };
        assert_eq!(version(|record| record.layout.root.base = Some("a".into())), 1);
        assert_eq!(version(|record| record.layout.ephemeral_gib = 1), 2);
        assert_eq!(version(|record| record.layout.root.cdrom = Some("a".into())), 2);
        assert_eq!(version(|record| record.journal.previous = Some(Default::default())), 2);
    }

    #[test]
    fn files_that_cannot_be_examined_are_not_taken_for_removed() {
        let place = tempfile::tempdir().unwrap();
        let machine = DataFolder::open(place.path()).unwrap().machine(Uuid::nil());
        assert!(!machine.exists() && !machine.has_disk());
        std::os::unix::fs::symlink(&machine.0, &machine.0).unwrap();
        assert!(machine.exists() && machine.has_disk());
    }

    #[test]
    fn a_record_that_cannot_be_understood_is_not_taken_for_none() {
        let place = tempfile::tempdir().expect("a folder");
        let data = DataFolder::open(place.path()).expect("it is made");
        let machine = data.machine(Uuid::from_u128(5));
        machine.make().expect("it is made");
        for wrong in ["", "{", "{\"version\": 3, \"generation\": 1}"] {
            fs::write(machine.record_path(), wrong).expect("it is written");
            assert!(machine.record().is_err(), "{wrong}");
        }
    }
}
