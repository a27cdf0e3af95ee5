//! Attachments. Users read them here; an administrator can also make one without a VM, and gets its ticket.

use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};
use uuid::Uuid;

use super::actions::use_compute;
use super::fields::{self, action_name, unsupported_action};
use super::listing::{Listing, marker, unknown_marker};
use super::{Call, Reply, path_id, require_admin, timestamp};
use crate::table::not_found;
use crate::{AttachStatus, Attachment, Volume, names};

const TITLE: &str = "Attachment";
pub(super) const LISTING: Listing = Listing {
    plural: "attachments",
    filters: &["id", "volume_id", "status", "attach_status", "instance_id"],
    brief: &["id", "status", "instance", "volume_id"],
};

fn mode(volume: &Volume) -> &'static str {
    if volume.read_only { "ro" } else { "rw" }
}

fn document(volume: &Volume) -> Option<Value> {
    let attachment = volume.attachment.as_ref()?;
    Some(json!({
        "id": attachment.id,
        "status": attachment.status,
        "instance": attachment.server,
        "volume_id": volume.id,
        "attached_at": timestamp(attachment.created_ms),
        "detached_at": null,
        "attach_mode": mode(volume),
        "connection_info": {},
    }))
}

/// The ticket is a secret, so only the request that names the host gets it.
async fn with_ticket(call: &Call, volume: &Volume) -> Reply {
    let mut body = json!({ "attachment": document(volume) });
    if let Some(Attachment {
        id, host: Some(host), ..
    }) = &volume.attachment
    {
        let timeline = call.service.timeline(volume).await?;
        let ticket = call.service.ticket(volume.id, *id, host, timeline);
        body["attachment"]["connection_info"] = json!({ "driver_volume_type": "halo", "ticket": ticket });
    }
    Ok(Answer::ok(body))
}

async fn volume_of(call: &Call, attachment: Uuid) -> Result<Option<Uuid>, Refusal> {
    Ok(call
        .service
        .ledger
        .get(&names::attachment(attachment))
        .await?
        .map(|stored| stored.row))
}

async fn named(call: &Call) -> Result<(Volume, Attachment), Refusal> {
    let id = path_id(call, TITLE)?;
    let volume = volume_of(call, id).await?.ok_or_else(|| not_found(TITLE, id))?;
    let volume: Volume = match call.service.authorized(call.caller()?, call.action, volume).await {
        Err(Refusal::NotFound(_)) => return Err(not_found(TITLE, id)),
        other => other?,
    };
    let attachment = volume.attachment.clone().filter(|attachment| attachment.id == id);
    Ok((volume, attachment.ok_or_else(|| not_found(TITLE, id))?))
}

/// The attachment in the path and its volume's id, unless it belongs to the compute service.
async fn changeable(call: &Call) -> Result<(Uuid, Attachment), Refusal> {
    let (volume, attachment) = named(call).await?;
    if attachment.by_compute {
        return Err(use_compute());
    }
    require_admin(call)?;
    Ok((volume.id, attachment))
}

/// A connector's host; `None` for an empty connector.
fn host(name: &str, connector: &Value) -> Result<Option<String>, Refusal> {
    match connector["host"].as_str() {
        Some(host) if openstack::form::is_id(host) => Ok(Some(host.to_owned())),
        _ if *connector == json!({}) => Ok(None),
        _ => Err(Refusal::invalid(name, "it must have a host name in 'host'")),
    }
}

pub(super) async fn list(call: &Call) -> Reply {
    let marker = match marker(call)? {
        Some(id) => Some(volume_of(call, id).await?.ok_or_else(unknown_marker)?),
        None => None,
    };
    LISTING.list(call, marker, document).await
}

pub(super) async fn show(call: &Call) -> Reply {
    let (volume, _) = named(call).await?;
    Ok(Answer::ok(json!({ "attachment": document(&volume) })))
}

pub(super) async fn create(call: &Call) -> Reply {
    let service = &call.service;
    let given = fields::object(
        &call.body,
        "attachment",
        &["volume_uuid", "instance_uuid", "connector", "mode"],
    )?;
    let volume = service
        .get::<Volume>(given.read_required("volume_uuid", fields::id)?)
        .await?
        .row;
    if given
        .read_nonnull("mode", fields::text)?
        .is_some_and(|given| given != "null" && given != mode(&volume))
    {
        return Err(Refusal::invalid(
            "mode",
            "it must agree with the volume's read-only flag",
        ));
    }
    let server = given.read_nonempty("instance_uuid", fields::id)?;
    let mut new = Attachment::reserved(service.ledger.new_id(), server, service.ledger.now_ms());
    new.host = given.read_nonnull("connector", host)?.flatten();
    if new.host.is_some() {
        new.status = AttachStatus::Attached;
    }
    with_ticket(call, &service.add_attachment(volume.id, new).await?).await
}

pub(super) async fn update(call: &Call) -> Reply {
    let (volume, attachment) = changeable(call).await?;
    let host = fields::object(&call.body, "attachment", &["connector"])?.read_required("connector", host)?;
    let host = host.ok_or_else(|| Refusal::invalid("connector", "it must not be empty"))?;
    with_ticket(call, &call.service.connect(volume, attachment.id, &host, 0).await?).await
}

pub(super) async fn complete(call: &Call) -> Reply {
    let (volume, attachment) = changeable(call).await?;
    match action_name(call)? {
        "os-complete" if attachment.host.is_none() => {
            Err(Refusal::BadRequest("Give the attachment a connector first.".into()))
        }
        "os-complete" => {
            call.service
                .describe_attachment(volume, attachment.id, AttachStatus::Attached, None)
                .await?;
            Ok(Answer::nothing())
        }
        other => Err(unsupported_action(other)),
    }
}

pub(super) async fn delete(call: &Call) -> Reply {
    let (volume, attachment) = changeable(call).await?;
    call.service.release(volume, attachment.id).await?;
    Ok(Answer::ok(json!({ "attachments": [] })))
}
