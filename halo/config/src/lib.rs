//! The configuration of one process: TOML and environment variables, parsed once into types. Each component receives only its
//! own section.
//!
//! ```toml
//! version = 1
//! roles = ["storage", "proxy"]
//! [cluster]   # the same on every computer
//! [storage]   # with role "storage": this computer's node id, devices, addresses
//! [proxy]     # with role "proxy": the S3 edge
//! [console]   # with role "proxy": the web console
//! [identity]  # with role "identity": the identity service (Keystone v3)
//! [image]     # with role "image": the image service (Glance v2)
//! [compute]   # with role "compute": the compute, network and volume services (Nova v2.1, Neutron v2.0, Cinder v3, EC2)
//! [admin]     # every process: health, metrics, administration
//! [metrics]   # health and metrics on a second port, for other computers
//! [http]      # every client port: trusted proxies, the wait at shutdown
//! [audit]     # the audit log
//! [encryption] # with role "proxy": root keys, Vault
//! [log]
//! ```
//! A section describes the resources of a process: addresses, disks, files. A component's behavior and defaults are defined by
//! its own options type, which its section embeds (`#[serde(flatten)]`).
//!
//! Knows: the file's format, the files and addresses that it refers to, certificate reloading, and logging setup.
//! Must not know: what any other component does with its settings.
//! `docs/configuration.md` lists every key.

#![allow(
    missing_docs,
    unreachable_pub,
    reason = "a part of the executable, not a library for others"
)]

mod apis;
mod audit_section;
pub mod backup_destination;
pub mod certificates;
pub mod check;
mod compute_section;
mod console_section;
pub mod container_sync;
pub mod directories;
pub mod encryption;
mod file_path;
pub mod files;
mod given;
pub mod listening;
pub mod load;
pub mod logging;
mod memory;
mod oidc;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use glance::ImageSettings;
use http_server::TrustedProxies;
use identity::{IdentityOptions, LdapOptions};
use node::backups::BackupSettings;
use node::{CacheSettings, WorkSettings};
use proxy::s3::S3Options;
use proxy::swift::{SwiftOptions, SyncOptions};
use serde::{Deserialize, Serialize};

pub use apis::Api;
pub use audit_section::AuditSection;
pub use compute_section::{ComputeSection, is_loopback_url, read_certificates};
pub use console_section::ConsoleSection;
pub use file_path::FilePath;
pub use memory::MemoryBudget;
pub use oidc::IssuerSection;

use crate::logging::LogSettings;

/// The version of the file format this release writes. Raise it only with a reader for every earlier number.
pub const CONFIG_VERSION: u32 = 1;

/// How long requests in progress may take after the end was asked for, unless a setting says otherwise; `halo down` waits a
/// little longer.
pub const DRAIN_MAX: Duration = Duration::from_secs(15);
/// How many key shards a cluster gets at its birth unless told otherwise.
pub const KEY_SHARDS_DEFAULT: u64 = 8;
/// The most key shards that may be asked for.
pub const KEY_SHARDS_MAX: u64 = node::key_shards::KEY_SHARDS_MAX;

/// What a process does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Devices and shards of one machine.
    Storage,
    /// The S3 edge.
    Proxy,
    /// The identity service.
    Identity,
    /// The image service.
    Image,
    /// The compute service.
    Compute,
}

/// Everything one process is told.
#[derive(Clone, Serialize, Deserialize)]
pub struct Config {
    /// Format of the file: [`CONFIG_VERSION`].
    pub version: u32,
    /// What this process does.
    pub roles: BTreeSet<Role>,
    /// Whether other processes of the cluster on this machine serve clients at the same addresses; one of them gets all
    /// connections, until it ends or hangs.
    pub shared_ports: Option<bool>,
    /// Whether each `memory_bytes` that is not set grows with the memory of a large machine.
    pub memory_follows_machine: Option<bool>,
    /// The cluster it belongs to.
    pub cluster: ClusterSection,
    /// For role `storage`.
    pub storage: Option<StorageSection>,
    /// For role `proxy`.
    pub proxy: Option<ProxySection>,
    /// For role `proxy`; no web console without it.
    pub console: Option<ConsoleSection>,
    /// For role `identity`; every process reads its settings about tokens.
    pub identity: Option<IdentitySection>,
    /// For role `image`.
    pub image: Option<ImageSection>,
    /// For role `compute`.
    pub compute: Option<ComputeSection>,
    /// Health, metrics and administration.
    pub admin: AdminSection,
    /// Health and metrics for other machines; only `admin` serves them without it.
    pub metrics: Option<MetricsSection>,
    /// What all client ports share.
    pub http: Option<HttpSection>,
    /// The audit log; it is on without this section too.
    pub audit: Option<AuditSection>,
    /// Keys for server-side encryption.
    pub encryption: Option<encryption::EncryptionSection>,
    /// Logging.
    #[serde(default)]
    pub log: LogSettings,
}

