//! Decides which namespaces a plan needs, and what each contains.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use compute_protocol::Mac;
use compute_protocol::plan::{FloatingIp, Network, Plan, Port, Router};
use uuid::Uuid;

use crate::names;
use crate::namespace::Namespace;

pub(crate) struct Layout<'a> {
    pub(crate) networks: Vec<LocalNetwork<'a>>,
    pub(crate) routers: Vec<LocalRouter<'a>>,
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
}

/// A veth between a network and a router.
pub(crate) struct RouterLink {
    pub(crate) router: Uuid,
    pub(crate) name: String,
    /// The address that the router has on all hosts. On an external network each host has its own.
    pub(crate) mac: Option<Mac>,
}

/// This host's copy of a router.
pub(crate) struct LocalRouter<'a> {
    pub(crate) router: &'a Router,
    pub(crate) snat: bool,
    pub(crate) floating_ips: &'a [FloatingIp],
    /// Connected only while there are floating IPs, or one is about to arrive.
    pub(crate) external: Option<&'a Network>,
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
        Self { networks, routers }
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
        };
        for LocalRouter { router, external, .. } in routers {
            let link = |name, mac| RouterLink {
                router: router.id,
                name,
                mac,
            };
            for interface in router
                .interfaces
                .iter()
                .filter(|interface| interface.network == network.id)
            {
                local
                    .routers
                    .push(link(names::interface(router.id, interface), Some(interface.mac)));
                local.resolves |= router.gateway.is_some() && local.has_dhcp();
                let routed = |other: &&Network| router.interfaces.iter().any(|interface| interface.network == other.id);
                let peers = plan.networks.iter().filter(routed).flat_map(|other| &other.peers);
                local.hosts.extend(peers.map(|peer| peer.host));
            }
            if external.is_some_and(|external| external.id == network.id) {
                local.routers.push(link(names::gateway(router.id, network), None));
            }
        }
        local
    }

    pub(crate) fn namespace(&self) -> Namespace {
        Namespace::Network(self.network.id)
    }

    pub(crate) fn has_dhcp(&self) -> bool {
        !self.ports.is_empty() && self.network.subnets.iter().any(|subnet| subnet.dhcp.is_some())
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
    pub(crate) fn members(&self) -> impl Iterator<Item = (Ipv4Addr, Mac, &str)> {
        let local = self
            .ports
            .iter()
            .map(|port| (&port.addresses, port.mac, &*port.hostname));
        let remote = self
            .network
            .peers
            .iter()
            .map(|peer| (&peer.addresses, peer.mac, &*peer.hostname));
        local
            .chain(remote)
            .flat_map(|(addresses, mac, name)| addresses.iter().map(move |address| (*address, mac, name)))
    }
}

impl<'a> LocalRouter<'a> {
    fn new(router: &'a Router, plan: &'a Plan) -> Self {
        let gateway = router.gateway.as_ref();
        let translating =
            gateway.filter(|gateway| !gateway.floating_ips.is_empty() || plan.arriving.contains(&router.id));
        Self {
            router,
            snat: gateway.is_some_and(|gateway| gateway.snat),
            floating_ips: gateway.map_or(&[], |gateway| &gateway.floating_ips),
            external: translating
                .and_then(|gateway| plan.networks.iter().find(|network| network.id == gateway.network)),
        }
    }

    pub(crate) fn namespace(&self) -> Namespace {
        Namespace::Router(self.router.id)
    }
}
