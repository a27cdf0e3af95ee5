//! Computes which disks hold partitions in the live rings, and what a ring change is waiting for. Pure functions.

use std::collections::BTreeSet;

use blobs::DeviceState;
use client::{LiveRing, LiveRings};
use ids::DeviceId;
use ring::Ring;
use wire::status::NodeStatus;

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
    use std::sync::Arc;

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

    #[test]
    fn a_drain_is_finished_when_the_disk_has_no_partitions() {
        assert!(replicas_to_drain(&draining(false).current) > 0);
        assert_eq!(replicas_to_drain(&draining(true).current), 0);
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
