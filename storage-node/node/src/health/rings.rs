//! What the live rings say about disks and nodes: who holds partitions, and what a ring change waits for. Plain functions.
//!
//! Partitions count, not weights: a drain can take several steps, and a failed disk keeps the partitions that no other can take.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blobs::DeviceState;
use client::{LiveRing, LiveRings};
use ids::{DeviceId, NodeId};
use ring::Ring;
use wire::status::NodeStatus;

/// How far the drain of a node is whose disks have no weight in any ring.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drain {
    /// Partition replicas that the current rings still assign to it.
    pub assigned: u64,
    /// Whether a ring change in progress still moves copies off it.
    pub moving: bool,
}

fn replicas(ring: &Ring) -> impl Iterator<Item = DeviceId> + '_ {
    let replicas = ring.partition_ids().flat_map(|partition| ring.primaries(partition));
    replicas.copied()
}

/// Whether a ring assigns any partition to a device.
#[must_use]
pub fn holds_partitions(ring: &Ring, device: DeviceId) -> bool {
    replicas(ring).any(|holder| holder == device)
}

/// The partition replicas that a ring still assigns to disks without weight.
#[must_use]
pub fn replicas_to_drain(live: &LiveRing) -> u64 {
    let devices = live.whole.devices().filter(|device| device.weight == 0.0);
    let drained: BTreeSet<DeviceId> = devices.map(|device| device.id).collect();
    replicas(&live.ring).filter(|id| drained.contains(id)).count() as u64
}

/// Those of `nodes` whose disks have no weight in any ring; none while no ring is known.
pub(super) fn drains(rings: &[Arc<LiveRings>], nodes: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, Drain> {
    let devices = rings.iter().flat_map(|live| live.current.whole.devices());
    let weighted: BTreeSet<u64> = devices.filter(|one| one.weight > 0.0).map(|one| one.node).collect();
    let on_node = |ring: &Ring, node: NodeId| {
        let homes = replicas(ring).filter_map(|device| ring.device(device));
        homes.filter(|device| device.node == node.0).count() as u64
    };
    let drain = |node| {
        let mut previous = rings.iter().filter_map(|live| live.previous.as_ref());
        Drain {
            assigned: rings.iter().map(|live| on_node(&live.current.ring, node)).sum(),
            moving: previous.any(|previous| on_node(&previous.ring, node) > 0),
        }
    };
    let drained = nodes.filter(|node| !weighted.is_empty() && !weighted.contains(&node.0));
    drained.map(|node| (node, drain(node))).collect()
}

/// What follows "node N is unreachable" for a node without weight.
pub(super) fn unreachable_drain(node: NodeId, drain: Drain) -> String {
    let remove = format!("if it is permanently gone, run `halo admin node remove {node} --wait`");
    match (drain.assigned, drain.moving) {
        (0, false) => format!(" and has no data assigned in any ring: {remove}; if not, start it"),
        (0, true) => format!(", and its drain is not finished: start it, and do not wipe its disks; {remove}"),
        (assigned, _) => format!(
            ", and its drain is not finished, with {assigned} partition replicas still assigned to it: start it, and do not \
             wipe its disks; whether it is back or permanently gone, run `halo admin node drain {node}` again"
        ),
    }
}

/// The failed devices whose copies the change in progress creates elsewhere.
pub(super) fn being_replaced(live: &LiveRings) -> BTreeSet<u32> {
    let mut devices = live.state.made_anew();
    // These failed before the change, when no other device could take their partitions.
    if let Some(previous) = &live.previous {
        let failed = live.state.current.failed.iter();
        devices.extend(failed.filter(|id| holds_partitions(&previous.ring, DeviceId(**id))));
    }
    devices
}

/// Why a device cannot receive its copies, and the fix. Such a device cannot report that itself.
#[must_use]
pub fn cannot_receive<'a>(device: DeviceId, reports: impl Iterator<Item = &'a NodeStatus>) -> Option<String> {
    let statuses = reports.flat_map(|report| &report.devices);
    let mut usages = statuses.filter(|one| one.device == device).flat_map(|one| &one.usage);
    (!usages.any(|usage| usage.state == DeviceState::Ok)).then(|| {
        format!(
            "device {device} is offline: bring it back, or run `halo admin device fail {device}`; if that does not help, \
             put an empty disk in its place and run `halo admin device replace {device}`"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two copies on three nodes. Node 3 has lost its weight; its partitions have moved if `rebalanced`.
    fn draining(rebalanced: bool) -> LiveRings {
        let mut builder = ring::Builder::new(4, 2, 1).unwrap();
        for node in 1..=3 {
            let device = ring::Device {
                node,
                address: format!("127.0.0.1:{}", 7000 + node),
                name: "d0".into(),
                weight: 1.0,
                ..ring::Device::default()
            };
            builder.add(device).unwrap();
        }
        builder.rebalance(10, 1).unwrap();
        builder.set_weight(DeviceId(2), 0.0).unwrap();
        if rebalanced {
            builder.rebalance(12, 1).unwrap();
        } else {
            builder.refill(10, 1).unwrap();
        }
        LiveRings::only(Arc::new(builder.ring().unwrap()))
    }

    fn said(live: LiveRings) -> String {
        let found = drains(&[Arc::new(live)], (1..=3).map(NodeId));
        assert_eq!(found.len(), 1);
        unreachable_drain(NodeId(3), found[&NodeId(3)])
    }

    /// An operator who wiped the node on that advice left objects with one copy.
    #[test]
    fn a_half_drained_node_is_not_said_to_have_no_data() {
        let (half, mut done) = (draining(false), draining(true));
        let left = replicas_to_drain(&half.current);
        assert!(left > 0 && replicas_to_drain(&done.current) == 0);
        let previous = half.current.clone();
        assert!(said(half).contains(&format!("not finished, with {left} partition replicas")));
        assert!(said(draining(true)).contains("no data assigned"));
        done.previous = Some(previous);
        assert!(said(done).contains("not finished: start it"));
    }

    #[test]
    fn a_disk_that_failed_before_the_change_is_being_replaced_if_it_had_kept_partitions() {
        let mut live = draining(true);
        live.previous = Some(draining(false).current);
        live.state.current.failed.insert(2);
        live.state.previous = Some(live.state.current.clone());
        assert_eq!(being_replaced(&live), BTreeSet::from([2]));
        live.previous = Some(live.current.clone());
        assert_eq!(being_replaced(&live), BTreeSet::new());
    }
}
