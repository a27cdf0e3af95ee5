//! The processes, roles and ports that `halo up` creates. They are chosen once.
//!
//! Knows: how many processes a cluster on one computer has, and which ports they get. Must not know: how they start. The result
//! is saved in `cluster.json`, so that later starts use the same ports and the same data.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use halo_config::Role;
use node::shard::VOTERS_WANTED;
use serde::{Deserialize, Serialize};

use super::address::reachable;
use super::cluster_file::WrittenCluster;

/// The newest version of `cluster.json`. Raise it only with a reader for every earlier number.
pub const CLUSTER_FILE_VERSION: u32 = 2;
/// The most node processes on one machine.
pub const NODES_MAX: u64 = 32;
/// The most folders a node process keeps data in.
pub const DEVICES_MAX: u32 = 16;
/// Copies of every object, as far as there are nodes to hold them.
pub const REPLICAS: u64 = 3;
/// The port of the first S3 endpoint when nothing else is asked for.
pub const PORT_BASE_DEFAULT: u16 = 9000;
/// The name of the process that only serves S3.
pub const PROXY_NAME: &str = "proxy";
/// The name of the process that serves images and machines.
pub const SERVICES_NAME: &str = "services";

/// Ports count from the base in steps of this, one step for each kind of port.
const PORT_STEP: u16 = 100;
const PORT_KINDS: u16 = 5;
/// Kinds whose ports lie at and above the base.
pub const S3_KIND: u16 = 0;
pub const CALLS_KIND: u16 = 1;
pub const BLOBS_KIND: u16 = 2;
pub const ADMIN_KIND: u16 = 3;
pub const AGENTS_KIND: u16 = 4;
/// The kind of the Swift port, which lies so far below the base that 8080 goes with 9000.
pub const SWIFT_KIND: u16 = 100;
const SWIFT_BELOW: u16 = 920;

/// The kind of the identity service's port, which lies so far below the base that 5000 goes with 9000.
pub const IDENTITY_KIND: u16 = 101;
const IDENTITY_BELOW: u16 = 4000;

/// The kinds of the image, compute, network, volume and EC2 ports: 9292, 8774, 9696, 8776 and 8788 go with 9000.
const IMAGE_KIND: u16 = 102;
const IMAGE_ABOVE: u16 = 292;
const COMPUTE_KIND: u16 = 103;
const COMPUTE_BELOW: u16 = 226;
pub const NETWORK_KIND: u16 = 104;
const NETWORK_ABOVE: u16 = 696;
pub const VOLUME_KIND: u16 = 105;
const VOLUME_BELOW: u16 = 224;
pub const EC2_KIND: u16 = 106;
const EC2_BELOW: u16 = 212;

/// What was created in a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WrittenCluster", into = "WrittenCluster")]
pub struct ClusterFile {
    /// Format: [`Shape::version`].
    pub version: u32,
    /// The cluster's id, 32 hex digits.
    pub id: String,
    /// The region clients sign for.
    pub region: String,
    /// How roles are spread over processes.
    pub shape: Shape,
    /// Whether S3 is served over HTTPS with a generated certificate.
    pub tls: bool,
    /// Every process, in the order they start.
    pub processes: Vec<PlannedProcess>,
    /// The highest id that a node has had, as far as it was noted: ids of removed nodes never come back.
    pub last_node: u64,
    /// Whether this machine is a host of the cluster's machines: `--compute` was asked for once.
    pub compute_host: bool,
    /// The name or address that clients connect to, if `--public-host` gave one.
    pub public_host: Option<String>,
    /// The hosts that clients connected to before a change of address that is not complete yet.
    pub former_hosts: Vec<String>,
}

/// How roles are spread over processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Storage-node processes, and one proxy process of its own.
    Separate,
    /// Every node process serves all storage protocols too, at addresses of its own.
    AllRoles,
    /// Every node process does everything, and clients find all of them at the same addresses.
    Peers,
}

impl Shape {
    /// That of a new cluster whose command line names none. Scripts for release 0.1 that rely on its processes cannot say
    /// `--proxy`, which that release refuses; a variable it passes over.
    pub fn usual() -> anyhow::Result<Self> {
        Self::by_variable(&std::env::var_os("HALO_UP_PROXY").unwrap_or_default().to_string_lossy())
    }

