//! Tunnels, routers, floating IPs and uplinks.

use compute_protocol::Mac;
use compute_protocol::plan::{AddressPair, Direction, Segment};
use datapath::{Datapath, TUNNEL_PORT};

use crate::plans::*;
use crate::traffic::*;
use crate::world::*;

const LARGE: usize = 10 << 20;

#[test]
fn vms_and_a_virtual_ip_are_reached_across_hosts_and_subnets() {
    if !isolated() {
        return;
    }
    let (one, two) = (Host::new(1), Host::new(2));
    let mut plan = cluster(&[
        (1, 1, "10.0.0.11"),
        (1, 2, "10.0.1.12"),
        (1, 1, "10.0.2.13"),
        (2, 2, "10.0.1.14"),
    ]);
    add_router(&mut plan, "lan");
    add_group(&mut plan, 2, vec![allow_all(Direction::Egress)]);
    plan.ports[0].filter = in_groups(&[2]);
    for port in &mut plan.ports {
        port.filter.as_mut().unwrap().pairs.push(AddressPair {
            mac: port.mac,
            cidr: cidr("10.0.1.99/32"),
        });
    }
    let foreign = cluster(&[(2, 3, "10.0.1.15")]);
    plan.ports.extend(foreign.ports);
    plan.networks.extend(foreign.networks);
    let ([a, b, c], [d, stranger]) = (one.start(&plan), two.start(&plan));
    b.connect(&d, "10.0.1.14", 0).carries(LARGE);
    for (to, address) in [(&b, "10.0.1.12"), (&c, "10.0.2.13"), (&d, "10.0.1.14")] {
        assert_eq!(a.connect(to, address, 0).carries(LARGE).source(), "10.0.0.11");
        to.cannot_connect(&a, "10.0.0.11", 0);
    }
    a.sh("ping -c1 -w10 10.0.1.14; ping -c1 -w10 10.0.0.1");
    stranger.cannot_connect(&b, "10.0.1.12", 0);
    for (holder, mac) in [(&d, plan.ports[3].mac), (&b, plan.ports[1].mac)] {
        holder.sh(&format!(
            "ip address add 10.0.1.99 dev eth0
             echo 1 > /proc/sys/net/ipv4/conf/eth0/arp_notify; ip link set eth0 address {mac}"
        ));
        a.connect(holder, "10.0.1.99", 0).carries(1);
        holder.sh("ip address delete 10.0.1.99/32 dev eth0");
    }

    plan.ports[1].machine = id(2);
    one.call(|datapath| datapath.detach(id(12))).unwrap();
    one.apply(&plan);
    let [moved] = two.start(&plan);
    a.connect(&moved, "10.0.1.12", 0);
    let routed = a.connect(&d, "10.0.1.14", 0);
    plan.routers[0].interfaces.pop();
    one.apply(&plan);
    two.apply(&plan);
    routed.has_ended();
}

