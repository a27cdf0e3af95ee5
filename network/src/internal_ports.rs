//! The TCP ports that the cluster's processes keep from VMs. A VM leaves with its host's address, so no firewall can do that.
//!
//! ```text
//! net/internal-ports    { "ADDRESS:PORT": renewed_ms }, in the ledger's format 1
//! ```
//! It is one record, because every plan needs all of it. A process removes expired entries only when it writes its own.
//! `0.0.0.0:PORT` closes that port at every address. A process writes it if its addresses do not fit, or it cannot list them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::read_to_string;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use ledger::{Changes, LedgerError, Stored};
use store::RecordCondition;

use crate::service::Networking;
use crate::shared;

const RECORD: &[u8] = b"net/internal-ports";
/// For entries with an address, and again for those without.
pub(crate) const PORTS_MAX: usize = 2048;
pub(crate) const RENEW_MS: u64 = 3_600_000;
pub(crate) const EXPIRE_MS: u64 = 24 * RENEW_MS;
/// How often a process checks its entries, which restored metadata may lack.
pub(crate) const CHECK_EVERY: Duration = Duration::from_secs(10);
pub(crate) const EVERY_ADDRESS: Ipv4Addr = Ipv4Addr::UNSPECIFIED;

type Renewals = BTreeMap<SocketAddr, u64>;

impl Networking {
    /// Keeps these listeners of this process closed to VMs, until the future is dropped.
    pub fn keep_closed(self: Arc<Self>, listeners: Vec<SocketAddr>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                if let Err(error) = self.close_ports(&listeners).await {
                    tracing::debug!(%error, "cannot close this process's internal ports to VMs; retrying");
                }
                tokio::time::sleep(CHECK_EVERY).await;
            }
        })
    }

    pub(crate) async fn close_ports(&self, listeners: &[SocketAddr]) -> Result<(), LedgerError> {
        if listeners.iter().all(|listener| listener.ip().is_loopback()) || !self.may_close_ports().await? {
            return Ok(());
        }
        let Some(own) = routable(listeners).await else {
            return Ok(());
        };
        ledger::retry(|| self.renew_ports(&own)).await
    }

    pub(crate) async fn may_close_ports(&self) -> Result<bool, LedgerError> {
        Ok(self.ledger.exists().await?
            && !self.ledger.all(shared::HOSTS, 1).await?.is_empty()
            // A process of release 0.3 would send other plans, and hosts would alternate between the two.
            && self.ledger.has_left_0_3().await?)
    }

    /// None if another process wrote first.
    async fn renew_ports(&self, own: &BTreeSet<SocketAddr>) -> Result<Option<()>, LedgerError> {
        let stored = self.ledger.get::<Renewals>(RECORD).await?;
        let unchanged = stored.as_ref().map_or(RecordCondition::Absent, Stored::unchanged);
        let mut all = stored.map(|stored| stored.row).unwrap_or_default();
        let now_ms = self.ledger.reached_ms().await?;
        let is_fresh = |port: &SocketAddr| all.get(port).is_some_and(|at| at.abs_diff(now_ms) < RENEW_MS);
        if own.iter().all(|port| is_fresh(&entry(&all, port))) {
            return Ok(Some(()));
        }
        all.retain(|_, at| now_ms.saturating_sub(*at) < EXPIRE_MS);
        let mut renewed = own.clone();
        if is_crowded(&all, &renewed) {
            tracing::warn!(
                "the cluster has too many internal ports, so hosts close this process's to VMs at every address; \
                 listen on single addresses"
            );
            renewed = own.iter().map(|port| entry(&all, port)).collect();
        }
        if is_crowded(&all, &renewed) {
            tracing::warn!("the cluster uses too many port numbers to close them to VMs; use the same on each node");
            return Ok(Some(()));
        }
        all.extend(renewed.into_iter().map(|port| (port, now_ms)));
        let mut changes = Changes::default();
        changes.put(RECORD.to_vec(), unchanged, &all);
        Ok(ledger::won(self.ledger.commit(changes).await)?.then_some(()))
    }

    /// Those of all processes, sorted.
    pub(crate) async fn internal_ports(&self) -> Result<Vec<SocketAddr>, LedgerError> {
        let stored = self.ledger.get::<Renewals>(RECORD).await?;
        Ok(stored.into_iter().flat_map(|stored| stored.row.into_keys()).collect())
    }
}

/// The port's own entry if it has one, or else the one for every address.
fn entry(all: &Renewals, port: &SocketAddr) -> SocketAddr {
    if all.contains_key(port) {
        *port
    } else {
        at_every_address(port)
    }
}

pub(crate) fn at_every_address(port: &SocketAddr) -> SocketAddr {
    SocketAddr::new(EVERY_ADDRESS.into(), port.port())
}

