//! Upgrades, crashes, lost ports and cleaning up.

use std::fs;

use compute_protocol::plan::{Plan, Port, Segment};
use datapath::{Datapath, Settings, tap};

use crate::plans::*;
use crate::services::lease;
use crate::world::*;

fn footprint(host: &Host) -> String {
    host.place.sh(
        "ip -o link | cut -d: -f2; ip route | cut -d' ' -f1-3; nft list ruleset; grep -r . /proc/sys/net/ipv4/conf
                   ls /run/netns | grep halo || true; grep -la 'conf-fil[e]' /proc/[0-9]*/cmdline || true",
    )
}

fn routed_cluster() -> Plan {
    let mut plan = cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12"), (2, 1, "10.0.0.13")]);
    add_router(&mut plan, "local");
    set_floating_ips(&mut plan, &[("172.24.4.50", 0)]);
    plan
}

#[test]
fn a_network_of_release_0_2_is_adopted_and_can_be_handed_back() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (
        Host::new(1),
        cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12"), (1, 1, "10.0.0.13")]),
    );
    let (later, namespace) = (plan.ports.pop().unwrap(), host.namespace(1));
    let (name, folder) = (&namespace.0, format!("/run/host1/{}", local_id(id(1), 1)));
    OUTSIDE.sh(&format!("ip netns add {name}; mkdir {folder}"));
    namespace.sh(&format!(
        "ip link add br0 up address 2:1:1:1:1:1 mtu 1450 type bridge; ip address add 10.0.0.2/24 brd + dev br0
         printf 'interface=br0\nbind-interfaces\nno-resolv\npid-file={folder}/pid\n' > {folder}/dnsmasq.conf
         dnsmasq --conf-file={folder}/dnsmasq.conf"
    ));
    let start_as_0_2 = |port: &Port| {
        let (guest, tap) = (host.unattached_guest(port), tap(port.id));
        host.place.sh(&format!(
            "ip link set {tap} netns {name}; ip -n {name} link set {tap} master br0 up"
        ));
        guest
    };
    let [a, b] = [0, 1].map(|at| start_as_0_2(&plan.ports[at]));
    let (between, login) = (a.connect(&b, "10.0.0.12", 0), namespace.connect(&a, "10.0.0.11", 0));
    host.apply(&plan);
    assert_eq!(host.call(Datapath::status).applied.len(), 2);
    between.carries(1 << 20);
    lease(&a, &plan.ports[0]);
    plan.groups.clear();
    host.apply(&plan);
    between.has_ended();
    login.carries(1);
    let c = start_as_0_2(&later);
    c.connect(&a, "10.0.0.11", 0);
    namespace.connect(&c, "10.0.0.13", 0);
}

#[test]
fn a_tap_without_a_port_reaches_only_its_namespace() {
    if !isolated() {
        return;
    }
    let (host, plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12")]));
    let [a, b] = host.start(&plan);
    for restored in [cluster(&[(1, 1, "10.0.0.11")]), Plan::default()] {
        let open = a.connect(&b, "10.0.0.12", 0);
        host.apply(&restored);
        open.has_ended();
        host.namespace(1).connect(&b, "10.0.0.12", 0);
        lease(&b, &plan.ports[1]);
        assert!(
            host.call(|datapath| datapath.attach(id(12), Default::default()))
                .is_err()
        );
        host.apply(&plan);
    }
    host.call(|datapath| datapath.detach(id(12))).unwrap();
    assert_eq!(host.call(Datapath::status).applied.len(), 1);
    a.connect(&host.guest(&plan.ports[1]), "10.0.0.12", 0);
}

#[test]
fn a_failing_network_stops_no_other() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11"), (1, 2, "10.0.0.12")]));
    plan.networks[0].segment = Segment::Flat {
        physical: "absent".into(),
    };
    assert!(host.try_apply(&plan).is_err());
    assert!(host.call(|datapath| datapath.ready(id(11))).is_err());
    lease(&host.guest(&plan.ports[1]), &plan.ports[1]);
    assert!(
        host.call(Datapath::status)
            .error
            .unwrap()
            .contains("\"absent\" is not connected")
    );
}

