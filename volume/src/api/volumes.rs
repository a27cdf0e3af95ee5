//! Volumes: create, show, list, update and delete.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use openstack::fields::ReadField;
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};

use super::fields::{self, flag};
use super::labels::{self, LABELS};
use super::listing::{Listing, listed_project, marker};
use super::{Call, Reply, accepted, is_operator, named, require_admin, since, timestamp, without};
use crate::table::Row;
use crate::types::VolumeType;
use crate::{AttachStatus, Deletion, NewVolume, Source, Volume, names};

pub(super) const LISTING: Listing = Listing {
    plural: "volumes",
    filters: &[
        "id",
        "name",
        "description",
        "status",
        "size",
        "bootable",
        "metadata",
        "glance_metadata",
        "availability_zone",
        "volume_type",
        "user_id",
        "snapshot_id",
        "source_volid",
        "group_id",
        "migration_status",
    ],
    brief: &["id", "name", "links"],
};
const ONLY_IN_GET: [&str; 2] = ["os-vol-tenant-attr:tenant_id", "volume_image_metadata"];
/// Distinct metadata values in a summary.
const SUMMARY_VALUES_MAX: usize = 10_000;

pub(super) fn document(call: &Call, volume: &Volume, types: &[VolumeType]) -> Value {
    let attached = volume
        .attachment
        .iter()
        .filter(|one| matches!(one.status, AttachStatus::Attached | AttachStatus::Detaching));
    let attachments = attached.map(|attachment| {
        json!({
            "id": volume.id,
            "volume_id": volume.id,
            "attachment_id": attachment.id,
            "server_id": attachment.server,
            "host_name": attachment.host.as_ref().filter(|_| is_operator(call)),
            "device": attachment.shown_device(),
            "attached_at": timestamp(attachment.created_ms),
        })
    });
    // Cinder shows the read-only flag as a metadata item, and clients send it back with their own.
    let mut metadata = fields::shown_metadata(&volume.metadata, volume.damaged);
    if volume.read_only || metadata.contains_key("readonly") {
        metadata.insert(
            "readonly".into(),
            if volume.read_only { "True" } else { "False" }.into(),
        );
    }
    let href = format!("{}/v3/volumes/{}", call.base, volume.id);
    let mut document = json!({
        "id": volume.id,
        "name": volume.name,
        "description": volume.description,
        "status": volume.status(),
        "size": volume.size_gib,
        "availability_zone": volume.zone,
        "created_at": timestamp(volume.created_ms),
        "updated_at": timestamp(volume.updated_ms),
        "volume_type": types.iter().find(|kind| kind.id == volume.volume_type).map(|kind| &kind.name),
        "metadata": metadata,
        "links": [{ "rel": "self", "href": href }, { "rel": "bookmark", "href": href }],
        "user_id": volume.user,
        "os-vol-tenant-attr:tenant_id": volume.project,
        "bootable": volume.bootable.to_string(),
        "encrypted": false,
        "multiattach": false,
        "attachments": attachments.collect::<Vec<_>>(),
    });
    let nulls = [
        ("snapshot_id", true),
        ("source_volid", true),
        ("replication_status", true),
        ("consistencygroup_id", true),
        ("migration_status", is_operator(call)),
        ("group_id", since(call, 13)),
        ("provider_id", since(call, 21) && is_operator(call)),
        ("service_uuid", since(call, 48)),
    ];
    for (name, _) in nulls.into_iter().filter(|(_, shown)| *shown) {
        document[name] = Value::Null;
    }
    match volume.source {
        Source::Snapshot(id) => document["snapshot_id"] = json!(id),
        Source::Volume(id) => document["source_volid"] = json!(id),
        Source::Backup(id) => document["backup_id"] = json!(id),
        Source::Blank | Source::Image(_) => {}
    }
    if since(call, 48) {
        document["shared_targets"] = json!(false);
    }
    if !volume.image_metadata.is_empty() {
        document["volume_image_metadata"] = json!(volume.image_metadata);
    }
    document
}

