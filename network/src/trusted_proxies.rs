//! Keeps VMs from posing as a reverse proxy (SEC-1). They leave with their host's address, which may be in a process's
//! `trusted_proxies`. Such a host drops what its VMs send to that process's client ports. A VM can still send a forged list
//! through a real proxy, so the host also reports its trusted addresses, and processes believe nothing that is listed before one.
//!
//! ```text
//! net/trusted-proxies    in the ledger's format 1:
//!     { "processes": { NAME: { "ports": ["ADDRESS:PORT"], "proxies": ["CIDR"], "renewed_ms": 1 } },
//!       "hosts": { NAME: ["ADDRESS"] }, "other_hosts_ms": 1 }
//! ```
//! VMs have their own IPv6 addresses, so only IPv4 is listed. Processes that do not fit share the name `*`, whose ports have the
//! address `0.0.0.0`, which stands for every address. Hosts that do not fit renew `other_hosts_ms`; until that expires, processes
//! take every address for a host's.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use compute_protocol::Cidr;
use compute_protocol::plan::{TRUSTED_ADDRESSES_MAX, Trust};
use futures::future::BoxFuture;
use ledger::{Changes, LedgerError, Stored};
use serde::{Deserialize, Serialize};
use store::RecordCondition;
use tokio::sync::watch;

use crate::internal_ports::{CHECK_EVERY, EVERY_ADDRESS, EXPIRE_MS, PORTS_MAX, RENEW_MS, at_every_address, routable};
use crate::service::Networking;

const RECORD: &[u8] = b"net/trusted-proxies";
const OTHERS: &str = "*";
/// With the 43 KiB that [`OTHERS`] can take, this is below the limit of a record.
const NAMED_BYTES_MAX: usize = 192 << 10;
/// Beyond this many, the proxies of [`OTHERS`] are widened to /8 networks, of which there are 256.
const OTHER_PROXIES_MAX: usize = 512;
/// Requests can be waiting for the first read.
const FIRST_READ_EVERY: Duration = Duration::from_millis(250);

