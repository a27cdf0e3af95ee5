//! A host's network plan: the networks, routers and security groups that its VMs need, and nothing else.
//!
//! The agent long-polls every compute process with the digest of its plan, and receives a complete new plan when the digest
//! differs. It accepts a response only if it still has the plan that the request named. A process reads the newest records for
//! each request, so an older plan never replaces a newer one, and restored metadata needs no special case.
//!
//! A process of release 0.2 responds with 404. Lists are sorted, so an unchanged part of a plan compares equal.
//! Fields that release 0.3 lacks are left out while empty, so processes of both releases compute the same digest.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, FEATURE_BYTES_MAX, REASON_BYTES_MAX};
use crate::{Address, Cidr, Mac, Prefix, balancer};

/// Where [`Request`] goes.
pub const PATH: &str = "/agent/v1/network";
/// The largest body of a [`Request`] in bytes.
pub const REQUEST_BYTES_MAX: usize = 4 << 20;
/// The largest body of a [`Response`] in bytes.
pub const RESPONSE_BYTES_MAX: usize = 128 << 20;
/// In [`Poll::features`](crate::Poll::features): the agent enforces plans.
pub const FEATURE: &str = "network=filtered";
/// In [`Request::features`]: the agent knows gateway ports, extra routes and virtual IPs.
pub const ROUTING_FEATURE: &str = "network=gateways";
/// Likewise for IPv6.
pub const IPV6_FEATURE: &str = "network=ipv6";
/// Likewise for [`NicLimit`](crate::NicLimit).
pub const LIMITS_FEATURE: &str = "network=limits";
/// How many of [`Request::trusted_addresses`] count.
pub const TRUSTED_ADDRESSES_MAX: usize = 16;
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
    /// What the agent can do beyond release 0.3.
    #[serde(deserialize_with = "bounds::features")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub features: Vec<String>,
    /// The balancers of the applied plan.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub balancers: BTreeMap<Uuid, balancer::Report>,
    /// The applied plan's [`Plan::handover`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Uuid>,
    /// The addresses that VMs may leave the host with and that [`Plan::trusts`] names; none if that is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_addresses: Option<Vec<Ipv4Addr>>,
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
    /// As `groups`, for the ports with IPv6.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ipv6_groups: Vec<Group<Ipv6Addr>>,
    /// The load balancers on this host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub balancers: Vec<balancer::Balancer>,
    /// Set while a balancer, gateway or shared address has left this host, until the host confirms its removal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Uuid>,
    /// The TCP ports of the cluster's own processes that are closed to VMs. `0.0.0.0` stands for every IPv4 and IPv6 address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub internal_ports: Vec<SocketAddr>,
    /// VMs must not reach these ports with an address that the ports trust.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trusts: Vec<Trust>,
}

/// Client ports of the cluster that believe forwarding headers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trust {
    /// TCP ports. `0.0.0.0` stands for every address.
    pub ports: Vec<SocketAddr>,
    /// Whose headers they believe.
    pub proxies: Vec<Cidr>,
}

impl Plan {
    /// Whether it has a balancer or gateway, which another host takes over when this one's lease has expired.
    #[must_use]
    pub fn needs_lease(&self) -> bool {
        !self.balancers.is_empty()
            || self
                .routers
                .iter()
                .filter_map(|router| router.gateway.as_ref()?.port)
                .any(|port| port.is_here)
    }

    /// Whether a VM on this host may take a virtual IP that has a floating IP.
    #[must_use]
    pub fn has_virtual_ips(&self) -> bool {
        self.routers
            .iter()
            .flat_map(|router| &router.gateway)
            .any(|gateway| !gateway.virtual_ips.is_empty())
    }
}

/// A port of a VM or load balancer on this host.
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
    /// Without these, a filtered port is closed to IPv6.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ipv6: Vec<Ipv6Addr>,
}

/// What a port may send and receive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// A connection is allowed if a rule of one of these groups allows it.
    pub groups: Vec<Uuid>,
    /// Further source addresses.
    pub pairs: Vec<AddressPair>,
    /// The same for IPv6.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ipv6_pairs: Vec<AddressPair<Ipv6Addr>>,
}

