//! Snapshots: create, show, list, update and delete.

use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::fields::{self, action_name, unsupported_action};
use super::labels::{self, LABELS};
use super::listing::{Listing, marker};
use super::{Call, Reply, accepted, named, since, timestamp, without};
use crate::table::not_found;
use crate::{NewSnapshot, Snapshot, State, Volume};

const PROJECT: &str = "os-extended-snapshot-attributes:project_id";
const PROGRESS: &str = "os-extended-snapshot-attributes:progress";
pub(super) const LISTING: Listing = Listing {
    plural: "snapshots",
    filters: &["id", "name", "description", "status", "size", "volume_id", "metadata"],
    brief: &[
        "id",
        "name",
        "description",
        "status",
        "size",
        "volume_id",
        "metadata",
        "created_at",
        "updated_at",
    ],
};

fn document(call: &Call, snapshot: &Snapshot) -> Value {
    let progress = if matches!(snapshot.state, State::Creating | State::Error) {
        "0%"
    } else {
        "100%"
    };
    let mut document = json!({
        "id": snapshot.id,
        "name": snapshot.name,
        "description": snapshot.description,
        "status": snapshot.status(),
        "size": snapshot.size_gib,
        "volume_id": snapshot.volume,
        "metadata": fields::shown_metadata(&snapshot.metadata, snapshot.damaged),
        "created_at": timestamp(snapshot.created_ms),
        "updated_at": timestamp(snapshot.updated_ms),
        PROJECT: snapshot.project,
        PROGRESS: progress,
    });
    if since(call, 14) {
        document["group_snapshot_id"] = Value::Null;
    }
    if since(call, 41) {
        document["user_id"] = json!(snapshot.user);
    }
    document
}

/// For the responses to create and update.
fn body(call: &Call, snapshot: &Snapshot) -> Value {
    json!({ "snapshot": without(document(call, snapshot), &[PROJECT, PROGRESS]) })
}

pub(super) async fn create(call: &Call) -> Reply {
    let (service, caller) = (&call.service, call.caller()?);
    let given = fields::object(&call.body, "snapshot", &[&LABELS[..], &["volume_id", "force"]].concat())?;
    let id = given.read_nonnull("volume_id", fields::id)?;
    // Cinder looks a null id up like any other.
    let missing = || match given.contains_key("volume_id") {
        true => not_found("Volume", "None"),
        false => Refusal::invalid("volume_id", "it is required"),
    };
    let volume: Volume = service.authorized(caller, call.action, id.ok_or_else(missing)?).await?;
    let new = NewSnapshot {
        user: caller.user.id.clone(),
        name: fields::label(given, "name")?,
        description: fields::label(given, "description")?,
        metadata: given.read_nonnull("metadata", fields::metadata)?.unwrap_or_default(),
        force: given.read_nonnull("force", fields::boolean)?.unwrap_or(false),
    };
    let snapshot = service.create_snapshot(service.ledger.new_id(), volume.id, new).await?;
    Ok(Answer::accepted(body(call, &snapshot)))
}

pub(super) async fn show(call: &Call) -> Reply {
    Ok(Answer::ok(json!({ "snapshot": document(call, &named(call).await?) })))
}

pub(super) async fn update(call: &Call) -> Reply {
    Ok(Answer::ok(body(call, &labels::update(call).await?)))
}

pub(super) async fn list(call: &Call) -> Reply {
    LISTING
        .list(call, marker(call)?, |snapshot| Some(document(call, snapshot)))
        .await
}

pub(super) async fn delete(call: &Call) -> Reply {
    let snapshot: Snapshot = named(call).await?;
    call.deleting(snapshot.name.as_deref().unwrap_or_default());
    call.service.delete_snapshot(snapshot.id).await?;
    accepted()
}

pub(super) async fn act(call: &Call) -> Reply {
    match action_name(call)? {
        "os-force_delete" => delete(call).await,
        action @ "os-reset_status" => {
            let id = named::<Snapshot>(call).await?.id;
            let status = fields::object(&call.body, action, &["status"])?.read_required("status", fields::text)?;
            let reset = |snapshot: &mut Snapshot| snapshot.reset_status(&status.to_ascii_lowercase());
            call.service.edit(id, reset).await?;
            accepted()
        }
        other => Err(unsupported_action(other)),
    }
}
