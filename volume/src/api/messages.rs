//! User messages: why a volume's last job failed, and that it is damaged. A message has the id of its volume.

use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::listing::{Listing, marker};
use super::{Call, Reply, named, timestamp};
use crate::Volume;
use crate::table::not_found;

pub(super) const LISTING: Listing = Listing {
    plural: "messages",
    filters: &[
        "id",
        "resource_uuid",
        "resource_type",
        "event_id",
        "request_id",
        "message_level",
    ],
    brief: &[],
};

const DAMAGED: &str = "Some of the volume's data is lost, and reading it fails. Copy what is left to a new volume, or \
                       replace the volume from a snapshot, an image or a backup.";

fn document(volume: &Volume) -> Option<Value> {
    let message = match (&volume.error, volume.damaged) {
        (Some(error), true) => format!("{DAMAGED} The last operation failed: {error}"),
        (None, true) => DAMAGED.to_owned(),
        (error, false) => error.clone()?,
    };
    Some(json!({
        "id": volume.id,
        "user_message": message,
        "event_id": "VOLUME_VOLUME_000_001",
        "message_level": "ERROR",
        "resource_type": "VOLUME",
        "resource_uuid": volume.id,
        "request_id": null,
        "created_at": timestamp(volume.updated_ms),
        "guaranteed_until": null,
    }))
}

pub(super) async fn list(call: &Call) -> Reply {
    LISTING.list(call, marker(call)?, document).await
}

pub(super) async fn show(call: &Call) -> Reply {
    let message = document(&named(call).await?).ok_or_else(|| not_found("Message", call.parameter("id")))?;
    Ok(Answer::ok(json!({ "message": message })))
}

pub(super) async fn delete(call: &Call) -> Reply {
    let id = named::<Volume>(call).await?.id;
    let clear = |volume: &mut Volume| match volume.error.take() {
        Some(_) => Ok(()),
        None if volume.damaged => Err(Refusal::BadRequest(
            "The message stays until the volume is no longer damaged.".into(),
        )),
        None => Err(not_found("Message", id)),
    };
    call.service.edit(id, clear).await?;
    Ok(Answer::nothing())
}
