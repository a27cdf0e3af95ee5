//! Checks a node's computer before the node starts: files, addresses, disks, ports, clock.
//!
//! A finding is rated bad if it keeps the node from working, or would make a first start write to the wrong place. It is rated
//! poor if the node works anyway or the cluster compensates: a member's missing disk, a full disk, an unsynchronized clock.
//! Refusing to start in those cases would harm the cluster more than the problem itself.
//!
//! Knows: this computer, and what a configuration says about it. Must not know: other computers. It changes nothing.

use std::fs::File;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use blobs::FULL_PERMILLE;
use clock::{SystemClock, WallClock};
use halo_cli::terminal;
use halo_config::check::{self, Consequence};
use halo_config::files::{devices, note_beside};
use halo_config::listening;
use halo_config::{Config, FilePath, Role, StorageSection};
use ids::{ClusterId, DeviceId, NodeId};
use node::backends::{Folders, SystemFolders, has_own_file_system};
use node::{DeviceConfig, DiskOutlook, FolderRule};
use rustix::process::{Flock, FlockType, fcntl_getlk};

use super::{Finding, Verdict, disk, machine};

/// What is mounted at a start of the machine.
const FILE_SYSTEMS: &str = "/etc/fstab";
/// Metadata takes nothing new with less room than this: the reserve of the node's shards.
const METADATA_BYTES: u64 = 1 << 30;
/// That reserve is at most this part of its disk.
const METADATA_PART: u64 = 20;
/// How far the clock may be behind the node's own files.
const BEHIND_MS: u64 = 15 * 60 * 1000;

/// Looks at the machine for the node whose configuration lies in `file`.
#[must_use]
pub fn findings(config: &Config, file: &Path) -> Vec<Finding> {
    let mut found = files(config);
    let running = server_of(file);
    if let Some(section) = config.storage.as_ref().filter(|_| config.has(Role::Storage)) {
        let seen = outlook(config, section, file);
        found.extend(own_name(config, section, seen.is_member, addresses_of));
        found.extend(disks(section, &seen));
        found.extend(metadata(section, seen.is_member));
        found.extend(others(section).into_iter().filter(|_| running.is_none()));
        found.extend(full_disks(section));
        found.extend(clock_behind(section, file));
    }
    found.push(ports(config, running));
    found.push(machine::open_files("set LimitNOFILE=65536 in the systemd unit"));
    found.extend(machine::unset_clock());
    found
}

fn files(config: &Config) -> Vec<Finding> {
    const SUBJECT: &str = "configuration";
    let faults = check::all(config);
    if faults.is_empty() {
        return vec![Finding::good(
            SUBJECT,
            "all its files and addresses are present and valid",
        )];
    }
    let finding = |fault: check::Fault| {
        let verdict = match fault.consequence {
            Consequence::NotHere | Consequence::Wrong | Consequence::CutOff => Verdict::Bad,
            Consequence::Drawback => Verdict::Poor,
        };
        Finding::told(SUBJECT, verdict, fault.sentence)
    };
    faults.into_iter().map(finding).collect()
}

/// A node that is called by a host name listens on all addresses, so only the name tells whether this is its machine. A member
/// starts all the same: its disks say whose they are, and the server of names may be away.
fn own_name(
    config: &Config,
    section: &StorageSection,
    is_member: bool,
    addresses_of: impl Fn(&str) -> Vec<IpAddr>,
) -> Option<Finding> {
    const SUBJECT: &str = "address";
    let own = config.cluster.nodes.iter().find(|node| node.id == section.node)?;
    let is_everywhere = section.listen_wire.is_some_and(|address| address.ip().is_unspecified());
    if !is_everywhere || own.wire.parse::<SocketAddr>().is_ok() {
        return None;
    }
    let addresses = addresses_of(&own.wire);
    if addresses.iter().copied().any(listening::is_here) {
        return None;
    }
    let (name, _) = own.wire.rsplit_once(':')?;
    let (why, remedy) = match addresses.first() {
        None => (
            format!("the name {name} of node {} does not resolve on this computer", own.id),
            "add it to DNS, or to /etc/hosts on every computer",
        ),
        Some(address) => (
            format!(
                "the name {name} of node {} resolves to {address}, which this computer does not have",
                own.id
            ),
            "copy the folder that was planned for this computer; behind NAT, map the name to a local address in \
             /etc/hosts",
        ),
    };
    Some(if is_member {
        Finding::poor(SUBJECT, why, remedy)
    } else {
        Finding::bad(SUBJECT, why, remedy)
    })
}

