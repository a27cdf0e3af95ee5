//! What one project must not do to other projects, its host or the outside.

use compute_protocol::Mac;
use compute_protocol::plan::{AddressPair, Direction, Plan, Remote};

use crate::plans::*;
use crate::traffic::*;
use crate::world::*;

/// The first VM has a floating IP, and the second uses SNAT.
fn routed() -> Plan {
    let mut plan = cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12")]);
    add_router(&mut plan, "lan");
    set_floating_ips(&mut plan, &[("203.0.113.50", 0)]);
    plan
}

#[test]
fn every_shape_of_rule_loads() {
    if !isolated() {
        return;
    }
    let mut shapes = vec![(None, None, None), (Some(58), Some(128), Some(0))];
    shapes.extend([1, 6, 47, 255].map(|protocol| (Some(protocol), None, None)));
    for protocol in [6, 17, 33, 132, 136] {
        shapes.extend([(1, 1), (1, 65535), (65535, 65535)].map(|(min, max)| (Some(protocol), Some(min), Some(max))));
    }
    for kind in [0, 255] {
        shapes.extend([None, Some(0), Some(255)].map(|code| (Some(1), Some(kind), code)));
    }
    let prefixes = ["0.0.0.0/1", "128.0.0.0/1", "0.0.0.0/32", "255.255.255.255/32"];
    let mut remotes = vec![Remote::Any, Remote::Group(id(1))];
    remotes.extend(prefixes.map(|prefix| Remote::Prefix(cidr(prefix))));
    let mut plan = cluster(&[(1, 1, "10.0.0.11")]);
    plan.groups[0].members = vec![cidr("0.0.0.0/0"), cidr("10.0.0.11/32")];
    // Each shape is alone in one group, and merged with the others in the first.
    for ((protocol, min, max), number) in shapes.into_iter().zip(2..) {
        let mut rules = Vec::new();
        for direction in [Direction::Ingress, Direction::Egress] {
            rules.extend(remotes.iter().map(|remote| rule(direction, protocol, None, *remote)));
        }
        rules.iter_mut().for_each(|rule| (rule.min, rule.max) = (min, max));
        plan.groups[0].rules.extend(&rules);
        add_group(&mut plan, number, rules);
        plan.ports[0].filter.as_mut().unwrap().groups.push(id(number));
    }
    Host::new(1).apply(&plan);
}

#[test]
fn replies_never_leave_with_a_tenant_address() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), routed());
    host.place
        .sh("for file in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $file; done");
    plan.ports[1].filter = None;
    let [a, b] = host.start(&plan);
    b.sh(&format!(
        "ip address add {FAR} dev eth0; ip route add 10.0.0.11 via 10.0.0.1; ping -c1 -w10 10.0.0.1"
    ));
    let (server, capture) = (a.udp(7), host.place.capture());
    let client = b.enter(|| std::net::UdpSocket::bind((FAR, 9))).unwrap();
    client.send_to(b"x", "10.0.0.11:7").unwrap();
    receive(&server, LONG).unwrap();
    server.send_to(b"<<untranslated>>", (FAR, 9)).unwrap();
    a.send(FAR, 7, b"<<end>>");
    assert_eq!(labels(&capture), [""; 0]);

    // The host checks too.
    let (router, sink) = (Place(format!("halo-router-{}", local_id(id(1), 1))), OUTSIDE.udp(7));
    router.sh("nft flush ruleset");
    b.send("192.0.2.254", 7, b"<<untranslated>>");
    router.send("192.0.2.254", 7, b"<<end>>");
    assert_eq!(labels(&sink), [""; 0]);
}

#[test]
fn tunnel_packets_do_not_leave_a_router() {
    if !isolated() {
        return;
    }
    let (host, plan) = (Host::new(1), routed());
    let [a, _] = host.start(&plan);
    a.sh("ping -c1 -w10 10.0.0.1");
    let capture = host.place.capture();
    a.send("192.0.2.1", datapath::TUNNEL_PORT, b"<<tunnel>>");
    a.send("192.0.2.1", 7, b"<<end>>");
    assert_eq!(labels(&capture), [""; 0]);
}

#[test]
fn dhcp_replies_do_not_leave_a_router() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), routed());
    plan.ports.iter_mut().for_each(|port| port.filter = None);
    let sink = OUTSIDE.udp(68);
    for guest in host.start::<2>(&plan) {
        guest.udp(67).send_to(b"<<offer>>", (FAR, 68)).unwrap();
        guest.send(FAR, 68, b"<<end>>");
        assert_eq!(labels(&sink), [""; 0]);
    }
}