/// The same on every machine of a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterSection {
    /// 32 hex digits, drawn once; devices and stores carry it.
    pub id: String,
    /// File with the secret all processes of the cluster share.
    pub secret_file: FilePath,
    /// File with the key under which S3 secret keys are encrypted at rest.
    pub at_rest_key_file: FilePath,
    /// How many key shards the cluster began with.
    #[serde(default = "usual::<KEY_SHARDS_DEFAULT>")]
    pub key_shards: u64,
    /// The ring file the cluster starts with.
    pub ring_file: FilePath,
    /// The storage nodes the cluster starts with.
    pub nodes: Vec<NodeAddress>,
    /// The storage nodes the cluster was born with. They become members without a token, and the three lowest ids found it;
    /// without the key the three lowest of `nodes` do both.
    pub first_nodes: Option<BTreeSet<u64>>,
    /// Whether storage nodes become members without a token.
    #[serde(default)]
    pub open: bool,
    /// Certificates for the traffic between processes; needed as soon as an address is not loopback (SEC-1).
    pub tls: Option<PeerTlsSection>,
}

impl ClusterSection {
    /// The nodes as they are configured.
    #[must_use]
    pub fn address_book(&self) -> wire::AddressBook {
        wire::AddressBook::new(self.nodes.iter().map(|node| {
            let (wire, blobs) = (node.wire.clone(), node.blobs.clone());
            (ids::NodeId(node.id), wire::NodeAddress { wire, blobs })
        }))
    }
}

/// The cluster's own CA, and what this process proves itself with; all PEM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerTlsSection {
    /// The cluster's CA.
    pub ca_file: FilePath,
    /// This process's certificate chain, for `node-ID.halo.internal` or `proxy.halo.internal`.
    pub certificate_file: FilePath,
    /// Its private key.
    pub key_file: FilePath,
}

/// Where a storage node is reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddress {
    /// Given once, never reused.
    pub id: u64,
    /// Raft and metadata calls, `host:port`.
    pub wire: String,
    /// Blob bodies, `host:port`.
    pub blobs: String,
}

/// One machine's devices and shards.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StorageSection {
    /// Which of `cluster.nodes` this process is.
    pub node: u64,
    /// What the status calls this computer. Unset: its host name, unless the node is on loopback.
    pub name: Option<String>,
    /// Folder of the shards' RocksDB.
    pub metadata_dir: FilePath,
    /// Folder for scheduled backups of the metadata. Unset: an object disk that does not hold the metadata.
    pub metadata_backup_dir: Option<FilePath>,
    /// A second destination for continuous backups, outside the cluster.
    pub metadata_backup_destination: Option<backup_destination::BackupDestinationSection>,
    /// How long the overwritten blocks of volumes stay, so that a restore to an earlier time has them. Unset: a few seconds.
    pub volume_reclaim_delay_s: Option<u64>,
    /// The schedule of backups.
    #[serde(flatten)]
    pub backups: BackupSettings,
    /// The disks.
    pub devices: Vec<DeviceSection>,
    /// Where Raft and metadata calls are taken, if not at the node's address in `cluster.nodes`.
    pub listen_wire: Option<SocketAddr>,
    /// Where blob bodies are taken, if not at the node's address in `cluster.nodes`.
    pub listen_blobs: Option<SocketAddr>,
    /// Memory for blobs from and to other processes, in bytes (MEM-1). Unset: see [`MemoryBudget`].
    pub memory_bytes: Option<u64>,
    /// Pace and patience of its background work.
    #[serde(flatten)]
    pub work: WorkSettings,
    /// Whether checks finish within a month unless their pace is set. Unset: no, as in release 0.3.
    pub monthly_checks: Option<bool>,
    /// Memory for what it has read.
    #[serde(flatten)]
    pub caches: CacheSettings,
    /// Deliberate faults, for measurements only.
    #[serde(default)]
    pub faults: FaultSection,
}

