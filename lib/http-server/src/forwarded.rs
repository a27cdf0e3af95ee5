//! Finds the client's address behind a reverse proxy. Forwarding headers count only on connections from the operator's
//! trusted proxies.
//!
//! Each proxy appends the address that it saw, and the client can forge anything before that. So the list is read from its end,
//! and the first address that is not a trusted proxy is the client (SEC-1). So is that of a VM host, even a trusted one,
//! because its VMs leave with it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use http::header::FORWARDED;
use http::{Extensions, HeaderMap};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::server::ConnectionInfo;

/// The longest chain of proxies that is followed.
const HOPS_MAX: usize = 16;
/// How long a request waits for the [`VmHosts`].
const UNKNOWN_MAX: Duration = Duration::from_secs(10);

/// The trusted addresses that VMs leave with; None until the process has read them. `0.0.0.0` stands for every address.
pub type VmHosts = Option<BTreeSet<IpAddr>>;

/// The reverse proxies in front of a server; none by default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TrustedProxies {
    /// Their addresses.
    pub trusted_proxies: Vec<Network>,
    /// Which headers they set. A proxy passes on those that it does not know, so the other kind is the client's to forge.
    pub forwarding_headers: ForwardingHeaders,
}

/// The two conventions for forwarding headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForwardingHeaders {
    /// `X-Forwarded-For`, `X-Forwarded-Proto` and `X-Forwarded-Host`.
    #[default]
    XForwarded,
    /// `Forwarded` (RFC 7239).
    Forwarded,
}

/// One address, or a network such as `10.0.0.0/24`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Network(IpNet);

impl TryFrom<String> for Network {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let single = text.parse().map(|address: IpAddr| IpNet::from(address.to_canonical()));
        match single.or_else(|_| text.parse::<IpNet>()) {
            Ok(network) if network.prefix_len() == 0 => Err(format!(
                "{text:?} would let every client choose its own address: name only the proxies"
            )),
            Ok(network) => Ok(Self(network)),
            Err(_) => Err(format!(
                "{text:?} is not an IP address or a network such as 10.0.0.0/24"
            )),
        }
    }
}

impl Network {
    /// Its address, and the length of its prefix.
    #[must_use]
    pub fn parts(self) -> (IpAddr, u8) {
        (self.0.network(), self.0.prefix_len())
    }
}

impl From<Network> for String {
    fn from(network: Network) -> Self {
        network.0.to_string()
    }
}

/// What a trusted proxy says about a request; an extension of the requests that came through one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forwarded {
    /// The client's address.
    pub client: Option<IpAddr>,
    /// The scheme of the client's URL.
    pub scheme: Option<&'static str>,
    /// The host of the client's URL, perhaps with a port.
    pub host: Option<String>,
}

/// The address of the client that sent a request: the connection's, unless a trusted proxy named another.
#[must_use]
pub fn client_address(extensions: &Extensions) -> Option<IpAddr> {
    let forwarded = extensions.get::<Forwarded>().and_then(|forwarded| forwarded.client);
    forwarded.or_else(|| Some(extensions.get::<ConnectionInfo>()?.peer.ip().to_canonical()))
}

/// Whether a text can stand in a URL as its host and port.
#[must_use]
pub fn is_host(text: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-:[]_".contains(&byte);
    (1..=255).contains(&text.len()) && text.bytes().all(allowed)
}

impl TrustedProxies {
    pub(crate) fn trusts(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.trusted_proxies.iter().any(|network| network.0.contains(&address))
    }

    /// Reads the headers of a request that came from a trusted proxy. It waits for `vm_hosts` only if they decide the client.
    pub(crate) async fn read_when_known(&self, headers: &HeaderMap, vm_hosts: &watch::Receiver<VmHosts>) -> Forwarded {
        let is_unknown = vm_hosts.borrow().is_none();
        if is_unknown && self.read(headers, None) != self.read(headers, Some(&BTreeSet::new())) {
            let mut vm_hosts = vm_hosts.clone();
            drop(tokio::time::timeout(UNKNOWN_MAX, vm_hosts.wait_for(Option::is_some)).await);
        }
        self.read(headers, vm_hosts.borrow().as_ref())
    }

