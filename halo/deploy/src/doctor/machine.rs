//! Checks this computer's limits, memory, clock, ports and clients.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::Command;

use halo_cli::terminal;

use super::Finding;
use crate::up::plan::{FromBase, Layout, MOVABLE_API, PlannedProcess, Shape, plan};

const CLOCK: &str = "clock";
/// Files and sockets a node may need: segments, RocksDB's tables, connections.
const OPEN_FILES_MIN: u64 = 1024;
const OPEN_FILES_WISHED: u64 = 8192;
/// Memory for the processes of `halo up`.
const MEMORY_MIN: u64 = 1 << 30;
const MEMORY_WISHED: u64 = 3 << 30;

/// A client worth having, with the command that installs it on Debian and Ubuntu.
const CLIENTS: [(&str, &str); 6] = [
    ("aws", "sudo apt-get install pipx && pipx install awscli"),
    (
        "openstack",
        "sudo apt-get install pipx && pipx install python-openstackclient",
    ),
    ("restic", "sudo apt-get install restic"),
    ("rclone", "sudo apt-get install rclone"),
    ("s3cmd", "sudo apt-get install s3cmd"),
    ("duplicity", "sudo apt-get install duplicity"),
];

/// `raise` says how this machine gives more.
pub(super) fn open_files(raise: &str) -> Finding {
    const SUBJECT: &str = "open files";
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    // Without a limit the kernel's own is far above what is needed.
    let (now, most) = (limit.current.unwrap_or(u64::MAX), limit.maximum.unwrap_or(u64::MAX));
    let found = format!(
        "{} open files per process, can be raised to {}",
        count(now),
        count(most)
    );
    let most_text = if most == u64::MAX {
        "65536".to_owned()
    } else {
        most.min(65_536).to_string()
    };
    if most < OPEN_FILES_WISHED {
        return if most < OPEN_FILES_MIN {
            Finding::bad(SUBJECT, found, raise)
        } else {
            Finding::poor(SUBJECT, found, raise)
        };
    }
    if now < OPEN_FILES_MIN {
        return Finding::poor(SUBJECT, found, format!("ulimit -n {most_text}"));
    }
    Finding::good(SUBJECT, found)
}

fn count(limit: u64) -> String {
    if limit == u64::MAX {
        "unlimited".to_owned()
    } else {
        limit.to_string()
    }
}

/// `free_some` says how there is more.
pub(super) fn memory(free_some: &str) -> Finding {
    const SUBJECT: &str = "memory";
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let Some(available) = available_bytes(&text) else {
        return Finding::poor(SUBJECT, "unknown: /proc/meminfo cannot be read", "free -h");
    };
    let found = format!("{} available", terminal::bytes(available));
    if available < MEMORY_MIN {
        Finding::bad(SUBJECT, found, free_some)
    } else if available < MEMORY_WISHED {
        Finding::poor(SUBJECT, found, free_some)
    } else {
        Finding::good(SUBJECT, found)
    }
}

fn available_bytes(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find(|line| line.starts_with("MemAvailable:"))?;
    line.split_whitespace().nth(1)?.parse::<u64>().ok()?.checked_mul(1024)
}

pub(super) fn clock() -> Finding {
    match is_set_by_network() {
        Some(true) => Finding::good(CLOCK, "synchronized with NTP"),
        Some(false) => not_set_by_network(),
        None => Finding::poor(
            CLOCK,
            "NTP status is unknown: requests are rejected when client and server clocks differ by 15 minutes",
            "sudo apt-get install chrony",
        ),
    }
}

/// Tells of a clock that certainly is not kept by the network.
pub(super) fn unset_clock() -> Option<Finding> {
    (is_set_by_network() == Some(false)).then(not_set_by_network)
}

fn not_set_by_network() -> Finding {
    Finding::poor(
        CLOCK,
        "the clock is not synchronized with NTP: requests are rejected when client and server clocks differ by 15 \
         minutes",
        "sudo timedatectl set-ntp true",
    )
}

fn is_set_by_network() -> Option<bool> {
    let answer = Command::new("timedatectl")
        .args(["show", "--property=NTPSynchronized", "--value"])
        .output();
    match String::from_utf8_lossy(&answer.ok()?.stdout).trim() {
        "yes" => Some(true),
        "no" => Some(false),
        _ => None,
    }
}

pub(super) fn ports(base: u16, cluster_exists: bool) -> Finding {
    const SUBJECT: &str = "ports";
    if cluster_exists {
        return Finding::good(SUBJECT, "already assigned to the cluster in this folder");
    }
    let shape = match Shape::usual() {
        Ok(shape) => shape,
        Err(error) => return Finding::bad("environment", error.to_string(), "unset HALO_UP_PROXY"),
    };
    let layout = Layout {
        nodes: 3,
        devices_per_node: 1,
        shape,
        tls: false,
        region: String::new(),
    };
    let Some(planned) = plan(String::new(), &layout, &mut FromBase(base)) else {
        return Finding::bad(
            SUBJECT,
            format!("there are not enough ports above {base}"),
            "halo up --port-base 0",
        );
    };
    let addresses = planned.processes.iter().flat_map(PlannedProcess::addresses);
    let taken: Vec<String> = addresses
        .collect::<BTreeSet<_>>()
        .into_iter()
        .filter(|(purpose, address)| *purpose != MOVABLE_API.title && TcpListener::bind(address).is_err())
        .map(|(purpose, address)| format!("{} ({purpose})", address.port()))
        .collect();
    let console = base.saturating_add(crate::up::console::ABOVE_S3);
    if taken.is_empty() && TcpListener::bind(("127.0.0.1", console)).is_err() {
        Finding::good(
            SUBJECT,
            format!("only {console} is in use, so the console will get another port"),
        )
    } else if taken.is_empty() {
        Finding::good(SUBJECT, format!("the required ports from {base} are free"))
    } else {
        Finding::bad(
            SUBJECT,
            format!("in use: {}", taken.join(", ")),
            "halo up --port-base 0",
        )
    }
}

pub(super) fn clients() -> Vec<Finding> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = |name: &str| {
        std::env::split_paths(&path)
            .map(|folder| folder.join(name))
            .find(|file| file.is_file())
    };
    let check = |(name, remedy): (&'static str, &str)| match found(name) {
        Some(file) => Finding::good(name, file.display().to_string()),
        None => Finding::poor(name, "not installed; only needed if you use it", remedy),
    };
    CLIENTS.into_iter().map(check).collect()
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;

    #[test]
    fn available_memory_is_read() {
        assert_eq!(
            available_bytes("MemTotal: 5 kB\nMemAvailable:   2048 kB\n"),
            Some(2 << 20)
        );
        assert_eq!(available_bytes("nothing"), None);
    }

    #[test]
    fn a_taken_port_is_named() {
        // Whoever holds the port, this test or another program: it is taken.
        let holder = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
        let port = holder.local_addr().expect("bound").port();
        if port <= u16::MAX - 400 {
            let finding = ports(port, false);
            assert_eq!(finding.verdict, Verdict::Bad);
            assert!(finding.found.contains(&port.to_string()), "{}", finding.found);
        }
    }
}
