//! The saved plan: each computer's node id and its disks' ids in the ring. Ids are never reused.
//!
//! ```text
//! plan.json   { "version": 1, "id": CLUSTER, "hosts": as it was read, "members": { MACHINE: node, disks, certificates },
//!               "first_nodes", "zones", "next_node", "next_disk", "ca", "ca_number", "next_ca", "old_ca_leaves",
//!               "files": { PATH: SHA-256 } }
//! ```
//! The file is written last, so everything that it records is complete.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use halo_config::Api;
use node::shard::VOTERS_MIN;
use serde::{Deserialize, Serialize};

use super::ca_change::CaStage;
use super::certificates::Certified;
use super::hosts::{Hosts, Machine};

/// The version of `plan.json` this release reads and writes.
pub const PLAN_VERSION: u32 = 1;

/// All that was planned.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedCluster {
    /// Format: [`PLAN_VERSION`].
    pub version: u32,
    /// The cluster's id, 32 hex digits.
    pub id: String,
    /// The file it was made from.
    pub hosts: Hosts,
    /// Machines by name.
    pub members: BTreeMap<String, Member>,
    /// The nodes the cluster is born with.
    pub first_nodes: BTreeSet<u64>,
    /// The numbers of zones in the ring.
    pub zones: BTreeMap<String, u32>,
    /// The machines that the last run was told to replace.
    #[serde(default)]
    pub replaced: BTreeSet<String>,
    /// What was never given yet.
    pub next_node: u64,
    pub next_disk: u32,
    /// The own certificate of the CA that signs.
    pub ca: Option<Certified>,
    /// Which of the cluster's CAs that is.
    #[serde(default = "first_ca")]
    pub ca_number: u32,
    /// That of the CA with the next number, which takes its place. Both are trusted meanwhile.
    #[serde(default)]
    pub next_ca: Option<Certified>,
    /// Machines may still use the CA with the number before.
    #[serde(default)]
    pub old_ca_leaves: bool,
    /// Whether the files were written with each API that release 0.2 lacks: `network_api`, `volume_api` and so on.
    #[serde(flatten)]
    pub later_apis: BTreeMap<String, serde_json::Value>,
    /// The same for the web console.
    #[serde(default)]
    pub console: bool,
    /// The default of `storage.monthly_checks`. False in clusters that an earlier release planned.
    #[serde(default)]
    pub monthly_checks: bool,
    /// Every file of the folder but this one, with the SHA-256 of what it holds.
    pub files: BTreeMap<String, String>,
}

/// What one machine is in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Member {
    /// Its node id, when it keeps data.
    pub node: Option<u64>,
    /// The numbers of its disks in the ring, by mount point.
    pub disks: BTreeMap<String, u32>,
    /// Its certificate for other machines.
    pub node_certificate: Option<Certified>,
    /// Its certificate for clients, where the cluster's CA makes it.
    pub client_certificate: Option<Certified>,
}

/// The value of [`PlannedCluster::later_apis`] for the files that this release writes.
pub(super) fn later_apis() -> BTreeMap<String, serde_json::Value> {
    let later = Api::all().filter(|api| api.is_addition);
    later.map(|api| (format!("{}_api", api.key), true.into())).collect()
}

fn first_ca() -> u32 {
    1
}

impl PlannedCluster {
    /// The plan of a new cluster.
    pub fn first(id: String, hosts: Hosts) -> Self {
        let nothing = Self {
            version: PLAN_VERSION,
            id,
            hosts: Hosts::default(),
            members: BTreeMap::new(),
            first_nodes: BTreeSet::new(),
            zones: BTreeMap::new(),
            replaced: BTreeSet::new(),
            next_node: 1,
            next_disk: 0,
            ca: None,
            ca_number: first_ca(),
            next_ca: None,
            old_ca_leaves: false,
            later_apis: later_apis(),
            console: true,
            monthly_checks: true,
            files: BTreeMap::new(),
        };
        let mut plan = nothing.with(hosts, &BTreeSet::new());
        plan.first_nodes = plan.members.values().filter_map(|member| member.node).collect();
        plan
    }

    /// Whether the files were written with an API.
    pub fn has(&self, api: &Api) -> bool {
        !api.is_addition || self.later_apis.get(&format!("{}_api", api.key)) == Some(&true.into())
    }

    /// Where clients find an API.
    pub fn url(&self, api: &Api) -> Option<String> {
        self.hosts.api_url(api).filter(|_| self.has(api))
    }

