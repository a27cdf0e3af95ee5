//! The attributes of a server that create, update and rebuild requests share.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use openstack::Refusal;
use openstack::fields::ReadField;
use openstack::fields::value;
use serde_json::Value;

use super::check::{Fields, is_label, name, printable};
use super::version::Version;
use crate::quota::Quota;
use crate::rows::Server;

const TEXT_CHARS_MAX: usize = 255;
pub(super) const TAGS_MAX: usize = 50;
const TAG_CHARS_MAX: usize = 60;
/// The first versions with these fields.
pub(super) const DESCRIPTION: Version = Version(19);
const HOSTNAME: Version = Version(90);
const DOMAIN_NAMES: Version = Version(94);

/// New values. The outer `None` keeps a value, the inner one clears it.
#[derive(Clone, Debug)]
pub(crate) struct Attributes {
    pub(super) name: Option<String>,
    pub(super) description: Option<Option<String>>,
    pub(super) hostname: Option<String>,
    pub(super) access_ipv4: Option<Option<Ipv4Addr>>,
    pub(super) access_ipv6: Option<Option<Ipv6Addr>>,
    pub(super) auto_disk_config: Option<bool>,
}

impl Attributes {
    /// Whether a version has this field among the attributes.
    pub(crate) fn has_field(field: &str, version: Version) -> bool {
        match field {
            "name" | "accessIPv4" | "accessIPv6" | "OS-DCF:diskConfig" => true,
            "description" => version >= DESCRIPTION,
            "hostname" => version >= HOSTNAME,
            _ => false,
        }
    }

    /// The caller refuses unknown fields.
    pub(crate) fn read(fields: &Fields, version: Version) -> Result<Self, Refusal> {
        Ok(Self {
            name: fields.read("name", name)?,
            description: fields
                .contains_key("description")
                .then(|| text(fields, "description"))
                .transpose()?,
            hostname: fields
                .get("hostname")
                .map(|value| hostname(value, version))
                .transpose()?,
            access_ipv4: address(fields, "accessIPv4")?,
            access_ipv6: address(fields, "accessIPv6")?,
            auto_disk_config: auto_disk_config(fields)?,
        })
    }

    pub(crate) fn apply(&self, server: &mut Server) {
        fn set<T: Clone>(field: &mut T, value: Option<&T>) {
            if let Some(value) = value {
                field.clone_from(value);
            }
        }
        set(&mut server.name, self.name.as_ref());
        set(&mut server.description, self.description.as_ref());
        set(&mut server.hostname, self.hostname.as_ref());
        set(&mut server.access_ipv4, self.access_ipv4.as_ref());
        set(&mut server.access_ipv6, self.access_ipv6.as_ref());
        set(&mut server.auto_disk_config, self.auto_disk_config.as_ref());
    }
}

/// An optional line of text. The error never quotes it.
pub(super) fn text(fields: &Fields, field: &str) -> Result<Option<String>, Refusal> {
    match fields.get(field) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) if text.chars().count() <= TEXT_CHARS_MAX && text.chars().all(printable) => {
            Ok(Some(text.clone()))
        }
        Some(_) => Err(Refusal::invalid(
            field,
            "it must be a string of at most 255 printable characters",
        )),
    }
}

pub(super) fn admin_password(fields: &Fields) -> Result<Option<String>, Refusal> {
    Ok(text(fields, "adminPass")?.filter(|password| !password.is_empty()))
}

fn address<T: FromStr>(fields: &Fields, field: &str) -> Result<Option<Option<T>>, Refusal> {
    let parse = |text: String| {
        text.parse()
            .map_err(|_| Refusal::invalid(field, "it is not an address of this IP version"))
    };
    let address = text(fields, field)?
        .filter(|text| !text.is_empty())
        .map(parse)
        .transpose()?;
    Ok(fields.contains_key(field).then_some(address))
}

fn hostname(value: &Value, version: Version) -> Result<String, Refusal> {
    let is_valid = |text: &&str| match version >= DOMAIN_NAMES {
        true => text.len() <= TEXT_CHARS_MAX && text.split('.').all(is_label),
        false => is_label(text),
    };
    let name = value.as_str().filter(is_valid).map(str::to_owned);
    name.ok_or_else(|| {
        Refusal::invalid(
            "hostname",
            "it is not a valid host name; a domain needs microversion 2.94",
        )
    })
}

pub(super) fn check_metadata_quota(items: usize, quota: &Quota) -> Result<(), Refusal> {
    match quota.metadata_items {
        most if items as u64 > most => Err(Refusal::Forbidden(format!(
            "Maximum number of metadata items exceeds {most}"
        ))),
        _ => Ok(()),
    }
}

pub(super) fn metadata(fields: &Fields, quota: &Quota) -> Result<BTreeMap<String, String>, Refusal> {
    let items = fields
        .get("metadata")
        .map(metadata_items)
        .transpose()?
        .unwrap_or_default();
    check_metadata_quota(items.len(), quota).map(|()| items)
}

pub(super) fn metadata_items(value: &Value) -> Result<BTreeMap<String, String>, Refusal> {
    let refuse = |why| Refusal::invalid("metadata", why);
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_:. ".contains(&b);
    let item = |(key, value): (&String, &Value)| {
        if !(1..=TEXT_CHARS_MAX).contains(&key.len()) || !key.bytes().all(is_allowed) {
            return Err(refuse(
                "a key must be 1 to 255 letters, digits, '-', '_', ':', '.' and ' '",
            ));
        }
        match value::text(value, 0..=TEXT_CHARS_MAX) {
            Ok(text) => Ok((key.clone(), text.to_owned())),
            Err(_) => Err(refuse("a value must be a string of at most 255 characters")),
        }
    };
    value
        .as_object()
        .ok_or_else(|| refuse("it must be an object"))?
        .iter()
        .map(item)
        .collect()
}

pub(super) fn tag(text: &str) -> Result<String, Refusal> {
    match value::is_tag(text, TAG_CHARS_MAX) {
        true => Ok(text.to_owned()),
        false => Err(Refusal::invalid(
            "tags",
            "a tag must have 1 to 60 characters, without ',' and '/'",
        )),
    }
}

/// The `tag` of a volume or a NIC.
pub(super) fn device_tag(device: &Fields) -> Result<Option<String>, Refusal> {
    let refused = |_| Refusal::invalid("tag", "it must have 1 to 60 characters, without ',' and '/'");
    let given = text(device, "tag")?.filter(|text| !text.is_empty());
    given.map(|text| tag(&text).map_err(refused)).transpose()
}

pub(super) fn tags(value: &Value) -> Result<Vec<String>, Refusal> {
    let list = value.as_array().filter(|tags| tags.len() <= TAGS_MAX);
    let mut tags = Vec::new();
    for value in list.ok_or_else(|| Refusal::invalid("tags", "it must be a list of at most 50 tags"))? {
        let tag = tag(value.as_str().unwrap_or_default())?;
        if !tags.contains(&tag) {
            tags.push(tag);
        }
    }
    Ok(tags)
}

fn auto_disk_config(server: &Fields) -> Result<Option<bool>, Refusal> {
    match server.get("OS-DCF:diskConfig").map(Value::as_str) {
        None => Ok(None),
        Some(Some(config @ ("AUTO" | "MANUAL"))) => Ok(Some(config == "AUTO")),
        Some(_) => Err(Refusal::invalid("OS-DCF:diskConfig", "it must be AUTO or MANUAL")),
    }
}
