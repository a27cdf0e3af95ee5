//! Makes one Linux host carry out a [`Plan`] with namespaces, bridges, VXLAN, nftables and dnsmasq.
//! All calls block, need root, and may be repeated; traffic does not depend on this process.
//!
//! Knows: plans and the kernel's networking. Must not know: libvirt, tokio, the Network API, the cluster's records.
//!
//! ```text
//! FOLDER/ID/            owns the namespace halo-ID; made before it and removed after it
//!     network.json      see `leases`
//!     dnsmasq.conf, hosts, names, leases, pid
//!     resolver/         dnsmasq.conf and pid of the DNS forwarder
//! FOLDER/router-ID/     owns the namespace halo-router-ID
//! FOLDER/balancer-ID/   owns the namespace halo-balancer-ID
//! ```
//! The folder holds only folders, because an agent of release 0.2 fails on a file there.
//! `docs/design/networks.md` has the topology and its reasons.

mod balancer;
mod bandwidth;
pub mod connections;
mod conntrack;
mod converge;
mod dhcp;
mod dnsmasq;
mod files;
mod filter;
mod forwarding;
mod fuzzing;
mod groups;
mod host;
mod host_lease;
mod ipv6;
mod layout;
mod leases;
mod names;
mod namespace;
mod network;
mod nft;
mod offload;
mod preview;
mod probe;
mod router;
mod routes;
mod routing_rules;
mod settings;
mod steps;
mod tables;
mod traffic;
mod transit;
mod trusted_proxies;
mod tunnel;
mod uplink;
mod virtual_ips;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::TcpListener;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use compute_protocol::NicLimit;
use compute_protocol::balancer::Report;
use compute_protocol::plan::{Applied, METADATA_ADDRESS, Plan};
use uuid::Uuid;

use converge::State;
pub use dhcp::RESOLVER_PORT;
pub use fuzzing::fuzz as fuzz_output;
pub use host_lease::Timers;
pub use names::{gateway_bridge, tap};
use namespace::Namespace;
use preview::Preview;
pub use probe::{check, features, supports_vlans};
pub use settings::{GatewayAddress, Settings, Uplink};
pub use traffic::guest_traffic;

/// The UDP port of the tunnels between hosts.
pub const TUNNEL_PORT: u16 = 4789;
/// The programs that must be installed, each with its Debian package.
pub const PROGRAMS: [(&str, &str); 5] = [
    ("ip", "iproute2"),
    ("bridge", "iproute2"),
    ("nft", "nftables"),
    ("conntrack", "conntrack"),
    ("dnsmasq", "dnsmasq-base"),
];

/// The networks of one agent. Calls from several threads run one after the other.
pub struct Datapath {
    state: Mutex<State>,
    preview: Preview,
}

/// How much of the plan works.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The ports whose taps are connected and filtered, and the floating IPs that are translated; sorted.
    pub applied: Vec<Applied>,
    /// What failed in the last [`Datapath::apply`] or [`Datapath::repair`].
    pub error: Option<String>,
    /// The load balancers, as of the same call.
    pub balancers: BTreeMap<Uuid, Report>,
    /// The plan's [`Plan::handover`], once nothing is left of earlier plans.
    pub handover: Option<Uuid>,
    /// The host's addresses that the plan's [`Plan::trusts`] name; none if it has none, or they are not known.
    pub trusted_addresses: Option<Vec<std::net::Ipv4Addr>>,
}

/// Why a call failed. Every call may be tried again.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A program failed.
    #[error("{program} failed: {message}")]
    Program {
        /// Its name.
        program: &'static str,
        /// The start of its error output.
        message: String,
    },
    /// A system call failed.
    #[error("cannot {action}: {source}")]
    Io {
        /// What was tried.
        action: String,
        /// The cause.
        source: io::Error,
    },
    /// The host lacks something, or a part of the plan is not applied.
    #[error("{0}")]
    Unavailable(String),
    /// The port needs a newer plan.
    #[error("port {0} is not in this host's network plan")]
    UnknownPort(Uuid),
}

type Result<T = (), E = Error> = std::result::Result<T, E>;

