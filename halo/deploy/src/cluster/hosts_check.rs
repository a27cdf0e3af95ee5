//! Validation of `hosts.toml` that its types cannot express: duplicate names and addresses, nested disk paths, too few computers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};

use halo_config::{Api, KEY_SHARDS_MAX, Role};

use super::hosts::{Hosts, Https, Machine};
use super::ports::PROXY_S3_PORT;

/// Longest name of a machine, a zone or a cluster: a label of a host name.
const NAME_BYTES_MAX: usize = 63;
/// The most disks that a ring is made ready for: a quarter of a million partitions.
const DISKS_MAX: usize = 4096;

/// Checks everything that this file alone can tell.
///
/// # Errors
/// With the first thing to correct.
pub fn check(hosts: &Hosts) -> Result<(), String> {
    check_name("name", &hosts.name)?;
    check_name("region", &hosts.region)?;
    if let Some(name) = &hosts.public_name {
        check_host("public_name", name)?;
    }
    check_ports(hosts)?;
    if hosts.https == Https::Proxy {
        check_proxy(hosts)?;
    }
    for machine in &hosts.machines {
        check_machine(hosts, machine)?;
    }
    check_different(&hosts.machines)?;
    check_enough(hosts)
}

fn check_proxy(hosts: &Hosts) -> Result<(), String> {
    if hosts.public_name.is_none() {
        return Err("https = \"proxy\" needs public_name, the reverse proxy's hostname".to_owned());
    }
    let ports = &hosts.ports;
    let others = Api::all().filter(|api| *api != Api::S3).map(|api| ports.of(api));
    if others.chain([ports.console()]).any(|port| port == PROXY_S3_PORT) {
        return Err(format!(
            "with https = \"proxy\", port {PROXY_S3_PORT} is for S3: give the other APIs other ports"
        ));
    }
    Ok(())
}

fn check_machine(hosts: &Hosts, machine: &Machine) -> Result<(), String> {
    let name = &machine.name;
    check_name("a computer's name", name)?;
    check_name("a zone", machine.zone())?;
    check_host(&format!("address of computer {name}"), &machine.address)?;
    if machine.roles.is_empty() {
        return Err(format!(
            "computer {name} has no role: list at least one, or omit roles to enable all"
        ));
    }
    match (machine.is_storage(), machine.disks.is_empty()) {
        (true, true) => {
            return Err(format!(
                "computer {name} has no disks: list their mount points, or give it roles without \"storage\""
            ));
        }
        (false, false) => return Err(format!("computer {name} has disks, but not the role \"storage\"")),
        _ => {}
    }
    if !machine.weight.is_finite() || machine.weight <= 0.0 {
        return Err(format!("weight of computer {name} must be above 0"));
    }
    if hosts.https == Https::Own {
        hosts.own_certificate(machine).map_err(|error| error.to_string())?;
    }
    check_folders(hosts, machine)
}

/// Each disk is a file system of its own: a folder within another one would be on the same, or in its way.
fn check_folders(hosts: &Hosts, machine: &Machine) -> Result<(), String> {
    if !machine.is_storage() {
        return Ok(());
    }
    let name = &machine.name;
    let mut seen: Vec<(PathBuf, &str)> = Vec::new();
    let folders = std::iter::once(hosts.metadata_of(machine)).chain(machine.disks.iter().map(String::as_str));
    for text in folders {
        let path: PathBuf = Path::new(text).components().collect();
        if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
            return Err(format!("computer {name}: {text} must be an absolute path"));
        }
        let near = |(other, _): &&(PathBuf, &str)| other.starts_with(&path) || path.starts_with(other);
        if let Some((other, given)) = seen.iter().find(near) {
            return Err(if *other == path {
                format!("computer {name} lists {text} twice: each disk needs its own mount point")
            } else {
                format!("computer {name}: the paths {given} and {text} are nested; each needs its own mount point")
            });
        }
        seen.push((path, text));
    }
    Ok(())
}

