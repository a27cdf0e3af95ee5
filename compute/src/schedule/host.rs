//! A host as the scheduler and the API see it.

use std::sync::Arc;

use super::{Amount, Requirements};
use crate::rows::names::Part;
use crate::rows::{Aggregate, DEFAULT_ZONE, Host};

/// All projects avoid a host once starts of this many have failed there. One alone may only have an invalid kernel, and
/// must not steer the servers of others.
pub(crate) const FAILED_PROJECTS_MAX: usize = 2;

#[derive(Clone, Debug, Default)]
pub(crate) struct HostView {
    pub(crate) name: String,
    pub(crate) row: Arc<Host>,
    pub(crate) aggregates: Vec<Arc<Aggregate>>,
    /// Its agent polls, and it is neither forced down nor lost.
    pub(crate) alive: bool,
    /// The projects whose VMs recently failed to start there.
    pub(crate) failed_projects: Vec<String>,
    /// Its physical networks, as features.
    pub(crate) connections: Vec<String>,
    /// Its capacity.
    pub(crate) most: Amount,
    /// What is allocated to servers.
    pub(crate) used: Amount,
    /// Servers that the current request has placed here.
    pub(crate) placed: usize,
}

impl HostView {
    pub(crate) fn zone(&self) -> &str {
        self.aggregates
            .iter()
            .find_map(|aggregate| aggregate.zone())
            .unwrap_or(DEFAULT_ZONE)
    }

    /// The `host_status` of its servers.
    pub(crate) fn status(&self) -> &'static str {
        match (self.row.forced_down, self.row.disabled, self.alive) {
            (true, ..) => "DOWN",
            (_, true, _) => "MAINTENANCE",
            (.., true) => "UP",
            _ => "UNKNOWN",
        }
    }

    /// The values of the matching keys in its aggregates' metadata.
    pub(super) fn metadata(&self, matches: impl Fn(&str) -> bool) -> Vec<&str> {
        let items = self.aggregates.iter().flat_map(|aggregate| &aggregate.metadata);
        items
            .filter(|(key, _)| matches(key))
            .map(|(_, value)| value.as_str())
            .collect()
    }

    pub(super) fn missing(&self, required: &Requirements) -> Vec<String> {
        let mut missing = required.missing(&self.row.features);
        missing.retain(|need| !self.connections.contains(need));
        missing
    }

    pub(crate) fn release(&mut self, amount: Amount) {
        for part in Part::ALL {
            *self.used.part_mut(part) = self.used.part(part).saturating_sub(amount.part(part));
        }
    }

    pub(super) fn is_avoided_by(&self, project: &str) -> bool {
        self.failed_projects.len() >= FAILED_PROJECTS_MAX || self.failed_projects.iter().any(|failed| failed == project)
    }

    pub(super) fn fits(&self, need: Amount) -> bool {
        let free = |part| self.most.part(part).saturating_sub(self.used.part(part));
        Part::ALL.into_iter().all(|part| need.part(part) <= free(part))
    }

    /// The allocated share of its scarcest resource, in thousandths.
    pub(super) fn load(&self) -> u64 {
        let share = |part| self.used.part(part).saturating_mul(1000) / self.most.part(part).max(1);
        Part::ALL.into_iter().map(share).max().unwrap_or(0)
    }
}
