//! Computes a host's plan from the state.

use std::collections::{BTreeMap, BTreeSet};

use compute_protocol::plan::{self, Plan};
use compute_protocol::{Address, Prefix};
use uuid::Uuid;

use crate::rows::{Balancer, Device, FloatingIp, Key, Network, Port, Router, Rule, Subnet};
use crate::state::State;

/// The stamps of the projects and the host that a plan was computed from.
pub(crate) struct Sources(BTreeMap<Key, Option<Uuid>>);

impl Sources {
    pub(crate) fn are_unchanged(&self, state: &State) -> bool {
        self.0.iter().all(|(key, stamp)| state.stamp(key) == *stamp)
    }
}

fn addresses<A: Address>(port: &Port) -> Vec<A> {
    port.fixed_ips.iter().filter_map(|ip| A::of(ip.ip_address)).collect()
}

/// See [`plan::GatewayPort::mac`]. The port's own is unique only in the external network.
fn gateway_mac(router: Uuid) -> compute_protocol::Mac {
    let [a, b, c, d, e, ..] = router.into_bytes();
    compute_protocol::Mac([6, a, b, c, d, e])
}

fn pairs<A: Address>(port: &Port) -> Vec<plan::AddressPair<A>> {
    port.pairs
        .iter()
        .filter_map(|pair| {
            Some(plan::AddressPair {
                mac: pair.allowed.mac,
                cidr: pair.allowed.cidr.convert()?,
            })
        })
        .collect()
}

fn subnet<A: Address>(subnet: &Subnet) -> Option<plan::Subnet<A>> {
    let routes = subnet.routes.iter().filter_map(|route| {
        Some(plan::Route {
            destination: route.destination.convert()?,
            nexthop: A::of(route.nexthop)?,
        })
    });
    Some(plan::Subnet {
        cidr: subnet.cidr.convert()?,
        gateway: subnet.gateway.and_then(A::of),
        dhcp: subnet.dhcp.and_then(A::of),
        name_servers: subnet.name_servers.iter().copied().filter_map(A::of).collect(),
        routes: routes.collect(),
    })
}

fn rule<A: Address>(rule: &Rule) -> Option<plan::Rule<A>> {
    let plan::Rule {
        direction,
        protocol,
        min,
        max,
        remote,
    } = rule.allows;
    let remote = match (remote, rule.prefix.as_ref().filter(|_| rule.ipv6)) {
        (_, Some(text)) => plan::Remote::Prefix(crate::resources::prefix("", text).ok()?.convert()?),
        (plan::Remote::Prefix(cidr), _) => plan::Remote::Prefix(cidr.convert()?),
        (plan::Remote::Group(id), _) => plan::Remote::Group(id),
        (plan::Remote::Any, _) => plan::Remote::Any,
    };
    // As in Neutron, `icmp` means that of the rule's IP version.
    let protocol = if rule.ipv6 && protocol == Some(1) {
        Some(58)
    } else {
        protocol
    };
    Some(plan::Rule {
        direction,
        protocol,
        min,
        max,
        remote,
    })
}

impl State {
    /// With those that are migrating there.
    pub(crate) fn ports_on(&self, host: &str) -> Vec<&Port> {
        self.find::<Port>(Key::Host(host.to_owned()))
            .filter(|port| port.current_host().is_some())
            .collect()
    }

    fn supports(&self, host: &str, feature: &str) -> bool {
        self.host(host).is_some_and(|status| status.has(feature))
    }

