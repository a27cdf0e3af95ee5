//! What one rule allows, in EC2's terms and in Neutron's.

use compute_protocol::plan::{Direction, Remote};
use ipnet::{Ipv4Net, Ipv6Net};
use network::State;
use network::rows::Rule;
use serde_json::{Value, json};
use uuid::Uuid;

use super::groups::{self, GROUP};
use super::labels;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::query::Params;

/// Marks a range that was given as 0 to N. Neutron's begin at 1, and no connection has port 0.
const FROM_ZERO_TAG: &str = "aws:from-port-0";
const PROTOCOLS: [(&str, u8); 4] = [("icmp", 1), ("tcp", 6), ("udp", 17), ("icmpv6", 58)];
const ALL_PORTS: (i32, i32) = (0, 65_535);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    V4(Ipv4Net),
    V6(Ipv6Net),
    Group(Uuid),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Permission {
    pub(super) is_egress: bool,
    /// None for all.
    pub(super) protocol: Option<u8>,
    /// The first and last port, or the ICMP type and code with -1 for all.
    pub(super) ports: Option<(i32, i32)>,
    pub(super) peer: Peer,
}

fn is_icmp(protocol: Option<u8>) -> bool {
    matches!(protocol, Some(1 | 58))
}

impl Permission {
    pub(super) fn of(rule: &Rule) -> Self {
        let allows = rule.allows;
        let [min, max] = [allows.min, allows.max].map(|port| port.map(i32::from));
        let from_zero = min == Some(1) && rule.base.tags.contains(FROM_ZERO_TAG);
        Self {
            is_egress: allows.direction == Direction::Egress,
            protocol: allows.protocol,
            ports: match (allows.protocol, min.zip(max)) {
                (protocol, _) if is_icmp(protocol) => Some((min.unwrap_or(-1), max.unwrap_or(-1))),
                (Some(6 | 17), None) => Some(ALL_PORTS),
                (_, ports) => ports.map(|(min, max)| (if from_zero { 0 } else { min }, max)),
            },
            peer: match allows.remote {
                Remote::Group(id) => Peer::Group(id),
                _ if rule.ipv6 => Peer::V6(
                    rule.prefix
                        .as_ref()
                        .and_then(|text| text.parse::<Ipv6Net>().ok())
                        .unwrap_or_default()
                        .trunc(),
                ),
                Remote::Prefix(cidr) => Peer::V4(cidr.to_string().parse().unwrap_or_default()),
                Remote::Any => Peer::V4(Ipv4Net::default()),
            },
        }
    }

    pub(super) fn protocol_name(self) -> String {
        let named = PROTOCOLS.iter().find(|(_, number)| Some(*number) == self.protocol);
        named.map_or_else(
            || self.protocol.map_or(-1, i32::from).to_string(),
            |(name, _)| (*name).to_owned(),
        )
    }

    /// Neutron's attributes for a rule of `group`. `stored` has the rule's other tags.
    pub(super) fn attributes(self, group: Uuid, description: &str, mut stored: labels::Stored) -> Value {
        stored.remove(FROM_ZERO_TAG);
        let (min, max) = match self.ports {
            Some((kind, code)) if is_icmp(self.protocol) => {
                (Some(kind).filter(|n| *n >= 0), Some(code).filter(|n| *n >= 0))
            }
            None | Some(ALL_PORTS) => (None, None),
            Some((min, max)) => {
                stored.extend((min == 0).then(|| FROM_ZERO_TAG.to_owned()));
                (Some(min.max(1)), Some(max))
            }
        };
        let (prefix, remote) = match self.peer {
            Peer::V4(range) => (Some(range.to_string()), None),
            Peer::V6(range) => (Some(range.to_string()), None),
            Peer::Group(id) => (None, Some(id)),
        };
        json!({
            "security_group_id": group,
            "direction": if self.is_egress { "egress" } else { "ingress" },
            "ethertype": if matches!(self.peer, Peer::V6(_)) { "IPv6" } else { "IPv4" },
            "protocol": self.protocol.map(|_| self.protocol_name()),
            "port_range_min": min,
            "port_range_max": max,
            "remote_ip_prefix": prefix,
            "remote_group_id": remote,
            "description": description,
            "tags": stored,
        })
    }

