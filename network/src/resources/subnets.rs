//! Subnets and their DHCP ports.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use compute_protocol::Cidr;
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::{prefix, unsupported};
use super::{Caller, Fields, Operations};
use crate::draft::Draft;
use crate::errors::{Result, bad_request, conflict, in_use, invalid};
use crate::rows::{Base, Device, FixedIp, FloatingIp, Key, Kind, Network, Pool, Port, Subnet, derived_id};
use crate::state::State;

const SUBNETS_PER_NETWORK_MAX: usize = 100;
const POOLS_MAX: usize = 64;
/// Neutron's defaults. The routes must fit into one DHCP option.
const NAME_SERVERS_MAX: usize = 5;
const ROUTES_MAX: usize = 20;
/// This network, loopback, link-local (with the metadata service), multicast and reserved.
const RESERVED: [([u8; 4], u8); 4] = [
    ([0; 4], 8),
    ([127, 0, 0, 0], 8),
    ([169, 254, 0, 0], 16),
    ([224, 0, 0, 0], 3),
];

fn dhcp_port(subnet: Uuid) -> Uuid {
    derived_id("dhcp", subnet)
}

impl Draft {
    /// Stores a subnet, and adds or removes the port that holds its DHCP address.
    pub(crate) fn put_subnet(&mut self, subnet: Subnet) {
        let (subnet_id, id) = (subnet.base.id, dhcp_port(subnet.base.id));
        match subnet.dhcp {
            Some(ip_address) if self.row(id).is_none() => self.put(Port {
                fixed_ips: vec![FixedIp { subnet_id, ip_address }],
                device: Device::Dhcp,
                ..self.new_port(
                    Base {
                        id,
                        ..self.base(&subnet.base.project, "")
                    },
                    subnet.network,
                )
            }),
            Some(_) => {}
            None => self.remove(id),
        }
        self.touch(subnet.network);
        self.put(subnet);
    }
}

fn cidr(state: &State, network: Uuid, text: &str) -> Result<Cidr> {
    let cidr = prefix("cidr", text)?;
    if !(8..=30).contains(&cidr.prefix()) {
        return Err(invalid("cidr", "its prefix length must be from 8 to 30"));
    }
    let mut reserved = RESERVED
        .into_iter()
        .filter_map(|(first, length)| Cidr::around(first.into(), length));
    if let Some(range) = reserved.find(|range| range.overlaps(cidr)) {
        return Err(invalid("cidr", format!("it overlaps the reserved range {range}")));
    }
    let others = state.subnets(network);
    if others.len() >= SUBNETS_PER_NETWORK_MAX {
        return Err(invalid(
            "network_id",
            format!("a network can have at most {SUBNETS_PER_NETWORK_MAX} subnets"),
        ));
    }
    match others.iter().find(|other| other.cidr.overlaps(cidr)) {
        Some(other) => Err(invalid(
            "cidr",
            // Clients search for these words, and then try the next range.
            format!("{cidr} overlaps with another subnet of the network, {}", other.cidr),
        )),
        None => Ok(cidr),
    }
}

fn gateway(cidr: Cidr, fields: &mut Fields) -> Result<Option<Option<Ipv4Addr>>> {
    match fields.nullable("gateway_ip")? {
        Some(Some(ip)) if !Pool::hosts(cidr).contains(ip) => {
            Err(invalid("gateway_ip", format!("{ip} is not a host address in {cidr}")))
        }
        gateway => Ok(gateway),
    }
}

fn distinct<T: Ord>(name: &str, list: &[T]) -> Result {
    match list.iter().collect::<BTreeSet<_>>().len() == list.len() {
        true => Ok(()),
        false => Err(invalid(name, "it has an entry twice")),
    }
}

impl Subnet {
    fn check_pools(&self) -> Result {
        let (hosts, mut pools) = (Pool::hosts(self.cidr), self.pools.clone());
        pools.sort();
        for (at, pool) in pools.iter().enumerate() {
            let name = format!("The allocation pool {}-{}", pool.start, pool.end);
            if pool.start > pool.end {
                return Err(bad_request(
                    "InvalidAllocationPool",
                    format!("{name} ends before it starts."),
                ));
            }
            if !hosts.contains(pool.start) || !hosts.contains(pool.end) {
                return Err(bad_request(
                    "OutOfBoundsAllocationPool",
                    format!("{name} exceeds the host addresses of {}.", self.cidr),
                ));
            }
            if pools.get(at + 1).is_some_and(|next| next.start <= pool.end) {
                return Err(conflict(
                    "OverlappingAllocationPools",
                    format!("{name} overlaps another."),
                ));
            }
            if let Some(gateway) = self.gateway.filter(|gateway| pool.contains(*gateway)) {
                return Err(conflict(
                    "GatewayConflictWithAllocationPools",
                    format!("{name} contains the gateway {gateway}."),
                ));
            }
        }
        Ok(())
    }

