//! Allocation of IP addresses, MAC addresses and VXLAN ids.

use std::collections::BTreeSet;
use std::net::IpAddr;

use compute_protocol::plan::Segment;
use compute_protocol::{Address, IpCidr, Mac};
use serde::Deserialize;
use uuid::Uuid;

use crate::draft::Draft;
use crate::errors::{Result, bad_request, conflict, not_found};
use crate::rows::{FixedIp, FloatingIp, Key, Kind, Network, Pool, Port, Subnet};

/// The largest VXLAN id, and the number of MAC addresses with OpenStack's prefix.
pub(crate) const VNI_MAX: u32 = (1 << 24) - 1;

/// What a request says about an address. The rest is chosen.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WantedIp {
    pub(crate) subnet_id: Option<Uuid>,
    pub(crate) ip_address: Option<IpAddr>,
}

impl WantedIp {
    pub(crate) fn within(subnet: &Subnet) -> Self {
        Self {
            subnet_id: Some(subnet.base.id),
            ip_address: None,
        }
    }

    pub(crate) fn matches(self, ip: FixedIp) -> bool {
        self.subnet_id.is_none_or(|id| id == ip.subnet_id)
            && self.ip_address.is_none_or(|address| address == ip.ip_address)
    }
}

/// The range that no VM can be in, if a prefix overlaps one: unspecified, loopback, link-local (with the metadata service),
/// multicast and reserved addresses.
pub(crate) fn reserved(cidr: IpCidr) -> Option<IpCidr> {
    let ranges = "0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 224.0.0.0/3 ::/8 fe80::/10 ff00::/8";
    ranges
        .split(' ')
        .flat_map(str::parse)
        .find(|range| cidr.overlaps(*range))
}

impl Pool {
    /// All addresses of a subnet but its first and the broadcast address.
    pub(crate) fn hosts(cidr: IpCidr) -> Self {
        Self {
            start: offset(cidr.network(), 1),
            end: offset(cidr.broadcast(), -i128::from(cidr.network().is_ipv4())),
        }
    }

    pub(crate) fn contains(self, address: IpAddr) -> bool {
        (self.start..=self.end).contains(&address)
    }

    /// The parts before and after an address in it.
    pub(crate) fn without(self, address: IpAddr) -> Vec<Self> {
        let parts = [
            Self {
                end: offset(address, -1),
                ..self
            },
            Self {
                start: offset(address, 1),
                ..self
            },
        ];
        parts.into_iter().filter(|part| part.start <= part.end).collect()
    }
}

pub(crate) fn offset(address: IpAddr, by: i128) -> IpAddr {
    address.with_number(address.number().saturating_add_signed(by))
}

/// The numbers from 1 to [`VNI_MAX`], starting where an id says. The state's size keeps most of them free.
fn numbers_from(id: Uuid) -> impl Iterator<Item = u32> {
    let first = id.as_fields().0 % VNI_MAX + 1;
    (first..=VNI_MAX).chain(1..first)
}

impl Draft {
    /// The choice depends only on the id, so every process converts a network of release 0.2 alike.
    pub(crate) fn free_segment(&self, network: Uuid) -> Segment {
        let mut segments = numbers_from(network).map(|vni| Segment::Vxlan { vni });
        segments
            .find(|segment| !self.has::<Network>(Key::segment(segment)))
            .unwrap_or(Segment::Other)
    }

    pub(crate) fn free_mac(&self, network: Uuid, port: Uuid) -> Mac {
        let mut macs = numbers_from(port)
            .map(u32::to_be_bytes)
            .map(|[_, a, b, c]| Mac([0xfa, 0x16, 0x3e, a, b, c]));
        macs.find(|mac| !self.has::<Port>(Key::Mac(network, *mac)))
            .expect("a network has fewer than 16 million ports")
    }

    pub(crate) fn is_allocated(&self, subnet: Uuid, address: IpAddr) -> bool {
        let key = Key::Address(subnet, address);
        self.has::<Port>(key.clone()) || self.has::<FloatingIp>(key)
    }

    /// One address of each IP version from the pools.
    pub(crate) fn default_ips(&self, port: &Port) -> Result<Vec<FixedIp>> {
        let (subnets, choose) = (self.subnets(port.network), |wanted| {
            self.choose_ip(&port.base.project, port.network, wanted, &[], Some(port.mac))
        });
        let ipv4 = subnets
            .iter()
            .any(|subnet| !subnet.is_ipv6())
            .then(|| choose(WantedIp::default()));
        let pooled = subnets
            .into_iter()
            .filter(|subnet| subnet.is_ipv6() && !subnet.is_automatic());
        ipv4.into_iter()
            .chain(pooled.map(WantedIp::within).map(choose).reduce(Result::or))
            .collect()
    }

