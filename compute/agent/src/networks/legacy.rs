//! Derives a network plan while only compute processes of release 0.2 respond, because those send no plans.
//!
//! The derived plan is the current plan, plus the ports that such a process has listed, minus the ports of deleted VMs. So no
//! port loses its filter. Once the upgrade is finished, those processes cannot send desired state, and no plan is derived.

use std::collections::{BTreeMap, BTreeSet};

use compute_protocol::plan::{Network, Plan, Port, Segment, Subnet};
use compute_protocol::{Cidr, State};
use uuid::Uuid;

const VNI_MAX: u32 = (1 << 24) - 1;

/// What processes that may be of release 0.2 have said.
#[derive(Default)]
pub(crate) struct Legacy {
    pub(crate) processes: BTreeMap<String, Process>,
    ports: BTreeMap<Uuid, (Port, compute_protocol::Network)>,
}

#[derive(Default)]
pub(crate) struct Process {
    pub(crate) plans: Plans,
    /// Its last poll succeeded, left no VM out, and looked like release 0.2.
    pub(crate) old_state: bool,
}

/// The outcome of the last request for a plan.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Plans {
    /// It succeeded, or the first one is still open.
    #[default]
    Expected,
    NotFound,
    Failed,
}

impl Legacy {
    /// Notes the outcome of a poll.
    pub(crate) fn polled(&mut self, process: &str, state: Option<&State>) {
        let state = state.filter(|state| state.processes.is_empty());
        if let Some(process) = self.processes.get_mut(process) {
            process.old_state = state.is_some_and(|state| !state.more);
        }
        let Some(state) = state else { return };
        for machine in &state.machines {
            for port in &machine.ports {
                let planned = Port {
                    id: port.id,
                    generation: 0,
                    machine: machine.id,
                    hostname: machine.hostname.clone(),
                    network: port.network,
                    mac: port.mac,
                    addresses: vec![port.address],
                    up: true,
                    filter: None,
                    ipv6: Vec::new(),
                };
                let network = state.networks.iter().find(|network| network.id == port.network);
                self.ports
                    .extend(network.map(|network| (port.id, (planned, network.clone()))));
            }
        }
    }

    /// The plan for a host with these VMs; none unless only release 0.2 responds.
    pub(crate) fn derive(&mut self, current: &Plan, machines: &BTreeSet<Uuid>) -> Option<Plan> {
        self.ports.retain(|_, (port, _)| machines.contains(&port.machine));
        let old = self
            .processes
            .values()
            .any(|process| process.old_state && process.plans == Plans::NotFound);
        let new = self.processes.values().any(|process| process.plans == Plans::Expected);
        // Routers exist only after the upgrade.
        if !old || new || !current.routers.is_empty() {
            return None;
        }
        let mut plan = current.clone();
        for (port, network) in self.ports.values() {
            if current.ports.iter().all(|known| known.id != port.id) {
                add_network(&mut plan, network)?;
                add_port(&mut plan, port.clone());
            }
        }
        plan.ports.retain(|port| machines.contains(&port.machine));
        plan.networks
            .retain(|network| plan.ports.iter().any(|port| port.network == network.id));
        Some(plan)
    }
}

fn add_network(plan: &mut Plan, network: &compute_protocol::Network) -> Option<()> {
    if plan.networks.iter().any(|known| known.id == network.id) {
        return Some(());
    }
    // Without peers nothing is tunnelled, so any VNI that is free on this host will do.
    let mut segments = (1..=VNI_MAX).rev().map(|vni| Segment::Vxlan { vni });
    let segment = segments.find(|segment| plan.networks.iter().all(|known| known.segment != *segment))?;
    plan.networks.push(Network {
        id: network.id,
        mtu: network.mtu,
        segment,
        subnets: vec![Subnet {
            cidr: network.cidr,
            gateway: network.gateway,
            dhcp: Some(network.dhcp),
            name_servers: network.name_servers.clone(),
            routes: Vec::new(),
        }],
        peers: Vec::new(),
        ipv6_subnets: Vec::new(),
    });
    plan.networks.sort_by_key(|network| network.id);
    Some(())
}

/// Until the upgrade is finished, all ports of a network are in the same `default` group.
fn add_port(plan: &mut Plan, mut port: Port) {
    let neighbour = plan.ports.iter().find(|known| known.network == port.network);
    port.filter = neighbour.and_then(|neighbour| neighbour.filter.clone());
    for group in &mut plan.groups {
        if port
            .filter
            .as_ref()
            .is_some_and(|filter| filter.groups.contains(&group.id))
        {
            group.members.extend(port.addresses.iter().copied().map(Cidr::single));
            group.members.sort();
            group.members.dedup();
        }
    }
    plan.ports.push(port);
    plan.ports.sort_by_key(|port| port.id);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wishes::{machine, network, plan};

    fn old_cluster() -> (Legacy, State, BTreeSet<Uuid>) {
        let mut legacy = Legacy::default();
        legacy.processes.entry("old".into()).or_default().plans = Plans::NotFound;
        let state = State {
            machines: vec![machine(1), machine(2)],
            networks: vec![network(7)],
            ..State::default()
        };
        (legacy, state, [machine(1).id, machine(2).id].into())
    }

    #[test]
    fn a_plan_is_derived_only_from_a_whole_state_of_release_0_2() {
        let (mut legacy, state, machines) = old_cluster();
        let partial = State {
            more: true,
            ..state.clone()
        };
        let newer = State {
            processes: vec!["https://a".into()],
            ..state.clone()
        };
        for (state, derived) in [
            (Some(&state), true),
            (None, false),
            (Some(&partial), false),
            (Some(&newer), false),
            (Some(&state), true),
        ] {
            legacy.polled("old", state);
            assert_eq!(legacy.derive(&Plan::default(), &machines).is_some(), derived);
        }
        for (plans, derived) in [(Plans::Expected, false), (Plans::Failed, true)] {
            legacy.processes.entry("new".into()).or_default().plans = plans;
            assert_eq!(legacy.derive(&Plan::default(), &machines).is_some(), derived);
        }
    }

    #[test]
    fn filters_stay_and_a_new_vm_joins_its_neighbours() {
        let (mut legacy, state, machines) = old_cluster();
        legacy.polled("old", Some(&state));
        let current = plan([&machine(1), &machine(3)]);
        let derived = legacy.derive(&current, &machines).unwrap();
        assert_eq!((derived.ports.len(), &derived.ports[0]), (2, &current.ports[0]));
        assert_eq!(derived.ports[1].filter, current.ports[0].filter);
        assert_eq!(derived.groups[0].members, [Cidr::single(machine(2).ports[0].address)]);
        assert_eq!(legacy.derive(&derived, &machines), Some(derived));
    }
}
