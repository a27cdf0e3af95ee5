//! How to choose among hosts that are all suitable.

use std::collections::BTreeMap;

use clock::Rng;
use serde::{Deserialize, Serialize};

use super::HostView;

/// Loads are compared in steps of this many thousandths. Concurrent requests see the same loads, and would otherwise all
/// choose the same host.
const LOAD_STEP: u64 = 20;

pub(crate) trait Strategy: Sync {
    /// `hosts` is never empty.
    fn choose<'a>(&self, hosts: &[&'a HostView], rng: &dyn Rng) -> &'a HostView;
}

/// The values of the setting `compute.scheduler`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StrategyName {
    /// The host with the smallest allocated share of its scarcest resource.
    #[default]
    LeastLoaded,
    /// A random host.
    Random,
    /// A random host of the requested zone, or else of a random zone.
    Zone,
}

impl StrategyName {
    pub(crate) fn strategy(self) -> &'static dyn Strategy {
        match self {
            Self::LeastLoaded => &LeastLoaded,
            Self::Random => &Random,
            Self::Zone => &RandomInZone,
        }
    }
}

struct LeastLoaded;

impl Strategy for LeastLoaded {
    fn choose<'a>(&self, hosts: &[&'a HostView], rng: &dyn Rng) -> &'a HostView {
        let lowest = &grouped(hosts, |host| (host.load() / LOAD_STEP, host.placed))[0];
        Random.choose(lowest, rng)
    }
}

struct Random;

impl Strategy for Random {
    fn choose<'a>(&self, hosts: &[&'a HostView], rng: &dyn Rng) -> &'a HostView {
        hosts[rng.u64() as usize % hosts.len()]
    }
}

struct RandomInZone;

impl Strategy for RandomInZone {
    fn choose<'a>(&self, hosts: &[&'a HostView], rng: &dyn Rng) -> &'a HostView {
        let zones = grouped(hosts, HostView::zone);
        Random.choose(&zones[rng.u64() as usize % zones.len()], rng)
    }
}

/// The hosts with equal keys, in the order of the keys.
fn grouped<'a, K: Ord>(hosts: &[&'a HostView], key: fn(&'a HostView) -> K) -> Vec<Vec<&'a HostView>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for host in hosts {
        groups.entry(key(host)).or_default().push(*host);
    }
    groups.into_values().collect()
}
