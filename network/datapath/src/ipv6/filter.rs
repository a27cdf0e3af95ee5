//! IPv6's part of a network's [filter](crate::filter).

use std::collections::BTreeSet;

use compute_protocol::Cidr6;
use compute_protocol::plan::{AddressPair, Filter, Port};

use crate::layout::LocalNetwork;
use crate::names::{self, tap};
use crate::{TUNNEL_PORT, nft};

/// Like ARP, these pass whatever the groups say: neighbour discovery, multicast listeners, and a provider's DHCPv6. No router
/// forwards them.
pub(crate) const ALWAYS: &str = "icmpv6 type 133-136 ip6 hoplimit 255 accept
    icmpv6 type { 130, 131, 132, 143 } ip6 daddr ff02::/16 accept
    ip6 daddr ff02::1:2 udp dport 547 accept
    ip6 saddr fe80::/10 udp sport 547 udp dport 546 accept\n";

/// The chains that the bridge's base chains of the same names call.
pub(crate) fn bridge_chains(local: &LocalNetwork) -> String {
    let bridge = names::bridge_mac(local.network.id);
    let services = local
        .network
        .ipv6_subnets
        .iter()
        .filter_map(|one| one.subnet.dhcp)
        .chain([bridge.link_local()]);
    let services = nft::set("services6", "ipv6_addr", services);
    let closed = local
        .ports
        .iter()
        .filter(|port| port.filter.is_some() && port.ipv6.is_empty());
    let closed = nft::set("closed6", "ifname", closed.map(|port| tap(port.id)));
    let (mut redirect, mut only_ipv6) = (String::new(), String::new());
    for (cidr, mac) in &local.ipv6_gateways {
        redirect += &format!("ether daddr {bridge} ip6 saddr {cidr} ether daddr set {mac}\n");
    }
    redirect.extend(
        local
            .ipv6_gateways
            .first()
            .map(|(_, mac)| format!("ether daddr {bridge} ether daddr set {mac}\n")),
    );
    for (link, mac) in local
        .routers
        .iter()
        .filter(|link| link.is_ipv6)
        .filter_map(|link| Some((&link.name, link.mac?)))
    {
        // As with ARP, any copy of the router may have asked.
        redirect += &format!("ether daddr {mac} icmpv6 type nd-neighbor-advert ether daddr set ff:ff:ff:ff:ff:ff\n");
        only_ipv6 += &format!("oifname \"{link}\" ether type != ip6 drop\n");
    }
    format!(
        r#"{services}{closed}chain prerouting6 {{
            ether type != ip6 return
            iifname @orphans drop
            ip6 daddr @services6 meta pkttype set host ether daddr set {bridge} return
            {redirect}
        }}
        chain output6 {{
            ether type ip6 oifname @closed6 drop
        }}
        chain forward6 {{
            {only_ipv6}
            ether type != ip6 return
            iifname "rt-*" oifname "vx-*" icmpv6 type nd-neighbor-advert drop
            oifname "up-*" udp dport {TUNNEL_PORT} drop
        }}
        "#
    )
}

/// The chain that drops what a port must not send. In neighbour discovery, bits 64 to 191 are the address that it is about,
/// and one option may follow.
pub(crate) fn source_chain(port: &Port, filter: &Filter) -> String {
    let (tap, single) = (tap(port.id), |mac, address| AddressPair {
        mac,
        cidr: Cidr6::single(address),
    });
    let mut pairs = BTreeSet::from_iter(
        port.ipv6
            .iter()
            .map(|address| single(port.mac, *address))
            .chain(filter.ipv6_pairs.iter().copied()),
    );
    let macs = BTreeSet::from_iter(pairs.iter().map(|pair| pair.mac));
    pairs.extend(macs.iter().map(|mac| single(*mac, mac.link_local())));
    let (mut sources, mut targets, mut options) = (String::new(), String::new(), String::new());
    for AddressPair { mac, cidr } in pairs {
        sources += &format!("ether saddr {mac} ip6 saddr {cidr} return\n");
        targets += &format!(
            "@th,64,128 >= {:#x} @th,64,128 <= {:#x} return\n",
            cidr.network().to_bits(),
            cidr.broadcast().to_bits()
        );
    }
    for mac in macs {
        sources += &format!(
            "ether saddr {mac} ip6 saddr :: ip6 daddr ff02::/16 icmpv6 type {{ 131, 133, 135, 143 }} return\n"
        );
        options += &format!(
            "ip6 length 32 @th,208,48 0x{} return\n",
            mac.to_string().replace(':', "")
        );
    }
    // Extension headers could hide an advertisement, and DHCPv6's message 12 speaks for another client.
    format!(
        "chain target6_{tap} {{
            {targets}
            drop
        }}
        chain option6_{tap} {{
            ip6 length 24 return
            ip6 length 32 @th,192,8 > 2 return
            {options}
            drop
        }}
        chain control6_{tap} {{
            ip6 hoplimit 255 ip6 nexthdr {{ 0, 43, 44, 51, 60 }} drop
            icmpv6 type {{ 130, 134, 137 }} drop
            icmpv6 type 135-136 jump option6_{tap}
            icmpv6 type 136 jump target6_{tap}
            icmpv6 type 135 ip6 saddr :: jump target6_{tap}
            udp dport 546 drop
            udp dport 547 @th,64,8 12 drop
        }}
        chain source6_{tap} {{
            ip6 nexthdr != tcp jump control6_{tap}
            {sources}
            drop
        }}\n"
    )
}
