//! Computes a host's plan from the state.

use std::collections::{BTreeMap, BTreeSet};

use compute_protocol::Cidr;
use compute_protocol::plan::{self, Plan};
use uuid::Uuid;

use crate::rows::{Key, Network, Port, Router, Subnet};
use crate::state::State;

/// The stamps of the projects and the host that a plan was computed from.
pub(crate) struct Sources(BTreeMap<Key, Option<Uuid>>);

impl Sources {
    pub(crate) fn are_unchanged(&self, state: &State) -> bool {
        self.0.iter().all(|(key, stamp)| state.stamp(key) == *stamp)
    }
}

impl State {
    pub(crate) fn plan(&self, host: &str) -> (Plan, Sources) {
        let local: Vec<&Port> = self.find(Key::Host(host.to_owned())).collect();
        let mut networks: BTreeSet<Uuid> = local.iter().map(|port| port.network).collect();
        let ports = networks.iter().flat_map(|network| self.using::<Port>(*network));
        let router_ids: BTreeSet<Uuid> = ports.filter_map(Port::router).collect();
        let routers = router_ids
            .iter()
            .filter_map(|id| self.get::<Router>(*id))
            .filter(|router| router.up);
        let routers: Vec<_> = routers.map(|router| self.planned_router(router, host)).collect();
        for router in &routers {
            networks.extend(router.interfaces.iter().map(|interface| interface.network));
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
            groups: self.planned_groups(&local),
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
        let binding = port.binding()?;
        Some(plan::Port {
            id: port.base.id,
            generation: port.progress.generation,
            machine: binding.server,
            hostname: binding.hostname.clone(),
            network: port.network,
            mac: port.mac,
            addresses: port.fixed_ips.iter().map(|ip| ip.ip_address).collect(),
            up: port.up && port.is_on(host) && self.is_up(port.network),
            filter: port.port_security.then(|| plan::Filter {
                groups: port.groups.iter().copied().collect(),
                pairs: port.pairs.iter().map(|pair| pair.allowed).collect(),
            }),
        })
    }

    fn planned_network(&self, network: &Network, host: &str) -> plan::Network {
        let id = network.base.id;
        let subnet = |subnet: &Subnet| plan::Subnet {
            cidr: subnet.cidr,
            gateway: subnet.gateway,
            dhcp: subnet.dhcp,
            name_servers: subnet.name_servers.clone(),
            routes: subnet.routes.clone(),
        };
        let peer = |port: &Port| {
            let binding = port.binding().filter(|binding| binding.host != host)?;
            Some(plan::Peer {
                host: self.host(&binding.host)?.tunnel_address?,
                hostname: binding.hostname.clone(),
                mac: port.mac,
                addresses: port.fixed_ips.iter().map(|ip| ip.ip_address).collect(),
                pairs: port.pairs.iter().map(|pair| pair.allowed).collect(),
            })
        };
        plan::Network {
            id,
            mtu: network.mtu,
            segment: network.segment.clone(),
            subnets: self.subnets(id).into_iter().map(subnet).collect(),
            peers: self
                .using(id)
                .take_while(|_| network.is_overlay())
                .filter_map(peer)
                .collect(),
        }
    }

    fn planned_router(&self, router: &Router, host: &str) -> plan::Router {
        let id = router.base.id;
        let interface = |port: &Port| {
            let ip = port.fixed_ips.first().filter(|_| port.up)?;
            Some(plan::Interface {
                port: port.base.id,
                network: port.network,
                mac: port.mac,
                address: ip.ip_address,
                cidr: self.get::<Subnet>(ip.subnet_id)?.cidr,
            })
        };
        let floating_ips = self.floating_ips(id).filter_map(|ip| {
            let association = ip.association?;
            self.get::<Port>(association.port)?
                .binding()
                .filter(|binding| binding.host == host)?;
            Some(plan::FloatingIp {
                id: ip.base.id,
                generation: ip.progress.generation,
                address: ip.address.ip_address,
                port: association.port,
                fixed: association.fixed.ip_address,
            })
        });
        plan::Router {
            id,
            interfaces: self.using(id).filter_map(interface).collect(),
            gateway: router
                .gateway
                .filter(|gateway| self.is_up(gateway.network))
                .map(|gateway| plan::Gateway {
                    network: gateway.network,
                    snat: gateway.snat,
                    floating_ips: floating_ips.collect(),
                }),
        }
    }

    fn planned_groups(&self, local: &[&Port]) -> Vec<plan::Group> {
        let rules = |group: Uuid| self.rules(group).filter(|rule| !rule.ipv6);
        let own: BTreeSet<Uuid> = local.iter().flat_map(|port| &port.groups).copied().collect();
        let remote: BTreeSet<Uuid> = own
            .iter()
            .flat_map(|id| rules(*id))
            .filter_map(|rule| rule.remote_group())
            .collect();
        let group = |id: &Uuid| {
            let mut members = BTreeSet::new();
            for port in self.using::<Port>(*id).take_while(|_| remote.contains(id)) {
                members.extend(port.fixed_ips.iter().map(|ip| Cidr::single(ip.ip_address)));
                // A gateway VM's pair for all addresses would open the whole group to everyone.
                members.extend(
                    port.pairs
                        .iter()
                        .map(|pair| pair.allowed.cidr)
                        .filter(|cidr| cidr.prefix() > 0),
                );
            }
            plan::Group {
                id: *id,
                rules: rules(*id)
                    .take_while(|_| own.contains(id))
                    .map(|rule| rule.allows)
                    .collect(),
                members: members.into_iter().collect(),
            }
        };
        own.union(&remote).map(group).collect()
    }
}
