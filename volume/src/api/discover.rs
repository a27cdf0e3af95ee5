//! Versions, extensions, zones and filters.

use http::StatusCode;
use openstack::Answer;
use serde_json::{Value, json};

use super::{Call, MINOR_MAX, Reply, attachments, backups, messages, snapshots, volumes};
use crate::lifecycle::DEFAULT_ZONE;

const UPDATED: &str = "2018-07-17T00:00:00Z";
const EXTENSIONS: [(&str, &str); 16] = [
    ("backups", "Volume backups"),
    ("halo-server-backups", "Backups of servers, schedules and locations"),
    ("os-admin-actions", "Status resets, and forced deletes and detaches"),
    ("os-availability-zone", "Availability zones"),
    ("os-extended-snapshot-attributes", "Project and progress of snapshots"),
    ("os-quota-class-sets", "Default quotas"),
    ("os-quota-sets", "Quotas"),
    ("os-types-extra-specs", "Extra specs of volume types"),
    ("os-types-manage", "Volume types"),
    ("os-used-limits", "Usage in limits"),
    ("os-vol-image-meta", "Image metadata of volumes"),
    ("os-vol-tenant-attr", "Project of volumes"),
    ("os-volume-actions", "Volume actions"),
    ("os-volume-transfer", "Transfers to other projects"),
    ("os-volume-type-access", "Private volume types"),
    ("qos-specs", "Limits on IOPS and bytes per second"),
];

fn version_list(call: &Call) -> Value {
    json!({ "versions": [{
        "id": "v3.0",
        "status": "CURRENT",
        "version": format!("3.{MINOR_MAX}"),
        "min_version": "3.0",
        "updated": UPDATED,
        "links": [{ "rel": "self", "href": format!("{}/v3/", call.base) }],
        "media-types": [{ "base": "application/json", "type": "application/vnd.openstack.volume+json;version=3" }],
    }] })
}

pub(super) async fn versions(call: &Call) -> Reply {
    Ok(Answer::of(StatusCode::MULTIPLE_CHOICES, version_list(call)))
}

pub(super) async fn version(call: &Call) -> Reply {
    Ok(Answer::ok(version_list(call)))
}

pub(super) async fn extensions(_: &Call) -> Reply {
    let describe =
        |(alias, name)| json!({ "alias": alias, "name": name, "description": name, "updated": UPDATED, "links": [] });
    Ok(Answer::ok(json!({ "extensions": EXTENSIONS.map(describe) })))
}

pub(super) async fn zones(_: &Call) -> Reply {
    let zone = json!({ "zoneName": DEFAULT_ZONE, "zoneState": { "available": true } });
    Ok(Answer::ok(json!({ "availabilityZoneInfo": [zone] })))
}

pub(super) async fn resource_filters(call: &Call) -> Reply {
    let all = [
        volumes::LISTING,
        snapshots::LISTING,
        backups::LISTING,
        attachments::LISTING,
        messages::LISTING,
    ]
    .map(|listing| json!({ "resource": listing.plural.strip_suffix('s'), "filters": listing.filters }));
    let wanted = all
        .iter()
        .filter(|one| call.filter("resource").is_none_or(|name| one["resource"] == name));
    Ok(Answer::ok(json!({ "resource_filters": wanted.collect::<Vec<_>>() })))
}

/// Lists what cannot be created, for tools that take stock of a project, such as `openstack project cleanup`.
pub(super) async fn empty_list(call: &Call) -> Reply {
    let path = call.path.split('?').next().unwrap_or_default();
    let name = path
        .trim_end_matches('/')
        .trim_end_matches("/detail")
        .rsplit('/')
        .next()
        .unwrap_or_default();
    Ok(Answer::ok(json!({ name: [] })))
}
