//! Parses the body of a request to create servers. Each field that Nova defines is either honoured or rejected with an
//! explanation. All other fields are rejected.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use compute_protocol::bounds::{PORTS_MAX, USER_DATA_BYTES_MAX};
use network::{Nic, PortOptions};
use openstack::Refusal;
use openstack::fields::ReadField;
use serde_json::Value;

use super::attributes::{self, Attributes};
use super::block_devices::Disks;
use super::check::{Fields, name, no_more_fields, number, truth};
use super::version::Version;
use crate::flavor::Flavor;
use crate::quota::Quota;
use crate::rows::Scheduling;
use crate::servers::{COUNT_MAX, Order};

/// The longest name, in characters. Those of several machines have their numbers behind it.
const NAME_CHARS_MAX: usize = 255;
/// Security groups that a request can name.
const GROUPS_MAX: usize = 32;

/// The fields of a server, with the first and last microversion 2.N that has them.
const FIELDS: &[(&str, u16, u16)] = &[
    ("name", 1, 96),
    ("imageRef", 1, 96),
    ("flavorRef", 1, 96),
    ("adminPass", 1, 96),
    ("metadata", 1, 96),
    ("networks", 1, 96),
    ("OS-DCF:diskConfig", 1, 96),
    ("accessIPv4", 1, 96),
    ("accessIPv6", 1, 96),
    ("personality", 1, 56),
    ("availability_zone", 1, 96),
    ("block_device_mapping", 1, 96),
    ("block_device_mapping_v2", 1, 96),
    ("config_drive", 1, 96),
    ("key_name", 1, 96),
    ("min_count", 1, 96),
    ("max_count", 1, 96),
    ("return_reservation_id", 1, 96),
    ("security_groups", 1, 96),
    ("user_data", 1, 96),
    ("description", 19, 96),
    ("tags", 52, 96),
    ("trusted_image_certificates", 63, 96),
    ("host", 74, 96),
    ("hypervisor_hostname", 74, 96),
    ("hostname", 90, 96),
];
/// From here on `networks` must be there.
const NETWORKS_NEEDED: Version = Version(37);

/// Fields that ask for what is not built, and what to do instead. Where they are empty they ask for nothing.
const NOT_YET: [(&str, &str); 2] = [
    ("personality", "file injection is not supported: use user_data"),
    (
        "trusted_image_certificates",
        "image signature verification is not supported",
    ),
];

/// An order, and the disks that have yet to be looked up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Read {
    pub(crate) order: Order,
    pub(crate) disks: Disks,
    /// The client wants to hear the reservation and not the server.
    pub(crate) reservation: bool,
}

pub(crate) fn read(body: &Value, version: Version, quota: &Quota, flavor: Flavor) -> Result<Read, Refusal> {
    let all = body
        .as_object()
        .ok_or_else(|| Refusal::BadRequest("The request body must be a JSON object.".into()))?;
    let hints = ["os:scheduler_hints", "OS-SCH-HNT:scheduler_hints"];
    no_more_fields(all, |field| field == "server" || hints.contains(&field))?;
    let server = openstack::form::inner(body, "server")?;
    let known = |field: &str| {
        let found = FIELDS.iter().find(|(name, _, _)| *name == field);
        found.is_some_and(|(_, first, last)| (*first..=*last).contains(&version.0))
    };
    no_more_fields(server, known)?;
    for (field, why) in NOT_YET {
        not_yet(server, field, why)?;
    }
    let count = count(server)?;
    let disks = Disks::read(server, version)?;
    let given = Attributes::read(server, version)?;
    if given.hostname.is_some() && count.1 > 1 {
        return Err(Refusal::BadRequest(
            "Unable to allocate a single hostname to multiple instances".into(),
        ));
    }
    let order = Order {
        // Before it could be given it was the name.
        description: if version < attributes::DESCRIPTION {
            given.name.clone()
        } else {
            given.description.flatten()
        },
        name: server_name(given.name, count.1)?,
        hostname: given.hostname,
        access_ipv4: given.access_ipv4.flatten(),
        access_ipv6: given.access_ipv6.flatten(),
        admin_password: attributes::admin_password(server)?,
        auto_disk_config: given.auto_disk_config == Some(true),
        flavor,
        key: server.read("key_name", name)?,
        restored_key: None,
        metadata: attributes::metadata(server, quota)?,
        tags: server
            .get("tags")
            .map(attributes::tags)
            .transpose()?
            .unwrap_or_default(),
        user_data: user_data(server)?,
        // `placement::read` fills in these two.
        zone: None,
        scheduling: Scheduling::default(),
        nics: nics(server, version, count.1)?,
        nic_tags: nic_tags(server)?,
        groups: security_groups(server)?,
        first_port: PortOptions::default(),
        by_admin: false,
        ec2: None,
        volumes: Vec::new(),
        count,
    };
    server.read("config_drive", truth)?;
    let reservation = server
        .get("return_reservation_id")
        .map(|wanted| truth("return_reservation_id", wanted));
    Ok(Read {
        order,
        disks,
        reservation: reservation.transpose()?.unwrap_or(false),
    })
}

pub(super) fn not_yet(fields: &Fields, field: &str, why: &str) -> Result<(), Refusal> {
    let asks = |value: &Value| match value {
        Value::Null => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(list) => !list.is_empty(),
        Value::Object(object) => !object.is_empty(),
        Value::Bool(_) | Value::Number(_) => true,
    };
    match fields.get(field) {
        Some(value) if asks(value) => Err(Refusal::invalid(field, why)),
        _ => Ok(()),
    }
}