fn check_different(machines: &[Machine]) -> Result<(), String> {
    let (mut names, mut addresses) = (BTreeSet::new(), BTreeMap::new());
    for machine in machines {
        let name = &machine.name;
        // Folders are named after them, also on file systems that do not know large letters from small ones.
        if !names.insert(name.to_lowercase()) {
            return Err(format!("two computers are called {name}"));
        }
        let address = machine.ip().map_or_else(
            || machine.address.trim_end_matches('.').to_lowercase(),
            |ip| ip.to_string(),
        );
        if let Some(other) = addresses.insert(address, name) {
            return Err(format!(
                "computers {other} and {name} have the same address, {}",
                machine.address
            ));
        }
    }
    let is_local = |machine: &&Machine| machine.ip().is_some_and(|ip| ip.is_loopback());
    match machines.iter().find(is_local) {
        Some(local) if !machines.iter().all(|machine| is_local(&machine)) => Err(format!(
            "computer {} has the address {}, which the other computers cannot reach",
            local.name, local.address
        )),
        _ => Ok(()),
    }
}

fn check_enough(hosts: &Hosts) -> Result<(), String> {
    let storage = hosts.machines.iter().filter(|machine| machine.is_storage()).count();
    if hosts.machines.is_empty() {
        return Err(
            "the file has no [[machine]] section; `halo cluster plan --example` prints a complete example".to_owned(),
        );
    }
    if !(1..=KEY_SHARDS_MAX).contains(&hosts.key_shards) {
        return Err(format!("key_shards must be from 1 to {KEY_SHARDS_MAX}"));
    }
    if hosts.expected_disks > DISKS_MAX {
        return Err(format!("expected_disks must be at most {DISKS_MAX}"));
    }
    if hosts.copies == 0 {
        return Err("copies must be at least 1".to_owned());
    }
    if !node::metadata_copies::CHOICES.contains(&hosts.metadata_copies) {
        return Err("metadata_copies must be 3 or 5".to_owned());
    }
    if hosts.metadata_copies > storage.max(node::shard::VOTERS_MIN) {
        return Err(format!(
            "{} copies of the metadata need as many computers with disks, but the file has {storage}: add more, or set \
             metadata_copies = 3",
            hosts.metadata_copies
        ));
    }
    if storage < hosts.copies {
        return Err(format!(
            "{} copies of every object need as many computers with disks, but the file has {storage}: add more, or \
             for a new cluster set copies = {} above the first [[machine]]; to replace a lost computer, use \
             --replaced NAME",
            hosts.copies,
            storage.max(1)
        ));
    }
    for (role, name) in [(Role::Proxy, "proxy"), (Role::Identity, "identity")] {
        if !hosts.machines.iter().any(|machine| machine.roles.contains(&role)) {
            return Err(format!("no computer has the role \"{name}\", which clients need"));
        }
    }
    Ok(())
}

fn check_ports(hosts: &Hosts) -> Result<(), String> {
    let mut seen = BTreeMap::new();
    for (name, port) in hosts.ports.all() {
        if port == 0 {
            return Err(format!("ports.{name} must be from 1 to 65535"));
        }
        if let Some(other) = seen.insert(port, name) {
            return Err(format!("ports.{other} and ports.{name} are both {port}"));
        }
    }
    Ok(())
}

/// Names become folders, and stand in lines for a shell.
pub(crate) fn check_name(what: &str, name: &str) -> Result<(), String> {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let begins_well = name.as_bytes().first().is_some_and(u8::is_ascii_alphanumeric);
    if begins_well && name.len() <= NAME_BYTES_MAX && name.bytes().all(plain) {
        return Ok(());
    }
    Err(format!(
        "{what} is \"{name}\": it must be 1 to {NAME_BYTES_MAX} letters, digits, '-', '_' and '.', starting with a \
         letter or digit"
    ))
}