#[test]
fn dhcp_requests_name_one_of_the_ports_macs() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12")]));
    let (own, other, mac) = (plan.ports[0].mac, plan.ports[1].mac, Mac([2; 6]));
    plan.networks[0].subnets[0].dhcp = None;
    plan.ports[0].filter.as_mut().unwrap().pairs.push(AddressPair {
        mac,
        cidr: cidr("10.0.0.99/32"),
    });
    plan.ports[1].filter = None;
    let [a, b] = host.start(&plan);
    let request = |source, client: Mac, label: &[u8]| {
        udp_broadcast(own, source, (68, 67), &[&[0; 28][..], &client.0, label].concat())
    };
    let capture = b.capture();
    a.send_frames(&[
        request("0.0.0.0", other, b"<<discover>>"),
        request("10.0.0.11", other, b"<<release>>"),
        udp_broadcast(own, "0.0.0.0", (68, 67), b"<<short>>"),
        request("0.0.0.0", mac, b"<<pair>>"),
        request("0.0.0.0", own, b"<<end>>"),
    ]);
    assert_eq!(labels(&capture), ["pair"]);
}

#[test]
fn a_router_gets_a_limited_share_of_the_hosts_connections() {
    if !isolated() {
        return;
    }
    if OUTSIDE.sh("nft --check 'table t { chain c { ct count 1; }; }' || printf no") == "no" {
        return crate::world::skip("the kernel lacks nft_connlimit");
    }
    let host = Host::new(1);
    let [_, b] = host.start(&routed());
    for place in [&host.place, &Place(format!("halo-router-{}", local_id(id(1), 1)))] {
        place.sh("echo 600 > /proc/sys/net/netfilter/nf_conntrack_udp_timeout");
    }
    let (open, socket) = (b.connect(&OUTSIDE, FAR, 0), b.udp(0));
    for port in 10_000..46_000 {
        socket.send_to(b"x", (FAR, port)).unwrap();
    }
    let count: u32 = host.place.sh("conntrack --count").trim().parse().unwrap();
    assert!((30_000..33_000).contains(&count), "{count}");
    open.carries(1);
}

#[test]
fn blocked_destinations_get_only_replies() {
    if !isolated() {
        return;
    }
    let mut host = Host::new(1);
    let guests = host.start::<2>(&routed());
    for guest in &guests {
        guest.connect(&OUTSIDE, "203.0.113.1", 0);
    }
    guests[1].connect(&host.place, "192.0.2.1", 0);
    host.settings.blocked_destinations = ["192.0.2.0/24", "203.0.113.1/32", "10.0.0.0/8"]
        .map(|text| cidr(text).widen())
        .into();
    host.restarted().apply(&routed());
    for guest in &guests {
        guest.connect(&OUTSIDE, FAR, 0);
        guest.cannot_connect(&OUTSIDE, "203.0.113.1", 0);
        guest.cannot_connect(&host.place, "192.0.2.1", 0);
    }
    OUTSIDE.connect(&guests[0], "203.0.113.50", 0).carries(1);
    guests[1].connect(&guests[0], "203.0.113.50", 0).carries(1);
}

#[test]
fn the_clusters_internal_ports_are_closed_and_no_others() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), routed());
    let guests = host.start::<2>(&plan);
    for guest in &guests {
        guest.connect(&OUTSIDE, FAR, 7081);
    }
    guests[1].connect(&host.place, "192.0.2.1", 7081);
    plan.internal_ports = [FAR, "192.0.2.1", "10.0.0.11", "[2001:db8::1]"]
        .map(|address| format!("{address}:7081").parse::<std::net::SocketAddr>().unwrap())
        .into();
    host.apply(&plan);
    for guest in &guests {
        guest.cannot_connect(&OUTSIDE, FAR, 7081);
        guest.connect(&OUTSIDE, FAR, 9000).carries(1);
        guest.connect(&OUTSIDE, "203.0.113.1", 7081).carries(1);
    }
    guests[1].cannot_connect(&host.place, "192.0.2.1", 7081);
    guests[1].connect(&host.place, "192.0.2.1", 9000);
    host.place.connect(&OUTSIDE, FAR, 7081);
    // A tenant's subnet may overlap the cluster's.
    guests[1].connect(&guests[0], "203.0.113.50", 7081).carries(1);

    plan.internal_ports = vec!["0.0.0.0:7081".parse().unwrap()];
    host.apply(&plan);
    for guest in &guests {
        guest.cannot_connect(&OUTSIDE, "203.0.113.1", 7081);
        guest.connect(&OUTSIDE, FAR, 9000).carries(1);
    }
    guests[1].connect(&guests[0], "203.0.113.50", 7081).carries(1);
}

