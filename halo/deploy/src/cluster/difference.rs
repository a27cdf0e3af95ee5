//! The difference between a plan and the previous one, per computer: as data for the steps, and as text for the operator.

use node::shard::VOTERS_MIN;

use super::ca_change::CaChange;
use super::files::{KEY_FILE, of_machine};
use super::hosts::Machine;
use super::machine_config;
use super::planned::{Member, PlannedCluster};

/// Two plans beside each other.
pub struct Difference<'a> {
    pub before: Option<&'a PlannedCluster>,
    pub after: &'a PlannedCluster,
    /// Every machine of the later one.
    pub machines: Vec<MachineChange<'a>>,
    /// Nodes that are no more.
    pub leaving: Vec<Leaving<'a>>,
    /// What becomes of the CA.
    pub ca: CaChange,
}

/// One machine.
pub struct MachineChange<'a> {
    pub machine: &'a Machine,
    pub member: &'a Member,
    /// The cluster does not know it yet: a new machine, or one that begins to keep data.
    pub joins: bool,
    /// Its address before.
    pub moved_from: Option<&'a str>,
    /// Numbers of disks that come and go on a machine that stays.
    pub new_disks: Vec<u32>,
    pub old_disks: Vec<u32>,
    /// Its process has to be started again.
    pub restarts: bool,
    /// Its folder holds something new.
    pub is_written: bool,
}

/// A node that leaves the cluster.
pub struct Leaving<'a> {
    pub node: u64,
    pub machine: &'a Machine,
    /// Whether the computer may still run: nobody else has its address now.
    pub may_run: bool,
}

impl<'a> Difference<'a> {
    /// Compares them, where the CA stays.
    pub fn new(before: Option<&'a PlannedCluster>, after: &'a PlannedCluster) -> Self {
        let machines = after.hosts.machines.iter();
        Self {
            before,
            after,
            machines: machines.map(|machine| change(before, after, machine)).collect(),
            leaving: before.map_or_else(Vec::new, |before| leaving(before, after)),
            ca: CaChange::None,
        }
    }

    /// The sentences, one for each thing that changes; none when nothing does.
    pub fn sentences(&self) -> Vec<String> {
        let of_ca = match self.ca {
            CaChange::None | CaChange::Ended => None,
            CaChange::Begin => Some("every computer trusts both the new CA and the old one"),
            CaChange::End => Some("the new CA signs every certificate, and the old one is no longer trusted"),
        };
        let mut said: Vec<String> = of_ca.map(str::to_owned).into_iter().collect();
        said.extend(self.machines.iter().flat_map(MachineChange::sentences));
        for Leaving { node, machine, .. } in &self.leaving {
            said.push(format!("{}: node {node} leaves the cluster", machine.name));
        }
        said.extend(
            self.metadata_copies()
                .map(|copies| format!("the metadata gets {copies} copies")),
        );
        let Some(before) = self.before else { return said };
        let known = before.hosts.machines.iter();
        for machine in known.filter(|machine| !machine.is_storage()) {
            if self.after.hosts.machine(&machine.name).is_none() {
                said.push(format!("{}: is no longer part of the cluster", machine.name));
            }
        }
        let certified = self.machines.iter().filter(|change| !change.joins);
        let certified = certified.filter(|change| self.has_new(change.machine, &["tls/node.crt", "tls/clients.crt"]));
        let names: Vec<&str> = certified.map(|change| change.machine.name.as_str()).collect();
        if !names.is_empty() {
            said.push(format!("{}: new certificates", names.join(", ")));
        }
        said.extend(
            self.with_new_keys()
                .map(|machine| format!("{}: new key file", machine.name)),
        );
        let is_new = |(path, digest): (&String, &String)| before.files.get(path) != Some(digest);
        let mut of_clients = self.after.files.iter().filter(|(path, _)| path.starts_with("clients/"));
        if of_clients.any(is_new) {
            said.push("clients/: the client files are regenerated".to_owned());
        }
        said
    }

    /// The new number of voters, if it changes.
    pub fn metadata_copies(&self) -> Option<usize> {
        let before = self.before.map_or(VOTERS_MIN, |plan| plan.hosts.metadata_copies);
        Some(self.after.hosts.metadata_copies).filter(|after| *after != before)
    }