/// An IP address or a host name, without scheme and port.
pub(crate) fn check_host(what: &str, host: &str) -> Result<(), String> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return if ip.is_unspecified() || ip.is_multicast() {
            Err(format!("{what} is {host}, which is not a reachable address"))
        } else {
            Ok(())
        };
    }
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let mut labels = host.trim_end_matches('.').split('.');
    // What ends with a number is meant to be an address, and is a wrong one.
    let numeric = labels
        .next_back()
        .is_none_or(|label| label.bytes().all(|byte| byte.is_ascii_digit()));
    if host.len() <= 253 && !numeric && !host.starts_with('-') && host.bytes().all(plain) {
        return Ok(());
    }
    Err(format!(
        "{what} is \"{host}\": it must be an IP address or a host name, without a port"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const THREE: &str = r#"
name = "photos"
[[machine]]
name = "a"
address = "10.0.0.1"
disks = ["/srv/d1"]
[[machine]]
name = "b"
address = "10.0.0.2"
disks = ["/srv/d1"]
[[machine]]
name = "c"
address = "10.0.0.3"
disks = ["/srv/d1"]
"#;

    fn said(text: &str) -> String {
        match Hosts::read(text.as_bytes()) {
            Ok(_) => "good".to_owned(),
            Err(error) => format!("{error:#}"),
        }
    }

    #[test]
    fn the_example_is_good_also_as_windows_saves_it() {
        let example = include_str!("example.toml");
        assert_eq!(said(example), "good");
        assert_eq!(said(&format!("\u{feff}{}", example.replace('\n', "\r\n"))), "good");
        let utf16: Vec<u8> = example.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let refused = Hosts::read(&utf16).expect_err("refused").to_string();
        assert_eq!(refused, "the text is in UTF-16; save it as UTF-8");
    }

    #[test]
    fn each_mistake_is_named() {
        assert_eq!(said(THREE), "good");
        for (from, to, wanted) in [
            (
                "10.0.0.2",
                "10.0.0.1",
                "computers a and b have the same address, 10.0.0.1",
            ),
            ("10.0.0.2", "10.0.0.2:7000", "without a port"),
            ("10.0.0.2", "10.0.0.256", "must be an IP address"),
            ("10.0.0.2", "0.0.0.0", "not a reachable address"),
            ("10.0.0.2", "127.0.0.1", "which the other computers cannot reach"),
            ("\"b\"", "\"A\"", "two computers are called A"),
            ("\"b\"", "\"../b\"", "a computer's name is \"../b\""),
            ("\"photos\"", "\"my photos\"", "name is \"my photos\""),
            (
                "\"/srv/d1\"",
                "\"/srv/d1\", \"/srv//d1/\"",
                "computer a lists /srv//d1/ twice",
            ),
            ("\"/srv/d1\"", "\"/srv/d1\", \"/srv/d1/x\"", "are nested"),
            ("\"/srv/d1\"", "\"/var/lib/halo\"", "are nested"),
            ("\"/srv/d1\"", "\"srv/d1\"", "must be an absolute path"),
            ("\"/srv/d1\"", "", "computer a has no disks"),
            ("name = \"photos\"", "ports.console = 9000", "ports.console are both"),
            (
                "name = \"photos\"",
                "ports = { network = 9696, s3 = 9696 }",
                "ports.network are both",
            ),
            ("disks", "diks", "unknown field `diks`"),
            ("name = \"photos\"", "ports.s4 = 1", "unknown field `s4`"),
            (
                "name = \"photos\"",
                "copies = 4",
                "need as many computers with disks, but the file has 3",
            ),
            (
                "name = \"photos\"",
                "https = \"own\"",
                "needs certificate_file and key_file",
            ),
            ("name = \"photos\"", "https = \"proxy\"", "needs public_name"),
            (
                "name = \"photos\"",
                "https = \"proxy\"\npublic_name = \"p\"\nports.swift = 443",
                "port 443 is for S3",
            ),
            ("name = \"photos\"", "https = \"yes\"", "unknown variant `yes`"),
            (
                "name = \"photos\"",
                "ports = { s3 = 7000 }",
                "ports.calls and ports.s3 are both 7000",
            ),
        ] {
            let said = said(&THREE.replacen(from, to, 1));
            assert!(said.contains(wanted), "{to}: {said}");
        }
    }
}
