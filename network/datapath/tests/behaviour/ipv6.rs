//! Dual-stack networks.

use std::net::Ipv6Addr;

use compute_protocol::plan::*;
use compute_protocol::{Cidr6, Mac};

use crate::plans::*;
use crate::traffic::*;
use crate::world::*;

fn ip6(network: u8, host: u16) -> Ipv6Addr {
    Ipv6Addr::new(0x2001, 0xdb8, network.into(), 0, 0, 0, 0, host)
}

/// Adds SLAAC to every network, and groups that admit only TCP port 22.
fn dual_stack(ports: &[(u8, u8, &str)]) -> Plan {
    let mut plan = cluster(ports);
    add_router(&mut plan, "lan");
    for network in &mut plan.networks {
        let number = network.id.as_bytes()[0];
        let (address, cidr) = (ip6(number, 1), Cidr6::around(ip6(number, 0), 64).unwrap());
        let subnet = Subnet {
            cidr,
            gateway: Some(address),
            dhcp: Some(ip6(number, 2)),
            name_servers: Vec::new(),
            routes: Vec::new(),
        };
        network.ipv6_subnets.push(Ipv6Subnet {
            subnet,
            mode: AddressMode::Slaac,
            is_advertised: true,
        });
        let interface = Interface {
            port: id(100 + number),
            network: network.id,
            mac: Mac([0xfa, 6, 0, 0, 0, number]),
            address,
            cidr,
        };
        plan.routers[0]
            .ipv6_interfaces
            .extend((number != EXTERNAL).then_some(interface));
    }
    for port in &mut plan.ports {
        port.ipv6 = vec![port.mac.address_in(ip6(port.network.as_bytes()[0], 0))];
    }
    let rule = |direction, port: Option<u16>| Rule {
        direction,
        protocol: port.map(|_| 6),
        min: port,
        max: port,
        remote: Remote::Prefix("2001:db8::/32".parse().unwrap()),
    };
    plan.ipv6_groups.push(Group {
        id: id(1),
        rules: vec![rule(Direction::Egress, None), rule(Direction::Ingress, Some(22))],
        members: Vec::new(),
    });
    plan
}

#[test]
fn guests_configure_themselves_and_are_routed_without_nat() {
    if !isolated() {
        return;
    }
    let (one, two) = (Host::new(1), Host::new(2));
    let mut plan = dual_stack(&[(1, 1, "10.0.0.11"), (2, 1, "10.0.0.12"), (2, 2, "10.0.1.13")]);
    set_gateway_port(&mut plan, 1, "2001:db8:9::40");
    OUTSIDE.sh("ip address add 2001:db8:9::1/64 dev lan nodad; ip address add 2001:db8:f::1 dev lo; ip route add 2001:db8::/45 via 2001:db8:9::40");
    let ([a], [b, c]) = (one.start(&plan), two.start(&plan));
    one.set_lease(true);
    let guests = Vec::from_iter(
        [&a, &b, &c]
            .into_iter()
            .zip(plan.ports.iter().map(|port| port.ipv6[0].to_string())),
    );
    for (guest, address) in &guests {
        until(|| guest.sh("ip -6 address show -tentative").contains(address));
    }
    for ((guest, address), (other, _)) in guests.iter().zip(guests.iter().cycle().skip(1)) {
        assert_eq!(
            guest.connect(&OUTSIDE, "2001:db8:f::1", 0).carries(1 << 20).source(),
            *address
        );
        for client in [&OUTSIDE, other] {
            client.connect(guest, address, 22).carries(1 << 20);
            client.cannot_connect(guest, address, 23);
        }
    }
    let connection = OUTSIDE.connect(&c, &guests[2].1, 22);
    [&one, &two].iter().for_each(|host| host.restarted().apply(&plan));
    let port = &for_host(&plan, 2).ports[1];
    let open = datapath::connections::list(port).unwrap();
    two.namespace(2).sh("conntrack --flush");
    datapath::connections::add(port, &open).unwrap();
    connection.carries(1);
    plan.internal_ports = vec!["[2001:db8:f::1]:7081".parse().unwrap()];
    one.apply(&plan);
    c.cannot_connect(&OUTSIDE, "2001:db8:f::1", 7081);
    c.connect(&OUTSIDE, "2001:db8:f::1", 9000);
    plan.internal_ports = vec!["0.0.0.0:7000".parse().unwrap()];
    one.apply(&plan);
    c.cannot_connect(&OUTSIDE, "2001:db8:f::1", 7000);
    c.connect(&OUTSIDE, "2001:db8:f::1", 7081);
    one.set_lease(false);
    c.cannot_connect(&OUTSIDE, "2001:db8:f::1", 0);
}

#[test]
fn a_guest_cannot_forge_addresses_or_advertisements() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (
        Host::new(1),
        dual_stack(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12"), (1, 1, "10.0.0.13")]),
    );
    plan.ipv6_groups[0].rules[0].remote = Remote::Any;
    plan.ports[1].filter = None;
    plan.ports[2].ipv6.clear();
    let [a, b, ipv4_only] = host.start(&plan);
    let (mac, own, other, none) = (
        plan.ports[0].mac,
        plan.ports[0].ipv6[0],
        plan.ports[1].ipv6[0],
        Ipv6Addr::UNSPECIFIED,
    );
    // The flow label numbers the frames.
    let frame = |number: u8, mac, source: Ipv6Addr, next: u8, body: &[u8]| {
        let all = "ff02::1".parse::<Ipv6Addr>().unwrap().octets();
        broadcast(
            mac,
            0x86dd,
            &[
                &[0x60, 0x0a, 0xaa, number, 0, body.len() as u8, next, 255],
                &source.octets(),
                &all,
                body,
            ],
        )
    };
    let about = |kind: u8, target: Ipv6Addr, mac: Mac| {
        [&[kind, 0, 0, 0, 0, 0, 0, 0][..], &target.octets(), &[2, 1], &mac.0].concat()
    };
    let (capture, closed) = (b.capture(), plan.ports[2].mac);
    ipv4_only.send_frames(&[frame(20, closed, closed.link_local(), 58, &about(135, other, closed))]);
    a.send_frames(&[
        frame(1, mac, none, 58, &about(135, own, mac)),
        frame(2, mac, own, 58, &about(135, other, mac)),
        frame(10, mac, other, 58, &about(135, other, mac)),
        frame(11, Mac([2; 6]), own, 58, &about(135, other, mac)),
        frame(12, mac, own, 58, &about(136, other, mac)),
        frame(13, mac, own, 58, &about(136, own, Mac([2; 6]))),
        frame(14, mac, none, 58, &about(135, other, mac)),
        frame(15, mac, mac.link_local(), 58, &about(134, none, mac)),
        frame(16, mac, mac.link_local(), 58, &about(137, own, mac)),
        frame(
            17,
            mac,
            mac.link_local(),
            44,
            &[&[58, 0, 0, 0, 0, 0, 0, 1][..], &about(134, none, mac)].concat(),
        ),
        frame(18, mac, mac.link_local(), 17, &[2, 35, 2, 34, 0, 8, 0, 0]),
        frame(0, mac, own, 58, &about(136, own, mac)),
    ]);
    let frames =
        std::iter::repeat_with(|| receive(&capture, LONG).unwrap()).filter(|frame| frame[14..17] == [0x60, 0x0a, 0xaa]);
    assert_eq!(
        Vec::from_iter(frames.map(|frame| frame[17]).take_while(|number| *number != 0)),
        [1, 2]
    );
}
