//! Creates a cluster's folder: secrets, credentials, ring, and one configuration for each process.
//!
//! `cluster.json` is written last. A folder without it holds no cluster, so creation starts from scratch there, unless a node
//! already has data.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clock::{Rng, WallClock};
use halo_cli::secret::{SecretError, write_private};
use halo_cli::versioned;
use halo_config::{Api, CONFIG_VERSION, Config};
use ids::DeviceId;
use ring::Device;
use serde::Serialize;
use serde_json::json;

use super::folder::Folder;
use super::openstack_clients;
use super::plan::{CLUSTER_FILE_VERSION, ClusterFile, PlannedProcess, Shape};
use crate::founding::{Credentials, draw_secret, first_ring};

/// Hours a partition rests after a move. A cluster on one machine is for trying things out, rebalances among them.
const MIN_PART_HOURS: u32 = 0;

/// Why a cluster cannot be created or found.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// The folder cannot be read or written.
    #[error("cannot {doing} {}", path.display())]
    Disk {
        doing: &'static str,
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// A file is not what this release reads.
    #[error("{} cannot be used: {reason}", path.display())]
    Malformed { path: PathBuf, reason: String },
    /// There is data, but nothing that says of which cluster.
    #[error("{} holds data of a cluster whose cluster.json is missing; give another --data", path.display())]
    Orphaned { path: PathBuf },
    /// No ring can be built.
    #[error("cannot build the ring")]
    Ring(#[from] ring::RingError),
    /// No certificate can be generated.
    #[error("cannot generate a certificate")]
    Certificate(#[from] rcgen::Error),
    /// A secret cannot be kept.
    #[error(transparent)]
    Secret(#[from] SecretError),
}

/// Reads what was created in the folder; `None` when nothing was.
///
/// # Errors
/// When the file is there but cannot be used, or is missing beside data.
pub fn read(folder: &Folder) -> Result<Option<ClusterFile>, CreateError> {
    let path = folder.cluster_file();
    let text = match std::fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            // Disks may be mounted there before there is a cluster, and be missing when there was one.
            let (first, signs) = (folder.process("node-1"), ["metadata/synced", "node.member"]);
            return if signs.iter().any(|sign| first.join(sign).exists()) {
                Err(CreateError::Orphaned {
                    path: folder.path().to_owned(),
                })
            } else {
                Ok(None)
            };
        }
        Err(source) => {
            return Err(CreateError::Disk {
                doing: "read",
                path,
                source,
            });
        }
    };
    let malformed = |reason| CreateError::Malformed {
        path: path.clone(),
        reason,
    };
    versioned::read(&text, CLUSTER_FILE_VERSION)
        .map(Some)
        .map_err(malformed)
}

/// Reads the generated access key.
///
/// # Errors
/// When the file is missing or not ours.
pub fn read_credentials(folder: &Folder) -> Result<Credentials, CreateError> {
    let path = folder.credentials_file();
    let text = std::fs::read(&path).map_err(|source| CreateError::Disk {
        doing: "read",
        path: path.clone(),
        source,
    })?;
    Credentials::parse(&text).map_err(|reason| CreateError::Malformed { path, reason })
}

/// Creates everything `plan` asks for.
///
/// # Errors
/// When the disk refuses; what was written is harmless and is written anew by the next attempt.
pub fn create(
    folder: &Folder,
    plan: &ClusterFile,
    credentials: &Credentials,
    clock: &dyn WallClock,
    rng: &dyn Rng,
) -> Result<(), CreateError> {
    make_folder(folder.path())?;
    for inner in ["secrets", "run"] {
        make_folder(&folder.path().join(inner))?;
    }
    for path in [folder.cluster_secret(), folder.at_rest_key(), folder.admin_token()] {
        write_private(&path, draw_secret(rng).reveal().as_bytes())?;
    }
    write_json(&folder.credentials_file(), credentials)?;
    for (path, text) in openstack_clients::files(folder, plan, credentials) {
        write_private(&path, text.as_bytes())?;
    }
    if plan.tls {
        make_folder(&folder.path().join("tls"))?;
        write_certificate(folder, plan)?;
    }
    write_ring(folder, plan, clock, rng)?;
    for process in &plan.processes {
        make_folder(&folder.process(&process.name))?;
        write_config(folder, plan, process)?;
    }
    write_json(&folder.cluster_file(), plan)
}

pub(super) fn make_folder(path: &Path) -> Result<(), CreateError> {
    std::fs::create_dir_all(path).map_err(|source| CreateError::Disk {
        doing: "create",
        path: path.to_owned(),
        source,
    })
}

pub(super) fn write_json<T: Serialize>(path: &Path, value: &T) -> Result<(), CreateError> {
    let text = serde_json::to_vec_pretty(value).expect("plain data has a JSON form");
    Ok(write_private(path, &text)?)
}

/// A self-signed certificate for this machine's own names; clients are given it as the authority to trust.
pub(super) fn write_certificate(folder: &Folder, plan: &ClusterFile) -> Result<(), CreateError> {
    let mut names = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(String::from));
    names.extend([plan.client_host(), plan.local().client_host()]);
    let made = rcgen::generate_simple_self_signed(Vec::from_iter(names))?;
    write_private(&folder.certificate(), made.cert.pem().as_bytes())?;
    Ok(write_private(
        &folder.certificate_key(),
        made.signing_key.serialize_pem().as_bytes(),
    )?)
}

