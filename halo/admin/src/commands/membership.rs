//! `halo admin node add | may-stop | drain | remove` and `halo admin device add`: translates the operator's request into ring
//! changes for all affected policies.
//!
//! A request that the live rings already satisfy succeeds, so that a list of commands can be rerun after an interruption.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::terminal;
use halo_deploy::reach::Reach;
use http::StatusCode;
use ids::DeviceId;
use ring::{Builder, Device};

use super::removal::{remove, wait_for_rings};
use super::ring_builders::How;
use super::{Shown, recovery};
use crate::api::model::{DoneLine, Status};
use crate::api::nodes::{KnownNode, Nodes};
use crate::api::stopping::{Lost, MayStop};
use crate::ring_change::{RingBuilders, drained_already};

/// How long a node that was started a moment ago may take to be heard of.
const START_MAX: Duration = Duration::from_secs(60);
/// The pause between two looks.
const START_LOOK: Duration = Duration::from_millis(500);
/// More than any policy has copies or fragments.
const DRAINS_MAX: usize = 64;
/// How long it may take to learn whether a silent node is lost.
const LOST_KNOWN_WITHIN: Duration = Duration::from_secs(60);

#[derive(Subcommand, Debug)]
pub(super) enum NodeAction {
    /// Create a single-use join token for a new node. Once it has joined, add its disks with `halo admin device add`.
    Add {
        /// Hours until the token expires.
        #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u64).range(1..=24 * 365))]
        valid_hours: u64,
        /// Write the token to this file, readable only by you, instead of printing it. Copy it to the new node as
        /// `join-token`, next to `node.toml`.
        #[arg(long, value_name = "FILE")]
        token_out: Option<PathBuf>,
    },
    /// Check whether a node can be stopped now without failing writes. Exits with 0 if it can, 1 if not.
    MayStop {
        /// Node id. Defaults to the node on this computer.
        node: Option<u64>,
    },
    /// Move all data off a running or lost node. `halo ring status` shows the progress.
    Drain {
        /// Node id. Defaults to the node on this computer.
        node: Option<u64>,
        /// Wait until the node holds no data.
        #[arg(long, conflicts_with = "dry_run")]
        wait: bool,
        #[command(flatten)]
        how: How,
    },
    /// Remove a drained and stopped node from the cluster. Its id cannot be reused.
    Remove {
        /// Node id.
        node: u64,
        /// Wait until the node's data is re-replicated and other nodes have replaced it as a shard voter.
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        how: How,
    },
}

#[derive(Args, Debug)]
pub(super) struct NewDevices {
    /// Device ids, as in the nodes' configurations. Several devices are added in one ring change.
    #[arg(value_name = "DEVICE", required = true)]
    devices: Vec<u32>,
    /// Weight of each device, which sets its share of the data. Defaults to a weight proportional to its size.
    #[arg(long)]
    weight: Option<f64>,
    /// Zone of the node, such as a room or rack. Set it with the node's first device. Defaults to the node id.
    #[arg(long)]
    zone: Option<u32>,
    /// Region (site) of the node. Set it with the node's first device. Defaults to 1.
    #[arg(long)]
    region: Option<u32>,
    #[command(flatten)]
    how: How,
}

pub(super) async fn node(
    client: &AdminClient,
    reach: &Reach,
    action: NodeAction,
    shown: &Shown,
) -> anyhow::Result<bool> {
    let data = reach.folder();
    let or_own = |node: Option<u64>| {
        let node = node.or_else(|| reach.own_node());
        node.context("specify a node: no cluster node runs on this computer")
    };
    let done = match action {
        NodeAction::Add { valid_hours, token_out } => {
            recovery::join_token(client, valid_hours, token_out, shown).await?;
            return Ok(true);
        }
        NodeAction::MayStop { node } => return may_stop(client, or_own(node)?, shown).await,
        NodeAction::Drain { node, wait, how } => DoneLine {
            done: match wait {
                true => drain_to_the_end(client, data, or_own(node)?, &how).await?,
                false => drain_node(client, data, or_own(node)?, &how).await?,
            },
        },
        NodeAction::Remove { node, wait, how } => remove(client, data, node, wait, &how).await?,
    };
    shown.show(&done, || terminal::line(&done.done))?;
    Ok(true)
}