async fn body(call: &Call, volume: &Volume, left_out: &[&str]) -> Result<Value, Refusal> {
    let types = call.service.types().await?.row;
    Ok(json!({ "volume": without(document(call, volume, &types), left_out) }))
}

fn new_volume(body: &Value) -> Result<NewVolume, Refusal> {
    let own = [
        "size",
        "volume_type",
        "availability_zone",
        "imageRef",
        "image_id",
        "snapshot_id",
        "source_volid",
        "backup_id",
    ];
    // Older clients send these constants with every request.
    let constants = ["status", "attach_status"];
    let given = fields::object(body, "volume", &[&LABELS[..], &own, &constants].concat())?;
    let source = |name| given.read_nonempty(name, fields::id);
    let sources = [
        source("imageRef")?.or(source("image_id")?).map(Source::Image),
        source("snapshot_id")?.map(Source::Snapshot),
        source("source_volid")?.map(Source::Volume),
        source("backup_id")?.map(Source::Backup),
    ];
    let mut sources = sources.into_iter().flatten();
    let source = sources.next().unwrap_or_default();
    if sources.next().is_some() {
        return Err(Refusal::invalid(
            "volume",
            "give only one of imageRef, snapshot_id, source_volid and backup_id",
        ));
    }
    Ok(NewVolume {
        size_gib: given.read_nonnull("size", fields::number)?,
        source,
        volume_type: given.read_nonempty("volume_type", fields::text)?,
        name: fields::label(given, "name")?,
        description: fields::label(given, "description")?,
        zone: given.read_nonempty("availability_zone", fields::text)?,
        metadata: given.read_nonnull("metadata", fields::metadata)?.unwrap_or_default(),
    })
}

pub(super) async fn create(call: &Call) -> Reply {
    call.allow(&Target::project(&call.project()?.id))?;
    let service = &call.service;
    let volume = service
        .prepare_volume(call.caller()?, service.ledger.new_id(), new_volume(&call.body)?)
        .await?;
    // Nothing may fail once the volume exists.
    let body = body(call, &volume, &ONLY_IN_GET).await?;
    service.create_volume(&volume).await?;
    Ok(Answer::accepted(body))
}

pub(super) async fn show(call: &Call) -> Reply {
    body(call, &named(call).await?, &[]).await.map(Answer::ok)
}

pub(super) async fn update(call: &Call) -> Reply {
    body(call, &labels::update(call).await?, &ONLY_IN_GET)
        .await
        .map(Answer::ok)
}

pub(super) async fn list(call: &Call) -> Reply {
    let types = call.service.types().await?.row;
    LISTING
        .list(call, marker(call)?, |volume| Some(document(call, volume, &types)))
        .await
}

pub(super) async fn summary(call: &Call) -> Reply {
    let index = listed_project(call)?.map(|project| names::project_index(project, Volume::KIND));
    let (mut count, mut size, mut values) = (0_u64, 0, 0);
    let mut metadata = BTreeMap::<String, BTreeSet<String>>::new();
    let add = |volume: Volume| {
        count += 1;
        size += volume.size_gib;
        for (key, value) in volume.metadata {
            if values < SUMMARY_VALUES_MAX && metadata.entry(key).or_default().insert(value) {
                values += 1;
            }
        }
        ControlFlow::Continue(())
    };
    call.service.scan(index.as_deref(), None, add).await?;
    let mut summary = json!({ "total_count": count, "total_size": size });
    if since(call, 36) {
        summary["metadata"] = json!(metadata);
    }
    Ok(Answer::ok(json!({ "volume-summary": summary })))
}

pub(super) async fn delete(call: &Call) -> Reply {
    let volume: Volume = named(call).await?;
    let how = Deletion {
        cascade: flag(call, "cascade")?,
        force: flag(call, "force")?,
    };
    if how.force {
        require_admin(call)?;
    }
    call.deleting(volume.name.as_deref().unwrap_or_default());
    call.service.delete_volume(volume.id, how).await?;
    accepted()
}
