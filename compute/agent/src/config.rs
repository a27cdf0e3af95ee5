//! The agent's configuration: one TOML file.
//!
//! ```toml
//! cluster = "0123456789abcdef0123456789abcdef"
//! host = "rack1-7"
//! compute = ["https://10.0.0.1:8774"]
//! key_file = "/etc/halo-agent/key"       # 64 hexadecimal digits, readable by root alone
//! ca_file = "/etc/halo-agent/ca.pem"     # needed for https
//!
//! [physical_networks]                    # only for flat and VLAN networks
//! physnet1 = { bridge = "br-ex" }
//! ```
//! All other keys have defaults; see [`Config`]. Relative paths are resolved against the configuration file's folder.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use compute_protocol::bounds::{FEATURE_BYTES_MAX, FEATURES_MAX};
use compute_protocol::is_host_name;
use datapath::{Settings, Uplink};
use hyper::Uri;
use serde::Deserialize;

/// Bytes that `ca_file` and the configuration itself may have.
const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// A socket's path has at most 107 bytes, and libvirt's adds 30 to this folder's.
const RUNTIME_BYTES_MAX: usize = 72;
/// Compute processes to ask.
const COMPUTE_MAX: usize = 16;

/// What the operator decided.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The cluster's id.
    pub cluster: String,
    /// The name under which the compute service knows this host.
    pub host: String,
    /// URLs of compute processes; the agent learns the others from them. Plain HTTP is for loopback only.
    pub compute: Vec<String>,
    /// The file with this host's key.
    pub key_file: PathBuf,
    /// The authority that signed the services' certificates, as PEM.
    pub ca_file: Option<PathBuf>,
    /// Where disks and images lie. Default: `/var/lib/halo/CLUSTER`.
    pub data: Option<PathBuf>,
    /// Where sockets and locks lie. Default: `/run/halo/CLUSTER`.
    pub runtime: Option<PathBuf>,
    /// How machines run.
    #[serde(default)]
    pub virt_type: VirtChoice,
    /// A CPU model that all hosts can run, for live migration between different ones. Default: the host's own under KVM.
    pub cpu_model: Option<String>,
    /// Which libvirtd starts them.
    #[serde(default)]
    pub libvirt: LibvirtChoice,
    /// Processors of all machines together. Default: four for each thread of this host.
    pub vcpus: Option<u32>,
    /// Memory for machines. Default: all but an eighth, and at least 2 GiB less than all.
    pub memory_mib: Option<u64>,
    /// Room for their disks and the images under them. Default: what is free and what they have, without what idle images may
    /// take.
    pub disk_gib: Option<u64>,
    /// How much of images that no machine uses is kept: this, or an eighth of the disk where that is less.
    #[serde(default = "image_cache_gib")]
    pub image_cache_gib: u64,
    /// This host's end of the VXLAN tunnels. Default: the source address of its route to the compute service.
    pub tunnel_address: Option<Ipv4Addr>,
    /// How this host reaches each physical network.
    #[serde(default)]
    pub physical_networks: BTreeMap<String, Uplink>,
    /// Outside addresses that VMs cannot connect to through a router.
    #[serde(default)]
    pub blocked_destinations: Vec<compute_protocol::IpCidr>,
    /// Addresses of VMs on flat or VLAN networks that may connect to the cluster's internal ports.
    #[serde(default)]
    pub internal_port_clients: Vec<compute_protocol::IpCidr>,
    /// The message broker. Without one, messages come with the long polls.
    pub rabbitmq: Option<broker::Settings<PathBuf>>,
    /// What is logged, as in `info,halo_agent=debug`.
    #[serde(default = "log_filter")]
    pub log: String,
    /// Files that are read from the working folder, as release 0.2 did, because they are not beside the configuration.
    #[serde(skip)]
    pub misplaced: Vec<PathBuf>,
}

/// How machines run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VirtChoice {
    /// By the processor where it can, else emulated.
    #[default]
    Auto,
    /// By the processor.
    Kvm,
    /// Emulated.
    Qemu,
}

/// Which libvirtd starts the machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LibvirtChoice {
    /// The system's where one runs, else one of the agent's own. Once there is an own one, that.
    #[default]
    Auto,
    /// The system's.
    System,
    /// One that the agent starts and stops, with settings of its own.
    Own,
}

/// Why the configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// A file cannot be read.
    #[error("{path} cannot be read")]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// It is no such TOML.
    #[error("{path} is not a valid halo-agent configuration: {reason}")]
    Syntax {
        /// The file.
        path: PathBuf,
        /// Where and why.
        reason: String,
    },
    /// A physical network cannot be used.
    #[error(transparent)]
    Networks(#[from] datapath::Error),
    /// A value makes no sense.
    #[error("{key}: {problem}")]
    Value {
        /// The key.
        key: &'static str,
        /// What is wrong, and what would be right.
        problem: String,
    },
}