async fn may_stop(client: &AdminClient, node: u64, shown: &Shown) -> anyhow::Result<bool> {
    let answer = match client.get::<MayStop>(&format!("/v1/nodes/{node}/may-stop")).await {
        Err(AdminError::Refused { status, message }) if status == StatusCode::NOT_FOUND => {
            let state: Status = client.get("/v1/status").await?;
            by_status(node, &state).with_context(|| message)?
        }
        answer => answer?,
    };
    shown.show(&answer, || match answer.reasons.split_first() {
        None => terminal::line(format!(
            "node {node} may be stopped now: the other nodes can handle all writes"
        )),
        Some((first, others)) => {
            terminal::line(format!("node {node} must keep running: {first}"));
            others.iter().for_each(terminal::line);
        }
    })?;
    Ok(answer.may_stop)
}

/// What a process of release 0.1, which is asked until it is upgraded itself, says by its status. `None`: it knows no such
/// node.
fn by_status(node: u64, state: &Status) -> Option<MayStop> {
    state.nodes.iter().find(|line| line.node == node)?;
    let mut reasons: Vec<String> = state.problems.iter().map(|problem| problem.sentence.clone()).collect();
    if state.nodes.len() < 2 {
        reasons.push("there is no other node".to_owned());
    } else if !state.healthy && reasons.is_empty() {
        reasons.push("the cluster is degraded: see `halo admin status`".to_owned());
    }
    Some(MayStop {
        node,
        may_stop: reasons.is_empty(),
        reasons,
    })
}

/// The devices of a lost node leave the rings at once, as failed ones do: nobody reads the copies that they had, so nothing is
/// gained by letting these rest.
async fn drain_node(client: &AdminClient, data: Option<&Path>, node: u64, how: &How) -> anyhow::Result<String> {
    let client = &client.patient();
    let of_node = |device: &Device| device.node == node;
    let source = how.source(client, data);
    let mut rings = RingBuilders::open_undrained(&source, of_node).await?;
    if rings.is_empty() {
        let nodes: Nodes = client.get("/v1/nodes").await?;
        let known = nodes.nodes.iter().find(|known| known.node == node);
        let known = known.with_context(|| format!("no node {node} is known: `halo admin status` lists them"))?;
        if known.removed {
            return Ok(format!("node {node} was removed already"));
        }
        return Ok(drained_already(&format!("node {node}")));
    }
    if !is_lost(client, node).await? {
        return Ok(rings.drain(of_node, &format!("node {node}")).await?.done);
    }
    // The rings may have changed during that wait.
    let mut rings = RingBuilders::open_where(&source, of_node).await?;
    Ok(rings.forget(of_node, &format!("draining lost node {node}")).await?.done)
}

/// One ring change moves one copy of each partition, so a drain may take several.
async fn drain_to_the_end(client: &AdminClient, data: Option<&Path>, node: u64, how: &How) -> anyhow::Result<String> {
    let client = &client.patient();
    for _ in 0..DRAINS_MAX {
        wait_for_rings(client).await?;
        let source = how.source(client, data);
        let rings = RingBuilders::open_undrained(&source, |device: &Device| device.node == node).await?;
        let done = drain_node(client, data, node, how).await?;
        if rings.is_empty() {
            return Ok(format!("node {node} holds no data, and can be removed"));
        }
        terminal::note(done);
    }
    bail!("node {node} still holds data: see `halo ring status`, and repeat the command with --min-part-hours 0")
}

