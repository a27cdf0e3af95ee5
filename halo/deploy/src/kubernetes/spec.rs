//! The chart's values, as a pod gets them. They are an annotation of the pod, so an upgrade with bad values stops at its first pod.
//!
//! ```text
//! spec.json   { "version": 1, "stateful_set", "secret", "domain", "zone_label", "disks", "root_keys", "hosts": hosts.toml without machines }
//! ```

use anyhow::Context;
use halo_cli::versioned;
use halo_config::Role;
use serde::Deserialize;
use toml::Table;

use crate::cluster::hosts::{Hosts, Machine};

const FILE: &str = "/etc/halo-pod/spec.json";
const VERSION: u32 = 1;

#[derive(Clone, Deserialize)]
pub(super) struct Spec {
    pub(super) stateful_set: String,
    /// The name of the cluster's Secret.
    pub(super) secret: String,
    /// The headless Service's name in DNS.
    pub(super) domain: String,
    /// The label that names a Kubernetes node's zone. Without it, each pod is a zone.
    pub(super) zone_label: Option<String>,
    pub(super) disks: usize,
    pub(super) root_keys: usize,
    pub(super) hosts: Hosts,
}

impl Spec {
    pub(super) fn read() -> anyhow::Result<Self> {
        let read = || versioned::read(&std::fs::read(FILE)?, VERSION).map_err(anyhow::Error::msg);
        read().with_context(|| format!("cannot use the chart's values in {FILE}"))
    }

    pub(super) fn pod_name(&self, ordinal: usize) -> String {
        format!("{}-{ordinal}", self.stateful_set)
    }

    pub(super) fn disk_paths(&self) -> Vec<String> {
        (1..=self.disks).map(|disk| format!("/srv/halo/disk{disk}")).collect()
    }

    pub(super) fn machine(&self, pod: &str, zone: Option<String>) -> Machine {
        Machine {
            name: pod.to_owned(),
            address: format!("{pod}.{}", self.domain),
            zone,
            disks: self.disk_paths(),
            roles: [Role::Storage, Role::Proxy, Role::Identity, Role::Image].into(),
            metadata: None,
            listen: None,
            metrics_listen: None,
            certificate_file: None,
            key_file: None,
            weight: 100.0,
            settings: Table::new(),
        }
    }
}
