//! The rules that a host must pass, and the explanation when none does.

use super::{HostView, Request};
use crate::rows::Server;

/// Aggregate metadata whose keys begin with this lists the only projects that may use the hosts.
const PROJECTS_KEY: &str = "filter_tenant_id";

struct Filter {
    name: &'static str,
    passes: fn(&Request<'_>, &HostView) -> bool,
    /// What users read if it rejects all remaining hosts. It must name no host.
    reason: fn(&Request<'_>, &[&HostView]) -> String,
}

const FILTERS: [Filter; 13] = [
    Filter {
        name: "host",
        passes: |request, host| request.host.is_none_or(|name| name == host.name),
        reason: |_, _| "The requested host does not exist.".into(),
    },
    Filter {
        name: "zone",
        passes: |request, host| request.zone.is_none_or(|zone| zone == host.zone()),
        reason: |_, _| "No suitable host is in the requested availability zone.".into(),
    },
    Filter {
        name: "up",
        passes: |_, host| host.alive,
        reason: |request, _| match (request.host, request.zone) {
            (Some(_), _) => "The requested host is down.".into(),
            (_, Some(zone)) => format!("No compute host in the zone {zone} is reachable at the moment."),
            _ => "No compute host is reachable at the moment.".into(),
        },
    },
    Filter {
        name: "enabled",
        passes: |request, host| request.even_if_disabled || !host.row.disabled,
        reason: |_, _| "An operator has disabled every suitable host.".into(),
    },
    Filter {
        name: "current_host",
        passes: |request, host| request.current_host != Some(host.name.as_str()),
        reason: |request, _| match request.host {
            Some(_) => "The server is already on the requested host.".into(),
            None => "The server needs another host that is up and enabled, in its zone if it has one.".into(),
        },
    },
    Filter {
        name: "former_host",
        passes: |request, host| !request.former_hosts.contains(&host.name.as_str()),
        reason: |_, _| "Every suitable host keeps an earlier disk of this server; an operator can remove it.".into(),
    },
    Filter {
        name: "project",
        passes: |request, host| {
            let projects = host.metadata(|key| key.starts_with(PROJECTS_KEY));
            projects.is_empty()
                || projects
                    .iter()
                    .flat_map(|list| list.split(','))
                    .any(|id| id.trim() == request.project)
        },
        reason: |_, _| "Every suitable host is reserved for other projects.".into(),
    },
    Filter {
        name: "flavor",
        passes: |request, host| request.flavor.admits(|wanted| host.metadata(|key| key == wanted)),
        reason: |_, _| "No available host matches the flavor's extra specs.".into(),
    },
    Filter {
        name: "features",
        passes: |request, host| host.missing(&request.required).is_empty(),
        reason: |request, hosts| {
            let fewest = hosts
                .iter()
                .map(|host| host.missing(&request.required))
                .min_by_key(Vec::len);
            if matches!(fewest.as_deref(), Some([only]) if only.starts_with(compute_protocol::migration::CPU_FEATURE)) {
                return "No suitable host has the same CPU. Migrate the server cold, or give the hosts one cpu_model."
                    .into();
            }
            format!(
                "No compute host supports {}. An operator can upgrade a host's agent, install its UEFI firmware, or \
                 connect its networks.",
                fewest.unwrap_or_default().join(", ")
            )
        },
    },
    Filter {
        name: "same_host",
        passes: |request, host| request.same_host.as_ref().is_none_or(|same| same.contains(&host.name)),
        reason: |_, _| "No available host satisfies the hint same_host.".into(),
    },
    Filter {
        name: "different_host",
        passes: |request, host| !request.different_host.contains(&host.name),
        reason: |_, _| "No available host satisfies the hint different_host.".into(),
    },
    Filter {
        name: "server_group",
        passes: |request, host| request.group.as_ref().is_none_or(|group| group.allows(host)),
        reason: |_, _| "No available host satisfies the policy of the server group.".into(),
    },
    Filter {
        name: "capacity",
        passes: |request, host| host.fits(request.need),
        reason: |request @ Request { need, .. }, _| {
            let is_restricted =
                request.zone.or(request.host).is_some() || request.group.is_some() || request.same_host.is_some();
            let kind = if is_restricted { "suitable" } else { "compute" };
            format!(
                "No {kind} host has {} vCPU, {} MiB of memory and {} GiB of disk left.",
                need.vcpus, need.memory_mib, need.disk_gib
            )
        },
    },
];

/// Why there is no host for a server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("No valid host was found. {reason}")]
pub(crate) struct NoHost {
    reason: String,
    details: String,
}

impl NoHost {
    /// For administrators: the filters that rejected hosts.
    pub(crate) fn details(&self) -> String {
        self.details.clone()
    }

    /// Adds the details to the server's fault.
    pub(crate) fn explain(&self, server: &mut Server) {
        if let Some(fault) = &mut server.fault {
            fault.details = Some(self.details());
        }
    }
}

/// The hosts that pass every filter; at least one.
pub(super) fn apply<'a>(request: &Request<'_>, hosts: &'a [HostView]) -> Result<Vec<&'a HostView>, NoHost> {
    if hosts.is_empty() {
        return Err(NoHost {
            reason: "This cluster has no compute host yet.".into(),
            details: "Add one with: halo admin compute add NAME".into(),
        });
    }
    let mut remaining: Vec<_> = hosts.iter().collect();
    let mut counts = vec![format!("{} in all", hosts.len())];
    for Filter { name, passes, reason } in &FILTERS {
        let mut passed = remaining.clone();
        passed.retain(|host| passes(request, host));
        if passed.len() < remaining.len() {
            counts.push(format!("{} after {name}", passed.len()));
        }
        if passed.is_empty() {
            return Err(NoHost {
                reason: reason(request, &remaining),
                details: format!("The filter {name} left no host. Hosts: {}.", counts.join(", ")),
            });
        }
        remaining = passed;
    }
    Ok(remaining)
}
