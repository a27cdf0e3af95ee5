//! Project quotas: the identity service's limits for the service `compute`, or Nova's defaults where none are set.

use std::collections::BTreeMap;

use compute_protocol::bounds::METADATA_MAX;
use openstack::Refusal;

use crate::rows::names::Resource;
use crate::service::Compute;

/// The service that the limits are for, as the catalog calls it.
pub(crate) const SERVICE: &str = "compute";
/// More than anybody can have.
const NO_LIMIT: u64 = u64::MAX;

type Field = fn(&mut Quota) -> &mut u64;

/// Each limit's name in a quota set, its name in identity (that of Nova's unified limits), and its field.
pub(crate) const LIMITS: [(&str, &str, Field); 7] = [
    ("instances", "servers", |quota| &mut quota.instances),
    ("cores", "class:VCPU", |quota| &mut quota.cores),
    ("ram", "class:MEMORY_MB", |quota| &mut quota.ram_mib),
    ("key_pairs", "server_key_pairs", |quota| &mut quota.key_pairs),
    ("metadata_items", "server_metadata_items", |quota| {
        &mut quota.metadata_items
    }),
    ("server_groups", "server_groups", |quota| &mut quota.server_groups),
    ("server_group_members", "server_group_members", |quota| {
        &mut quota.server_group_members
    }),
];

/// The limits of a project and its users. They are counted in the entry that makes something, so nobody ever has more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// Machines of a project, also those without a host.
    pub instances: u64,
    /// Virtual processors of a project's machines.
    pub cores: u64,
    /// Memory of a project's machines, in MiB.
    pub ram_mib: u64,
    /// Key pairs of a user.
    pub key_pairs: u64,
    /// Metadata items of a machine.
    pub metadata_items: u64,
    /// Server groups of a project.
    pub server_groups: u64,
    /// Servers in one group.
    pub server_group_members: u64,
}

impl Default for Quota {
    /// Nova's.
    fn default() -> Self {
        Self {
            instances: 10,
            cores: 20,
            ram_mib: 51_200,
            key_pairs: 100,
            metadata_items: 128,
            server_groups: 10,
            server_group_members: 10,
        }
    }
}

impl Quota {
    /// Applies the limits that identity has.
    fn with(mut self, limits: &BTreeMap<String, Option<u64>>) -> Self {
        for (_, name, field) in LIMITS {
            if let Some(limit) = limits.get(name) {
                *field(&mut self) = limit.unwrap_or(NO_LIMIT);
            }
        }
        // Agents refuse a VM with more.
        self.metadata_items = self.metadata_items.min(METADATA_MAX as u64);
        self
    }

    pub(crate) fn of(&self, resource: Resource) -> u64 {
        match resource {
            Resource::Instances => self.instances,
            Resource::Cores => self.cores,
            Resource::Ram => self.ram_mib,
            Resource::KeyPairs => self.key_pairs,
            Resource::ServerGroups => self.server_groups,
        }
    }
}

impl Compute {
    /// What a project may have.
    pub(crate) async fn quota(&self, project: &str) -> Result<Quota, Refusal> {
        let limits = self.identity.limits(SERVICE, project).await?;
        Ok(self.options.quota.with(&limits))
    }
}
