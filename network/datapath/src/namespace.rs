//! Network namespaces, and the programs that run in them. A thread enters the namespace and its children inherit it,
//! which is quicker than `ip netns exec` and keeps no mounts busy.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use uuid::Uuid;

use crate::{Error, Result, files};

const MOUNTS: &str = "/run/netns";
const MESSAGE_CHARS_MAX: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Namespace {
    /// That of the calling thread.
    Host,
    Balancer(Uuid),
    Network(Uuid),
    Router(Uuid),
}

impl Namespace {
    /// Those that have a folder in `root`.
    pub(crate) fn owned(root: &Path) -> Result<Vec<Self>> {
        let parse = |name: &String| match name.split_once('-')? {
            ("router", id) => id.parse().ok().map(Self::Router),
            ("balancer", id) => id.parse().ok().map(Self::Balancer),
            _ => name.parse().ok().map(Self::Network),
        };
        let mut places = Vec::from_iter(files::list(root)?.iter().filter_map(parse));
        // A balancer's link would keep its network from being removed.
        places.sort();
        Ok(places)
    }

    fn suffix(self) -> String {
        match self {
            Self::Host => "host".into(),
            Self::Network(id) => id.to_string(),
            Self::Balancer(id) => format!("balancer-{id}"),
            Self::Router(id) => format!("router-{id}"),
        }
    }

    pub(crate) fn folder(self, root: &Path) -> PathBuf {
        root.join(self.suffix())
    }

    pub(crate) fn name(self) -> String {
        format!("halo-{}", self.suffix())
    }

    fn mount(self) -> PathBuf {
        Path::new(MOUNTS).join(self.name())
    }

    /// None unless it exists. After a container's restart the file is left, but nothing is mounted on it.
    pub(crate) fn inode(self) -> Option<u64> {
        let (file, folder) = (fs::metadata(self.mount()).ok()?, fs::metadata(MOUNTS).ok()?);
        (file.dev() != folder.dev()).then(|| file.ino())
    }

    pub(crate) fn create(self) -> Result {
        self.delete()?;
        Self::Host.ip(&format!("netns add {}\n", self.name()))
    }

    pub(crate) fn delete(self) -> Result {
        if !self.mount().exists() {
            return Ok(());
        }
        Self::Host.ip(&format!("netns delete {}\n", self.name()))
    }

