//! The fuzzer's entry to the parsers of programs' output. It starts no program and changes nothing on the host.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use compute_protocol::IpCidr;

use crate::{balancer, connections, conntrack, routing_rules, virtual_ips};

/// For the fuzzer: the output of HAProxy, `conntrack` or `ip rule`, the ARP table, or a network's address.
pub fn fuzz(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let fixed = Ipv4Addr::new(10, 0, 0, 1);
    let pairs = BTreeSet::from([(Ipv4Addr::new(192, 0, 2, 1), fixed)]);
    let stale = conntrack::stale(&text, &pairs, None).inspect(|options| assert_eq!(options.split(' ').count(), 4));
    let cidr = text.parse::<IpCidr>().inspect(|cidr| {
        assert_eq!(cidr.to_string().parse::<IpCidr>(), Ok(*cidr));
        assert!(cidr.contains(cidr.broadcast()));
    });
    let found = [
        stale.is_some(),
        cidr.is_ok(),
        virtual_ips::neighbour(&text, fixed).is_some(),
    ];
    let counts = [
        balancer::fuzz(&text),
        connections::fuzz(&text),
        routing_rules::fuzz(&text),
    ];
    format!("{found:?} {:?}", counts.map(|pair| pair.map(|count| count.min(3))))
}
