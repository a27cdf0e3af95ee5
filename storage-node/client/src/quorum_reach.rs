//! Checks whether writes can reach a quorum while some devices are unavailable (DUR-1). It places chunks as writers do, with a
//! handoff for each unavailable device.

use std::collections::BTreeSet;

use ids::DeviceId;
use ring::Ring;

use crate::domains::{Domain, Domains};
use crate::erasure::{Code, FragmentRule, take_handoff};

/// Handoffs that a chunk's write may use and its read asks first, for each replica.
pub const HANDOFFS_PER_REPLICA: usize = 2;

/// In how many partitions a write would be refused if only the devices were there of which `serves` says so. `code` is
/// that of a policy which keeps fragments. Plain function.
pub fn partitions_without_quorum(ring: &Ring, code: Option<Code>, serves: impl Fn(DeviceId) -> bool) -> usize {
    let domains = Domains::of(ring);
    let domain_of = |id: DeviceId| ring.device(id).map(|device| domains.domain(device));
    let takes_writes = |partition| {
        let row = ring.primaries(partition);
        let Some(code) = code else {
            let there = row.iter().copied().filter(|id| serves(*id));
            let mut homes: BTreeSet<Domain> = there.filter_map(domain_of).collect();
            if homes.len() < domains.required {
                homes.extend(ring.handoffs(partition).filter(|id| serves(*id)).filter_map(domain_of));
            }
            return homes.len() >= domains.required;
        };
        let serving = |id: &DeviceId| domain_of(*id).filter(|_| serves(*id));
        let mut held: Vec<Domain> = row.iter().filter_map(serving).collect();
        // Handoffs take long to put in order.
        if held.len() < row.len() {
            let spares = ring.handoffs(partition).take(HANDOFFS_PER_REPLICA * row.len());
            let mut spares: Vec<Domain> = spares.filter_map(|id| serving(&id)).collect();
            for _ in held.len()..row.len() {
                held.extend(take_handoff(&mut spares, |domain| *domain, &held));
            }
        }
        FragmentRule::new(code, domains.count).met((0_u8..).zip(held))
    };
    ring.partition_ids()
        .filter(|partition| !takes_writes(*partition))
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring(nodes: u32, replicas: usize) -> Ring {
        in_zones(&(0..nodes).collect::<Vec<_>>(), replicas)
    }

    fn in_zones(zones: &[u32], replicas: usize) -> Ring {
        let mut builder = ring::Builder::new(6, replicas, 0).unwrap();
        for (number, zone) in (0_u32..).zip(zones) {
            let device = ring::Device {
                region: 1,
                zone: *zone,
                node: u64::from(number) + 1,
                address: format!("127.0.0.1:{}", 7000 + number),
                name: "d0".into(),
                weight: 1.0,
                ..ring::Device::default()
            };
            builder.add(device).unwrap();
        }
        builder.rebalance(1, 1).unwrap();
        builder.ring().unwrap()
    }

    #[test]
    fn dur_1_copies_need_a_majority() {
        let without =
            |nodes, gone: &[u32]| partitions_without_quorum(&ring(nodes, 3), None, |id| !gone.contains(&id.0));
        assert_eq!(without(3, &[0]), 0);
        assert_eq!(without(3, &[0, 1]), 64);
        assert_eq!(without(5, &[0, 1]), 0, "handoffs take them");
    }

    /// Writers ask for two zones where the ring has three: a node that may stop by its number alone would end all writes.
    #[test]
    fn dur_1_copies_need_different_zones_where_there_are_enough() {
        let racks = in_zones(&[1, 2, 3, 3], 3);
        let without = |gone: &[u32]| partitions_without_quorum(&racks, None, |id| !gone.contains(&id.0));
        assert_eq!((without(&[0]), without(&[0, 1]), without(&[2, 3])), (0, 64, 0));
    }

    #[test]
    fn dur_1_fragments_need_one_more_than_gives_the_chunk_back() {
        let code = Code::new(2, 1);
        let without =
            |nodes, gone: &[u32]| partitions_without_quorum(&ring(nodes, 3), code, |id| !gone.contains(&id.0));
        assert_eq!((without(3, &[]), without(3, &[0]), without(4, &[0])), (0, 64, 0));
    }
}
