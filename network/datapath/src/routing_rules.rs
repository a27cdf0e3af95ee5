//! Routing rules (`ip rule`) that let the opened interfaces forward only to VMs. Unlike the host's table, they survive a reload
//! of the firewall, which would otherwise make the host a router for its neighbours.
//!
//! All agents of a computer share one set, which they change under the lock of [`crate::forwarding`]. It comes before
//! every other program's rule that could forward a packet, and if possible after those that reject it or deliver it to the host.
//!
//! If a rejecting rule follows a forwarding one, the set is added twice. The first lets only packets to VMs continue, and the second,
//! after the rejecting rule, delivers them. The rules between apply in their order, because one may be an exception to the next.

use std::collections::BTreeSet;

use crate::namespace::Namespace::Host;
use crate::namespace::word_after;
use crate::{Error, Result};

/// Tells them from other programs' rules.
const PROTOCOL: &str = "248";
/// Early, so that most rules that are added while no agent runs come later. The kernel's rule for VRFs has 1000.
const USUAL_PRIORITY: u32 = 1100;

/// One rule on each line, without its priority.
pub(crate) fn wanted(opened: &BTreeSet<String>, destinations: &BTreeSet<String>) -> String {
    let mut rules = String::new();
    for link in opened {
        // A host with VRFs looks up its own addresses after our rules.
        rules += &format!("iif {link} lookup local\n");
        for destination in destinations {
            // A route that is wider than the destination, such as the default route, does not lead to VMs.
            let prefix = destination
                .split_once('/')
                .and_then(|(_, bits)| bits.parse::<u8>().ok());
            let wider = prefix.unwrap_or(32).saturating_sub(1);
            rules += &format!("iif {link} to {destination} lookup main suppress_prefixlength {wider}\n");
        }
        rules += &format!("iif {link} blackhole\n");
    }
    rules
}

/// Whether the host has as many rules as [`wanted`] needs, at the right priorities.
pub(crate) fn are_in_place(wanted: &str) -> bool {
    Present::list().is_ok_and(|present| {
        let own = present.own.iter().rev().map(|rule| rule.priority);
        place(wanted, &present.others).is_some_and(|rules| own.eq(rules.iter().map(|rule| rule.priority)))
    })
}

/// Replaces the host's rules with those of [`wanted`].
pub(crate) fn replace(wanted: &str) -> Result {
    let mut present = match Present::list() {
        // A kernel without policy routing has none to remove.
        Err(_) if wanted.is_empty() => return Ok(()),
        present => present?,
    };
    let rules = place(wanted, &present.others).ok_or_else(|| {
        Error::Unavailable("a routing rule has priority 0; give that rule a higher number (see `ip rule`)".into())
    })?;
    // Each set from its last rule, so that no blackhole is left without its exceptions.
    present.own.reverse();
    present.own.sort_by_key(|rule| rule.priority);
    let delete = |rule: &Rule| format!("rule delete priority {} {}\n", rule.priority, rule.words);
    let mut commands: String = present.own.iter().map(delete).collect();
    for Rule { priority, words } in rules {
        commands += &format!("rule add priority {priority} protocol {PROTOCOL} {words}\n");
    }
    Host.ip(&commands)
}

/// Our rules in the order in which to add them, which is by falling priority number. `None` if there is no place for them.
fn place(wanted: &str, others: &[(u32, Effect)]) -> Option<Vec<Rule>> {
    if wanted.is_empty() {
        return Some(Vec::new());
    }
    let rule = |priority: u32, words: &str| Rule {
        priority,
        words: words.to_owned(),
    };
    let first = choose_priority(others.iter().copied())?;
    let last_stop = others.iter().rposition(|(_, effect)| matches!(effect, Effect::Stops));
    let last = choose_priority(others.iter().skip(last_stop.unwrap_or(0)).copied())?;
    let mut rules: Vec<_> = wanted.lines().map(|words| rule(last, words)).collect();
    if first < last {
        // A jump needs a rule to land on, and other programs may remove theirs.
        let next = first + 1;
        rules.push(rule(next, "nop"));
        rules.extend(wanted.lines().map(|words| match words.split_once(" lookup main ") {
            Some((selector, _)) => rule(first, &format!("{selector} goto {next}")),
            None => rule(first, words),
        }));
    }
    Some(rules)
}

struct Rule {
    priority: u32,
    words: String,
}

impl Rule {
    /// Reads a line of `ip -Numeric rule show`.
    fn parse(line: &str) -> Option<Self> {
        let (priority, words) = line.split_once(':')?;
        // These mark an interface or the target of a jump that has vanished.
        let words = words.replace("[detached]", "").replace("[unresolved]", "");
        Some(Self {
            priority: priority.parse().ok()?,
            words,
        })
    }

    /// Whether it looks up every packet in the table `main`, so that none to a VM reaches a later rule.
    fn is_main(&self) -> bool {
        let words = self.words.split_whitespace().take_while(|word| *word != "proto");
        words.eq(["from", "all", "lookup", "254"])
    }

