//! The stored form of each resource, and the keys under which a [`State`](crate::State) indexes it.
#![allow(missing_docs, reason = "the fields are those of the Network API")]

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use compute_protocol::plan::{self, AddressMode, Route, Segment};
use compute_protocol::{IpCidr, Mac};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub use crate::balancers::rows::{Balancer, Listener, Member, MemberPool, Monitor};

/// What every resource has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Base {
    pub id: Uuid,
    pub project: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    pub created_ms: u64,
    pub updated_ms: u64,
    pub revision: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    pub base: Base,
    pub mtu: u16,
    pub segment: Segment,
    pub up: bool,
    pub shared: bool,
    pub external: bool,
    pub is_default: bool,
    /// The default for new ports.
    pub port_security: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subnet {
    pub base: Base,
    pub network: Uuid,
    pub cidr: IpCidr,
    pub gateway: Option<IpAddr>,
    pub pools: Vec<Pool>,
    /// The address of its DHCP port.
    pub dhcp: Option<IpAddr>,
    pub name_servers: Vec<IpAddr>,
    pub routes: Vec<Route<IpAddr>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address_mode: Option<AddressMode>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ra_mode: Option<AddressMode>,
}

/// Addresses that are allocated automatically, including both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pool {
    pub start: IpAddr,
    pub end: IpAddr,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    pub base: Base,
    pub network: Uuid,
    pub mac: Mac,
    pub fixed_ips: Vec<FixedIp>,
    pub up: bool,
    pub port_security: bool,
    pub groups: BTreeSet<Uuid>,
    pub pairs: Vec<Pair>,
    pub device: Device,
    /// The `binding:host_id` that an administrator gave it. A server's port is on the server's host, whatever this says.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub host_label: String,
    pub progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FixedIp {
    pub subnet_id: Uuid,
    pub ip_address: IpAddr,
}

/// An allowed address pair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pair {
    /// The address as the user wrote it, which clients compare.
    pub text: String,
    pub allowed: plan::AddressPair<IpAddr>,
}

/// What uses a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Device {
    /// Nothing. Its user may label it.
    Free {
        id: String,
        owner: String,
    },
    Server(Binding),
    Router(Uuid),
    Dhcp,
    Balancer(Hosted),
    Gateway(Hosted),
}

/// The place of a load balancer's or a router gateway's port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hosted {
    pub owner: Uuid,
    /// Empty at first.
    pub host: String,
    pub is_leaving: bool,
    /// The user created the port, so it outlives its owner.
    pub preserve: bool,
}

/// A port's place in a VM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    pub server: Uuid,
    pub hostname: String,
    /// Empty while the server is shelved.
    pub host: String,
    /// The host to which the server is migrating.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// Orders the VM's NICs.
    pub position: u64,
    /// The user created the port, so it outlives the VM.
    pub preserve: bool,
}

/// Whether a host has applied the latest change of a port or floating IP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub generation: u64,
    pub applied: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Router {
    pub base: Base,
    pub up: bool,
    pub gateway: Option<Gateway>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route<IpAddr>>,
}

/// Unless it has a port, each host translates to its own address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gateway {
    pub network: Uuid,
    pub snat: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FloatingIp {
    pub base: Base,
    pub network: Uuid,
    pub address: FixedIp,
    pub association: Option<Association>,
    /// It was allocated for a new server, and is released with that server's port.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_automatic: bool,
    /// The host that last reported it for a virtual IP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<String>,
    pub progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Association {
    pub port: Uuid,
    pub fixed: FixedIp,
    pub router: Uuid,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub base: Base,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub base: Base,
    pub group: Uuid,
    /// Such a rule's prefix is not in `allows`.
    pub ipv6: bool,
    /// As the user wrote them.
    pub protocol: Option<String>,
    pub prefix: Option<String>,
    pub allows: plan::Rule,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    pub base: Base,
    pub status: HostStatus,
    /// See [`plan::Plan::handover`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Uuid>,
    /// They end with the handover.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reservations: BTreeSet<Reservation>,
}

/// An address that has left a host's plan, and that only its project may get again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reservation {
    /// Unlike their ids, it stays when a provider network or its subnet is recreated.
    pub segment: Uuid,
    pub address: IpAddr,
    pub project: String,
}

/// What a host's agent last reported; see [`plan::Request`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostStatus {
    pub tunnel_address: Option<Ipv4Addr>,
    pub physical_networks: Vec<String>,
    pub vlans: bool,
    pub error: Option<String>,
    /// Empty until the upgrade from 0.3 is finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub features: Vec<String>,
}

impl HostStatus {
    pub(crate) fn has(&self, feature: &str) -> bool {
        self.features.iter().any(|own| own == feature)
    }
}

/// One kind of [`Row`].
pub trait Resource: Clone + Into<Row> + Send + Sync + 'static {
    const KIND: Kind;
    fn of(row: &Row) -> Option<&Self>;
    fn base(&self) -> &Base;
    fn base_mut(&mut self) -> &mut Base;
}

