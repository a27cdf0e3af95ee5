//! Adds the image, compute, network, volume and EC2 services to a folder of an earlier release.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener};

use anyhow::Context;
use halo_cli::secret::write_private;
use toml_edit::{Array, DocumentMut, value};

use super::create::{CreateError, make_folder, write_config, write_json};
use super::folder::Folder;
use super::plan::{
    self, ClusterFile, EC2_KIND, FromBase, NETWORK_KIND, PORT_BASE_DEFAULT, PlannedProcess, PortSource, VOLUME_KIND,
};
use super::ports::check_free;
use super::processes::Processes;
use super::settings_file;

/// Adds the process of both services to a plan that lacks it, on the usual ports beside its S3 port where they are free,
/// else on those of `others`; a plan that has it stays as it is. `None` when no port is left.
///
/// # Errors
/// When the folder cannot be written; the next attempt writes it anew.
pub fn complete(
    folder: &Folder,
    mut cluster: ClusterFile,
    others: &mut dyn PortSource,
) -> Result<Option<ClusterFile>, CreateError> {
    if cluster.processes.iter().any(|process| process.image.is_some()) {
        return Ok(Some(cluster));
    }
    let slot = u16::try_from(cluster.processes.len()).unwrap_or(u16::MAX);
    let taken: Vec<_> = cluster.processes.iter().flat_map(PlannedProcess::addresses).collect();
    let usual = plan::services(slot, &mut usual_ports(&cluster)).filter(|process| {
        let ours = |address| taken.iter().any(|(_, other)| *other == address);
        check_free(process, false, &BTreeSet::new()).is_ok()
            && !process.addresses().iter().any(|(_, address)| ours(*address))
    });
    let Some(process) = usual.or_else(|| plan::services(slot, others)) else {
        return Ok(None);
    };
    make_folder(&folder.process(&process.name))?;
    cluster.processes.push(process);
    let process = cluster.processes.last().expect("just pushed");
    write_config(folder, &cluster, process)?;
    write_json(&folder.cluster_file(), &cluster)?;
    Ok(Some(cluster))
}

fn usual_ports(cluster: &ClusterFile) -> FromBase {
    let s3 = cluster.processes.iter().find_map(|process| process.s3);
    FromBase(s3.map_or(PORT_BASE_DEFAULT, |address| address.port()))
}

/// An API that compute processes serve on a port of its own.
struct Api {
    /// Its table in `[compute]`.
    section: &'static str,
    port_kind: u16,
    /// Whether the table names the region, which a process without `[proxy]` would not know.
    has_region: bool,
    address: fn(&mut PlannedProcess) -> &mut Option<SocketAddr>,
}

const APIS: [Api; 3] = [
    Api {
        section: "network",
        port_kind: NETWORK_KIND,
        has_region: false,
        address: |process| &mut process.network,
    },
    Api {
        section: "volume",
        port_kind: VOLUME_KIND,
        has_region: false,
        address: |process| &mut process.volume,
    },
    Api {
        section: "ec2",
        port_kind: EC2_KIND,
        has_region: true,
        address: |process| &mut process.ec2,
    },
];

/// Gives the compute processes a port for each API that they lack. That waits until one of them is about to start, because
/// clients use every endpoint in the catalog.
///
/// # Errors
/// When no port is free or the folder cannot be written; the next attempt continues.
pub fn add_apis(folder: &Folder, cluster: &mut ClusterFile, others: &mut dyn PortSource) -> anyhow::Result<()> {
    APIS.iter().try_for_each(|api| add_api(folder, cluster, api, others))
}

