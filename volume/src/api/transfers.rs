//! `/os-volume-transfer`, and from version 3.55 on `/volume-transfers`.

use openstack::fields::ReadField;
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fields;
use super::listing::{Listing, marker, unknown_marker};
use super::{Call, Reply, accepted, path_id, since, timestamp};
use crate::Volume;
use crate::table::not_found;
use crate::transfers::TITLE;

pub(super) const LISTING: Listing = Listing {
    plural: "transfers",
    filters: &["id", "name", "volume_id"],
    brief: &["id", "name", "volume_id", "links"],
};

/// The older path never shows the fields of later versions.
fn has(call: &Call, version: u16) -> bool {
    since(call, version) && call.path.contains("/volume-transfers")
}

fn document(call: &Call, volume: &Volume) -> Option<Value> {
    let transfer = volume.transfer.as_ref()?;
    let href = format!("{}/v3/os-volume-transfer/{}", call.base, transfer.id);
    let mut document = json!({
        "id": transfer.id,
        "name": transfer.name,
        "volume_id": volume.id,
        "created_at": timestamp(transfer.created_ms),
        "links": [{ "rel": "self", "href": href }, { "rel": "bookmark", "href": href }],
    });
    if has(call, 55) {
        document["no_snapshots"] = json!(transfer.no_snapshots);
    }
    if has(call, 57) {
        document["source_project_id"] = json!(volume.project);
        (document["destination_project_id"], document["accepted"]) = (Value::Null, json!(false));
    }
    Some(document)
}

/// The transfer in the path, and its volume.
async fn named(call: &Call) -> Result<(Uuid, Volume), Refusal> {
    let id = path_id(call, TITLE)?;
    let volume = call.service.offered_volume(id).await?;
    match call
        .service
        .authorized::<Volume>(call.caller()?, call.action, volume)
        .await
    {
        Ok(volume) if volume.transfer.as_ref().is_some_and(|transfer| transfer.id == id) => Ok((id, volume)),
        Ok(_) | Err(Refusal::NotFound(_)) => Err(not_found(TITLE, id)),
        Err(refusal) => Err(refusal),
    }
}

pub(super) async fn list(call: &Call) -> Reply {
    let marker = match marker(call)? {
        Some(id) => Some(call.service.offered_volume(id).await.map_err(|_| unknown_marker())?),
        None => None,
    };
    LISTING.list(call, marker, |volume| document(call, volume)).await
}

pub(super) async fn show(call: &Call) -> Reply {
    let (_, volume) = named(call).await?;
    Ok(Answer::ok(json!({ "transfer": document(call, &volume) })))
}

pub(super) async fn create(call: &Call) -> Reply {
    let (service, caller) = (&call.service, call.caller()?);
    let given = fields::object(&call.body, "transfer", &["volume_id", "name", "no_snapshots"])?;
    let id = given.read_required("volume_id", fields::id)?;
    let volume: Volume = service.authorized(caller, call.action, id).await?;
    let no_snapshots = given.read_nonnull("no_snapshots", fields::boolean)? == Some(true);
    let name = given.read_nonnull("name", fields::text)?;
    let (volume, key) = service.offer(id, &volume.project, name, no_snapshots).await?;
    let mut body = json!({ "transfer": document(call, &volume) });
    body["transfer"]["auth_key"] = key.into();
    Ok(Answer::accepted(body))
}

pub(super) async fn accept(call: &Call) -> Reply {
    let project = &call.project()?.id;
    call.allow(&Target::project(project))?;
    let key = fields::object(&call.body, "accept", &["auth_key"])?.read_required("auth_key", fields::text)?;
    let volume = call
        .service
        .accept(path_id(call, TITLE)?, &key, call.caller()?, project)
        .await?;
    let mut shown = document(call, &volume).unwrap_or_default();
    LISTING.make_brief(&mut shown);
    Ok(Answer::accepted(json!({ "transfer": shown })))
}

pub(super) async fn delete(call: &Call) -> Reply {
    let (id, volume) = named(call).await?;
    let withdraw = |volume: &mut Volume| {
        let withdrawn = volume.transfer.take_if(|transfer| transfer.id == id);
        withdrawn.map(drop).ok_or_else(|| not_found(TITLE, id))
    };
    call.service.edit(volume.id, withdraw).await?;
    accepted()
}
