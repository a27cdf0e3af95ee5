//! Adds nodes to an existing cluster in a folder.
//!
//! Each new node gets its own ports, folder and configuration. The existing nodes discover it from its record. The new devices
//! are added to the folder's builder and a new ring is written. No data moves until that ring is applied.

use std::net::SocketAddr;

use clock::{Rng, WallClock};
use halo_cli::secret::write_private;
use ids::DeviceId;
use ring::{Builder, Device, Ring};
use toml::{Table, Value};

use super::cluster::Cluster;
use super::create::{CreateError, config_of, make_folder, ring_device, write_json, write_settings};
use super::folder::Folder;
use super::peers;
use super::plan::{
    ADMIN_PORT, AGENTS_PORT, BLOBS_PORT, CALLS_PORT, ClusterFile, NODES_MAX, PlannedProcess, PortSource, REPLICAS,
    Shape,
};

/// Why a cluster does not grow.
#[derive(Debug, thiserror::Error)]
pub enum GrowError {
    /// Fewer nodes than it has.
    #[error(
        "the folder holds a cluster of {has} nodes; --nodes {wanted} cannot make it smaller: use \
         `halo admin node drain` and `halo admin node remove`"
    )]
    Smaller { has: u64, wanted: u64 },
    /// Its ring keeps fewer copies than a larger cluster should.
    #[error(
        "a cluster created with {has} nodes keeps {has} copies of everything and cannot grow: create a new one with \
         another --data and copy the objects"
    )]
    FewCopies { has: u64 },
    /// No ports.
    #[error("no free ports were found")]
    Ports,
    /// A file.
    #[error(transparent)]
    Create(#[from] CreateError),
}

/// Saves a running cluster's ring if it is newer than the folder's builder, as after a drain from the console.
pub(super) async fn save_live_ring(cluster: &Cluster) -> anyhow::Result<()> {
    #[derive(serde::Deserialize)]
    struct Live {
        ring: String,
    }
    // A stopped cluster can grow too.
    let Ok(live) = cluster.admin_client()?.get::<Live>("/v1/ring/file").await else {
        return Ok(());
    };
    let (folder, bytes) = (&cluster.folder, hex::decode(live.ring)?);
    if Ring::from_bytes(&bytes)?.version() > caught_up(folder, &cluster.plan, read_builder(folder)?).version() {
        write_private(&folder.ring_file(), &bytes)?;
    }
    Ok(())
}

/// Adds nodes until there are `wanted`.
///
/// # Errors
/// [`GrowError`]; the next attempt begins anew, with other ids.
pub fn grow(
    folder: &Folder,
    mut plan: ClusterFile,
    wanted: u64,
    ports: &mut dyn PortSource,
    clock: &dyn WallClock,
    rng: &dyn Rng,
) -> Result<ClusterFile, GrowError> {
    let has = plan.nodes().count() as u64;
    if wanted < has {
        return Err(GrowError::Smaller { has, wanted });
    }
    if has < REPLICAS {
        return Err(GrowError::FewCopies { has });
    }
    let mut builder = caught_up(folder, &plan, read_builder(folder)?);
    plan.last_node = last_node(folder, &plan, &builder)?;
    for _ in has..wanted.min(NODES_MAX) {
        plan.last_node += 1;
        let mut process = next_process(&plan, ports).ok_or(GrowError::Ports)?;
        add_devices(&mut builder, &plan, &mut process)?;
        let at = plan.nodes().count();
        plan.processes.insert(at, process);
    }
    let hours = u32::try_from(clock.now_ms() / 3_600_000).unwrap_or(u32::MAX);
    builder.rebalance(hours, rng.u64()).map_err(CreateError::from)?;
    for process in plan.nodes().skip(usize::try_from(has).unwrap_or(usize::MAX)) {
        make_folder(&folder.process(&process.name))?;
        write_settings(folder, process, &settings_of(folder, &plan, process)?)?;
    }
    let ring = builder.ring().map_err(CreateError::from)?;
    write_private(&folder.ring_file(), &ring.to_bytes()).map_err(CreateError::from)?;
    write_json(&folder.cluster_file(), &plan)?;
    // Last: a builder must not know nodes that were never planned. One that is too old is made anew from the live ring.
    write_private(&folder.builder_file(), &builder.to_bytes()).map_err(CreateError::from)?;
    Ok(plan)
}

