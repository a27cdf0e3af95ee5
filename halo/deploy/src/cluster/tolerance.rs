//! The fault tolerance of a planned cluster: which computers and zones can fail without a rejected write or a lost object.
//!
//! A shard's voters are spread as evenly over the zones as their nodes allow. An acknowledged object has a
//! majority of its copies in different zones, or on different computers if there are fewer zones (DUR-1). This repeats the rule
//! of `client::Domains` for computers that have no ring yet, so the two must change together.

use std::collections::{BTreeMap, BTreeSet};

use client::{DEFAULT_POLICY, WriteTargets};
use node::health::{Part, Tolerance};
use node::shard::VOTERS_MIN;

use super::hosts::{Hosts, Machine};

/// One line about it.
pub fn sentence(hosts: &Hosts) -> String {
    let storage: Vec<&Machine> = hosts.machines.iter().filter(|machine| machine.is_storage()).collect();
    if hosts.copies == 1 {
        return "there is ONE copy of every object: losing a disk loses its data".to_owned();
    }
    let zones = by_zone(&storage);
    let targets = match zones.len() >= hosts.copies {
        true => WriteTargets::of_copies(zones.values().map(Vec::len), hosts.copies / 2 + 1),
        false => WriteTargets::of_copies(storage.iter().map(|_| 1), hosts.copies / 2 + 1),
    };
    let voters = hosts.metadata_copies.min(storage.len());
    let objects = Part::policy(DEFAULT_POLICY, &targets, hosts.copies - 1);
    let mut tolerance = Tolerance::of(&[Part::metadata(voters, voters), objects]);
    if zones.len() < storage.len() && tolerance.writes.nodes > 0 {
        let fatal = zones
            .iter()
            .filter(|(_, machines)| !survives(hosts, &storage, machines));
        tolerance = tolerance.with_zones(&Vec::from_iter(fatal.map(|(zone, _)| zone)));
    }
    format!("it survives {}", tolerance.sentence)
}

fn by_zone<'a>(machines: &[&'a Machine]) -> BTreeMap<&'a str, Vec<&'a Machine>> {
    let mut zones: BTreeMap<&str, Vec<&Machine>> = BTreeMap::new();
    for machine in machines {
        zones.entry(machine.zone()).or_default().push(machine);
    }
    zones
}

/// Recommends five voters from five nodes on.
pub fn metadata_advice(hosts: &Hosts) -> Option<&'static str> {
    let nodes = hosts.machines.iter().filter(|machine| machine.is_storage());
    (hosts.metadata_copies == VOTERS_MIN && nodes.count() >= 5).then_some(
        "With three copies of the metadata, two failed nodes can stop some buckets. To survive any two, set metadata_copies = 5 \
         above the first [[machine]], and plan again.",
    )
}

/// Recommends 4+2 erasure coding where it still takes writes while any one node is down: that needs a spare node.
pub fn erasure_coding_advice(hosts: &Hosts) -> Option<&'static str> {
    let nodes = hosts
        .machines
        .iter()
        .filter(|machine| machine.is_storage() && machine.disks.len() >= 2);
    (hosts.copies > 1 && nodes.count() >= 4).then_some(
        "For backups and other large objects, use 4+2 erasure coding, which stores 1.5 bytes per byte. Once the cluster runs, \
         on any node:\n  halo admin policy create ec-4-2 --data-fragments 4 --parity 2\n\
         Then create buckets with the location constraint :ec-4-2. Existing buckets keep their policy.",
    )
}

/// Whether writes go on while a machine is stopped. Where they do not, `halo admin node may-stop` never agrees.
pub fn can_spare(hosts: &Hosts, machine: &Machine) -> bool {
    let storage: Vec<&Machine> = hosts.machines.iter().filter(|machine| machine.is_storage()).collect();
    takes_writes(hosts, &storage, &[machine])
}

/// Whether nothing is lost and writes go on without `gone`.
fn survives(hosts: &Hosts, storage: &[&Machine], gone: &[&Machine]) -> bool {
    takes_writes(hosts, storage, gone) && domains(hosts.copies, storage, gone) <= hosts.copies / 2
}

