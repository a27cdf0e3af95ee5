//! The resources that this host offers to VMs.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use compute_protocol::{Room, VirtType};

use crate::config::{Config, VirtChoice};
use crate::data_folder::there;

/// Processors that machines may have for each thread of the host: they seldom all work.
const VCPUS_A_THREAD: u32 = 4;
/// What the host keeps at least for itself.
const HOST_MIB_MIN: u64 = 2048;
/// The part of the disk that images may take which no machine uses.
const IDLE_IMAGES_PART: u64 = 8;

/// What the data folder's disk has for machines and images together, in GiB. Asked once, when the agent starts: it must not
/// change with every file.
///
/// # Errors
/// When the disk cannot be asked.
pub fn disk_gib(data: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(data)?;
    let free = disk.f_bavail * disk.f_frsize;
    Ok((free + taken(data)?) / (1024 * 1024 * 1024))
}

/// How much of images that no machine uses is kept on such a disk, in GiB.
#[must_use]
pub fn idle_images_gib(config: &Config, disk_gib: u64) -> u64 {
    config.image_cache_gib.min(disk_gib / IDLE_IMAGES_PART)
}

/// What machines can use here in all. The images under them count as theirs.
#[must_use]
pub fn room(config: &Config, disk_gib: u64, virt: VirtType) -> Room {
    let threads = std::thread::available_parallelism().map_or(1, |threads| threads.get() as u32);
    let all = rustix::system::sysinfo();
    let memory_mib = all.totalram as u64 * u64::from(all.mem_unit) / (1024 * 1024);
    let for_machines_gib = disk_gib - idle_images_gib(config, disk_gib);
    Room {
        vcpus: config.vcpus.unwrap_or(threads * VCPUS_A_THREAD),
        memory_mib: config.memory_mib.unwrap_or(for_machines(memory_mib)),
        disk_gib: config.disk_gib.unwrap_or(for_machines_gib),
        virt,
    }
}

/// How machines run here.
///
/// # Errors
/// With what is missing when the configuration asks for KVM and there is none.
pub fn virt_type(choice: VirtChoice) -> Result<VirtType, &'static str> {
    let opens = || File::options().read(true).write(true).open("/dev/kvm").is_ok();
    let processor = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    match choice {
        VirtChoice::Qemu => Ok(VirtType::Qemu),
        VirtChoice::Kvm if opens() => Ok(VirtType::Kvm),
        VirtChoice::Kvm => Err("cannot open /dev/kvm: set virt_type to auto or qemu on this host"),
        VirtChoice::Auto if accelerates(&processor) && opens() => Ok(VirtType::Kvm),
        VirtChoice::Auto => Ok(VirtType::Qemu),
    }
}

/// A /dev/kvm that opens is not enough: without these flags it is an emulation in which ordinary kernels die.
fn accelerates(cpuinfo: &str) -> bool {
    let flags = cpuinfo.lines().find(|line| line.starts_with("flags"));
    flags.is_some_and(|line| line.split_whitespace().any(|flag| flag == "vmx" || flag == "svm"))
}

fn for_machines(all_mib: u64) -> u64 {
    all_mib.saturating_sub(HOST_MIB_MIN.max(all_mib / 8))
}

/// Bytes that the files below a folder take on the disk. Machines and libvirt may remove some meanwhile.
fn taken(folder: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in there(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        let Some(about) = there(entry.metadata())? else {
            continue;
        };
        bytes += about.blocks() * 512;
        if about.is_dir() {
            bytes += taken(&entry.path())?;
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kvm_needs_a_processor_that_says_so() {
        assert!(accelerates("model : x\nflags\t\t: fpu vmx sse\n"));
        assert!(accelerates("flags\t\t: svm\n"));
        assert!(!accelerates("flags\t\t: fpu sse\nvmx flags\t: vnmi\n"));
        assert!(!accelerates(""));
    }

    #[test]
    fn a_folder_that_has_just_gone_takes_nothing() {
        let place = tempfile::tempdir().expect("a folder");
        assert_eq!(taken(&place.path().join("gone")).expect("it is no failure"), 0);
    }

    #[test]
    fn what_idle_images_may_take_is_offered_to_no_machine() {
        let text = "cluster = 'c1'\nhost = 'h'\ncompute = ['http://127.0.0.1:8774']\nkey_file = '/k'";
        let mut config: Config = toml::from_str(text).expect("it is a configuration");
        let offered = |config: &Config, disk_gib| room(config, disk_gib, VirtType::Qemu).disk_gib;
        assert_eq!(offered(&config, 200), 180);
        // A small disk is mostly for machines.
        assert_eq!(offered(&config, 24), 21);
        assert_eq!(offered(&config, 0), 0);
        config.image_cache_gib = 0;
        assert_eq!(offered(&config, 24), 24);
        config.disk_gib = Some(50);
        assert_eq!(offered(&config, 24), 50);
    }

    #[test]
    fn the_host_keeps_memory_for_itself() {
        assert_eq!(for_machines(64 * 1024), 56 * 1024);
        assert_eq!(for_machines(8 * 1024), 6 * 1024);
        assert_eq!(for_machines(1024), 0);
    }
}