/// The configuration of a new node. It serves clients with the settings of the first node, which somebody may have changed:
/// clients do not choose whom they reach.
fn settings_of(folder: &Folder, plan: &ClusterFile, process: &PlannedProcess) -> Result<Table, CreateError> {
    let mut own = Table::try_from(config_of(folder, plan, process)).expect("a configuration has a TOML form");
    if let Some(first) = plan.nodes().next() {
        let first = peers::settings(folder, &first.name)?;
        // A cluster that an earlier release made keeps that release's default.
        let monthly = first.get("storage").and_then(|storage| storage.get("monthly_checks"));
        if let (Some(Value::Table(storage)), None | Some(Value::Boolean(false))) = (own.get_mut("storage"), monthly) {
            storage.remove("monthly_checks");
        }
        for section in peers::OPTIONAL
            .into_iter()
            .filter(|section| first.contains_key(*section))
        {
            own.insert(section.to_owned(), Value::Table(Table::new()));
        }
        for section in peers::FOR_CLIENTS {
            if let (Some(Value::Table(own)), Some(Value::Table(first))) = (own.get_mut(section), first.get(section)) {
                take_over(own, first);
            }
        }
    }
    Ok(own)
}

/// Takes over all settings but those that each process has for itself.
fn take_over(own: &mut Table, first: &Table) {
    for (key, value) in first.iter().filter(|(key, _)| !peers::OWN.contains(&key.as_str())) {
        match (own.get_mut(key), value) {
            (Some(Value::Table(own)), Value::Table(first)) => take_over(own, first),
            _ => {
                own.insert(key.clone(), value.clone());
            }
        }
    }
}

fn read_builder(folder: &Folder) -> Result<Builder, CreateError> {
    let path = folder.builder_file();
    let bytes = std::fs::read(&path).map_err(|source| CreateError::Disk {
        doing: "read",
        path: path.clone(),
        source,
    })?;
    Ok(Builder::from_bytes(&bytes)?)
}

/// The builder, or one made from the folder's ring where the last growth was cut before it wrote the builder. The ring of one
/// that was cut earlier still has nodes that were never planned, and does not count.
fn caught_up(folder: &Folder, plan: &ClusterFile, builder: Builder) -> Builder {
    let is_known = |device: &Device| {
        plan.nodes().any(|process| process.node == Some(device.node))
            || builder.devices().any(|known| known.node == device.node)
    };
    let bytes = std::fs::read(folder.ring_file()).ok();
    match bytes.and_then(|bytes| Ring::from_bytes(&bytes).ok()) {
        Some(ring) if ring.version() > builder.version() && ring.devices().all(is_known) => {
            Builder::from_ring(&ring, builder.min_part_hours())
        }
        _ => builder,
    }
}

/// The highest id that a node of this cluster has had. What a removed one had on disk stays, and others may have joined by
/// hand.
fn last_node(folder: &Folder, plan: &ClusterFile, builder: &Builder) -> Result<u64, CreateError> {
    let entries = std::fs::read_dir(folder.path()).map_err(|source| CreateError::Disk {
        doing: "read",
        path: folder.path().to_owned(),
        source,
    })?;
    let left = entries.flatten().filter_map(|entry| {
        let name = entry.file_name();
        let node: u32 = name.to_str()?.strip_prefix("node-")?.parse().ok()?;
        Some(u64::from(node))
    });
    let planned = plan.nodes().filter_map(|process| process.node);
    let in_ring = builder.devices().map(|device| device.node);
    Ok(left.chain(planned).chain(in_ring).fold(plan.last_node, u64::max))
}

