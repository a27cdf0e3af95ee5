//! The format of `cluster.json`.
//!
//! ```text
//! {"version": 1 or 2, "id": …, "processes": [storage and proxies], "services": [images and VMs], …}
//! ```
//! Release 0.1 starts everything in `processes` and ignores unknown keys. Processes that it cannot start are listed under
//! another key, so that it can still run on a folder that a later release has used. It cannot start processes that combine all
//! roles, so a cluster of those is written as version 2. Release 0.1 does not know that layout, and rejects the file as being
//! from another release.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use halo_config::Api;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::plan::{Addresses, ClusterFile, PlannedProcess, Shape};

/// The file's content.
#[derive(Serialize, Deserialize)]
pub(super) struct WrittenCluster {
    version: u32,
    id: String,
    region: String,
    shape: Shape,
    tls: bool,
    processes: Vec<PlannedProcess>,
    #[serde(default)]
    services: Vec<PlannedProcess>,
    #[serde(default)]
    last_node: u64,
    #[serde(default)]
    compute_host: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    public_host: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    former_hosts: Vec<String>,
}

impl From<ClusterFile> for WrittenCluster {
    fn from(cluster: ClusterFile) -> Self {
        let later = |process: &PlannedProcess| process.node.is_none() && process.serves(Api::IMAGE);
        let (services, processes) = cluster.processes.into_iter().partition(later);
        Self {
            version: cluster.version,
            id: cluster.id,
            region: cluster.region,
            shape: cluster.shape,
            tls: cluster.tls,
            processes,
            services,
            last_node: cluster.last_node,
            compute_host: cluster.compute_host,
            public_host: cluster.public_host,
            former_hosts: cluster.former_hosts,
        }
    }
}

impl From<WrittenCluster> for ClusterFile {
    fn from(written: WrittenCluster) -> Self {
        Self {
            version: written.version,
            id: written.id,
            region: written.region,
            shape: written.shape,
            tls: written.tls,
            processes: written.processes.into_iter().chain(written.services).collect(),
            last_node: written.last_node,
            compute_host: written.compute_host,
            public_host: written.public_host,
            former_hosts: written.former_hosts,
        }
    }
}

/// A process's remaining keys. Each API has one, with its address or null.
pub(super) type WrittenAddresses = Map<String, Value>;

fn written_key(api: &Api) -> &'static str {
    if api == Api::IDENTITY { "keystone" } else { api.key }
}

impl From<Addresses> for WrittenAddresses {
    fn from(addresses: Addresses) -> Self {
        let entry = |api| (written_key(api).to_owned(), json!(addresses.0.get(api.key)));
        Api::all().map(entry).collect()
    }
}

impl TryFrom<WrittenAddresses> for Addresses {
    type Error = serde_json::Error;

    fn try_from(mut written: WrittenAddresses) -> Result<Self, Self::Error> {
        let mut addresses = BTreeMap::new();
        for api in Api::all() {
            let address: Option<SocketAddr> = serde_json::from_value(written.remove(written_key(api)).into())?;
            addresses.extend(address.map(|address| (api.key, address)));
        }
        Ok(Self(addresses))
    }
}

#[cfg(test)]
mod tests {
    use super::super::plan::{FromBase, Layout, plan};
    use super::*;

    #[test]
    fn release_0_1_finds_only_processes_that_it_can_start() {
        let layout = Layout {
            nodes: 2,
            devices_per_node: 1,
            shape: Shape::Separate,
            tls: false,
            region: "us-east-1".into(),
        };
        let cluster = plan("id".into(), &layout, &mut FromBase(9000)).expect("ports");
        let written = serde_json::to_value(&cluster).expect("JSON");
        let names = |key: &str| -> Vec<&str> {
            let processes = written[key].as_array().expect("a list");
            processes
                .iter()
                .filter_map(|process| process["name"].as_str())
                .collect()
        };
        assert_eq!(names("processes"), ["node-1", "node-2", "proxy"]);
        assert_eq!(names("services"), ["services"]);
        let proxy = &written["processes"][2];
        assert_eq!([&proxy["s3"], &proxy["keystone"]], ["127.0.0.1:9000", "127.0.0.1:5000"]);
        assert_eq!(
            serde_json::from_value::<ClusterFile>(written).expect("read again"),
            cluster
        );
    }
}