    /// Takes the attributes that are read alike for new and existing subnets.
    fn finish(mut self, draft: &mut Draft, fields: &mut Fields, mut has_dhcp: bool) -> Result {
        let id = self.base.id;
        fields.set("enable_dhcp", &mut has_dhcp)?;
        self.name_servers = fields
            .list("dns_nameservers", NAME_SERVERS_MAX)?
            .unwrap_or(self.name_servers);
        self.routes = fields.list("host_routes", ROUTES_MAX)?.unwrap_or(self.routes);
        unsupported(fields, "segment_id service_types dns_publish_fixed_ip")?;
        distinct("dns_nameservers", &self.name_servers)?;
        distinct("host_routes", &self.routes)?;
        self.check_pools()?;
        self.dhcp = self.dhcp.filter(|ip| has_dhcp && Some(*ip) != self.gateway);
        if has_dhcp && self.dhcp.is_none() {
            draft.remove(dhcp_port(id));
            let free = self
                .pools
                .iter()
                .flat_map(|pool| pool.start..=pool.end)
                .find(|ip| !draft.is_allocated(id, *ip));
            let message = "The allocation pools have no free address for the DHCP server.";
            self.dhcp = Some(free.ok_or_else(|| conflict("IpAddressGenerationFailure", message))?);
        }
        draft.put_subnet(self);
        Ok(())
    }
}

impl Operations for Subnet {
    const ATTRIBUTES: &str = "name network_id cidr ip_version gateway_ip enable_dhcp dns_nameservers shared router:external \
        ipv6_address_mode ipv6_ra_mode subnetpool_id dns_publish_fixed_ip";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let network: Network = caller.get(draft, fields.required("network_id")?)?;
        caller.require_owner(&network.base, "add a subnet to this network")?;
        fields.constant("ip_version", 4)?;
        unsupported(
            fields,
            "ipv6_address_mode ipv6_ra_mode subnetpool_id use_default_subnetpool prefixlen",
        )?;
        let cidr = cidr(draft, network.base.id, &fields.required::<String>("cidr")?)?;
        let hosts = Pool::hosts(cidr);
        let gateway = gateway(cidr, fields)?.unwrap_or(Some(hosts.start));
        let pools = fields
            .list("allocation_pools", POOLS_MAX)?
            .filter(|pools| !pools.is_empty());
        let subnet = Self {
            base,
            network: network.base.id,
            cidr,
            gateway,
            pools: pools.unwrap_or_else(|| gateway.map_or(vec![hosts], |gateway| hosts.without(gateway))),
            dhcp: None,
            name_servers: Vec::new(),
            routes: Vec::new(),
        };
        subnet.finish(draft, fields, true)
    }

    fn update(mut self, draft: &mut Draft, _: Caller<'_>, fields: &mut Fields) -> Result {
        let gateway = gateway(self.cidr, fields)?.unwrap_or(self.gateway);
        if let Some(old) = self.gateway.filter(|_| gateway != self.gateway)
            && let Some(router) = draft.find(Key::Address(self.base.id, old)).find_map(Port::router)
        {
            return Err(conflict(
                "GatewayIpInUse",
                format!("Router {router} has the gateway address {old}; remove the subnet from it first."),
            ));
        }
        self.gateway = gateway;
        self.pools = fields.list("allocation_pools", POOLS_MAX)?.unwrap_or(self.pools);
        let has_dhcp = self.dhcp.is_some();
        self.finish(draft, fields, has_dhcp)
    }

    fn delete(self, draft: &mut Draft, _: Caller<'_>) -> Result {
        let id = self.base.id;
        draft.remove(dhcp_port(id));
        if let Some(port) = draft.using::<Port>(id).next() {
            let user = port
                .router()
                .map_or_else(|| format!("port {}", port.base.id), |router| format!("router {router}"));
            return Err(in_use(Kind::Subnet, id, format!("{user} has an address in it")));
        }
        if draft.has::<FloatingIp>(Key::Uses(id)) {
            return Err(in_use(Kind::Subnet, id, "it still has floating IPs"));
        }
        draft.touch(self.network);
        draft.remove(id);
        Ok(())
    }

    fn attributes(&self, state: &State, _: Caller<'_>) -> Value {
        let network = state.get::<Network>(self.network);
        json!({
            "network_id": self.network,
            "cidr": self.cidr,
            "ip_version": 4,
            "gateway_ip": self.gateway,
            "allocation_pools": self.pools,
            "enable_dhcp": self.dhcp.is_some(),
            "dns_nameservers": self.name_servers,
            "host_routes": self.routes,
            "shared": network.map(|network| network.shared),
            "router:external": network.map(|network| network.external),
            "ipv6_address_mode": null,
            "ipv6_ra_mode": null,
            "subnetpool_id": null,
            "service_types": [],
            "dns_publish_fixed_ip": false,
        })
    }
}