/// The newest node, made like the first.
fn next_process(plan: &ClusterFile, ports: &mut dyn PortSource) -> Option<PlannedProcess> {
    let first = plan.nodes().next()?;
    let node = plan.last_node;
    let slot = u16::try_from(plan.processes.len()).ok()?;
    let mut own = |usual: u16, like: Option<SocketAddr>| match like {
        Some(like) => Some(Some(SocketAddr::new(like.ip(), ports.port(usual, slot)?))),
        None => Some(None),
    };
    let mut next = PlannedProcess {
        name: format!("node-{node}"),
        node: Some(node),
        calls: own(CALLS_PORT, first.calls)?,
        blobs: own(BLOBS_PORT, first.blobs)?,
        admin: own(ADMIN_PORT, Some(first.admin))??,
        agents: own(AGENTS_PORT, first.agents)?,
        ..first.clone()
    };
    if plan.shape == Shape::AllRoles {
        for (api, like) in first.served() {
            next.apis.0.insert(api.key, own(api.port, Some(like))??);
        }
    }
    Some(next)
}

/// The ring gives the disks their numbers: it knows those that were there before. Numbers of planned disks that it has not
/// heard of are left out.
fn add_devices(builder: &mut Builder, plan: &ClusterFile, process: &mut PlannedProcess) -> Result<(), CreateError> {
    let (Some(node), Some(blobs)) = (process.node, process.blobs) else {
        return Ok(());
    };
    let planned = plan.nodes().flat_map(|other| &other.devices);
    let unused = planned.max().map_or(0, |highest| highest.saturating_add(1));
    for (index, number) in process.devices.iter_mut().enumerate() {
        let mut id = builder.add(ring_device(node, blobs, index))?;
        if id.0 < unused {
            let device = builder.remove(id)?;
            id = DeviceId(unused);
            builder.add_numbered(Device { id, ..device })?;
        }
        *number = id.0;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use halo_config::Api;

    use super::*;
    use crate::up::create::{create_for_test, read};
    use crate::up::plan::{FromBase, Layout, plan};
    use crate::up::shrink::forget;
    use clock::{ManualClock, SeededRng};

    fn created(nodes: u64, shape: Shape) -> (tempfile::TempDir, Folder, ClusterFile) {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(&dir.path().join("data")).expect("absolute");
        let layout = Layout {
            nodes,
            devices_per_node: 2,
            shape,
            tls: false,
            region: "r".into(),
        };
        let file = plan("0f".repeat(16), &layout, &mut FromBase(9000)).expect("ports");
        create_for_test(&folder, &file);
        (dir, folder, file)
    }

    #[test]
    fn a_fourth_node_gets_its_own_folder_devices_and_place_in_the_ring() {
        let (_dir, folder, file) = created(3, Shape::Separate);
        let (clock, rng) = (ManualClock::at(7_200_000), SeededRng::new(2));
        let grown = grow(&folder, file.clone(), 4, &mut FromBase(20_000), &clock, &rng).expect("grown");
        assert_eq!(read(&folder).expect("readable"), Some(grown.clone()));
        assert_eq!(grown.nodes().count(), 4);
        assert_eq!(grown.processes.len(), file.processes.len() + 1);
        let fourth = grown.nodes().last().expect("four");
        assert_eq!(
            (fourth.name.as_str(), fourth.devices.as_slice()),
            ("node-4", &[6, 7][..])
        );
        let loaded = halo_config::load::load(&folder.process_config("node-4"), std::iter::empty()).expect("valid");
        assert_eq!(loaded.config.cluster.nodes.len(), 4);
        let ring = ring::Ring::from_bytes(&std::fs::read(folder.ring_file()).expect("read")).expect("a ring");
        let used = ring
            .partition_ids()
            .flat_map(|partition| ring.primaries(partition).to_vec());
        assert!(
            used.into_iter().any(|device| device == DeviceId(7)),
            "the new ring uses it"
        );
    }

    #[test]
    fn after_the_last_node_was_removed_the_next_one_is_new_to_the_cluster() {
        let (clock, rng) = (ManualClock::at(7_200_000), SeededRng::new(2));
        for is_folder_left in [false, true] {
            let (_dir, folder, file) = created(3, Shape::Separate);
            let grown = grow(&folder, file, 4, &mut FromBase(20_000), &clock, &rng).expect("grown");
            let mut builder = read_builder(&folder).expect("a builder");
            for device in [6, 7] {
                builder.remove(DeviceId(device)).expect("removed");
            }
            builder.rebalance(3, 1).expect("balanced");
            write_private(&folder.builder_file(), &builder.to_bytes()).expect("written");
            let cluster = Cluster {
                folder: folder.clone(),
                plan: grown,
            };
            forget(&cluster, 4).expect("forgotten");
            let mut left = read(&folder).expect("readable").expect("a cluster");
            if is_folder_left {
                // As an earlier release leaves it.
                left.last_node = 0;
            } else {
                std::fs::remove_dir_all(folder.process("node-4")).expect("removed");
            }

            let again = grow(&folder, left, 4, &mut FromBase(20_000), &clock, &rng).expect("grown");
            let newest = again.nodes().last().expect("four");
            assert_eq!((newest.name.as_str(), newest.node), ("node-5", Some(5)));
            let ring = ring::Ring::from_bytes(&std::fs::read(folder.ring_file()).expect("read")).expect("a ring");
            let of_newest = ring.devices().filter(|device| device.node == 5);
            let numbers: Vec<u32> = of_newest.map(|device| device.id.0).collect();
            assert_eq!(
                numbers, newest.devices,
                "the ring and the configuration mean the same disks"
            );
        }
    }

    #[test]
    fn dur_5_configurations_name_the_founders_once_one_of_them_was_removed() {
        let (clock, rng) = (ManualClock::at(7_200_000), SeededRng::new(2));
        let (_dir, folder, file) = created(3, Shape::Separate);
        let named = |name: &str| {
            let loaded = halo_config::load::load(&folder.process_config(name), std::iter::empty());
            loaded.expect("valid").config.cluster.first_nodes.map(Vec::from_iter)
        };
        let grown = grow(&folder, file, 4, &mut FromBase(20_000), &clock, &rng).expect("grown");
        assert_eq!(named("node-4"), None);
        let cluster = Cluster {
            folder: folder.clone(),
            plan: grown,
        };
        forget(&cluster, 1).expect("forgotten");
        let left = read(&folder).expect("readable").expect("a cluster");
        grow(&folder, left, 4, &mut FromBase(21_000), &clock, &rng).expect("grown");
        for name in ["node-2", "node-3", "node-4", "node-5"] {
            assert_eq!(named(name), Some(vec![1, 2, 3]), "{name}");
        }
    }

    #[test]
    fn a_growth_that_was_cut_gives_no_device_number_twice() {
        let (clock, rng) = (ManualClock::at(7_200_000), SeededRng::new(2));
        // The files that are as before the growth, and the nodes of the devices from number 6 on after the next one.
        let cuts = [
            (vec!["builder"], vec![(6_u32, 4_u64), (7, 4), (8, 5), (9, 5)]),
            // A change of the ring has come between.
            (vec!["builder", "ring"], vec![(8, 5), (9, 5)]),
            (vec!["builder", "plan"], vec![(6, 5), (7, 5), (8, 6), (9, 6)]),
        ];
        for (unwritten, wanted) in cuts {
            let (_dir, folder, file) = created(3, Shape::Separate);
            let files = [
                ("builder", folder.builder_file()),
                ("ring", folder.ring_file()),
                ("plan", folder.cluster_file()),
            ];
            let before = files.map(|(name, path)| (name, std::fs::read(&path).expect("read"), path));
            grow(&folder, file, 4, &mut FromBase(20_000), &clock, &rng).expect("grown");
            for (_, bytes, path) in before.iter().filter(|(name, ..)| unwritten.contains(name)) {
                write_private(path, bytes).expect("written");
            }
            let left = read(&folder).expect("readable").expect("a cluster");
            let again = grow(&folder, left, 5, &mut FromBase(21_000), &clock, &rng).expect("grown");
            assert_eq!(again.nodes().last().expect("five").devices, [8, 9], "{unwritten:?}");
            let builder = read_builder(&folder).expect("a builder");
            let added = builder.devices().skip(6).map(|device| (device.id.0, device.node));
            assert_eq!(added.collect::<Vec<_>>(), wanted, "{unwritten:?}");
        }
    }

    #[test]
    fn a_further_node_serves_clients_where_its_peers_do_or_at_addresses_of_its_own() {
        let (clock, rng) = (ManualClock::at(7_200_000), SeededRng::new(2));
        for (shape, endpoints) in [(Shape::Peers, 1), (Shape::AllRoles, 4)] {
            let (_dir, folder, file) = created(3, shape);
            let first = folder.process_config("node-1");
            let text = std::fs::read_to_string(&first).expect("written");
            let changed = text.replace("domains = []", "domains = [\"s3.example.org\"]");
            assert_ne!(text, changed);
            std::fs::write(&first, changed).expect("written");
            let grown = grow(&folder, file, 4, &mut FromBase(20_000), &clock, &rng).expect("grown");
            let fourth = grown.nodes().last().expect("four");
            assert_eq!(fourth.role_name(), grown.processes[0].role_name());
            assert_eq!(grown.endpoints(Api::S3).len(), endpoints, "{shape:?}");
            assert_eq!(grown.endpoints(Api::IDENTITY).len(), endpoints, "{shape:?}");
            let path = folder.process_config("node-4");
            let loaded = halo_config::load::load(&path, std::iter::empty()).expect("valid");
            assert_eq!(loaded.unknown, Vec::<String>::new());
            let proxy = loaded.config.proxy.expect("it serves clients");
            assert_eq!(proxy.listen, fourth.address(Api::S3).into_iter().collect::<Vec<_>>());
            assert_eq!(proxy.s3.domains, ["s3.example.org"], "clients reach any of them");
        }
    }

    #[test]
    fn a_further_node_has_monthly_checks_only_if_the_first_one_has() {
        for (line, expected) in [("monthly_checks = true\n", Some(true)), ("", None)] {
            let (_dir, folder, file) = created(3, Shape::Peers);
            let first = folder.process_config("node-1");
            let text = std::fs::read_to_string(&first).expect("written");
            std::fs::write(&first, text.replace("monthly_checks = true\n", line)).expect("written");
            let (clock, rng) = (ManualClock::at(7_200_000), SeededRng::new(2));
            grow(&folder, file, 4, &mut FromBase(20_000), &clock, &rng).expect("grown");
            let loaded = halo_config::load::load(&folder.process_config("node-4"), std::iter::empty()).expect("valid");
            assert_eq!(loaded.config.storage.expect("a node").monthly_checks, expected);
        }
    }

    #[test]
    fn a_further_node_reads_the_files_that_the_first_one_names() {
        let (_dir, folder, file) = created(3, Shape::Peers);
        let first = folder.process_config("node-1");
        let text = std::fs::read_to_string(&first).expect("written");
        let changed = text.replace("[proxy.swift]\n", "[proxy.swift]\nv1_users_file = \"users\"\n");
        std::fs::write(&first, changed).expect("written");
        let (clock, rng) = (ManualClock::at(7_200_000), SeededRng::new(2));
        grow(&folder, file, 4, &mut FromBase(20_000), &clock, &rng).expect("grown");
        let text = std::fs::read_to_string(folder.process_config("node-4")).expect("written");
        assert!(text.contains("v1_users_file = \"../node-1/users\""), "{text}");
    }

    #[test]
    fn what_cannot_grow_says_why() {
        let (_dir, folder, file) = created(3, Shape::Separate);
        let (clock, rng) = (ManualClock::at(7_200_000), SeededRng::new(2));
        let smaller = grow(&folder, file, 2, &mut FromBase(20_000), &clock, &rng);
        assert!(matches!(smaller, Err(GrowError::Smaller { has: 3, wanted: 2 })));
        let (_dir, folder, file) = created(1, Shape::Separate);
        let few = grow(&folder, file, 4, &mut FromBase(20_000), &clock, &rng);
        assert!(matches!(few, Err(GrowError::FewCopies { has: 1 })));
    }
}
