//! Checks that a node has the disks that a ring expects on it. No other check detects device numbers that are swapped between
//! two configurations: small objects still work, because they are stored in the metadata, while larger ones find no disk.

use std::collections::{BTreeMap, BTreeSet};

use ids::{DeviceId, NodeId};
use ring::Ring;

/// Disks of a node that a ring expects on other ones; nothing may be written before that is corrected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.told())]
pub struct WrongDisks {
    node: NodeId,
    /// The disks that are configured here, and where they belong.
    elsewhere: BTreeMap<DeviceId, NodeId>,
    /// The disks that belong here and are not configured.
    missing: BTreeSet<DeviceId>,
}

impl WrongDisks {
    fn told(&self) -> String {
        let Self {
            node,
            elsewhere,
            missing,
        } = self;
        let wrong = elsewhere
            .iter()
            .map(|(device, home)| format!("device {device} on node {home}"));
        let mut told = format!(
            "the ring expects {}, but it is configured here, on node {node}",
            listed(wrong)
        );
        if !missing.is_empty() {
            told += &format!(
                "; here it expects device {}",
                listed(missing.iter().map(ToString::to_string))
            );
        }
        let first = elsewhere.keys().next().map(ToString::to_string).unwrap_or_default();
        told + &format!(
            ": correct the numbers in `[[storage.devices]]`. Drain a disk before moving it to another node: `halo \
             admin device drain {first}`"
        )
    }
}

fn listed(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}

/// The node on which a ring expects a device; `None` where the device may be anywhere, because it is to hold nothing.
#[must_use]
pub fn home_by_ring(ring: &Ring, device: DeviceId) -> Option<NodeId> {
    let known = ring.device(device).filter(|device| device.weight > 0.0);
    known.map(|device| NodeId(device.node))
}

/// Compares the disks that a node has configured with those that a ring expects on it. One that is not configured is no
/// fault by itself: it may have been taken out. Plain function.
///
/// # Errors
/// [`WrongDisks`], when one belongs to another node.
pub fn check_disks(ring: &Ring, node: NodeId, configured: &[DeviceId]) -> Result<(), WrongDisks> {
    let homes = configured
        .iter()
        .filter_map(|device| Some((*device, home_by_ring(ring, *device)?)));
    let elsewhere: BTreeMap<DeviceId, NodeId> = homes.filter(|(_, home)| *home != node).collect();
    if elsewhere.is_empty() {
        return Ok(());
    }
    let expected = ring
        .devices()
        .filter(|device| home_by_ring(ring, device.id) == Some(node));
    let missing = expected.map(|device| device.id).filter(|id| !configured.contains(id));
    Err(WrongDisks {
        node,
        elsewhere,
        missing: missing.collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring(weight_of_the_second: f64) -> Ring {
        let mut builder = ring::Builder::new(4, 1, 0).unwrap();
        for (number, weight) in [(0_u32, 1.0), (1, weight_of_the_second)] {
            let device = ring::Device {
                region: 1,
                zone: number,
                node: u64::from(number) + 1,
                address: format!("10.0.0.{}:7001", number + 1),
                name: "d0".into(),
                weight,
                ..ring::Device::default()
            };
            builder.add(device).unwrap();
        }
        builder.rebalance(1, 1).unwrap();
        builder.ring().unwrap()
    }

    #[test]
    fn two_disks_that_are_swapped_between_configurations_are_named_with_their_places() {
        let ring = ring(1.0);
        let check = |node, devices: &[u32]| {
            let devices: Vec<DeviceId> = devices.iter().copied().map(DeviceId).collect();
            check_disks(&ring, NodeId(node), &devices).map_err(|wrong| wrong.to_string())
        };
        for right in [&[0][..], &[], &[0, 7]] {
            assert_eq!(check(1, right), Ok(()), "{right:?}");
        }
        let said = check(1, &[1]).unwrap_err();
        for words in [
            "device 1 on node 2",
            "here it expects device 0",
            "`[[storage.devices]]`",
            "device drain 1",
        ] {
            assert!(said.contains(words), "{said}");
        }
        let copied = check(9, &[0, 1]).unwrap_err();
        assert!(
            copied.contains("device 0 on node 1, device 1 on node 2") && !copied.contains("here it expects"),
            "{copied}"
        );
    }

    #[test]
    fn a_disk_that_was_drained_may_be_anywhere() {
        assert_eq!(check_disks(&ring(0.0), NodeId(1), &[DeviceId(0), DeviceId(1)]), Ok(()));
    }
}
