//! Decides whether enough fragments of a chunk are synced (DUR-1). Pure logic.
//!
//! A write needs at least k+1 different fragments on different devices. They must also either span as many failure domains as
//! possible (k+1, or all that exist), or leave k fragments after the loss of any one domain. Neither rule is sufficient alone:
//! a few nodes with many disks each do not have k+1 domains, and requiring all domains would stop writes as soon as one node is
//! down.

use std::collections::{BTreeMap, BTreeSet};

use super::Code;

/// The rule of one ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FragmentRule {
    data: usize,
    domains: usize,
}

impl FragmentRule {
    /// For chunks of `code` on a ring of `domains` failure domains.
    #[must_use]
    pub fn new(code: Code, domains: usize) -> Self {
        Self {
            data: code.data(),
            domains: domains.min(code.data() + 1),
        }
    }

    /// How many different fragments it takes at least.
    #[must_use]
    pub fn fragments(self) -> usize {
        self.data + 1
    }

    /// DUR-1: whether these are enough: fragments, each with the domain of a device of its own.
    pub fn met<D: Ord + Copy>(self, held: impl IntoIterator<Item = (u8, D)>) -> bool {
        let held: BTreeSet<(u8, D)> = held.into_iter().collect();
        let domains: BTreeSet<D> = held.iter().map(|(_, domain)| *domain).collect();
        let without = |lost: Option<D>| {
            let left = held.iter().filter(|(_, domain)| Some(*domain) != lost);
            left.map(|(number, _)| *number).collect::<BTreeSet<u8>>().len()
        };
        let survives = || domains.iter().all(|lost| without(Some(*lost)) >= self.data);
        without(None) > self.data && (spanned(&held, &domains) >= self.domains || survives())
    }
}

/// Takes the first of the `handoffs` whose domain has the fewest fragments. `used` has the domain of each fragment that is stored or
/// being sent. The ring's own order counts those on failed devices too, so its next handoff may not complete a quorum.
pub fn take_handoff<H, D: Eq>(handoffs: &mut Vec<H>, domain_of: impl Fn(&H) -> D, used: &[D]) -> Option<H> {
    let fragments = |at: &usize| {
        used.iter()
            .filter(|domain| **domain == domain_of(&handoffs[*at]))
            .count()
    };
    let best = (0..handoffs.len()).min_by_key(fragments)?;
    Some(handoffs.remove(best))
}

/// How many domains can each contribute a different fragment. A slow device and its handoff both get the same one.
fn spanned<D: Ord + Copy>(held: &BTreeSet<(u8, D)>, domains: &BTreeSet<D>) -> usize {
    let mut contributors = BTreeMap::new();
    for domain in domains {
        assign(*domain, held, &mut contributors, &mut BTreeSet::new());
    }
    contributors.len()
}

/// One step of a bipartite matching: gives `domain` a fragment, if need be one whose domain can take another.
fn assign<D: Ord + Copy>(
    domain: D,
    held: &BTreeSet<(u8, D)>,
    contributors: &mut BTreeMap<u8, D>,
    tried: &mut BTreeSet<u8>,
) -> bool {
    for (fragment, _) in held.iter().filter(|(_, home)| *home == domain) {
        let other = contributors.get(fragment).copied();
        if tried.insert(*fragment) && other.is_none_or(|other| assign(other, held, contributors, tried)) {
            contributors.insert(*fragment, domain);
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn met(domains: usize, held: &[(u8, u32)]) -> bool {
        FragmentRule::new(Code::new(4, 2).unwrap(), domains).met(held.iter().copied())
    }

    #[test]
    fn dur_1_k_fragments_are_never_enough_and_one_fragment_twice_counts_once() {
        assert!(!met(6, &[(0, 0), (1, 1), (2, 2), (3, 3)]));
        assert!(!met(6, &[(0, 0), (1, 1), (2, 2), (3, 3), (3, 4)]));
        assert!(met(6, &[(0, 0), (1, 1), (2, 2), (3, 3), (4, 4)]));
    }

    #[test]
    fn dur_1_a_second_copy_of_a_fragment_adds_no_domain() {
        let rule = FragmentRule::new(Code::new(2, 1).unwrap(), 4);
        assert!(!rule.met([(0, 2), (1, 2), (2, 3), (2, 4)]));
        assert!(rule.met([(0, 2), (1, 2), (2, 3), (0, 4)]));
    }

    #[test]
    fn dur_1_five_fragments_stand_in_all_of_three_domains_or_survive_the_loss_of_one() {
        assert!(met(3, &[(0, 0), (1, 0), (2, 1), (3, 1), (4, 2)]));
        // Two nodes of three: either may be lost next, and would take three fragments along.
        assert!(!met(3, &[(0, 0), (1, 0), (2, 0), (3, 1), (4, 1), (5, 1)]));
        // Three nodes of four.
        assert!(met(4, &[(0, 0), (1, 0), (2, 1), (3, 1), (4, 2), (5, 2)]));
        assert!(!met(4, &[(0, 0), (1, 0), (2, 1), (3, 1), (4, 2)]));
    }
}