    pub(crate) fn enter<T: Send>(self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        if self == Self::Host {
            return work();
        }
        let inside = || {
            File::open(self.mount())
                .and_then(|file| {
                    Ok(move_into_link_name_space(
                        file.as_fd(),
                        Some(LinkNameSpaceType::Network),
                    )?)
                })
                .map_err(Error::io(format!("enter the namespace {}", self.name())))?;
            work()
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().spawn_scoped(scope, inside);
            let result = thread.map_err(Error::io("start a thread"))?.join();
            result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// The names of its links; none if it does not exist.
    pub(crate) fn links(self) -> Result<BTreeSet<String>> {
        if self != Self::Host && self.inode().is_none() {
            return Ok(BTreeSet::new());
        }
        let table = self.enter(|| files::read("/proc/thread-self/net/dev"))?;
        let rows = table.lines().filter_map(|line| line.split_once(':'));
        Ok(rows.map(|(name, _)| name.trim().to_owned()).collect())
    }

    pub(crate) fn delete_links(self, unwanted: impl Fn(&str) -> bool) -> Result {
        for name in self.links()?.iter().filter(|name| unwanted(name)) {
            let deleted = self.ip(&format!("link delete dev {name}\n"));
            // A tap vanishes with its VM, and a VLAN device with its parent.
            if deleted.is_err() && self.links()?.contains(name) {
                return deleted;
            }
        }
        Ok(())
    }

    /// A link's IPv4 addresses, each with its prefix length.
    pub(crate) fn addresses(self, link: &str) -> Result<BTreeSet<String>> {
        let listed = self.run("ip", &["-4", "-oneline", "address", "show", "dev", link], "")?;
        Ok(listed
            .lines()
            .filter_map(|line| word_after(line, "inet"))
            .map(String::from)
            .collect())
    }

    /// One of the values that `ip link show` prints.
    pub(crate) fn link_value(self, link: &str, key: &str) -> Result<String> {
        let listed = self.run("ip", &["link", "show", "dev", link], "")?;
        let value = word_after(&listed, key).map(String::from);
        value.ok_or_else(|| Error::Unavailable(format!("the interface {link} has no {key}")))
    }

    /// The commands that leave a link with exactly these addresses.
    pub(crate) fn address_changes(self, link: &str, wanted: &BTreeSet<String>, options: &str) -> Result<String> {
        let present = self.addresses(link)?;
        let added = wanted
            .difference(&present)
            .map(|new| format!("address add {new} {options} dev {link}\n"));
        let deleted = present
            .difference(wanted)
            .map(|old| format!("address delete {old} dev {link}\n"));
        Ok(added.chain(deleted).collect())
    }

    pub(crate) fn ip(self, commands: &str) -> Result {
        self.batch("ip", "-batch", commands)
    }

    pub(crate) fn bridge(self, commands: &str) -> Result {
        self.batch("bridge", "-batch", commands)
    }

    pub(crate) fn nft(self, commands: &str) -> Result {
        self.batch("nft", "-f", commands)
    }

    pub(crate) fn batch(self, program: &'static str, option: &str, commands: &str) -> Result {
        if commands.is_empty() {
            return Ok(());
        }
        self.run(program, &[option, "-"], commands).map(drop)
    }

    pub(crate) fn run(self, program: &'static str, arguments: &[&str], input: &str) -> Result<String> {
        let output = self.enter(|| {
            let mut command = Command::new(program);
            command.args(arguments).env("LC_ALL", "C");
            let output = memory_file(input).and_then(|file| command.stdin(file).output());
            output.map_err(Error::io(format!("start {program}")))
        })?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        let mut message = errors.split_whitespace().collect::<Vec<_>>().join(" ");
        // A batch names only the number of the line that failed.
        if let Some((reason, number)) = message.split_once(" Command failed -:")
            && let Some((_, line)) = (1..)
                .zip(input.lines())
                .find(|(at, _)| number.parse::<u32>() == Ok(*at))
        {
            message = format!("{reason} ({line})");
        } else if message.is_empty() {
            message = output.status.to_string();
        }
        let message = message.chars().take(MESSAGE_CHARS_MAX).collect();
        Err(Error::Program { program, message })
    }
}

/// With a pipe, a kill of this process could leave `nft` with the half of its input that deletes a filter.
fn memory_file(text: &str) -> io::Result<File> {
    let mut file = File::from(memfd_create("commands", MemfdFlags::CLOEXEC)?);
    file.write_all(text.as_bytes())?;
    file.rewind()?;
    Ok(file)
}

pub(crate) fn word_after<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.split_whitespace().skip_while(|word| *word != key).nth(1)
}

impl fmt::Display for Namespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host => f.write_str("host"),
            Self::Network(id) => write!(f, "network {id}"),
            Self::Balancer(id) => write!(f, "load balancer {id}"),
            Self::Router(id) => write!(f, "router {id}"),
        }
    }
}

/// A new namespace inherits the computer's IPv4 settings, so all that matter are set.
pub(crate) fn set_sysctls(is_router: bool) -> Result {
    for links in files::list("/proc/sys/net/ipv4/conf".as_ref())? {
        for name in [
            "rp_filter",
            "send_redirects",
            "accept_redirects",
            "accept_source_route",
            "proxy_arp",
            "arp_filter",
        ] {
            files::sysctl(&format!("ipv4/conf/{links}/{name}"), 0)?;
        }
        // A router answers ARP only for the addresses of the link that asks, so tenant addresses never show outside.
        for name in ["forwarding", "arp_ignore", "arp_notify"] {
            files::sysctl(&format!("ipv4/conf/{links}/{name}"), is_router.into())?;
        }
    }
    files::sysctl("ipv4/conf/all/arp_announce", 2)?;
    files::sysctl("ipv4/conf/all/promote_secondaries", 1)?;
    files::sysctl("ipv4/fwmark_reflect", 1)?;
    // Writing it again would remove the addresses of the links that have IPv6.
    if files::read("/proc/sys/net/ipv6/conf/all/disable_ipv6")?.trim() == "0" {
        files::sysctl("ipv6/conf/all/disable_ipv6", 1)?;
    }
    files::sysctl("bridge/bridge-nf-call-ip6tables", 1)?;
    files::sysctl("bridge/bridge-nf-call-iptables", 1)
}