/// One disk: a folder on a file system of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceSection {
    /// Its number in the ring.
    pub id: u32,
    /// Its folder.
    pub path: FilePath,
    /// Whether a disk must be mounted there before anything new is written. Unset: it must be there, and off loopback
    /// nobody makes it.
    pub mounted: Option<bool>,
}

/// Deliberate faults, for measurements only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultSection {
    /// Every sync of a device or of the log takes this much longer, in milliseconds.
    #[serde(default)]
    pub sync_delay_ms: u64,
}

/// The edges.
#[derive(Clone, Serialize, Deserialize)]
pub struct ProxySection {
    /// Where S3 is served.
    pub listen: Vec<SocketAddr>,
    /// How it is served.
    #[serde(flatten)]
    pub s3: S3Options,
    /// Where only websites are served.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub website_listen: Vec<SocketAddr>,
    /// Memory for bodies in flight, in bytes (MEM-1). Unset: see [`MemoryBudget`].
    pub memory_bytes: Option<u64>,
    /// HTTPS; plain HTTP without it.
    pub tls: Option<TlsSection>,
    /// The OpenID Connect issuers whose tokens STS accepts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub oidc_issuers: Vec<IssuerSection>,
    /// For how long the projects' usage is kept. Unset: as `compute.history_days`.
    pub history_days: Option<std::num::NonZeroU32>,
    /// The Swift edge; not served without it.
    pub swift: Option<SwiftSection>,
}

/// The Swift edge. It shares the memory and the certificate of the S3 edge.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct SwiftSection {
    /// Where Swift is served.
    pub listen: Vec<SocketAddr>,
    /// How it is served.
    #[serde(flatten)]
    pub options: SwiftOptions,
    /// Users of the old authentication (`/auth/v1.0`), one line each: `account user key [group ...]`.
    pub v1_users_file: Option<FilePath>,
    /// Whether S3 access keys open their project over the old authentication (`project:access-key`).
    #[serde(default)]
    pub v1_access_keys: bool,
    /// Which clusters containers may be synced with.
    #[serde(default)]
    pub container_sync: ContainerSyncSection,
}

/// Which clusters containers may be synced with; without any nothing is sent anywhere and nothing is taken.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct ContainerSyncSection {
    /// `//realm/cluster` of this cluster, as `/info` tells it.
    pub current: Option<String>,
    /// Realms by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub realms: BTreeMap<String, RealmSection>,
    /// The certificates that those of other clusters are checked against, PEM; the system's without.
    pub ca_file: Option<FilePath>,
    /// What else may be synced with, and how.
    #[serde(flatten)]
    pub options: SyncOptions,
}

/// Clusters that share a key.
#[derive(Clone, Serialize, Deserialize)]
pub struct RealmSection {
    /// File with the realm's key.
    pub key_file: FilePath,
    /// File with a second key that is accepted as well, while keys are changed.
    pub key2_file: Option<FilePath>,
    /// Endpoint of each cluster, `https://host/v1/`.
    #[serde(default)]
    pub clusters: BTreeMap<String, String>,
}

/// The identity service (Keystone v3). Lifetimes and rules must be the same on every process that has it.
#[derive(Clone, Serialize, Deserialize)]
pub struct IdentitySection {
    /// Where it is served.
    pub listen: Vec<SocketAddr>,
    /// The URL clients reach it under; from the request's Host header without.
    pub public_url: Option<String>,
    /// HTTPS; plain HTTP without it.
    pub tls: Option<TlsSection>,
    /// Its rules.
    #[serde(flatten)]
    pub options: IdentityOptions,
    /// Directories that keep the users of some domains.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ldap: Vec<LdapSection>,
}

