//! Decides which namespaces a plan needs, and what each contains.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use compute_protocol::plan::{FloatingIp, GatewayPort, Interface, Network, Plan, Port, Router, Trust};
use compute_protocol::{Cidr6, Mac};
use uuid::Uuid;

use crate::names;
use crate::namespace::Namespace;

pub(crate) struct Layout<'a> {
    pub(crate) networks: Vec<LocalNetwork<'a>>,
    pub(crate) routers: Vec<LocalRouter<'a>>,
    pub(crate) trusts: &'a [Trust],
}

/// This host's part of a network.
pub(crate) struct LocalNetwork<'a> {
    pub(crate) network: &'a Network,
    pub(crate) ports: Vec<&'a Port>,
    pub(crate) routers: Vec<RouterLink>,
    /// The other hosts with a VM in it, or in another network of its routers: those route into it.
    pub(crate) hosts: BTreeSet<Ipv4Addr>,
    /// Whether its DNS server resolves outside names.
    pub(crate) resolves: bool,
    /// The IPv6 subnets whose gateway is a router.
    pub(crate) ipv6_gateways: Vec<(Cidr6, Mac)>,
}

/// A veth between a network and a router.
pub(crate) struct RouterLink {
    pub(crate) router: Uuid,
    pub(crate) name: String,
    /// The address that the router has on all hosts. On an external network each host has its own.
    pub(crate) mac: Option<Mac>,
    pub(crate) is_ipv6: bool,
    /// The other copies send to this address, if this host has the gateway's port.
    pub(crate) gateway_mac: Option<Mac>,
}

/// This host's copy of a router.
pub(crate) struct LocalRouter<'a> {
    pub(crate) router: &'a Router,
    /// Of both families.
    pub(crate) interfaces: Vec<Interface<IpAddr>>,
    pub(crate) port: Option<GatewayPort>,
    /// Whether VMs leave with this host's address.
    pub(crate) snat: bool,
    pub(crate) floating_ips: &'a [FloatingIp],
    /// Connected only while this host has external addresses, or one may be about to arrive.
    pub(crate) external: Option<&'a Network>,
    pub(crate) internal_ports: &'a [SocketAddr],
}

impl<'a> Layout<'a> {
    pub(crate) fn new(plan: &'a Plan) -> Self {
        let routers: Vec<_> = plan
            .routers
            .iter()
            .map(|router| LocalRouter::new(router, plan))
            .collect();
        let networks = plan
            .networks
            .iter()
            .map(|network| LocalNetwork::new(network, plan, &routers));
        let networks = networks
            .filter(|local| !local.ports.is_empty() || !local.routers.is_empty())
            .collect();
        Self {
            networks,
            routers,
            trusts: &plan.trusts,
        }
    }

    pub(crate) fn namespaces(&self) -> BTreeSet<Namespace> {
        let networks = self.networks.iter().map(LocalNetwork::namespace);
        networks
            .chain(self.routers.iter().map(LocalRouter::namespace))
            .collect()
    }

    pub(crate) fn network(&self, id: Uuid) -> Option<&LocalNetwork<'a>> {
        self.networks.iter().find(|local| local.network.id == id)
    }
}

impl<'a> LocalNetwork<'a> {
    fn new(network: &'a Network, plan: &'a Plan, routers: &[LocalRouter]) -> Self {
        let ports = plan.ports.iter().filter(|port| port.network == network.id).collect();
        let mut local = Self {
            network,
            ports,
            routers: Vec::new(),
            hosts: network.peers.iter().map(|peer| peer.host).collect(),
            resolves: false,
            ipv6_gateways: Vec::new(),
        };
        for LocalRouter {
            router,
            external,
            interfaces,
            port,
            ..
        } in routers
        {
            let link = |name, mac, is_ipv6| RouterLink {
                is_ipv6,
                gateway_mac: port.filter(|port| port.is_here).map(|port| port.mac),
                router: router.id,
                name,
                mac,
            };
            for interface in router
                .ipv6_interfaces
                .iter()
                .filter(|interface| interface.network == network.id)
            {
                let is_gateway = network
                    .ipv6_subnets
                    .iter()
                    .any(|one| one.subnet.gateway == Some(interface.address));
                local
                    .ipv6_gateways
                    .extend(is_gateway.then_some((interface.cidr, interface.mac)));
            }
            for interface in interfaces.iter().filter(|interface| interface.network == network.id) {
                local.routers.push(link(
                    names::interface(router.id, interface),
                    Some(interface.mac),
                    interface.address.is_ipv6(),
                ));
                local.resolves |= router.gateway.is_some() && local.has_dhcp();
                let routed = |other: &&Network| interfaces.iter().any(|interface| interface.network == other.id);
                let peers = plan.networks.iter().filter(routed).flat_map(|other| &other.peers);
                local.hosts.extend(peers.map(|peer| peer.host));
            }
            if external.is_some_and(|external| external.id == network.id) {
                local
                    .routers
                    .push(link(names::gateway(router.id, network), None, false));
            }
        }
        local
    }

