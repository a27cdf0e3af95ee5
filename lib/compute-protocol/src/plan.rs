//! A host's network plan: the networks, routers and security groups that its VMs need, and nothing else.
//!
//! The agent long-polls every compute process with the digest of its plan, and receives a complete new plan when the digest
//! differs. It accepts a response only if it still has the plan that the request named. A process reads the newest records for
//! each request, so an older plan never replaces a newer one, and restored metadata needs no special case.
//!
//! A process of release 0.2 responds with 404. Lists are sorted, so an unchanged part of a plan compares equal.

use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, FEATURE_BYTES_MAX, REASON_BYTES_MAX};
use crate::{Cidr, Mac};

/// Where [`Request`] goes.
pub const PATH: &str = "/agent/v1/network";
/// The largest body of a [`Request`] in bytes.
pub const REQUEST_BYTES_MAX: usize = 4 << 20;
/// The largest body of a [`Response`] in bytes.
pub const RESPONSE_BYTES_MAX: usize = 128 << 20;
/// In [`Poll::features`](crate::Poll::features): the agent enforces plans.
pub const FEATURE: &str = "network=filtered";
/// The address of the metadata service.
pub const METADATA_ADDRESS: Ipv4Addr = Ipv4Addr::new(169, 254, 169, 254);

/// What a host has applied, and its question for a newer plan. The agent sends a new one as soon as a field changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Request {
    /// The digest of the plan that the agent has; empty without one.
    #[serde(deserialize_with = "bounds::text::<FEATURE_BYTES_MAX, _>")]
    pub digest: String,
    /// The host's end of VXLAN tunnels; none if it has no address that other hosts can reach.
    pub tunnel_address: Option<Ipv4Addr>,
    /// The physical networks that the host is connected to.
    #[serde(deserialize_with = "bounds::features")]
    pub physical_networks: Vec<String>,
    /// Whether the host's kernel has 802.1Q devices.
    pub vlans: bool,
    /// The ports whose taps are connected and filtered, and the floating IPs that are translated.
    pub applied: Vec<Applied>,
    /// Why a part of the plan is not applied, for the operator.
    #[serde(deserialize_with = "bounds::maybe_text::<REASON_BYTES_MAX, _>")]
    pub error: Option<String>,
}

/// A port or floating IP that works as the plan says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Applied {
    /// Its id.
    pub id: Uuid,
    /// Its generation in the plan.
    pub generation: u64,
}

/// The response to a [`Request`]: at once for a new plan, else after [`POLL_WAIT_SECONDS`](crate::POLL_WAIT_SECONDS).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// Identifies the current plan.
    #[serde(deserialize_with = "bounds::text::<FEATURE_BYTES_MAX, _>")]
    pub digest: String,
    /// None if the agent has it.
    pub plan: Option<Plan>,
}

/// The desired network state of one host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The ports of the host's VMs, running or not.
    pub ports: Vec<Port>,
    /// The networks of these ports, and all networks of `routers`, including their external ones.
    pub networks: Vec<Network>,
    /// The enabled routers with an interface in a network of `ports`.
    pub routers: Vec<Router>,
    /// The groups of `ports`, and the remote groups of their rules.
    pub groups: Vec<Group>,
    /// The ports of VMs that are migrating here, which are down until then, and the routers of their floating IPs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arriving: Vec<Uuid>,
}

/// A port of a VM on this host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    /// Its id.
    pub id: Uuid,
    /// Grows with each change that the host has to apply.
    pub generation: u64,
    /// Its VM.
    pub machine: Uuid,
    /// The VM's host name. The receiver checks it before writing it into a file.
    pub hostname: String,
    /// Its network.
    pub network: Uuid,
    /// Its MAC address.
    pub mac: Mac,
    /// Its fixed IPs. DHCP offers the first one whose subnet has DHCP.
    pub addresses: Vec<Ipv4Addr>,
    /// False if the port or its network is disabled: no frame passes.
    pub up: bool,
    /// None without port security.
    pub filter: Option<Filter>,
}

/// What a port may send and receive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// A connection is allowed if a rule of one of these groups allows it.
    pub groups: Vec<Uuid>,
    /// Further source addresses.
    pub pairs: Vec<AddressPair>,
}

/// Addresses that a port may use beside its own. Several ports may have the same pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AddressPair {
    /// The MAC address.
    pub mac: Mac,
    /// The IP addresses.
    pub cidr: Cidr,
}

