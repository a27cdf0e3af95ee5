//! `[compute]`: the Compute, Network, Load Balancer, Block Storage and EC2 APIs, and how the agents on VM hosts reach this process.
//!
//! Networks, volumes and EC2 have no roles of their own, because release 0.2 does not start with a role that it does not know.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use anyhow::Context;
use compute::{Broker, BrokerSettings, ComputeOptions};
use proxy::s3::S3Options;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use url::Url;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::{Api, Config, FilePath, Role, ServiceSection};

/// Longer than any host name with a scheme and a port.
const AGENT_URL_BYTES_MAX: usize = 300;
/// Twice the largest NBD request.
const VOLUME_MEMORY_BYTES_MIN: usize = 64 << 20;

/// The compute service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComputeSection {
    /// Where it is served, to clients and to the agents on the hosts.
    #[serde(flatten)]
    pub service: ServiceSection,
    /// Where the hosts fetch images: the image service's URL, without a version.
    pub image_url: String,
    /// Where agents reach this process and no other. Unset: see [`Config::agent_url`].
    pub agent_url: Option<String>,
    /// The Block Storage API; not served without it. Hosts reach their volumes at the agent URL either way.
    pub volume: Option<VolumeSection>,
    /// The message broker. Without one, messages go with the agents' long polls.
    pub rabbitmq: Option<BrokerSettings<FilePath>>,
    /// How it works.
    #[serde(flatten)]
    pub options: ComputeOptions,
    /// The tables of the other APIs in [`Api::ALL`], by key. An API without its table is not served.
    #[serde(flatten, deserialize_with = "api_sections")]
    pub apis: BTreeMap<String, ApiSection>,
}

/// An API without settings of its own. It shares the certificate of the Compute API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiSection {
    /// Its addresses.
    pub listen: Vec<SocketAddr>,
    /// The URL that clients use; from the request's Host header without.
    pub public_url: Option<String>,
    /// The region that it reports, if it [has one](Api::has_region). Unset: see [`Config::region_of`].
    pub region: Option<String>,
}

impl ApiSection {
    fn check(&self, key: &str) -> Result<(), String> {
        if self.listen.is_empty() {
            return Err(format!("compute.{key}.listen needs at least one address"));
        }
        if self.region.as_ref().is_some_and(String::is_empty) {
            return Err(format!("compute.{key}.region must not be empty"));
        }
        Ok(())
    }
}

/// What is left out here is reported as an unknown key.
fn api_sections<'de, D: Deserializer<'de>>(keys: D) -> Result<BTreeMap<String, ApiSection>, D::Error> {
    let mut keys = serde_json::Map::deserialize(keys)?;
    let mut sections = BTreeMap::new();
    for api in Api::all().filter(|api| api.is_addition) {
        let table = keys.remove(api.key).unwrap_or_default();
        // `flatten` loses the line of an error.
        let in_table = |error| D::Error::custom(format!("in [compute.{}]: {error}", api.key));
        if let Some(mut section) = Option::<ApiSection>::deserialize(table).map_err(in_table)? {
            section.region.take_if(|_| !api.has_region);
            sections.insert(api.key.to_owned(), section);
        }
    }
    Ok(sections)
}

/// The Block Storage API, which also shares that certificate, and the volume server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSection {
    /// The API's addresses.
    pub listen: Vec<SocketAddr>,
    /// The URL that clients use; from the request's Host header without.
    pub public_url: Option<String>,
    /// Memory for the reads and writes of all volumes in this process, in bytes (MEM-1).
    pub memory_bytes: Option<usize>,
}

impl VolumeSection {
    fn check(&self) -> Result<(), String> {
        if self.listen.is_empty() {
            return Err("compute.volume.listen needs at least one address".to_owned());
        }
        if self.memory_bytes.is_some_and(|bytes| bytes < VOLUME_MEMORY_BYTES_MIN) {
            return Err(format!(
                "compute.volume.memory_bytes must be at least {VOLUME_MEMORY_BYTES_MIN}"
            ));
        }
        Ok(())
    }
}