impl Error {
    fn io(action: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let action = action.into();
        |source| Self::Io { action, source }
    }
}

impl Datapath {
    /// Checks the settings and makes the folder. Networks stay as they are until the first [`Self::apply`].
    pub fn open(settings: Settings) -> Result<Self> {
        settings.validate()?;
        files::make_folder(&settings.folder)?;
        let preview = Preview::default();
        Ok(Self {
            state: Mutex::new(State::new(settings, preview.clone())),
            preview,
        })
    }

    /// Changes [`Settings::tunnel_address`] for the next [`Self::apply`] or [`Self::repair`].
    pub fn set_tunnel_address(&self, address: Option<std::net::Ipv4Addr>) {
        self.state().settings.tunnel_address = address;
    }

    /// Adopts what exists, and changes what differs from `plan`. After an error, all networks and routers that did not
    /// fail are applied, and [`Self::repair`] retries the others.
    pub fn apply(&self, plan: &Plan) -> Result {
        self.state().apply(plan)
    }

    /// Lets a running [`Self::apply`] load a newer plan's filters between two namespaces. It does not block. Call it for
    /// every plan or for none, before that plan is applied.
    pub fn preview(&self, plan: Arc<Plan>) {
        self.preview.set(plan);
    }

    /// Applies a plan that may be outdated. Its floating IPs may have moved to other hosts, so none is added or announced
    /// until the next [`Self::apply`]. Those that are configured stay.
    pub fn apply_saved(&self, plan: &Plan) -> Result {
        self.state().apply_saved(plan)
    }

    /// Sets the VMs that can send only while one of the [`Timers`] is held. Returns whether all networks enforce that now.
    pub fn require_lease(&self, machines: &BTreeSet<Uuid>) -> bool {
        self.state().require_lease(machines)
    }

    /// Makes the next [`Self::repair`] send gratuitous ARP for all floating IPs. Call it only while the plan is current.
    pub fn announce_again(&self) {
        self.state().announce_again();
    }

    /// Call this every few seconds. It retries what failed, restarts dnsmasq, restores the host's rules after a firewall
    /// reload, repeats gratuitous ARP, and removes namespaces that only a tap kept. Without a plan it only restarts dnsmasq.
    pub fn repair(&self) -> Result {
        self.state().repair()
    }

    /// Moves the floating IPs of virtual IPs to and from local VMs. Call it several times a second while the plan has any.
    pub fn follow_virtual_ips(&self) {
        self.state().follow_virtual_ips();
    }

    /// Whether the port is in the plan, and its filter and DHCP server are ready for [`Self::attach`].
    pub fn ready(&self, port: Uuid) -> Result {
        self.state().ready(port).map(drop)
    }

    /// Moves the port's [`tap`] behind its filter, unless it is there. Until then, keep the VM paused or its link down.
    pub fn attach(&self, port: Uuid, limits: [NicLimit; 2]) -> Result {
        self.state().attach(port, limits)
    }

    /// Deletes the port's tap, if there is one, even while a VM has it open. The port need not be in the plan.
    pub fn detach(&self, port: Uuid) -> Result {
        self.state().detach(port)
    }

    /// What works now. It starts no process.
    pub fn status(&self) -> Status {
        self.state().status()
    }

    /// The networks that need a metadata listener. When a network's number changes, it needs a new one.
    pub fn metadata_networks(&self) -> BTreeMap<Uuid, u64> {
        self.state().metadata_networks()
    }

    /// Listens at 169.254.169.254:80 in a network. A peer's address is a fixed IP of the local port that connected, with
    /// or without port security.
    pub fn metadata_listener(&self, network: Uuid) -> Result<TcpListener> {
        let failed = Error::io(format!("listen for metadata requests in network {network}"));
        Namespace::Network(network).enter(|| TcpListener::bind((METADATA_ADDRESS, 80)).map_err(failed))
    }

    /// Removes all namespaces, links, rules and processes, restores sysctls, and forgets the plan. Leases stay on disk.
    pub fn close(&self) -> Result {
        self.state().close()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
