//! Allocation of IP addresses, MAC addresses and VXLAN ids.

use std::net::Ipv4Addr;

use compute_protocol::plan::Segment;
use compute_protocol::{Cidr, Mac};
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
    pub(crate) ip_address: Option<Ipv4Addr>,
}

impl Pool {
    /// All addresses of a subnet but its first and last.
    pub(crate) fn hosts(cidr: Cidr) -> Self {
        Self {
            start: offset(cidr.network(), 1),
            end: offset(cidr.broadcast(), -1),
        }
    }

    pub(crate) fn contains(self, address: Ipv4Addr) -> bool {
        (self.start..=self.end).contains(&address)
    }

    /// The parts before and after an address in it.
    pub(crate) fn without(self, address: Ipv4Addr) -> Vec<Self> {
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

pub(crate) fn offset(address: Ipv4Addr, by: i32) -> Ipv4Addr {
    Ipv4Addr::from_bits(address.to_bits().saturating_add_signed(by))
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

    pub(crate) fn is_allocated(&self, subnet: Uuid, address: Ipv4Addr) -> bool {
        let key = Key::Address(subnet, address);
        self.has::<Port>(key.clone()) || self.has::<FloatingIp>(key)
    }

    /// An address of a network that is neither allocated nor `taken`.
    pub(crate) fn choose_ip(&self, network: Uuid, wanted: WantedIp, taken: &[FixedIp]) -> Result<FixedIp> {
        let mut subnets = self.subnets(network);
        if let Some(id) = wanted.subnet_id {
            subnets.retain(|subnet| subnet.base.id == id);
            subnets
                .first()
                .ok_or_else(|| not_found(Kind::Subnet, format!("{id} of network {network}")))?;
        }
        let is_free = |ip: &FixedIp| !taken.contains(ip) && !self.is_allocated(ip.subnet_id, ip.ip_address);
        let Some(ip_address) = wanted.ip_address else {
            let found = subnets.into_iter().flat_map(|subnet| self.pooled(subnet)).find(is_free);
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
        let message = format!("IP address {ip_address} is already allocated in subnet {subnet_id}.");
        Some(FixedIp { subnet_id, ip_address })
            .filter(is_free)
            .ok_or_else(|| conflict("IpAddressAlreadyAllocated", message))
    }

    /// Each pool starts at a random address, because neighbours still have a recently released one in their ARP caches.
    fn pooled(&self, subnet: &Subnet) -> impl Iterator<Item = FixedIp> {
        let addresses = subnet.pools.iter().flat_map(|pool| {
            let (start, end) = (pool.start.to_bits(), pool.end.to_bits());
            let first = start + self.rng.u64() as u32 % (end - start + 1);
            (first..=end).chain(start..first)
        });
        addresses.map(|bits| FixedIp {
            subnet_id: subnet.base.id,
            ip_address: bits.into(),
        })
    }
}
