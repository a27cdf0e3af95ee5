//! `hosts.toml`: the operator's description of a cluster's computers. `docs/cluster-plan.md` lists every key.
//!
//! Knows: the file's keys and their defaults. Must not know: ids, which the plan assigns (`planned`).

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::Context;
use halo_config::{Api, KEY_SHARDS_DEFAULT, Role};
use node::shard::VOTERS_MIN;
use proxy::s3::S3Options;
use serde::{Deserialize, Serialize};
use toml::Table;

use super::hosts_check;
use super::ports::Ports;

/// The whole file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Hosts {
    /// What people call the cluster.
    pub name: String,
    /// The region clients sign for.
    pub region: String,
    /// The host clients connect to, where that is none of the machines.
    pub public_name: Option<String>,
    /// How clients are served.
    pub https: Https,
    /// The operator's own certificate chain and key.
    pub certificate_file: Option<PathBuf>,
    pub key_file: Option<PathBuf>,
    /// Copies of every object.
    pub copies: usize,
    /// Voters of every shard. The default is not saved, because release 0.3 refuses a plan with this key.
    #[serde(skip_serializing_if = "is_default_copies")]
    pub metadata_copies: usize,
    /// How many disks the cluster may have one day.
    pub expected_disks: usize,
    /// How many shards keep the names of objects.
    pub key_shards: u64,
    /// The folder for metadata.
    pub metadata: String,
    /// Whether a file system must be mounted on a disk's folder before a node begins there.
    pub mounted: bool,
    /// Where ports are opened, if not on the machine's address.
    pub listen: Option<IpAddr>,
    /// Where metrics and health are told instead; nowhere when it is empty.
    pub metrics_listen: Option<Vec<SocketAddr>>,
    pub ports: Ports,
    /// Further keys of every machine's configuration.
    pub settings: Table,
    #[serde(rename = "machine")]
    pub machines: Vec<Machine>,
}

/// Whose certificates clients see.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Https {
    /// Those of the cluster's CA.
    #[default]
    Cluster,
    /// The operator's own.
    Own,
    /// Nobody's: plain HTTP.
    Off,
    /// Those of a reverse proxy at `public_name`, which ends TLS and speaks plain HTTP to the nodes.
    Proxy,
}

impl Https {
    /// Whether the nodes show certificates to clients.
    pub fn ends_at_nodes(self) -> bool {
        matches!(self, Self::Cluster | Self::Own)
    }
}

/// One computer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Machine {
    /// What people call it. It is the same machine as long as it has this name.
    pub name: String,
    /// Where the others reach it: an IP address or a host name.
    pub address: String,
    /// What fails together with it.
    pub zone: Option<String>,
    /// The mount points of its disks for objects.
    #[serde(default)]
    pub disks: Vec<String>,
    /// What it does.
    #[serde(default = "all_roles")]
    pub roles: BTreeSet<Role>,
    /// In place of those above, for this machine.
    pub metadata: Option<String>,
    pub listen: Option<IpAddr>,
    pub metrics_listen: Option<Vec<SocketAddr>>,
    pub certificate_file: Option<PathBuf>,
    pub key_file: Option<PathBuf>,
    /// The share of each of its disks in the first ring, compared with the others'.
    #[serde(default = "usual_weight")]
    pub weight: f64,
    #[serde(default)]
    pub settings: Table,
}