#[test]
fn floating_ips_translate_hairpin_and_move() {
    if !isolated() {
        return;
    }
    let (one, two) = (Host::new(1), Host::new(2));
    let mut plan = cluster(&[
        (1, 1, "10.0.0.11"),
        (1, 1, "10.0.0.12"),
        (2, 1, "10.0.0.13"),
        (2, 1, "10.0.0.14"),
    ]);
    add_router(&mut plan, "lan");
    let ([a, b], [c, d]) = (one.start(&plan), two.start(&plan));
    let earlier = a.connect(&OUTSIDE, FAR, 0);
    let (first, second) = ("203.0.113.50", "203.0.114.51");
    add_subnet(&mut plan, EXTERNAL, second);
    OUTSIDE.sh("ip address add 203.0.114.1/24 dev lan; echo 1 > /proc/sys/net/ipv4/ip_forward");
    let mut associate = |ips: &[(&str, usize)]| {
        set_floating_ips(&mut plan, ips);
        one.apply(&plan);
        two.apply(&plan);
    };
    associate(&[(first, 0), (second, 2)]);
    let applied = one.call(Datapath::status).applied;
    assert_eq!(
        applied.iter().map(|applied| applied.id).collect::<Vec<_>>(),
        [11, 12, 50].map(id)
    );
    assert_eq!(earlier.carries(LARGE).source(), "192.0.2.1");
    let (inbound, outbound) = (OUTSIDE.connect(&a, first, 0), a.connect(&OUTSIDE, FAR, 0));
    let untouched = OUTSIDE.connect(&c, second, 0);
    assert_eq!(inbound.carries(LARGE).source(), "203.0.113.1");
    assert_eq!(outbound.carries(LARGE).source(), first);
    assert_eq!(a.connect(&c, second, 0).carries(LARGE).source(), first);
    assert_eq!(b.connect(&c, second, 0).carries(1).source(), "192.0.2.1");
    assert_eq!(a.connect(&a, first, 0).carries(1).source(), first);
    assert_eq!(b.connect(&a, first, 0).carries(1).source(), first);
    assert!(
        OUTSIDE
            .sh(&format!("! ping -c1 -w10 -Mdo -s1472 -I {FAR} {first}"))
            .contains("mtu = 1450")
    );
    OUTSIDE.sh(&format!("ip route add 10.0.0.0/24 via {first}"));
    OUTSIDE.cannot_connect(&a, "10.0.0.11", 0);

    // One datagram from the same port: a stale conntrack or ARP entry would lose it.
    let client = OUTSIDE.udp(0);
    for (guest, at) in [(&a, 0), (&b, 1), (&d, 3), (&a, 0), (&d, 3)] {
        associate(&[(first, at), (second, 2)]);
        let server = guest.udp(7);
        client.send_to(b"x", (first, 7)).unwrap();
        assert!(receive(&server, LONG).is_some(), "port {at}");
    }
    inbound.has_ended();
    outbound.has_ended();
    untouched.carries(LARGE);
    assert_eq!(d.connect(&c, second, 0).source(), first);
    plan.routers[0].gateway.as_mut().unwrap().snat = false;
    one.apply(&plan);
    two.apply(&plan);
    earlier.has_ended();
    c.connect(&OUTSIDE, FAR, 0);
}

