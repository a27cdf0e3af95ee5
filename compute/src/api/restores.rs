//! `/os-server-restores`: creates a server from its backup, with the checks of any other new server.

use std::sync::Arc;

use openstack::{Answer, Local, LocalRequest, Refusal, Target};
use serde_json::json;
use uuid::Uuid;

use super::check::no_more_fields;
use super::{Call, servers};
use crate::backups::Settings;

const OVERRIDES: [&str; 6] = [
    "name",
    "flavorRef",
    "networks",
    "security_groups",
    "key_name",
    "availability_zone",
];
const LABEL_CHARS_MAX: usize = 255;

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::project(&call.project()?.id))?;
    let mut fields = openstack::form::inner(&call.body, "restore")?.clone();
    let id = fields
        .remove("backup_id")
        .and_then(|id| id.as_str()?.parse::<Uuid>().ok());
    let id = id.ok_or_else(|| Refusal::invalid("backup_id", "it must be the id of a server's backup"))?;
    no_more_fields(&fields, |field| OVERRIDES.contains(&field))?;
    fields.retain(|_, value| !value.is_null());
    call.service.require_0_4().await?;

    let backups = call.service.volumes()?.server_backup(call.caller()?, id).await?;
    let saved = backups.first().and_then(|root| root.manifest.server.as_ref());
    let saved = saved.ok_or_else(|| Refusal::invalid("backup_id", "the backup has no server's settings"))?;
    let settings = Settings::read(&saved.settings, backups.len())?;
    fields.entry("name").or_insert_with(|| json!(saved.name));
    let nova = Local {
        service: call.service.clone(),
        caller: call.caller.clone().ok_or(Refusal::Unauthorized)?,
        request_id: call.request_id.clone(),
        headers: &[("openstack-api-version", "compute 2.96")],
    };
    let body = settings.request(&call, fields).await?;
    let creation = nova.call(LocalRequest {
        route: "POST /v2.1/servers",
        body,
        ..LocalRequest::default()
    })?;
    let (read, mut image, origin, quota) = servers::prepare(&creation, &backups).await?;

    let (mut order, guest_agent) = (read.order, image.hardware.guest_agent);
    image.hardware = settings.hardware()?;
    image.hardware.guest_agent |= guest_agent;
    if order.key.is_none() {
        order.restored_key = settings.key()?;
    }
    for ((device, backup), saved) in order.volumes.iter_mut().zip(&backups).zip(&settings.volumes) {
        let (volume, source) = (&mut device.volume, &backup.manifest.volume);
        if source
            .name
            .iter()
            .chain(&source.description)
            .any(|text| text.chars().count() > LABEL_CHARS_MAX)
        {
            return Err(Refusal::invalid(
                "backup_id",
                "a volume's name or description is too long",
            ));
        }
        (volume.name, volume.description) = (source.name.clone(), source.description.clone());
        volume.read_only = saved.read_only;
    }
    let created = call.service.create(&order, &image, &origin, &quota).await?;
    let id = created.first().ok_or(Refusal::Unavailable)?.id;
    let location = format!("{}/v2.1/servers/{id}", call.base);
    Ok(Answer::accepted(json!({ "server": { "id": id } })).with("location", location))
}
