//! Names of links and tables. A link's name is a hash of the settings that cannot be changed later, so a list of names
//! tells which links to keep. Changing a hash's input makes an upgrade replace the link.

use compute_protocol::plan::{Interface, Network};
use compute_protocol::{Address, Mac};
use uuid::Uuid;

/// The bridge in a network's namespace.
pub(crate) const BRIDGE: &str = "br0";
/// A namespace's end of its transit link.
pub(crate) const TO_HOST: &str = "host";
const NAME_BYTES_MAX: usize = 15;

/// The name of a port's tap.
#[must_use]
pub fn tap(port: Uuid) -> String {
    cut(format!("halo{}", port.simple()))
}

pub(crate) fn is_tap(name: &str) -> bool {
    name.starts_with("halo") && is_plain(name)
}

/// Whether a link's name can stand in a command or rule.
pub(crate) fn is_plain(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.@+".contains(&byte);
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(plain)
}

/// Whether this crate made a link that is in one of its namespaces. The kernel adds others, such as `sit0`.
pub(crate) fn is_connection(name: &str) -> bool {
    name == TO_HOST
        || ["vx-", "up-", "tr-", "rt-", "gw-", "lb-"]
            .iter()
            .any(|kind| name.starts_with(kind))
}

/// FNV-1a with a final mix. Unlike the standard hasher, it is the same in every release.
pub(crate) fn hash(text: &str) -> u64 {
    let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = text.bytes().fold(0xcbf2_9ce4_8422_2325, step);
    (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

pub(crate) fn link(prefix: &str, identity: &str) -> String {
    cut(format!("{prefix}{:016x}", hash(identity)))
}

/// For one end of a veth. The kernel delays carrier by up to a second if both ends have the same index.
pub(crate) fn index(link: &str) -> u64 {
    (hash(link) >> 35) | 1 << 29
}

/// A high address, because a bridge without its own takes the lowest of its ports.
pub(crate) fn mac(identity: &str) -> Mac {
    let [a, b, c, d, ..] = hash(identity).to_be_bytes();
    Mac([0xfe, 0xff, a, b, c, d])
}

/// As in release 0.2, whose running VMs have it in their ARP caches.
pub(crate) fn bridge_mac(network: Uuid) -> Mac {
    let [a, b, c, d, e, ..] = network.into_bytes();
    Mac([2, a, b, c, d, e])
}

/// Tells the agents of one computer apart. A cluster has at most one there.
pub(crate) fn agent(cluster: &str) -> String {
    format!("{:05x}", hash(cluster) >> 44)
}

/// The start of the names of every cluster's gateway bridges.
pub(crate) const GATEWAY_BRIDGES: &str = "halo-b";

pub(crate) fn gateway_bridge_prefix(cluster: &str) -> String {
    format!("{GATEWAY_BRIDGES}{}", agent(cluster))
}

/// The name of the host's bridge for a physical network with an [`Uplink::Gateway`](crate::Uplink::Gateway).
#[must_use]
pub fn gateway_bridge(cluster: &str, physical: &str) -> String {
    link(&gateway_bridge_prefix(cluster), physical)
}

/// Both ends of the veth between a router and a tenant network.
pub(crate) fn interface<A: Address>(router: Uuid, interface: &Interface<A>) -> String {
    let Interface {
        network,
        mac,
        address,
        cidr,
        ..
    } = interface;
    link("rt-", &format!("{router} {network} {mac} {address} {cidr}"))
}

/// Both ends of the veth between a router and its external network.
pub(crate) fn gateway(router: Uuid, external: &Network) -> String {
    let mut identity = format!("{router} {}", external.id);
    for subnet in &external.subnets {
        identity += &format!(" {} {}", subnet.cidr, subnet.gateway.map_or(0, u32::from));
    }
    link("gw-", &identity)
}

fn cut(mut name: String) -> String {
    name.truncate(NAME_BYTES_MAX);
    name
}
