//! Chooses a server's host, as a pure function of the request and the hosts:
//!
//! ```text
//! all hosts -> filters (hard rules) -> preferences (recent failures, soft groups) -> strategy -> one host
//! ```

mod amount;
mod filters;
mod host;
mod strategy;

use std::collections::{BTreeMap, BTreeSet};

use clock::Rng;
use compute_protocol::{ACTIONS_FEATURE, DEVICES_FEATURE, Hardware, VOLUMES_FEATURE};

pub(crate) use amount::Amount;
pub(crate) use filters::NoHost;
pub(crate) use host::{FAILED_PROJECTS_MAX, HostView};
pub(crate) use strategy::Strategy;
pub use strategy::StrategyName;

use crate::flavor::Flavor;
use crate::rows::{GroupPolicy, Image};

/// What a host must support for a VM.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requirements {
    pub(crate) hardware: Hardware,
    /// The features that its ports need.
    pub(crate) network: BTreeSet<String>,
    /// An agent of release 0.2 would ignore a part of it.
    pub(crate) new_agent: bool,
    pub(crate) volumes: bool,
    /// It has device tags, or more volumes than an agent of release 0.3 takes.
    pub(crate) devices: bool,
    /// What a migration or a lease needs.
    pub(crate) moving: Vec<String>,
}

impl Requirements {
    pub(crate) fn of(flavor: &Flavor, image: &Image, has_password: bool, mut network: BTreeSet<String>) -> Self {
        network.extend(flavor.nic_feature());
        Self {
            hardware: image.hardware,
            network,
            new_agent: has_password || flavor.needs_new_agent() || image.needs_new_agent(),
            volumes: false,
            devices: false,
            moving: Vec::new(),
        }
    }

    pub(crate) fn missing(&self, features: &[String]) -> Vec<String> {
        let needs = self
            .network
            .iter()
            .chain(&self.moving)
            .map(String::as_str)
            .chain(self.new_agent.then_some(ACTIONS_FEATURE))
            .chain(self.volumes.then_some(VOLUMES_FEATURE))
            .chain(self.devices.then_some(DEVICES_FEATURE));
        let lacking = needs.filter(|need| !features.iter().any(|feature| feature == need));
        self.hardware
            .missing(features)
            .into_iter()
            .chain(lacking.map(str::to_owned))
            .collect()
    }
}

/// Everything that restricts a server's host.
#[derive(Clone, Debug)]
pub(crate) struct Request<'a> {
    pub(crate) project: &'a str,
    pub(crate) flavor: &'a Flavor,
    pub(crate) need: Amount,
    pub(crate) required: Requirements,
    pub(crate) zone: Option<&'a str>,
    /// Only this host.
    pub(crate) host: Option<&'a str>,
    pub(crate) even_if_disabled: bool,
    /// The host that the server must leave.
    pub(crate) current_host: Option<&'a str>,
    /// Hosts that have an earlier copy of the server.
    pub(crate) former_hosts: Vec<&'a str>,
    /// A host that failed to start this server; it is the last resort.
    pub(crate) failed_host: Option<&'a str>,
    /// The hosts of the servers that the hints name.
    pub(crate) same_host: Option<BTreeSet<String>>,
    pub(crate) different_host: BTreeSet<String>,
    pub(crate) group: Option<GroupRule>,
}

/// A server group's policy, and where its other members are.
#[derive(Clone, Debug)]
pub(crate) struct GroupRule {
    pub(crate) policy: GroupPolicy,
    pub(crate) max_per_host: u32,
    pub(crate) members: BTreeMap<String, u32>,
}

impl GroupRule {
    fn members_on(&self, host: &HostView) -> u32 {
        self.members.get(&host.name).copied().unwrap_or(0)
    }

    fn allows(&self, host: &HostView) -> bool {
        match self.policy {
            GroupPolicy::Affinity => self.members.is_empty() || self.members_on(host) > 0,
            GroupPolicy::AntiAffinity => self.members_on(host) < self.max_per_host,
            GroupPolicy::SoftAffinity | GroupPolicy::SoftAntiAffinity => true,
        }
    }

    pub(crate) fn penalty(&self, host: &HostView) -> u32 {
        match self.policy {
            GroupPolicy::Affinity | GroupPolicy::SoftAffinity => u32::MAX - self.members_on(host),
            GroupPolicy::AntiAffinity | GroupPolicy::SoftAntiAffinity => self.members_on(host),
        }
    }
}

impl<'a> Request<'a> {
    /// A request without hints, zone or special hardware.
    pub(crate) fn new(project: &'a str, flavor: &'a Flavor, need: Amount) -> Self {
        Self {
            project,
            flavor,
            need,
            required: Requirements::default(),
            zone: None,
            host: None,
            even_if_disabled: false,
            current_host: None,
            former_hosts: Vec::new(),
            failed_host: None,
            same_host: None,
            different_host: BTreeSet::new(),
            group: None,
        }
    }

    /// Lower is better.
    fn penalty(&self, host: &HostView) -> (bool, bool, u32) {
        let group = self.group.as_ref().map_or(0, |group| group.penalty(host));
        (
            self.failed_host == Some(&host.name),
            host.is_avoided_by(self.project),
            group,
        )
    }
}

/// The most suitable hosts; at least one.
pub(crate) fn candidates<'a>(request: &Request<'_>, hosts: &'a [HostView]) -> Result<Vec<&'a HostView>, NoHost> {
    let mut candidates = filters::apply(request, hosts)?;
    let lowest = candidates.iter().map(|host| request.penalty(host)).min();
    candidates.retain(|host| Some(request.penalty(host)) == lowest);
    Ok(candidates)
}

/// Chooses a host, and counts the server there, so that the next call places the next server of the same request.
pub(crate) fn place(
    request: &mut Request<'_>,
    hosts: &mut [HostView],
    strategy: &dyn Strategy,
    rng: &dyn Rng,
) -> Result<HostView, NoHost> {
    let chosen = strategy.choose(&candidates(request, hosts)?, rng).clone();
    if let Some(host) = hosts.iter_mut().find(|host| host.name == chosen.name) {
        host.used.add(request.need);
        host.placed += 1;
    }
    if let Some(group) = &mut request.group {
        *group.members.entry(chosen.name.clone()).or_default() += 1;
    }
    Ok(chosen)
}

#[cfg(test)]
mod tests;