/// A layer 2 network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// Its id.
    pub id: Uuid,
    /// Its MTU.
    pub mtu: u16,
    /// How its frames travel between hosts.
    pub segment: Segment,
    /// Its subnets, which do not overlap.
    pub subnets: Vec<Subnet>,
    /// The ports of VMs on other hosts; only for VXLAN.
    pub peers: Vec<Peer>,
}

/// How a network's frames travel between hosts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Segment {
    /// In tunnels.
    Vxlan {
        /// Unique in the cluster.
        vni: u32,
    },
    /// Untagged, on a physical network.
    Flat {
        /// The operator's name for it.
        physical: String,
    },
    /// Tagged, on a physical network.
    Vlan {
        /// The operator's name for it.
        physical: String,
        /// From 1 to 4094.
        tag: u16,
    },
    /// Something newer, which this agent cannot connect.
    #[serde(other)]
    Other,
}

/// An IPv4 subnet. It never overlaps 0.0.0.0/8, 127.0.0.0/8, 169.254.0.0/16 or 224.0.0.0/3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subnet {
    /// Its addresses.
    pub cidr: Cidr,
    /// The default route of its VMs, and of routers if it is external. No router may have this address yet.
    pub gateway: Option<Ipv4Addr>,
    /// The address of its DHCP and DNS server, the same on every host; none without DHCP.
    pub dhcp: Option<Ipv4Addr>,
    /// Empty means the server at `dhcp`.
    pub name_servers: Vec<Ipv4Addr>,
    /// Further routes of its VMs.
    pub routes: Vec<Route>,
}

/// A static route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Route {
    /// Its destination.
    pub destination: Cidr,
    /// Its next hop.
    pub nexthop: Ipv4Addr,
}

/// A port of a VM on another host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// That host's tunnel address.
    pub host: Ipv4Addr,
    /// The VM's host name. The receiver checks it before writing it into a file.
    pub hostname: String,
    /// The port's MAC address.
    pub mac: Mac,
    /// Its fixed IPs.
    pub addresses: Vec<Ipv4Addr>,
    /// Its allowed address pairs.
    pub pairs: Vec<AddressPair>,
}

/// This host's copy of a router.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Router {
    /// Its id.
    pub id: Uuid,
    /// One for each subnet, with the same addresses on every host. All are in VXLAN networks.
    pub interfaces: Vec<Interface>,
    /// Its way to the outside.
    pub gateway: Option<Gateway>,
}

/// A router's port in a subnet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interface {
    /// The port's id.
    pub port: Uuid,
    /// Its network.
    pub network: Uuid,
    /// Its MAC address.
    pub mac: Mac,
    /// Its IP address.
    pub address: Ipv4Addr,
    /// Its subnet.
    pub cidr: Cidr,
}

/// A router's connection to an external network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gateway {
    /// The external network, which is flat or a VLAN.
    pub network: Uuid,
    /// Whether VMs without a floating IP reach the outside, with their host's address.
    pub snat: bool,
    /// The floating IPs of this host's ports.
    pub floating_ips: Vec<FloatingIp>,
}

/// An external address that stands for a fixed IP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FloatingIp {
    /// Its id.
    pub id: Uuid,
    /// Grows with each association.
    pub generation: u64,
    /// The external address.
    pub address: Ipv4Addr,
    /// The port.
    pub port: Uuid,
    /// The port's address.
    pub fixed: Ipv4Addr,
}

/// A security group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Its id.
    pub id: Uuid,
    /// Its IPv4 rules; empty unless a port of this host is in the group.
    pub rules: Vec<Rule>,
    /// The fixed IPs and address pairs of its ports, which may overlap; empty unless it is a rule's remote group.
    pub members: Vec<Cidr>,
}

/// Allows connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rule {
    /// Seen from the VM.
    pub direction: Direction,
    /// The IP protocol; none for all.
    pub protocol: Option<u8>,
    /// The first destination port of TCP, UDP, SCTP, DCCP or UDP-Lite, or the ICMP type.
    pub min: Option<u16>,
    /// The last destination port, which is given with the first; or the ICMP code.
    pub max: Option<u16>,
    /// The other end.
    pub remote: Remote,
}

/// Who opens a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The other end.
    Ingress,
    /// The VM.
    Egress,
}

/// The other end of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Remote {
    /// Any address.
    Any,
    /// These addresses.
    Prefix(Cidr),
    /// The members of a group.
    Group(Uuid),
}