    /// The plan after a change of the file. The `replaced` machines are new ones under old names.
    ///
    /// # Errors
    /// When the file cannot be one of this cluster, or asks for what only the cluster itself can change.
    pub fn next(&self, hosts: Hosts, replaced: &BTreeSet<String>) -> anyhow::Result<Self> {
        self.check_same_cluster(&hosts)?;
        self.check_remaining(&hosts, replaced)?;
        for name in replaced {
            if self.node_of(name).is_none() || hosts.machine(name).is_none() {
                bail!(
                    "--replaced {name}: the name must belong to a computer with disks in both the previous plan and \
                     the file"
                );
            }
        }
        for machine in &hosts.machines {
            if self.node_of(&machine.name).is_some() && !machine.is_storage() {
                bail!(
                    "computer {} stores data: remove it from the file, plan and run the printed commands, then add it \
                     again without the role \"storage\"",
                    machine.name
                );
            }
            let before = self.hosts.machine(&machine.name).filter(|before| before.is_storage());
            if let Some(before) = before.filter(|before| before.zone() != machine.zone())
                && machine.is_storage()
                && !replaced.contains(&machine.name)
            {
                bail!(
                    "computer {} is in zone {} in the cluster's ring: restore that value, or rename the computer so \
                     that it joins as a new node",
                    machine.name,
                    before.zone()
                );
            }
        }
        // The same line pasted twice replaces a machine once: others may have the first numbers already.
        if !replaced.is_empty() && (&self.replaced, &self.hosts) == (replaced, &hosts) {
            return Ok(self.clone());
        }
        Ok(self.with(hosts, replaced))
    }

    fn check_same_cluster(&self, hosts: &Hosts) -> anyhow::Result<()> {
        let before = &self.hosts;
        if before.name != hosts.name {
            bail!(
                "the folder contains the plan for cluster {}, but the file describes {}: give another --out",
                before.name,
                hosts.name
            );
        }
        if !hosts
            .machines
            .iter()
            .any(|machine| before.machine(&machine.name).is_some())
        {
            bail!("the file lists none of the computers in the folder's plan: give another --out");
        }
        if before.region != hosts.region {
            bail!(
                "clients of this cluster sign for the region {}: restore that value",
                before.region
            );
        }
        if before.copies != hosts.copies {
            bail!(
                "the cluster keeps {} copies: restore that value. For buckets with a different number, create a \
                 storage policy; see `halo admin policy create --help`",
                before.copies
            );
        }
        if (before.key_shards, before.expected_disks) != (hosts.key_shards, hosts.expected_disks) {
            bail!(
                "the cluster was created with key_shards = {} and expected_disks = {}, which cannot change: restore \
                 those values. To add shards, run `halo admin shard add`",
                before.key_shards,
                before.expected_disks
            );
        }
        Ok(())
    }

    /// Refuses changes whose commands could never finish.
    fn check_remaining(&self, hosts: &Hosts, replaced: &BTreeSet<String>) -> anyhow::Result<()> {
        let stays = |machine: &Machine| self.members.contains_key(&machine.name) && !replaced.contains(&machine.name);
        if !hosts.machines.iter().any(stays) {
            bail!(
                "--replaced names every computer, so none is left for the new ones to join. If their data disks survived, \
                 leave --replaced out, copy their folders again and restore a metadata backup"
            );
        }
        let nodes = hosts.machines.iter().filter(|machine| machine.is_storage()).count();
        let mut before = self.nodes().map(|(_, machine)| &machine.name);
        if let Some(name) = before.find(|name| hosts.machine(name).is_none())
            && nodes < VOTERS_MIN
        {
            bail!(
                "{name} cannot leave: its metadata replicas need a successor, so {VOTERS_MIN} computers with disks must \
                 remain, and the file has {nodes}. Add one, or keep its name and pass --replaced {name} if it is lost"
            );
        }
        Ok(())
    }

    fn with(&self, hosts: Hosts, replaced: &BTreeSet<String>) -> Self {
        let mut next = self.clone();
        next.members = hosts
            .machines
            .iter()
            .map(|machine| {
                let known = self.members.get(&machine.name);
                let known = known.filter(|_| !replaced.contains(&machine.name)).cloned();
                (machine.name.clone(), next.member(machine, known.unwrap_or_default()))
            })
            .collect();
        next.hosts = hosts;
        next.replaced.clone_from(replaced);
        next
    }

    /// What a machine is from now on: what it was, and new numbers for what is new.
    fn member(&mut self, machine: &Machine, known: Member) -> Member {
        if !machine.is_storage() {
            return Member {
                node: None,
                disks: BTreeMap::new(),
                ..known
            };
        }
        let zones = u32::try_from(self.zones.len()).unwrap_or(u32::MAX);
        self.zones.entry(machine.zone().to_owned()).or_insert(zones + 1);
        let node = known.node.unwrap_or_else(|| {
            self.next_node += 1;
            self.next_node - 1
        });
        let disks = machine.disks.iter().map(|path| {
            let number = known.disks.get(path).copied().unwrap_or_else(|| {
                self.next_disk += 1;
                self.next_disk - 1
            });
            (path.clone(), number)
        });
        Member {
            node: Some(node),
            disks: disks.collect(),
            ..known
        }
    }

    /// How far it is on its way to another CA.
    pub fn ca_stage(&self) -> CaStage {
        match (&self.next_ca, self.old_ca_leaves) {
            (Some(_), _) => CaStage::Both,
            (None, true) => CaStage::Leaving,
            (None, false) => CaStage::Settled,
        }
    }

