//! Subnets and their DHCP ports.

use std::collections::BTreeSet;
use std::net::IpAddr;

use compute_protocol::plan::AddressMode;
use compute_protocol::{Address, IpCidr};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::{prefix, unsupported};
use super::{Caller, Fields, Operations};
use crate::addresses::{WantedIp, reserved};
use crate::draft::Draft;
use crate::errors::{Result, bad_request, conflict, in_use, invalid};
use crate::rows::{Base, Device, FixedIp, FloatingIp, Key, Kind, Network, Pool, Port, Subnet, derived_id};
use crate::state::State;

const SUBNETS_PER_NETWORK_MAX: usize = 100;
/// Each one changes every port.
const AUTOMATIC_MAX: usize = 4;
const POOLS_MAX: usize = 64;
/// Neutron's defaults. The routes must fit into one DHCP option.
const NAME_SERVERS_MAX: usize = 5;
const ROUTES_MAX: usize = 20;
pub(super) const IPV6_MTU_MIN: u16 = 1280;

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

fn cidr(state: &State, network: Uuid, text: &str) -> Result<IpCidr> {
    let cidr = prefix("cidr", text)?;
    let longest = cidr.network().width() - 2;
    if !(8..=longest).contains(&cidr.prefix()) {
        return Err(invalid(
            "cidr",
            format!("its prefix length must be from 8 to {longest}"),
        ));
    }
    if let Some(range) = reserved(cidr) {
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

fn gateway(cidr: IpCidr, fields: &mut Fields) -> Result<Option<Option<IpAddr>>> {
    match fields.nullable("gateway_ip")? {
        Some(Some(IpAddr::V6(ip)))
            if cidr.network().is_ipv6() && (ip.is_unicast_link_local() || cidr.network() == ip) =>
        {
            Ok(Some(Some(ip.into())))
        }
        Some(Some(ip)) if !Pool::hosts(cidr).contains(ip) => {
            Err(invalid("gateway_ip", format!("{ip} is not a host address in {cidr}")))
        }
        gateway => Ok(gateway),
    }
}

fn mode(fields: &mut Fields, name: &str) -> Result<Option<AddressMode>> {
    let given = fields
        .optional(name)?
        .filter(|value| !openstack::fields::value::asks_for_nothing(value));
    given
        .map(serde_json::from_value)
        .transpose()
        .map_err(|_| invalid(name, "it must be slaac, dhcpv6-stateless or dhcpv6-stateful"))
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

    fn check_version(&self, has_dhcp: bool) -> Result {
        let is_other = |address: IpAddr| address.is_ipv6() != self.is_ipv6();
        let (has_mode, length) = (self.address_mode.or(self.ra_mode).is_some(), self.cidr.prefix());
        let (field, why) = if self.name_servers.iter().copied().any(is_other) {
            ("dns_nameservers", "they must have the subnet's IP version")
        } else if self
            .routes
            .iter()
            .any(|route| is_other(route.nexthop) || is_other(route.destination.network()))
        {
            ("host_routes", "they must have the subnet's IP version")
        } else if has_mode && !(self.is_ipv6() && has_dhcp) {
            ("ipv6_address_mode", "a mode needs IPv6 and enable_dhcp")
        } else if self.ra_mode.is_some_and(|mode| mode != self.mode()) {
            ("ipv6_ra_mode", "it must equal ipv6_address_mode")
        } else if self.is_automatic() && length != 64 {
            ("cidr", "SLAAC needs a /64")
        } else if self.is_ipv6() && has_dhcp && length < 64 {
            ("cidr", "DHCPv6 needs a /64 or a smaller subnet")
        } else {
            return Ok(());
        };
        Err(invalid(field, why))
    }

    /// The ports that get and lose an address with this subnet, because their guests take one anyway.
    fn automatic_ports(&self, state: &State) -> Vec<Port> {
        let ports = state.using::<Port>(self.network).take_while(|_| self.is_automatic());
        ports
            .filter(|port| matches!(port.device, Device::Server(_) | Device::Free { .. }))
            .cloned()
            .collect()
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
        self.check_version(has_dhcp)?;
        self.dhcp = self.dhcp.filter(|ip| has_dhcp && Some(*ip) != self.gateway);
        if has_dhcp && self.dhcp.is_none() {
            draft.remove(dhcp_port(id));
            let [_, foreign] = draft.reserved_in(self.network, &self.base.project);
            let free = self
                .pools
                .iter()
                .flat_map(|pool| pool.start.number()..=pool.end.number())
                .map(|number| self.cidr.network().with_number(number))
                .find(|ip| !draft.is_allocated(id, *ip) && !foreign.contains(ip));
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

        unsupported(fields, "subnetpool_id use_default_subnetpool prefixlen")?;
        let cidr = cidr(draft, network.base.id, &fields.required::<String>("cidr")?)?;
        let version = if cidr.network().is_ipv6() { 6 } else { 4 };
        if fields.scalar("ip_version")?.unwrap_or(4) != version {
            return Err(invalid("ip_version", format!("it must be {version} for {cidr}")));
        }
        if version == 6 && network.mtu < IPV6_MTU_MIN {
            return Err(conflict(
                "NetworkMTUSubnetConflict",
                format!("IPv6 needs a network with an MTU of at least {IPV6_MTU_MIN}."),
            ));
        }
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
            pools: pools.unwrap_or_else(|| {
                gateway
                    .filter(|gateway| hosts.contains(*gateway))
                    .map_or(vec![hosts], |gateway| hosts.without(gateway))
            }),
            dhcp: None,
            name_servers: Vec::new(),
            routes: Vec::new(),
            address_mode: mode(fields, "ipv6_address_mode")?,
            ra_mode: mode(fields, "ipv6_ra_mode")?,
        };
        subnet.clone().finish(draft, fields, true)?;
        if draft
            .using::<Self>(subnet.network)
            .filter(|subnet| subnet.is_automatic())
            .count()
            > AUTOMATIC_MAX
        {
            return Err(invalid(
                "network_id",
                format!("a network can have at most {AUTOMATIC_MAX} subnets with SLAAC"),
            ));
        }
        for mut port in subnet.automatic_ports(draft) {
            port.fixed_ips.push(draft.choose_ip(
                &port.base.project,
                port.network,
                WantedIp::within(&subnet),
                &[],
                Some(port.mac),
            )?);
            draft.put_port(port);
        }
        Ok(())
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
        for mut port in self.automatic_ports(draft) {
            port.fixed_ips.retain(|ip| ip.subnet_id != id);
            if port.check().is_ok() {
                draft.put_port(port);
            }
        }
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
            "ip_version": if self.is_ipv6() { 6 } else { 4 },
            "gateway_ip": self.gateway,
            "allocation_pools": self.pools,
            "enable_dhcp": self.dhcp.is_some(),
            "dns_nameservers": self.name_servers,
            "host_routes": self.routes,
            "shared": network.map(|network| network.shared),
            "router:external": network.map(|network| network.external),
            "ipv6_address_mode": self.address_mode,
            "ipv6_ra_mode": self.ra_mode,
            "subnetpool_id": null,
            "service_types": [],
            "dns_publish_fixed_ip": false,
        })
    }
}