/// What `HOST:PORT` stands for here.
fn addresses_of(address: &str) -> Vec<IpAddr> {
    let found = address.to_socket_addrs().into_iter().flatten();
    found.map(|address| address.ip()).collect()
}

/// What a start would make of the node's disks.
fn outlook(config: &Config, section: &StorageSection, file: &Path) -> DiskOutlook {
    // An id that is none is refused when the configuration is read.
    let cluster = config.cluster.id.parse().unwrap_or(ClusterId(0));
    let note = note_beside(file).unwrap_or_default();
    // A start takes an empty folder that is there. Here somebody can still say whether its disk is missing.
    let strict = |device: DeviceConfig| DeviceConfig {
        rule: match device.rule {
            FolderRule::Any => FolderRule::Any,
            FolderRule::Folder | FolderRule::Disk => FolderRule::Disk,
        },
        ..device
    };
    let devices: Vec<_> = devices(config, section).into_iter().map(strict).collect();
    node::disk_outlook(&note, (cluster, NodeId(section.node)), &devices, has_own_file_system)
}

fn disks(section: &StorageSection, seen: &DiskOutlook) -> Vec<Finding> {
    const SUBJECT: &str = "disks";
    if seen.out.is_empty() {
        let good = "all are correctly mounted and writable";
        return vec![Finding::good(SUBJECT, good)];
    }
    let finding = |(id, why): &(DeviceId, String)| {
        let device = section.devices.iter().find(|device| device.id == id.0);
        if let Some(remedy) = device.and_then(|device| former_owner(&device.path)) {
            let verdict = if seen.is_member { Verdict::Poor } else { Verdict::Bad };
            return Finding::told(SUBJECT, verdict, format!("{why}: {remedy}"));
        }
        if seen.is_member {
            let why = format!("{why}: the node starts without device {id}");
            let remedy = "mount its disk, writable for the user that runs the node; the node detects it automatically";
            return Finding::poor(SUBJECT, why, remedy);
        }
        let remedy = format!(
            "mount the disk of device {id} there, writable for the user that runs the node; to use a plain folder on \
             another disk, set `mounted = false` next to its path"
        );
        Finding::bad(SUBJECT, why, remedy)
    };
    seen.out.iter().map(finding).collect()
}

/// What to do with a mounted disk of another user: a reinstalled system may give the service account another number, and
/// nothing that holds data is given to it unasked.
fn former_owner(folder: &Path) -> Option<String> {
    let (owner, user) = (folder.metadata().ok()?.uid(), rustix::process::geteuid());
    let is_foreign = !user.is_root() && owner != user.as_raw() && has_own_file_system(folder).ok()?;
    is_foreign.then(|| {
        format!(
            "its disk belongs to user {owner}; if it is this node's, from an earlier installation, keep its data and run \
             `chown -R {} {}`",
            user.as_raw(),
            terminal::pasted(folder)
        )
    })
}

