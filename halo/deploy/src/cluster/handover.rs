//! Changes the owner of a node's files, which root copied to this computer, to the user that runs the node.
//!
//! That user can edit the configuration and put any path in it, so being listed there is not enough. A file must be inside the
//! configuration's folder. A data folder must exist, be empty and not be writable by others, and it must be a disk of its own
//! or be inside a folder that the user already owns. Symbolic links are not followed, and files with another hard link are
//! skipped.
//!
//! Anything that does not qualify is left unchanged. The checks that then run as that user report it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};
use halo_config::Config;
use rustix::fs::{AtFlags, Dir, FileType, Gid, Mode, OFlags, Stat, Uid, chownat, fstat, openat, statat};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};
use toml::{Table, Value};

/// What else may lie beside a configuration: files that a first start reads.
const BESIDE: [&str; 2] = ["first-admin.json", "join-token"];
/// The endings of the notes that the node writes there, under the name of its configuration.
const NOTES: [&str; 2] = ["addresses", "member"];
/// What `mkfs` makes on an empty disk.
const MADE_BY_MKFS: &str = "lost+found";

/// Where file systems are mounted that are no disks.
const OF_THE_SYSTEM: [&str; 4] = ["/dev", "/proc", "/run", "/sys"];

/// A user of this machine.
#[derive(Clone, Debug)]
pub(super) struct Account {
    user: Uid,
    /// The first one is that of new files.
    groups: Vec<Gid>,
}

impl Account {
    /// Asks the system, whatever keeps its users.
    ///
    /// # Errors
    /// When there is no such user.
    pub(super) fn named(name: &str) -> anyhow::Result<Self> {
        let ask = |what| -> anyhow::Result<Vec<u32>> {
            let answer = Command::new("id").args([what, "--", name]).output().context("id")?;
            if !answer.status.success() {
                bail!("this computer has no user {name}");
            }
            let numbers = String::from_utf8_lossy(&answer.stdout).into_owned();
            Ok(numbers.split_whitespace().map(str::parse).collect::<Result<_, _>>()?)
        };
        let user = ask("-u")?.into_iter().next().context("`id -u` printed no user id")?;
        let groups = ask("-g")?.into_iter().chain(ask("-G")?);
        Ok(Self {
            user: Uid::from_raw(user),
            groups: groups.map(Gid::from_raw).collect(),
        })
    }

    /// Whether this process is that user's.
    pub(super) fn is_own(&self) -> bool {
        rustix::process::geteuid() == self.user
    }

    /// Has this thread, and those it starts, go on as that user.
    ///
    /// # Errors
    /// When this process may not.
    pub(super) fn take_on(&self) -> anyhow::Result<()> {
        set_thread_groups(&self.groups)?;
        set_thread_gid(self.group())?;
        Ok(set_thread_uid(self.user)?)
    }

    fn group(&self) -> Gid {
        self.groups[0]
    }

    fn owns(&self, stat: &Stat) -> bool {
        stat.st_uid == self.user.as_raw()
    }
}

/// Gives what the configuration in `file` needs.
pub(super) fn give(config: &Config, file: &Path, to: &Account) {
    // A folder that is not there has nothing to give.
    let _ = give_files(config, file, to);
    let storage = config.storage.as_ref();
    let metadata = storage.map(|section| section.metadata_dir.to_path_buf());
    let disks = storage.into_iter().flat_map(|section| &section.devices);
    for folder in metadata.into_iter().chain(disks.map(|disk| disk.path.to_path_buf())) {
        let _ = give_empty(&folder, to);
    }
}

fn give_files(config: &Config, file: &Path, to: &Account) -> std::io::Result<()> {
    let file = std::path::absolute(file)?;
    let (Some(folder), Some(name)) = (file.parent(), file.file_name()) else {
        return Ok(());
    };
    let given = files_within(config, folder, name);
    let root = open(&folder.canonicalize()?)?;
    let mut tops = BTreeSet::new();
    for path in &given {
        tops.extend(path.components().next().map(|top| top.as_os_str().to_owned()));
        give_below(&root, path, to)?;
    }
    // The node writes notes there. A folder that others use too is not its own.
    if names(&root)?.iter().all(|name| tops.contains(name)) {
        hand(&root, to)?;
    }
    Ok(())
}

/// The files in `folder` that the configuration names, itself, and those that usually lie beside it.
fn files_within(config: &Config, folder: &Path, name: &OsStr) -> BTreeSet<PathBuf> {
    let mut all = Table::try_from(config).unwrap_or_default();
    // Data is no file of the configuration, wherever it lies.
    all.remove("storage");
    let mut texts = vec![config.key_file().display().to_string()];
    all.values().for_each(|value| collect(value, &mut texts));
    let within = texts
        .iter()
        .filter_map(|text| Path::new(text).strip_prefix(folder).ok());
    let plain = |path: &&Path| path.components().all(|part| matches!(part, Component::Normal(_)));
    let named = within.filter(plain).map(Path::to_path_buf);
    named
        .chain(BESIDE.map(PathBuf::from))
        .chain(NOTES.map(|ending| Path::new(name).with_extension(ending)))
        .chain([PathBuf::from(name)])
        .collect()
}