fn count(server: &Fields) -> Result<(usize, usize), Refusal> {
    let number = |field| server.read(field, |field, value| number(field, value, 1));
    let least = number("min_count")?.unwrap_or(1);
    let most = number("max_count")?.unwrap_or(least);
    if least > most {
        return Err(Refusal::BadRequest("min_count must be <= max_count".into()));
    }
    let bounded = |count: u64| usize::try_from(count).ok().filter(|count| *count <= COUNT_MAX);
    bounded(least).zip(bounded(most)).ok_or_else(|| {
        Refusal::invalid(
            "max_count",
            &format!("one request can create at most {COUNT_MAX} servers"),
        )
    })
}

fn server_name(name: Option<String>, count: usize) -> Result<String, Refusal> {
    let name = name.ok_or_else(|| Refusal::required("name"))?;
    let number = if count > 1 { format!("-{count}").len() } else { 0 };
    if name.chars().count() + number > NAME_CHARS_MAX {
        return Err(Refusal::invalid(
            "name",
            "it is too long once the server's number is appended",
        ));
    }
    Ok(name)
}

/// The flavor's id, as a string or number, or a link that ends in it.
pub(super) fn flavor_reference(body: &Value) -> Result<String, Refusal> {
    match openstack::form::inner(body, "server")?.get("flavorRef") {
        Some(Value::String(text)) => Ok(text.clone()),
        Some(Value::Number(number)) => Ok(number.to_string()),
        Some(_) => Err(Refusal::invalid("flavorRef", "it is not a valid id")),
        None => Err(Refusal::required("flavorRef")),
    }
}

/// Stored as given, line breaks included.
pub(super) fn user_data(server: &Fields) -> Result<Option<String>, Refusal> {
    let Some(value) = server.get("user_data") else {
        return Ok(None);
    };
    let text = value.as_str().filter(|text| text.len() <= USER_DATA_BYTES_MAX);
    let text = text.ok_or_else(|| {
        let why = "it must be a string of at most 65535 characters (49149 bytes before Base64)";
        Refusal::invalid("user_data", why)
    })?;
    let bare: String = text.split_ascii_whitespace().collect();
    if bare.is_empty() {
        return Ok(None);
    }
    match STANDARD.decode(&bare) {
        Ok(_) => Ok(Some(text.to_owned())),
        Err(_) => Err(Refusal::invalid("user_data", "it needs to be valid base 64")),
    }
}

fn nics(server: &Fields, version: Version, count: usize) -> Result<Vec<Nic>, Refusal> {
    let refused = |why: &str| Refusal::invalid("networks", why);
    let read = |network: &Value| {
        let network = network
            .as_object()
            .ok_or_else(|| refused("each entry must be an object"))?;
        no_more_fields(network, |field| ["uuid", "port", "fixed_ip", "tag"].contains(&field))?;
        match (
            parsed(network, "port")?,
            parsed(network, "uuid")?,
            parsed(network, "fixed_ip")?,
        ) {
            (None, Some(id), None) => Ok(Nic::Network(id, None)),
            (None, None, _) => Err(refused("each entry needs a uuid or a port")),
            (Some(_), _, Some(_)) => Err(refused("a port already has its fixed IP")),
            _ if count > 1 => Err(refused("several servers cannot share a port or a fixed IP")),
            (Some(port), ..) => Ok(Nic::Port(port)),
            (None, Some(id), address) => Ok(Nic::Network(id, address)),
        }
    };
    match server.get("networks") {
        None if version >= NETWORKS_NEEDED => Err(Refusal::required("networks")),
        None => Ok(vec![Nic::Auto]),
        Some(Value::String(word)) if version >= NETWORKS_NEEDED => match word.as_str() {
            "auto" => Ok(vec![Nic::Auto]),
            "none" => Ok(Vec::new()),
            _ => Err(refused("it must be 'auto', 'none' or a list")),
        },
        Some(Value::Array(networks)) if networks.is_empty() => Ok(vec![Nic::Auto]),
        Some(Value::Array(networks)) if networks.len() <= PORTS_MAX => networks.iter().map(read).collect(),
        Some(_) => Err(refused(&format!("it must be a list of at most {PORTS_MAX} networks"))),
    }
}

fn nic_tags(server: &Fields) -> Result<Vec<Option<String>>, Refusal> {
    let networks = server.get("networks").and_then(Value::as_array).into_iter().flatten();
    networks
        .filter_map(Value::as_object)
        .map(attributes::device_tag)
        .collect()
}

/// An optional id or IPv4 address.
pub(super) fn parsed<T: std::str::FromStr>(fields: &Fields, field: &str) -> Result<Option<T>, Refusal> {
    let given = fields.get(field).filter(|value| !value.is_null() && *value != "");
    let parse = |value: &Value| value.as_str()?.parse().ok();
    given
        .map(|value| parse(value).ok_or_else(|| Refusal::invalid(field, "it is not a valid id or IPv4 address")))
        .transpose()
}

fn security_groups(server: &Fields) -> Result<Vec<String>, Refusal> {
    let Some(value) = server.get("security_groups") else {
        return Ok(Vec::new());
    };
    let groups = value.as_array().filter(|groups| groups.len() <= GROUPS_MAX);
    let names = groups.and_then(|groups| {
        groups
            .iter()
            .map(|group| Some(group["name"].as_str()?.to_owned()))
            .collect()
    });
    names.ok_or_else(|| {
        Refusal::invalid(
            "security_groups",
            &format!("it must list at most {GROUPS_MAX} groups, each with a name"),
        )
    })
}

#[cfg(test)]
#[path = "order_tests.rs"]
mod tests;