async fn is_lost(client: &AdminClient, node: u64) -> anyhow::Result<bool> {
    let status: Status = client.get("/v1/status").await?;
    if status.nodes.iter().all(|line| line.node != node || line.up) {
        return Ok(false);
    }
    terminal::note(format!(
        "node {node} is unreachable; it counts as lost after 30 s without a response"
    ));
    match client
        .get_within::<Lost>(&format!("/v1/nodes/{node}/lost"), LOST_KNOWN_WITHIN)
        .await
    {
        Ok(found) => Ok(found.lost),
        // A process of release 0.1 does not say.
        Err(AdminError::Refused {
            status: StatusCode::NOT_FOUND,
            ..
        }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn add_devices(
    client: &AdminClient,
    data: Option<&Path>,
    wanted: NewDevices,
    shown: &Shown,
) -> anyhow::Result<()> {
    let source = wanted.how.source(client, data);
    let rings = RingBuilders::open_one(&source).await?;
    let mut numbers = BTreeSet::new();
    for number in &wanted.devices {
        if !is_added(rings.live_device(DeviceId(*number)), &wanted)? {
            numbers.insert(*number);
        }
    }
    if numbers.is_empty() {
        let done = "nothing to add: the ring has these devices already".to_owned();
        let done = DoneLine { done };
        return shown.show(&done, || terminal::line(&done.done));
    }
    let mut rings = rings.at_rest()?;
    let (nodes, status) = known_with(client, &numbers).await?;
    if leave_former_nodes(client, data, &numbers, &wanted.how, &nodes.nodes).await? {
        rings = RingBuilders::open_one(&source).await?.at_rest()?;
    }
    for number in &numbers {
        rings.check_applied(DeviceId(*number))?;
    }
    for builder in rings.builders() {
        // All by the ring as it is, so that equal disks get equal shares.
        let described = numbers
            .iter()
            .map(|number| describe(*number, &wanted, &nodes.nodes, &status, builder));
        for device in described.collect::<anyhow::Result<Vec<_>>>()? {
            builder.add_numbered(device)?;
        }
    }
    let done = DoneLine {
        done: rings.apply(&get_shares(&numbers)).await?.done,
    };
    shown.show(&done, || terminal::line(&done.done))
}

/// Whether the live ring has the device as it is wanted. Refuses when it has it otherwise.
fn is_added(live: Option<&Device>, wanted: &NewDevices) -> anyhow::Result<bool> {
    let Some(device) = live.filter(|device| device.weight > 0.0) else {
        return Ok(false);
    };
    check_place(device, wanted)?;
    if wanted
        .weight
        .is_some_and(|weight| (weight - device.weight).abs() > f64::EPSILON)
    {
        bail!(
            "device {} is in the ring already, with weight {}: omit --weight, or change it with `halo ring FILE \
             set_weight`",
            device.id,
            device.weight
        );
    }
    Ok(true)
}

/// Refuses another zone or region than the node of `known` has.
fn check_place(known: &Device, wanted: &NewDevices) -> anyhow::Result<()> {
    for (level, has, given) in [
        ("zone", known.zone, wanted.zone),
        ("region", known.region, wanted.region),
    ] {
        if let Some(given) = given.filter(|given| *given != has) {
            bail!(
                "node {} is in {level} {has} already, not in {given}: omit --{level}",
                known.node
            );
        }
    }
    Ok(())
}

fn get_shares(numbers: &BTreeSet<u32>) -> String {
    let listed: Vec<String> = numbers.iter().map(u32::to_string).collect();
    match listed.as_slice() {
        [one] => format!("adding device {one}"),
        several => format!("adding devices {}", several.join(", ")),
    }
}

/// Disks that were drained, and then put into another machine under their numbers: a ring knows a number on one node only, so
/// it forgets the former one first. False when there were none.
async fn leave_former_nodes(
    client: &AdminClient,
    data: Option<&Path>,
    numbers: &BTreeSet<u32>,
    how: &How,
    nodes: &[KnownNode],
) -> anyhow::Result<bool> {
    let is_elsewhere = |device: &Device| {
        let home = nodes.iter().find(|node| node.devices.contains(&device.id.0));
        home.is_some_and(|home| home.node != device.node)
    };
    let former = |one: &Device| numbers.contains(&one.id.0) && one.weight == 0.0 && is_elsewhere(one);
    let source = how.source(client, data);
    let mut rings = RingBuilders::open_where(&source, former).await?;
    if rings.is_empty() || how.dry_run() {
        return Ok(false);
    }
    let holds = |number: &&u32| rings.copies_on(|one| one.id.0 == **number && former(one)) > 0;
    if let Some(number) = numbers.iter().find(holds) {
        bail!("device {number} still has copies on its former node: see `halo ring status`");
    }
    rings.forget(former, "removing the device from its former node").await?;
    rings.settled().await?;
    Ok(true)
}

/// The cluster's nodes and status; a node that was started a moment ago may still be opening the devices.
async fn known_with(client: &AdminClient, devices: &BTreeSet<u32>) -> anyhow::Result<(Nodes, Status)> {
    let begun = Instant::now();
    let mut is_told = false;
    loop {
        let nodes: Nodes = client.get("/v1/nodes").await?;
        let status: Status = client.get("/v1/status").await?;
        let is_ready = |device: &u32| {
            let named = nodes.nodes.iter().any(|node| node.devices.contains(device));
            let mut lines = status.devices.iter();
            named && lines.any(|line| line.device == *device && line.problem.is_none())
        };
        if devices.iter().all(is_ready) || begun.elapsed() > START_MAX {
            return Ok((nodes, status));
        }
        if !std::mem::replace(&mut is_told, true) {
            let seconds = START_MAX.as_secs();
            terminal::note(format!("waiting up to {seconds} s for a node to open the devices"));
        }
        tokio::time::sleep(START_LOOK).await;
    }
}

/// A new device as the ring shall have it. Plain function.
fn describe(
    number: u32,
    wanted: &NewDevices,
    nodes: &[KnownNode],
    status: &Status,
    builder: &Builder,
) -> anyhow::Result<Device> {
    if builder.devices().any(|device| device.id.0 == number) {
        bail!("device {number} is in the ring already; change its weight with `halo ring FILE set_weight`");
    }
    let line = status.devices.iter().find(|line| line.device == number);
    if let Some(problem) = line.and_then(|line| line.problem.as_ref()) {
        bail!("device {number} is out of service: {problem}");
    }
    let home = nodes.iter().find(|node| node.devices.contains(&number));
    let home = home.with_context(|| match line.filter(|line| nodes.iter().all(|known| known.node != line.node)) {
        Some(line) => format!(
            "device {number} is on node {}, which has not joined the cluster: write a token from `halo admin node add` into \
             `join-token` next to its node.toml, and restart it",
            line.node
        ),
        None => format!(
            "no node has device {number}: add it to its node's [[storage.devices]] and restart that node"
        ),
    })?;
    let line = line.with_context(|| format!("node {} is unreachable: start it first", home.node))?;
    let sibling = builder.devices().find(|device| device.node == home.node);
    let name = format!("device-{number}");
    let (region, zone) = match sibling {
        Some(sibling) => (sibling.region, sibling.zone),
        None => (
            wanted.region.unwrap_or(1),
            wanted.zone.unwrap_or(u32::try_from(home.node).unwrap_or(u32::MAX)),
        ),
    };
    sibling.map_or(Ok(()), |sibling| check_place(sibling, wanted))?;
    Ok(Device {
        id: DeviceId(number),
        region,
        zone,
        node: home.node,
        address: sibling.map_or(home.blobs.clone(), |sibling| sibling.address.clone()),
        name,
        weight: match wanted.weight {
            Some(weight) => weight,
            None => fair_weight(line.capacity_bytes, status, builder),
        },
        ..Device::default()
    })
}

/// The weight that goes with a capacity, at the ring's own ratio of the two.
#[allow(clippy::cast_precision_loss, reason = "a weight need not be exact to the byte")]
fn fair_weight(capacity_bytes: u64, status: &Status, builder: &Builder) -> f64 {
    let capacity = |device: &Device| {
        let line = status.devices.iter().find(|line| line.device == device.id.0)?;
        (line.capacity_bytes > 0).then_some((device.weight, line.capacity_bytes as f64))
    };
    let known = builder
        .devices()
        .filter(|device| device.weight > 0.0)
        .filter_map(capacity);
    let (weights, bytes) = known.fold((0.0, 0.0), |(weights, bytes), (weight, capacity)| {
        (weights + weight, bytes + capacity)
    });
    if bytes == 0.0 {
        return 100.0;
    }
    (weights / bytes * capacity_bytes as f64 * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests {
    use node::health::DeviceLine;

    use super::*;

    fn builder() -> Builder {
        let mut builder = Builder::new(4, 2, 0).expect("a builder");
        for node in 1..=2_u64 {
            let device = Device {
                region: 1,
                zone: u32::try_from(node).expect("small") * 10,
                node,
                address: format!("10.0.0.{node}:7000"),
                name: "device-0".into(),
                weight: 100.0,
                ..Device::default()
            };
            builder.add(device).expect("added");
        }
        builder
    }

    fn wanted(zone: Option<u32>) -> NewDevices {
        NewDevices {
            devices: Vec::new(),
            weight: None,
            zone,
            region: None,
            how: How::default(),
        }
    }

    fn line(device: u32, node: u64, capacity_bytes: u64) -> DeviceLine {
        DeviceLine {
            device,
            node,
            path: String::new(),
            state: "ok".into(),
            problem: None,
            capacity_bytes,
            used_bytes: 0,
            live_bytes: 0,
            blobs: 0,
            segments: 1,
            corrupt_records: 0,
            compared_ms: None,
        }
    }

    fn status(devices: Vec<DeviceLine>) -> Status {
        Status {
            cluster: String::new(),
            taken_ms: 0,
            healthy: true,
            short_chunks: Some(0),
            lost_chunks: Some(0),
            nodes: Vec::new(),
            devices,
            shards: Vec::new(),
            problems: Vec::new(),
            deleted_streams: Some(0),
            deleted_bytes: Some(0),
            metadata_backup: None,
            last_passes: None,
            lifecycle: None,
            metadata_copies: None,
        }
    }

    fn known(node: u64, devices: &[u32]) -> KnownNode {
        KnownNode {
            node,
            blobs: format!("10.0.0.{node}:7000"),
            devices: devices.to_vec(),
            removed: false,
        }
    }

    #[test]
    fn a_new_disk_gets_its_nodes_zone_and_a_weight_by_its_size() {
        let nodes = [known(1, &[0, 2]), known(2, &[1]), known(3, &[3])];
        let status = status(vec![
            line(0, 1, 1000),
            line(1, 2, 1000),
            line(2, 1, 4000),
            line(3, 3, 500),
        ]);
        let described = |number, zone| describe(number, &wanted(zone), &nodes, &status, &builder());
        let second = described(2, None).expect("known");
        assert_eq!((second.node, second.zone, second.weight), (1, 10, 400.0));
        let elsewhere = described(3, None).expect("known");
        assert_eq!((elsewhere.node, elsewhere.zone, elsewhere.weight), (3, 3, 50.0));
        let said = |number, zone| described(number, zone).expect_err("refused").to_string();
        assert!(said(9, None).contains("[[storage.devices]]"));
        assert!(said(0, None).contains("in the ring already"));
        assert!(said(2, Some(7)).contains("omit --zone"));
        let uninvited = describe(3, &wanted(None), &nodes[..2], &status, &builder()).expect_err("refused");
        assert!(uninvited.to_string().contains("node 3, which has not joined"));
    }

    #[test]
    fn the_same_request_again_is_done_and_another_one_is_refused() {
        let live = builder().devices().next().cloned().expect("a device");
        let asked = |zone, region, weight| {
            let wanted = NewDevices {
                weight,
                region,
                ..wanted(zone)
            };
            is_added(Some(&live), &wanted).map_err(|error| error.to_string())
        };
        assert_eq!(asked(None, None, None), Ok(true));
        assert_eq!(asked(Some(10), Some(1), Some(100.0)), Ok(true));
        for (refused, option) in [
            (asked(Some(11), None, None), "--zone"),
            (asked(None, Some(2), None), "--region"),
            (asked(None, None, Some(50.0)), "--weight"),
        ] {
            assert!(refused.expect_err("refused").contains(option));
        }
        let drained = Device { weight: 0.0, ..live };
        for absent in [None, Some(&drained)] {
            assert!(!is_added(absent, &wanted(None)).expect("not refused here"));
        }
    }

    #[test]
    fn one_disk_is_spoken_of_as_before() {
        assert_eq!(get_shares(&BTreeSet::from([3])), "adding device 3");
        assert_eq!(get_shares(&BTreeSet::from([4, 3])), "adding devices 3, 4");
    }
}
