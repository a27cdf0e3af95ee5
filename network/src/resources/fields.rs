//! Neutron's errors for attributes, and the attributes that several resources have.

use std::collections::BTreeSet;
use std::net::IpAddr;

use compute_protocol::IpCidr;
use openstack::Refusal;
use openstack::fields::Wording;
use openstack::fields::value::asks_for_nothing;
use serde_json::Value;

use crate::errors::{Result, invalid};
use crate::rows::Base;

const TEXT_CHARS_MAX: usize = 255;
const TAGS_MAX: usize = 50;

pub(crate) type Fields = openstack::fields::Fields<Neutron>;

pub(crate) struct Neutron;

impl Wording for Neutron {
    fn invalid(field: &str, why: &str) -> Refusal {
        invalid(field, why)
    }

    fn unknown(field: &str) -> Refusal {
        Refusal::BadRequest(format!(
            "Unrecognized or read-only attribute '{}'.",
            field.escape_debug()
        ))
    }
}

pub(crate) fn check_text(name: &str, text: &str) -> Result {
    if text.chars().count() > TEXT_CHARS_MAX || text.contains('\0') {
        return Err(invalid(
            name,
            format!("it must have at most {TEXT_CHARS_MAX} characters, and no NUL"),
        ));
    }
    Ok(())
}

/// Checks all tags of a resource.
pub(crate) fn tags(tags: BTreeSet<String>) -> Result<BTreeSet<String>> {
    if tags.len() > TAGS_MAX || tags.contains("") {
        return Err(invalid(
            "tags",
            format!("there can be at most {TAGS_MAX}, and none can be empty"),
        ));
    }
    tags.iter().try_for_each(|tag| check_text("tags", tag))?;
    Ok(tags)
}

/// An address or prefix. As in Neutron, host bits are cleared.
pub(crate) fn prefix(name: &str, text: &str) -> Result<IpCidr> {
    let (address, length) = text
        .split_once('/')
        .map_or((text, None), |(address, length)| (address, Some(length)));
    // nftables cannot read an IPv4-mapped address.
    let address = address
        .parse::<IpAddr>()
        .ok()
        .filter(|address| address.to_canonical() == *address);
    let cidr = address.and_then(|address| match length {
        None => Some(IpCidr::single(address)),
        Some(length) => IpCidr::around(
            address,
            length
                .parse()
                .ok()
                .filter(|_| length.len() <= 2 + usize::from(address.is_ipv6()))?,
        ),
    });
    cidr.ok_or_else(|| invalid(name, "it must be an IP address or a prefix such as 10.0.0.0/24"))
}

/// Replaces a text if it is given.
pub(super) fn set_text(fields: &mut Fields, name: &str, target: &mut String) -> Result {
    if let Some(text) = fields.nullable::<String>(name)? {
        *target = text.unwrap_or_default();
    }
    check_text(name, target)
}

/// Accepts attributes of missing features only if they ask for nothing.
pub(crate) fn unsupported(fields: &mut Fields, names: &str) -> Result {
    for name in names.split_whitespace() {
        let is_empty = match fields.optional(name)?.unwrap_or_default() {
            // Networks and routers are in every zone.
            Value::Array(list) => list.is_empty() || (name == "availability_zone_hints" && list == ["nova"]),
            value => asks_for_nothing(&value),
        };
        if !is_empty {
            return Err(invalid(name, "Halo does not support it"));
        }
    }
    Ok(())
}

impl Base {
    pub(crate) fn set<T: super::Operations>(&mut self, fields: &mut Fields) -> Result {
        if T::HAS_NAME {
            set_text(fields, "name", &mut self.name)?;
        }
        if let Some(mut given) = fields.optional::<BTreeSet<String>>("tags")? {
            // Kubernetes removes a load balancer's last tag this way.
            given.retain(|tag| !(tag.is_empty() && T::KIND.is_octavias()));
            self.tags = tags(given)?;
        }
        set_text(fields, "description", &mut self.description)
    }
}
