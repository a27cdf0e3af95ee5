//! Another S3 store on this computer, and its processes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context, bail};

use super::site::Site;

/// Another store. Its keys are in `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// What the table calls it.
    pub name: String,
    url: String,
}

impl Peer {
    /// Where it serves, and who does.
    pub fn site(&self) -> anyhow::Result<Site> {
        let key = |name: &str| std::env::var(name).with_context(|| format!("set {name} to the key of {}", self.name));
        Ok(Site {
            endpoint: self.url.clone(),
            access_key: key("AWS_ACCESS_KEY_ID")?,
            secret_key: key("AWS_SECRET_ACCESS_KEY")?,
            pids: servers_of(&self.url)?,
            ..Site::default()
        })
    }
}

/// Reads `NAME=URL`.
///
/// # Errors
/// With what is wrong.
pub fn peer(text: &str) -> Result<Peer, String> {
    let (name, url) = text
        .split_once('=')
        .ok_or("say NAME=URL, as in minio=http://127.0.0.1:9000")?;
    if name.is_empty() || !(url.starts_with("http://") || url.starts_with("https://")) {
        return Err("say NAME=URL, as in minio=http://127.0.0.1:9000".to_owned());
    }
    let (name, url) = (name.to_owned(), url.trim_end_matches('/').to_owned());
    Ok(Peer { name, url })
}

/// All processes of the program that listens at the URL: a store may consist of several.
fn servers_of(url: &str) -> anyhow::Result<Vec<String>> {
    let (host, port) = host_and_port(url).with_context(|| format!("no host and port in {url}"))?;
    let is_here = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    if !is_here {
        bail!("{url} is not on this machine: CPU time and flushes of its servers could not be seen");
    }
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|path| std::fs::read_to_string(path).unwrap_or_default());
    let sockets: BTreeSet<String> = tables.iter().flat_map(|table| listening(table, port)).collect();
    let program = |pid: &str| std::fs::read_link(format!("/proc/{pid}/exe")).ok();
    let holds = |pid: &str| {
        let open = std::fs::read_dir(format!("/proc/{pid}/fd"))
            .into_iter()
            .flatten()
            .flatten();
        open.filter_map(|entry| std::fs::read_link(entry.path()).ok())
            .any(|to| to.to_str().is_some_and(|to| sockets.contains(to)))
    };
    let pids: Vec<String> = std::fs::read_dir("/proc")?
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| name.bytes().all(|digit| digit.is_ascii_digit()))
        .collect();
    let server = pids.iter().find(|pid| holds(pid)).and_then(|pid| program(pid));
    let server = server.with_context(|| format!("nobody listens at {url}"))?;
    Ok(pids
        .into_iter()
        .filter(|pid| program(pid).as_ref() == Some(&server))
        .collect())
}

fn host_and_port(url: &str) -> Option<(&str, u16)> {
    let (scheme, rest) = url.split_once("://")?;
    let authority = rest.split('/').next()?;
    match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => Some((host.trim_matches(['[', ']']), port.parse().ok()?)),
        _ => Some((
            authority.trim_matches(['[', ']']),
            if scheme == "https" { 443 } else { 80 },
        )),
    }
}

/// Sockets that listen at the port, as `/proc/PID/fd` names them. Of a line the second field is the address, the fourth the
/// state, the tenth the inode.
fn listening(table: &str, port: u16) -> Vec<String> {
    let end = format!(":{port:04X}");
    let lines = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let listens = lines.filter(|fields| fields.len() > 9 && fields[1].ends_with(&end) && fields[3] == "0A");
    listens.map(|fields| format!("socket:[{}]", fields[9])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_a_name_and_a_url() {
        let minio = peer("minio=http://127.0.0.1:9000/").expect("well said");
        assert_eq!(
            (minio.name.as_str(), minio.url.as_str()),
            ("minio", "http://127.0.0.1:9000")
        );
        for wrong in ["http://127.0.0.1:9000", "minio", "=http://a", "minio=127.0.0.1:9000"] {
            assert!(peer(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn urls_have_a_host_and_a_port() {
        for (url, wanted) in [
            ("http://127.0.0.1:9000/x", ("127.0.0.1", 9000)),
            ("https://localhost", ("localhost", 443)),
            ("http://[::1]", ("::1", 80)),
            ("http://[::1]:8333", ("::1", 8333)),
        ] {
            assert_eq!(host_and_port(url), Some(wanted), "{url}");
        }
    }

    #[test]
    fn sockets_are_found_by_their_port() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
             0: 0100007F:2328 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0\n\
             1: 0100007F:2328 0100007F:9999 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0\n\
             2: 0100007F:2329 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4713 1 0\n";
        assert_eq!(listening(table, 9000), ["socket:[4711]"]);
    }
}
