//! Turns on forwarding for the host's interfaces, and off again when no agent on this computer needs it.
//!
//! `net.ipv4.ip_forward` is left alone: writing it resets other settings, and its value shows whether someone else wants
//! the host to route. Each agent notes the interfaces whose forwarding was off before it changes them:
//!
//! ```text
//! /run/halo-forwarding/v1-NAMESPACE_INODE-AGENT     on each line an interface's name, or `/` and its index, which a rename keeps
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;
use socket2::{Domain, Socket, Type};

use crate::namespace::Namespace;
use crate::{Error, Result, files, names};

const NOTES: &str = "/run/halo-forwarding";
const LOCK_WAIT_MAX: Duration = Duration::from_secs(20);

/// Excludes the other agents of this computer. Only root can open the file, so no user can hold the lock.
pub(crate) fn lock_host() -> Result<File> {
    files::make_folder(Path::new(NOTES))?;
    let folder = File::open(NOTES).map_err(Error::io(format!("open {NOTES}")))?;
    let start = Instant::now();
    while let Err(error) = folder.try_lock() {
        if start.elapsed() > LOCK_WAIT_MAX {
            return Err(Error::io(format!("lock {NOTES}, which another agent holds"))(
                error.into(),
            ));
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(folder)
}

/// `guard` gets the interfaces that any agent has opened, which must forward for VMs only. It runs before they start and
/// after they stop forwarding, and returns whether they are guarded. If not, they do not forward.
pub(crate) fn set(agent: &str, needed: bool, guard: impl FnOnce(&BTreeSet<String>) -> Result<bool>) -> Result {
    let _lock = lock_host()?;
    let namespace = fs::metadata("/proc/thread-self/ns/net").map_err(Error::io("identify the host's namespace"))?;
    let prefix = format!("v1-{}-", namespace.ino());
    let note = Path::new(NOTES).join(format!("{prefix}{agent}"));
    if is_on("all") {
        files::remove(&note)?;
        return guard(&BTreeSet::new()).map(drop);
    }
    let mut links = Namespace::Host.links()?;
    links.retain(|link| link != "lo" && !link.starts_with("halo") && names::is_plain(link));
    // Without an index, the name stands for it.
    let with_index = |link: String| (index(&link).unwrap_or_else(|| link.clone()), link);
    let indexes: BTreeMap<_, _> = links.into_iter().map(with_index).collect();
    let (mut own, mut others) = (BTreeSet::new(), BTreeSet::new());
    for name in files::list(Path::new(NOTES))? {
        let path = Path::new(NOTES).join(&name);
        if name.starts_with(&prefix) && path.extension().is_none() {
            let noted = if path == note { &mut own } else { &mut others };
            let text = files::read(path)?;
            let lines: BTreeSet<_> = text.lines().collect();
            let is_noted =
                |(index, link): &(&String, &String)| lines.contains(index.as_str()) || lines.contains(link.as_str());
            noted.extend(indexes.iter().filter(is_noted).map(|(_, link)| link.clone()));
        }
    }
    let mut opened = BTreeSet::new();
    if needed || !others.is_empty() {
        let in_vrfs = links_in_vrfs()?;
        opened.extend(indexes.values().filter(|link| !in_vrfs.contains(*link)).cloned());
        opened.retain(|link| others.contains(link) || needed && (own.contains(link) || !is_on(link)));
    }
    own.difference(&opened).try_for_each(|link| switch(link, false))?;
    if needed {
        let noted = indexes.iter().filter(|(_, link)| opened.contains(*link));
        let lines: String = noted.flat_map(|(index, link)| [link, "\n", index, "\n"]).collect();
        files::replace(&note, &lines, 0o600)?;
    } else {
        files::remove(&note)?;
    }
    let is_guarded = guard(&opened)?;
    if needed || !is_guarded {
        opened.iter().try_for_each(|link| switch(link, is_guarded))?;
    }
    Ok(())
}

/// An interface's index, as a note has it.
fn index(link: &str) -> Option<String> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None).ok()?;
    socket.bind_device(Some(link.as_bytes())).ok()?;
    Some(format!("/{}", socket.device_index_v4().ok()??))
}

/// VRFs and their members. Our routing rules could not guard them without cutting off their own addresses.
fn links_in_vrfs() -> Result<BTreeSet<String>> {
    let has_vrfs = ["/proc/sys/net/vrf", "/sys/module/vrf"].map(Path::new);
    if !has_vrfs.into_iter().any(Path::exists) {
        return Ok(BTreeSet::new());
    }
    let listed = Namespace::Host.run("ip", &["-json", "-details", "link", "show"], "")?;
    let links: Vec<Value> = serde_json::from_str(&listed)
        .map_err(|error| Error::Unavailable(format!("cannot read the output of `ip -json link`: {error}")))?;
    let in_vrfs = links.iter().filter(|link| {
        let info = &link["linkinfo"];
        info["info_kind"] == "vrf" || info["info_slave_kind"] == "vrf"
    });
    Ok(in_vrfs
        .filter_map(|link| link["ifname"].as_str())
        .map(String::from)
        .collect())
}

fn is_on(link: &str) -> bool {
    files::read(format!("/proc/sys/net/ipv4/conf/{link}/forwarding")).is_ok_and(|value| value.trim() != "0")
}

pub(crate) fn switch(link: &str, on: bool) -> Result {
    files::sysctl(&format!("ipv4/conf/{link}/forwarding"), on.into())
}
