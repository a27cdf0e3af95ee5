//! Drops the frames of protected VMs, balancers, gateways and their floating IPs once the host's lease has expired.
//! The kernel does that without any process: a timer is a set element with a timeout,
//! and the chain `held` accepts frames while the granted one exists.

use std::collections::BTreeSet;
use std::path::Path;

use compute_protocol::plan::Plan;
use uuid::Uuid;

use crate::layout::LocalNetwork;
use crate::names::tap;
use crate::namespace::Namespace;
use crate::{Result, nft, tables};

const TABLE: &str = "bridge halo-lease";
const TIMERS: &str = "set timers { type mark; flags timeout; }\nchain held {}\n";

/// The commands for one network.
pub(crate) fn rules(plan: &Plan, local: &LocalNetwork, protected: &BTreeSet<Uuid>) -> String {
    if protected.is_empty() && !plan.needs_lease() {
        return tables::removal(TABLE);
    }
    let ports: BTreeSet<Uuid> = plan
        .ports
        .iter()
        .filter(|port| {
            protected.contains(&port.machine) || plan.balancers.iter().any(|balancer| balancer.id == port.machine)
        })
        .map(|port| port.id)
        .collect();
    let taps = nft::list(
        local
            .ports
            .iter()
            .filter(|port| ports.contains(&port.id))
            .map(|port| tap(port.id)),
    );
    let gateways = plan
        .routers
        .iter()
        .flat_map(|router| &router.gateway)
        .filter(|gateway| gateway.network == local.network.id);
    let own = gateways
        .clone()
        .filter_map(|gateway| gateway.port.filter(|port| port.is_here)?.address);
    // Only the host with a gateway's port has IPv6 on that link.
    let ipv6 = String::from_iter(local.has_ipv6().then_some("ip6"));
    let floating = nft::list(
        gateways
            .flat_map(|gateway| &gateway.floating_ips)
            .filter(|ip| ports.contains(&ip.port))
            .map(|ip| ip.address)
            .chain(own),
    );
    let mut text = format!(
        "table {TABLE} {{\n{TIMERS}chain leased {{}}\nchain prerouting {{ type filter hook prerouting priority -300; }}\n}}
        flush chain {TABLE} prerouting
        flush chain {TABLE} leased
        add rule {TABLE} leased jump held
        add rule {TABLE} leased drop\n"
    );
    for (key, values) in [
        ("iifname", &taps),
        (r#"iifname "gw-*" ether type"#, &ipv6),
        (r#"iifname "gw-*" arp saddr ip"#, &floating),
        (r#"iifname "gw-*" ip saddr"#, &floating),
    ] {
        if !values.is_empty() {
            text += &format!("add rule {TABLE} prerouting {key} {{ {values} }} goto leased\n");
        }
    }
    text
}

/// The timers of one network. It differs from those of an earlier namespace of that network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timers(Namespace, u64);

#[allow(
    clippy::missing_errors_doc,
    reason = "all fail when the namespace or the folder is gone"
)]
impl Timers {
    /// Those of all networks in a datapath's folder.
    pub fn all(folder: &Path) -> Result<Vec<Self>> {
        let networks = Namespace::owned(folder)?
            .into_iter()
            .filter(|place| matches!(place, Namespace::Network(_)));
        Ok(networks.filter_map(|place| Some(Self(place, place.inode()?))).collect())
    }

    /// Starts a timer with a new number. It has no effect yet.
    pub fn start(self, number: u32, seconds: u32) -> Result {
        self.0.nft(&format!(
            "table {TABLE} {{\n{TIMERS}}}\nadd element {TABLE} timers {{ {number} timeout {seconds}s }}\n"
        ))
    }

    /// Lets frames pass until that timer expires.
    pub fn hold(self, number: u32) -> Result {
        self.0.nft(&format!(
            "flush chain {TABLE} held\nadd rule {TABLE} held meta mark & 0 | {number} @timers accept\n"
        ))
    }
}