#[test]
fn the_host_forwards_for_its_vms_only() {
    if !isolated() {
        return;
    }
    let (host, neighbour) = (Host::new(1), Host::new(2).place);
    // The tenant's subnet is the hosts' own.
    let mut plan = cluster(&[(1, 1, "192.0.2.11"), (1, 1, "192.0.2.254")]);
    add_router(&mut plan, "local");
    set_floating_ips(&mut plan, &[("172.24.4.50", 0)]);
    let [a, b] = host.start(&plan);
    assert_eq!(
        host.place.connect(&a, "172.24.4.50", 0).carries(LARGE).source(),
        "172.24.4.1"
    );
    OUTSIDE.sh("ip address add 169.254.1.1 dev lo; ip route add 172.24.4.0/24 via 192.0.2.1");
    host.place.sh(
        "ip route add default via 192.0.2.254 mtu 1300 table 7; ip rule add priority 32000 to 198.51.100.1 table 7",
    );
    let sink = OUTSIDE.udp(7);
    for guest in [&a, &b] {
        assert_eq!(guest.connect(&OUTSIDE, FAR, 0).carries(LARGE).source(), "192.0.2.1");
        guest.send("169.254.1.1", 7, b"<<link-local>>");
    }
    // As on a host with VRFs.
    host.place
        .sh("ip rule add priority 32765 table local; ip rule delete priority 0");
    neighbour.sh("ip route replace default via 192.0.2.1; ping -c1 -w10 192.0.2.1");
    // As when systemd-networkd restarts.
    host.place.sh("ip rule flush protocol 248");
    host.call(Datapath::repair).unwrap();
    host.place.sh("nft flush ruleset");
    neighbour.send(FAR, 7, b"<<after the flush>>");
    host.call(Datapath::repair).unwrap();
    neighbour.send(FAR, 7, b"<<neighbour>>");
    b.send(FAR, 7, b"<<end>>");
    assert_eq!(labels(&sink), [""; 0]);

    // A transparent proxy's table forwards nothing, so it stays in use.
    host.place
        .sh("ip route add local 203.0.113.5 dev lo table 8; ip rule add priority 31000 table 8");
    host.call(Datapath::repair).unwrap();
    let route = host.place.sh("ip route get 203.0.113.5 from 192.0.2.2 iif eth0");
    assert!(route.starts_with("local "), "{route}");

    // The operator's rules that reject packets to VMs stay in use too.
    host.place.sh("ip route add prohibit 172.24.4.0/24 table 10");
    let reaches_vm = || {
        host.call(Datapath::repair).unwrap();
        let route = host
            .place
            .sh("ip route get 172.24.4.50 from 192.0.2.2 iif eth0 || true");
        route.contains("dev halo-b")
    };
    for action in ["prohibit", "blackhole", "unreachable", "table 10"] {
        // Before and after the rule that forwards.
        for priority in [31500, 32500] {
            host.place
                .sh(&format!("ip rule add priority {priority} iif eth0 {action}"));
            assert!(!reaches_vm(), "{priority} {action}");
            host.place.sh(&format!("ip rule delete priority {priority}"));
            assert!(reaches_vm(), "{priority} {action}");
        }
    }

    // The reverse path filter would hide what our rules let through.
    host.place
        .sh("cd /proc/sys/net/ipv4/conf; echo 0 > all/rp_filter; echo 0 > eth0/rp_filter");
    let stays_closed = |case: &str, destination: &str| {
        host.call(Datapath::repair).unwrap();
        host.place.sh("nft flush ruleset");
        neighbour.send(destination, 7, format!("<<{case}>>").as_bytes());
        neighbour.sh("ping -c1 -w10 192.0.2.1");
        host.call(Datapath::repair).unwrap();
        b.send(FAR, 7, b"<<end>>");
        assert_eq!(labels(&sink), [""; 0]);
    };
    OUTSIDE.sh("ip address add 169.254.64.0 dev lo");
    host.place.sh("ip route add 169.254.0.0/16 via 192.0.2.254");
    stays_closed("to an address that no router has", "169.254.64.0");
    host.place
        .sh("ip link set eth1 down; ip link set eth1 name renamed; ip link set renamed up");
    host.call(Datapath::repair).unwrap();
    assert!(host.place.sh("ip rule").contains("iif renamed blackhole"));
    // A VPN's rule comes first unless it has a priority of its own.
    for rule in ["table 7", "priority 50 goto 32000", "priority 1 table 7"] {
        host.place.sh(&format!("ip rule add {rule} to {FAR}"));
        stays_closed(rule, FAR);
    }
    host.place.sh("ip rule add priority 0 iif lo table 9");
    host.call(Datapath::repair).unwrap();
    host.place.sh("ip rule add priority 0 table 7 to 198.51.100.1");
    let error = host.call(Datapath::repair).unwrap_err().to_string();
    assert!(error.contains("give that rule a higher number"), "{error}");
    assert_eq!(host.place.sh("cat /proc/sys/net/ipv4/conf/eth0/forwarding"), "0\n");
    host.place.sh("ip rule delete priority 0 table 7");
    host.call(Datapath::repair).unwrap();
    b.connect(&OUTSIDE, FAR, 0);

    // The gateway of a cluster whose agent adds no routing rules.
    host.place
        .sh("ip link add halo-bother up type bridge; ip address add 172.24.5.1/24 dev halo-bother");
    host.call(Datapath::repair).unwrap();
    let route = host.place.sh("ip route get 172.24.5.9 from 192.0.2.2 iif eth0");
    assert!(route.contains("dev halo-bother"), "{route}");

    // Someone else makes the host a router.
    host.place.sh("echo 1 > /proc/sys/net/ipv4/ip_forward");
    host.call(Datapath::repair).unwrap();
    neighbour.connect(&OUTSIDE, FAR, 0);
    host.call(Datapath::close).unwrap();
    assert_eq!(host.place.sh("cat /proc/sys/net/ipv4/conf/eth0/forwarding"), "1\n");
    assert!(!host.place.sh("ip rule").contains("proto 248"));
}