    fn by_variable(said: &str) -> anyhow::Result<Self> {
        match said {
            "true" | "1" => Ok(Self::Separate),
            "false" | "0" | "" => Ok(Self::Peers),
            _ => anyhow::bail!("HALO_UP_PROXY is {said:?}; set it to true or false"),
        }
    }

    /// The version of `cluster.json` that has it.
    fn version(self) -> u32 {
        match self {
            Self::Separate | Self::AllRoles => 1,
            Self::Peers => 2,
        }
    }

    /// Behind "a cluster".
    #[must_use]
    pub fn in_words(self) -> &'static str {
        match self {
            Self::Separate => "with a separate proxy process",
            Self::AllRoles => "whose processes serve clients at separate addresses",
            Self::Peers => "whose processes all serve clients at the same addresses",
        }
    }
}

/// One process of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedProcess {
    /// `node-1`, ..., `proxy` or `services`; also the name of its folder.
    pub name: String,
    /// Its node id, when it is a storage node.
    pub node: Option<u64>,
    /// Numbers of its devices in the ring.
    pub devices: Vec<u32>,
    /// Where it serves S3, if it does.
    pub s3: Option<SocketAddr>,
    /// Where it serves Swift, if it does.
    #[serde(default)]
    pub swift: Option<SocketAddr>,
    /// Where it serves the identity service, if it does.
    #[serde(default)]
    pub keystone: Option<SocketAddr>,
    /// Where it serves the image service, if it does.
    #[serde(default)]
    pub image: Option<SocketAddr>,
    /// Where it serves the compute service, if it does.
    #[serde(default)]
    pub compute: Option<SocketAddr>,
    /// Where it serves the Network API, if it does.
    #[serde(default)]
    pub network: Option<SocketAddr>,
    /// Where it serves the Block Storage API, if it does.
    #[serde(default)]
    pub volume: Option<SocketAddr>,
    /// Where it serves the EC2 API, if it does.
    #[serde(default)]
    pub ec2: Option<SocketAddr>,
    /// Where agents of hosts find this process alone, if `compute` leads to any: each has to hear of every host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agents: Option<SocketAddr>,
    /// Where it answers Raft and metadata calls, if it is a storage node.
    pub calls: Option<SocketAddr>,
    /// Where it takes blob bodies, if it is a storage node.
    pub blobs: Option<SocketAddr>,
    /// Health, metrics, administration.
    pub admin: SocketAddr,
}

impl PlannedProcess {
    /// Its roles.
    #[must_use]
    pub fn roles(&self) -> Vec<Role> {
        let storage = self.node.map(|_| Role::Storage);
        let proxy = self.s3.map(|_| Role::Proxy);
        let identity = self.keystone.map(|_| Role::Identity);
        let image = self.image.map(|_| Role::Image);
        let compute = self.compute.map(|_| Role::Compute);
        [storage, proxy, identity, image, compute]
            .into_iter()
            .flatten()
            .collect()
    }

    /// One word for its roles, for people and scripts.
    #[must_use]
    pub fn role_name(&self) -> &'static str {
        match (self.node, self.s3, self.image) {
            (Some(_), Some(_), Some(_)) if self.compute.is_some() => "storage+proxy+image+compute",
            (Some(_), Some(_), Some(_)) => "storage+proxy+image",
            (Some(_), Some(_), None) => "storage+proxy",
            (Some(_), None, _) => "storage",
            (None, Some(_), _) => "proxy",
            (None, None, _) => "image+compute",
        }
    }

    /// Every address it listens on, with what it is for.
    #[must_use]
    pub fn addresses(&self) -> Vec<(&'static str, SocketAddr)> {
        let optional = [
            ("S3", self.s3),
            ("Swift", self.swift),
            ("identity", self.keystone),
            ("image", self.image),
            ("compute", self.compute),
            ("network", self.network),
            ("volume", self.volume),
            ("EC2", self.ec2),
            ("host agents", self.agents),
            ("node RPC", self.calls),
            ("blobs", self.blobs),
            ("admin", Some(self.admin)),
        ];
        optional
            .into_iter()
            .filter_map(|(purpose, address)| Some((purpose, address?)))
            .collect()
    }
}