    fn read(&self, headers: &HeaderMap, vm_hosts: Option<&BTreeSet<IpAddr>>) -> Forwarded {
        match self.forwarding_headers {
            ForwardingHeaders::XForwarded => {
                let hops = last_first(headers, "x-forwarded-for").map(|hop| Forwarded {
                    client: address(hop),
                    ..Forwarded::default()
                });
                let first = |name: &str| Some(headers.get(name)?.to_str().ok()?.split(',').next()?.trim());
                Forwarded {
                    client: self.origin(hops, vm_hosts).client,
                    scheme: first("x-forwarded-proto").and_then(scheme),
                    host: first("x-forwarded-host").and_then(host),
                }
            }
            ForwardingHeaders::Forwarded => self.origin(last_first(headers, FORWARDED.as_str()).map(element), vm_hosts),
        }
    }

    /// The hop nearest to the client that a trusted proxy vouches for. An unreadable one ends the search.
    fn origin(&self, hops: impl Iterator<Item = Forwarded>, vm_hosts: Option<&BTreeSet<IpAddr>>) -> Forwarded {
        let may_run_vms = |address: IpAddr| match vm_hosts {
            Some(known) if !known.contains(&Ipv4Addr::UNSPECIFIED.into()) => known.contains(&address),
            _ => !address.is_loopback(),
        };
        let mut found = Forwarded::default();
        for hop in hops.take(HOPS_MAX) {
            let is_proxy = hop
                .client
                .is_some_and(|address| self.trusts(address) && !may_run_vms(address));
            found = Forwarded {
                client: hop.client.or(found.client),
                scheme: hop.scheme.or(found.scheme),
                host: hop.host.or(found.host),
            };
            if !is_proxy {
                break;
            }
        }
        found
    }
}

/// The members of a list, over all its lines.
fn last_first<'a>(headers: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
    let lines = headers.get_all(name).into_iter().rev();
    lines.flat_map(|line| split_from_end(line.as_bytes(), b','))
}

/// Splits outside of quotes. From the end, so that a client's open quote or invalid byte cannot spoil what a proxy appended.
fn split_from_end(list: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut is_quoted = false;
    let parts = list.rsplit(move |byte| {
        is_quoted ^= *byte == b'"';
        *byte == separator && !is_quoted
    });
    parts.map(<[u8]>::trim_ascii)
}

/// One element of `Forwarded`: `for="[2001:db8::1]:80";proto=https;host=example.org`.
fn element(text: &[u8]) -> Forwarded {
    // No valid value needs an escape, and an escaped quote would move the boundaries between parameters.
    if text.contains(&b'\\') {
        return Forwarded::default();
    }
    let value = |wanted: &str| {
        split_from_end(text, b';').find_map(|pair| {
            let (name, value) = std::str::from_utf8(pair).ok()?.split_once('=')?;
            name.eq_ignore_ascii_case(wanted).then(|| value.trim_matches('"'))
        })
    };
    Forwarded {
        client: value("for").and_then(|text| address(text.as_bytes())),
        scheme: value("proto").and_then(scheme),
        host: value("host").and_then(host),
    }
}

/// An address, with or without brackets and a port.
fn address(text: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(text).ok()?;
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    let with_port = || text.parse().ok().map(|socket: SocketAddr| socket.ip());
    let found = bare.unwrap_or(text).parse::<IpAddr>().ok().or_else(with_port);
    found.map(|address| address.to_canonical())
}

fn scheme(text: &str) -> Option<&'static str> {
    ["http", "https"]
        .into_iter()
        .find(|known| known.eq_ignore_ascii_case(text))
}

fn host(text: &str) -> Option<String> {
    is_host(text).then(|| text.to_owned())
}

#[cfg(test)]
#[path = "forwarded_tests.rs"]
mod tests;