    /// What a machine of the file is.
    pub fn member_of(&self, machine: &Machine) -> &Member {
        &self.members[&machine.name]
    }

    /// The node id of a machine.
    pub fn node_of(&self, name: &str) -> Option<u64> {
        self.members.get(name)?.node
    }

    /// The machines that keep data, with their node ids.
    pub fn nodes(&self) -> impl Iterator<Item = (u64, &Machine)> {
        let machines = self.hosts.machines.iter();
        machines.filter_map(|machine| Some((self.node_of(&machine.name)?, machine)))
    }

    /// The number of a machine's zone in the ring.
    pub fn zone_of(&self, machine: &Machine) -> u32 {
        self.zones[machine.zone()]
    }
}

#[cfg(test)]
mod tests {
    use halo_config::Role;

    use super::*;

    fn hosts(machines: &[(&str, &str, &[&str])]) -> Hosts {
        let tables = machines.iter().map(|(name, address, disks)| {
            format!("[[machine]]\nname = {name:?}\naddress = {address:?}\ndisks = {disks:?}\n")
        });
        Hosts::read(tables.collect::<String>().as_bytes()).expect("good")
    }

    fn three() -> Hosts {
        hosts(&[
            ("a", "10.0.0.1", &["/d1", "/d2"]),
            ("b", "10.0.0.2", &["/d1"]),
            ("c", "10.0.0.3", &["/d1"]),
        ])
    }

    #[test]
    fn an_id_is_never_given_again() {
        let none = BTreeSet::new();
        let first = PlannedCluster::first("id".into(), three());
        assert_eq!(first.first_nodes, BTreeSet::from([1, 2, 3]));
        assert_eq!(first.members["c"].disks["/d1"], 3);
        let two_left = hosts(&[
            ("a", "10.0.0.1", &["/d1"]),
            ("b", "10.0.0.2", &["/d1"]),
            ("d", "10.0.0.3", &["/d1"]),
        ]);
        let second = first.next(two_left, &none).expect("planned");
        assert_eq!((second.node_of("c"), second.node_of("d")), (None, Some(4)));
        let back = second.next(three(), &none).expect("planned");
        assert_eq!((back.node_of("b"), back.node_of("c")), (Some(2), Some(5)));
        assert_eq!(
            back.members["a"].disks,
            BTreeMap::from([("/d1".into(), 0), ("/d2".into(), 5)])
        );
        assert_eq!(back.first_nodes, first.first_nodes);
        assert_eq!(back.next(three(), &none).expect("planned"), back, "nothing changed");
    }

    #[test]
    fn a_new_machine_under_an_old_name_is_another_node() {
        let first = PlannedCluster::first("id".into(), three());
        let replaced = first.next(three(), &BTreeSet::from(["b".to_owned()])).expect("planned");
        assert_eq!(
            (replaced.node_of("b"), replaced.members["b"].disks["/d1"]),
            (Some(4), 4)
        );
        assert_eq!(replaced.zones["b"], first.zones["b"]);
        let refused = first
            .next(three(), &BTreeSet::from(["x".to_owned()]))
            .expect_err("refused");
        assert!(refused.to_string().contains("--replaced x"));
    }

    #[test]
    fn a_change_whose_commands_could_not_finish_is_refused() {
        let pairs = Hosts { copies: 2, ..three() };
        let first = PlannedCluster::first("id".into(), pairs.clone());
        let mut two = pairs.clone();
        two.machines.pop();
        let refused = first.next(two, &BTreeSet::new()).expect_err("refused");
        assert!(refused.to_string().starts_with("c cannot leave"), "{refused}");
        let all = BTreeSet::from(["a", "b", "c"].map(str::to_owned));
        let refused = first.next(pairs, &all).expect_err("refused");
        assert!(refused.to_string().contains("leave --replaced out"), "{refused}");
    }

    #[test]
    fn what_only_the_cluster_can_change_is_refused() {
        let first = PlannedCluster::first("id".into(), three());
        let said = |change: &dyn Fn(&mut Hosts)| {
            let mut hosts = three();
            change(&mut hosts);
            let refused = first.next(hosts, &BTreeSet::new());
            refused.expect_err("refused").to_string()
        };
        assert!(said(&|hosts| hosts.name = "other".into()).contains("give another --out"));
        assert!(said(&|hosts| hosts.region = "other".into()).contains("sign for the region us-east-1"));
        assert!(said(&|hosts| hosts.copies = 2).contains("keeps 3 copies"));
        assert!(said(&|hosts| hosts.machines[0].zone = Some("x".into())).contains("is in zone a"));
        assert!(said(&|hosts| hosts.machines[0].roles = [Role::Proxy].into()).contains("computer a stores data"));
        let renamed = |hosts: &mut Hosts| hosts.machines.iter_mut().for_each(|machine| machine.name += "1");
        assert!(said(&renamed).contains("none of the computers"));
    }
}
