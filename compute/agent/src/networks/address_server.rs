//! The DHCP server of one network: dnsmasq with fixed leases, and nothing else. It also knows the machines' names.
//!
//! It reads no file of the host, asks no other name server, and hands out no address that is not in its list.

use std::fmt::Write as _;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use compute_protocol::Network;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::ip::{BRIDGE, namespace, run};
use super::{Lease, NetworkError};
use crate::data_folder::{replace, there};

/// Bytes of a DNS label.
const LABEL_BYTES_MAX: usize = 63;
/// How long a server may take to end.
const END_MAX: Duration = Duration::from_secs(5);

/// The files of one network's server.
pub(super) struct AddressServer {
    folder: PathBuf,
}

/// What a change of the leases asks of a running server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Nothing.
    Same,
    /// Read the list again.
    Grown,
    /// Forget what was handed out: an address that comes back under another card is refused to it otherwise.
    Shrunk,
}

impl Change {
    pub(super) fn between(old: &[Lease], new: &[Lease]) -> Self {
        match (old.iter().all(|lease| new.contains(lease)), old.len() == new.len()) {
            (true, true) => Self::Same,
            (true, false) => Self::Grown,
            (false, _) => Self::Shrunk,
        }
    }
}

impl AddressServer {
    pub(super) fn new(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
        }
    }

    /// Makes it serve `leases`, in whatever state it is.
    pub(super) fn serve(&self, network: &Network, leases: &[Lease], change: Change) -> Result<(), NetworkError> {
        let (path, list) = (self.file("hosts"), hosts(leases));
        // An earlier release may have written the same leases differently.
        let same = fs::read_to_string(&path).is_ok_and(|before| before == list);
        replace(&path, list.as_bytes(), 0o644).map_err(writing)?;
        match (self.process(), change) {
            (Some(_), Change::Same) if same => Ok(()),
            (Some(process), Change::Same | Change::Grown) => {
                signal(process, Signal::HUP);
                Ok(())
            }
            (Some(_), Change::Shrunk) => {
                self.end();
                self.start(network, leases)
            }
            (None, _) => self.start(network, leases),
        }
    }

    /// Whether it runs.
    pub(super) fn runs(&self) -> bool {
        self.process().is_some()
    }

    /// Ends it, and waits for that.
    pub(super) fn end(&self) {
        let Some(process) = self.process() else { return };
        signal(process, Signal::TERM);
        let asked = Instant::now();
        while self.runs() && asked.elapsed() < END_MAX {
            std::thread::sleep(Duration::from_millis(5));
        }
        if let Some(process) = self.process() {
            signal(process, Signal::KILL);
        }
    }

    fn start(&self, network: &Network, leases: &[Lease]) -> Result<(), NetworkError> {
        let kept = there(fs::read_to_string(self.file("leases"))).map_err(writing)?;
        let kept = still_leased(&kept.unwrap_or_default(), leases);
        replace(&self.file("leases"), kept.as_bytes(), 0o644).map_err(writing)?;
        replace(&self.file("dnsmasq.conf"), self.settings(network).as_bytes(), 0o644).map_err(writing)?;
        // dnsmasq gives up root and reads its list again as a user of its own.
        fs::set_permissions(&self.folder, fs::Permissions::from_mode(0o711)).map_err(writing)?;
        let settings = format!("--conf-file={}", self.file("dnsmasq.conf").display());
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &namespace(network.id), "dnsmasq", &settings]);
        run("dnsmasq", &mut command)
    }

    fn settings(&self, network: &Network) -> String {
        let file = |name| self.file(name).display().to_string();
        let (first, mask) = (network.cidr.network(), network.cidr.netmask());
        // Without a value an option is not sent at all.
        let gateway = network.gateway.map(|address| format!(",{address}")).unwrap_or_default();
        let mut text = format!(
            "interface={BRIDGE}\nexcept-interface=lo\nbind-interfaces\n\
             no-resolv\nno-hosts\nno-ping\ndhcp-authoritative\n\
             dhcp-range={first},static,{mask},1d\n\
             dhcp-option=option:router{gateway}\ndhcp-option-force=option:mtu,{}\n\
             dhcp-hostsfile={}\ndhcp-leasefile={}\npid-file={}\n",
            network.mtu,
            file("hosts"),
            file("leases"),
            file("pid"),
        );
        if !network.name_servers.is_empty() {
            let servers: Vec<String> = network.name_servers.iter().map(Ipv4Addr::to_string).collect();
            let _ = writeln!(text, "dhcp-option=option:dns-server,{}", servers.join(","));
        }
        text
    }

    /// The running server. A number that another process has by now is none: it would not name our settings.
    fn process(&self) -> Option<Pid> {
        let number = fs::read_to_string(self.file("pid")).ok()?.trim().parse().ok()?;
        let command = fs::read(format!("/proc/{number}/cmdline")).ok()?;
        let settings = self.file("dnsmasq.conf").display().to_string();
        let ours = String::from_utf8_lossy(&command).contains(&settings);
        ours.then(|| Pid::from_raw(number)).flatten()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }
}

