//! The memory budget for data in transit (MEM-1).
//!
//! A budget that suffices for a few cores and disks leaves those of a large computer idle, so the defaults can scale with the
//! computer's memory. Scaling is opt-in, because release 0.1 had fixed defaults.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use wire::blob_http::Admission;

use super::Config;

const MIB: u64 = 1024 * 1024;
/// The default of `proxy.memory_bytes`.
const PROXY_BYTES_DEFAULT: u64 = 384 * MIB;
/// The defaults are those of a machine with this much memory, or less.
const SMALL_MACHINE_BYTES: u64 = 24 * 1024 * MIB;
/// No default grows to more than so many times itself.
const TIMES_MAX: u64 = 8;

/// The memory that this process may count on: the machine's, or less in a container or a unit with a limit.
static MACHINE_BYTES: LazyLock<u64> = LazyLock::new(|| {
    let system = rustix::system::sysinfo();
    let installed = u128::from(system.totalram) * u128::from(system.mem_unit);
    let limit = limit_of_groups(|path| std::fs::read_to_string(path).ok());
    u64::try_from(installed).unwrap_or(u64::MAX).min(limit)
});

/// What the two `memory_bytes` of a process come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    /// For bodies of clients, in a process without a proxy too.
    pub proxy_bytes: u64,
    /// For blobs from and to other processes.
    pub storage_bytes: u64,
}

impl MemoryBudget {
    /// On this machine.
    #[must_use]
    pub fn here(config: &Config) -> Self {
        Self::of(config, *MACHINE_BYTES)
    }

    pub fn of(config: &Config, machine_bytes: u64) -> Self {
        let follows = config.memory_follows_machine.unwrap_or_default();
        let default = |bytes| if follows { grown(bytes, machine_bytes) } else { bytes };
        let proxy = config.proxy.as_ref().and_then(|section| section.memory_bytes);
        let storage = config.storage.as_ref().and_then(|section| section.memory_bytes);
        Self {
            proxy_bytes: proxy.unwrap_or_else(|| default(PROXY_BYTES_DEFAULT)),
            storage_bytes: storage.unwrap_or_else(|| default(Admission::BYTES_DEFAULT)),
        }
    }
}

fn grown(default_bytes: u64, machine_bytes: u64) -> u64 {
    let counted = machine_bytes.clamp(SMALL_MACHINE_BYTES, TIMES_MAX * SMALL_MACHINE_BYTES);
    default_bytes / MIB * counted / SMALL_MACHINE_BYTES * MIB
}

/// The lowest limit of the control groups that this process is in, and of those above them.
fn limit_of_groups(read: impl Fn(&Path) -> Option<String>) -> u64 {
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let files = groups.lines().flat_map(limit_files);
    let limits = files.filter_map(|file| read(&file)?.trim().parse().ok());
    limits.min().unwrap_or(u64::MAX)
}

/// For a line `number:controllers:group`; version 2 of control groups names no controllers.
fn limit_files(line: &str) -> Vec<PathBuf> {
    let (root, names, group): (_, &[_], _) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
        [_, "", group] => ("/sys/fs/cgroup", &["memory.max", "memory.high"], group),
        [_, "memory", group] => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"], group),
        _ => return Vec::new(),
    };
    let groups = Path::new(group.trim_start_matches('/')).ancestors();
    let files = groups.flat_map(|group| names.iter().map(move |name| Path::new(root).join(group).join(name)));
    files.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pools_grow_with_the_machine_between_two_bounds() {
        let mib = |gib: u64| [PROXY_BYTES_DEFAULT, Admission::BYTES_DEFAULT].map(|bytes| grown(bytes, gib << 30) / MIB);
        assert_eq!([0, 2, 24].map(mib), [[384, 112]; 3]);
        assert_eq!(mib(64), [1024, 298]);
        assert_eq!([192, u64::MAX >> 30].map(mib), [[3072, 896]; 2]);
    }

    fn limit(files: &[(&str, &str)]) -> u64 {
        limit_of_groups(|path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| (*text).to_owned())
        })
    }

    #[test]
    fn the_lowest_limit_of_the_groups_above_a_process_counts() {
        let mut unit = vec![
            ("/proc/self/cgroup", "0::/system.slice/halo.service\n"),
            ("/sys/fs/cgroup/system.slice/halo.service/memory.max", "max\n"),
            ("/sys/fs/cgroup/user.slice/memory.max", "1\n"),
        ];
        assert_eq!(limit(&unit), u64::MAX);
        unit.push(("/sys/fs/cgroup/system.slice/memory.max", "9000\n"));
        assert_eq!(limit(&unit), 9000);
        unit.push(("/sys/fs/cgroup/system.slice/halo.service/memory.high", "8000\n"));
        assert_eq!(limit(&unit), 8000);
        assert_eq!(limit(&[]), u64::MAX);
    }

    #[test]
    fn a_container_finds_its_limit_at_the_root_of_what_it_sees() {
        let new = [("/proc/self/cgroup", "0::/\n"), ("/sys/fs/cgroup/memory.max", "7\n")];
        assert_eq!(limit(&new), 7);
        let old = [
            ("/proc/self/cgroup", "5:cpu:/a\n4:memory:/docker/a:b\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "6\n"),
        ];
        assert_eq!(limit(&old), 6);
    }
}
