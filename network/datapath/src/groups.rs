//! Renders security groups.
//!
//! Rules match the packet that opened a connection (`ct original`), and every packet is checked. So the update that
//! removes a rule also ends its connections. Deleting conntrack entries instead would let the next packet from the
//! allowed direction open them again. Sets keep the cost of a packet nearly independent of the number of rules.

use std::collections::{BTreeMap, BTreeSet};

use compute_protocol::IpCidr;
use compute_protocol::plan::{Direction, Group, Remote, Rule};
use uuid::Uuid;

use crate::nft::{self, Family};

const ICMP: u8 = 1;
const ICMPV6: u8 = 58;

/// What the ranges of a set are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Field {
    Protocol,
    PortOf(u8),
}

/// The remotes that share a set. Prefixes of one length cannot overlap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Remotes {
    Any,
    Group(Uuid),
    Length(u8),
}

/// Protocols or ports from `first` to `last`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Range {
    prefix: Option<IpCidr>,
    first: u16,
    last: u16,
}

/// The chain that accepts what a group allows.
pub(crate) fn chain(group: Uuid, direction: Direction) -> String {
    match direction {
        Direction::Ingress => format!("ingress_{}", group.simple()),
        Direction::Egress => format!("egress_{}", group.simple()),
    }
}

/// The chains and sets of the `used` groups. A group that is missing from `all` is empty.
pub(crate) fn render<A: Family>(used: &BTreeSet<Uuid>, all: &[Group<A>]) -> String {
    let find = |id: Uuid| all.iter().find(|group| group.id == id).into_iter();
    let rules = |id: Uuid| find(id).flat_map(|group| &group.rules);
    let mut text = String::new();
    let mut declared = BTreeSet::new();
    for &id in used {
        for rule in rules(id) {
            if let Remote::Group(remote) = rule.remote
                && declared.insert(remote)
            {
                let members = find(remote).flat_map(|group| group.members.iter().copied());
                text += &nft::prefixes(&format!("members_{}", remote.simple()), members);
            }
        }
        for (direction, remote) in [(Direction::Ingress, "saddr"), (Direction::Egress, "daddr")] {
            let rules = rules(id).filter(|rule| rule.direction == direction);
            text += &render_chain(&chain(id, direction), remote, rules);
        }
    }
    text
}

fn render_chain<'a, A: Family + 'a>(name: &str, remote: &str, rules: impl Iterator<Item = &'a Rule<A>>) -> String {
    let mut classes = BTreeMap::<_, Vec<Range>>::new();
    // A descending range matches nothing, and nft would refuse the whole table.
    for (class, range) in rules.map(classify).filter(|(_, range)| range.first <= range.last) {
        classes.entry(class).or_default().push(range);
    }
    let (mut sets, mut lines) = (String::new(), String::new());
    for (number, ((remotes, field), ranges)) in classes.into_iter().enumerate() {
        let (protocol, key, kind) = match field {
            Field::Protocol => (String::new(), A::PROTOCOL, "inet_proto"),
            Field::PortOf(protocol) => (
                format!("meta l4proto {protocol} "),
                "ct original proto-dst",
                "inet_service",
            ),
        };
        let (address, address_kind) = match remotes {
            Remotes::Any => (String::new(), String::new()),
            Remotes::Group(id) => (
                format!("ct original {} {remote} @members_{} ", A::NAME, id.simple()),
                String::new(),
            ),
            Remotes::Length(_) => (
                format!("ct original {} {remote} . ", A::NAME),
                format!("{} . ", A::TYPE),
            ),
        };
        let kind = format!("{address_kind}{kind}; flags interval");
        sets += &nft::set(&format!("{name}_{number}"), &kind, merge(ranges).iter().map(element));
        lines += &format!("{protocol}{address}{key} @{name}_{number} accept\n");
    }
    format!("{sets}chain {name} {{\n{lines}}}\n")
}

fn classify<A: Family>(rule: &Rule<A>) -> ((Remotes, Field), Range) {
    let (field, first, last) = match (rule.protocol, rule.min, rule.max) {
        (None, ..) => (Field::Protocol, 0, 255),
        (Some(protocol), None, _) => (Field::Protocol, protocol.into(), protocol.into()),
        // Conntrack keeps ICMP's type and code in place of the destination port.
        (Some(icmp @ (ICMP | ICMPV6)), Some(kind), code) => (
            Field::PortOf(icmp),
            kind << 8 | code.unwrap_or(0),
            kind << 8 | code.unwrap_or(255),
        ),
        (Some(protocol), Some(first), last) => (Field::PortOf(protocol), first, last.unwrap_or(first)),
    };
    let (remotes, prefix) = match rule.remote {
        Remote::Prefix(cidr) if cidr.prefix() > 0 => (Remotes::Length(cidr.prefix()), Some(cidr.widen())),
        Remote::Prefix(_) | Remote::Any => (Remotes::Any, None),
        Remote::Group(id) => (Remotes::Group(id), None),
    };
    ((remotes, field), Range { prefix, first, last })
}

fn merge(mut ranges: Vec<Range>) -> Vec<Range> {
    ranges.sort();
    ranges.dedup_by(|later, earlier| {
        let joined = later.prefix == earlier.prefix && later.first <= earlier.last.saturating_add(1);
        if joined {
            earlier.last = earlier.last.max(later.last);
        }
        joined
    });
    ranges
}

fn element(Range { prefix, first, last }: &Range) -> String {
    let prefix = prefix.map(|cidr| format!("{cidr} . ")).unwrap_or_default();
    if first == last {
        format!("{prefix}{first}")
    } else {
        format!("{prefix}{first}-{last}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(protocol: u8, min: u16, max: Option<u16>, remote: &str) -> Rule {
        let remote = Remote::Prefix(remote.parse().unwrap());
        Rule {
            direction: Direction::Ingress,
            protocol: Some(protocol),
            min: Some(min),
            max,
            remote,
        }
    }

    #[test]
    fn only_ranges_of_the_same_prefix_merge() {
        let rules = [(1, 50, 1), (5, 6, 1), (51, 60, 1), (62, 65535, 1), (7, 7, 2)];
        let rules = rules.map(|(min, max, net)| rule(6, min, Some(max), &format!("{net}.0.0.0/8")));
        let text = render_chain("c", "saddr", rules.iter());
        assert!(
            text.contains("{ 1.0.0.0/8 . 1-60,1.0.0.0/8 . 62-65535,2.0.0.0/8 . 7 }"),
            "{text}"
        );
        assert_eq!(text.matches("accept").count(), 1);
    }

    #[test]
    fn an_icmp_type_without_a_code_covers_all_codes() {
        let rules = [rule(ICMP, 8, None, "0.0.0.0/0"), rule(ICMP, 13, Some(1), "0.0.0.0/0")];
        assert!(render_chain("c", "saddr", rules.iter()).contains("{ 2048-2303,3329 }"));
    }
}
