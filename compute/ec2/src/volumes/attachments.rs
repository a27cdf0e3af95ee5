//! Attaches and detaches volumes through Nova.

use std::collections::BTreeSet;

use compute::Phase;
use serde_json::{Value, json};
use uuid::Uuid;
use volume::{AttachStatus, Volume};

use super::{VOLUME, named};
use crate::call::Call;
use crate::error::{Error, LIMIT, MISSING, Result};
use crate::instances::{self, INSTANCE, wrong_state};
use crate::query::timestamp;

const NOT_ATTACHED: &str = "InvalidAttachment.NotFound";

fn document(volume: Uuid, server: Uuid, device: Option<&str>, status: &str, since_ms: u64) -> Value {
    json!({
        "volumeId": VOLUME.id(volume),
        "instanceId": INSTANCE.id(server),
        "device": device,
        "status": status,
        "attachTime": timestamp(since_ms),
    })
}

/// The attachment of each volume.
pub(super) async fn documents(call: &Call<'_>, volumes: &[Volume]) -> Result<Vec<Option<Value>>> {
    let servers: BTreeSet<_> = volumes
        .iter()
        .filter_map(|volume| volume.attachment.as_ref()?.server)
        .collect();
    let instances = match servers.is_empty() {
        true => Vec::new(),
        false => call.compute.find(&Vec::from_iter(servers)).await?,
    };
    let one = |volume: &Volume| {
        let attachment = volume.attachment.as_ref()?;
        let disk = instances
            .iter()
            .flat_map(|instance| &instance.disks)
            .find(|disk| disk.volume == volume.id);
        let status = match attachment.status {
            _ if disk.is_some_and(|disk| disk.status == "detaching") => "detaching",
            AttachStatus::Reserved | AttachStatus::Attaching => "attaching",
            AttachStatus::Attached => "attached",
            AttachStatus::Detaching => "detaching",
        };
        let mut document = document(
            volume.id,
            attachment.server?,
            attachment.device.as_deref(),
            status,
            attachment.created_ms,
        );
        document["deleteOnTermination"] = disk.is_some_and(|disk| disk.delete_on_termination).into();
        Some(document)
    };
    Ok(volumes.iter().map(one).collect())
}

pub(crate) async fn attach(call: &Call<'_>) -> Result<Value> {
    let (volume, device) = (named(call).await?, super::device(&call.params, "Device")?);
    call.params.only(&[("EbsCardIndex", "0")])?;
    let instance = instances::one(call, INSTANCE.take(call, "InstanceId")?).await?;
    call.proceed()?;
    if volume.attachment.is_some() {
        return Err(Error::new(
            "VolumeInUse",
            format!("The volume {} is already attached.", VOLUME.id(volume.id)),
        ));
    }
    if !matches!(instance.phase, Phase::Running | Phase::Stopped) {
        return Err(wrong_state(&instance, "get a volume"));
    }
    let body = json!({ "volumeAttachment": { "volumeId": volume.id, "device": device } });
    let attached = call
        .compute
        .send(
            "POST /v2.1/servers/{server_id}/os-volume_attachments",
            &[instance.id],
            body,
        )
        .await;
    let attached = attached.map_err(Error::rename(&[
        (LIMIT, "AttachmentLimitExceeded"),
        (MISSING, VOLUME.not_found),
    ]))?;
    Ok(document(
        volume.id,
        instance.id,
        attached["volumeAttachment"]["device"].as_str(),
        "attaching",
        call.now_ms(),
    ))
}

pub(crate) async fn detach(call: &Call<'_>) -> Result<Value> {
    // OpenTofu sends it only at a destroy, which a refusal would block. The guest is asked either way.
    call.params.flag("Force")?;
    let volume = named(call).await?;
    let (given, device) = (call.params.text("InstanceId"), call.params.text("Device"));
    let given = given.map(|id| INSTANCE.parse(&id)).transpose()?;
    let server = volume.attachment.as_ref().and_then(|attachment| attachment.server);
    if let Some(id) = given.or(server) {
        instances::one(call, id).await?;
    }
    call.proceed()?;
    let (Some(attachment), Some(server)) = (volume.attachment, server) else {
        return Err(Error::new(
            crate::error::STATE,
            format!("The volume {} is not attached.", VOLUME.id(volume.id)),
        ));
    };
    if given.is_some_and(|id| id != server) || (device.is_some() && device != attachment.device) {
        return Err(Error::new(
            NOT_ATTACHED,
            "The volume is attached to another instance or device.",
        ));
    }
    let route = "DELETE /v2.1/servers/{server_id}/os-volume_attachments/{volume_id}";
    call.compute
        .send(route, &[server, volume.id], Value::Null)
        .await
        .map_err(Error::rename(&[(MISSING, NOT_ATTACHED)]))?;
    Ok(document(
        volume.id,
        server,
        attachment.device.as_deref(),
        "detaching",
        attachment.created_ms,
    ))
}