impl Config {
    /// Reads and checks the file.
    ///
    /// # Errors
    /// With what to change in it.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        Self::parse(&read(path)?, path)
    }

    /// Checks `text` as the content of the file at `path`.
    pub(crate) fn parse(text: &str, path: &Path) -> Result<Self, ConfigError> {
        let mut config: Self = toml::from_str(text).map_err(|error| ConfigError::Syntax {
            path: path.to_owned(),
            reason: text::toml_error(&error),
        })?;
        let file = std::path::absolute(path).map_err(|source| ConfigError::Read {
            path: path.to_owned(),
            source,
        })?;
        config.resolve_paths(file.parent().unwrap_or(&file));
        config.check()?;
        Ok(config)
    }

    fn resolve_paths(&mut self, base: &Path) {
        for path in std::iter::once(&mut self.key_file).chain(&mut self.ca_file) {
            let beside = base.join(&*path);
            if beside.exists() || !path.exists() {
                *path = beside;
            } else {
                self.misplaced.push(path.clone());
            }
        }
        if let Some(rabbitmq) = &mut self.rabbitmq {
            for path in std::iter::once(&mut rabbitmq.password_file).chain(&mut rabbitmq.ca_file) {
                *path = base.join(&*path);
            }
        }
        // An empty path stays, and is refused.
        for path in self.data.iter_mut().chain(&mut self.runtime) {
            if !path.as_os_str().is_empty() {
                *path = base.join(&*path);
            }
        }
    }

    /// This host's key.
    ///
    /// # Errors
    /// When the file cannot be read or holds something else.
    pub fn key(&self) -> Result<String, ConfigError> {
        let key = read(&self.key_file)?.trim().to_owned();
        let whole = key.len() == 64 && key.bytes().all(|digit| digit.is_ascii_hexdigit());
        whole.then_some(key).ok_or_else(|| {
            let problem = format!("{} does not hold 64 hexadecimal digits", self.key_file.display());
            value("key_file", problem)
        })
    }

    /// The message broker, if one is configured.
    ///
    /// # Errors
    /// When its URL or files cannot be used.
    pub fn broker(&self) -> Result<Option<broker::Broker>, ConfigError> {
        let broker = self.rabbitmq.as_ref().map(broker::Settings::load).transpose();
        broker.map_err(|problem| value("rabbitmq", problem))
    }

    /// The authority's certificates, as PEM.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn authority(&self) -> Result<Option<String>, ConfigError> {
        self.ca_file.as_deref().map(read).transpose()
    }

    /// Where disks and images lie.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        let usual = || Path::new("/var/lib/halo").join(&self.cluster);
        self.data.clone().unwrap_or_else(usual)
    }

    /// Where sockets and locks lie.
    #[must_use]
    pub fn runtime(&self) -> PathBuf {
        let usual = || Path::new("/run/halo").join(&self.cluster);
        self.runtime.clone().unwrap_or_else(usual)
    }

    /// The settings of the host's networks.
    #[must_use]
    pub fn datapath(&self) -> Settings {
        Settings {
            folder: self.data().join(crate::data_folder::NETWORKS),
            cluster: self.cluster.clone(),
            tunnel_address: self.tunnel_address,
            physical_networks: self.physical_networks.clone(),
            blocked_destinations: self.blocked_destinations.clone(),
            internal_port_clients: self.internal_port_clients.clone(),
        }
    }

    fn check_networks(&self) -> Result<(), ConfigError> {
        let unusable = |ip: Ipv4Addr| ip.is_loopback() || ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast();
        if self.tunnel_address.is_some_and(unusable) {
            return Err(value(
                "tunnel_address",
                "must be an address at which other hosts reach this one".into(),
            ));
        }
        let mut names = self.physical_networks.keys();
        if names.len() > FEATURES_MAX || names.any(|name| !(1..=FEATURE_BYTES_MAX).contains(&name.len())) {
            let problem = format!("takes at most {FEATURES_MAX} names of 1 to {FEATURE_BYTES_MAX} bytes");
            return Err(value("physical_networks", problem));
        }
        Ok(self.datapath().validate()?)
    }

    fn check(&self) -> Result<(), ConfigError> {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let cluster = &self.cluster;
        if !(1..=64).contains(&cluster.len()) || !cluster.bytes().all(plain) || cluster.starts_with('.') {
            let problem = "must be 1 to 64 letters, digits, '-', '_' and '.'";
            return Err(value("cluster", problem.into()));
        }
        if !is_host_name(&self.host) {
            let problem = "must be the name registered with the compute service: 1 to 63 letters, digits, '-' and '_'";
            return Err(value("host", problem.into()));
        }
        if !(1..=COMPUTE_MAX).contains(&self.compute.len()) {
            return Err(value("compute", format!("must list 1 to {COMPUTE_MAX} addresses")));
        }
        for given in &self.compute {
            // A password may stand before the host.
            let url = given.rsplit('@').next().unwrap_or_default();
            let uri = given
                .parse()
                .map_err(|_| value("compute", format!("{url} is not a valid URL")))?;
            may_dial(&uri).map_err(|problem| value("compute", format!("{url}: {problem}")))?;
            if uri.scheme_str() == Some("https") && self.ca_file.is_none() {
                return Err(value("ca_file", format!("{url} needs the certificate of its CA")));
            }
        }
        for (key, path) in [("data", self.data()), ("runtime", self.runtime())] {
            if !path.is_absolute() {
                return Err(value(key, "a path is needed; leave the key out for the default".into()));
            }
        }
        if self.runtime().as_os_str().len() > RUNTIME_BYTES_MAX {
            let problem = format!("sockets need a shorter path, of at most {RUNTIME_BYTES_MAX} bytes");
            return Err(value("runtime", problem));
        }
        self.check_networks()
    }
}

