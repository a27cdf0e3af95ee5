//! Renders the packet filter of a network's namespace.
//!
//! The `bridge` table checks addresses. Not every kernel has conntrack there, so security groups are in an `ip` table,
//! which br_netfilter calls. That one cannot see bridge ports, and reads them from the mark:
//!
//! ```text
//! bits 31-16: the receiving port's number    bits 15-0: the sending port's    0: not a filtered port of this host
//! ```
//! This crate connects only taps that the filter names. Any other was connected by release 0.2 after a downgrade, and
//! passes as it did in that release.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};

use compute_protocol::plan::{AddressPair, Direction, Filter, Group, METADATA_ADDRESS, Plan, Port, Segment};
use compute_protocol::{Cidr, Mac, Prefix};

use crate::layout::LocalNetwork;
use crate::names::{self, tap};
use crate::nft::{self, Family, LINK_LOCAL};
use crate::tables::Table;
use crate::tunnel::FROM_PEER;
use crate::{Settings, TUNNEL_PORT, groups, ipv6};

const DHCP_REQUEST: &str = "udp sport 68 udp dport 67";
pub(crate) const DHCP_REPLY: &str = "udp sport 67 udp dport 68";

type Filtered<'a> = BTreeMap<u32, (&'a Port, &'a Filter)>;

/// `orphans` are the taps whose ports are not in the plan.
pub(crate) fn render(settings: &Settings, local: &LocalNetwork, plan: &Plan, orphans: &BTreeSet<String>) -> Vec<Table> {
    let filtered = number_ports(&local.ports);
    let frames = [
        port_chains(local, &filtered),
        sets(local, orphans),
        internal_ports::<Ipv4Addr>(settings, local, plan),
        internal_ports::<Ipv6Addr>(settings, local, plan),
        bridge_chains(local),
    ]
    .concat();
    let mut tables = vec![
        Table::new("bridge halo", &frames),
        Table::new("ip halo", &group_chains(&filtered, &plan.groups, "")),
    ];
    tables.extend(local.has_ipv6().then(|| {
        Table::new(
            "ip6 halo",
            &group_chains(&filtered, &plan.ipv6_groups, ipv6::filter::ALWAYS),
        )
    }));
    tables
}

/// Numbers come from ids, so that they keep their meaning for packets in flight while other ports come and go.
fn number_ports<'a>(ports: &[&'a Port]) -> Filtered<'a> {
    let mut filtered = Filtered::new();
    for &port in ports {
        let first = (names::hash(&tap(port.id)) >> 49) as u32 + 1;
        let free = (first..=0xffff).find(|number| !filtered.contains_key(number));
        filtered.extend(free.zip(port.filter.as_ref().map(|filter| (port, filter))));
    }
    filtered
}

fn sets(local: &LocalNetwork, orphans: &BTreeSet<String>) -> String {
    let ports = || local.ports.iter();
    let fixed = ports().flat_map(|port| {
        port.addresses
            .iter()
            .map(|address| format!("{} . {address}", tap(port.id)))
    });
    let services = local.network.subnets.iter().filter_map(|subnet| subnet.dhcp);
    [
        nft::set("ports", "ifname", ports().map(|port| tap(port.id))),
        nft::set(
            "disabled",
            "ifname",
            ports().filter(|port| !port.up).map(|port| tap(port.id)),
        ),
        nft::set("orphans", "ifname", orphans),
        nft::set("fixed", "ifname . ipv4_addr", fixed),
        nft::set("taken", "ipv4_addr", ports().flat_map(|port| &port.addresses)),
        nft::set("services", "ipv4_addr", services.chain([METADATA_ADDRESS])),
    ]
    .concat()
}

/// The chain that closes the cluster's internal ports to VMs that pass no router. An upgrade must not cut off a node that
/// runs in such a VM, and a project's VLAN may use the cluster's addresses for its VMs.
fn internal_ports<A: Family>(settings: &Settings, local: &LocalNetwork, plan: &Plan) -> String {
    let (family, mut closed) = (A::NAME, plan.internal_ports.clone());
    if matches!(local.network.segment, Segment::Vxlan { .. }) {
        return format!("chain close_internal_{family} {{}}\n");
    }
    let members: BTreeSet<_> = local.members().map(|(address, ..)| address).collect();
    closed.retain(|port| !members.contains(&port.ip()));
    let processes = plan
        .internal_ports
        .iter()
        .filter(|port| !port.ip().is_unspecified())
        .filter_map(|port| A::of(port.ip()).map(Prefix::single));
    let allowed = settings.internal_port_clients.iter().filter_map(|cidr| cidr.convert());
    let sets = nft::ports::<A>(&format!("internal_{family}"), &closed)
        + &nft::prefixes::<A>(&format!("internal_clients_{family}"), processes.chain(allowed));
    format!(
        "{sets}chain close_internal_{family} {{
            {family} saddr != @internal_clients_{family} {family} daddr . tcp dport @internal_{family} drop
            {family} saddr != @internal_clients_{family} tcp dport @internal_{family}_everywhere drop
        }}\n"
    )
}

