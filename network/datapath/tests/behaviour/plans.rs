//! A whole cluster as one plan, and each host's share of it.

use std::net::Ipv4Addr;

use compute_protocol::plan::*;
use compute_protocol::{Cidr, Mac};
use uuid::Uuid;

/// The group that allows everything.
const OPEN: u8 = 1;
pub(crate) const EXTERNAL: u8 = 9;

pub(crate) fn id(number: u8) -> Uuid {
    Uuid::from_bytes([number; 16])
}

/// The hosts share /run/netns, so each gets its own ids for networks and routers.
pub(crate) fn local_id(id: Uuid, host: u8) -> Uuid {
    Uuid::from_u128(id.as_u128() ^ u128::from(host))
}

pub(crate) fn ip(text: &str) -> Ipv4Addr {
    text.parse().unwrap()
}

pub(crate) fn cidr(text: &str) -> Cidr {
    text.parse().unwrap()
}

pub(crate) fn rule(direction: Direction, protocol: Option<u8>, ports: Option<(u16, u16)>, remote: Remote) -> Rule {
    let (min, max) = ports.unzip();
    Rule {
        direction,
        protocol,
        min,
        max,
        remote,
    }
}

pub(crate) fn allow_all(direction: Direction) -> Rule {
    rule(direction, None, None, Remote::Any)
}

fn subnet(address: Ipv4Addr) -> Subnet {
    let [a, b, c, _] = address.octets();
    Subnet {
        cidr: Cidr::around(address, 24).unwrap(),
        gateway: Some([a, b, c, 1].into()),
        dhcp: Some([a, b, c, 2].into()),
        name_servers: Vec::new(),
        routes: Vec::new(),
    }
}

/// Each port is a host, a network and an address in a /24. The address's last byte gives the port's id, MAC and name.
pub(crate) fn cluster(ports: &[(u8, u8, &str)]) -> Plan {
    let mut plan = Plan::default();
    add_group(
        &mut plan,
        OPEN,
        vec![allow_all(Direction::Ingress), allow_all(Direction::Egress)],
    );
    for &(host, network, address) in ports {
        add_subnet(&mut plan, network, address);
        let number = ip(address).octets()[3];
        plan.ports.push(Port {
            id: id(number),
            generation: 1,
            machine: id(host),
            hostname: format!("vm{number}"),
            network: id(network),
            mac: Mac([0xfa, 0x16, 0x3e, 0, 0, number]),
            addresses: vec![ip(address)],
            up: true,
            filter: in_groups(&[OPEN]),
            ipv6: Vec::new(),
        });
    }
    plan
}

pub(crate) fn in_groups(groups: &[u8]) -> Option<Filter> {
    Some(Filter {
        groups: groups.iter().copied().map(id).collect(),
        pairs: Vec::new(),
        ipv6_pairs: Vec::new(),
    })
}

pub(crate) fn add_group(plan: &mut Plan, number: u8, rules: Vec<Rule>) {
    plan.groups.push(Group {
        id: id(number),
        rules,
        members: Vec::new(),
    });
}

pub(crate) fn add_subnet<'a>(plan: &'a mut Plan, number: u8, address: &str) -> &'a mut Network {
    if plan.networks.iter().all(|network| network.id != id(number)) {
        let segment = Segment::Vxlan { vni: number.into() };
        plan.networks.push(Network {
            id: id(number),
            mtu: 1450,
            segment,
            subnets: Vec::new(),
            peers: Vec::new(),
            ipv6_subnets: Vec::new(),
        });
    }
    let network = plan
        .networks
        .iter_mut()
        .find(|network| network.id == id(number))
        .unwrap();
    if !network.subnets.contains(&subnet(ip(address))) {
        network.subnets.push(subnet(ip(address)));
    }
    network
}

