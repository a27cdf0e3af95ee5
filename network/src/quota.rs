//! How many resources a project may have: identity's limits for the service `network`, else Neutron's defaults.

use std::collections::BTreeSet;

use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid};
use crate::rows::{Kind, Port, Row};
use crate::service::Networking;

pub(crate) const DEFAULTS: [(Kind, u64); 7] = [
    (Kind::Network, 100),
    (Kind::Subnet, 100),
    (Kind::Port, 500),
    (Kind::Router, 10),
    (Kind::FloatingIp, 50),
    (Kind::Group, 10),
    (Kind::Rule, 100),
];
/// The memory for all network records in each compute process (MEM-1): about 250,000 ports.
const STATE_BYTES_MAX: usize = 512 << 20;
/// The stored name, description and tags of a resource.
const BASE_BYTES_MAX: usize = 8 << 10;
/// A server's ports and floating IPs, which must fit into the log entry that deletes it.
const SERVER_BYTES_MAX: usize = 256 << 10;

pub(crate) fn check_sizes(draft: &Draft) -> Result {
    let mut servers = BTreeSet::new();
    for row in draft.changes().filter_map(|(_, _, after)| after) {
        if ledger::encode(row.base()).len() > BASE_BYTES_MAX {
            return Err(invalid(
                "tags",
                format!("with the name and description they exceed {BASE_BYTES_MAX} bytes"),
            ));
        }
        if let Row::Balancer(balancer) = row {
            crate::balancers::check_size(draft, balancer.base.id)?;
        }
        let port = match row {
            Row::Port(port) => Some(port),
            Row::FloatingIp(ip) => ip.association.and_then(|with| draft.get(with.port)),
            _ => None,
        };
        servers.extend(port.and_then(Port::binding).map(|binding| binding.server));
    }
    let bytes = |port: &Port| ledger::encode(&(port, draft.floating_ips(port.base.id).collect::<Vec<_>>())).len();
    match servers
        .into_iter()
        .find(|server| draft.using(*server).map(bytes).sum::<usize>() > SERVER_BYTES_MAX)
    {
        Some(server) => Err(invalid(
            "tags",
            format!("the ports and floating IPs of server {server} exceed {SERVER_BYTES_MAX} bytes"),
        )),
        None => Ok(()),
    }
}

impl Networking {
    /// `u64::MAX` stands for no limit.
    pub(crate) async fn quotas(&self, project: &str) -> Result<[(Kind, u64); 7]> {
        let limits = self.identity.limits("network", project).await?;
        // In release 0.2 only the limit of servers bounded their ports.
        let servers = self.identity.limits("compute", project).await?.remove("servers");
        let servers = servers.map_or(0, |limit| limit.unwrap_or(u64::MAX));
        Ok(DEFAULTS.map(|(kind, default)| match limits.get(kind.name()) {
            Some(limit) => (kind, limit.unwrap_or(u64::MAX)),
            None if kind == Kind::Port && servers >= default => (kind, servers.saturating_add(default)),
            None => (kind, default),
        }))
    }

    /// How many more ports a project may have.
    pub async fn ports_left(&self, draft: &Draft, project: &str) -> Result<usize> {
        let limit = self
            .quotas(project)
            .await?
            .into_iter()
            .find(|(kind, _)| *kind == Kind::Port);
        let left = limit.map_or(0, |(_, limit)| limit.saturating_sub(draft.usage(project, Kind::Port)));
        Ok(usize::try_from(left).unwrap_or(usize::MAX))
    }

    pub(crate) async fn check_quotas(&self, draft: &Draft) -> Result {
        if draft.bytes > STATE_BYTES_MAX.max(draft.before.bytes) {
            let message = "The cluster has reached its limit of network resources; delete unused ones.";
            return Err(conflict("OverQuota", message));
        }
        let added = draft
            .changes()
            .filter_map(|(_, before, after)| after.filter(|row| before.and_then(Row::quota) != row.quota()));
        let projects: BTreeSet<&String> = added.map(|row| &row.base().project).collect();
        for project in projects {
            self.check_balancer_quotas(draft, project).await?;
            // Every project gets its default group, whatever its limits are.
            let mut before = Draft::new(draft.before.clone(), 0, draft.rng.clone());
            before.default_group(project);
            for (kind, limit) in self.quotas(project).await? {
                let (used, name) = (before.usage(project, kind), kind.name());
                if draft.usage(project, kind) > limit.max(used) {
                    let message =
                        format!("Quota exceeded for resources: ['{name}']. The project has {used} of {limit}.");
                    return Err(conflict("OverQuota", message));
                }
            }
        }
        Ok(())
    }
}
