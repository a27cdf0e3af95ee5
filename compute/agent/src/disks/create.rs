//! Creates disks under their [`staged`] names. Formats are always explicit, so none is probed. Every function blocks.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use compute_protocol::Machine;

use super::switch::staged;
use super::{Layout, Source};
use crate::data_folder::{MachineFolder, there};
use crate::free_space;
use crate::images::Kept;

const MIB: u64 = 1024 * 1024;
const GIB: u64 = 1024 * MIB;
/// Where a qcow2 header has the size of its disk.
const QCOW2_SIZE_OFFSET: u64 = 24;
const QCOW2_FEATURES_OFFSET: u64 = 72;
const QCOW2_DATA_FILE: u64 = 4;

/// Why there is no disk.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DiskError {
    #[error("{what} needs a disk of {needed} GiB, and the flavor has {given} GiB")]
    TooSmall {
        what: &'static str,
        needed: u64,
        given: u64,
    },
    #[error("cannot create a disk: {0}")]
    Host(#[from] io::Error),
}

/// Creates the disks of one VM.
pub(crate) struct Builder<'a> {
    pub(crate) folder: &'a MachineFolder,
    pub(crate) cache: &'a Path,
    /// QEMU's user and group.
    pub(crate) owner: Option<(u32, u32)>,
}

