//! Adds the APIs that a folder of an earlier release lacks.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener};

use anyhow::Context;
use halo_cli::secret::write_private;
use halo_config::Api;
use toml_edit::{Array, DocumentMut, value};

use super::create::{CreateError, make_folder, write_config, write_json};
use super::folder::Folder;
use super::plan::{self, ClusterFile, FromBase, PORT_BASE_DEFAULT, PlannedProcess, PortSource};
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
    if cluster.processes.iter().any(|process| process.serves(Api::IMAGE)) {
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
    FromBase(
        cluster
            .address(Api::S3)
            .map_or(PORT_BASE_DEFAULT, |address| address.port()),
    )
}

/// Removes the port of [`plan::MOVABLE_API`] from a new plan if it is taken. [`add_apis`] then finds another.
pub fn give_up_taken_port(cluster: &mut ClusterFile) {
    let address = cluster.address(plan::MOVABLE_API);
    if address.is_some_and(|address| TcpListener::bind(address).is_err()) {
        for process in &mut cluster.processes {
            process.apis.0.remove(plan::MOVABLE_API.key);
        }
    }
}

/// Gives the compute processes a port for each API that they lack. That waits until one of them is about to start, because
/// clients use every endpoint in the catalog.
///
/// # Errors
/// When no port is free or the folder cannot be written; the next attempt continues.
pub fn add_apis(folder: &Folder, cluster: &mut ClusterFile, others: &mut dyn PortSource) -> anyhow::Result<()> {
    Api::all()
        .filter(|api| api.is_addition)
        .try_for_each(|api| add_api(folder, cluster, api, others))
}

fn add_api(folder: &Folder, cluster: &mut ClusterFile, api: &Api, others: &mut dyn PortSource) -> anyhow::Result<()> {
    let lacks = |process: &PlannedProcess| process.serves(Api::COMPUTE) && !process.serves(api);
    let record = Processes::read(folder)?;
    let starts = |process: &PlannedProcess| lacks(process) && record.running(&process.name).is_none();
    if !cluster.processes.iter().any(starts) {
        return Ok(());
    }
    let mut chosen = free_address(cluster, api.port, others)
        .with_context(|| format!("no free port was found for the {} API", api.key))?;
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
            .get(api.key)
            .and_then(|section| section.get("listen")?.get(0)?.as_str());
        if let Some(address) = listen.and_then(|text| text.parse().ok()) {
            chosen = address;
        } else {
            compute[api.key] = toml_edit::table();
            compute[api.key]["listen"] = value(Array::from_iter([chosen.to_string()]));
            if api.has_region {
                compute[api.key]["region"] = value(&cluster.region);
            }
            write_private(&path, config.to_string().as_bytes())?;
        }
        process.apis.0.insert(api.key, chosen);
    }
    Ok(write_json(&folder.cluster_file(), cluster)?)
}

/// The usual port if it is free. The ports of stopped processes look free, but are not.
fn free_address(cluster: &ClusterFile, port: u16, others: &mut dyn PortSource) -> Option<SocketAddr> {
    let ip = cluster.address(Api::COMPUTE)?.ip();
    let planned = cluster.processes.iter().flat_map(PlannedProcess::addresses);
    let planned: BTreeSet<u16> = planned.map(|(_, address)| address.port()).collect();
    let usual = usual_ports(cluster).port(port, 0);
    let usual = usual.filter(|port| TcpListener::bind((ip, *port)).is_ok());
    let others = (0..=planned.len()).filter_map(|_| others.port(port, 0));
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
            process
                .apis
                .0
                .retain(|key, _| !["network", "volume", "ec2"].contains(key));
        }
        create_for_test(&folder, &old);
        add_apis(&folder, &mut old.clone(), &mut FromBase(9000)).unwrap();
        write_config(&folder, &old, &old.processes[2]).unwrap();
        add_apis(&folder, &mut old, &mut FromBase(10_000)).unwrap();

        let new = read(&folder).unwrap().unwrap();
        assert_eq!(new.endpoints(Api::NETWORK), ["http://127.0.0.1:9696"]);
        for process in &new.processes {
            let loaded = halo_config::load::load(&folder.process_config(&process.name), std::iter::empty());
            let section = loaded.unwrap().config.compute.unwrap();
            assert_eq!(section.apis["network"].listen, [process.address(Api::NETWORK).unwrap()]);
            assert_eq!(section.volume.unwrap().listen, [new.address(Api::VOLUME).unwrap()]);
            assert_eq!(section.apis["ec2"].listen, [new.address(Api::EC2).unwrap()]);
        }
    }

    #[test]
    fn the_load_balancer_port_moves_if_it_is_taken_or_too_high() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let layout = Layout {
            nodes: 1,
            devices_per_node: 1,
            shape: Shape::Peers,
            tls: false,
            region: "r".into(),
        };
        for base in [taken.local_addr().unwrap().port() - 876, 64_700] {
            let dir = tempfile::tempdir().unwrap();
            let folder = Folder::at(dir.path()).unwrap();
            let mut cluster = plan::plan("0f".repeat(16), &layout, &mut FromBase(base)).unwrap();
            give_up_taken_port(&mut cluster);
            create_for_test(&folder, &cluster);
            add_apis(&folder, &mut cluster, &mut FromBase(10_000)).unwrap();
            assert_eq!(cluster.endpoints(Api::LOAD_BALANCER), ["http://127.0.0.1:10876"]);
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
            cluster
                .processes
                .last_mut()
                .unwrap()
                .apis
                .0
                .retain(|key, _| *key != "ec2" || !is_upgraded);
            create_for_test(&folder, &cluster);
            add_apis(&folder, &mut cluster, &mut FromBase(10_000)).unwrap();
            let loaded = halo_config::load::load(&folder.process_config(plan::SERVICES_NAME), std::iter::empty());
            assert_eq!(loaded.unwrap().config.region_of(Api::EC2), "eu-north-1");
        }
    }
}