#[test]
fn sec_1_the_internal_ports_are_closed_on_a_flat_network_too() {
    if !isolated() {
        return;
    }
    let mut host = Host::new(1);
    let mut plan = cluster(&[(1, 1, "203.0.113.11"), (1, 1, "203.0.113.12"), (1, 1, "203.0.113.13")]);
    plan.networks[0].segment = compute_protocol::plan::Segment::Flat { physical: "lan".into() };
    let [tenant, prometheus, node] = host.start(&plan);
    tenant.connect(&OUTSIDE, FAR, 7081);
    plan.internal_ports = [FAR, "203.0.113.13", "[2001:db8::1]"]
        .map(|address| format!("{address}:7081").parse::<std::net::SocketAddr>().unwrap())
        .into();
    host.settings.internal_port_clients = vec![cidr("203.0.113.12/32").widen()];
    host.restarted().apply(&plan);
    tenant.cannot_connect(&OUTSIDE, FAR, 7081);
    tenant.connect(&OUTSIDE, FAR, 9000).carries(1);
    tenant.connect(&OUTSIDE, "203.0.113.1", 7081).carries(1);
    for allowed in [&prometheus, &node] {
        allowed.connect(&OUTSIDE, FAR, 7081).carries(1);
    }

    plan.internal_ports = vec!["0.0.0.0:7081".parse().unwrap()];
    host.restarted().apply(&plan);
    tenant.cannot_connect(&OUTSIDE, "203.0.113.1", 7081);
    prometheus.connect(&OUTSIDE, FAR, 7081).carries(1);
}

#[test]
fn sec_1_no_vm_reaches_a_client_port_with_the_address_of_a_trusted_proxy() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), routed());
    host.place.sh("ip address add 192.0.2.101/24 dev eth0");
    let [with_floating_ip, masqueraded] = host.start(&plan);
    let mut trust = |address: &str, proxies: &str| {
        plan.trusts = vec![compute_protocol::plan::Trust {
            ports: vec![format!("{address}:9000").parse().unwrap()],
            proxies: vec![cidr(proxies)],
        }];
        host.apply(&plan);
        host.call(datapath::Datapath::status).trusted_addresses.unwrap()
    };
    assert_eq!(trust(FAR, "192.0.2.0/24"), [std::net::Ipv4Addr::new(192, 0, 2, 1)]);
    masqueraded.cannot_connect(&OUTSIDE, FAR, 9000);
    masqueraded.connect(&OUTSIDE, FAR, 443).carries(1);
    with_floating_ip.connect(&OUTSIDE, FAR, 9000).carries(1);
    host.place.connect(&OUTSIDE, FAR, 9000).carries(1);

    assert!(trust(FAR, "192.0.2.101/32").is_empty());
    masqueraded.connect(&OUTSIDE, FAR, 9000).carries(1);

    trust("0.0.0.0", "192.0.2.0/24");
    masqueraded.cannot_connect(&OUTSIDE, FAR, 9000);
    masqueraded.connect(&OUTSIDE, FAR, 443).carries(1);
    with_floating_ip.connect(&OUTSIDE, FAR, 9000).carries(1);
}

#[test]
fn newer_filters_take_effect_while_an_older_plan_is_applied() {
    if !isolated() {
        return;
    }
    let (host, mut newer) = (Host::new(1), routed());
    let [a, b] = host.start(&cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12")]));
    let open = a.connect(&b, "10.0.0.12", 0);
    add_group(&mut newer, 2, vec![allow_all(Direction::Egress)]);
    newer.ports[1].filter = in_groups(&[2]);
    host.datapath.preview(for_host(&newer, 1).into());
    host.apply(&routed());
    open.has_ended();
    b.connect(&OUTSIDE, FAR, 0);
    host.call(datapath::Datapath::repair).unwrap();
    a.cannot_connect(&b, "10.0.0.12", 0);
}

#[test]
fn a_limited_nic_is_throttled_in_both_directions_and_still_filtered() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12")]));
    let [a, b] = host.start(&plan);
    let limits = [(1000, 0), (2000, 4000)].map(|(average, peak)| compute_protocol::NicLimit {
        average,
        peak,
        burst: 200,
    });
    for _ in 0..2 {
        host.call(|datapath| datapath.attach(id(11), limits)).unwrap();
    }
    a.connect(&b, "10.0.0.12", 0).carries(1 << 20);
    let queues: Vec<serde_json::Value> = serde_json::from_str(&host.namespace(1).sh("tc -s -json qdisc")).unwrap();
    for (link, rate) in [("halo0b0b0b0b0b0", 1_000_000), ("ifb-0b0b0b0b0b0", 2_000_000)] {
        let queue = queues
            .iter()
            .find(|queue| queue["dev"] == link && queue["kind"] == "tbf")
            .unwrap();
        assert!(
            queue["options"]["rate"] == rate && queue["bytes"].as_u64() > Some(1 << 20),
            "{queue}"
        );
    }
    plan.ports[0].filter = in_groups(&[]);
    host.apply(&plan);
    a.cannot_connect(&b, "10.0.0.12", 0);
    host.call(|datapath| datapath.detach(id(11)).and_then(|()| datapath.repair()))
        .unwrap();
    assert_eq!(host.namespace(1).sh("ip link show type ifb"), "");
}
