//! The processes, roles and ports that `halo up` creates. They are chosen once.
//!
//! Knows: how many processes a cluster on one computer has, and which ports they get. Must not know: how they start. The result
//! is saved in `cluster.json`, so that later starts use the same ports and the same data.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use halo_config::{Api, Role};
use node::shard::VOTERS_MIN;
use serde::{Deserialize, Serialize};

use super::address::reachable;
use super::cluster_file::{WrittenAddresses, WrittenCluster};

/// The newest version of `cluster.json`. Raise it only with a reader for every earlier number.
pub const CLUSTER_FILE_VERSION: u32 = 2;
/// The most node processes on one machine.
pub const NODES_MAX: u64 = 64;
/// The most folders a node process keeps data in.
pub const DEVICES_MAX: u32 = 16;
/// Copies of every object, as far as there are nodes to hold them.
pub const REPLICAS: u64 = 3;
/// The port of the first S3 endpoint when nothing else is asked for.
pub const PORT_BASE_DEFAULT: u16 = Api::S3.port;
/// The name of the process that only serves S3.
pub const PROXY_NAME: &str = "proxy";
/// The name of the process that serves images and machines.
pub const SERVICES_NAME: &str = "services";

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
    /// Where it serves clients.
    #[serde(flatten)]
    pub apis: Addresses,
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