impl Builder<'_> {
    /// All disks of a new or rebuilt VM.
    pub(crate) fn fresh(&self, machine: &Machine, root: Source) -> Result<Layout, DiskError> {
        let root_is_volume = machine.boot_volume().is_some();
        if !root_is_volume {
            self.overlay(&self.folder.disk(), &root, machine.root_gib)?;
        }
        self.extra_disks(
            machine,
            Layout {
                root,
                root_is_volume,
                hardware: machine.hardware,
                ..Layout::default()
            },
        )
    }

    /// The disks that differ in a new flavor. The VM must be off.
    pub(crate) fn resized(&self, machine: &Machine, layout: Layout) -> Result<Layout, DiskError> {
        if layout.root_is_volume {
            return self.extra_disks(machine, layout);
        }
        let disk = self.folder.disk();
        let before = virtual_size(&disk)?;
        let bytes = size("the server", machine.root_gib, before)?;
        if bytes > before {
            self.create(&staged(&disk), |path, _| {
                copy_disk(&disk, path)?;
                let mut command = Command::new("qemu-img");
                // A compromised QEMU may have named one of the host's files in the header.
                if let Some((user, group)) = self.owner {
                    chown(path, Some(user), Some(group))?;
                    command.uid(user).gid(group);
                }
                run(command
                    .args(["resize", "-q", "-f", "qcow2"])
                    .arg(path)
                    .arg(bytes.to_string()))
            })?;
        }
        self.extra_disks(machine, layout)
    }

    pub(crate) fn rescue(&self, source: Source, layout: Layout) -> Result<Layout, DiskError> {
        if source.base.is_some() {
            self.overlay(&self.folder.rescue_disk(), &source, 0)?;
        }
        Ok(Layout {
            rescue: Some(source),
            ..layout
        })
    }

    /// libvirt makes QEMU's user the owner of a kernel, so a VM must not boot the one that the cache shares.
    pub(crate) fn copy_kernel(&self, source: &Source) -> io::Result<()> {
        for (name, file) in [
            (&source.kernel, self.folder.kernel()),
            (&source.ramdisk, self.folder.ramdisk()),
        ] {
            if let Some(name) = name {
                self.create(&file, |path, _| copy(&self.cache.join(name), path))?;
            }
        }
        Ok(())
    }

    /// A thin qcow2 on top of the image, or an empty one beside an ISO.
    fn overlay(&self, disk: &Path, source: &Source, gib: u64) -> Result<(), DiskError> {
        let base = source.base.as_deref().and_then(Kept::from_file_name);
        let bytes = size("the image", gib, base.as_ref().map_or(GIB, |base| base.virtual_size))?;
        Ok(self.create_overlay(&staged(disk), source, bytes)?)
    }

    fn create_overlay(&self, file: &Path, source: &Source, bytes: u64) -> io::Result<()> {
        self.create(file, |path, _| {
            run(self.on_base("create", source).arg(path).arg(bytes.to_string()))
        })
    }

    fn on_base(&self, verb: &str, source: &Source) -> Command {
        let mut command = Command::new("qemu-img");
        command.args([verb, "-q", "-f", "qcow2"]);
        if let Some(base) = source.base.as_deref().and_then(Kept::from_file_name) {
            command
                .args(["-F", base.format.name(), "-b"])
                .arg(self.cache.join(base.file_name()));
        }
        command
    }

    /// The empty disks that a live migration fills, under their final names.
    pub(crate) fn blank(&self, layout: &Layout, root_bytes: u64) -> io::Result<()> {
        if !layout.root_is_volume {
            self.create_overlay(&self.folder.disk(), &layout.root, root_bytes)?;
        }
        for (disk, bytes) in [
            (self.folder.ephemeral_disk(), layout.ephemeral_gib.saturating_mul(GIB)),
            (self.folder.swap_disk(), layout.swap_mib.saturating_mul(MIB)),
        ] {
            if bytes > 0 {
                self.create(&disk, |_, file| file.set_len(bytes))?;
            }
        }
        Ok(())
    }

    /// Makes a root disk from another host name its image here.
    pub(crate) fn rebase(&self, layout: &Layout) -> io::Result<()> {
        if !layout.root_is_volume {
            let mut features = [0; 8];
            File::open(self.folder.disk())?.read_exact_at(&mut features, QCOW2_FEATURES_OFFSET)?;
            // A compromised QEMU could name one of this host's files there.
            if u64::from_be_bytes(features) & QCOW2_DATA_FILE != 0 {
                return Err(io::Error::other("the root disk names an external data file"));
            }
        }
        if layout.root.base.is_none() {
            return Ok(());
        }
        let mut command = self.on_base("rebase", &layout.root);
        if let Some((user, group)) = self.owner {
            command.uid(user).gid(group);
        }
        run(command.arg("-u").arg(self.folder.disk()))?;
        File::open(self.folder.disk())?.sync_all()
    }

    fn extra_disks(&self, machine: &Machine, layout: Layout) -> Result<Layout, DiskError> {
        let Machine {
            ephemeral_gib,
            swap_mib,
            ..
        } = *machine;
        if ephemeral_gib < layout.ephemeral_gib {
            let what = "the server's ephemeral data";
            return Err(DiskError::TooSmall {
                what,
                needed: layout.ephemeral_gib,
                given: ephemeral_gib,
            });
        }
        if ephemeral_gib > layout.ephemeral_gib {
            let (disk, is_new) = (self.folder.ephemeral_disk(), layout.ephemeral_gib == 0);
            self.create(&staged(&disk), |path, file| {
                if !is_new {
                    copy_disk(&disk, path)?;
                }
                file.set_len(ephemeral_gib.saturating_mul(GIB))?;
                if is_new && !layout.hardware.windows {
                    // cloud-init mounts the file system with this label.
                    run(Command::new("mkfs.ext4")
                        .args(["-qF", "-L", "ephemeral0", "-E", "lazy_journal_init"])
                        .arg(path))?;
                }
                Ok(())
            })?;
        }
        if swap_mib > 0 && swap_mib != layout.swap_mib {
            self.create(&staged(&self.folder.swap_disk()), |path, file| {
                file.set_len(swap_mib.saturating_mul(MIB))?;
                run(Command::new("mkswap").args(["-L", "swap"]).arg(path))
            })?;
        }
        Ok(Layout {
            ephemeral_gib,
            swap_mib,
            ..layout
        })
    }

    fn create(&self, path: &Path, fill: impl FnOnce(&Path, &File) -> io::Result<()>) -> io::Result<()> {
        // A child of a killed agent may still lock or write the old file.
        there(fs::remove_file(path))?;
        // The process list shows where disks are, and every user may pass the folders above them.
        let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
        fill(path, &file)?;
        if let Some((user, group)) = self.owner {
            chown(path, Some(user), Some(group))?;
        }
        file.sync_all()
    }
}