    /// Adds the addresses that the port's guest will give itself.
    pub(crate) fn add_automatic_ips(&self, port: &mut Port) -> Result {
        let stored = self
            .get::<Port>(port.base.id)
            .filter(|old| old.mac == port.mac)
            .map_or(&[][..], |old| &old.fixed_ips);
        for wanted in self
            .subnets(port.network)
            .into_iter()
            .filter(|subnet| subnet.is_automatic())
            .map(WantedIp::within)
        {
            if !port.fixed_ips.iter().any(|ip| wanted.matches(*ip)) {
                let kept = stored.iter().copied().find(|ip| wanted.matches(*ip));
                port.fixed_ips.push(kept.map_or_else(
                    || self.choose_ip(&port.base.project, port.network, wanted, &[], Some(port.mac)),
                    Ok,
                )?);
            }
        }
        Ok(())
    }

    /// An address of a network that is not allocated, `taken` or reserved for another project. It is IPv4 unless the request
    /// or the network says otherwise. A guest's `mac` decides it under SLAAC.
    pub(crate) fn choose_ip(
        &self,
        project: &str,
        network: Uuid,
        wanted: WantedIp,
        taken: &[FixedIp],
        mac: Option<Mac>,
    ) -> Result<FixedIp> {
        let mut subnets = self.subnets(network);
        if let Some(id) = wanted.subnet_id {
            subnets.retain(|subnet| subnet.base.id == id);
            subnets
                .first()
                .ok_or_else(|| not_found(Kind::Subnet, format!("{id} of network {network}")))?;
        }
        let automatic = |subnet: &Subnet| subnet.automatic_address(mac?);
        let [own, foreign] = self.reserved_in(network, project);
        let is_free = |ip: &FixedIp| {
            !taken.contains(ip) && !foreign.contains(&ip.ip_address) && !self.is_allocated(ip.subnet_id, ip.ip_address)
        };
        let Some(ip_address) = wanted.ip_address else {
            let only_ipv6 = subnets.iter().all(|subnet| subnet.is_ipv6());
            let found = subnets
                .into_iter()
                .filter(|subnet| subnet.is_ipv6() == only_ipv6)
                .find_map(|subnet| match automatic(subnet) {
                    Some(ip_address) => Some(FixedIp {
                        subnet_id: subnet.base.id,
                        ip_address,
                    })
                    .filter(is_free),
                    None => self.pooled(subnet, &own).find(is_free),
                });
            let message = format!("No more IP addresses available on network {network}.");
            return found.ok_or_else(|| conflict("IpAddressGenerationFailure", message));
        };
        let Some(subnet) = subnets
            .iter()
            .find(|subnet| Pool::hosts(subnet.cidr).contains(ip_address))
        else {
            let message = format!("{ip_address} is not a host address in the requested subnets of network {network}.");
            return Err(bad_request("InvalidIpForNetwork", message));
        };
        let subnet_id = subnet.base.id;
        if automatic(subnet).is_some_and(|own| own != ip_address) {
            return Err(bad_request(
                "InvalidInput",
                format!("Subnet {subnet_id} uses SLAAC, so a port's MAC address decides its IP address."),
            ));
        }
        let message = if foreign.contains(&ip_address) && !self.is_allocated(subnet_id, ip_address) {
            format!("A host may still use IP address {ip_address} for another project. Try again, or choose another.")
        } else {
            format!("IP address {ip_address} is already allocated in subnet {subnet_id}.")
        };
        Some(FixedIp { subnet_id, ip_address })
            .filter(is_free)
            .ok_or_else(|| conflict("IpAddressAlreadyAllocated", message))
    }

    /// Each pool starts at a random address, because neighbours still have a recently released one in their ARP caches.
    /// The project's `own` reservations come first, or it could reserve the whole pool through a host whose agent is down.
    fn pooled(&self, subnet: &Subnet, own: &BTreeSet<IpAddr>) -> impl Iterator<Item = FixedIp> {
        let own = own
            .iter()
            .copied()
            .filter(|ip| subnet.pools.iter().any(|pool| pool.contains(*ip)));
        let addresses = subnet.pools.iter().flat_map(|pool| {
            let (start, end) = (pool.start.number(), pool.end.number());
            let first = start + u128::from(self.rng.u64() as u32) % (end - start + 1);
            (first..=end).chain(start..first)
        });
        own.map(|ip| ip.number()).chain(addresses).map(|bits| FixedIp {
            subnet_id: subnet.base.id,
            ip_address: subnet.cidr.network().with_number(bits),
        })
    }
}