/// A process, with its `trusted_proxies`.
#[derive(Clone, Debug)]
pub struct TrustingProcess {
    /// Unique in the cluster, and the same after a restart.
    pub name: String,
    /// Its client ports.
    pub listeners: Vec<SocketAddr>,
    /// The networks whose forwarding headers it believes.
    pub proxies: Vec<(IpAddr, u8)>,
    /// Gets the trusted addresses of VM hosts, once they are read.
    pub vm_hosts: watch::Sender<Option<BTreeSet<IpAddr>>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trusts {
    processes: BTreeMap<String, Renewed>,
    hosts: BTreeMap<String, Vec<Ipv4Addr>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    other_hosts_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Renewed {
    #[serde(flatten)]
    trust: Trust,
    renewed_ms: u64,
}

impl Trusts {
    /// One entry for all processes that trust the same proxies.
    pub(crate) fn for_plan(self) -> Vec<Trust> {
        let mut all: BTreeMap<Vec<Cidr>, BTreeSet<SocketAddr>> = BTreeMap::new();
        for Renewed { trust, .. } in self.processes.into_values() {
            all.entry(trust.proxies).or_default().extend(trust.ports);
        }
        Vec::from_iter(all.into_iter().map(|(proxies, ports)| Trust {
            proxies,
            ports: Vec::from_iter(ports),
        }))
    }

    fn remove_expired(&mut self, now_ms: u64) {
        self.processes
            .retain(|_, one| now_ms.saturating_sub(one.renewed_ms) < EXPIRE_MS);
        self.other_hosts_ms
            .take_if(|at| now_ms.saturating_sub(*at) >= EXPIRE_MS);
    }

    fn vm_hosts(self) -> BTreeSet<IpAddr> {
        let others = self.other_hosts_ms.map(|_| EVERY_ADDRESS);
        self.hosts
            .into_values()
            .flatten()
            .chain(others)
            .map(IpAddr::V4)
            .collect()
    }

    fn renew(&mut self, name: &str, trust: &Trust, now_ms: u64) {
        self.remove_expired(now_ms);
        let is_fresh = |one: &Renewed, trust: &Trust| one.trust == *trust && one.renewed_ms.abs_diff(now_ms) < RENEW_MS;
        if trust.proxies.is_empty() {
            self.processes.remove(name);
        } else if !self.processes.get(name).is_some_and(|one| is_fresh(one, trust)) {
            let before = self.bytes();
            self.put(name, trust.clone(), now_ms);
            if self.bytes() > before.max(NAMED_BYTES_MAX) {
                self.processes.remove(name);
                let others = self.processes.get(OTHERS);
                let merged = merge(others.map(|others| &others.trust), trust);
                if !others.is_some_and(|others| is_fresh(others, &merged)) {
                    self.put(OTHERS, merged, now_ms);
                }
            }
        }
    }

    fn put(&mut self, name: &str, trust: Trust, renewed_ms: u64) {
        self.processes.insert(name.to_owned(), Renewed { trust, renewed_ms });
    }

    fn set_host(&mut self, name: &str, addresses: &[Ipv4Addr], now_ms: u64) {
        if addresses.is_empty() {
            self.hosts.remove(name);
        } else if self.hosts.get(name).is_none_or(|known| known != addresses) {
            let before = self.bytes();
            self.hosts.insert(name.to_owned(), addresses.to_vec());
            if self.bytes() > before.max(NAMED_BYTES_MAX) {
                self.hosts.remove(name);
                let fresh = self.other_hosts_ms.filter(|at| at.abs_diff(now_ms) < RENEW_MS);
                self.other_hosts_ms = fresh.or(Some(now_ms));
            }
        }
    }

    fn bytes(&self) -> usize {
        ledger::encode(self).len()
    }
}

/// Adds a process to the entry [`OTHERS`].
fn merge(others: Option<&Trust>, added: &Trust) -> Trust {
    let both = || others.into_iter().chain([added]);
    let mut ports = BTreeSet::new();
    for port in both().flat_map(|trust| &trust.ports).map(at_every_address) {
        if ports.len() == PORTS_MAX && !ports.contains(&port) {
            tracing::warn!("the cluster uses too many port numbers to close them to VMs; use the same on each node");
            break;
        }
        ports.insert(port);
    }
    let mut proxies = outermost(both().flat_map(|trust| &trust.proxies).copied());
    if proxies.len() > OTHER_PROXIES_MAX {
        let widen = |cidr: &Cidr| Cidr::around(cidr.network(), cidr.prefix().min(8));
        proxies = outermost(proxies.iter().filter_map(widen));
    }
    Trust {
        ports: Vec::from_iter(ports),
        proxies,
    }
}

/// Sorted, and without the networks that lie within others.
fn outermost(networks: impl Iterator<Item = Cidr>) -> Vec<Cidr> {
    let mut networks = Vec::from_iter(networks);
    networks.sort();
    networks.dedup_by(|later, earlier| earlier.overlaps(*later));
    networks
}

impl Networking {
    /// Keeps this process's entry and its `vm_hosts` current, until the future is dropped.
    pub fn keep_proxies_from_vms(self: Arc<Self>, process: TrustingProcess) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                match self.announce_proxies(&process).await {
                    // Without proxies there is only an entry of an earlier configuration to remove.
                    Ok(()) if process.proxies.is_empty() => std::future::pending().await,
                    Ok(()) => {}
                    Err(error) => tracing::debug!(%error, "cannot tell VM hosts about `trusted_proxies`; retrying"),
                }
                let is_read = process.proxies.is_empty() || process.vm_hosts.borrow().is_some();
                tokio::time::sleep(if is_read { CHECK_EVERY } else { FIRST_READ_EVERY }).await;
            }
        })
    }

    pub(crate) async fn announce_proxies(&self, process: &TrustingProcess) -> Result<(), LedgerError> {
        // Before anything is written, which a full disk can refuse.
        let hosts = match self.ledger.exists().await? {
            true => self.trusts().await?.vm_hosts(),
            false => BTreeSet::new(),
        };
        process.vm_hosts.send_replace(Some(hosts));
        if !self.may_close_ports().await? {
            return Ok(());
        }
        let ipv4 = |(address, prefix): &(IpAddr, u8)| match address {
            IpAddr::V4(address) if !address.is_loopback() => Cidr::around(*address, *prefix),
            _ => None,
        };
        let Some(ports) = routable(&process.listeners).await else {
            return Ok(());
        };
        let trust = Trust {
            proxies: Vec::from_iter(BTreeSet::from_iter(process.proxies.iter().filter_map(ipv4))),
            ports: ports.into_iter().filter(SocketAddr::is_ipv4).collect(),
        };
        let now_ms = self.ledger.reached_ms().await?;
        self.change_trusts(|all| all.renew(&process.name, &trust, now_ms)).await
    }

    /// Replaces a host's trusted addresses.
    pub(crate) async fn note_trusted_host(&self, host: &str, addresses: &[Ipv4Addr]) -> Result<(), LedgerError> {
        let addresses = &addresses[..addresses.len().min(TRUSTED_ADDRESSES_MAX)];
        let now_ms = self.ledger.now_ms();
        self.change_trusts(|all| all.set_host(host, addresses, now_ms)).await
    }

    /// The hosts with an address that some process trusts as a proxy, each with one such address.
    pub async fn trusted_hosts(&self) -> Result<Vec<(String, Ipv4Addr)>, LedgerError> {
        let mut all = self.trusts().await?;
        all.remove_expired(self.ledger.now_ms());
        let Trusts { processes, hosts, .. } = all;
        let proxies = BTreeSet::from_iter(processes.values().flat_map(|one| &one.trust.proxies));
        let is_trusted = |address: &Ipv4Addr| proxies.iter().any(|proxies| proxies.contains(*address));
        let trusted = |(host, addresses): (String, Vec<_>)| Some((host, addresses.into_iter().find(is_trusted)?));
        Ok(hosts.into_iter().filter_map(trusted).collect())
    }

    pub(crate) async fn trusts(&self) -> Result<Trusts, LedgerError> {
        let stored = self.ledger.get::<Trusts>(RECORD).await?;
        Ok(stored.map(|stored| stored.row).unwrap_or_default())
    }

    /// Writes only if something changes.
    async fn change_trusts(&self, change: impl Fn(&mut Trusts) + Sync) -> Result<(), LedgerError> {
        ledger::retry(|| async {
            let stored = self.ledger.get::<Trusts>(RECORD).await?;
            let unchanged = stored.as_ref().map_or(RecordCondition::Absent, Stored::unchanged);
            let before = stored.map(|stored| stored.row).unwrap_or_default();
            let mut after = before.clone();
            change(&mut after);
            if after == before {
                return Ok(Some(()));
            }
            if after.processes.contains_key(OTHERS) || after.other_hosts_ms.is_some() {
                tracing::warn!(
                    "the cluster has too many client ports and trusted VM hosts to record each, so it restricts VMs and proxies \
                     more than needed; narrow `trusted_proxies`, or listen on single addresses"
                );
            }
            let mut changes = Changes::default();
            changes.put(RECORD.to_vec(), unchanged, &after);
            Ok(ledger::won(self.ledger.commit(changes).await)?.then_some(()))
        })
        .await
    }
}
