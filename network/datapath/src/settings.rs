//! What the operator decides about a host's networks.

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::str::FromStr;

use compute_protocol::{Cidr, IpCidr};
use serde::{Deserialize, Serialize};

use crate::{Error, Result, names};

/// The settings of a [`Datapath`](crate::Datapath).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `DATA/networks`, as an absolute path that dnsmasq's unprivileged user can traverse.
    pub folder: PathBuf,
    /// The same on all hosts of a cluster, and different between clusters.
    pub cluster: String,
    /// This host's end of the tunnels.
    pub tunnel_address: Option<Ipv4Addr>,
    /// How this host reaches each physical network.
    pub physical_networks: BTreeMap<String, Uplink>,
    /// Routers open no connections to these outside addresses.
    pub blocked_destinations: Vec<IpCidr>,
    /// Addresses of VMs on flat or VLAN networks that may connect to the cluster's internal ports.
    pub internal_port_clients: Vec<IpCidr>,
}

/// A host's connection to a physical network. In TOML: `{ bridge = "br-ex" }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Uplink {
    /// An existing Linux bridge.
    Bridge(String),
    /// An existing interface. A flat network takes all its untagged traffic, so it must not have an address then.
    Interface(String),
    /// A new bridge on which the host is the gateway and masquerades.
    Gateway(GatewayAddress),
}

/// An address with its prefix length, written `172.24.4.1/24`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct GatewayAddress {
    /// The host's address.
    pub address: Ipv4Addr,
    /// Its subnet.
    pub cidr: Cidr,
}

impl Settings {
    /// Checks the names of bridges and interfaces.
    pub fn validate(&self) -> Result {
        for (physical, uplink) in &self.physical_networks {
            if let Uplink::Bridge(name) | Uplink::Interface(name) = uplink
                && !names::is_plain(name)
            {
                return Err(Error::Unavailable(format!(
                    "physical_networks.{physical}: {name:?} is not an interface name; use 1 to 15 letters, digits or -_.@+"
                )));
            }
        }
        Ok(())
    }

    /// The local gateways, each with the name of its bridge.
    pub(crate) fn gateways(&self) -> impl Iterator<Item = (String, GatewayAddress)> {
        self.physical_networks
            .iter()
            .filter_map(|(physical, uplink)| match uplink {
                Uplink::Gateway(gateway) => Some((names::gateway_bridge(&self.cluster, physical), *gateway)),
                Uplink::Bridge(_) | Uplink::Interface(_) => None,
            })
    }
}

impl FromStr for GatewayAddress {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = text.split_once('/').and_then(|(address, prefix)| {
            let address = address.parse().ok()?;
            let cidr = Cidr::around(address, prefix.parse().ok()?)?;
            (address != cidr.network() && address != cidr.broadcast()).then_some(Self { address, cidr })
        });
        parsed.ok_or("expected a host address with its prefix length, such as 172.24.4.1/24")
    }
}

impl fmt::Display for GatewayAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.cidr.prefix())
    }
}

impl TryFrom<String> for GatewayAddress {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<GatewayAddress> for String {
    fn from(gateway: GatewayAddress) -> Self {
        gateway.to_string()
    }
}