    fn effect(&self, cannot_forward: fn(&str) -> bool) -> Effect {
        let value = |key| word_after(&self.words, key);
        let is_for_own_packets = value("iif") == Some("lo") || value("oif").is_some();
        if is_for_own_packets && value("not").is_none() {
            return Effect::None;
        }
        match value("lookup") {
            // The table `local` has a rule of ours, and interfaces in a VRF are not opened.
            Some("255" | "[l3mdev-table]") => Effect::None,
            Some(table) if table != "254" && cannot_forward(table) => Effect::Stops,
            None if value("goto").is_none() => Effect::Stops,
            _ => Effect::Forwards,
        }
    }
}

/// What another program's rule can do with a packet from an opened interface.
#[derive(Clone, Copy, Debug)]
enum Effect {
    None,
    /// Rejects it, or delivers it to the host itself, as for a transparent proxy.
    Stops,
    Forwards,
}

/// An empty table does not count: a VPN fills its table when it connects.
fn cannot_forward(table: &str) -> bool {
    let stops = |route: &str| {
        let kind = route.split_whitespace().next();
        matches!(kind, Some("local" | "blackhole" | "prohibit" | "unreachable" | "throw"))
    };
    let routes = Host.run("ip", &["-4", "-oneline", "route", "show", "table", table], "");
    routes.is_ok_and(|routes| !routes.is_empty() && routes.lines().all(stops))
}

/// The priority for our rules, given the other programs' in their order. There is none before 0.
fn choose_priority(others: impl IntoIterator<Item = (u32, Effect)>) -> Option<u32> {
    let mut wanted = USUAL_PRIORITY;
    for (priority, effect) in others {
        match effect {
            Effect::None => {}
            Effect::Stops => wanted = wanted.max(priority.saturating_add(1)),
            Effect::Forwards => return Some(priority.checked_sub(1)?.min(wanted)),
        }
    }
    Some(wanted)
}

struct Present {
    own: Vec<Rule>,
    /// The other programs' rules that a packet to a VM can reach.
    others: Vec<(u32, Effect)>,
}

impl Present {
    fn list() -> Result<Self> {
        let listed = Host.run("ip", &["-4", "-Numeric", "rule", "show"], "")?;
        Ok(Self::parse(&listed, cannot_forward))
    }

    fn parse(listed: &str, cannot_forward: fn(&str) -> bool) -> Self {
        let rules = listed.lines().filter_map(Rule::parse);
        let (own, mut others): (Vec<Rule>, Vec<Rule>) =
            rules.partition(|rule| word_after(&rule.words, "proto") == Some(PROTOCOL));
        if let Some(main) = others.iter().position(Rule::is_main) {
            others.truncate(main + 1);
        }
        let others = others
            .iter()
            .map(|rule| (rule.priority, rule.effect(cannot_forward)))
            .collect();
        Self { own, others }
    }
}

/// For the fuzzer: how many rules are ours, and how many would replace them.
pub(crate) fn fuzz(listed: &str) -> [usize; 2] {
    let Present { own, others } = Present::parse(listed, |table| table == "100");
    let rules = place("iif eth0 blackhole\n", &others).unwrap_or_default();
    let forwarding = others.iter().find(|(_, effect)| matches!(effect, Effect::Forwards));
    if let (Some(first), Some((priority, _))) = (rules.last(), forwarding) {
        assert!(first.priority < *priority, "ours precede the first rule that forwards");
    }
    [own.len(), rules.len()]
}

#[cfg(test)]
mod tests {
    use super::Effect::{Forwards, None, Stops};
    use super::*;

    #[test]
    fn our_rules_follow_those_that_stop_a_packet_and_precede_those_that_forward_it() {
        let main = (32766, Forwards);
        for (others, priority) in [
            (&[][..], 1100),
            (&[(0, None), (5000, None), main], 1100),
            (&[(100, Stops), main], 1100),
            (&[(1100, Stops), main], 1101),
            (&[(5000, Stops), (6000, Stops), main, (40000, Stops)], 6001),
            (&[(32765, Stops), main], 32765),
            (&[(5000, Stops), (5000, Forwards)], 4999),
            (&[(2000, Forwards), (5000, Stops), main], 1100),
            (&[(1, Forwards)], 0),
        ] {
            assert_eq!(choose_priority(others.iter().copied()), Some(priority), "{others:?}");
        }
        assert!(choose_priority([(0, Forwards)]).is_none());
    }

    #[test]
    fn packets_to_vms_pass_a_rejecting_rule_that_follows_a_forwarding_one() {
        let set = wanted(&["eth0".to_owned()].into(), &["10.0.0.0/24".to_owned()].into());
        let rules = place(&set, &[(2000, Forwards), (5000, Stops), (32766, Forwards)]).unwrap();
        let rules: Vec<_> = rules.iter().map(|rule| (rule.priority, rule.words.as_str())).collect();
        let expected = [
            (5001, "iif eth0 lookup local"),
            (5001, "iif eth0 to 10.0.0.0/24 lookup main suppress_prefixlength 23"),
            (5001, "iif eth0 blackhole"),
            (1101, "nop"),
            (1100, "iif eth0 lookup local"),
            (1100, "iif eth0 to 10.0.0.0/24 goto 1101"),
            (1100, "iif eth0 blackhole"),
        ];
        assert_eq!(rules, expected);
        assert_eq!(place(&set, &[(5000, Stops), (32766, Forwards)]).unwrap().len(), 3);
    }
}