#[test]
fn a_handover_is_confirmed_only_once_the_port_filters_are_loaded() {
    if !isolated() {
        return;
    }
    let host = Host::new(1);
    let [_guest] = host.start(&cluster(&[(1, 1, "10.0.0.11")]));
    let mut plan = cluster(&[(1, 1, "10.0.0.12")]);
    plan.handover = Some(id(99));
    OUTSIDE.sh("install -D /bin/false /run/bin/nft");
    assert!(host.try_apply(&plan).is_err());
    assert_eq!(host.call(Datapath::status).handover, None);
    OUTSIDE.sh("rm /run/bin/nft");
    host.call(Datapath::repair).unwrap();
    assert_eq!(host.call(Datapath::status).handover, plan.handover);
}

#[test]
fn a_failing_filter_delays_no_handover_while_its_addresses_stay() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11")]));
    let [_guest] = host.start(&plan);
    plan.ports[0].filter = in_groups(&[]);
    plan.handover = Some(id(99));
    OUTSIDE.sh("install -D /bin/false /run/bin/nft");
    assert!(host.try_apply(&plan).is_err());
    assert_eq!(host.call(Datapath::status).handover, plan.handover);
    plan.ports[0].addresses = vec![ip("10.0.0.12")];
    assert!(host.try_apply(&plan).is_err());
    assert_eq!(host.call(Datapath::status).handover, None);
}

/// Lets the datapath's programs run as often as /run/budget says. The next `ip` batch stops after its first line.
const LIMITER: &str = r#"#!/bin/sh
PATH=${PATH#*:}; read left < /run/budget; echo $((left - 1)) > /run/budget
[ $left -gt 0 ] && exec ${0##*/} "$@"
[ "$left ${0##*/} $1" = "0 ip -batch" ] && head -1 | ip "$@"
exit 1"#;

#[test]
fn an_interrupted_apply_converges_and_an_unchanged_one_is_free() {
    if !isolated() {
        return;
    }
    let (one, two, plan) = (Host::new(1), Host::new(2), routed_cluster());
    let [a, b] = one.start(&cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.0.12")]));
    let [c] = two.start(&plan);
    let open = a.connect(&b, "10.0.0.12", 0);
    fs::write("/run/limiter", LIMITER).unwrap();
    OUTSIDE.sh("for name in ip bridge nft conntrack dnsmasq; do install -D /run/limiter /run/bin/$name; done");
    let allow = |budget: u32| fs::write("/run/budget", format!("{budget}\n")).unwrap();
    assert!((0..60).any(|budget| {
        allow(budget);
        open.carries(1);
        one.restarted().try_apply(&plan).is_ok()
    }));
    let open = [
        open,
        a.connect(&c, "10.0.0.13", 0),
        a.connect(&OUTSIDE, FAR, 0),
        b.connect(&OUTSIDE, FAR, 0),
    ];
    allow(1000);
    let (one, before) = (one.restarted(), footprint(&one));
    one.apply(&plan);
    assert_eq!(footprint(&one), before);
    allow(0);
    one.apply(&plan);
    assert_eq!(fs::read_to_string("/run/budget").unwrap(), "0\n");
    for connection in open {
        connection.carries(1);
    }
}

#[test]
fn two_clusters_share_a_host_and_leave_nothing_behind() {
    if !isolated() {
        return;
    }
    let (host, plan) = (Host::new(1), routed_cluster());
    let untouched = footprint(&host);
    host.apply(&Plan::default());
    let idle = footprint(&host);
    let [_] = host.start(&plan);
    host.apply(&Plan::default());
    host.call(|datapath| datapath.detach(id(11)).and_then(|()| datapath.repair()))
        .unwrap();
    assert_eq!(footprint(&host), idle);
    assert_eq!(OUTSIDE.sh("ls /run/host1"), "");

    let settings = Settings {
        folder: "/run/other".into(),
        cluster: "other".into(),
        physical_networks: [].into(),
        ..host.settings.clone()
    };
    let other = Host::open(3, host.place.clone(), settings);
    let mut other_plan = cluster(&[(3, 1, "10.0.0.21"), (4, 1, "10.0.0.22")]);
    add_router(&mut other_plan, "local");
    let ([a], [b]) = (host.start(&plan), other.start(&other_plan));
    a.connect(&OUTSIDE, FAR, 0);
    b.connect(&a, "172.24.4.50", 0).carries(1);
    let open = b.connect(&OUTSIDE, FAR, 0);
    host.restarted().call(Datapath::close).unwrap();
    open.carries(1);
    other.restarted().call(Datapath::close).unwrap();
    assert_eq!(footprint(&host), untouched);
    let [a] = host.restarted().start(&plan);
    a.connect(&OUTSIDE, FAR, 0);
}
