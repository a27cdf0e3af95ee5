//! Turns on forwarding for the host's interfaces, and off again when no agent on this computer needs it.
//!
//! `net.ipv4.ip_forward` is left alone: writing it resets other settings, and its value shows whether someone else wants
//! the host to route. Each agent notes the interfaces whose forwarding was off before it changes them:
//!
//! ```text
//! /run/halo-forwarding/v1-NAMESPACE_INODE-AGENT     one interface name on each line
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::namespace::Namespace;
use crate::{Error, Result, files, names};

const NOTES: &str = "/run/halo-forwarding";
/// An agent's routing rules have two priorities of their own: one in the second block of this size, and one in the third.
const PRIORITIES: u64 = 10_000;
/// Tells them from other programs' rules.
const PROTOCOL: u8 = 248;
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

/// `guard` gets the interfaces that must forward for VMs only. It runs before they start and after they stop forwarding.
pub(crate) fn set(agent: &str, needed: bool, guard: impl FnOnce(&BTreeSet<String>) -> Result) -> Result {
    let _lock = lock_host()?;
    let namespace = fs::metadata("/proc/thread-self/ns/net").map_err(Error::io("identify the host's namespace"))?;
    let prefix = format!("v1-{}-", namespace.ino());
    let note = Path::new(NOTES).join(format!("{prefix}{agent}"));
    let (mut own, mut others) = (BTreeSet::new(), BTreeSet::new());
    for name in files::list(Path::new(NOTES))? {
        let path = Path::new(NOTES).join(&name);
        if name.starts_with(&prefix) && path.extension().is_none() {
            let noted = if path == note { &mut own } else { &mut others };
            noted.extend(files::read(path)?.lines().map(String::from));
        }
    }
    let is_router = is_on("all");
    if is_router || !needed {
        if !is_router {
            own.difference(&others).try_for_each(|link| switch(link, false))?;
        }
        files::remove(&note)?;
        return guard(&BTreeSet::new());
    }
    let mut opened = Namespace::Host.links()?;
    opened.retain(|link| link != "lo" && !link.starts_with("halo") && names::is_plain(link));
    opened.retain(|link| own.contains(link) || others.contains(link) || !is_on(link));
    if opened != own {
        let lines: String = opened.iter().flat_map(|link| [link, "\n"]).collect();
        files::replace(&note, &lines, 0o600)?;
    }
    guard(&opened)?;
    opened.iter().try_for_each(|link| switch(link, true))
}

fn priorities(agent: &str) -> (u64, u64) {
    let allow = PRIORITIES + names::hash(agent) % PRIORITIES;
    (allow, allow + PRIORITIES)
}

/// The commands, one for each routing rule, that let the opened interfaces forward only to these networks. Unlike the host's
/// table, routing rules survive a reload of the firewall, which would otherwise make the host a router for its neighbours.
pub(crate) fn rules(agent: &str, opened: &BTreeSet<String>, destinations: &BTreeSet<String>) -> String {
    let (allow, deny) = priorities(agent);
    let mut commands = String::new();
    for link in opened {
        let mut add = |priority: u64, action: &str| {
            commands += &format!("rule add priority {priority} protocol {PROTOCOL} iif {link} {action}\n");
        };
        // A host with VRFs looks up its own addresses after our rules.
        add(allow, "lookup local");
        for destination in destinations {
            add(allow, &format!("to {destination} lookup main"));
        }
        add(deny, "blackhole");
    }
    commands
}

/// The priority of each routing rule that the agent has, those that deny first.
pub(crate) fn present_rules(agent: &str) -> Result<Vec<u64>> {
    let (allow, deny) = priorities(agent);
    let listed = Namespace::Host.run("ip", &["-4", "-Numeric", "rule", "show"], "")?;
    let own = listed
        .lines()
        .filter(|rule| rule.contains(&format!("proto {PROTOCOL}")));
    let priorities = own.filter_map(|rule| rule.split(':').next()?.parse().ok());
    Ok(priorities.filter(|found| [allow, deny].contains(found)).rev().collect())
}

/// Replaces the agent's routing rules with those of [`rules`].
pub(crate) fn replace_rules(agent: &str, rules: &str) -> Result {
    let present = match present_rules(agent) {
        // A kernel without policy routing has none to remove.
        Err(_) if rules.is_empty() => return Ok(()),
        present => present?,
    };
    let delete = |priority| format!("rule delete priority {priority} protocol {PROTOCOL}\n");
    Namespace::Host.ip(&(present.into_iter().map(delete).collect::<String>() + rules))
}

fn is_on(link: &str) -> bool {
    files::read(format!("/proc/sys/net/ipv4/conf/{link}/forwarding")).is_ok_and(|value| value.trim() != "0")
}

pub(crate) fn switch(link: &str, on: bool) -> Result {
    files::sysctl(&format!("ipv4/conf/{link}/forwarding"), on.into())
}