macro_rules! rows {
    ($($kind:ident $name:literal $title:literal,)+) => {
        /// Any resource.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Row { $(#[serde(rename = $name)] $kind($kind),)+ }

        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind { $($kind,)+ }

        impl Kind {
            /// Its name in documents and quotas.
            pub(crate) fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)+ }
            }

            /// Its name in messages and, without spaces, in the types of errors.
            pub(crate) fn title(self) -> &'static str {
                match self { $(Self::$kind => $title,)+ }
            }
        }

        impl Row {
            pub(crate) fn kind(&self) -> Kind {
                match self { $(Self::$kind(_) => Kind::$kind,)+ }
            }

            pub(crate) fn base(&self) -> &Base {
                match self { $(Self::$kind(row) => &row.base,)+ }
            }

            pub(crate) fn base_mut(&mut self) -> &mut Base {
                match self { $(Self::$kind(row) => &mut row.base,)+ }
            }
        }

        $(impl From<$kind> for Row {
            fn from(row: $kind) -> Self { Self::$kind(row) }
        }

        impl Resource for $kind {
            const KIND: Kind = Kind::$kind;
            fn of(row: &Row) -> Option<&Self> { if let Row::$kind(row) = row { Some(row) } else { None } }
            fn base(&self) -> &Base { &self.base }
            fn base_mut(&mut self) -> &mut Base { &mut self.base }
        })+
    };
}

rows! {
    Network "network" "Network",
    Subnet "subnet" "Subnet",
    Port "port" "Port",
    Router "router" "Router",
    FloatingIp "floatingip" "Floating IP",
    Group "security_group" "Security Group",
    Rule "security_group_rule" "Security Group Rule",
    Host "host" "Host",
    Balancer "loadbalancer" "Load Balancer",
    Listener "listener" "Listener",
    MemberPool "pool" "Pool",
    Member "member" "Member",
    Monitor "healthmonitor" "Health Monitor",
}

/// A way to find rows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    All,
    Project(String),
    /// Shared and external networks.
    Public,
    /// Rows that refer to a resource or server.
    Uses(Uuid),
    Host(String),
    /// The ports of load balancers and gateways.
    Hosted,
    /// The interfaces of routers in a network.
    Interfaces(Uuid),
    Address(Uuid, IpAddr),
    Mac(Uuid, Mac),
    /// Rows of which only one may exist, by a [`derived_id`] of what makes them equal.
    Unique(Uuid),
}

/// An id that every process computes alike. Stored rows depend on it, so it never changes.
pub(crate) fn derived_id(purpose: &str, of: impl std::fmt::Display) -> Uuid {
    let mut bytes = [0; 16];
    blake3::Hasher::new()
        .update(format!("{purpose}/{of}").as_bytes())
        .finalize_xof()
        .fill(&mut bytes);
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}

pub(crate) fn segment_id(segment: &Segment) -> Uuid {
    derived_id("segment", format!("{segment:?}"))
}

impl Key {
    pub(crate) fn segment(segment: &Segment) -> Self {
        Self::Unique(segment_id(segment))
    }
}

impl Row {
    pub(crate) fn holding(&self) -> Option<ledger::Holding> {
        let base = &FloatingIp::of(self)?.base;
        Some(ledger::Holding::new(
            base.id,
            &base.project,
            base.created_ms,
            &[("floating_ip", 1)],
        ))
    }

    pub(crate) fn keys(&self) -> Vec<Key> {
        let mut keys = vec![Key::All, Key::Project(self.base().project.clone())];
        let address = |ip: &FixedIp| [Key::Uses(ip.subnet_id), Key::Address(ip.subnet_id, ip.ip_address)];
        match self {
            Self::Network(network) => {
                keys.push(Key::segment(&network.segment));
                keys.extend((network.shared || network.external).then_some(Key::Public));
            }
            Self::Subnet(subnet) => keys.push(Key::Uses(subnet.network)),
            Self::Port(port) => {
                keys.extend([Key::Uses(port.network), Key::Mac(port.network, port.mac)]);
                keys.extend(port.fixed_ips.iter().flat_map(address));
                keys.extend(port.groups.iter().copied().chain(port.router()).map(Key::Uses));
                keys.extend(
                    port.binding()
                        .into_iter()
                        .flat_map(|at| [Key::Uses(at.server), Key::Host(at.host.clone())]),
                );
                keys.extend(port.binding().and_then(|at| at.destination.clone()).map(Key::Host));
                keys.extend(port.router().map(|_| Key::Interfaces(port.network)));
                keys.extend(
                    port.hosted()
                        .into_iter()
                        .flat_map(|at| [Key::Hosted, Key::Host(at.host.clone())]),
                );
            }
            Self::Router(router) => keys.extend(router.gateway.map(|gateway| Key::Uses(gateway.network))),
            Self::FloatingIp(ip) => {
                keys.extend(address(&ip.address));
                keys.extend(
                    ip.association
                        .iter()
                        .flat_map(|with| [with.port, with.router])
                        .map(Key::Uses),
                );
            }
            Self::Rule(rule) => {
                keys.extend([Key::Uses(rule.group), rule.identity()]);
                keys.extend(rule.remote_group().map(Key::Uses));
            }
            Self::Listener(listener) => {
                keys.extend(listener.pool.into_iter().chain([listener.balancer]).map(Key::Uses))
            }
            Self::MemberPool(pool) => keys.push(Key::Uses(pool.balancer)),
            Self::Member(member) => keys.extend([
                Key::Uses(member.balancer),
                Key::Uses(member.pool),
                Member::identity(member.pool, member.settings.address),
            ]),
            Self::Monitor(monitor) => keys.extend([monitor.balancer, monitor.pool].map(Key::Uses)),
            Self::Group(_) | Self::Host(_) | Self::Balancer(_) => {}
        }
        keys
    }