fn is_crowded(all: &Renewals, added: &BTreeSet<SocketAddr>) -> bool {
    let ports = added.iter().chain(all.keys().filter(|port| !added.contains(port)));
    let (without_address, with_address): (Vec<_>, Vec<&SocketAddr>) =
        ports.partition(|port| port.ip().is_unspecified());
    without_address.len().max(with_address.len()) > PORTS_MAX
}

/// Where a router could reach these listeners of this computer. None if the caller should try again later.
pub(crate) async fn routable(listeners: &[SocketAddr]) -> Option<BTreeSet<SocketAddr>> {
    let local = if listeners.iter().any(|listener| listener.ip().is_unspecified()) {
        tokio::task::spawn_blocking(local_addresses).await.ok()??
    } else {
        Vec::new()
    };
    Some(reachable(listeners, &local))
}

/// Where a router could reach the listeners of a computer with the addresses `local`.
fn reachable(listeners: &[SocketAddr], local: &[IpAddr]) -> BTreeSet<SocketAddr> {
    let mut all = BTreeSet::new();
    for listener in listeners {
        if listener.ip().is_unspecified() {
            let served = local.iter().filter(|ip| ip.is_ipv4() || listener.is_ipv6());
            all.extend(served.map(|ip| SocketAddr::new(*ip, listener.port())));
        } else {
            all.insert(SocketAddr::new(listener.ip().to_canonical(), listener.port()));
        }
    }
    all.retain(|address| match address.ip() {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    });
    all
}

/// Blocks.
fn local_addresses() -> Option<Vec<IpAddr>> {
    addresses_in(
        read_to_string("/proc/self/net/fib_trie"),
        read_to_string("/proc/self/net/if_inet6"),
    )
}

fn addresses_in(fib_trie: io::Result<String>, if_inet6: io::Result<String>) -> Option<Vec<IpAddr>> {
    match (fib_trie, if_inet6) {
        (Ok(ipv4), Ok(ipv6)) => Some(parse_addresses(&ipv4, &ipv6)),
        // The kernel has no IPv6.
        (Ok(ipv4), Err(error)) if error.kind() == ErrorKind::NotFound => Some(parse_addresses(&ipv4, "")),
        (Err(error), _) | (_, Err(error)) => {
            tracing::warn!(%error, "cannot list this computer's addresses; listen on single addresses");
            // An entry stays for a day, so a temporary error must not write one.
            matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied)
                .then(|| vec![EVERY_ADDRESS.into()])
        }
    }
}

fn parse_addresses(fib_trie: &str, if_inet6: &str) -> Vec<IpAddr> {
    let (mut all, mut leaf) = (Vec::new(), None);
    for line in fib_trie.lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            leaf = address.parse::<IpAddr>().ok();
        } else if line == "/32 host LOCAL" {
            all.extend(leaf);
        }
    }
    let ipv6 = if_inet6
        .lines()
        .filter_map(|line| u128::from_str_radix(line.get(..32)?, 16).ok());
    all.extend(ipv6.map(|bits| IpAddr::V6(Ipv6Addr::from_bits(bits))));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_listener_is_closed_at_every_routable_address() {
        let local = parse_addresses(
            "|-- 127.0.0.1\n /32 host LOCAL\n |-- 169.254.64.1\n /32 host LOCAL\n\
             |-- 192.0.2.1\n /32 host LOCAL\n |-- 192.0.2.255\n /32 link BROADCAST\n",
            "20010db8000000000000000000000001 02 40 00 80 eth0\nfe800000000000000000000000000001 02 40 20 80 eth0\n",
        );
        let listeners = ["0.0.0.0:1", "[::]:2", "192.0.2.9:3", "127.0.0.1:4"].map(|text| text.parse().unwrap());
        assert_eq!(
            Vec::from_iter(reachable(&listeners, &local).iter().map(ToString::to_string)),
            ["192.0.2.1:1", "192.0.2.1:2", "192.0.2.9:3", "[2001:db8::1]:2"]
        );
    }

    #[test]
    fn sec_1_a_wildcard_listener_is_closed_everywhere_if_the_addresses_cannot_be_listed() {
        let listener = ["[::]:2".parse().unwrap()];
        let closed = |ipv4, ipv6| {
            let local = addresses_in(ipv4, ipv6).unwrap();
            Vec::from_iter(reachable(&listener, &local).iter().map(ToString::to_string))
        };
        let ipv4 = || Ok("|-- 192.0.2.1\n /32 host LOCAL\n".to_owned());
        let missing = || Err(ErrorKind::NotFound.into());
        assert_eq!(closed(missing(), missing()), ["0.0.0.0:2"]);
        assert_eq!(closed(ipv4(), Err(ErrorKind::PermissionDenied.into())), ["0.0.0.0:2"]);
        assert_eq!(closed(ipv4(), missing()), ["192.0.2.1:2"]);
        assert_eq!(addresses_in(Err(ErrorKind::OutOfMemory.into()), missing()), None);
    }
}