    /// Reads `IpProtocol`, `FromPort` and `ToPort`. The peer is everybody.
    fn read_traffic(params: &Params, is_egress: bool) -> Result<Self> {
        let name = params.required("IpProtocol")?.to_ascii_lowercase();
        let named = PROTOCOLS
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, number)| *number);
        let protocol = match (name.as_str(), named.or(name.parse().ok())) {
            ("-1" | "all", _) => None,
            // Neutron would take 0 for all protocols.
            (_, Some(number @ 1..)) => Some(number),
            _ => {
                return Err(Error::invalid(
                    "IpProtocol must be tcp, udp, icmp, icmpv6, a number from 1 to 255, or -1 for all.",
                ));
            }
        };
        let (from, to) = (
            params.number("FromPort", -1..=65_535)?,
            params.number("ToPort", -1..=65_535)?,
        );
        let ports = match (protocol, from.unwrap_or(-1), to.unwrap_or(-1)) {
            (_, kind, code) if is_icmp(protocol) => Some((kind, code)),
            (Some(6 | 17), from, to) if from < 0 || to < from.max(1) => {
                return Err(Error::invalid(
                    "TCP and UDP need FromPort and ToPort, in ascending order, and a port above 0.",
                ));
            }
            (Some(6 | 17), from, to) => Some((from, to)),
            (_, -1, -1) | (_, 0, 0 | 65_535) => None,
            // EC2 would open all ports.
            (None, ..) => {
                return Err(Error::invalid(
                    "A rule for all protocols cannot have ports. Give the protocol.",
                ));
            }
            (_, from, to) => Some((from, to)),
        };
        let peer = Peer::V4(Ipv4Net::default());
        Ok(Self {
            is_egress,
            protocol,
            ports,
            peer,
        })
    }

    /// Reads a rule with one peer, as ModifySecurityGroupRules has it.
    pub(super) fn read_one(params: &Params, is_egress: bool) -> Result<Self> {
        let traffic = Self::read_traffic(params, is_egress)?;
        let group = params
            .text("ReferencedGroupId")
            .map(|id| GROUP.parse(&id).map(Peer::Group))
            .transpose()?;
        match (ipv4(params, "CidrIpv4")?, ipv6(params)?, group) {
            (Some(peer), None, None) | (None, Some(peer), None) | (None, None, Some(peer)) => {
                Ok(Self { peer, ..traffic })
            }
            _ => Err(Error::combination(
                "Give exactly one of CidrIpv4, CidrIpv6 and ReferencedGroupId.",
            )),
        }
    }

    /// Reads `IpPermissions`, or the short form for one range: one permission for each peer, with its description.
    pub(super) fn read_all(call: &Call<'_>, state: &State, is_egress: bool) -> Result<Vec<(Self, String)>> {
        let mut all = Vec::new();
        if let Some(peer) = ipv4(&call.params, "CidrIp")? {
            all.push((
                Self {
                    peer,
                    ..Self::read_traffic(&call.params, is_egress)?
                },
                String::new(),
            ));
        }
        if let Some(name) = call.params.text("SourceSecurityGroupName") {
            call.params.only(&[("SourceSecurityGroupOwnerId", &call.account)])?;
            let peer = Peer::Group(groups::by_name(call, state, &name)?);
            all.push((
                Self {
                    is_egress,
                    protocol: None,
                    ports: None,
                    peer,
                },
                String::new(),
            ));
        }
        for given in call.params.items("IpPermissions")? {
            let (traffic, before) = (Self::read_traffic(&given, is_egress)?, all.len());
            let mut add = |params: &Params, peer| {
                all.push((Self { peer, ..traffic }, params.text("Description").unwrap_or_default()))
            };
            for range in given.items("IpRanges")? {
                add(&range, ipv4(&range, "CidrIp")?.ok_or_else(|| range.missing("CidrIp"))?);
            }
            for range in given.items("Ipv6Ranges")? {
                add(&range, ipv6(&range)?.ok_or_else(|| range.missing("CidrIpv6"))?);
            }
            for group in given.items("Groups")? {
                group.only(&[("UserId", &call.account)])?;
                // A group works in every VPC.
                group.text("VpcId");
                let id = match (group.text("GroupId"), group.text("GroupName")) {
                    (Some(id), _) => GROUP.parse(&id)?,
                    (None, name) => groups::by_name(call, state, &name.ok_or_else(|| group.missing("GroupId"))?)?,
                };
                add(&group, Peer::Group(id));
            }
            if all.len() == before {
                return Err(Error::invalid(
                    "Each permission needs an address range or a group. Halo has no prefix lists.",
                ));
            }
        }
        Ok(all)
    }
}

fn ipv4(params: &Params, name: &str) -> Result<Option<Peer>> {
    let range = params.parsed::<Ipv4Net>(name, "an IPv4 range such as 10.0.0.0/24")?;
    Ok(range.map(|range| Peer::V4(range.trunc())))
}

fn ipv6(params: &Params) -> Result<Option<Peer>> {
    let range = params.parsed::<Ipv6Net>("CidrIpv6", "an IPv6 range such as ::/0")?;
    Ok(range.map(|range| Peer::V6(range.trunc())))
}