/// A node's disk as the ring has it, yet without its number. Every node is a zone of its own, so that copies go to different node
/// processes (DUR-1).
pub(super) fn ring_device(node: u64, blobs: SocketAddr, index: usize) -> Device {
    Device {
        region: 1,
        zone: u32::try_from(node).unwrap_or(u32::MAX),
        node,
        address: blobs.to_string(),
        name: format!("device-{index}"),
        weight: 100.0,
        ..Device::default()
    }
}

/// One ring of all devices.
fn write_ring(folder: &Folder, plan: &ClusterFile, clock: &dyn WallClock, rng: &dyn Rng) -> Result<(), CreateError> {
    let mut devices = Vec::new();
    for process in plan.nodes() {
        let (Some(node), Some(blobs)) = (process.node, process.blobs) else {
            continue;
        };
        for (index, wanted) in process.devices.iter().enumerate() {
            devices.push(Device {
                id: DeviceId(*wanted),
                ..ring_device(node, blobs, index)
            });
        }
    }
    let copies = usize::try_from(plan.replicas()).expect("at most three");
    let builder = first_ring(devices, copies, 0, MIN_PART_HOURS, clock.now_ms(), rng.u64())?;
    write_private(&folder.builder_file(), &builder.to_bytes())?;
    Ok(write_private(&folder.ring_file(), &builder.ring()?.to_bytes())?)
}

pub(super) fn write_config(folder: &Folder, plan: &ClusterFile, process: &PlannedProcess) -> Result<(), CreateError> {
    write_settings(folder, process, &config_of(folder, plan, process))
}

pub(super) fn write_settings(
    folder: &Folder,
    process: &PlannedProcess,
    settings: &impl Serialize,
) -> Result<(), CreateError> {
    let text = toml::to_string(settings).expect("a configuration has a TOML form");
    let header = "# Written by halo up. Every key is explained in docs/configuration.md.\n";
    Ok(write_private(
        &folder.process_config(&process.name),
        format!("{header}{text}").as_bytes(),
    )?)
}

/// The configuration of one process; its paths are relative to its file, so that the folder can be moved.
#[must_use]
pub fn config_of(folder: &Folder, plan: &ClusterFile, process: &PlannedProcess) -> Config {
    let near = |path: PathBuf| Path::new("..").join(path.strip_prefix(folder.path()).unwrap_or(&path));
    let nodes = plan
        .nodes()
        .filter_map(|node| Some(json!({ "id": node.node?, "wire": node.calls?, "blobs": node.blobs? })));
    // Each start adds `[console]`; see `console::configure`.
    let mut config = json!({
        "version": CONFIG_VERSION,
        "roles": process.roles(),
        "shared_ports": (plan.shape == Shape::Peers).then_some(true),
        "memory_follows_machine": true,
        "cluster": {
            "id": plan.id,
            "secret_file": near(folder.cluster_secret()),
            "at_rest_key_file": near(folder.at_rest_key()),
            "ring_file": near(folder.ring_file()),
            "nodes": nodes.collect::<Vec<_>>(),
            "first_nodes": plan.first_nodes(),
            // All its processes are this command's own.
            "open": true,
        },
        "admin": { "listen": process.admin, "token_file": near(folder.admin_token()) },
    });
    if let Some(node) = process.node {
        let devices = process.devices.iter().enumerate();
        let devices = devices.map(|(index, id)| json!({ "id": id, "path": format!("device-{index}") }));
        config["storage"] = json!({ "node": node, "metadata_dir": "metadata", "devices": devices.collect::<Vec<_>>() });
        config["storage"]["monthly_checks"] = true.into();
    }
    let tls = json!({ "certificate_file": near(folder.certificate()), "key_file": near(folder.certificate_key()) });
    for (api, address) in process.served() {
        let section = api.add_section(&mut config, address, &plan.region, plan.tls.then_some(&tls));
        if api == Api::COMPUTE {
            section["listen"] = [address]
                .into_iter()
                .chain(process.agents)
                .map(|address| json!(address))
                .collect();
            section["image_url"] = json!(plan.local().endpoints(Api::IMAGE).first().map_or("", String::as_str));
        }
    }
    serde_json::from_value(config).expect("every other key has a default")
}

