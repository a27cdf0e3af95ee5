//! The documents of the admin API that `halo up` and the Helm chart's pods use too.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};
use ts_rs::TS;
use uuid::Uuid;

/// `GET /v1/declarations`: how the process fared with its `admin.declarations_file`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DeclarationsStatus {
    pub state: DeclarationsState,
    pub error: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DeclarationsState {
    /// The process has no such file.
    #[default]
    None,
    Pending,
    Applied,
    Failed,
}

/// `GET /v1/nodes/{id}/may-stop`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MayStop {
    /// The node.
    pub node: u64,
    /// True when the other nodes take every write while it is stopped.
    pub may_stop: bool,
    /// What stands in the way, in sentences.
    pub reasons: Vec<String>,
}

/// `GET /v1/nodes`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nodes {
    /// Every node that ever was.
    pub nodes: Vec<KnownNode>,
}

/// What a node has recorded of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNode {
    /// Its id.
    pub node: u64,
    /// Where it takes blob bodies, `host:port`.
    pub blobs: String,
    /// Numbers of its devices.
    pub devices: Vec<u32>,
    /// An operator has removed it for good.
    pub removed: bool,
}

/// A host that is added.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewHost {
    /// Its name.
    pub name: String,
    /// SHA-256 of the key that its agent shows, in hexadecimal.
    pub key_sha256: String,
}

/// A host as operators see it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, TS)]
#[serde(default)]
pub struct HostView {
    /// Its name.
    pub name: String,
    /// Whether its agent was heard of lately.
    pub alive: bool,
    /// Machines that are there and not on record. They are left alone.
    #[ts(as = "Vec<String>")]
    pub unknown: Vec<Uuid>,
    /// The image properties that it can honour, such as `hw_firmware_type=uefi`.
    pub features: Vec<String>,
    /// What its VMs may take in all; null until its agent has polled.
    pub capacity: Option<Resources>,
    /// What they take.
    pub used: Resources,
    /// Whether its agent enforces networks and security groups.
    pub enforces_networks: bool,
    /// Its end of the tunnels between hosts.
    pub tunnel_address: Option<Ipv4Addr>,
    /// The physical networks that it is connected to.
    pub physical_networks: Vec<String>,
    /// Why a part of its networks does not work.
    pub network_error: Option<String>,
    /// Its availability zone.
    pub zone: String,
    /// Whether an operator has excluded it from scheduling.
    pub disabled: bool,
    /// Why.
    pub disabled_reason: Option<String>,
    /// Whether an operator has declared it off.
    pub forced_down: bool,
    /// Whether its servers are being moved away.
    pub draining: bool,
    /// Whether its protected servers restart elsewhere.
    pub lost: bool,
    /// Null while it is down, and with an agent of release 0.2.
    pub live: Option<LiveFigures>,
}

/// What a host's agent measured on the whole computer.
#[derive(Clone, Debug, Default, Serialize, Deserialize, TS)]
#[serde(default)]
pub struct LiveFigures {
    /// The agent's release.
    pub agent_version: String,
    /// How long ago the agent sent this.
    pub age_seconds: u64,
    /// Hardware threads.
    pub cpus: u32,
    /// How many of them were busy.
    pub cpus_in_use: f64,
    /// All memory.
    pub memory_mib: u64,
    /// Without caches that the kernel can drop.
    pub memory_in_use_mib: u64,
    /// The file system of the agent's data.
    pub disk_gib: f64,
    /// All files on it.
    pub disk_in_use_gib: f64,
    /// VMs by state.
    pub vms: BTreeMap<String, usize>,
}

/// An amount of a host's resources.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, TS)]
pub struct Resources {
    /// Virtual CPUs.
    pub vcpus: u64,
    /// Memory.
    pub memory_mib: u64,
    /// Disk space.
    pub disk_gib: u64,
}

/// The external network to create, unless there is one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewPublicNetwork {
    /// The id or name of its owner.
    pub project: String,
    /// The physical network that carries it.
    pub physical_network: String,
    /// The range for a new subnet; without it, nothing is created.
    pub cidr: Option<String>,
}

/// The first subnet of that network. Both fields are null if the cluster has only other external networks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PublicSubnet {
    /// Its range.
    pub cidr: Option<String>,
    /// Its gateway.
    pub gateway_ip: Option<Ipv4Addr>,
}

/// What an action did.
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct DoneLine {
    /// A sentence for people.
    pub done: String,
}
