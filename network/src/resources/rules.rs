//! The rules of security groups.

use std::net::Ipv6Addr;

use compute_protocol::plan::{self, Remote};
use openstack::Refusal;
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields::{prefix, unsupported};
use super::{Caller, Fields, Operations};
use crate::draft::Draft;
use crate::errors::{Result, bad_request, conflict, invalid, not_found};
use crate::rows::{Base, Group, Kind, Rule};
use crate::state::State;

const PREFIX: &str = "remote_ip_prefix";
/// The names that Neutron accepts, with IANA's numbers.
#[rustfmt::skip]
const PROTOCOLS: [(&str, u8); 23] = [
    ("icmp", 1), ("igmp", 2), ("ipip", 4), ("tcp", 6), ("egp", 8), ("udp", 17), ("dccp", 33), ("ipv6-encap", 41),
    ("ipv6-route", 43), ("ipv6-frag", 44), ("rsvp", 46), ("gre", 47), ("esp", 50), ("ah", 51), ("ipv6-icmp", 58),
    ("icmpv6", 58), ("ipv6-nonxt", 59), ("ipv6-opts", 60), ("ospf", 89), ("vrrp", 112), ("pgm", 113), ("sctp", 132),
    ("udplite", 136),
];
const WITH_PORTS: [u8; 5] = [6, 17, 33, 132, 136];
const ICMPV6: u8 = 58;
const ICMP: [u8; 2] = [1, ICMPV6];

/// The protocol as it is shown, and its number.
fn protocol(given: Option<Value>, ipv6: bool) -> Result<(Option<String>, Option<u8>)> {
    let text = match given {
        None => return Ok((None, None)),
        Some(Value::String(text)) => text.to_ascii_lowercase(),
        Some(other) => other.to_string(),
    };
    if ["", "any"].contains(&text.as_str()) {
        return Ok((None, None));
    }
    if !ipv6 && (text.contains("v6") || text.parse() == Ok(ICMPV6)) {
        return Err(bad_request(
            "SecurityGroupEthertypeConflictWithProtocol",
            "This protocol needs the ethertype IPv6.",
        ));
    }
    match (PROTOCOLS.iter().find(|(name, _)| *name == text), text.parse::<u8>()) {
        (Some((_, number)), _) => Ok((Some(text), Some(*number))),
        // Neutron takes 0 for any protocol.
        (None, Ok(number)) => Ok((Some(number.to_string()), Some(number).filter(|number| *number != 0))),
        _ => Err(bad_request(
            "SecurityGroupRuleInvalidProtocol",
            "The protocol must be a name such as tcp, udp or icmp, or a number from 0 to 255.",
        )),
    }
}

fn port(fields: &mut Fields, name: &str) -> Result<Option<u16>> {
    let refused = |number| {
        bad_request(
            "SecurityGroupInvalidPortValue",
            format!("Invalid value for port {number}."),
        )
    };
    let number = fields.scalar::<i64>(name)?;
    number
        .map(|number| u16::try_from(number).map_err(|_| refused(number)))
        .transpose()
}

/// Clients search these messages for Neutron's words.
fn check_range(rule: plan::Rule) -> Result {
    let (name, message) = match (rule.protocol, rule.min, rule.max) {
        (_, None, None) => return Ok(()),
        (None, ..) => (
            "SecurityGroupProtocolRequiredWithPorts",
            "A port range needs a protocol.",
        ),
        (Some(protocol), min, max) if WITH_PORTS.contains(&protocol) => match min.zip(max) {
            Some((min, max)) if 1 <= min && min <= max => return Ok(()),
            _ => (
                "SecurityGroupInvalidPortRange",
                "A port range needs both ends from 1 to 65535, and port_range_min must be <= port_range_max.",
            ),
        },
        (Some(protocol), min, max) if ICMP.contains(&protocol) => match (min, max) {
            (Some(..=255), None | Some(..=255)) => return Ok(()),
            (None, _) => (
                "SecurityGroupMissingIcmpType",
                "There is an ICMP code (port-range-max), but the ICMP type (port-range-min) is missing.",
            ),
            (Some(..=255), _) => (
                "SecurityGroupInvalidIcmpValue",
                "Invalid value for ICMP code: it must be from 0 to 255.",
            ),
            _ => (
                "SecurityGroupInvalidIcmpValue",
                "Invalid value for ICMP type: it must be from 0 to 255.",
            ),
        },
        _ => (
            "SecurityGroupInvalidProtocolForPort",
            "Only TCP, UDP, SCTP, DCCP and UDP-Lite have ports.",
        ),
    };
    Err(bad_request(name, message))
}

