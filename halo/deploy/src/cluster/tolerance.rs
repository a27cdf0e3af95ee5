//! What a planned cluster survives: which machines and zones may be lost without a refused write or a lost object.
//!
//! Three machines vote in each shard of the metadata, whatever their zones, so two of them may be in any zone of two. An
//! acknowledged object is on a majority of its copies in different zones, or machines where there are fewer zones (DUR-1).
//! That is the rule of `client::Domains`, said again for machines that have no ring yet: the two change together.

use std::collections::{BTreeMap, BTreeSet};

use node::shard::VOTERS_WANTED;

use super::hosts::{Hosts, Machine};

/// One line about it.
pub fn sentence(hosts: &Hosts) -> String {
    let storage: Vec<&Machine> = hosts.machines.iter().filter(|machine| machine.is_storage()).collect();
    if !storage.iter().all(|machine| survives(hosts, &storage, &[machine])) {
        return match hosts.copies {
            1 => "there is ONE copy of every object: a lost disk loses what is on it".to_owned(),
            _ => "no machine may be down for writes to go on; what is stored survives the loss of any one".to_owned(),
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
        [] => "it survives the loss of any one machine".to_owned(),
        [zone] => format!("it survives the loss of any one machine; not of zone {zone}"),
        zones => format!(
            "it survives the loss of any one machine; not of the whole of a zone with several ({})",
            zones.join(", ")
        ),
    }
}

/// Whether nothing is lost and writes go on without `gone`.
fn survives(hosts: &Hosts, storage: &[&Machine], gone: &[&Machine]) -> bool {
    let voters = VOTERS_WANTED.min(storage.len());
    if gone.len() > (voters - 1) / 2 {
        return false;
    }
    let zones: BTreeSet<&str> = storage.iter().map(|machine| machine.zone()).collect();
    let domain = |machine: &&Machine| {
        if zones.len() >= hosts.copies {
            machine.zone().to_owned()
        } else {
            machine.name.clone()
        }
    };
    let is_gone = |machine: &&&Machine| gone.iter().any(|other| other.name == machine.name);
    let touched: BTreeSet<String> = gone.iter().map(domain).collect();
    let left: BTreeSet<String> = storage.iter().filter(|machine| !is_gone(machine)).map(domain).collect();
    let required = hosts.copies / 2 + 1;
    touched.len() < required && left.len() >= required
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
    fn the_line_says_what_may_be_lost() {
        assert_eq!(said(3, &["a", "b", "c"]), "it survives the loss of any one machine");
        assert_eq!(
            said(3, &["a", "b", "b"]),
            "it survives the loss of any one machine; not of zone b"
        );
        assert!(said(3, &["a", "a", "b", "b", "c"]).ends_with("not of the whole of a zone with several (a, b)"));
        assert!(said(2, &["a", "b"]).starts_with("no machine may be down for writes"));
        assert!(said(1, &["a"]).starts_with("there is ONE copy"));
    }
}