impl ComputeSection {
    /// The message broker, if one is configured. Blocks.
    ///
    /// # Errors
    /// When its URL or files cannot be used.
    pub fn broker(&self) -> anyhow::Result<Option<Broker>> {
        let broker = self.rabbitmq.as_ref().map(BrokerSettings::load).transpose();
        broker.map_err(anyhow::Error::msg).context("compute.rabbitmq")
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        let is_usable = |text: &String| {
            let scheme_fits = text.starts_with("https://") || (text.starts_with("http://") && is_loopback_url(text));
            scheme_fits && text.len() <= AGENT_URL_BYTES_MAX && Url::parse(text).is_ok()
        };
        if !self.agent_url.iter().all(is_usable) {
            return Err("compute.agent_url must be an https URL, or an http URL on loopback".to_owned());
        }
        self.volume.as_ref().map_or(Ok(()), VolumeSection::check)?;
        self.apis.iter().try_for_each(|(key, section)| section.check(key))
    }

    /// The last address is taken because the first may be shared with other processes.
    fn default_agent_url(&self, shares_first: bool, on_one_computer: bool) -> Option<String> {
        let has_tls = self.service.tls.is_some();
        let own = self.service.listen.iter().skip(usize::from(shares_first));
        own.rev().find_map(|address| {
            let ip = match address.ip() {
                IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
                IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
                ip => ip,
            };
            let is_usable = if ip.is_loopback() { on_one_computer } else { has_tls };
            let scheme = if has_tls { "https" } else { "http" };
            is_usable.then(|| format!("{scheme}://{}", SocketAddr::new(ip, address.port())))
        })
    }
}

impl Config {
    /// The URL that this process announces to agents; none if it has no address that they can use.
    #[must_use]
    pub fn agent_url(&self) -> Option<String> {
        let section = self.compute.as_ref()?;
        if let Some(url) = &section.agent_url {
            return Some(url.trim_end_matches('/').to_owned());
        }
        let mut nodes = self.cluster.nodes.iter();
        let on_one_computer = nodes.all(|node| is_loopback_url(&format!("http://{}", node.wire)));
        section.default_agent_url(self.shares_ports(), on_one_computer)
    }

    /// The region that an API reports: that of its table in `[compute]`, else this process's `proxy.region`, else S3's default.
    #[must_use]
    pub fn region_of(&self, api: &Api) -> String {
        let section = self.compute.as_ref().and_then(|compute| compute.apis.get(api.key));
        section
            .and_then(|section| section.region.clone())
            .or_else(|| self.proxy.as_ref().map(|proxy| proxy.s3.region.clone()))
            .unwrap_or_else(|| S3Options::default().region)
    }

    /// What a new host must trust: the cluster's CAs if one issued the Compute API's certificate, or that certificate if it is
    /// self-signed. None for any other issuer. Blocks.
    ///
    /// # Errors
    /// When a file cannot be read.
    pub fn agent_ca(&self) -> anyhow::Result<Option<String>> {
        self.private_ca(Role::Compute)
    }

    /// The same for the clients of any role.
    ///
    /// # Errors
    /// When a file cannot be read.
    pub fn private_ca(&self, role: Role) -> anyhow::Result<Option<String>> {
        let Some(tls) = self.certificate(role) else {
            return Ok(None);
        };
        let own = read_certificates(&tls.certificate_file)?;
        let cluster = self.cluster.tls.as_ref().map(|tls| read_certificates(&tls.ca_file));
        let mut candidates = cluster.transpose()?.into_iter().chain([own.clone()]);
        Ok(candidates.find(|roots| is_issued_by_root(&own, roots)))
    }
}

/// Whether a URL leads to the computer that uses it.
#[must_use]
pub fn is_loopback_url(text: &str) -> bool {
    Url::parse(text).is_ok_and(|url| url.host_str().is_some_and(http_client::is_loopback))
}

/// The certificates of a PEM file, without the private key that it may also hold.
///
/// # Errors
/// When it cannot be read or has none.
pub fn read_certificates(path: &Path) -> anyhow::Result<String> {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let pem = String::from_utf8_lossy(&text::pem(&bytes)).into_owned();
    let bodies = pem.split(BEGIN).skip(1).filter_map(|rest| rest.split_once(END));
    let certificates: String = bodies.flat_map(|(body, _)| [BEGIN, body, END, "\n"]).collect();
    anyhow::ensure!(
        !names(&certificates).is_empty(),
        "{} contains no certificate in PEM format",
        path.display()
    );
    Ok(certificates)
}

