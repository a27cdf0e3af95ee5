//! Flavors: the sizes that a server can have.

pub(crate) mod catalog;
mod placement;
mod specs;

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What a server gets of its host. Each server keeps a copy, which later changes to the flavor do not affect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Flavor {
    pub(crate) id: Cow<'static, str>,
    pub(crate) name: Cow<'static, str>,
    pub(crate) vcpus: u32,
    pub(crate) memory_mib: u64,
    /// With 0 the root disk is as large as the image.
    pub(crate) disk_gib: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) ephemeral_gib: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) swap_mib: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) extra_specs: BTreeMap<String, String>,
}

impl Flavor {
    /// What a host needs, if it limits the bandwidth.
    pub(crate) fn nic_feature(&self) -> Option<String> {
        self.tuning()
            .nic
            .iter()
            .any(|limit| limit.average > 0)
            .then(|| compute_protocol::plan::LIMITS_FEATURE.into())
    }

    /// Whether an agent of release 0.2 would ignore a part of it.
    pub(crate) fn needs_new_agent(&self) -> bool {
        self.ephemeral_gib > 0 || self.swap_mib > 0 || !self.tuning().is_default()
    }
}

fn is_zero(size: &u64) -> bool {
    *size == 0
}

const fn flavor(id: &'static str, name: &'static str, vcpus: u32, memory_mib: u64, disk_gib: u64) -> Flavor {
    Flavor {
        id: Cow::Borrowed(id),
        name: Cow::Borrowed(name),
        vcpus,
        memory_mib,
        disk_gib,
        ephemeral_gib: 0,
        swap_mib: 0,
        extra_specs: BTreeMap::new(),
    }
}

/// The flavors that a cluster starts with, by id.
pub(crate) static FLAVORS: [Flavor; 5] = [
    flavor("1", "m1.tiny", 1, 512, 1),
    flavor("2", "m1.small", 1, 2048, 20),
    flavor("3", "m1.medium", 2, 4096, 40),
    flavor("4", "m1.large", 4, 8192, 80),
    flavor("5", "m1.xlarge", 8, 16384, 160),
];