/// What is asked of a new cluster.
#[derive(Clone, Debug)]
pub struct Layout {
    /// Node processes.
    pub nodes: u64,
    /// Data folders of each.
    pub devices_per_node: u32,
    /// How roles are spread.
    pub shape: Shape,
    /// HTTPS.
    pub tls: bool,
    /// The region clients sign for.
    pub region: String,
}

/// Where ports come from.
pub trait PortSource {
    /// The port of the `index`th process (from 0) for the `kind`th purpose (from 0); `None` when there is none left.
    fn port(&mut self, kind: u16, index: u16) -> Option<u16>;
}

/// Ports counted from a base: S3 at the base, Swift 920, identity 4000, compute 226, volumes 224 and EC2 212 below it,
/// images 292 and networks 696 above it, the other purposes 100, 200, 300 and 400 above it.
#[derive(Clone, Copy, Debug)]
pub struct FromBase(pub u16);

impl PortSource for FromBase {
    fn port(&mut self, kind: u16, index: u16) -> Option<u16> {
        if kind == SWIFT_KIND {
            return self.0.checked_sub(SWIFT_BELOW)?.checked_add(index);
        }
        if kind == IDENTITY_KIND {
            return self.0.checked_sub(IDENTITY_BELOW)?.checked_add(index);
        }
        if kind == IMAGE_KIND {
            return self.0.checked_add(IMAGE_ABOVE);
        }
        if kind == COMPUTE_KIND {
            return self.0.checked_sub(COMPUTE_BELOW);
        }
        if kind == NETWORK_KIND {
            return self.0.checked_add(NETWORK_ABOVE);
        }
        if kind == VOLUME_KIND {
            return self.0.checked_sub(VOLUME_BELOW);
        }
        if kind == EC2_KIND {
            return self.0.checked_sub(EC2_BELOW);
        }
        debug_assert!(kind < PORT_KINDS && index < PORT_STEP);
        self.0.checked_add(kind * PORT_STEP)?.checked_add(index)
    }
}

/// Where a process serves clients.
#[derive(Clone, Copy, Default)]
struct Served {
    s3: Option<SocketAddr>,
    swift: Option<SocketAddr>,
    keystone: Option<SocketAddr>,
    image: Option<SocketAddr>,
    compute: Option<SocketAddr>,
    network: Option<SocketAddr>,
    volume: Option<SocketAddr>,
    ec2: Option<SocketAddr>,
}

impl Served {
    /// The storage protocols and identity.
    fn storage(slot: u16, ports: &mut dyn PortSource) -> Option<Self> {
        Some(Self {
            s3: Some(loopback(ports.port(S3_KIND, slot)?)),
            swift: Some(loopback(ports.port(SWIFT_KIND, slot)?)),
            keystone: Some(loopback(ports.port(IDENTITY_KIND, slot)?)),
            ..Self::default()
        })
    }

    /// Images and machines.
    fn machines(ports: &mut dyn PortSource) -> Option<Self> {
        Some(Self {
            image: Some(loopback(ports.port(IMAGE_KIND, 0)?)),
            compute: Some(loopback(ports.port(COMPUTE_KIND, 0)?)),
            network: Some(loopback(ports.port(NETWORK_KIND, 0)?)),
            volume: Some(loopback(ports.port(VOLUME_KIND, 0)?)),
            ec2: Some(loopback(ports.port(EC2_KIND, 0)?)),
            ..Self::default()
        })
    }

    /// A process that does nothing else.
    fn by(self, name: &str, admin: SocketAddr) -> PlannedProcess {
        PlannedProcess {
            name: name.to_owned(),
            node: None,
            devices: Vec::new(),
            s3: self.s3,
            swift: self.swift,
            keystone: self.keystone,
            image: self.image,
            compute: self.compute,
            network: self.network,
            volume: self.volume,
            ec2: self.ec2,
            agents: None,
            calls: None,
            blobs: None,
            admin,
        }
    }
}