    pub(crate) fn plan(&self, host: &str) -> (Plan, Sources) {
        let (gateways, local): (Vec<_>, Vec<_>) = self
            .ports_on(host)
            .into_iter()
            .partition(|port| matches!(port.device, Device::Gateway(_)));
        let balancers = Vec::from_iter(
            local
                .iter()
                .filter_map(|port| self.get::<Balancer>(port.hosted()?.owner)),
        );
        let mut networks: BTreeSet<Uuid> = local.iter().map(|port| port.network).collect();
        let mut router_ids = BTreeSet::from_iter(networks.iter().flat_map(|network| self.routers_of(*network)));
        router_ids.extend(gateways.iter().filter_map(|port| Some(port.hosted()?.owner)));
        let routers = router_ids
            .iter()
            .filter_map(|id| self.get::<Router>(*id))
            .filter(|router| router.up);
        let routers: Vec<_> = routers
            .map(|router| self.planned_router(router, host, &local))
            .collect();
        for router in &routers {
            networks.extend(router.interfaces.iter().map(|interface| interface.network));
            networks.extend(router.ipv6_interfaces.iter().map(|interface| interface.network));
            networks.extend(router.gateway.as_ref().map(|gateway| gateway.network));
        }
        let arriving = local.iter().filter(|port| !port.is_on(host)).map(|port| port.base.id);
        let with_routers = |port| {
            self.floating_ips(port)
                .filter_map(|ip| Some(ip.association?.router))
                .chain([port])
        };
        let plan = Plan {
            arriving: arriving.flat_map(with_routers).collect(),
            ports: local.iter().filter_map(|port| self.planned_port(port, host)).collect(),
            networks: networks
                .iter()
                .filter_map(|id| Some(self.planned_network(self.get(*id)?, host)))
                .collect(),
            routers,
            groups: self.planned_groups(&local, &balancers, false),
            ipv6_groups: self.planned_groups(&local, &balancers, true),
            balancers: balancers.iter().filter_map(|balancer| balancer.planned(self)).collect(),
            handover: self.pending_handover(host),
            internal_ports: Vec::new(),
            trusts: Vec::new(),
        };
        // Groups and floating IPs belong to their ports' projects, and the rows of hosts to none.
        let external = router_ids
            .iter()
            .filter_map(|id| Some(self.get::<Router>(*id)?.gateway?.network));
        let used = local
            .iter()
            .map(|port| port.base.id)
            .chain(networks)
            .chain(external)
            .chain(router_ids.iter().copied());
        let projects = used
            .filter_map(|id| Some(self.row(id)?.base().project.clone()))
            .chain([String::new()]);
        let keys = projects.map(Key::Project).chain([Key::Host(host.to_owned())]);
        (plan, Sources(keys.map(|key| (key.clone(), self.stamp(&key))).collect()))
    }

    fn is_up(&self, network: Uuid) -> bool {
        self.get::<Network>(network).is_some_and(|network| network.up)
    }

    fn planned_port(&self, port: &Port, host: &str) -> Option<plan::Port> {
        let balancer = port.hosted().map(|at| at.owner);
        Some(plan::Port {
            id: port.base.id,
            generation: port.progress.generation,
            machine: balancer.or(port.binding().map(|binding| binding.server))?,
            hostname: port
                .binding()
                .map(|binding| binding.hostname.clone())
                .unwrap_or_default(),
            network: port.network,
            mac: port.mac,
            addresses: addresses(port),
            ipv6: if self.supports(host, plan::IPV6_FEATURE) {
                addresses(port)
            } else {
                Vec::new()
            },
            up: port.up && port.is_on(host) && self.is_up(port.network),
            filter: port.port_security.then(|| plan::Filter {
                groups: port.groups.iter().copied().chain(balancer).collect(),
                ipv6_pairs: pairs(port),
                pairs: pairs(port),
            }),
        })
    }

    fn planned_network(&self, network: &Network, host: &str) -> plan::Network {
        let id = network.base.id;
        let ipv6_subnet = |one: &Subnet| {
            Some(plan::Ipv6Subnet {
                subnet: subnet(one).filter(|_| self.supports(host, plan::IPV6_FEATURE))?,
                mode: one.mode(),
                is_advertised: network.is_overlay() || one.ra_mode.is_some(),
            })
        };
        let peer = |port: &Port| {
            let other = port.current_host().filter(|other| *other != host)?;
            Some(plan::Peer {
                host: self.host(other)?.tunnel_address?,
                hostname: port
                    .binding()
                    .map(|binding| binding.hostname.clone())
                    .unwrap_or_default(),
                mac: port.mac,
                addresses: addresses(port),
                ipv6: addresses(port),
                pairs: pairs(port),
            })
        };
        let gateways = BTreeSet::from_iter(self.routers_of(id))
            .into_iter()
            .filter_map(|router| {
                Some(plan::Peer {
                    mac: gateway_mac(router),
                    addresses: Vec::new(),
                    ipv6: Vec::new(),
                    ..peer(self.gateway_port(router)?)?
                })
            });
        plan::Network {
            id,
            mtu: network.mtu,
            segment: network.segment.clone(),
            subnets: self.subnets(id).into_iter().filter_map(subnet).collect(),
            ipv6_subnets: self.subnets(id).into_iter().filter_map(ipv6_subnet).collect(),
            peers: self
                .using(id)
                .take_while(|_| network.is_overlay())
                .filter_map(peer)
                .chain(gateways)
                .collect(),
        }
    }

