//! Converts responses to older microversions.
//!
//! Handlers build every response in its newest form. The table below lists what each microversion changed, newest first. For a
//! request with an older microversion, the changes are undone in that order. So a new microversion needs one more line, and no
//! handler has to build older forms.

use serde_json::{Map, Value, json};

use super::version::Version;

/// An object of an answer.
pub(crate) type Object = Map<String, Value>;

/// What an object is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Server,
    /// In a list, where a server is shown without its groups.
    ListedServer,
    /// In the responses to an update and to a rebuild, which had fewer fields before 2.75.
    UpdatedServer,
    RebuiltServer,
    Flavor,
    /// With name and links alone.
    BriefFlavor,
    Keypair,
    Limits,
    Action,
    ActionEvent,
    VolumeAttachment,
}

/// What an older form needs that the newest has not.
#[derive(Clone, Debug, Default)]
pub(crate) struct Older {
    /// Scheme, host and port of the service.
    pub(crate) base: String,
    /// The id of a server's flavor.
    pub(crate) flavor: String,
    /// Who asks may see what is behind a server.
    pub(crate) operator: bool,
}

/// Brings an object back to what it was before a microversion.
enum Undo {
    /// These were added.
    Drop(&'static [&'static str]),
    /// Something else.
    By(fn(&mut Object, &Older)),
}

use Kind::{
    Action, ActionEvent, BriefFlavor, Flavor, Keypair, Limits, ListedServer, RebuiltServer, Server, UpdatedServer,
    VolumeAttachment,
};
use Undo::{By, Drop};

const SERVERS: &[Kind] = &[Server, ListedServer, UpdatedServer, RebuiltServer];

/// The microversion 2.N that changed something, what, and how it is undone.
const DIFFERENCES: &[(u16, &[Kind], Undo)] = &[
    (96, SERVERS, Drop(&["pinned_availability_zone"])),
    (90, SERVERS, By(hostname_for_operators)),
    (89, &[VolumeAttachment], By(volume_as_id)),
    (89, &[VolumeAttachment], Drop(&["attachment_id", "bdm_uuid"])),
    (84, &[ActionEvent], Drop(&["details"])),
    (79, &[VolumeAttachment], Drop(&["delete_on_termination"])),
    (75, &[Flavor], By(swap_as_text)),
    (75, &[UpdatedServer, RebuiltServer], By(without_extensions)),
    (75, &[UpdatedServer], Drop(&["key_name"])),
    (73, SERVERS, Drop(&["locked_reason"])),
    (71, SERVERS, Drop(&["server_groups"])),
    (70, &[VolumeAttachment], Drop(&["tag"])),
    (63, SERVERS, Drop(&["trusted_image_certificates"])),
    (62, &[ActionEvent], Drop(&["host", "hostId"])),
    (61, &[Flavor], Drop(&["extra_specs"])),
    (58, &[Action], Drop(&["updated_at"])),
    (57, &[Limits], By(limits_of_files)),
    (57, &[RebuiltServer], Drop(&["user_data"])),
    (55, &[Flavor, BriefFlavor], Drop(&["description"])),
    (54, &[RebuiltServer], Drop(&["key_name"])),
    (51, &[Action], By(events_for_operators)),
    (47, SERVERS, By(flavor_as_link)),
    (39, &[Limits], By(limit_of_image_metadata)),
    (36, &[Limits], By(limits_of_networks)),
    (26, SERVERS, Drop(&["tags"])),
    (19, SERVERS, Drop(&["description"])),
    (16, SERVERS, Drop(&["host_status"])),
    (9, SERVERS, Drop(&["locked"])),
    (
        3,
        SERVERS,
        Drop(&[
            "OS-EXT-SRV-ATTR:hostname",
            "OS-EXT-SRV-ATTR:kernel_id",
            "OS-EXT-SRV-ATTR:launch_index",
            "OS-EXT-SRV-ATTR:ramdisk_id",
            "OS-EXT-SRV-ATTR:reservation_id",
            "OS-EXT-SRV-ATTR:root_device_name",
            "OS-EXT-SRV-ATTR:user_data",
        ]),
    ),
    (3, SERVERS, By(volumes_as_ids)),
    (2, &[Keypair], Drop(&["type"])),
];

/// The object as `version` has it.
pub(crate) fn as_of(version: Version, kind: Kind, mut object: Object, older: &Older) -> Value {
    let undone = DIFFERENCES.iter().take_while(|(since, _, _)| version.0 < *since);
    for (_, kinds, undo) in undone {
        match undo {
            _ if !kinds.contains(&kind) => {}
            Drop(fields) => fields.iter().for_each(|field| drop(object.remove(*field))),
            By(change) => change(&mut object, older),
        }
    }
    Value::Object(object)
}

fn hostname_for_operators(server: &mut Object, older: &Older) {
    if !older.operator {
        server.remove("OS-EXT-SRV-ATTR:hostname");
    }
}

fn without_extensions(server: &mut Object, _: &Older) {
    let extended = [
        "OS-EXT-",
        "OS-SRV-USG:",
        "os-extended-",
        "config_drive",
        "host_status",
        "security_groups",
    ];
    let strip = |object: &mut Object| object.retain(|name, _| !extended.iter().any(|prefix| name.starts_with(prefix)));
    strip(server);
    if let Some(Value::Object(networks)) = server.get_mut("addresses") {
        let addresses = networks.values_mut().filter_map(Value::as_array_mut).flatten();
        addresses.filter_map(Value::as_object_mut).for_each(strip);
    }
}

fn volume_as_id(attachment: &mut Object, _: &Older) {
    attachment.insert("id".into(), json!(attachment.get("volumeId")));
}

fn volumes_as_ids(server: &mut Object, _: &Older) {
    if let Some(Value::Array(volumes)) = server.get_mut("os-extended-volumes:volumes_attached") {
        for volume in volumes {
            *volume = json!({ "id": volume["id"] });
        }
    }
}

fn swap_as_text(flavor: &mut Object, _: &Older) {
    if flavor.get("swap") == Some(&json!(0)) {
        flavor.insert("swap".into(), json!(""));
    }
}

fn limits_of_files(limits: &mut Object, _: &Older) {
    limits.insert("maxPersonality".into(), json!(0));
    limits.insert("maxPersonalitySize".into(), json!(0));
}

fn events_for_operators(action: &mut Object, older: &Older) {
    if !older.operator {
        action.remove("events");
    }
}

fn flavor_as_link(server: &mut Object, older: &Older) {
    let href = format!("{}/flavors/{}", older.base, older.flavor);
    let flavor = json!({ "id": older.flavor, "links": [{ "rel": "bookmark", "href": href }] });
    server.insert("flavor".into(), flavor);
}

fn limit_of_image_metadata(limits: &mut Object, _: &Older) {
    let most = limits.get("maxServerMeta").cloned().unwrap_or_default();
    limits.insert("maxImageMeta".into(), most);
}

/// As in Nova, the Network API has the real limits.
fn limits_of_networks(limits: &mut Object, _: &Older) {
    for (name, value) in [
        ("maxSecurityGroups", -1),
        ("maxSecurityGroupRules", -1),
        ("maxTotalFloatingIps", -1),
        ("totalFloatingIpsUsed", 0),
        ("totalSecurityGroupsUsed", 0),
    ] {
        limits.insert(name.into(), json!(value));
    }
}

#[cfg(test)]
#[path = "differences_tests.rs"]
mod tests;