/// The address of each API that a process serves, by [`Api::key`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "WrittenAddresses", into = "WrittenAddresses")]
pub struct Addresses(pub BTreeMap<&'static str, SocketAddr>);

impl PlannedProcess {
    /// Where it serves an API, if it does.
    #[must_use]
    pub fn address(&self, api: &Api) -> Option<SocketAddr> {
        self.apis.0.get(api.key).copied()
    }

    /// Whether it serves an API.
    #[must_use]
    pub fn serves(&self, api: &Api) -> bool {
        self.address(api).is_some()
    }

    /// The APIs that it serves.
    pub fn served(&self) -> impl Iterator<Item = (&'static Api, SocketAddr)> {
        Api::all().filter_map(|api| Some((api, self.address(api)?)))
    }

    /// Its roles.
    #[must_use]
    pub fn roles(&self) -> BTreeSet<Role> {
        let storage = self.node.map(|_| Role::Storage);
        self.served().map(|(api, _)| api.role).chain(storage).collect()
    }

    /// One word for its roles, for people and scripts.
    #[must_use]
    pub fn role_name(&self) -> &'static str {
        match (self.node, self.serves(Api::S3), self.serves(Api::IMAGE)) {
            (Some(_), true, true) if self.serves(Api::COMPUTE) => "storage+proxy+image+compute",
            (Some(_), true, true) => "storage+proxy+image",
            (Some(_), true, false) => "storage+proxy",
            (Some(_), false, _) => "storage",
            (None, true, _) => "proxy",
            (None, false, _) => "image+compute",
        }
    }

    /// Every address it listens on, with what it is for.
    #[must_use]
    pub fn addresses(&self) -> Vec<(&'static str, SocketAddr)> {
        let optional = [
            ("host agents", self.agents),
            ("node RPC", self.calls),
            ("blobs", self.blobs),
            ("admin", Some(self.admin)),
        ];
        let own = optional
            .into_iter()
            .filter_map(|(purpose, address)| Some((purpose, address?)));
        self.served()
            .map(|(api, address)| (api.title, address))
            .chain(own)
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
    /// The port of the `index`th process (from 0) for the purpose that has the port `usual` by default; `None` when there is
    /// none left.
    fn port(&mut self, usual: u16, index: u16) -> Option<u16>;
}

/// The default ports of the first process, other than those of APIs. Each further process has the next.
pub const CALLS_PORT: u16 = 9100;
pub const BLOBS_PORT: u16 = 9200;
pub const ADMIN_PORT: u16 = 9300;
pub const AGENTS_PORT: u16 = 9400;

/// It gets any free port if its usual one is taken or too high, so that a `--port-base` for release 0.3 still works.
pub const MOVABLE_API: &Api = Api::LOAD_BALANCER;

/// The default ports, all moved so that S3's is this one.
#[derive(Clone, Copy, Debug)]
pub struct FromBase(pub u16);

impl PortSource for FromBase {
    fn port(&mut self, usual: u16, index: u16) -> Option<u16> {
        let moved = u32::from(self.0) + u32::from(usual) + u32::from(index);
        moved.checked_sub(PORT_BASE_DEFAULT.into())?.try_into().ok()
    }
}

/// The roles of a process that serves the storage protocols, and those of one that serves images and VMs.
const STORAGE_ROLES: [Role; 2] = [Role::Proxy, Role::Identity];
const VM_ROLES: [Role; 2] = [Role::Image, Role::Compute];

impl Addresses {
    fn of(roles: &[Role], slot: u16, ports: &mut dyn PortSource) -> Option<Self> {
        let mut addresses = BTreeMap::new();
        for api in Api::all().filter(|api| roles.contains(&api.role)) {
            if let Some(port) = ports.port(api.port, slot) {
                addresses.insert(api.key, loopback(port));
            } else if api != MOVABLE_API {
                return None;
            }
        }
        Some(Self(addresses))
    }

    /// A process that does nothing else.
    fn by(self, name: &str, admin: SocketAddr) -> PlannedProcess {
        PlannedProcess {
            name: name.to_owned(),
            node: None,
            devices: Vec::new(),
            apis: self,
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
        Shape::Peers => Addresses::of(&[STORAGE_ROLES, VM_ROLES].concat(), 0, ports)?,
        Shape::AllRoles | Shape::Separate => Addresses::default(),
    };
    let mut processes = Vec::new();
    let mut next_device = 0;
    for index in 0..layout.nodes {
        let slot = u16::try_from(index).ok()?;
        let devices: Vec<u32> = (next_device..next_device + layout.devices_per_node).collect();
        next_device += layout.devices_per_node;
        let served = match layout.shape {
            Shape::AllRoles => Addresses::of(&STORAGE_ROLES, slot, ports)?,
            Shape::Peers | Shape::Separate => by_all.clone(),
        };
        processes.push(PlannedProcess {
            node: Some(index + 1),
            devices,
            agents: match layout.shape {
                Shape::Peers => Some(loopback(ports.port(AGENTS_PORT, slot)?)),
                Shape::AllRoles | Shape::Separate => None,
            },
            calls: Some(loopback(ports.port(CALLS_PORT, slot)?)),
            blobs: Some(loopback(ports.port(BLOBS_PORT, slot)?)),
            ..served.by(&format!("node-{}", index + 1), loopback(ports.port(ADMIN_PORT, slot)?))
        });
    }
    if layout.shape == Shape::Separate {
        let slot = u16::try_from(layout.nodes).ok()?;
        let admin = loopback(ports.port(ADMIN_PORT, slot)?);
        processes.push(Addresses::of(&STORAGE_ROLES, 0, ports)?.by(PROXY_NAME, admin));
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
    let admin = loopback(ports.port(ADMIN_PORT, slot)?);
    Some(Addresses::of(&VM_ROLES, 0, ports)?.by(SERVICES_NAME, admin))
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
        let founders: BTreeSet<u64> = (1..).take(VOTERS_MIN).collect();
        let planned: BTreeSet<u64> = self.nodes().filter_map(|process| process.node).collect();
        let has_moved_up = planned.iter().take(VOTERS_MIN).any(|node| !founders.contains(node));
        has_moved_up.then_some(founders)
    }

    /// How many copies of every object the cluster keeps (DUR-1: node processes are its failure domains).
    #[must_use]
    pub fn replicas(&self) -> u64 {
        REPLICAS.min(self.nodes().count() as u64)
    }

    /// The address on which the client APIs listen.
    pub(super) fn listen_ip(&self) -> IpAddr {
        self.address(Api::S3).unwrap_or(loopback(0)).ip()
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

    /// The first address of an API.
    #[must_use]
    pub fn address(&self, api: &Api) -> Option<SocketAddr> {
        self.processes.iter().find_map(|process| process.address(api))
    }

    /// The URLs of an API, without a version.
    #[must_use]
    pub fn endpoints(&self, api: &Api) -> Vec<String> {
        self.urls(|process| process.address(api))
    }

    /// The URLs at which the agent of a host asks for work: all of them, for each process has to hear of it.
    #[must_use]
    pub fn agent_endpoints(&self) -> Vec<String> {
        self.local()
            .urls(|process| process.agents.or(process.address(Api::COMPUTE)))
    }

    fn urls(&self, address: impl Fn(&PlannedProcess) -> Option<SocketAddr>) -> Vec<String> {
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
        let serving = self.processes.iter().filter(|process| process.serves(Api::S3));
        serving.chain(self.processes.iter().filter(|process| !process.serves(Api::S3)))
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
        assert_eq!(file.endpoints(Api::S3), ["http://127.0.0.1:9000"]);
        assert_eq!(file.endpoints(Api::SWIFT), ["http://127.0.0.1:8080"]);
        assert_eq!(file.endpoints(Api::IDENTITY), ["http://127.0.0.1:5000"]);
        assert_eq!(file.endpoints(Api::IMAGE), ["http://127.0.0.1:9292"]);
        assert_eq!(file.endpoints(Api::COMPUTE), ["http://127.0.0.1:8774"]);
        assert_eq!(file.endpoints(Api::NETWORK), ["http://127.0.0.1:9696"]);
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
        assert_eq!(file.endpoints(Api::S3).len(), 3);
    }

    #[test]
    fn peers_do_everything_at_one_address_for_each_api() {
        let file = plan("id".into(), &layout(3, Shape::Peers), &mut FromBase(9000)).expect("ports");
        let roles: Vec<_> = file.processes.iter().map(PlannedProcess::role_name).collect();
        assert_eq!(roles, ["storage+proxy+image+compute"; 3]);
        assert_eq!(file.endpoints(Api::S3), ["http://127.0.0.1:9000"]);
        assert_eq!(file.endpoints(Api::SWIFT), ["http://127.0.0.1:8080"]);
        assert_eq!(file.endpoints(Api::IDENTITY), ["http://127.0.0.1:5000"]);
        assert_eq!(file.endpoints(Api::IMAGE), ["http://127.0.0.1:9292"]);
        assert_eq!(file.endpoints(Api::COMPUTE), ["http://127.0.0.1:8774"]);
        assert_eq!(file.endpoints(Api::NETWORK), ["http://127.0.0.1:9696"]);
        assert_eq!(file.endpoints(Api::VOLUME), ["http://127.0.0.1:8776"]);
        assert_eq!(file.endpoints(Api::EC2), ["http://127.0.0.1:8788"]);
        assert_eq!(file.endpoints(Api::LOAD_BALANCER), ["http://127.0.0.1:9876"]);
        assert_eq!(file.agent_endpoints().len(), 3, "each process hears of every host");
        let mut own: Vec<_> = file.processes.iter().flat_map(PlannedProcess::addresses).collect();
        own.sort_by_key(|(_, address)| *address);
        own.dedup_by_key(|(_, address)| *address);
        assert_eq!(own.len(), 9 + 3 * 4, "all else is each process's own");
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