    fn interfaces<A: Address>(&self, router: Uuid) -> Vec<plan::Interface<A>> {
        let interface = |port: &Port| {
            let ip = port.fixed_ips.first().filter(|_| port.up)?;
            Some(plan::Interface {
                port: port.base.id,
                network: port.network,
                mac: port.mac,
                address: A::of(ip.ip_address)?,
                cidr: self.get::<Subnet>(ip.subnet_id)?.cidr.convert()?,
            })
        };
        self.using(router).filter_map(interface).collect()
    }

    fn planned_router(&self, router: &Router, host: &str, local: &[&Port]) -> plan::Router {
        let id = router.base.id;
        let planned = |ip: &FloatingIp, port: &Port| {
            port.is_on(host).then_some(plan::FloatingIp {
                id: ip.base.id,
                generation: ip.progress.generation,
                address: Address::of(ip.address.ip_address)?,
                port: port.base.id,
                fixed: Address::of(ip.association?.fixed.ip_address)?,
            })
        };
        let floating_ips = self
            .floating_ips(id)
            .filter_map(|ip| planned(ip, self.get(ip.association?.port)?));
        let virtual_ips = self
            .floating_ips(id)
            .filter(|ip| self.is_virtual(ip) && self.supports(host, plan::ROUTING_FEATURE));
        let virtual_ips = virtual_ips.flat_map(|ip| {
            local
                .iter()
                .filter(|port| self.may_hold(port, ip))
                .filter_map(move |port| planned(ip, port))
        });
        let port = self.gateway_port(id).map(|port| plan::GatewayPort {
            version: plan::Applied {
                id: port.base.id,
                generation: port.progress.generation,
            },
            mac: gateway_mac(id),
            is_here: port.is_on(host),
            address: addresses(port).pop(),
            ipv6: addresses(port).pop(),
        });
        plan::Router {
            id,
            interfaces: self.interfaces(id),
            ipv6_interfaces: if self.supports(host, plan::IPV6_FEATURE) {
                self.interfaces(id)
            } else {
                Vec::new()
            },
            routes: router.routes.clone(),
            gateway: router
                .gateway
                .filter(|gateway| self.is_up(gateway.network))
                .map(|gateway| plan::Gateway {
                    network: gateway.network,
                    snat: gateway.snat,
                    floating_ips: floating_ips.collect(),
                    virtual_ips: virtual_ips.collect(),
                    port,
                }),
        }
    }

    fn planned_groups<A: Address>(&self, local: &[&Port], balancers: &[&Balancer], ipv6: bool) -> Vec<plan::Group<A>> {
        let rules = |group: Uuid| self.rules(group).filter(move |rule| rule.ipv6 == ipv6);
        let own: BTreeSet<Uuid> = local
            .iter()
            .filter(|port| !ipv6 || port.has_ipv6())
            .flat_map(|port| &port.groups)
            .copied()
            .collect();
        let remote: BTreeSet<Uuid> = own
            .iter()
            .flat_map(|id| rules(*id))
            .filter_map(|rule| rule.remote_group())
            .collect();
        let group = |id: &Uuid| {
            let mut members = BTreeSet::new();
            for port in self.using::<Port>(*id).take_while(|_| remote.contains(id)) {
                members.extend(addresses(port).into_iter().map(Prefix::single));
                // A gateway VM's pair for all addresses would open the whole group to everyone.
                members.extend(
                    port.pairs
                        .iter()
                        .filter_map(|pair| pair.allowed.cidr.convert())
                        .filter(|cidr| cidr.prefix() > 0),
                );
            }
            plan::Group {
                id: *id,
                rules: rules(*id).take_while(|_| own.contains(id)).filter_map(rule).collect(),
                members: members.into_iter().collect(),
            }
        };
        own.union(&remote)
            .map(group)
            .chain(balancers.iter().filter_map(|balancer| balancer.group(self)))
            .collect()
    }
}