    /// Running proxies that get a root key.
    pub fn with_new_keys(&self) -> impl Iterator<Item = &Machine> {
        let known = self
            .machines
            .iter()
            .filter(|change| !change.joins)
            .map(|change| change.machine);
        known.filter(|machine| self.has_new(machine, &[KEY_FILE]))
    }

    fn has_new(&self, machine: &Machine, paths: &[&str]) -> bool {
        paths.iter().any(|path| {
            let path = of_machine(&machine.name) + path;
            let before = self.before.and_then(|before| before.files.get(&path));
            self.after.files.get(&path).is_some_and(|after| before != Some(after))
        })
    }
}

impl MachineChange<'_> {
    fn sentences(&self) -> Vec<String> {
        let Machine { name, address, .. } = self.machine;
        if self.joins {
            let what = match self.member.node {
                Some(node) => format!("node {node} at {address}, with {}", disks(self.member.disks.values())),
                None => format!("at {address}, without storage"),
            };
            return vec![format!("{name}: {what}")];
        }
        let moved = self
            .moved_from
            .map(|from| format!("{name}: moves from {from} to {address}"));
        let comes = (!self.new_disks.is_empty()).then(|| format!("{name}: adds {}", disks(&self.new_disks)));
        let goes = (!self.old_disks.is_empty()).then(|| format!("{name}: removes {}", disks(&self.old_disks)));
        let mut said: Vec<String> = [moved, comes, goes].into_iter().flatten().collect();
        if self.restarts && said.is_empty() {
            said.push(format!("{name}: new settings"));
        }
        said
    }
}

fn disks<'a>(numbers: impl IntoIterator<Item = &'a u32>) -> String {
    let mut numbers: Vec<u32> = numbers.into_iter().copied().collect();
    numbers.sort_unstable();
    let listed: Vec<String> = numbers.iter().map(u32::to_string).collect();
    let disks = if listed.len() == 1 { "disk" } else { "disks" };
    format!("{disks} {}", listed.join(", "))
}

fn change<'a>(
    before: Option<&'a PlannedCluster>,
    after: &'a PlannedCluster,
    machine: &'a Machine,
) -> MachineChange<'a> {
    let member = after.member_of(machine);
    let of = |plan: &'a PlannedCluster| Some((plan.hosts.machine(&machine.name)?, plan.members.get(&machine.name)?));
    let known = before.and_then(|plan| Some((plan, of(plan)?)));
    let known = known.filter(|(_, (_, known))| member.node.is_none() || known.node == member.node);
    let prefix = of_machine(&machine.name);
    let is_new = |plan: &PlannedCluster| {
        let mut files = after.files.iter().filter(|(path, _)| path.starts_with(&prefix));
        files.any(|(path, digest)| plan.files.get(path) != Some(digest))
    };
    let Some((plan, (earlier, known))) = known else {
        return MachineChange {
            machine,
            member,
            joins: true,
            moved_from: None,
            new_disks: Vec::new(),
            old_disks: Vec::new(),
            restarts: false,
            is_written: true,
        };
    };
    let only_in = |these: &Member, those: &Member| {
        let disks = these.disks.values().copied();
        disks
            .filter(|disk| !those.disks.values().any(|other| other == disk))
            .collect()
    };
    MachineChange {
        machine,
        member,
        joins: false,
        moved_from: (earlier.address != machine.address).then_some(earlier.address.as_str()),
        new_disks: only_in(member, known),
        // Those of a node that leaves go with it.
        old_disks: if member.node.is_some() {
            only_in(known, member)
        } else {
            Vec::new()
        },
        restarts: machine_config::fixed(plan, earlier) != machine_config::fixed(after, machine),
        is_written: is_new(plan),
    }
}

fn leaving<'a>(before: &'a PlannedCluster, after: &'a PlannedCluster) -> Vec<Leaving<'a>> {
    let stays = |node: u64| after.nodes().any(|(other, _)| other == node);
    let gone = before.nodes().filter(|(node, _)| !stays(*node));
    gone.map(|(node, machine)| Leaving {
        node,
        machine,
        may_run: !after
            .hosts
            .machines
            .iter()
            .any(|other| other.address == machine.address),
    })
    .collect()
}