/// The size of the disk in a qcow2 file.
pub(crate) fn virtual_size(file: &Path) -> io::Result<u64> {
    let mut field = [0; 8];
    File::open(file)?.read_exact_at(&mut field, QCOW2_SIZE_OFFSET)?;
    Ok(u64::from_be_bytes(field))
}

/// The size in bytes of a disk that holds `needed` bytes. A flavor with 0 GiB fits everything.
fn size(what: &'static str, gib: u64, needed: u64) -> Result<u64, DiskError> {
    match gib.saturating_mul(GIB) {
        // QEMU counts in sectors of 512 bytes.
        0 => Ok(needed.next_multiple_of(512)),
        bytes if bytes < needed => Err(DiskError::TooSmall {
            what,
            needed: needed.div_ceil(GIB),
            given: gib,
        }),
        bytes => Ok(bytes),
    }
}

/// A copy that fills the host's disk would pause the other VMs.
fn copy_disk(from: &Path, to: &Path) -> io::Result<()> {
    free_space::claim(from, fs::metadata(from)?.blocks() * 512, || copy(from, to))?
}

/// Unlike `fs::copy`, this keeps holes.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    run(Command::new("cp").args(["--reflink=auto", "--"]).args([from, to]))
}

fn run(command: &mut Command) -> io::Result<()> {
    // On Debian only a root login has mkswap and mkfs.ext4 in its PATH.
    let mut path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    path.push(":/usr/sbin:/sbin");
    let problem = match command.env("PATH", path).stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => format!("{} ({})", String::from_utf8_lossy(&output.stderr).trim(), output.status),
        Err(error) => format!("{error}; is it installed?"),
    };
    Err(io::Error::other(format!(
        "{}: {problem}",
        command.get_program().display()
    )))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::data_folder::DataFolder;

    #[test]
    fn a_disk_is_as_large_as_the_flavor_or_the_image() {
        assert_eq!(size("", 1, 10).unwrap(), GIB);
        assert_eq!(size("", 0, 1000).unwrap(), 1024);
        let error = size("the image", 1, GIB + 1).unwrap_err().to_string();
        assert_eq!(error, "the image needs a disk of 2 GiB, and the flavor has 1 GiB");
    }

    #[test]
    fn sec_1_a_resize_changes_no_file_that_qemu_could_not() {
        let (place, mut machine) = (tempfile::tempdir().unwrap(), crate::wishes::machine(1));
        // Only root can run a program as another user.
        if fs::metadata(place.path()).unwrap().uid() != 0 {
            return;
        }
        let folder = DataFolder::open(place.path()).unwrap().machine(machine.id);
        folder.make().unwrap();
        let private = place.path().join("private");
        run(Command::new("qemu-img")
            .args(["create", "-f", "qcow2", "-o"])
            .arg(format!("size=1G,data_file_raw=on,data_file={}", private.display()))
            .arg(folder.disk()))
        .unwrap();
        fs::set_permissions(&private, fs::Permissions::from_mode(0o600)).unwrap();
        let builder = Builder {
            folder: &folder,
            cache: place.path(),
            owner: Some((65534, 65534)),
        };
        machine.root_gib = 2;
        let error = builder.resized(&machine, Layout::default()).unwrap_err().to_string();
        assert!(error.contains("Permission denied"), "{error}");
        assert_eq!(fs::metadata(&private).unwrap().len(), GIB);
    }

    #[test]
    fn sec_1_a_disk_is_private_and_replaces_a_locked_leftover() {
        let (place, machine) = (tempfile::tempdir().unwrap(), crate::wishes::machine(1));
        let folder = DataFolder::open(place.path()).unwrap().machine(machine.id);
        folder.make().unwrap();
        let disk = staged(&folder.disk());
        let leftover = File::create(&disk).unwrap();
        rustix::fs::fcntl_lock(&leftover, rustix::fs::FlockOperation::LockExclusive).unwrap();
        let builder = Builder {
            folder: &folder,
            cache: place.path(),
            owner: None,
        };
        builder.fresh(&machine, Source::default()).unwrap();
        assert_eq!(fs::metadata(&disk).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