fn collect(value: &Value, texts: &mut Vec<String>) {
    match value {
        Value::String(text) => texts.push(text.clone()),
        Value::Array(values) => values.iter().for_each(|value| collect(value, texts)),
        Value::Table(table) => table.values().for_each(|value| collect(value, texts)),
        _ => {}
    }
}

/// Gives a file and the folders on the way to it.
fn give_below(root: &OwnedFd, path: &Path, to: &Account) -> std::io::Result<()> {
    let mut at = root.try_clone()?;
    for part in path.components() {
        at = match openat(
            &at,
            part.as_os_str(),
            OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC,
            Mode::empty(),
        ) {
            Ok(next) => next,
            Err(rustix::io::Errno::NOENT | rustix::io::Errno::NOTDIR) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        hand(&at, to)?;
    }
    Ok(())
}

/// Gives an empty folder for data.
fn give_empty(folder: &Path, to: &Account) -> std::io::Result<()> {
    let there = folder.canonicalize()?;
    let opened = open(&there)?;
    let (own, above) = (fstat(&opened)?, statat(&opened, "..", AtFlags::empty())?);
    // Others write there, or the system does: no disk for objects is like that.
    let is_shared = Mode::from_raw_mode(own.st_mode).contains(Mode::WOTH);
    if is_shared || OF_THE_SYSTEM.iter().any(|root| there.starts_with(root)) {
        return Ok(());
    }
    let is_disk = own.st_dev != above.st_dev;
    let is_empty = names(&opened)?
        .iter()
        .all(|name| name == MADE_BY_MKFS || name == blobs::BACKUPS_FOLDER);
    if is_empty && (is_disk || to.owns(&above)) {
        hand(&opened, to)?;
        give_below(&opened, Path::new(blobs::BACKUPS_FOLDER), to)?;
    }
    Ok(())
}

/// Opens a folder by a path without links. One that was put there since the path was looked up is not followed.
fn open(path: &Path) -> std::io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut at = rustix::fs::open("/", flags, Mode::empty())?;
    for part in path.components().filter(|part| matches!(part, Component::Normal(_))) {
        at = openat(&at, part.as_os_str(), flags, Mode::empty())?;
    }
    Ok(at)
}

fn names(folder: &impl AsFd) -> std::io::Result<Vec<std::ffi::OsString>> {
    use std::os::unix::ffi::OsStrExt;
    let readable = openat(folder, ".", OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    let mut names = Vec::new();
    for entry in Dir::new(readable)? {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name != "." && name != ".." {
            names.push(name.to_owned());
        }
    }
    Ok(names)
}

/// Gives a folder, or a file that has no other name.
fn hand(opened: &OwnedFd, to: &Account) -> std::io::Result<()> {
    let stat = fstat(opened)?;
    let is_alone = match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory => true,
        FileType::RegularFile => stat.st_nlink == 1,
        _ => false,
    };
    if is_alone && !to.owns(&stat) {
        chownat(opened, "", Some(to.user), Some(to.group()), AtFlags::EMPTY_PATH)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use halo_config::load::load;

    use super::*;

    #[test]
    fn a_folder_with_only_backups_is_given_and_one_with_other_files_is_not() {
        if !rustix::process::geteuid().is_root() {
            eprintln!("skipped: only root can give files away");
            return;
        }
        let to = Account {
            user: Uid::from_raw(107),
            groups: vec![Gid::from_raw(107)],
        };
        let dir = tempfile::tempdir().expect("a temporary folder");
        std::os::unix::fs::chown(dir.path(), Some(107), None).expect("root may");
        for (inside, is_given) in [(blobs::BACKUPS_FOLDER, true), ("other", false)] {
            let disk = dir.path().join(format!("with-{inside}"));
            std::fs::create_dir_all(disk.join(inside)).expect("made");
            give_empty(&disk, &to).expect("looked at");
            for folder in [disk.join(inside), disk] {
                assert_eq!(to.owns(&rustix::fs::stat(&folder).expect("there")), is_given);
            }
        }
    }

    #[test]
    fn only_files_of_the_configurations_folder_are_its_own() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let file = dir.path().join("store.toml");
        let text = r#"
version = 1
roles = ["storage"]
[cluster]
id = "000102030405060708090a0b0c0d0e0f"
secret_file = "secrets/cluster"
at_rest_key_file = "/etc/shadow"
ring_file = "../outside"
nodes = [{ id = 1, wire = "127.0.0.1:9101", blobs = "127.0.0.1:9201" }]
[storage]
node = 1
metadata_dir = "metadata"
devices = [{ id = 0, path = "device-0" }]
[admin]
listen = "127.0.0.1:9301"
token_file = "token"
"#;
        std::fs::write(&file, text).expect("written");
        let config = load(&file, std::iter::empty()).expect("good").config;
        let own = files_within(&config, dir.path(), OsStr::new("store.toml"));
        let named: Vec<_> = own
            .iter()
            .filter(|path| !BESIDE.iter().any(|name| *path == Path::new(name)))
            .collect();
        let wanted = [
            "secrets/cluster",
            "store.addresses",
            "store.member",
            "store.toml",
            "token",
        ];
        assert_eq!(named, wanted.map(Path::new));
    }
}