/// Joins all subnets, with a gateway to `lan` or `local`.
pub(crate) fn add_router(plan: &mut Plan, physical: &str) {
    let subnets = plan
        .networks
        .iter()
        .flat_map(|network| network.subnets.iter().map(|subnet| (network.id, subnet)));
    let interfaces = subnets.zip(200..).map(|((network, subnet), number)| Interface {
        port: id(number),
        network,
        mac: Mac([0xfa, 0x16, 0x3e, 0, 0, number]),
        address: subnet.gateway.unwrap(),
        cidr: subnet.cidr,
    });
    let gateway = Some(Gateway {
        network: id(EXTERNAL),
        snat: true,
        floating_ips: Vec::new(),
        port: None,
        virtual_ips: Vec::new(),
    });
    plan.routers.push(Router {
        id: plan.networks[0].id,
        interfaces: interfaces.collect(),
        gateway,
        ipv6_interfaces: Vec::new(),
        routes: Vec::new(),
    });
    let external = add_subnet(
        plan,
        EXTERNAL,
        if physical == "lan" { "203.0.113.0" } else { "172.24.4.0" },
    );
    (external.mtu, external.segment) = (
        1500,
        Segment::Flat {
            physical: physical.into(),
        },
    );
}

/// Each floating IP comes with the index of its port.
pub(crate) fn set_floating_ips(plan: &mut Plan, ips: &[(&str, usize)]) {
    let floating = |&(address, at): &(&str, usize)| FloatingIp {
        id: id(ip(address).octets()[3]),
        generation: 1,
        address: ip(address),
        port: plan.ports[at].id,
        fixed: plan.ports[at].addresses[0],
    };
    plan.routers[0].gateway.as_mut().unwrap().floating_ips = ips.iter().map(floating).collect();
}

pub(crate) fn set_gateway_port(plan: &mut Plan, host: u8, address: &str) {
    plan.routers[0].gateway.as_mut().unwrap().port = Some(GatewayPort {
        version: Applied {
            id: id(host),
            generation: 1,
        },
        mac: Mac([6; 6]),
        is_here: false,
        address: address.parse().ok(),
        ipv6: address.parse().ok(),
    });
}

pub(crate) fn for_host(cluster: &Plan, host: u8) -> Plan {
    let mut plan = cluster.clone();
    let localize = |id: &mut Uuid| *id = local_id(*id, host);
    let remote: Vec<Port> = plan.ports.extract_if(.., |port| port.machine != id(host)).collect();
    plan.balancers.retain(|balancer| balancer.id == id(host));
    for network in &mut plan.networks {
        let tunnelled = matches!(network.segment, Segment::Vxlan { .. });
        network.peers.extend(
            remote
                .iter()
                .filter(|port| tunnelled && port.network == network.id)
                .map(|port| Peer {
                    host: [192, 0, 2, port.machine.as_bytes()[0]].into(),
                    hostname: port.hostname.clone(),
                    mac: port.mac,
                    addresses: port.addresses.clone(),
                    ipv6: port.ipv6.clone(),
                    pairs: port.filter.clone().unwrap_or_default().pairs,
                }),
        );
        let elsewhere = cluster
            .routers
            .iter()
            .filter_map(|router| router.gateway.as_ref()?.port)
            .filter(|port| tunnelled && port.version.id != id(host));
        network.peers.extend(elsewhere.map(|port| Peer {
            host: [192, 0, 2, port.version.id.as_bytes()[0]].into(),
            hostname: String::new(),
            mac: port.mac,
            addresses: Vec::new(),
            pairs: Vec::new(),
            ipv6: Vec::new(),
        }));
        localize(&mut network.id);
    }
    plan.ports.iter_mut().for_each(|port| localize(&mut port.network));
    for router in &mut plan.routers {
        localize(&mut router.id);
        router
            .ipv6_interfaces
            .iter_mut()
            .for_each(|interface| localize(&mut interface.network));
        router
            .interfaces
            .iter_mut()
            .for_each(|interface| localize(&mut interface.network));
        if let Some(gateway) = &mut router.gateway {
            localize(&mut gateway.network);
            gateway
                .port
                .iter_mut()
                .for_each(|port| port.is_here = port.version.id == id(host));
            gateway
                .virtual_ips
                .retain(|ip| remote.iter().all(|port| port.id != ip.port));
            gateway
                .floating_ips
                .retain(|ip| remote.iter().all(|port| port.id != ip.port));
        }
    }
    plan
}
