//! Detects zone names that differ only in letter case. The ring treats them as two zones, so two copies could share one rack.
//!
//! A node's zone cannot change, so a spelling that the cluster already uses stays allowed, also for a new or replacement node
//! in that zone.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;

use super::hosts::{Hosts, Machine};

/// A warning for each clash that the cluster has already. `before` is the file of the last plan.
///
/// # Errors
/// When the file brings in a new spelling.
pub fn check(before: Option<&Hosts>, hosts: &Hosts) -> anyhow::Result<Vec<String>> {
    let existing: BTreeSet<&str> = before.into_iter().flat_map(zones).collect();
    let mut spellings: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for zone in zones(hosts) {
        spellings.entry(zone.to_lowercase()).or_default().insert(zone);
    }
    let mut warnings = Vec::new();
    for names in spellings.values().filter(|names| names.len() > 1) {
        let listed = names.iter().copied().collect::<Vec<_>>().join(" and ");
        let clash = format!("the zones {listed} differ only in letter case, and count as separate failure domains");
        if !names.is_subset(&existing) {
            bail!("{clash}: spell them the same if they are one zone, or else rename the new one");
        }
        warnings.push(format!(
            "warning: {clash}. If they are one zone, its loss can take two copies: replace the nodes of one spelling"
        ));
    }
    Ok(warnings)
}

fn zones(hosts: &Hosts) -> impl Iterator<Item = &str> {
    let storage = hosts.machines.iter().filter(|machine| machine.is_storage());
    storage.map(Machine::zone)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(zones: &[&str]) -> Hosts {
        let table = |(number, zone)| {
            format!("[[machine]]\nname = 'm{number}'\naddress = '10.0.0.{number}'\nzone = '{zone}'\ndisks = ['/d']\n")
        };
        Hosts::read((1..).zip(zones).map(table).collect::<String>().as_bytes()).expect("good")
    }

    #[test]
    fn a_new_spelling_is_refused_and_an_existing_one_gets_a_warning() {
        let (good, clashing) = (hosts(&["rack-1", "rack-1", "b"]), hosts(&["rack-1", "Rack-1", "b"]));
        assert!(check(None, &good).expect("no clash").is_empty());
        for before in [None, Some(&good)] {
            let refused = check(before, &clashing).expect_err("refused").to_string();
            assert!(refused.contains("Rack-1 and rack-1"), "{refused}");
        }
        let grown = hosts(&["rack-1", "Rack-1", "b", "Rack-1"]);
        assert_eq!(check(Some(&clashing), &grown).expect("as it was").len(), 1);
        assert!(check(Some(&clashing), &hosts(&["rack-1", "Rack-1", "b", "RACK-1"])).is_err());
    }
}