/// Whether metadata can be written. A member waits for the disk that has it.
fn metadata(section: &StorageSection, is_member: bool) -> Option<Finding> {
    const SUBJECT: &str = "metadata";
    let table = std::fs::read_to_string(FILE_SYSTEMS).unwrap_or_default();
    let folders = SystemFolders(has_own_file_system);
    let wanted = mount_point(&table, &section.metadata_dir).filter(|place| !folders.is_mounted(place));
    if let Some(place) = wanted.filter(|_| !is_member) {
        // Once the disk is there it covers what was begun below it.
        let why = format!(
            "{FILE_SYSTEMS} has a disk for {}, which is not mounted",
            place.display()
        );
        return Some(Finding::bad(SUBJECT, why, "mount it, or remove it from that file"));
    }
    let there = disk::existing_ancestor(&section.metadata_dir);
    let error = SystemFolders(has_own_file_system).probe(&there).err()?;
    let folder = section.metadata_dir.display();
    let why = format!("the metadata folder {folder} is not writable: {error}");
    let remedy = format!("chown {} to the user that runs the node", there.display());
    match error.kind() {
        ErrorKind::StorageFull => None,
        _ if is_member => Some(Finding::poor(SUBJECT, why, remedy)),
        _ => Some(Finding::bad(SUBJECT, why, remedy)),
    }
}

/// The innermost place that a folder lies in for which a table of file systems has one, the system's own aside.
fn mount_point(table: &str, folder: &Path) -> Option<PathBuf> {
    let place = |line: &str| {
        let words: Vec<&str> = line
            .split_whitespace()
            .take_while(|word| !word.starts_with('#'))
            .collect();
        let by_hand = words
            .get(3)
            .is_some_and(|options| options.split(',').any(|option| option == "noauto"));
        let place = PathBuf::from(words.get(1)?.replace("\\040", " "));
        (place.is_absolute() && place != Path::new("/") && folder.starts_with(&place) && !by_hand).then_some(place)
    };
    table
        .lines()
        .filter_map(place)
        .max_by_key(|place| place.components().count())
}

/// Other processes in the node's folders.
fn others(section: &StorageSection) -> Vec<Finding> {
    let devices = section.devices.iter().map(|device| (&device.path, "index/LOCK"));
    let folders = devices.chain([(&section.metadata_dir, "db/LOCK")]);
    let used = folders.filter(|(folder, lock)| is_locked(&folder.join(lock)));
    let finding = |(folder, _): (&FilePath, _)| {
        let why = format!("another process uses the folder {}", folder.display());
        Finding::bad("folders", why, "stop it, or correct the configuration of one of them")
    };
    used.map(finding).collect()
}

fn full_disks(section: &StorageSection) -> Vec<Finding> {
    let devices = section.devices.iter();
    let devices = devices.filter_map(|device| full(&device.path, |total| total / 1000 * (1000 - FULL_PERMILLE)));
    let metadata = disk::existing_ancestor(&section.metadata_dir);
    let metadata = full(&metadata, |total| METADATA_BYTES.min(total / METADATA_PART));
    devices.chain(metadata).collect()
}

/// Tells of a folder with less room than it needs, by the size of its disk.
fn full(folder: &Path, needed: impl Fn(u64) -> u64) -> Option<Finding> {
    let (free, total) = disk::room(folder).ok()?;
    (free < needed(total)).then(|| {
        let (free, total) = (terminal::bytes(free), terminal::bytes(total));
        let why = format!("the disk of {} is full: {free} of {total} are free", folder.display());
        Finding::poor(
            "disk space",
            why,
            "reads and deletes still work; add disks or delete data",
        )
    })
}

/// Whether another process has a database open: they lock this file.
fn is_locked(lock: &Path) -> bool {
    let file = File::open(lock);
    file.is_ok_and(|file| fcntl_getlk(&file, &Flock::from(FlockType::WriteLock)).is_ok_and(|held| held.is_some()))
}

/// Files from the future tell of a clock that has lost the time.
fn clock_behind(section: &StorageSection, file: &Path) -> Option<Finding> {
    let own = [note_beside(file).ok()?, section.metadata_dir.to_path_buf()];
    let written = own
        .iter()
        .filter_map(|path| u64::try_from(path.metadata().ok()?.mtime()).ok());
    let (newest_ms, now_ms) = (written.max()?.saturating_mul(1000), SystemClock.now_ms());
    (newest_ms > now_ms + BEHIND_MS).then(|| {
        let (now, newest) = (terminal::date(now_ms), terminal::date(newest_ms));
        let why = format!("this computer's clock says {now}, which is before the node's last write at {newest}");
        Finding::poor("clock", why, "set it: sudo timedatectl set-ntp true")
    })
}