/// A directory that keeps the users of one domain.
#[derive(Clone, Serialize, Deserialize)]
pub struct LdapSection {
    /// The domain: its name or its id.
    pub domain: String,
    /// `ldaps://host[:port]`, or `ldap://host[:port]` with `start_tls`.
    pub url: String,
    /// Below which entry users are.
    pub user_base: String,
    /// CA certificates (PEM) that the directory's own is checked against. Unset: the system's.
    pub ca_file: Option<PathBuf>,
    /// File with the password of the one who searches.
    pub bind_password_file: Option<PathBuf>,
    /// What it looks like, and how it is asked.
    #[serde(flatten)]
    pub options: LdapOptions,
}

impl LdapSection {
    /// Makes relative paths absolute. Earlier releases saw them from the working folder: a file that lies only there is
    /// still found, and named in the answer.
    fn resolve_paths(&mut self, base: &Path) -> Vec<PathBuf> {
        let mut misplaced = Vec::new();
        for path in self.ca_file.iter_mut().chain(&mut self.bind_password_file) {
            let beside = base.join(&*path);
            if beside.exists() || !path.exists() {
                *path = beside;
            } else {
                misplaced.push(path.clone());
            }
        }
        misplaced
    }
}

/// Where an OpenStack service is served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceSection {
    /// Its addresses.
    pub listen: Vec<SocketAddr>,
    /// The URL clients reach it under; from the request's Host header without.
    pub public_url: Option<String>,
    /// HTTPS; plain HTTP without it.
    pub tls: Option<TlsSection>,
}

/// The image service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageSection {
    /// Where it is served.
    #[serde(flatten)]
    pub service: ServiceSection,
    /// How it works.
    #[serde(flatten)]
    pub settings: ImageSettings,
}

/// A certificate and its key, both PEM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsSection {
    /// The certificate chain.
    pub certificate_file: FilePath,
    /// The private key.
    pub key_file: FilePath,
}

/// Health, metrics and administration of one process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AdminSection {
    /// A loopback address: the token travels unencrypted.
    pub listen: SocketAddr,
    /// File with the bearer token.
    pub token_file: FilePath,
    /// Buckets, policies and users that a proxy applies at its start, and whenever the file changes.
    pub declarations_file: Option<FilePath>,
}

/// Health and metrics for a Prometheus and for load balancers on other machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetricsSection {
    /// Its addresses.
    pub listen: Vec<SocketAddr>,
}

/// What all client ports share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpSection {
    /// How long a planned stop waits for requests in progress, in seconds. Unset: [`DRAIN_MAX`].
    pub stop_wait_s: Option<u64>,
    /// The reverse proxies in front of them.
    #[serde(flatten)]
    pub proxies: TrustedProxies,
}

impl Config {
    /// How long a planned stop waits for the requests of a role. Images have a setting of their own; the longer one counts.
    #[must_use]
    pub fn stop_wait(&self, role: Role) -> Duration {
        let shared = self.http.as_ref().and_then(|http| http.stop_wait_s);
        let image = self.image.as_ref().filter(|_| role == Role::Image);
        let own = image.map(|image| image.settings.stop_wait_s);
        shared.max(own).map_or(DRAIN_MAX, Duration::from_secs)
    }

    /// How long a planned stop waits for any request.
    #[must_use]
    pub fn longest_stop_wait(&self) -> Duration {
        self.stop_wait(Role::Proxy).max(self.stop_wait(Role::Image))
    }

    /// Whether the process has a role.
    #[must_use]
    pub fn has(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }

    /// Whether other processes listen at the same addresses for clients.
    #[must_use]
    pub fn shares_ports(&self) -> bool {
        self.shared_ports.unwrap_or_default()
    }

    /// The certificate that a role is served with.
    #[must_use]
    pub fn certificate(&self, role: Role) -> Option<&TlsSection> {
        match role {
            Role::Storage => None,
            Role::Proxy => self.proxy.as_ref()?.tls.as_ref(),
            Role::Identity => self.identity.as_ref()?.tls.as_ref(),
            Role::Image => self.image.as_ref()?.service.tls.as_ref(),
            Role::Compute => self.compute.as_ref()?.service.tls.as_ref(),
        }
    }
}

/// A default for `#[serde(default = "...")]`.
fn usual<const VALUE: u64>() -> u64 {
    VALUE
}

#[cfg(test)]
mod tests;
