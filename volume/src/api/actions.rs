//! `POST /volumes/{id}/action`.

use http::StatusCode;
use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::json;

use super::fields::{self, action_name, check_metadata_size, unsupported_action};
use super::{Call, Reply, accepted, named, require_admin, since, volumes};
use crate::jobs::Job;
use crate::table::not_found;
use crate::{Deletion, State, Volume};

const UPLOAD: &str = "os-volume_upload_image";

pub(super) async fn dispatch(call: &Call) -> Reply {
    let volume: Volume = named(call).await?;
    let (service, action) = (&call.service, action_name(call)?);
    match action {
        "os-extend" => {
            let size_gib =
                fields::object(&call.body, action, &["new_size"])?.read_required("new_size", fields::number)?;
            service.extend_volume(volume.id, size_gib, since(call, 42)).await?;
            accepted()
        }
        "os-set_bootable" | "os-update_readonly_flag" | "os-set_image_metadata" | "os-unset_image_metadata" => {
            let volume = service.edit(volume.id, |volume| set(call, action, volume)).await?;
            match action {
                "os-update_readonly_flag" => accepted(),
                "os-set_image_metadata" => Ok(Answer::ok(json!({ "metadata": volume.image_metadata }))),
                _ => Ok(Answer::empty(StatusCode::OK)),
            }
        }
        "os-show_image_metadata" => Ok(Answer::ok(json!({ "metadata": volume.image_metadata }))),
        UPLOAD => upload(call, &volume).await,
        "os-force_delete" => {
            require_admin(call)?;
            service
                .delete_volume(
                    volume.id,
                    Deletion {
                        cascade: false,
                        force: true,
                    },
                )
                .await?;
            accepted()
        }
        "os-force_detach" => {
            require_admin(call)?;
            let given = fields::object(&call.body, action, &["attachment_id", "connector"])?;
            if let Some(id) = given
                .read_nonnull("attachment_id", fields::id)?
                .or(volume.attachment.map(|current| current.id))
            {
                service.release(volume.id, id).await?;
            }
            accepted()
        }
        "os-attach"
        | "os-detach"
        | "os-reserve"
        | "os-unreserve"
        | "os-begin_detaching"
        | "os-roll_detaching"
        | "os-initialize_connection"
        | "os-terminate_connection" => Err(use_compute()),
        "os-reset_status" => {
            require_admin(call)?;
            service.edit(volume.id, |volume| reset(call, volume)).await?;
            accepted()
        }
        "os-retype" => {
            let given = fields::object(&call.body, action, &["new_type", "migration_policy"])?;
            let name = given.read_required("new_type", fields::text)?;
            let may_move = match given.read_nonnull("migration_policy", fields::text)?.as_deref() {
                None | Some("never") => false,
                Some("on-demand") => true,
                Some(_) => return Err(Refusal::invalid("migration_policy", "it must be never or on-demand")),
            };
            service
                .retype(volume.id, &name, may_move, call.caller()?.is_admin())
                .await?;
            accepted()
        }
        "revert" => Err(Refusal::BadRequest(
            "Reverting is not supported. Create a volume from the snapshot instead.".into(),
        )),
        _ => Err(unsupported_action(action)),
    }
}

pub(super) fn use_compute() -> Refusal {
    Refusal::Conflict(
        "Attach and detach volumes through the Compute API: openstack server add volume, or remove volume.".into(),
    )
}

fn reset(call: &Call, volume: &mut Volume) -> Result<(), Refusal> {
    let given = fields::object(
        &call.body,
        "os-reset_status",
        &["status", "attach_status", "migration_status"],
    )?;
    let attach_status = if volume.attachment.is_some() {
        "attached"
    } else {
        "detached"
    };
    for (name, actual) in [("attach_status", attach_status), ("migration_status", "none")] {
        if given
            .read_nonnull(name, fields::text)?
            .is_some_and(|wanted| !wanted.eq_ignore_ascii_case(actual))
        {
            let why = format!("it can only be {actual}; `openstack server remove volume` ends an attachment");
            return Err(Refusal::invalid(name, &why));
        }
    }
    let status = given.read_nonnull("status", fields::text)?;
    status.map_or(Ok(()), |status| volume.reset_status(&status.to_ascii_lowercase()))
}

/// The actions that only change a field.
fn set(call: &Call, action: &str, volume: &mut Volume) -> Result<(), Refusal> {
    let only = |name| fields::object(&call.body, action, &[name]);
    match action {
        "os-set_bootable" => volume.bootable = only("bootable")?.read_required("bootable", fields::boolean)?,
        "os-update_readonly_flag" => {
            volume.require_available(false, "change its read-only flag")?;
            volume.read_only = only("readonly")?.read_required("readonly", fields::boolean)?;
            // Cinder goes on showing the flag once it was cleared.
            let flag = if volume.read_only { "True" } else { "False" };
            volume.metadata.insert("readonly".into(), flag.into());
            check_metadata_size(&volume.metadata)?;
        }
        "os-set_image_metadata" => {
            volume
                .image_metadata
                .extend(only("metadata")?.read_required("metadata", fields::metadata)?);
            check_metadata_size(&volume.image_metadata)?;
        }
        _ => {
            let key = only("key")?.read_required("key", fields::text)?;
            volume
                .image_metadata
                .remove(&key)
                .ok_or_else(|| not_found("Image metadata item", &key))?;
        }
    }
    Ok(())
}

async fn upload(call: &Call, volume: &Volume) -> Reply {
    let service = &call.service;
    let known = [
        "image_name",
        "force",
        "disk_format",
        "container_format",
        "visibility",
        "protected",
    ];
    let force = fields::object(&call.body, UPLOAD, &known)?.read_nonnull("force", fields::boolean)? == Some(true);
    let check = |volume: &Volume| volume.require_available_or("force", force, "be uploaded");
    check(volume)?;
    let types = service.types().await?.row;
    let image = service.ledger.new_id();
    let mut response = service
        .images
        .create_image(image, call.caller()?, &call.body[UPLOAD], &volume.image_metadata)
        .await?;
    let begin = |volume: &mut Volume| {
        check(volume)?;
        volume.state = State::Uploading { image };
        volume.error = None;
        Ok(())
    };
    let begun = service.edit(volume.id, begin).await;
    if begun.is_err() && service.images.end_upload(volume.disk, image).await.is_err() {
        tracing::warn!(%image, "the empty image of a refused volume upload could not be deleted");
    }
    let document = volumes::document(call, &begun?, &types);
    service.jobs.start(Job::Volume(volume.id));
    for name in ["id", "status", "size", "updated_at"] {
        response[name] = document[name].clone();
    }
    response["display_description"] = json!(volume.description);
    response["volume_type"] = json!({ "id": volume.volume_type, "name": document["volume_type"] });
    Ok(Answer::accepted(json!({ UPLOAD: response })))
}