fn ports(config: &Config, running: Option<u32>) -> Finding {
    const SUBJECT: &str = "ports";
    if let Some(process) = running {
        return Finding::good(SUBJECT, format!("the node is already running as process {process}"));
    }
    let mut held = Vec::new();
    let mut taken = Vec::new();
    for (purpose, address) in listening::exclusive(config) {
        match TcpListener::bind(address) {
            // Kept until all are bound: the configuration may name one twice.
            Ok(listener) => held.push(listener),
            Err(error) if error.kind() == ErrorKind::AddrInUse => taken.push(format!("{address} ({purpose})")),
            // Of an address that is not here the configuration's findings tell, and a unit may have rights of its own.
            Err(_) => {}
        }
    }
    if taken.is_empty() {
        let console = config.served_console().filter(|_| !config.shares_ports());
        for address in console.iter().flat_map(|console| &console.listen) {
            let error = TcpListener::bind(address).err();
            if let Some(error) = error.filter(|error| error.kind() != ErrorKind::PermissionDenied) {
                let why = format!("the node will start without its console at {address}: {error}");
                return Finding::poor(SUBJECT, why, "change ports.console in hosts.toml, or console.listen");
            }
        }
        return Finding::good(SUBJECT, "all are free");
    }
    let why = format!("another program listens on {}", taken.join(", "));
    Finding::bad(SUBJECT, why, "find it with `sudo ss -ltnp`")
}

/// The process that runs with this very configuration.
fn server_of(file: &Path) -> Option<u32> {
    let own = file.metadata().ok()?;
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    let mut ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    ids.find(|id| {
        let process = PathBuf::from(format!("/proc/{id}"));
        let line = std::fs::read(process.join("cmdline")).unwrap_or_default();
        // Its own root and folder: the same name is another file in a container.
        let seen = configuration_of(&line).map(|path| match path.strip_prefix("/") {
            Ok(path) => process.join("root").join(path),
            Err(_) => process.join("cwd").join(path),
        });
        let theirs = seen.and_then(|path| path.metadata().ok());
        theirs.is_some_and(|theirs| (theirs.dev(), theirs.ino()) == (own.dev(), own.ino()))
    })
}

