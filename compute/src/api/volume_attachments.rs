//! `/servers/ID/os-volume_attachments`. An attachment's id in these paths is its volume's.

use std::sync::Arc;

use http::StatusCode;
use identity::policy::Action;
use openstack::fields::ReadField;
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};
use uuid::Uuid;
use volume::Volume;

use super::actions::fields;
use super::attributes::device_tag;
use super::block_devices::text;
use super::check::{Fields, number, truth};
use super::differences::{Kind, as_of};
use super::servers::{origin, visible};
use super::version::{STRICT, Version};
use super::{Call, known_parameters, may, older, show, version_of};
use crate::rows::{Mapping, Server};
use crate::volumes::{AttachOptions, device_name};

const CREATE: &[(&str, u16, u16)] = &[
    ("volumeId", 1, 96),
    ("device", 1, 96),
    ("tag", 49, 96),
    ("delete_on_termination", 79, 96),
];
const UPDATE: &[(&str, u16, u16)] = &[
    ("volumeId", 1, 96),
    ("delete_on_termination", 85, 96),
    ("device", 85, 96),
    ("id", 85, 96),
    ("serverId", 85, 96),
    ("tag", 85, 96),
];
/// The response to an attach keeps the form of this version.
const LAST_WITH_ID: Version = Version(88);

fn document(call: &Call, version: Version, server: Uuid, mapping: &Mapping) -> Value {
    let shown = show::volume_attachment(server, mapping);
    as_of(version, Kind::VolumeAttachment, shown, &older(call))
}

async fn unlocked(call: &Call) -> Result<Server, Refusal> {
    let server = visible(call).await?.row;
    origin(call, &server.project)?.check_lock(&server)?;
    Ok(server)
}

fn volume_in_path(call: &Call) -> Result<Uuid, Refusal> {
    let text = call.parameter("volume_id");
    text.parse().map_err(|_| Refusal::no_such("volume", text))
}

/// The request's fields, its volume, and `delete_on_termination`.
fn read(call: &Call, known: &[(&str, u16, u16)]) -> Result<(Fields, Uuid, Option<bool>), Refusal> {
    let fields = fields(call, "volumeAttachment", &call.body["volumeAttachment"], known)?;
    let volume = text(&fields, "volumeId")?
        .ok_or_else(|| Refusal::required("volumeId"))?
        .parse();
    let volume = volume.map_err(|_| Refusal::invalid("volumeId", "it must be a volume id"))?;
    let delete = fields.read("delete_on_termination", truth)?;
    Ok((fields, volume, delete))
}

/// A volume that the caller can give to a server of `project`.
pub(super) async fn available(call: &Call, project: &str, id: Uuid) -> Result<Volume, Refusal> {
    let allows = |action, volume: &Volume| may(call, action, &Target::project(&volume.project));
    let volume = call
        .service
        .volumes()?
        .volume(id)
        .await?
        .filter(|volume| allows(Action::VolumeRead, volume));
    let volume = volume.ok_or_else(|| Refusal::NotFound(format!("Volume {id} could not be found.")))?;
    if !allows(Action::VolumeWrite, &volume) {
        return Err(Refusal::Forbidden(format!("You may not attach volume {id}.")));
    }
    let why = match volume.status() {
        _ if volume.project != project => "belongs to another project than the server".to_owned(),
        "available" => return Ok(volume),
        "retyping" if volume.attachment.is_none() => return Ok(volume),
        status => format!("must be available, but its status is {status}"),
    };
    Err(Refusal::BadRequest(format!("Invalid volume: volume {id} {why}.")))
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    known_parameters(&call, STRICT, &["limit", "offset"])?;
    let count = |name| {
        let count = call.filter(name).map_or(Ok(0), |text| number(name, &text.into(), 0));
        count.map(|count| usize::try_from(count).unwrap_or(usize::MAX))
    };
    let limit = Some(count("limit")?).filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let page = server.volumes.iter().skip(count("offset")?).take(limit);
    let shown: Value = page
        .map(|mapping| document(&call, version_of(&call), server.id, mapping))
        .collect();
    Ok(Answer::ok(json!({ "volumeAttachments": shown })))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let mut server = visible(&call).await?.row;
    let shown = document(
        &call,
        version_of(&call),
        server.id,
        server.require_mapping(volume_in_path(&call)?)?,
    );
    Ok(Answer::ok(json!({ "volumeAttachment": shown })))
}

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = unlocked(&call).await?;
    let (fields, id, delete) = read(&call, CREATE)?;
    let device = text(&fields, "device")?.map(|name| device_name("device", name));
    let options = AttachOptions {
        device: device.transpose()?,
        is_label: call.is_local(),
        tag: device_tag(&fields)?,
        delete_on_termination: delete.unwrap_or(false),
    };
    let (volume, origin) = (
        available(&call, &server.project, id).await?,
        origin(&call, &server.project)?,
    );
    let mut server = call.service.attach_volume(server, volume, &options, &origin).await?;
    if let Some(why) = call.service.attach_failure(server.id, id, &origin.request).await {
        return Err(Refusal::Conflict(format!("Volume {id} cannot be attached: {why}.")));
    }
    // By now the host may have reported the guest's name for it. The attach has succeeded, so no error may follow.
    if let Ok(Some(now)) = call.service.server(server.id).await
        && now.row.mapping(id).is_some()
    {
        server = now.row;
    }
    let shown = document(
        &call,
        version_of(&call).min(LAST_WITH_ID),
        server.id,
        server.require_mapping(id)?,
    );
    Ok(Answer::ok(json!({ "volumeAttachment": shown })))
}

pub(super) async fn update(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = unlocked(&call).await?;
    let ((fields, _, delete), volume) = (read(&call, UPDATE)?, volume_in_path(&call)?);
    let change = |server: &Server| {
        let mut after = server.clone();
        let mapping = after.require_mapping(volume)?;
        let shown = document(&call, LAST_WITH_ID, server.id, mapping);
        let changes = |field: &&String| *field != "delete_on_termination" && fields[*field] != shown[*field];
        if let Some(field) = fields.keys().find(changes) {
            return Err(Refusal::invalid(
                field,
                "only delete_on_termination can change; volumes cannot be swapped",
            ));
        }
        mapping.delete_on_termination = delete.unwrap_or(mapping.delete_on_termination);
        Ok(after)
    };
    call.service
        .update_server(server.id, &origin(&call, &server.project)?, None, change)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

pub(super) async fn delete(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = unlocked(&call).await?;
    call.service
        .detach_volume(&server, volume_in_path(&call)?, &origin(&call, &server.project)?)
        .await?;
    Ok(Answer::empty(StatusCode::ACCEPTED))
}
