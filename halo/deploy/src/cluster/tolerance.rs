//! The fault tolerance of a planned cluster: which computers and zones can fail without a rejected write or a lost object.
//!
//! Each metadata shard has three voters, in different zones if there are at least three zones. An acknowledged object has a
//! majority of its copies in different zones, or on different computers if there are fewer zones (DUR-1). This repeats the rule
//! of `client::Domains` for computers that have no ring yet, so the two must change together.

use std::collections::{BTreeMap, BTreeSet};

use node::shard::VOTERS_WANTED;

use super::hosts::{Hosts, Machine};

/// One line about it.
pub fn sentence(hosts: &Hosts) -> String {
    let storage: Vec<&Machine> = hosts.machines.iter().filter(|machine| machine.is_storage()).collect();
    if !storage.iter().all(|machine| survives(hosts, &storage, &[machine])) {
        return match hosts.copies {
            1 => "there is ONE copy of every object: losing a disk loses its data".to_owned(),
            _ => "writes need every node to be up; stored data survives the loss of any one node".to_owned(),
        };
    }
    let mut zones: BTreeMap<&str, Vec<&Machine>> = BTreeMap::new();
    for machine in &storage {
        zones.entry(machine.zone()).or_default().push(machine);
    }
    let whole = zones.iter().filter(|(_, machines)| machines.len() > 1);
    let fatal: Vec<&str> = whole
        .filter(|(_, machines)| !survives(hosts, &storage, machines))
        .map(|(zone, _)| *zone)
        .collect();
    match fatal.as_slice() {
        [] if zones.len() < storage.len() => "it survives the loss of any one node or zone".to_owned(),
        [] => "it survives the loss of any one node".to_owned(),
        [zone] => format!("it survives the loss of any one node, but not of zone {zone}"),
        zones => format!(
            "it survives the loss of any one node, but not of a whole zone with several nodes ({})",
            zones.join(", ")
        ),
    }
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
    let voters = VOTERS_WANTED.min(storage.len());
    let stays = |machine: &&Machine| gone.iter().all(|other| other.name != machine.name);
    let left: Vec<&Machine> = storage.iter().copied().filter(stays).collect();
    domains(voters, storage, gone) <= (voters - 1) / 2 && domains(hosts.copies, storage, &left) > hosts.copies / 2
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
        let machines = (1..).zip(zones).map(|(number, zone)| {
            format!(
                "[[machine]]\nname = \"m{number}\"\naddress = \"10.0.0.{number}\"\nzone = {zone:?}\ndisks = [\"/d\"]\n"
            )
        });
        let text = format!("copies = {copies}\n{}", machines.collect::<String>());
        sentence(&Hosts::read(text.as_bytes()).expect("good"))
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
    fn the_line_says_what_may_be_lost() {
        assert_eq!(said(3, &["a", "b", "c"]), "it survives the loss of any one node");
        assert_eq!(
            said(3, &["a", "b", "b"]),
            "it survives the loss of any one node, but not of zone b"
        );
        assert!(said(3, &["a", "a", "b", "b", "c"]).ends_with("any one node or zone"));
        assert!(said(3, &["a", "a", "b", "b"]).ends_with("not of a whole zone with several nodes (a, b)"));
        assert!(said(2, &["a", "b"]).starts_with("writes need every node to be up"));
        assert!(said(1, &["a"]).starts_with("there is ONE copy"));
    }
}