fn add_api(folder: &Folder, cluster: &mut ClusterFile, api: &Api, others: &mut dyn PortSource) -> anyhow::Result<()> {
    let lacks = |process: &mut PlannedProcess| process.compute.is_some() && (api.address)(process).is_none();
    let record = Processes::read(folder)?;
    let starts = |process: &mut PlannedProcess| lacks(process) && record.running(&process.name).is_none();
    if !cluster.processes.iter_mut().any(starts) {
        return Ok(());
    }
    let mut chosen = free_address(cluster, api.port_kind, others)
        .with_context(|| format!("no free port was found for the {} API", api.section))?;
    for process in &mut cluster.processes {
        if !lacks(process) {
            continue;
        }
        let path = folder.process_config(&process.name);
        let mut config: DocumentMut = settings_file::read(&path)?;
        let Some(compute) = config.get_mut("compute").filter(|section| section.is_table_like()) else {
            continue;
        };
        // An interrupted attempt leaves the key, and so does release 0.2 when it rewrites cluster.json.
        let listen = compute
            .get(api.section)
            .and_then(|section| section.get("listen")?.get(0)?.as_str());
        if let Some(address) = listen.and_then(|text| text.parse().ok()) {
            chosen = address;
        } else {
            compute[api.section] = toml_edit::table();
            compute[api.section]["listen"] = value(Array::from_iter([chosen.to_string()]));
            if api.has_region {
                compute[api.section]["region"] = value(&cluster.region);
            }
            write_private(&path, config.to_string().as_bytes())?;
        }
        *(api.address)(process) = Some(chosen);
    }
    Ok(write_json(&folder.cluster_file(), cluster)?)
}

/// The usual port if it is free. The ports of stopped processes look free, but are not.
fn free_address(cluster: &ClusterFile, kind: u16, others: &mut dyn PortSource) -> Option<SocketAddr> {
    let ip = cluster.processes.iter().find_map(|process| process.compute)?.ip();
    let planned = cluster.processes.iter().flat_map(PlannedProcess::addresses);
    let planned: BTreeSet<u16> = planned.map(|(_, address)| address.port()).collect();
    let usual = usual_ports(cluster).port(kind, 0);
    let usual = usual.filter(|port| TcpListener::bind((ip, *port)).is_ok());
    let others = (0..=planned.len()).filter_map(|_| others.port(kind, 0));
    let port = usual.into_iter().chain(others).find(|port| !planned.contains(port))?;
    Some(SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::up::create::{create_for_test, read};
    use crate::up::plan::{Layout, Shape};

    #[test]
    fn a_folder_of_0_2_gets_one_free_port_per_api_also_after_an_interruption() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::at(dir.path()).unwrap();
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let layout = Layout {
            nodes: 3,
            devices_per_node: 1,
            shape: Shape::Peers,
            tls: false,
            region: "r".into(),
        };
        let base = taken.local_addr().unwrap().port() - 696;
        let mut old = plan::plan("0f".repeat(16), &layout, &mut FromBase(base)).unwrap();
        for process in &mut old.processes {
            (process.network, process.volume, process.ec2) = (None, None, None);
        }
        create_for_test(&folder, &old);
        add_apis(&folder, &mut old.clone(), &mut FromBase(9000)).unwrap();
        write_config(&folder, &old, &old.processes[2]).unwrap();
        add_apis(&folder, &mut old, &mut FromBase(10_000)).unwrap();

        let new = read(&folder).unwrap().unwrap();
        assert_eq!(new.network_endpoints(), ["http://127.0.0.1:9696"]);
        for process in &new.processes {
            let loaded = halo_config::load::load(&folder.process_config(&process.name), std::iter::empty());
            let section = loaded.unwrap().config.compute.unwrap();
            assert_eq!(section.network.unwrap().listen, [process.network.unwrap()]);
            assert_eq!(section.volume.unwrap().listen, [new.processes[0].volume.unwrap()]);
            assert_eq!(section.ec2.unwrap().listen, [new.processes[0].ec2.unwrap()]);
        }
    }

    #[test]
    fn ec2_has_the_clusters_region_in_a_process_without_s3() {
        for is_upgraded in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let folder = Folder::at(dir.path()).unwrap();
            let layout = Layout {
                nodes: 1,
                devices_per_node: 1,
                shape: Shape::Separate,
                tls: false,
                region: "eu-north-1".into(),
            };
            let mut cluster = plan::plan("0f".repeat(16), &layout, &mut FromBase(9000)).unwrap();
            cluster.processes.last_mut().unwrap().ec2.take_if(|_| is_upgraded);
            create_for_test(&folder, &cluster);
            add_apis(&folder, &mut cluster, &mut FromBase(10_000)).unwrap();
            let loaded = halo_config::load::load(&folder.process_config(plan::SERVICES_NAME), std::iter::empty());
            assert_eq!(loaded.unwrap().config.ec2_region(), "eu-north-1");
        }
    }
}
