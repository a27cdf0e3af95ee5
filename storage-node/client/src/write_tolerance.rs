//! Computes how many nodes may fail while a policy still accepts writes (DUR-1), from the disks in each failure domain.
//!
//! Handoffs come from the domains with the fewest copies, so the result does not depend on the partition. This assumes that the
//! ring spreads fragments as far as its domains allow; one whose weights prevent that may survive less.

use std::collections::BTreeMap;

use ring::{Device, Ring};

use crate::domains::{Domain, Domains};
use crate::erasure::{Code, FragmentRule};

/// No more failures are counted: the metadata survives two at most.
const FAILURES_MAX: usize = 3;

/// The disks on which a policy can write.
#[derive(Clone, Debug)]
pub struct WriteTargets {
    /// For each domain, the number of disks of each of its nodes, largest first.
    domains: Vec<Vec<usize>>,
    /// With disks in so many domains every write succeeds.
    enough_domains: usize,
    fragments: Option<(Code, FragmentRule)>,
}

impl WriteTargets {
    /// For whole copies, which need `required` of the domains. `nodes` has each domain's number of nodes.
    #[must_use]
    pub fn of_copies(nodes: impl Iterator<Item = usize>, required: usize) -> Self {
        Self {
            domains: nodes.map(|count| vec![1; count]).collect(),
            enough_domains: required,
            fragments: None,
        }
    }

    /// Of a ring, in which only some devices are `writable`. `code` is that of an erasure-coded policy.
    pub fn of_ring(ring: &Ring, code: Option<Code>, writable: impl Fn(&Device) -> bool) -> Self {
        let rule = Domains::of(ring);
        let mut domains: BTreeMap<Domain, BTreeMap<u64, usize>> = BTreeMap::new();
        for device in ring.devices().filter(|device| device.weight > 0.0 && writable(device)) {
            *domains
                .entry(rule.domain(device))
                .or_default()
                .entry(device.node)
                .or_default() += 1;
        }
        let largest_first = |nodes: BTreeMap<u64, usize>| {
            let mut disks: Vec<usize> = nodes.into_values().collect();
            disks.sort_unstable_by(|one, other| other.cmp(one));
            disks
        };
        Self {
            domains: domains.into_values().map(largest_first).collect(),
            enough_domains: code.map_or(rule.required, |code| code.data() + 1),
            fragments: code.map(|code| (code, FragmentRule::new(code, rule.count))),
        }
    }

    /// How many nodes may fail, whichever they are; at most three. `None` if writes fail already.
    #[must_use]
    pub fn spare_nodes(&self) -> Option<usize> {
        let mut failed = vec![0; self.domains.len()];
        let survives =
            |count: &usize| self.domains.len() >= self.enough_domains + count || self.survives(&mut failed, 0, *count);
        (0..=FAILURES_MAX).take_while(survives).last()
    }

    /// Whether writes succeed without the `failed` largest nodes of each domain, and `more` in the domains `from` on.
    fn survives(&self, failed: &mut [usize], from: usize, more: usize) -> bool {
        if more == 0 {
            let left = self.domains.iter().zip(failed);
            let left = left.map(|(nodes, failed)| nodes.iter().skip(*failed).sum());
            return self.accepts(&Vec::from_iter(left.filter(|disks| *disks > 0)));
        }
        !self.domains.is_empty()
            && (from..failed.len()).all(|domain| {
                failed[domain] += 1;
                let survives = self.survives(failed, domain, more - 1);
                failed[domain] -= 1;
                survives
            })
    }

    /// `disks` has their number in each domain.
    fn accepts(&self, disks: &[usize]) -> bool {
        disks.len() >= self.enough_domains
            || self.fragments.is_some_and(|(code, rule)| {
                let round = |round| (0..disks.len()).filter(move |domain| disks[*domain] > round);
                rule.met(code.numbers().zip((0..code.fragments()).flat_map(round)))
            })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::partitions_without_quorum;

    fn ring(zones: &[u32], disks: u32, replicas: usize) -> Ring {
        let mut builder = ring::Builder::new(5, replicas, 0).unwrap();
        builder.set_overload(1.0).unwrap();
        for (node, zone) in (1..).zip(zones) {
            for disk in 0..disks {
                let device = Device {
                    zone: *zone,
                    node,
                    address: format!("127.0.0.1:{}", 7000 + node),
                    name: format!("d{disk}"),
                    weight: 1.0,
                    ..Device::default()
                };
                builder.add(device).unwrap();
            }
        }
        builder.rebalance(1, 1).unwrap();
        builder.ring().unwrap()
    }

    #[test]
    fn dur_1_the_count_agrees_with_placing_a_write_in_every_partition() {
        let layouts: [&[u32]; 9] = [
            &[1, 1, 2, 2, 3, 3, 4, 4],
            &[1, 1, 1, 2, 2, 2, 3, 3, 3],
            &[1, 2, 3],
            &[1, 2, 3, 4],
            &[1, 1, 2, 3],
            &[1, 2, 3, 4, 5],
            &[1, 1, 2, 2, 3, 3],
            &[1, 2, 3, 4, 5, 6],
            &[1, 2, 3, 4, 5, 6, 7],
        ];
        for (zones, disks) in layouts.into_iter().flat_map(|zones| [(zones, 2), (zones, 3)]) {
            for code in [None, Code::new(2, 1), Code::new(4, 2)] {
                let ring = ring(zones, disks, code.map_or(3, Code::fragments));
                let fails = |down: &u32| {
                    let serves = |id| down & (1 << (ring.device(id).unwrap().node - 1)) == 0;
                    partitions_without_quorum(&ring, code, serves) > 0
                };
                let sets = (0..1_u32 << zones.len()).filter(|down| down.count_ones() <= 3);
                let fatal: BTreeSet<u32> = sets.filter(fails).map(u32::count_ones).collect();
                let spare = fatal.first().map_or(Some(3), |count| (*count as usize).checked_sub(1));
                let found = WriteTargets::of_ring(&ring, code, |_| true).spare_nodes();
                assert!(
                    found == spare,
                    "{zones:?} with {disks} disks, {code:?}: {found:?}, not {spare:?}"
                );
            }
        }
    }
}