fn bridge_chains(local: &LocalNetwork) -> String {
    let bridge = names::bridge_mac(local.network.id);
    // An ARP reply would end at this host's copy of a router, but any copy may have asked. It travels as a broadcast.
    let (mut spread, mut restore) = (String::new(), String::new());
    for (link, mac) in local.routers.iter().filter_map(|link| Some((&link.name, link.mac?))) {
        spread += &format!("ether daddr {mac} arp operation reply ether daddr set ff:ff:ff:ff:ff:ff\n");
        restore += &format!("oifname \"{link}\" arp operation reply arp daddr ether {mac} ether daddr set {mac}\n");
    }
    let if_ipv6 = |text: String| if local.has_ipv6() { text } else { String::new() };
    let [prerouting6, output6, forward6] =
        ["prerouting6", "output6", "forward6"].map(|chain| if_ipv6(format!("jump {chain}")));
    let closed = if local.has_ipv6() { "" } else { "ip6, " };
    let outbound = String::from_iter(local.routers.iter().filter_map(|link| {
        let family = if link.is_ipv6 { "ip6" } else { "ip" };
        Some(format!(
            "iifname \"vx-*\" ether daddr {} ether type {family} ether daddr set {}\n",
            link.gateway_mac?, link.mac?
        ))
    }));
    let chains6 = if_ipv6(ipv6::filter::bridge_chains(local));
    format!(
        r#"{chains6}chain prerouting {{
            type filter hook prerouting priority -200
            ether type {{ {closed}0x8100, 0x88a8 }} drop
            iifname @disabled drop
            iifname "vx-*" meta priority != {FROM_PEER} drop
            {outbound}
            iifname != "halo*" accept
            iifname @orphans ip saddr @taken drop
            iifname @orphans arp saddr ip @taken drop
            iifname vmap @sources
            ip daddr @services meta pkttype set host ether daddr set {bridge}
            {spread}
            {prerouting6}
        }}
        chain input {{
            type filter hook input priority -200
            iifname != "halo*" drop
            ip daddr {METADATA_ADDRESS} iifname . ip saddr @fixed accept
            ip daddr {LINK_LOCAL} drop
            ip saddr {LINK_LOCAL} drop
            arp saddr ip @taken iifname @ports iifname . arp saddr ip != @fixed drop
        }}
        chain output {{
            type filter hook output priority -200
            oifname != "halo*" drop
            oifname @disabled drop
            {output6}
            ip saddr {METADATA_ADDRESS} oifname . ip daddr != @fixed drop
        }}
        chain to_uplink {{
            ip daddr {LINK_LOCAL} drop
            arp daddr ip {LINK_LOCAL} drop
            udp dport {TUNNEL_PORT} drop
            udp sport {TUNNEL_PORT} drop
            jump close_internal_ip
            jump close_internal_ip6
        }}
        chain forward {{
            type filter hook forward priority -200
            iifname @orphans drop
            oifname @orphans drop
            oifname @disabled drop
            arp daddr ip @services drop
            oifname "up-*" jump to_uplink
            iifname "rt-*" oifname "vx-*" arp operation reply drop
            {restore}
            {forward6}
            meta mark set 0
            iifname "halo*" iifname != @ports accept
            oifname "halo*" oifname != @ports accept
            iifname vmap @senders
            oifname vmap @receivers
        }}
        "#
    )
}