/// Lays out a new cluster; `None` when the ports run out.
pub fn plan(id: String, layout: &Layout, ports: &mut dyn PortSource) -> Option<ClusterFile> {
    let by_all = match layout.shape {
        Shape::Peers => {
            let Served {
                image,
                compute,
                network,
                volume,
                ec2,
                ..
            } = Served::machines(ports)?;
            Served {
                image,
                compute,
                network,
                volume,
                ec2,
                ..Served::storage(0, ports)?
            }
        }
        Shape::AllRoles | Shape::Separate => Served::default(),
    };
    let mut processes = Vec::new();
    let mut next_device = 0;
    for index in 0..layout.nodes {
        let slot = u16::try_from(index).ok()?;
        let devices: Vec<u32> = (next_device..next_device + layout.devices_per_node).collect();
        next_device += layout.devices_per_node;
        let served = match layout.shape {
            Shape::AllRoles => Served::storage(slot, ports)?,
            Shape::Peers | Shape::Separate => by_all,
        };
        processes.push(PlannedProcess {
            node: Some(index + 1),
            devices,
            agents: match layout.shape {
                Shape::Peers => Some(loopback(ports.port(AGENTS_KIND, slot)?)),
                Shape::AllRoles | Shape::Separate => None,
            },
            calls: Some(loopback(ports.port(CALLS_KIND, slot)?)),
            blobs: Some(loopback(ports.port(BLOBS_KIND, slot)?)),
            ..served.by(&format!("node-{}", index + 1), loopback(ports.port(ADMIN_KIND, slot)?))
        });
    }
    if layout.shape == Shape::Separate {
        let slot = u16::try_from(layout.nodes).ok()?;
        let admin = loopback(ports.port(ADMIN_KIND, slot)?);
        processes.push(Served::storage(0, ports)?.by(PROXY_NAME, admin));
    }
    if layout.shape != Shape::Peers {
        let slot = u16::try_from(processes.len()).ok()?;
        processes.push(services(slot, ports)?);
    }
    Some(ClusterFile {
        version: layout.shape.version(),
        id,
        region: layout.region.clone(),
        shape: layout.shape,
        tls: layout.tls,
        processes,
        last_node: layout.nodes,
        compute_host: false,
        public_host: None,
        former_hosts: Vec::new(),
    })
}

/// The process of the image and the compute service; `slot` counts processes.
pub fn services(slot: u16, ports: &mut dyn PortSource) -> Option<PlannedProcess> {
    let admin = loopback(ports.port(ADMIN_KIND, slot)?);
    Some(Served::machines(ports)?.by(SERVICES_NAME, admin))
}

