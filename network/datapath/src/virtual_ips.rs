//! Finds the local VMs that have virtual IPs now. Every copy of a router hears the same ARP, which the ports' filters have
//! checked, so each host decides from its own copy's neighbour table, and needs no cluster for it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::{Duration, Instant};

use compute_protocol::Mac;
use compute_protocol::plan::{FloatingIp, Plan, Port};
use uuid::Uuid;

use crate::names::{BRIDGE, tap};
use crate::namespace::{Namespace, word_after};
use crate::{files, router};

/// A packet makes the kernel check the entry, for a VM that takes the address without announcing it.
const PROBE_EVERY: Duration = Duration::from_secs(2);
/// The table is also empty for a moment after each change of the network.
const UNKNOWN_MAX: Duration = Duration::from_secs(10);
const DISCARD_PORT: u16 = 9;

/// By floating IP.
#[derive(Default)]
pub(crate) struct Holders(BTreeMap<Uuid, Holder>);

#[derive(Clone, Copy)]
struct Holder {
    port: Option<Uuid>,
    seen: Instant,
    probed: Instant,
}

pub(crate) fn neighbour(table: &str, address: Ipv4Addr) -> Option<Mac> {
    table
        .lines()
        .find_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
            [ip, _, "0x2", mac, ..] if ip.parse() == Ok(address) => mac.parse().ok(),
            _ => None,
        })
}

fn sender(plan: &Plan, mac: Mac, ports: &[&Port]) -> Option<Uuid> {
    if let Some(port) = ports.iter().find(|port| port.mac == mac) {
        return Some(port.id);
    }
    // VRRP may move a MAC address too.
    let may_use = |port: &&&Port| {
        port.filter
            .as_ref()
            .is_none_or(|filter| filter.pairs.iter().any(|pair| pair.mac == mac))
    };
    let id = ports.iter().find(may_use)?.network;
    plan.networks
        .iter()
        .find(|network| network.id == id && network.peers.iter().all(|peer| peer.mac != mac))?;
    let place = Namespace::Network(id);
    let entry = place
        .run("bridge", &["fdb", "get", &mac.to_string(), "br", BRIDGE], "")
        .ok()?;
    ports
        .iter()
        .map(|port| port.id)
        .find(|port| word_after(&entry, "dev") == Some(&tap(*port)))
}

impl Holders {
    /// Returns whether an address has come or gone.
    pub(crate) fn update(&mut self, plan: &Plan, now: Instant) -> bool {
        let (before, mut has_changed) = (std::mem::take(&mut self.0), false);
        for router in &plan.routers {
            let Some(gateway) = router
                .gateway
                .as_ref()
                .filter(|gateway| !gateway.virtual_ips.is_empty())
            else {
                continue;
            };
            let place = Namespace::Router(router.id);
            let table = place
                .enter(|| files::read("/proc/thread-self/net/arp"))
                .unwrap_or_default();
            for choices in gateway.virtual_ips.chunk_by(|one, other| one.id == other.id) {
                let (ip, ports) = (
                    choices[0],
                    plan.ports
                        .iter()
                        .filter(|port| choices.iter().any(|ip| ip.port == port.id)),
                );
                let mut holder = before.get(&ip.id).copied().unwrap_or_else(|| Holder {
                    port: router::configured(plan, router)
                        .contains(&ip.address)
                        .then_some(ip.port),
                    seen: now,
                    probed: now,
                });
                let (last, mac) = (holder.port, neighbour(&table, ip.fixed));
                if mac.is_some() || now > holder.seen + UNKNOWN_MAX {
                    (holder.port, holder.seen) = (mac.and_then(|mac| sender(plan, mac, &Vec::from_iter(ports))), now);
                }
                if mac.is_none() || now > holder.probed + PROBE_EVERY {
                    let probe = || UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?.send_to(&[], (ip.fixed, DISCARD_PORT));
                    place.enter(|| Ok(probe())).ok();
                    holder.probed = now;
                }
                has_changed |= holder.port != last;
                self.0.insert(ip.id, holder);
            }
        }
        has_changed
    }

    /// The plan in which the virtual IPs of local VMs are ordinary floating IPs.
    pub(crate) fn applied_to(&self, mut plan: Plan) -> Plan {
        let is_here = |ip: &&FloatingIp| self.0.get(&ip.id).is_some_and(|holder| holder.port == Some(ip.port));
        for gateway in plan.routers.iter_mut().flat_map(|router| &mut router.gateway) {
            gateway.floating_ips.retain(|ip| !self.0.contains_key(&ip.id));
            gateway.floating_ips.extend(gateway.virtual_ips.iter().filter(is_here));
        }
        plan
    }
}