fn port_chains(local: &LocalNetwork, filtered: &Filtered) -> String {
    let mut text = String::new();
    for (number, (port, filter)) in filtered {
        let (tap, sources) = (tap(port.id), source_rules(port, filter));
        let macs: BTreeSet<_> = filter.pairs.iter().map(|pair| pair.mac).chain([port.mac]).collect();
        // A DHCP server knows its client by the field chaddr, not by the frame's source.
        let client = |mac: &Mac| format!("@th,288,48 0x{} return\n", mac.to_string().replace(':', ""));
        let clients: String = macs.iter().map(client).collect();
        let macs = nft::list(macs);
        // A port that our DHCP server does not serve may use another, whatever its groups say.
        let (request, reply) = match local.offer(port) {
            Some(_) => ("drop", "drop"),
            None => ("return", r#"iifname != "rt-*" return"#),
        };
        let (mut source6, mut types) = (String::new(), "ip");
        if !port.ipv6.is_empty() {
            text += &ipv6::filter::source_chain(port, filter);
            (source6, types) = (
                format!("ether type ip6 jump source6_{tap}\nether type ip6 return"),
                "{ ip, ip6 }",
            );
        }
        text += &format!(
            "chain dhcp_{tap} {{
                {clients}
                drop
            }}
            chain source_{tap} {{
                {source6}
                udp dport 67 jump dhcp_{tap}
                {DHCP_REPLY} drop
                {sources}
                drop
            }}
            chain sender_{tap} {{
                ip daddr 255.255.255.255 {DHCP_REQUEST} {request}
                meta mark set {number}
            }}
            chain receiver_{tap} {{
                ether daddr & 01:00:00:00:00:00 == 00:00:00:00:00:00 ether daddr != {{ {macs} }} drop
                ether type arp return
                ether type != {types} drop
                ether type ip {DHCP_REPLY} {reply}
                meta mark set meta mark | {}
            }}\n",
            number << 16
        );
    }
    for role in ["source", "sender", "receiver"] {
        let jumps = filtered
            .values()
            .map(|(port, _)| format!("{0} : jump {role}_{0}", tap(port.id)));
        text += &nft::set(&format!("{role}s"), "ifname : verdict", jumps);
    }
    text
}

fn source_rules(port: &Port, filter: &Filter) -> String {
    let own = port.addresses.iter().map(|address| AddressPair {
        mac: port.mac,
        cidr: Cidr::single(*address),
    });
    let arp = |mac| format!("ether saddr {mac} arp hlen 6 arp plen 4 arp saddr ether {mac} arp saddr ip");
    let mut text = String::new();
    for AddressPair { mac, cidr } in own.chain(filter.pairs.iter().copied()) {
        text += &format!("ether saddr {mac} ip saddr {cidr} return\n{} {cidr} return\n", arp(mac));
    }
    let mac = port.mac;
    text += &format!("ether saddr {mac} ip saddr 0.0.0.0 ip daddr 255.255.255.255 {DHCP_REQUEST} return\n");
    text + &arp(mac) + " 0.0.0.0 return"
}

/// Sender and receiver have a base chain each, because both must accept. Other hosts' traffic is not checked: routing is
/// asymmetric, so this bridge may see only one direction of it.
fn group_chains<A: Family>(filtered: &Filtered, all: &[Group<A>], always: &str) -> String {
    let used = filtered.values().flat_map(|(_, filter)| &filter.groups);
    let mut text = groups::render(&used.copied().collect(), all);
    for (role, shift, original, reply) in [
        ("sender", 0, Direction::Egress, Direction::Ingress),
        ("receiver", 16, Direction::Ingress, Direction::Egress),
    ] {
        let mut jumps = Vec::new();
        for (number, (port, filter)) in filtered {
            let chain = format!("{role}_{}", tap(port.id));
            jumps.push(format!("{} : jump {chain}", number << shift));
            text += &format!("chain {chain} {{\n");
            for &group in &filter.groups {
                text += &format!("ct direction original jump {}\n", groups::chain(group, original));
                text += &format!("ct direction reply jump {}\n", groups::chain(group, reply));
            }
            text += "}\n";
        }
        let mask = 0xffff_u32 << shift;
        text += &nft::set(&format!("{role}s"), "mark : verdict", jumps);
        text += &format!(
            "chain {role} {{
                type filter hook forward priority {shift}
                meta mark & {mask} == 0 accept
                ct state related accept
                meta mark & {mask} vmap @{role}s
                {always}
                drop
            }}\n"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn ports_whose_hashes_collide_are_all_filtered() {
        let port = Port {
            id: Uuid::nil(),
            generation: 1,
            machine: Uuid::nil(),
            hostname: String::new(),
            network: Uuid::nil(),
            mac: names::mac(""),
            addresses: Vec::new(),
            up: true,
            filter: Some(Filter::default()),
            ipv6: Vec::new(),
        };
        assert_eq!(number_ports(&[&port; 3]).len(), 3);
    }
}
