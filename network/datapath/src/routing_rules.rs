//! Routing rules (`ip rule`) that let the opened interfaces forward only to VMs. Unlike the host's table, they survive a reload
//! of the firewall, which would otherwise make the host a router for its neighbours.
//!
//! All agents of a computer share one set, which they change under the lock of [`crate::forwarding`]. It has one priority: before
//! every other program's rule that could forward a packet, and if possible after those that reject it or deliver it to the host.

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

/// Whether the host has as many rules as [`wanted`] gave, at the right priority.
pub(crate) fn are_in_place(wanted: &str) -> bool {
    Present::list().is_ok_and(|present| {
        let is_placed = |rule: &Rule| Some(rule.priority) == present.priority;
        present.own.len() == wanted.lines().count() && present.own.iter().all(is_placed)
    })
}

/// Replaces the host's rules with those of [`wanted`].
pub(crate) fn replace(wanted: &str) -> Result {
    let present = match Present::list() {
        // A kernel without policy routing has none to remove.
        Err(_) if wanted.is_empty() => return Ok(()),
        present => present?,
    };
    // From the last, so that no blackhole is left without its exceptions.
    let delete = |rule: &Rule| format!("rule delete priority {} {}\n", rule.priority, rule.words);
    let mut commands: String = present.own.iter().rev().map(delete).collect();
    for rule in wanted.lines() {
        let priority = present.priority.ok_or_else(|| {
            Error::Unavailable("a routing rule has priority 0; give that rule a higher number (see `ip rule`)".into())
        })?;
        commands += &format!("rule add priority {priority} protocol {PROTOCOL} {rule}\n");
    }
    Host.ip(&commands)
}

struct Rule {
    priority: u32,
    words: String,
}

impl Rule {
    /// Reads a line of `ip -Numeric rule show`.
    fn parse(line: &str) -> Option<Self> {
        let (priority, words) = line.split_once(':')?;
        // That marks an interface that has vanished.
        let words = words.replace("[detached]", "");
        Some(Self {
            priority: priority.parse().ok()?,
            words,
        })
    }

    fn effect(&self) -> Effect {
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
    /// The one that our rules need.
    priority: Option<u32>,
}

impl Present {
    fn list() -> Result<Self> {
        let listed = Host.run("ip", &["-4", "-Numeric", "rule", "show"], "")?;
        let rules = listed.lines().filter_map(Rule::parse);
        let (own, others): (Vec<_>, Vec<_>) =
            rules.partition(|rule| word_after(&rule.words, "proto") == Some(PROTOCOL));
        let priority = choose_priority(others.iter().map(|rule| (rule.priority, rule.effect())));
        Ok(Self { own, priority })
    }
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
}