fn takes_writes(hosts: &Hosts, storage: &[&Machine], gone: &[&Machine]) -> bool {
    let (voters, zones) = (hosts.metadata_copies.min(storage.len()), by_zone(storage));
    let fit = |most: usize| zones.values().map(|zone| zone.len().min(most)).sum::<usize>() >= voters;
    let most_in_zone = (1..voters).find(|most| fit(*most)).unwrap_or(voters);
    let lost_voters: usize = by_zone(gone).values().map(|zone| zone.len().min(most_in_zone)).sum();
    let stays = |machine: &&Machine| gone.iter().all(|other| other.name != machine.name);
    let left: Vec<&Machine> = storage.iter().copied().filter(stays).collect();
    lost_voters <= (voters - 1) / 2 && domains(hosts.copies, storage, &left) > hosts.copies / 2
}

/// How many failure domains `some` machines are in, for so many replicas.
fn domains(replicas: usize, storage: &[&Machine], some: &[&Machine]) -> usize {
    let zones = |machines: &[&Machine]| {
        machines
            .iter()
            .map(|machine| machine.zone())
            .collect::<BTreeSet<_>>()
            .len()
    };
    if zones(storage) >= replicas {
        zones(some)
    } else {
        some.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(copies: usize, zones: &[&str]) -> String {
        sentence(&hosts(&format!("copies = {copies}"), zones).expect("good"))
    }

    fn hosts(keys: &str, zones: &[&str]) -> anyhow::Result<Hosts> {
        let machines = (1..).zip(zones).map(|(number, zone)| {
            format!(
                "[[machine]]\nname = \"m{number}\"\naddress = \"10.0.0.{number}\"\nzone = {zone:?}\ndisks = [\"/d\"]\n"
            )
        });
        Hosts::read(format!("{keys}\n{}", machines.collect::<String>()).as_bytes())
    }

    #[test]
    fn erasure_coding_is_recommended_from_four_nodes_with_two_disks_each() {
        let is_advised = |disks: &[usize]| {
            let machines = (1..).zip(disks).map(|(number, count)| {
                let disks = &["/d1", "/d2"][..*count];
                format!("[[machine]]\nname = \"m{number}\"\naddress = \"10.0.0.{number}\"\ndisks = {disks:?}\n")
            });
            erasure_coding_advice(&Hosts::read(machines.collect::<String>().as_bytes()).unwrap()).is_some()
        };
        assert!(is_advised(&[2, 2, 2, 2]));
        assert!(!is_advised(&[2, 2, 2]));
        assert!(!is_advised(&[2, 2, 2, 1]));
    }

    #[test]
    fn five_copies_of_the_metadata_are_recommended_from_five_nodes_on_and_need_them() {
        let five = |zones: &[&str]| hosts("metadata_copies = 5", zones);
        let nodes = ["a", "b", "c", "d", "e"];
        let is_advised = |hosts: anyhow::Result<Hosts>| metadata_advice(&hosts.unwrap()).is_some();
        assert!(is_advised(hosts("", &nodes)) && !is_advised(hosts("", &nodes[1..])) && !is_advised(five(&nodes)));
        assert!(five(&nodes[1..]).unwrap_err().to_string().contains("the file has 4"));
        assert!(hosts("metadata_copies = 4", &nodes).is_err());
        let said = |zones: &[&str]| sentence(&five(zones).unwrap());
        assert!(said(&nodes).contains("any 2 nodes for writes and data"));
        assert!(said(&["a", "a", "a", "b", "b", "c"]).ends_with("or of any one zone"));
        assert!(said(&["a", "a", "a", "b", "c"]).ends_with("but not of zone a"));
    }

    #[test]
    fn the_line_says_what_may_be_lost() {
        assert_eq!(
            said(3, &["a", "b", "c"]),
            "it survives the loss of any one node for writes and data (limits: metadata, policy Policy-0)"
        );
        assert!(said(3, &["a", "b", "c", "d"]).ends_with("any one node for writes and data (limit: metadata)"));
        assert!(said(3, &["a", "b", "b"]).ends_with("but not of zone b"));
        assert!(said(3, &["a", "a", "b", "b", "c"]).ends_with("or of any one zone"));
        assert!(said(3, &["a", "a", "b", "b"]).ends_with("but not of zones a, b"));
        assert!(
            said(2, &["a", "b"])
                .contains("no node for writes (limits: metadata, policy Policy-0), and of any one node")
        );
        assert!(said(1, &["a"]).starts_with("there is ONE copy"));
    }
}
