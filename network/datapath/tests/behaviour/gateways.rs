//! Gateways with an address, extra routes, and floating IPs of virtual IPs.

use compute_protocol::Mac;
use compute_protocol::plan::{AddressPair, FloatingIp, Route};
use datapath::Datapath;

use crate::plans::*;
use crate::world::*;

#[test]
fn vms_leave_with_the_gateways_address_while_its_host_has_the_lease() {
    if !isolated() {
        return;
    }
    let hosts = [Host::new(1), Host::new(2)];
    let mut plan = cluster(&[(1, 1, "10.0.0.11"), (2, 2, "10.0.1.12"), (2, 1, "10.0.0.13")]);
    add_router(&mut plan, "lan");
    set_floating_ips(&mut plan, &[("203.0.113.50", 2)]);
    let ([a], [b, c]) = (hosts[0].start(&plan), hosts[1].start(&plan));
    for own in &hosts {
        set_gateway_port(&mut plan, own.number, "203.0.113.40");
        hosts.iter().for_each(|host| host.apply(&plan));
        b.cannot_connect(&OUTSIDE, FAR, 0);
        own.set_lease(true);
        own.call(Datapath::repair).unwrap();
        for (guest, source) in [(&a, "203.0.113.40"), (&b, "203.0.113.40"), (&c, "203.0.113.50")] {
            let connection = guest.connect(&OUTSIDE, FAR, 0);
            own.restarted().apply(&plan);
            assert_eq!(connection.carries(1 << 20).source(), source);
        }
        a.connect(&c, "203.0.113.50", 0).carries(1);
        OUTSIDE.sh("ping -c1 -w10 203.0.113.40; ip route replace 10.0.0.0/16 via 203.0.113.40");
        OUTSIDE.cannot_connect(&a, "10.0.0.11", 0);
    }
    plan.routers[0].gateway.as_mut().unwrap().port = None;
    hosts[0].apply(&plan);
    assert_eq!(a.connect(&OUTSIDE, FAR, 0).source(), "192.0.2.1");
}

#[test]
fn extra_routes_lead_to_a_vm() {
    if !isolated() {
        return;
    }
    let (one, two) = (Host::new(1), Host::new(2));
    let mut plan = cluster(&[(1, 1, "10.0.0.11"), (2, 1, "10.0.0.12")]);
    add_router(&mut plan, "lan");
    plan.ports[1].filter = None;
    let ([a], [b]) = (one.start(&plan), two.start(&plan));
    b.sh("ip address add 10.9.0.1 dev eth0");
    for destination in ["10.9.0.0/24", "10.9.0.1/32", "0.0.0.0/0"] {
        plan.routers[0].routes.push(Route {
            destination: destination.parse().unwrap(),
            nexthop: ip("10.0.0.12").into(),
        });
        one.apply(&plan);
        a.connect(&b, "10.9.0.1", 0).carries(1);
        plan.routers[0].routes.clear();
        one.apply(&plan);
        a.cannot_connect(&b, "10.9.0.1", 0);
    }
}

#[test]
fn a_floating_ip_follows_the_vm_that_may_and_does_hold_its_virtual_ip() {
    if !isolated() {
        return;
    }
    let (hosts, shared) = ([Host::new(1), Host::new(2)], Mac([0, 0, 0x5e, 0, 1, 1]));
    let mut plan = cluster(&[(1, 1, "10.0.0.11"), (2, 1, "10.0.0.12"), (2, 1, "10.0.0.13")]);
    add_router(&mut plan, "lan");
    for port in &mut plan.ports[..2] {
        port.filter.as_mut().unwrap().pairs = [port.mac, shared]
            .map(|mac| AddressPair {
                mac,
                cidr: cidr("10.0.0.99/32"),
            })
            .into();
        plan.routers[0].gateway.as_mut().unwrap().virtual_ips.push(FloatingIp {
            id: id(50),
            generation: 1,
            address: ip("203.0.113.50"),
            port: port.id,
            fixed: ip("10.0.0.99"),
        });
    }
    let ([a], [b, stranger]) = (hosts[0].start(&plan), hosts[1].start(&plan));
    let claim = |guest: &Place, mac: Mac| {
        guest.sh(&format!("ip address replace 10.0.0.99 dev eth0; echo 1 > /proc/sys/net/ipv4/conf/eth0/arp_notify; ip link set eth0 address {mac}"))
    };
    let has_it = |host: &Host| {
        host.call(Datapath::follow_virtual_ips);
        host.call(Datapath::status)
            .applied
            .iter()
            .any(|applied| applied.id == id(50))
    };
    for (at, guest, mac) in [
        (0, &a, plan.ports[0].mac),
        (1, &b, plan.ports[1].mac),
        (0, &a, shared),
        (1, &b, shared),
    ] {
        claim(guest, mac);
        claim(&stranger, plan.ports[2].mac);
        until(|| !has_it(&hosts[1 - at]) && has_it(&hosts[at]));
        let connection = OUTSIDE.connect(guest, "203.0.113.50", 0);
        hosts[at].restarted().apply(&plan);
        connection.carries(1);
        guest.sh("ip address delete 10.0.0.99/32 dev eth0");
    }
}
