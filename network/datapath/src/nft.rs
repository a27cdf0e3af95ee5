//! Pieces of nftables syntax.

use std::fmt::Display;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use compute_protocol::{Address, Prefix};

pub(crate) const LINK_LOCAL: &str = "169.254.0.0/16";

/// The words for an address family.
pub(crate) trait Family: Address {
    const NAME: &str;
    const TYPE: &str;
    /// `meta l4proto` cannot be a part of a key with ranges.
    const PROTOCOL: &str;
}

impl Family for Ipv4Addr {
    const NAME: &str = "ip";
    const TYPE: &str = "ipv4_addr";
    const PROTOCOL: &str = "ip protocol";
}

impl Family for Ipv6Addr {
    const NAME: &str = "ip6";
    const TYPE: &str = "ipv6_addr";
    const PROTOCOL: &str = "ip6 nexthdr";
}

/// Declares a set or map, which may be empty.
pub(crate) fn set(name: &str, kind: &str, elements: impl IntoIterator<Item = impl Display>) -> String {
    let keyword = if kind.contains(':') { "map" } else { "set" };
    match list(elements).as_str() {
        "" => format!("{keyword} {name} {{ type {kind}; }}\n"),
        elements => format!("{keyword} {name} {{ type {kind}; elements = {{ {elements} }}; }}\n"),
    }
}

/// Declares a set of prefixes, without those inside others: nftables refuses overlaps.
pub(crate) fn prefixes<A: Family>(name: &str, cidrs: impl IntoIterator<Item = Prefix<A>>) -> String {
    let mut cidrs: Vec<_> = cidrs.into_iter().collect();
    cidrs.sort();
    cidrs.dedup_by(|later, earlier| earlier.overlaps(*later));
    set(name, &format!("{}; flags interval", A::TYPE), cidrs)
}

/// Declares a set of those addresses with ports that are of one family, and `NAME_everywhere` of the ports without an address.
pub(crate) fn ports<A: Family>(name: &str, all: &[SocketAddr]) -> String {
    let (everywhere, addressed): (Vec<&SocketAddr>, Vec<_>) = all.iter().partition(|one| one.ip().is_unspecified());
    let own = addressed.into_iter().filter(|one| A::of(one.ip()).is_some());
    let elements = own.map(|one| format!("{} . {}", one.ip(), one.port()));
    set(name, &format!("{} . inet_service", A::TYPE), elements)
        + &set(
            &format!("{name}_everywhere"),
            "inet_service",
            everywhere.into_iter().map(SocketAddr::port),
        )
}

pub(crate) fn list(elements: impl IntoIterator<Item = impl Display>) -> String {
    let elements: Vec<String> = elements.into_iter().map(|element| element.to_string()).collect();
    elements.join(",")
}