#[cfg(test)]
pub(super) fn create_for_test(folder: &Folder, plan: &ClusterFile) {
    let (clock, rng) = (clock::ManualClock::at(3_600_000), clock::SeededRng::new(1));
    create(folder, plan, &Credentials::draw(&rng), &clock, &rng).expect("created");
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use halo_cli::secret::Secret;

    use super::*;
    use crate::up::plan::{FromBase, Layout, plan};

    fn created(shape: Shape, nodes: u64) -> (tempfile::TempDir, Folder, ClusterFile) {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(&dir.path().join("data")).expect("absolute");
        let layout = Layout {
            nodes,
            devices_per_node: 2,
            shape,
            tls: true,
            region: "eu-north-1".into(),
        };
        let file = plan("0f".repeat(16), &layout, &mut FromBase(9000)).expect("ports");
        create_for_test(&folder, &file);
        (dir, folder, file)
    }

    #[test]
    fn every_configuration_passes_its_own_check() {
        for shape in [Shape::Separate, Shape::AllRoles, Shape::Peers] {
            let (_dir, folder, file) = created(shape, 3);
            for process in &file.processes {
                let path = folder.process_config(&process.name);
                let loaded = halo_config::load::load(&path, std::iter::empty()).expect("valid");
                assert_eq!(loaded.unknown, Vec::<String>::new());
                let listening = halo_config::listening::all(&loaded.config);
                assert!(
                    process
                        .served()
                        .all(|(api, address)| listening.contains(&(api.title, address)))
                );
                let secret = Secret::read(&loaded.config.cluster.secret_file).expect("the path leads to the secret");
                assert_eq!(secret.reveal().len(), 64);
                assert!(loaded.config.cluster.ring_file.exists() && loaded.config.admin.token_file.exists());
            }
        }
    }

    #[test]
    fn what_was_created_is_found_again_and_private() {
        let (_dir, folder, file) = created(Shape::Separate, 1);
        assert_eq!(read(&folder).expect("readable"), Some(file));
        let credentials = read_credentials(&folder).expect("readable");
        assert_eq!((credentials.access_key.len(), credentials.secret_key.len()), (20, 40));
        for path in [
            folder.credentials_file(),
            folder.cluster_secret(),
            folder.at_rest_key(),
            folder.admin_token(),
        ] {
            let mode = std::fs::metadata(path).expect("exists").permissions().mode();
            assert_eq!(mode & 0o777, 0o600);
        }
    }

    #[test]
    fn data_without_its_cluster_file_is_not_overwritten() {
        let (_dir, folder, _) = created(Shape::Separate, 1);
        let metadata = folder.process("node-1").join("metadata");
        std::fs::create_dir_all(&metadata).expect("created");
        std::fs::remove_file(folder.cluster_file()).expect("removed");
        assert!(matches!(read(&folder), Ok(None)), "an empty disk is mounted there");
        std::fs::write(metadata.join("synced"), "noted").expect("written");
        assert!(matches!(read(&folder), Err(CreateError::Orphaned { .. })));
        std::fs::remove_dir_all(&metadata).expect("removed");
        std::fs::write(folder.process("node-1").join("node.member"), "noted").expect("written");
        assert!(
            matches!(read(&folder), Err(CreateError::Orphaned { .. })),
            "its disk is missing"
        );
    }

    #[test]
    fn the_ring_spreads_copies_over_node_processes() {
        let (_dir, folder, file) = created(Shape::Separate, 3);
        let ring = ring::Ring::from_bytes(&std::fs::read(folder.ring_file()).expect("read")).expect("a ring");
        assert_eq!(ring.replicas(), 3);
        let node_of = |device: DeviceId| {
            file.nodes()
                .find(|node| node.devices.contains(&device.0))
                .and_then(|n| n.node)
        };
        for partition in ring.partition_ids() {
            let nodes: BTreeSet<_> = ring
                .primaries(partition)
                .iter()
                .map(|device| node_of(*device))
                .collect();
            assert_eq!(nodes.len(), 3, "DUR-1: copies of {partition:?} share a node");
        }
    }
}
