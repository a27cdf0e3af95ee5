//! Finds out which user listens on a local port. While the node is down, any local user could bind its port and would receive
//! the admin secrets.
//!
//! ```text
//! /proc/net/tcp    sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid ...
//!                   0: 0100007F:1BA8 00000000:0000 0A 00000000:00000000 00:00000000 00000000   107 ...
//! ```
//! `/proc/net/tcp6` has the same format, and also lists dual-stack sockets.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, ensure};
use url::Url;

/// A socket that listens, in the table's words.
const LISTENS: &str = "0A";
const ROOT: u32 = 0;
/// The endings of the files that a node writes beside its configuration.
const NOTES: [&str; 2] = ["member", "addresses"];

/// Where this machine's node takes administration. Only root, the caller and the user that runs the node are told the secrets
/// of its configuration.
#[derive(Clone, Copy, Debug)]
pub struct NodePort {
    address: SocketAddr,
    owner: u32,
}

/// Whose program takes the connections to a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// Somebody who may know the secrets; or the system does not tell.
    Trusted,
    /// Nobody, so anybody may by the time that a connection is made.
    Nobody,
    Stranger,
}

impl NodePort {
    /// That of the node whose configuration lies in `node_file`.
    ///
    /// # Errors
    /// When the owner of that file names somebody else's secret as `token_file`.
    pub fn of(address: SocketAddr, node_file: &Path, token_file: &Path) -> anyhow::Result<Self> {
        let look = |file: &Path| file.metadata().with_context(|| file.display().to_string());
        let (author, token) = (look(node_file)?.uid(), look(token_file)?);
        let is_roots = token.uid() == ROOT && token.nlink() == 1;
        let service = service_account(node_file, author, token_file).filter(|_| is_roots);
        let owner = service.unwrap_or(token.uid());
        // That user may have written another path there, for root to read.
        ensure!(
            [ROOT, owner].contains(&author),
            "{} does not belong to the owner of {}, which refers to it",
            token_file.display(),
            node_file.display()
        );
        Ok(Self { address, owner })
    }

    /// That of a process of the user `owner`.
    #[must_use]
    pub fn new(address: SocketAddr, owner: u32) -> Self {
        Self { address, owner }
    }

    pub(super) fn url(self) -> Url {
        // A URL has no place for the zone of an IPv6 address.
        let address = SocketAddr::new(self.address.ip(), self.address.port());
        Url::parse(&format!("http://{address}")).expect("an address and a port make a URL")
    }

    /// Who listens there now.
    pub(super) fn holder(self) -> Holder {
        let Ok(four) = std::fs::read_to_string("/proc/net/tcp") else {
            return Holder::Trusted;
        };
        let six = std::fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
        let trusted = [ROOT, rustix::process::geteuid().as_raw(), self.owner];
        holder(&[four, six].concat(), self.address, &trusted)
    }
}

/// Who runs a node whose files root has replaced: the owner of their folder, or else of the notes that the node wrote there.
/// Its next start gives that user the files anyway, but only those that really lie in the folder.
fn service_account(node_file: &Path, author: u32, token_file: &Path) -> Option<u32> {
    let folder = std::path::absolute(node_file).ok()?.parent()?.canonicalize().ok()?;
    if !token_file.canonicalize().ok()?.starts_with(&folder) {
        return None;
    }
    let folder = folder.metadata().ok()?;
    if folder.uid() != ROOT {
        return Some(folder.uid());
    }
    // Anybody may leave a note in a folder that others can write to.
    if author != ROOT || folder.mode() & 0o022 != 0 {
        return None;
    }
    let notes = NOTES
        .iter()
        .filter_map(|ending| node_file.with_extension(ending).symlink_metadata().ok());
    notes.map(|note| note.uid()).find(|owner| *owner != ROOT)
}

/// Who takes connections to an address, by the tables. The socket that names it most exactly gets them.
fn holder(tables: &str, address: SocketAddr, trusted: &[u32]) -> Holder {
    let (all_four, all) = (IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED));
    let ips = match address.ip().to_canonical() {
        ip if ip == all_four => vec![IpAddr::V4(Ipv4Addr::LOCALHOST), all_four, all],
        ip if ip == all => vec![IpAddr::V6(Ipv6Addr::LOCALHOST), all],
        ip if ip.is_ipv4() => vec![ip, all_four, all],
        ip => vec![ip, all],
    };
    let listeners: Vec<(SocketAddr, u32)> = tables.lines().filter_map(listener).collect();
    for ip in ips {
        let at = SocketAddr::new(ip, address.port());
        let users: Vec<u32> = listeners.iter().filter(|one| one.0 == at).map(|one| one.1).collect();
        if users.iter().any(|user| !trusted.contains(user)) {
            return Holder::Stranger;
        }
        if !users.is_empty() {
            return Holder::Trusted;
        }
    }
    Holder::Nobody
}