/// The list that dnsmasq reads: card, address, and the name where it is one.
fn hosts(leases: &[Lease]) -> String {
    let mut text = String::new();
    for lease in leases {
        let name = if is_label(&lease.hostname) {
            format!(",{}", lease.hostname)
        } else {
            String::new()
        };
        let _ = writeln!(text, "{},{}{name}", lease.mac, lease.address);
    }
    text
}

/// Letters, digits and hyphens: whatever else a hostname brings would be read as settings. So would `ignore`, and lease
/// times such as `10`, `5m` and `infinite`.
fn is_label(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let lower = name.to_ascii_lowercase();
    let number = lower.strip_suffix(['s', 'm', 'h', 'd', 'w']).unwrap_or(&lower);
    (1..=LABEL_BYTES_MAX).contains(&name.len())
        && name.bytes().all(plain)
        && !name.starts_with('-')
        && !number.bytes().all(|byte| byte.is_ascii_digit())
        && !matches!(name, "ignore" | "infinite")
}

/// What was handed out, without the addresses whose cards are gone. A line is `expiry mac address name id`.
fn still_leased(kept: &str, leases: &[Lease]) -> String {
    let stays = |line: &&str| {
        let mut words = line.split(' ').skip(1);
        let (mac, address) = (words.next(), words.next());
        leases.iter().any(|lease| {
            mac == Some(lease.mac.to_string().as_str()) && address == Some(lease.address.to_string().as_str())
        })
    };
    kept.lines().filter(stays).flat_map(|line| [line, "\n"]).collect()
}

fn signal(process: Pid, signal: Signal) {
    // A process that ended meanwhile needs no signal.
    if let Ok(handle) = pidfd_open(process, PidfdFlags::empty()) {
        let _ = pidfd_send_signal(handle, signal);
    }
}

fn writing(source: std::io::Error) -> NetworkError {
    NetworkError::Host {
        doing: "the network's files cannot be written",
        source,
    }
}

#[cfg(test)]
mod tests {
    use compute_protocol::Mac;
    use uuid::Uuid;

    use super::*;
    use crate::wishes::network;

    fn lease(number: u8, hostname: &str) -> Lease {
        Lease {
            mac: Mac([0xfa, 0x16, 0x3e, 0, 0, number]),
            address: Ipv4Addr::new(10, 0, 0, number),
            machine: Uuid::from_u128(number.into()),
            hostname: hostname.into(),
        }
    }

    #[test]
    fn a_hostname_never_becomes_a_setting() {
        let names = [
            "vm-1",
            "",
            "a,set:x",
            "a\ndhcp-script=/x",
            "ignore me",
            "-a",
            "10",
            "ignore",
            "infinite",
            "5m",
            "12H",
            "1w",
            "é",
            &"x".repeat(64),
        ];
        let leases: Vec<Lease> = (1..).zip(names).map(|(number, name)| lease(number, name)).collect();
        let text = hosts(&leases);
        assert_eq!(text.lines().next(), Some("fa:16:3e:00:00:01,10.0.0.1,vm-1"));
        assert_eq!(text.lines().count(), names.len());
        for line in text.lines().skip(1) {
            assert_eq!(line.split(',').count(), 2, "{line}");
        }
    }

    #[test]
    fn addresses_come_from_the_list_alone() {
        let server = AddressServer::new(Path::new("/n"));
        let mut network = network(7);
        let text = server.settings(&network);
        for line in [
            "dhcp-range=10.0.7.0,static,255.255.255.0,1d",
            "dhcp-option=option:router",
            "no-resolv",
            "no-hosts",
            "dhcp-hostsfile=/n/hosts",
        ] {
            assert!(text.lines().any(|other| other == line), "{line} in {text}");
        }
        network.gateway = Some(Ipv4Addr::new(10, 0, 7, 1));
        network.name_servers = vec![Ipv4Addr::new(10, 0, 7, 2), Ipv4Addr::new(10, 0, 7, 3)];
        let text = server.settings(&network);
        assert!(text.contains("option:router,10.0.7.1\n"), "{text}");
        assert!(text.contains("option:dns-server,10.0.7.2,10.0.7.3\n"), "{text}");
    }

    #[test]
    fn an_address_that_changes_hands_is_forgotten() {
        let (one, both, other) = ([lease(1, "a")], [lease(1, "a"), lease(2, "b")], [lease(2, "b")]);
        assert_eq!(Change::between(&one, &one), Change::Same);
        assert_eq!(Change::between(&one, &both), Change::Grown);
        assert_eq!(Change::between(&both, &one), Change::Shrunk);
        assert_eq!(Change::between(&one, &other), Change::Shrunk);
        let kept = "1 fa:16:3e:00:00:01 10.0.0.1 a 01:fa\n1 fa:16:3e:00:00:09 10.0.0.2 b *\n";
        assert_eq!(still_leased(kept, &one), "1 fa:16:3e:00:00:01 10.0.0.1 a 01:fa\n");
    }
}