    /// Whether release 0.3 cannot read all of it.
    pub(crate) fn needs_0_4(&self) -> bool {
        match self {
            Self::Subnet(subnet) => subnet.is_ipv6(),
            Self::Router(router) => !router.routes.is_empty(),
            Self::Port(port) => {
                port.hosted().is_some() || port.pairs.iter().any(|pair| pair.allowed.cidr.network().is_ipv6())
            }
            _ => self.kind().is_octavias(),
        }
    }

    /// The quota that it counts against. That of subnets bounds DHCP ports.
    pub(crate) fn quota(&self) -> Option<Kind> {
        match self {
            Self::Host(_)
            | Self::Port(Port {
                device: Device::Dhcp, ..
            }) => None,
            Self::Port(
                port @ Port {
                    device: Device::Gateway(_),
                    ..
                },
            ) => port.ipv4().next().map(|_| Kind::FloatingIp),
            _ => Some(self.kind()),
        }
    }
}

impl Device {
    pub(crate) const NONE: Self = Self::Free {
        id: String::new(),
        owner: String::new(),
    };
}

impl Network {
    pub(crate) fn is_overlay(&self) -> bool {
        matches!(self.segment, Segment::Vxlan { .. })
    }
}

impl Subnet {
    pub fn is_ipv6(&self) -> bool {
        self.cidr.network().is_ipv6()
    }

    pub(crate) fn mode(&self) -> AddressMode {
        self.address_mode.or(self.ra_mode).unwrap_or(AddressMode::Stateful)
    }

    /// Whether guests derive their addresses from their MAC addresses.
    pub(crate) fn is_automatic(&self) -> bool {
        self.mode() != AddressMode::Stateful
    }

    /// The address that a guest gives itself, unless the service chooses one.
    pub(crate) fn automatic_address(&self, mac: Mac) -> Option<IpAddr> {
        match self.cidr.network() {
            IpAddr::V6(network) if self.is_automatic() => Some(mac.address_in(network).into()),
            _ => None,
        }
    }
}

impl Port {
    pub(crate) fn is_on(&self, host: &str) -> bool {
        self.current_host() == Some(host)
    }

    pub(crate) fn has_ipv6(&self) -> bool {
        self.fixed_ips.iter().any(|ip| ip.ip_address.is_ipv6())
    }

    pub fn ipv4(&self) -> impl Iterator<Item = &FixedIp> {
        self.fixed_ips.iter().filter(|ip| ip.ip_address.is_ipv4())
    }

    pub fn binding(&self) -> Option<&Binding> {
        if let Device::Server(binding) = &self.device {
            Some(binding)
        } else {
            None
        }
    }

    pub(crate) fn router(&self) -> Option<Uuid> {
        if let Device::Router(router) = self.device {
            Some(router)
        } else {
            None
        }
    }

    /// Router and DHCP ports have no host of their own: each host sets them up with the first VM that needs them.
    pub fn status(&self) -> &'static str {
        let works = self.progress.applied || matches!(self.device, Device::Router(_) | Device::Dhcp);
        if works && self.up { "ACTIVE" } else { "DOWN" }
    }
}

impl Progress {
    /// The state after a change that a host has yet to apply.
    pub(crate) fn next(self) -> Self {
        Self {
            generation: self.generation + 1,
            applied: false,
        }
    }
}

impl Rule {
    pub fn remote_group(&self) -> Option<Uuid> {
        if let plan::Remote::Group(group) = self.allows.remote {
            Some(group)
        } else {
            None
        }
    }

    /// The same for rules that allow the same, however they are written.
    pub(crate) fn identity(&self) -> Key {
        let ipv6 = self.ipv6.then(|| self.prefix.as_deref().unwrap_or("::/0"));
        Key::Unique(derived_id("rule", format!("{:?}", (self.group, ipv6, self.allows))))
    }
}