/// What the command line `halo server --config FILE` names.
fn configuration_of(line: &[u8]) -> Option<PathBuf> {
    let words = String::from_utf8_lossy(line);
    let mut words = words.split('\0').skip(1);
    if words.next() != Some("server") {
        return None;
    }
    while let Some(word) = words.next() {
        match word.strip_prefix("--config") {
            Some("") => return words.next().map(PathBuf::from),
            Some(rest) if rest.starts_with('=') => return Some(PathBuf::from(&rest[1..])),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_is_to_be_mounted_above_a_folder_is_found() {
        let table = "# metadata\nUUID=1 / ext4 defaults 0 1\n/dev/sdb /var/lib/halo xfs defaults 0 2\n\
                     /dev/sdc /var/lib/halo/my\\040disk xfs noauto 0 2 # later\n//nas/x none cifs";
        let place = |folder: &str| mount_point(table, Path::new(folder));
        assert_eq!(place("/var/lib/halo/metadata"), Some(PathBuf::from("/var/lib/halo")));
        assert_eq!(place("/var/lib/halo/my disk"), Some(PathBuf::from("/var/lib/halo")));
        assert_eq!(place("/srv/metadata"), None);
    }

    #[test]
    fn a_server_is_known_by_its_configuration() {
        let of = |line: &str| configuration_of(line.replace(' ', "\0").as_bytes());
        let node = Some(PathBuf::from("/etc/halo/node.toml"));
        assert_eq!(of("/usr/bin/halo server --config /etc/halo/node.toml "), node);
        assert_eq!(of("halo server --join-file x --config=/etc/halo/node.toml"), node);
        assert_eq!(of("halo server --check-config"), None);
        assert_eq!(of("vi --config /etc/halo/node.toml"), None);
    }

    #[test]
    fn a_taken_port_is_named_with_its_purpose() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let held = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = held.local_addr().expect("bound");
        let text = format!(
            "version = 1\nroles = [\"proxy\"]\n[cluster]\nid = \"000102030405060708090a0b0c0d0e0f\"\nsecret_file = \"s\"\n\
             at_rest_key_file = \"a\"\nring_file = \"r\"\nnodes = [{{ id = 1, wire = \"127.0.0.1:1\", blobs = \"127.0.0.1:2\" }}]\n\
             [proxy]\nlisten = [\"{address}\"]\n[admin]\nlisten = \"127.0.0.1:0\"\ntoken_file = \"t\"\n"
        );
        let file = dir.path().join("node.toml");
        std::fs::write(&file, text).expect("written");
        let config = halo_config::load::load(&file, std::iter::empty()).expect("good").config;
        let told = ports(&config, None);
        assert_eq!(told.verdict, Verdict::Bad);
        assert!(
            told.found.ends_with(&format!("listens on {address} (S3)")),
            "{}",
            told.found
        );
        let mut with_console = config.clone();
        with_console.proxy = None;
        with_console.console = toml::from_str(&format!("listen = ['{address}']")).ok();
        assert_eq!(
            ports(&with_console, None).verdict,
            Verdict::Poor,
            "the node still starts"
        );
        drop(held);
        assert_eq!(ports(&config, None).verdict, Verdict::Good);
    }

    #[test]
    fn a_node_with_a_host_name_begins_only_on_the_machine_of_that_name() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let file = dir.path().join("node.toml");
        let look = |host: &str, is_member: bool, addresses: &[IpAddr]| {
            let text = format!(
                "version = 1\nroles = [\"storage\"]\n[cluster]\nid = \"000102030405060708090a0b0c0d0e0f\"\nsecret_file = \"s\"\n\
                 at_rest_key_file = \"a\"\nring_file = \"r\"\nnodes = [{{ id = 1, wire = \"{host}:7000\", blobs = \"{host}:7001\" }}]\n\
                 tls = {{ ca_file = \"ca\", certificate_file = \"c\", key_file = \"k\" }}\n\
                 [storage]\nnode = 1\nmetadata_dir = \"m\"\ndevices = [{{ id = 0, path = \"d\" }}]\n\
                 listen_wire = \"0.0.0.0:7000\"\nlisten_blobs = \"0.0.0.0:7001\"\n\
                 [admin]\nlisten = \"127.0.0.1:7080\"\ntoken_file = \"t\"\n"
            );
            std::fs::write(&file, text).expect("written");
            let config = halo_config::load::load(&file, std::iter::empty()).expect("good").config;
            let section = config.storage.as_ref().expect("a node");
            own_name(&config, section, is_member, |_| addresses.to_vec())
        };
        // The second is kept for documentation: no machine has it.
        let (here, elsewhere) = (IpAddr::from([127, 0, 0, 1]), IpAddr::from([192, 0, 2, 1]));
        assert!(look("a", false, &[elsewhere, here]).is_none());
        assert!(
            look("192.0.2.1", false, &[elsewhere]).is_none(),
            "the operator has said where it listens"
        );
        for (addresses, wanted) in [
            (vec![], "the name a of node 1 does not resolve"),
            (
                vec![elsewhere],
                "resolves to 192.0.2.1, which this computer does not have",
            ),
        ] {
            for (is_member, verdict) in [(false, Verdict::Bad), (true, Verdict::Poor)] {
                let told = look("a", is_member, &addresses).expect("said");
                assert!(told.verdict == verdict && told.found.contains(wanted), "{told:?}");
            }
        }
    }

    #[test]
    fn a_lock_that_nobody_holds_is_no_process() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let lock = dir.path().join("LOCK");
        assert!(!is_locked(&lock));
        std::fs::write(&lock, "").expect("written");
        assert!(!is_locked(&lock));
    }
}
