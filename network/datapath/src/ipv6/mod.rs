//! What IPv6 adds. It is off on every link that has no IPv6 subnet.
//!
//! Router advertisements come from a network's dnsmasq, so SLAAC works without a router. Guests therefore send to the bridge,
//! and the filter redirects those frames to the subnet's router.

pub(crate) mod dhcp;
pub(crate) mod filter;

use std::collections::BTreeSet;
use std::net::Ipv6Addr;

use compute_protocol::{Cidr6, Mac};

use crate::layout::LocalRouter;
use crate::namespace::{Namespace, word_after};
use crate::tables::Table;
use crate::{Result, Settings, files, nft};

/// Leaves a link with these addresses and a link-local one, or without IPv6. Every host has the same ones, so duplicates are
/// not detected.
pub(crate) fn configure(place: Namespace, link: &str, mac: Mac, mut addresses: BTreeSet<String>) -> Result {
    let set = |link: &str, name: &str, value: bool| files::sysctl(&format!("ipv6/conf/{link}/{name}"), value.into());
    if addresses.is_empty() {
        return place.enter(|| set(link, "disable_ipv6", true));
    }
    place.enter(|| {
        if let Namespace::Router(_) = place {
            set("all", "forwarding", true)?;
        }
        // On one link, `forwarding` only marks neighbour advertisements as a router's.
        ["addr_gen_mode", "ndisc_notify", "forwarding"]
            .iter()
            .try_for_each(|name| set(link, name, true))?;
        ["accept_ra", "accept_dad", "accept_redirects", "disable_ipv6"]
            .iter()
            .try_for_each(|name| set(link, name, false))?;
        set("lo", "disable_ipv6", false)
    })?;
    addresses.insert(format!("{}/64", mac.link_local()));
    let listed = place.run("ip", &["-6", "-oneline", "address", "show", "dev", link], "")?;
    let present: BTreeSet<_> = listed
        .lines()
        .filter_map(|line| word_after(line, "inet6"))
        .map(String::from)
        .collect();
    let old = present
        .difference(&addresses)
        .map(|old| format!("address delete {old} dev {link}\n"));
    let new = addresses
        .difference(&present)
        .map(|new| format!("address add {new} dev {link} nodad\n"));
    place.ip(&String::from_iter(old.chain(new)))
}

/// There is no NAT, so only the router's own subnets may appear outside. Packets to addresses that have never sent are limited,
/// because a scan would fill the neighbour table, which all namespaces share.
pub(crate) fn router_rules(settings: &Settings, local: &LocalRouter) -> Table {
    let blocked = nft::prefixes(
        "blocked",
        settings
            .blocked_destinations
            .iter()
            .filter_map(|cidr| -> Option<Cidr6> { cidr.convert() }),
    );
    let subnets = nft::prefixes(
        "subnets",
        local.router.ipv6_interfaces.iter().map(|interface| interface.cidr),
    );
    let internal = nft::ports::<Ipv6Addr>("internal", local.internal_ports);
    let body = format!(
        r#"{blocked}{internal}{subnets}set senders {{ type ipv6_addr; flags dynamic,timeout; timeout 7d; size 65536; }}
        chain forward {{
            type filter hook forward priority 0
            iifname "rt-*" oifname "rt-*" accept
            iifname "gw-*" ip6 daddr != @senders limit rate over 30/second burst 100 packets drop
            iifname "gw-*" ip6 saddr != @subnets ip6 daddr @subnets accept
            ct state invalid drop
            ct direction original ip6 daddr @blocked drop
            ip6 saddr @blocked drop
            ip6 daddr . tcp dport @internal drop
            iifname "rt-*" tcp dport @internal_everywhere drop
            iifname "rt-*" update @senders {{ ip6 saddr }}
            iifname "rt-*" ip6 saddr @subnets accept
            drop
        }}
        chain output {{
            type filter hook output priority 0
            icmpv6 type nd-redirect drop
        }}
        "#
    );
    Table::new("ip6 halo", &body)
}