fn is_issued_by_root(chain: &str, roots: &str) -> bool {
    let last = names(chain).pop();
    last.is_some_and(|(_, issuer)| names(roots).contains(&(issuer.clone(), issuer)))
}

/// Subject and issuer of each certificate.
fn names(pem: &str) -> Vec<(String, String)> {
    let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).flatten();
    let names = certificates.filter_map(|der| {
        let (_, certificate) = X509Certificate::from_der(&der).ok()?;
        Some((certificate.subject().to_string(), certificate.issuer().to_string()))
    });
    names.collect()
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, CertifiedIssuer, DnType, KeyPair};

    use super::*;

    const TLS: &str = "tls = { certificate_file = '/c', key_file = '/k' }";

    fn section(listen: &str, more: &str) -> ComputeSection {
        toml::from_str(&format!("listen = [{listen}]\nimage_url = 'i'\n{more}")).unwrap()
    }

    #[test]
    fn a_process_announces_only_an_address_that_is_its_own_and_usable() {
        for (listen, tls, shared, local, wanted) in [
            ("'127.0.0.1:1', '127.0.0.1:2'", "", true, true, "http://127.0.0.1:2"),
            ("'127.0.0.1:1'", "", true, true, ""),
            ("'[::]:1'", "", false, true, "http://[::1]:1"),
            ("'0.0.0.0:1'", TLS, false, false, ""),
            ("'192.0.2.1:1', '127.0.0.1:1'", TLS, false, false, "https://192.0.2.1:1"),
            ("'192.0.2.1:1'", "", false, false, ""),
        ] {
            let url = section(listen, tls).default_agent_url(shared, local);
            assert_eq!(url.unwrap_or_default(), wanted, "{listen}");
        }
    }

    #[test]
    fn a_url_that_agents_would_refuse_is_a_configuration_error() {
        let passes = |url: &str| section("", &format!("agent_url = '{url}'")).check().is_ok();
        assert!(passes("https://a.example:8774") && passes("http://localhost:1"));
        assert!(!passes("http://192.0.2.1:8774") && !passes("a.example") && !passes("https://"));
    }

    #[test]
    fn volumes_need_an_address_and_memory_for_a_request() {
        let passes = |keys: &str| section("", &format!("[volume]\n{keys}")).check().is_ok();
        assert!(passes("listen = ['127.0.0.1:1']\nmemory_bytes = 67108864"));
        assert!(!passes("listen = ['127.0.0.1:1']\nmemory_bytes = 256") && !passes("listen = []"));
    }

    #[test]
    fn ec2_needs_an_address_and_no_empty_region() {
        let passes = |keys: &str| section("", &format!("[ec2]\n{keys}")).check().is_ok();
        assert!(passes("listen = ['127.0.0.1:1']") && passes("listen = ['127.0.0.1:1']\nregion = 'eu-1'"));
        assert!(!passes("listen = ['127.0.0.1:1']\nregion = ''") && !passes("listen = []"));
    }

    #[test]
    fn only_the_tables_and_keys_of_known_apis_are_kept() {
        let api = "listen = ['127.0.0.1:1']\nregion = 'eu-1'";
        let apis = section("", &format!("[network]\n{api}\n[ec2]\n{api}\n[dns]\n{api}")).apis;
        let regions: Vec<_> = apis.iter().map(|(key, api)| (&**key, api.region.as_deref())).collect();
        assert_eq!(regions, [("ec2", Some("eu-1")), ("network", None)]);
    }

    #[test]
    fn a_host_is_given_the_issuing_root_and_never_a_key() {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "root");
        let root = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let key = KeyPair::generate().unwrap();
        let leaf = CertificateParams::default().signed_by(&key, &root).unwrap().pem();
        assert!(is_issued_by_root(&leaf, &root.pem()) && is_issued_by_root(&root.pem(), &root.pem()));
        assert!(!is_issued_by_root(&leaf, &leaf));

        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("{0}{leaf}{0}", key.serialize_pem())).unwrap();
        assert_eq!(read_certificates(file.path()).unwrap(), leaf);
    }
}