impl ClusterFile {
    /// The storage nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &PlannedProcess> {
        self.processes.iter().filter(|process| process.node.is_some())
    }

    /// The founders, once a later node has moved up among the lowest ids and would take itself for one (DUR-5). Until then
    /// configurations do without the key, which release 0.1 warns of. Ids count from 1, and a cluster born with fewer nodes than
    /// vote does not grow.
    #[must_use]
    pub fn first_nodes(&self) -> Option<BTreeSet<u64>> {
        let founders: BTreeSet<u64> = (1..).take(VOTERS_WANTED).collect();
        let planned: BTreeSet<u64> = self.nodes().filter_map(|process| process.node).collect();
        let has_moved_up = planned.iter().take(VOTERS_WANTED).any(|node| !founders.contains(node));
        has_moved_up.then_some(founders)
    }

    /// How many copies of every object the cluster keeps (DUR-1: node processes are its failure domains).
    #[must_use]
    pub fn replicas(&self) -> u64 {
        REPLICAS.min(self.nodes().count() as u64)
    }

    /// The address on which the client APIs listen.
    pub(super) fn listen_ip(&self) -> IpAddr {
        let s3 = self.processes.iter().find_map(|process| process.s3);
        s3.unwrap_or(loopback(0)).ip()
    }

    /// The name or address that clients connect to.
    pub(super) fn client_host(&self) -> String {
        self.host_for(self.listen_ip())
    }

    pub(super) fn host_for(&self, listen: IpAddr) -> String {
        self.public_host
            .clone()
            .unwrap_or_else(|| reachable(listen).to_string())
    }

    /// The cluster with URLs for this computer, where the public host may not resolve.
    #[must_use]
    pub fn local(&self) -> Self {
        Self {
            public_host: None,
            ..self.clone()
        }
    }

    /// The cluster with the URLs of each former host.
    pub(super) fn at_former_hosts(&self) -> impl Iterator<Item = Self> {
        self.former_hosts.iter().map(|host| Self {
            public_host: Some(host.clone()),
            ..self.clone()
        })
    }

    /// The URLs S3 is served under.
    #[must_use]
    pub fn s3_endpoints(&self) -> Vec<String> {
        self.endpoints(|process| process.s3)
    }

    /// The URLs Swift is served under.
    #[must_use]
    pub fn swift_endpoints(&self) -> Vec<String> {
        self.endpoints(|process| process.swift)
    }

    /// The URLs the identity service is served under, without the version.
    #[must_use]
    pub fn keystone_endpoints(&self) -> Vec<String> {
        self.endpoints(|process| process.keystone)
    }

    /// The URLs the image service is served under, without the version.
    #[must_use]
    pub fn image_endpoints(&self) -> Vec<String> {
        self.endpoints(|process| process.image)
    }

    /// The URLs the compute service is served under, without the version.
    #[must_use]
    pub fn compute_endpoints(&self) -> Vec<String> {
        self.endpoints(|process| process.compute)
    }

    /// The URLs of the Network API, without the version.
    #[must_use]
    pub fn network_endpoints(&self) -> Vec<String> {
        self.endpoints(|process| process.network)
    }

    /// The URLs of the Block Storage API, without the version.
    #[must_use]
    pub fn volume_endpoints(&self) -> Vec<String> {
        self.endpoints(|process| process.volume)
    }

    /// The URLs of the EC2 API.
    #[must_use]
    pub fn ec2_endpoints(&self) -> Vec<String> {
        self.endpoints(|process| process.ec2)
    }

    /// The URLs at which the agent of a host asks for work: all of them, for each process has to hear of it.
    #[must_use]
    pub fn agent_endpoints(&self) -> Vec<String> {
        self.local().endpoints(|process| process.agents.or(process.compute))
    }

    fn endpoints(&self, address: impl Fn(&PlannedProcess) -> Option<SocketAddr>) -> Vec<String> {
        let scheme = if self.tls { "https" } else { "http" };
        let addresses = self.processes.iter().filter_map(address);
        let url = |address: SocketAddr| match self.host_for(address.ip()) {
            host if host.contains(':') => format!("{scheme}://[{host}]:{}", address.port()),
            host => format!("{scheme}://{host}:{}", address.port()),
        };
        let mut endpoints: Vec<String> = addresses.map(url).collect();
        // Peers have the same.
        endpoints.dedup();
        endpoints
    }

    /// The URLs of the admin API; the first belongs to a process that serves S3.
    #[must_use]
    pub fn admin_endpoints(&self) -> Vec<String> {
        self.in_order_of_asking()
            .map(|process| format!("http://{}", process.admin))
            .collect()
    }

    /// The processes in the order of [`Self::admin_endpoints`].
    pub fn in_order_of_asking(&self) -> impl Iterator<Item = &PlannedProcess> {
        let serving = self.processes.iter().filter(|process| process.s3.is_some());
        serving.chain(self.processes.iter().filter(|process| process.s3.is_none()))
    }
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(nodes: u64, shape: Shape) -> Layout {
        Layout {
            nodes,
            devices_per_node: 1,
            shape,
            tls: false,
            region: "us-east-1".into(),
        }
    }

    #[test]
    fn separate_roles_put_the_proxy_alone_on_the_base_port() {
        let file = plan("id".into(), &layout(3, Shape::Separate), &mut FromBase(9000)).expect("ports");
        let names: Vec<_> = file
            .processes
            .iter()
            .map(|p| (p.name.as_str(), p.role_name()))
            .collect();
        assert_eq!(
            names,
            [
                ("node-1", "storage"),
                ("node-2", "storage"),
                ("node-3", "storage"),
                ("proxy", "proxy"),
                ("services", "image+compute")
            ]
        );
        assert_eq!(file.s3_endpoints(), ["http://127.0.0.1:9000"]);
        assert_eq!(file.swift_endpoints(), ["http://127.0.0.1:8080"]);
        assert_eq!(file.keystone_endpoints(), ["http://127.0.0.1:5000"]);
        assert_eq!(file.image_endpoints(), ["http://127.0.0.1:9292"]);
        assert_eq!(file.compute_endpoints(), ["http://127.0.0.1:8774"]);
        assert_eq!(file.network_endpoints(), ["http://127.0.0.1:9696"]);
        assert_eq!(file.admin_endpoints()[0], "http://127.0.0.1:9303");
        assert_eq!(file.replicas(), 3);
    }

    #[test]
    fn the_variable_chooses_a_proxy_and_a_slip_in_it_is_refused() {
        assert_eq!(Shape::by_variable("true").ok(), Some(Shape::Separate));
        assert_eq!(Shape::by_variable("false").ok(), Some(Shape::Peers));
        assert_eq!(Shape::by_variable("").ok(), Some(Shape::Peers));
        assert!(Shape::by_variable("ture").is_err());
    }

    #[test]
    fn all_roles_serve_s3_everywhere() {
        let file = plan("id".into(), &layout(3, Shape::AllRoles), &mut FromBase(9000)).expect("ports");
        let roles: Vec<_> = file.processes.iter().map(PlannedProcess::role_name).collect();
        assert_eq!(
            roles,
            ["storage+proxy", "storage+proxy", "storage+proxy", "image+compute"]
        );
        assert_eq!(file.s3_endpoints().len(), 3);
    }

    #[test]
    fn peers_do_everything_at_one_address_for_each_api() {
        let file = plan("id".into(), &layout(3, Shape::Peers), &mut FromBase(9000)).expect("ports");
        let roles: Vec<_> = file.processes.iter().map(PlannedProcess::role_name).collect();
        assert_eq!(roles, ["storage+proxy+image+compute"; 3]);
        assert_eq!(file.s3_endpoints(), ["http://127.0.0.1:9000"]);
        assert_eq!(file.swift_endpoints(), ["http://127.0.0.1:8080"]);
        assert_eq!(file.keystone_endpoints(), ["http://127.0.0.1:5000"]);
        assert_eq!(file.image_endpoints(), ["http://127.0.0.1:9292"]);
        assert_eq!(file.compute_endpoints(), ["http://127.0.0.1:8774"]);
        assert_eq!(file.network_endpoints(), ["http://127.0.0.1:9696"]);
        assert_eq!(file.volume_endpoints(), ["http://127.0.0.1:8776"]);
        assert_eq!(file.ec2_endpoints(), ["http://127.0.0.1:8788"]);
        assert_eq!(file.agent_endpoints().len(), 3, "each process hears of every host");
        let mut own: Vec<_> = file.processes.iter().flat_map(PlannedProcess::addresses).collect();
        own.sort_by_key(|(_, address)| *address);
        own.dedup_by_key(|(_, address)| *address);
        assert_eq!(own.len(), 8 + 3 * 4, "all else is each process's own");
    }

    #[test]
    fn no_address_is_given_twice_and_devices_are_numbered_through() {
        for shape in [Shape::Separate, Shape::AllRoles] {
            let layout = Layout {
                devices_per_node: 3,
                ..layout(NODES_MAX, shape)
            };
            let file = plan("id".into(), &layout, &mut FromBase(9000)).expect("ports");
            let mut addresses: Vec<_> = file.processes.iter().flat_map(PlannedProcess::addresses).collect();
            let all = addresses.len();
            addresses.sort_by_key(|(_, address)| *address);
            addresses.dedup_by_key(|(_, address)| *address);
            assert_eq!(addresses.len(), all);
            let devices: Vec<_> = file.processes.iter().flat_map(|p| p.devices.clone()).collect();
            assert_eq!(
                devices,
                (0..3 * u32::try_from(NODES_MAX).expect("small")).collect::<Vec<_>>()
            );
        }
    }

    #[test]
    fn fewer_nodes_keep_fewer_copies() {
        let copies = |nodes| {
            plan("id".into(), &layout(nodes, Shape::Separate), &mut FromBase(9000))
                .expect("ports")
                .replicas()
        };
        assert_eq!([copies(1), copies(2), copies(5)], [1, 2, 3]);
    }

    #[test]
    fn a_base_too_high_is_refused() {
        assert_eq!(
            plan("id".into(), &layout(3, Shape::Separate), &mut FromBase(65_500)),
            None
        );
    }
}