/// Addresses that a port may use beside its own. Several ports may have the same pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AddressPair<A: Address = Ipv4Addr> {
    /// The MAC address.
    pub mac: Mac,
    /// The IP addresses.
    pub cidr: Prefix<A>,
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
    /// Without these, it carries no IPv6.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ipv6_subnets: Vec<Ipv6Subnet>,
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

/// A subnet. It never has loopback, link-local or multicast addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subnet<A: Address = Ipv4Addr> {
    /// Its addresses.
    pub cidr: Prefix<A>,
    /// The default route of its VMs, and of routers if it is external. No router may have this address yet.
    pub gateway: Option<A>,
    /// The address of its DHCP and DNS server, the same on every host; none without DHCP.
    pub dhcp: Option<A>,
    /// Empty means the server at `dhcp`.
    pub name_servers: Vec<A>,
    /// Further routes of its VMs.
    pub routes: Vec<Route<A>>,
}

/// A subnet, and how guests configure it if it has DHCP.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ipv6Subnet {
    /// What it has in common with IPv4.
    pub subnet: Subnet<Ipv6Addr>,
    /// Where addresses come from.
    pub mode: AddressMode,
    /// False if a physical router sends the advertisements.
    pub is_advertised: bool,
}

/// Where a guest's IPv6 address comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AddressMode {
    /// Its MAC address.
    #[serde(rename = "slaac")]
    Slaac,
    /// The same, with options from DHCPv6.
    #[serde(rename = "dhcpv6-stateless")]
    Stateless,
    /// DHCPv6.
    #[serde(rename = "dhcpv6-stateful")]
    Stateful,
}

/// A static route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Route<A: Address = Ipv4Addr> {
    /// Its destination.
    pub destination: Prefix<A>,
    /// Its next hop.
    pub nexthop: A,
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
    /// Its IPv6 addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ipv6: Vec<Ipv6Addr>,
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
    /// As `interfaces`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ipv6_interfaces: Vec<Interface<Ipv6Addr>>,
    /// Extra routes. Their next hops are in the subnets of its interfaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route<IpAddr>>,
}

/// A router's port in a subnet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interface<A: Address = Ipv4Addr> {
    /// The port's id.
    pub port: Uuid,
    /// Its network.
    pub network: Uuid,
    /// Its MAC address.
    pub mac: Mac,
    /// Its IP address.
    pub address: A,
    /// Its subnet.
    pub cidr: Prefix<A>,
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
    /// The floating IPs of virtual IPs, once for each port of this host that may take the address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub virtual_ips: Vec<FloatingIp>,
    /// Its own addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<GatewayPort>,
}

/// A gateway's addresses, which one host has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayPort {
    /// The port and its generation.
    pub version: Applied,
    /// The router's other copies send outbound packets to this address. It is a [`Peer`] in the router's networks.
    pub mac: Mac,
    /// Whether this host has them.
    pub is_here: bool,
    /// It replaces the hosts' addresses for SNAT.
    pub address: Option<Ipv4Addr>,
    /// The next hop for the router's IPv6 subnets.
    pub ipv6: Option<Ipv6Addr>,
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
pub struct Group<A: Address = Ipv4Addr> {
    /// Its id.
    pub id: Uuid,
    /// Its rules of one family; empty unless a port of this host is in the group.
    pub rules: Vec<Rule<A>>,
    /// The fixed IPs and address pairs of its ports, which may overlap; empty unless it is a rule's remote group.
    pub members: Vec<Prefix<A>>,
}

/// Allows connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rule<A: Address = Ipv4Addr> {
    /// Seen from the VM.
    pub direction: Direction,
    /// The IP protocol; none for all.
    pub protocol: Option<u8>,
    /// The first destination port of TCP, UDP, SCTP, DCCP or UDP-Lite, or the ICMP type.
    pub min: Option<u16>,
    /// The last destination port, which is given with the first; or the ICMP code.
    pub max: Option<u16>,
    /// The other end.
    pub remote: Remote<A>,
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
pub enum Remote<A: Address = Ipv4Addr> {
    /// Any address.
    Any,
    /// These addresses.
    Prefix(Prefix<A>),
    /// The members of a group.
    Group(Uuid),
}