/// Neutron looks up any text, so one that is no id is not found.
fn remote_group(fields: &mut Fields) -> Result<Option<Uuid>> {
    let given = fields.optional::<String>("remote_group_id")?;
    let id = |text: String| {
        text.parse()
            .map_err(|_| not_found(Kind::Group, format_args!("{text:.100}")))
    };
    given.filter(|text| !text.is_empty()).map(id).transpose()
}

/// The prefix as it is shown, and what it means for IPv4.
fn remote_prefix(text: &str, ipv6: bool) -> Result<(String, Remote)> {
    if !ipv6 {
        let cidr = prefix(PREFIX, text)?
            .convert()
            .ok_or_else(|| invalid(PREFIX, "an IPv6 prefix needs the ethertype IPv6"))?;
        let remote = if cidr.prefix() == 0 {
            Remote::Any
        } else {
            Remote::Prefix(cidr)
        };
        return Ok((text.to_owned(), remote));
    }
    let (address, length) = text.split_once('/').unwrap_or((text, "128"));
    match (address.parse::<Ipv6Addr>(), length.parse::<u8>()) {
        (Ok(address), Ok(length @ ..=128)) => Ok((format!("{address}/{length}"), Remote::Any)),
        _ => Err(invalid(PREFIX, "with the ethertype IPv6 it must be an IPv6 prefix")),
    }
}

impl Operations for Rule {
    const ATTRIBUTES: &str = "security_group_id direction ethertype protocol port_range_min port_range_max \
        remote_ip_prefix remote_group_id remote_address_group_id";
    const HAS_NAME: bool = false;

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let Base { id: group, project, .. } = caller.get::<Group>(draft, fields.required("security_group_id")?)?.base;
        let ipv6 = match fields
            .optional::<String>("ethertype")?
            .map(|text| text.to_ascii_lowercase())
            .as_deref()
        {
            None | Some("ipv4") => false,
            Some("ipv6") => true,
            Some(_) => return Err(invalid("ethertype", "it must be IPv4 or IPv6")),
        };
        let (protocol, number) = protocol(fields.optional("protocol")?, ipv6)?;
        unsupported(fields, "remote_address_group_id")?;
        let (prefix, remote) = match (
            fields.optional::<String>(PREFIX)?.filter(|text| !text.is_empty()),
            remote_group(fields)?,
        ) {
            (None, None) => (None, Remote::Any),
            (Some(text), None) => remote_prefix(&text, ipv6).map(|(text, remote)| (Some(text), remote))?,
            (None, Some(id)) => draft.require_group(&project, id).map(|()| (None, Remote::Group(id)))?,
            _ => return Err(invalid(PREFIX, "a rule cannot have both a prefix and a remote group")),
        };
        let allows = plan::Rule {
            direction: fields.required("direction")?,
            protocol: number,
            min: port(fields, "port_range_min")?,
            max: port(fields, "port_range_max")?,
            remote,
        };
        check_range(allows)?;
        // An administrator's rule must be visible to the group's owner.
        let rule = Self {
            base: Base { project, ..base },
            group,
            ipv6,
            protocol,
            prefix,
            allows,
        };
        if let Some(id) = draft.ids(rule.identity(), Kind::Rule).next() {
            return Err(conflict(
                "SecurityGroupRuleExists",
                format!("Security group rule already exists. Rule id is {id}."),
            ));
        }
        draft.touch(group);
        draft.put(rule);
        Ok(())
    }

    fn update(self, _: &mut Draft, _: Caller<'_>, _: &mut Fields) -> Result {
        Err(Refusal::MethodNotAllowed)
    }

    fn delete(self, draft: &mut Draft, _: Caller<'_>) -> Result {
        draft.touch(self.group);
        draft.remove(self.base.id);
        Ok(())
    }

    fn attributes(&self, _: &State, _: Caller<'_>) -> Value {
        json!({
            "security_group_id": self.group,
            "direction": self.allows.direction,
            "ethertype": if self.ipv6 { "IPv6" } else { "IPv4" },
            "protocol": self.protocol,
            "port_range_min": self.allows.min,
            "port_range_max": self.allows.max,
            PREFIX: self.prefix,
            "remote_group_id": self.remote_group(),
            "remote_address_group_id": null,
        })
    }
}