    pub(crate) fn namespace(&self) -> Namespace {
        Namespace::Network(self.network.id)
    }

    /// Differs whenever the addresses differ that its ports and routers may use.
    pub(crate) fn claims(&self) -> String {
        let ports = Vec::from_iter(self.ports.iter().map(|port| {
            let pairs = port.filter.as_ref().map(|filter| (&filter.pairs, &filter.ipv6_pairs));
            (
                port.id,
                port.machine,
                port.up,
                port.mac,
                &port.addresses,
                &port.ipv6,
                pairs,
            )
        }));
        let routers = Vec::from_iter(self.routers.iter().map(|link| (&link.name, link.gateway_mac)));
        format!("{ports:?}{routers:?}")
    }

    pub(crate) fn has_dhcp(&self) -> bool {
        let has_server = self.network.subnets.iter().any(|subnet| subnet.dhcp.is_some())
            || self.network.ipv6_subnets.iter().any(|one| one.subnet.dhcp.is_some());
        has_server && !self.ports.is_empty()
    }

    pub(crate) fn has_ipv6(&self) -> bool {
        !self.network.ipv6_subnets.is_empty()
    }

    /// The address that DHCP offers to a port.
    pub(crate) fn offer(&self, port: &Port) -> Option<Ipv4Addr> {
        let served = || self.network.subnets.iter().filter(|subnet| subnet.dhcp.is_some());
        port.addresses
            .iter()
            .copied()
            .find(|address| served().any(|subnet| subnet.cidr.contains(*address)))
    }

    /// The fixed IPs of the VMs on all hosts, each with its MAC address and host name.
    pub(crate) fn members(&self) -> impl Iterator<Item = (IpAddr, Mac, &str)> {
        let local = self
            .ports
            .iter()
            .map(|port| (both(&port.addresses, &port.ipv6), port.mac, &*port.hostname));
        let remote = self
            .network
            .peers
            .iter()
            .map(|peer| (both(&peer.addresses, &peer.ipv6), peer.mac, &*peer.hostname));
        local
            .chain(remote)
            .flat_map(|(addresses, mac, name)| addresses.map(move |address| (address, mac, name)))
    }
}

fn both(ipv4: &[Ipv4Addr], ipv6: &[Ipv6Addr]) -> impl Iterator<Item = IpAddr> {
    ipv4.iter()
        .copied()
        .map(IpAddr::V4)
        .chain(ipv6.iter().copied().map(IpAddr::V6))
}

fn widen<A: compute_protocol::Address>(
    &Interface {
        port,
        network,
        mac,
        address,
        cidr,
    }: &Interface<A>,
) -> Interface<IpAddr> {
    Interface {
        port,
        network,
        mac,
        address: address.into(),
        cidr: cidr.widen(),
    }
}

impl<'a> LocalRouter<'a> {
    fn new(router: &'a Router, plan: &'a Plan) -> Self {
        let gateway = router.gateway.as_ref();
        let port = gateway.and_then(|gateway| gateway.port);
        let translating = gateway.filter(|gateway| {
            !gateway.floating_ips.is_empty()
                || !gateway.virtual_ips.is_empty()
                || port.is_some_and(|port| port.is_here)
                || plan.arriving.contains(&router.id)
        });
        Self {
            router,
            interfaces: router
                .interfaces
                .iter()
                .map(widen)
                .chain(router.ipv6_interfaces.iter().map(widen))
                .collect(),
            port,
            snat: gateway.is_some_and(|gateway| gateway.snat) && port.is_none_or(|port| port.address.is_none()),
            floating_ips: gateway.map_or(&[], |gateway| &gateway.floating_ips),
            internal_ports: &plan.internal_ports,
            external: translating
                .and_then(|gateway| plan.networks.iter().find(|network| network.id == gateway.network)),
        }
    }

    pub(crate) fn namespace(&self) -> Namespace {
        Namespace::Router(self.router.id)
    }

    /// The gateway's port, if this host has it.
    pub(crate) fn own_port(&self) -> Option<GatewayPort> {
        self.port.filter(|port| port.is_here)
    }

    /// The address that VMs leave with, on whichever host it is.
    pub(crate) fn snat_address(&self) -> Option<Ipv4Addr> {
        self.router
            .gateway
            .as_ref()
            .filter(|gateway| gateway.snat)?
            .port?
            .address
    }

    /// The floating IPs and the gateway's address, as far as this host has them.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.floating_ips
            .iter()
            .map(|ip| ip.address)
            .chain(self.own_port().and_then(|port| port.address))
    }
}