#[test]
fn the_tunnel_accepts_only_peers() {
    if !isolated() {
        return;
    }
    let (one, two) = (Host::new(1), Host::new(2));
    let mut plan = cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12"), (2, 1, "10.0.0.13")]);
    add_router(&mut plan, "local");
    set_floating_ips(&mut plan, &[("172.24.4.50", 0)]);
    let ([a, b], [c]) = (one.start(&plan), two.start(&plan));
    let vni = two
        .namespace(1)
        .sh(r"ip -d link | sed -n 's/.*vxlan id \([0-9]*\).*/\1/p'");
    let header = (8 << 56 | vni.trim().parse::<u64>().unwrap() << 8).to_be_bytes();
    let packet = |label: &str| {
        [
            &header[..],
            &udp_broadcast(Mac([2; 6]), "10.0.0.99", (7, 7), label.as_bytes()),
        ]
        .concat()
    };
    // Operators save and reload their rules.
    two.place
        .sh("nft --json list ruleset; nft list ruleset > /run/saved; nft flush ruleset; nft -f /run/saved");
    let sink = c.udp(7);
    for sender in [&a, &b, &c, &OUTSIDE] {
        sender.connect(&two.place, "192.0.2.2", 0);
        sender.send("192.0.2.2", TUNNEL_PORT, &packet(&format!("<<from {}>>", sender.0)));
    }
    one.place.send("192.0.2.2", TUNNEL_PORT, &packet("<<end>>"));
    assert_eq!(labels(&sink), [""; 0]);

    // Until the agent restores the host's rules, the tunnel is closed.
    two.place.sh("nft flush ruleset");
    OUTSIDE.send("192.0.2.2", TUNNEL_PORT, &packet("<<after the flush>>"));
    two.call(Datapath::repair).unwrap();
    one.place.send("192.0.2.2", TUNNEL_PORT, &packet("<<end>>"));
    assert_eq!(labels(&sink), [""; 0]);
}

#[test]
fn a_flat_network_keeps_services_and_tunnel_packets_off_the_wire() {
    if !isolated() {
        return;
    }
    let (one, two) = (Host::new(1), Host::new(2));
    let mut plan = cluster(&[(1, 1, "203.0.113.11"), (2, 1, "203.0.113.12")]);
    plan.networks[0].segment = Segment::Flat { physical: "lan".into() };
    plan.ports[1].filter = None;
    two.place.sh("ip address add 10.9.9.9/24 dev eth1");
    assert!(
        two.try_apply(&plan)
            .unwrap_err()
            .to_string()
            .contains("cut off the address of eth1")
    );
    two.place.sh("ip address flush dev eth1");
    let ([a], [b]) = (one.start(&plan), two.start(&plan));
    assert!(one.place.sh("ip link show br-ex").contains("mtu 1500"));
    a.connect(&b, "203.0.113.12", 0).carries(LARGE);
    OUTSIDE.sh("ip route add 169.254.0.0/16 dev lan");
    for address in ["203.0.113.2", "169.254.169.254"] {
        OUTSIDE.cannot_connect(&one.namespace(1), address, 0);
        assert!(!OUTSIDE.sh(&format!("ip neighbour show {address}")).contains("lladdr"));
    }
    for guest in [&a, &b] {
        guest.connect(&OUTSIDE, FAR, 0).carries(LARGE);
        let capture = OUTSIDE.capture();
        guest.send("169.254.1.1", 7, b"<<link-local>>");
        guest.send("169.254.169.254", 7, b"<<metadata>>");
        guest.send(FAR, TUNNEL_PORT, b"<<tunnel>>");
        guest.send(FAR, TUNNEL_PORT, &[&[0; 2000][..], b"<<fragments>>"].concat());
        guest.send(FAR, 7, b"<<end>>");
        assert_eq!(labels(&capture), [""; 0]);
    }
    one.place
        .sh("ip link delete br-ex; ip link add br-ex up type bridge; ip link set eth1 master br-ex");
    one.call(Datapath::repair).unwrap();
    a.connect(&b, "203.0.113.12", 0);

    plan.networks[0].segment = Segment::Vlan {
        physical: "lan".into(),
        tag: 7,
    };
    if datapath::supports_vlans() {
        one.apply(&plan);
        two.apply(&plan);
        a.connect(&b, "203.0.113.12", 0).carries(LARGE);
    } else {
        assert!(one.try_apply(&plan).unwrap_err().to_string().contains("8021q"));
    }
    a.cannot_connect(&OUTSIDE, FAR, 0);
}