impl Default for Hosts {
    fn default() -> Self {
        Self {
            name: "halo".to_owned(),
            region: S3Options::default().region,
            public_name: None,
            https: Https::default(),
            certificate_file: None,
            key_file: None,
            copies: 3,
            metadata_copies: VOTERS_MIN,
            expected_disks: 0,
            key_shards: KEY_SHARDS_DEFAULT,
            metadata: "/var/lib/halo/metadata".to_owned(),
            mounted: true,
            listen: None,
            metrics_listen: None,
            ports: Ports::default(),
            settings: Table::new(),
            machines: Vec::new(),
        }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_default_copies(copies: &usize) -> bool {
    *copies == VOTERS_MIN
}

fn all_roles() -> BTreeSet<Role> {
    [Role::Storage, Role::Proxy, Role::Identity, Role::Image, Role::Compute].into()
}

fn usual_weight() -> f64 {
    100.0
}

impl Hosts {
    /// Reads the file's bytes and checks what they say.
    ///
    /// # Errors
    /// With a sentence that names what to correct.
    pub fn read(bytes: &[u8]) -> anyhow::Result<Self> {
        let hosts: Self =
            toml::from_str(text::read(bytes)?).map_err(|error| anyhow::Error::msg(text::toml_error(&error)))?;
        hosts_check::check(&hosts).map_err(anyhow::Error::msg)?;
        Ok(hosts)
    }

    /// The machine of that name.
    pub fn machine(&self, name: &str) -> Option<&Machine> {
        self.machines.iter().find(|machine| machine.name == name)
    }

    /// The folder for a machine's metadata.
    pub fn metadata_of<'a>(&'a self, machine: &'a Machine) -> &'a str {
        machine.metadata.as_ref().unwrap_or(&self.metadata)
    }

    /// The own certificate chain and key of a machine, as the file names them.
    ///
    /// # Errors
    /// When one is not named.
    pub fn own_certificate<'a>(&'a self, machine: &'a Machine) -> anyhow::Result<(&'a PathBuf, &'a PathBuf)> {
        let chain = machine.certificate_file.as_ref().or(self.certificate_file.as_ref());
        let key = machine.key_file.as_ref().or(self.key_file.as_ref());
        chain.zip(key).with_context(|| {
            format!(
                "https = \"own\" needs certificate_file and key_file: set both for computer {}",
                machine.name
            )
        })
    }

    /// Where a machine opens a port: on its address, unless the file says otherwise. What a host name means is known there.
    pub fn listen(&self, machine: &Machine, port: u16) -> SocketAddr {
        let wanted = machine.listen.or(self.listen).or(machine.ip());
        SocketAddr::new(wanted.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), port)
    }

    /// Where a machine tells metrics and health, without asking who wants to know.
    pub fn metrics(&self, machine: &Machine) -> Vec<SocketAddr> {
        let wanted = machine.metrics_listen.as_ref().or(self.metrics_listen.as_ref());
        let usual = || vec![self.listen(machine, self.ports.metrics())];
        wanted.cloned().unwrap_or_else(usual)
    }

    /// Where a machine takes administration. The token travels unencrypted, so nobody else may reach it.
    pub fn admin(&self, machine: &Machine) -> SocketAddr {
        let own = machine.ip().filter(IpAddr::is_loopback);
        SocketAddr::new(own.unwrap_or(Ipv4Addr::LOCALHOST.into()), self.ports.admin())
    }

    /// The URL under which clients reach an API.
    pub fn api_url(&self, api: &Api) -> Option<String> {
        self.url(api.role, self.ports.of(api))
    }

    /// The URL under which clients reach what the machines with this role serve on `port`.
    pub fn url(&self, role: Role, port: u16) -> Option<String> {
        let first = self.machines.iter().find(|machine| machine.roles.contains(&role))?;
        Some(self.url_at(self.public_name.as_ref().unwrap_or(&first.address), port))
    }

    /// The URL of a port of one host.
    pub fn url_at(&self, host: &str, port: u16) -> String {
        let scheme = if self.https == Https::Off { "http" } else { "https" };
        let url = format!("{scheme}://{}", with_port(host, port));
        match url.rsplit_once(':') {
            Some((without_port, _)) if self.https == Https::Proxy && port == self.ports.of(Api::S3) => {
                without_port.to_owned()
            }
            _ => url,
        }
    }
}

impl Machine {
    /// Its address, when that is no host name.
    pub fn ip(&self) -> Option<IpAddr> {
        self.address.parse().ok()
    }

    /// Whether it keeps data.
    pub fn is_storage(&self) -> bool {
        self.roles.contains(&Role::Storage)
    }

    /// What fails together with it.
    pub fn zone(&self) -> &str {
        self.zone.as_ref().unwrap_or(&self.name)
    }
}

/// `HOST:PORT`, with brackets where the host's own colons need them.
pub fn with_port(host: &str, port: u16) -> String {
    match host.parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, port).to_string(),
        Err(_) => format!("{host}:{port}"),
    }
}