/// The address and the user of a line's socket, if that listens.
fn listener(line: &str) -> Option<(SocketAddr, u32)> {
    let words: Vec<&str> = line.split_whitespace().collect();
    if words.get(3) != Some(&LISTENS) {
        return None;
    }
    let (ip, port) = words.get(1)?.split_once(':')?;
    // Each four bytes are written as one number of this processor.
    let mut bytes = Vec::new();
    for at in (0..ip.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(four) => IpAddr::from(four),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes.as_slice()).ok()?).to_canonical(),
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    Some((SocketAddr::new(ip, port), words.get(7)?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_listener_of_a_port_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("port 0 is free");
        let address = listener.local_addr().expect("bound");
        let table = std::fs::read_to_string("/proc/net/tcp").expect("a table");
        let own = rustix::process::geteuid().as_raw();
        assert_eq!(holder(&table, address, &[own]), Holder::Trusted);
        assert_eq!(holder(&table, address, &[]), Holder::Stranger);
    }

    /// The line of a user's socket that listens on port 7080.
    fn line(ip: &str, user: u32) -> String {
        let bytes = match ip.parse().expect("an address") {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        let numbers = bytes.chunks(4).map(|four| four.try_into().expect("four bytes"));
        let words: Vec<String> = numbers
            .map(|four| format!("{:08X}", u32::from_ne_bytes(four)))
            .collect();
        format!("0: {}:1BA8 0:0000 0A 0:0 00:0 0 {user} 0 1\n", words.concat())
    }

    #[test]
    fn a_stranger_is_seen_at_every_address_that_takes_the_connection() {
        let found = |tables: &str, to: &str| holder(tables, to.parse().expect("an address"), &[107]);
        for (listens, to) in [
            ("127.0.0.1", "127.0.0.1:7080"),
            ("0.0.0.0", "127.0.0.1:7080"),
            ("::", "127.0.0.1:7080"),
            ("::ffff:127.0.0.1", "127.0.0.1:7080"),
            ("127.0.0.1", "0.0.0.0:7080"),
            ("::1", "[::1]:7080"),
            ("::", "[::1]:7080"),
        ] {
            assert_eq!(found(&line(listens, 1000), to), Holder::Stranger, "{listens}");
            assert_eq!(found(&line(listens, 107), to), Holder::Trusted, "{listens}");
        }
        let beside = [line("127.0.0.1", 107), line("::", 1000)].concat();
        assert_eq!(found(&beside, "127.0.0.1:7080"), Holder::Trusted);
        assert_eq!(found(&beside, "127.0.0.1:7081"), Holder::Nobody);
    }

    #[test]
    fn the_nodes_user_is_trusted_when_root_has_replaced_its_files() {
        const HALO: u32 = 107;
        if !rustix::process::geteuid().is_root() {
            eprintln!("skipped: only root can make files of other users");
            return;
        }
        let (dir, elsewhere) = (
            tempfile::tempdir().expect("a folder"),
            tempfile::NamedTempFile::new().expect("a file"),
        );
        let [node, token, note] = ["node.toml", "token", "node.member"].map(|name| dir.path().join(name));
        for file in [&node, &token, &note] {
            std::fs::write(file, "").expect("written");
        }
        // The owners of the folder, the configuration, the token and the note.
        let trusted = |owners: [u32; 4]| {
            for (path, owner) in [dir.path(), &node, &token, &note].into_iter().zip(owners) {
                std::os::unix::fs::lchown(path, Some(owner), None).expect("root may");
            }
            let port = NodePort::of(SocketAddr::from(([127, 0, 0, 1], 1)), &node, &token);
            port.ok().map(|port| port.owner)
        };
        for owners in [
            [HALO, ROOT, ROOT, ROOT],
            [HALO, HALO, ROOT, HALO],
            [HALO, ROOT, HALO, HALO],
            [ROOT, ROOT, ROOT, HALO],
        ] {
            assert_eq!(trusted(owners), Some(HALO), "{owners:?}");
        }
        assert_eq!(trusted([ROOT; 4]), Some(ROOT));
        assert_eq!(trusted([ROOT, HALO, ROOT, HALO]), None);

        std::fs::remove_file(&token).expect("removed");
        std::os::unix::fs::symlink(elsewhere.path(), &token).expect("linked");
        assert_eq!(
            trusted([HALO, ROOT, HALO, HALO]),
            Some(ROOT),
            "a file outside the folder"
        );
        assert_eq!(trusted([HALO; 4]), None);
    }

    #[test]
    fn a_secret_of_somebody_else_is_not_sent() {
        let folder = tempfile::tempdir().expect("a folder");
        let (node, token) = (folder.path().join("node.toml"), folder.path().join("token"));
        for file in [&node, &token] {
            std::fs::write(file, "").expect("written");
        }
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        assert!(NodePort::of(address, &node, &token).is_ok());
        let other = Path::new("/proc/1/status");
        if other
            .metadata()
            .is_ok_and(|file| file.uid() != rustix::process::geteuid().as_raw())
        {
            assert!(NodePort::of(address, &node, other).is_err());
        }
    }
}
