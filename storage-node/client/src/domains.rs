//! Which devices count as different failure domains, and in how many domains a write must be synced (DUR-1).
//!
//! **Failure domain.** The widest level (region, zone or node) of which the ring has at least as many as it has replicas. If
//! the ring has fewer nodes than replicas, it is the node. So a ring over three zones acknowledges only writes that are synced
//! in two zones, and a ring over two zones keeps working when one of them is down.
//!
//! **Quorum.** A majority of the replicas, in different domains. A ring with fewer domains than that requires a copy in each
//! domain it has: one node with three disks acknowledges after one copy, and `halo up --nodes 1` reports this.

use std::collections::BTreeSet;

use ring::{Device, Ring};

/// A failure domain: region, zone and node, the finer ones zero when they do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Domain {
    region: u32,
    zone: u32,
    node: u64,
}

impl From<(u32, u32, u64)> for Domain {
    fn from((region, zone, node): (u32, u32, u64)) -> Self {
        Self { region, zone, node }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Level {
    Region,
    Zone,
    Node,
}

/// The failure domains of a ring.
#[derive(Clone, Copy, Debug)]
pub struct Domains {
    level: Level,
    /// How many there are.
    pub count: usize,
    /// In how many of them a chunk must be synced before it is acknowledged.
    pub required: usize,
}

impl Domains {
    /// Those of a ring.
    #[must_use]
    pub fn of(ring: &Ring) -> Self {
        let count = |level| {
            let active = ring.devices().filter(|device| device.weight > 0.0);
            active
                .map(|device| domain(level, device))
                .collect::<BTreeSet<_>>()
                .len()
        };
        let spread = [Level::Region, Level::Zone]
            .into_iter()
            .find(|level| count(*level) >= ring.replicas());
        let level = spread.unwrap_or(Level::Node);
        let (count, majority) = (count(level), ring.replicas() / 2 + 1);
        Self {
            level,
            count,
            required: majority.min(count).max(1),
        }
    }

    /// The one that a device is in.
    #[must_use]
    pub fn domain(&self, device: &Device) -> Domain {
        domain(self.level, device)
    }
}

fn domain(level: Level, device: &Device) -> Domain {
    match level {
        Level::Region => (device.region, 0, 0).into(),
        Level::Zone => (device.region, device.zone, 0).into(),
        Level::Node => (device.region, device.zone, device.node).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn domains(devices: &[(u32, u32, u64)]) -> (Level, usize) {
        let mut builder = ring::Builder::new(4, 3, 0).unwrap();
        for (n, (region, zone, node)) in devices.iter().enumerate() {
            let device = Device {
                region: *region,
                zone: *zone,
                node: *node,
                address: format!("127.0.0.1:{}", 1000 + node),
                name: format!("d{n}"),
                weight: 1.0,
                ..Device::default()
            };
            builder.add(device).unwrap();
        }
        builder.rebalance(1, 1).unwrap();
        let found = Domains::of(&builder.ring().unwrap());
        (found.level, found.required)
    }

    #[test]
    fn dur_1_three_nodes_need_two_copies() {
        assert_eq!(domains(&[(1, 1, 1), (1, 1, 2), (1, 1, 3)]), (Level::Node, 2));
    }

    #[test]
    fn dur_1_one_node_with_three_disks_needs_one_copy() {
        assert_eq!(domains(&[(1, 1, 1), (1, 1, 1), (1, 1, 1)]), (Level::Node, 1));
    }

    #[test]
    fn dur_1_three_zones_need_two_zones() {
        let found = domains(&[(1, 1, 1), (1, 2, 2), (1, 3, 3), (1, 3, 4)]);
        assert_eq!(found, (Level::Zone, 2));
    }

    #[test]
    fn two_zones_go_on_when_one_is_down() {
        let found = domains(&[(1, 1, 1), (1, 1, 2), (1, 2, 3), (1, 2, 4)]);
        assert_eq!(found, (Level::Node, 2));
    }
}