/// Keys and tickets travel in the requests, so plain HTTP is for this machine alone.
///
/// # Errors
/// With what is wrong with the address.
pub fn may_dial(uri: &Uri) -> Result<(), &'static str> {
    let host = uri.host().ok_or("the URL has no host")?;
    match uri.scheme_str() {
        Some("https") => Ok(()),
        Some("http") if http_client::is_loopback(host) => Ok(()),
        Some("http") => Err("plain http is allowed only on loopback; use https"),
        _ => Err("the scheme must be http or https"),
    }
}

pub(crate) fn read(path: &Path) -> Result<String, ConfigError> {
    let failed = |source| ConfigError::Read {
        path: path.to_owned(),
        source,
    };
    if fs::metadata(path).map_err(failed)?.len() > FILE_BYTES_MAX {
        return Err(failed(std::io::ErrorKind::FileTooLarge.into()));
    }
    let bytes = fs::read(path).map_err(failed)?;
    let text = text::read(&bytes).map_err(|why| failed(std::io::Error::new(std::io::ErrorKind::InvalidData, why)))?;
    Ok(text.to_owned())
}

fn value(key: &'static str, problem: String) -> ConfigError {
    ConfigError::Value { key, problem }
}

fn image_cache_gib() -> u64 {
    20
}

fn log_filter() -> String {
    "info".into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(change: impl FnOnce(&mut Config)) -> Result<(), String> {
        let text = "cluster = 'c1'\nhost = 'h'\ncompute = ['http://127.0.0.1:8774']\nkey_file = '/k'";
        let mut config: Config = toml::from_str(text).expect("it is a configuration");
        change(&mut config);
        config.check().map_err(|error| error.to_string())
    }

    #[test]
    fn a_usual_one_is_taken() {
        assert_eq!(checked(|_| ()), Ok(()));
        assert_eq!(checked(|config| config.compute = vec!["http://[::1]:1".into()]), Ok(()));
    }

    #[test]
    fn relative_paths_start_from_the_file() {
        let place = tempfile::tempdir().expect("a folder");
        let beside = |name: &str| place.path().join(name);
        // Tests run in the crate's folder, which has a Cargo.toml.
        let text = "cluster = 'c1'\nhost = 'h'\ncompute = ['https://h']\n\
                    key_file = 'key'\nca_file = 'Cargo.toml'\ndata = 'src'\nruntime = '/run/x'";
        fs::write(beside("agent.toml"), text).expect("it is written");
        let config = Config::load(&beside("agent.toml")).expect("it is good");
        assert_eq!((&config.key_file, config.data()), (&beside("key"), beside("src")));
        assert_eq!(config.runtime(), Path::new("/run/x"));
        assert_eq!(config.ca_file.as_deref(), Some(Path::new("Cargo.toml")));
        assert_eq!(config.misplaced, [Path::new("Cargo.toml")]);

        fs::write(beside("Cargo.toml"), "").expect("it is written");
        let config = Config::load(&beside("agent.toml")).expect("it is good");
        assert_eq!((config.ca_file, config.misplaced), (Some(beside("Cargo.toml")), vec![]));
    }

    #[test]
    fn keys_never_leave_the_machine_in_the_clear() {
        let error = checked(|config| config.compute = vec!["http://10.0.0.1:8774".into()]);
        assert!(error.is_err_and(|text| text.contains("use https")));
        let error = checked(|config| config.compute = vec!["http://user:hunter2@10.0.0.1".into()]);
        assert!(error.is_err_and(|text| !text.contains("hunter2")));
        let error = checked(|config| config.compute = vec!["https://10.0.0.1:8774".into()]);
        assert!(error.is_err_and(|text| text.starts_with("ca_file")));
    }

    #[test]
    fn a_host_has_a_name_that_the_service_takes() {
        for name in ["", "a:b", "node1.example.org", &"x".repeat(64)] {
            let error = checked(|config| config.host = name.to_owned());
            assert!(error.is_err_and(|text| text.starts_with("host")), "{name}");
        }
    }

    #[test]
    fn names_that_would_leave_their_folder_are_refused() {
        for name in ["", "..", "a/b", "a b", &"x".repeat(65)] {
            assert!(checked(|config| config.cluster = name.to_owned()).is_err(), "{name}");
        }
        assert!(checked(|config| config.runtime = Some(Path::new("/").join("x".repeat(80)))).is_err());
    }
}
