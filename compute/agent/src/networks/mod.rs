//! The networks that this host's machines are in: one namespace for each, with a bridge and a DHCP server, joined to
//! nothing else.
//!
//! ```text
//! namespace halo-ID      bridge br0, which has the address `dhcp`     one tap for each card
//! DATA/networks/ID/network.json    the network and its leases: what the rest is made from, version 1
//!                  dnsmasq.conf, hosts, leases, pid
//! ```
//! A network is there from the first machine's start until the last one with a card in it is deleted. It goes on
//! serving while the agent is away.

mod address_server;
mod ip;
mod namespaces;

use std::io;
use std::net::Ipv4Addr;

use compute_protocol::{Mac, Network};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub use namespaces::Namespaces;

/// Networks for machines. Calls block, and may be repeated.
pub trait Networks: Send + Sync + 'static {
    /// Makes a network ready and gives a machine its addresses there.
    ///
    /// # Errors
    /// When the host refuses; so do all others.
    fn open(&self, network: &Network, leases: &[Lease]) -> Result<(), NetworkError>;
    /// Puts a card's host side into its network.
    fn attach(&self, network: Uuid, tap: &str) -> Result<(), NetworkError>;
    /// Takes a machine's addresses back, and ends networks that no machine needs.
    fn release(&self, machine: Uuid) -> Result<(), NetworkError>;
    /// Mends what broke: a DHCP server that is gone.
    fn tend(&self) -> Result<(), NetworkError>;
    /// Ends all networks. Their leases are kept for the next start.
    fn close(&self) -> Result<(), NetworkError>;
}

/// An address that a card gets from its network.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Lease {
    /// The card.
    pub mac: Mac,
    /// Its address.
    pub address: Ipv4Addr,
    /// The machine it belongs to.
    pub machine: Uuid,
    /// What the machine calls itself.
    pub hostname: String,
}

/// The host refused.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// A program said no.
    #[error("{program} failed: {said}")]
    Program {
        /// Which.
        program: &'static str,
        /// Its last words.
        said: String,
    },
    /// A file could not be written or a program not be started.
    #[error("{doing}: {source}")]
    Host {
        /// What was tried.
        doing: &'static str,
        /// Why not.
        source: io::Error,
    },
    /// It was never opened.
    #[error("network {0} is not set up on this host")]
    Unknown(Uuid),
}

/// The name of the interface on the host that carries a port. Interfaces have names of at most 15 characters.
#[must_use]
pub fn tap(port: Uuid) -> String {
    let mut name = format!("halo{}", port.simple());
    name.truncate(15);
    name
}
