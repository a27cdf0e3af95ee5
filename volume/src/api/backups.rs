//! Cinder's backups, and the extensions for the backups of servers and for their locations.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::StatusCode;
use openstack::fields::ReadField;
use openstack::form::Document;
use openstack::{Action, Answer, Refusal, Target};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;
use volume_backup::Address;

use super::fields::{self, action_name, unsupported_action};
use super::labels::{self, LABELS, Labeled};
use super::listing::{Listing, marker};
use super::{Call, Reply, accepted, is_operator, named, since, timestamp};
use crate::backups::{NewBackup, Subject};
use crate::lifecycle::DEFAULT_ZONE;
use crate::table::not_found;
use crate::{Backup, Metadata, NewVolume, Source, Volume, names};

/// Clients expect the prefix of Cinder's drivers.
const SERVICE: &str = "cinder.backup.drivers.halo";
const RESTORES_MAX: usize = 10_000;
pub(super) const LISTING: Listing = Listing {
    plural: "backups",
    filters: &[
        "id",
        "name",
        "description",
        "status",
        "size",
        "volume_id",
        "snapshot_id",
        "container",
        "metadata",
        "data_timestamp",
    ],
    brief: &["id", "name", "links"],
};

/// An exported record, as JSON in base64.
#[derive(Serialize, Deserialize)]
struct Exported {
    id: Uuid,
    volume_id: Uuid,
    /// Under one of Cinder's names, which clients keep when they edit a record.
    #[serde(rename = "service_metadata")]
    manifest_id: Uuid,
}

impl Labeled for Backup {
    fn name_and_description(&mut self) -> [&mut Option<String>; 2] {
        [&mut self.name, &mut self.description]
    }

    fn metadata(&mut self) -> &mut Metadata {
        &mut self.metadata
    }

    /// Strict clients refuse new fields, so the facts that Cinder does not have are metadata.
    fn shown_metadata(&self) -> Metadata {
        let (manifest, server) = (&self.manifest, self.manifest.server.as_ref());
        let facts = [
            ("bytes", self.layer().map(|layer| layer.bytes.to_string())),
            ("volume_name", manifest.volume.name.clone()),
            ("locked_until", manifest.locked_until_ms.map(openstack::form::moment)),
            ("server_id", server.map(|server| server.id.to_string())),
            ("server_name", server.map(|server| server.name.clone())),
            (
                "server_backup",
                server.and_then(|server| Some(server.backups.first()?.to_string())),
            ),
            (
                "consistency",
                server.and_then(|server| Some(json!(server.consistency).as_str()?.to_owned())),
            ),
        ];
        let mut shown = self.metadata.clone();
        shown.retain(|key, _| !key.starts_with("halo:"));
        shown.extend(
            facts
                .into_iter()
                .filter_map(|(key, value)| Some((format!("halo:{key}"), value?))),
        );
        shown
    }
}

fn document(call: &Call, backup: &Backup, is_restoring: bool) -> Value {
    let href = format!("{}/v3/backups/{}", call.base, backup.id);
    let mut document = json!({
        "id": backup.id,
        "name": backup.name,
        "links": [{ "rel": "self", "href": href }, { "rel": "bookmark", "href": href }],
        "description": backup.description,
        "status": if is_restoring { "restoring" } else { backup.status() },
        "fail_reason": backup.error,
        "size": backup.manifest.volume.size_gib,
        "volume_id": backup.manifest.volume.id,
        "snapshot_id": backup.snapshot,
        "container": backup.location,
        "availability_zone": DEFAULT_ZONE,
        "object_count": backup.layer().map_or(0, |layer| layer.parts),
        "is_incremental": backup.is_incremental(),
        // Clients do not offer to delete a backup that has dependents.
        "has_dependent_backups": false,
        "data_timestamp": timestamp(backup.manifest.data_ms),
        "created_at": timestamp(backup.created_ms),
        "updated_at": timestamp(backup.updated_ms),
    });
    if since(call, 18) && is_operator(call) {
        document["os-backup-project-attr:project_id"] = json!(backup.project);
    }
    if since(call, 43) {
        document["metadata"] = json!(backup.shown_metadata());
    }
    if since(call, 56) {
        document["user_id"] = json!(backup.user);
    }
    document
}

fn brief(call: &Call, backup: &Backup) -> Value {
    let mut document = document(call, backup, false);
    LISTING.make_brief(&mut document);
    json!({ "backup": document })
}

/// The subject's project, if the caller may change its volumes.
pub(super) async fn authorize(call: &Call, subject: Subject) -> Result<String, Refusal> {
    let id = match subject {
        Subject::Volume(id) => {
            return Ok(call
                .service
                .authorized::<Volume>(call.caller()?, call.action, id)
                .await?
                .project);
        }
        Subject::Server(id) => id,
    };
    let sees = |project: &String| {
        identity::policy::allowed(Action::VolumeRead, call.caller.as_deref(), &Target::project(project))
    };
    let project = call
        .service
        .owner_of(subject)
        .await?
        .filter(sees)
        .ok_or_else(|| not_found("Server", id))?;
    call.allow(&Target::project(&project))?;
    Ok(project)
}

async fn new_backup(call: &Call, subject: Subject, given: &Document) -> Result<NewBackup, Refusal> {
    Ok(NewBackup {
        project: authorize(call, subject).await?,
        user: call.caller()?.user.id.clone(),
        name: fields::label(given, "name")?,
        description: fields::label(given, "description")?,
        metadata: given.read_nonnull("metadata", fields::metadata)?.unwrap_or_default(),
        location: given.read_nonempty("container", fields::text)?,
        snapshot: given.read_nonempty("snapshot_id", fields::id)?,
        incremental: given.read_nonnull("incremental", fields::boolean)?.unwrap_or(false),
        force: given.read_nonnull("force", fields::boolean)?.unwrap_or(false),
        schedule: None,
    })
}

pub(super) async fn create(call: &Call) -> Reply {
    let own = [
        "volume_id",
        "container",
        "incremental",
        "force",
        "snapshot_id",
        "availability_zone",
    ];
    let given = fields::object(&call.body, "backup", &[&LABELS[..], &own].concat())?;
    let volume = given.read_required("volume_id", fields::id)?;
    let mut new = new_backup(call, Subject::Volume(volume), given).await?;
    // Velero names a new container after each backup.
    let locations = call.service.backup_locations().await?.row;
    new.location
        .take_if(|name| new.name.as_ref() == Some(name) && locations.iter().all(|known| known.name != *name));
    let own_zone = call.service.get::<Volume>(volume).await?.row.zone;
    if given
        .read_nonempty("availability_zone", fields::text)?
        .is_some_and(|zone| zone != DEFAULT_ZONE && zone != own_zone)
    {
        return Err(Refusal::invalid(
            "availability_zone",
            "choose a backup's location with its container",
        ));
    }
    if new.incremental && call.service.ledger.count(&names::backup_count(volume)).await? == 0 {
        return Err(Refusal::BadRequest(
            "Invalid backup: No backups available to do an incremental backup.".into(),
        ));
    }
    let backups = call.service.create_backups(Subject::Volume(volume), &new).await?;
    Ok(Answer::accepted(brief(
        call,
        backups.first().ok_or(Refusal::Unavailable)?,
    )))
}

pub(super) async fn create_of_server(call: &Call) -> Reply {
    let given = fields::object(
        &call.body,
        "server_backup",
        &[&LABELS[..], &["server_id", "container", "incremental"]].concat(),
    )?;
    let subject = Subject::Server(given.read_required("server_id", fields::id)?);
    let new = NewBackup {
        force: true,
        ..new_backup(call, subject, given).await?
    };
    let backups = call.service.create_backups(subject, &new).await?;
    let documents = Vec::from_iter(backups.iter().map(|backup| document(call, backup, false)));
    Ok(Answer::accepted(
        json!({ "server_backup": { "id": backups.first().map(|first| first.id), "backups": documents } }),
    ))
}

pub(super) async fn show(call: &Call) -> Reply {
    let backup: Backup = named(call).await?;
    let restores = call.service.ledger.count(&names::restoring(backup.id)).await?;
    Ok(Answer::ok(json!({ "backup": document(call, &backup, restores > 0) })))
}

pub(super) async fn list(call: &Call) -> Reply {
    let restores = call.service.ledger.all(names::RESTORING, RESTORES_MAX).await?;
    let restores = BTreeSet::from_iter(restores.into_iter().map(|(name, _)| name));
    let show = |backup: &Backup| Some(document(call, backup, restores.contains(&names::restoring(backup.id))));
    LISTING.list(call, marker(call)?, show).await
}

pub(super) async fn update(call: &Call) -> Reply {
    Ok(Answer::ok(brief(call, &labels::update(call).await?)))
}

pub(super) async fn delete(call: &Call) -> Reply {
    let backup: Backup = named(call).await?;
    call.deleting(backup.name.as_deref().unwrap_or_default());
    call.service
        .delete_backup(backup.id, call.action == Action::VolumeAdminister)
        .await?;
    accepted()
}

pub(super) async fn act(call: &Call) -> Reply {
    match action_name(call)? {
        "os-force_delete" => delete(call).await,
        action @ "os-reset_status" => {
            let id = named::<Backup>(call).await?.id;
            let status = fields::object(&call.body, action, &["status"])?.read_required("status", fields::text)?;
            call.service
                .edit(id, |backup: &mut Backup| {
                    backup.reset_status(&status.to_ascii_lowercase())
                })
                .await?;
            accepted()
        }
        other => Err(unsupported_action(other)),
    }
}

pub(super) async fn restore(call: &Call) -> Reply {
    let (service, caller, backup) = (&call.service, call.caller()?, named::<Backup>(call).await?);
    let empty = Document::new();
    let given = match call.body.get("restore") {
        Some(Value::Null) => &empty,
        _ => fields::object(&call.body, "restore", &["volume_id", "name"])?,
    };
    let volume = if let Some(id) = given.read_nonempty("volume_id", fields::id)? {
        let volume: Volume = service.authorized(caller, call.action, id).await?;
        if volume.project != backup.project {
            return Err(volume.invalid("belongs to another project than the backup"));
        }
        service.restore_into(backup.id, id, &backup.project).await?;
        volume
    } else {
        let name = fields::label(given, "name")?.or(backup.manifest.volume.name);
        let new = NewVolume {
            source: Source::Backup(backup.id),
            name: Some(name.unwrap_or_else(|| format!("restore_backup_{}", backup.id))),
            description: backup.manifest.volume.description,
            ..NewVolume::default()
        };
        let volume = service.prepare_volume(caller, service.ledger.new_id(), new).await?;
        // Terraform needs the `backup_id` of a volume that it has created, but tempest refuses that field in this one.
        let volume = Volume {
            source: Source::Blank,
            ..volume
        };
        service.create_volume(&volume).await?;
        volume
    };
    let restore =
        json!({ "backup_id": backup.id, "volume_id": volume.id, "volume_name": volume.name.unwrap_or_default() });
    Ok(Answer::accepted(json!({ "restore": restore })))
}

pub(super) async fn export_record(call: &Call) -> Reply {
    let backup: Backup = named(call).await?;
    backup.require_available()?;
    let record = json!(Exported {
        id: backup.id,
        volume_id: backup.manifest.volume.id,
        manifest_id: backup.manifest.id
    });
    Ok(Answer::ok(
        json!({ "backup-record": { "backup_service": SERVICE, "backup_url": BASE64.encode(record.to_string()) } }),
    ))
}

pub(super) async fn import_record(call: &Call) -> Reply {
    let given = fields::object(&call.body, "backup-record", &["backup_service", "backup_url"])?;
    if given.read_required("backup_service", fields::text)? != SERVICE {
        return Err(Refusal::invalid("backup_service", &format!("it must be {SERVICE}")));
    }
    let decode = |url: &Value| {
        serde_json::from_slice(
            &BASE64
                .decode(String::from_iter(url.as_str()?.split_whitespace()))
                .ok()?,
        )
        .ok()
    };
    let record: Exported = given
        .get("backup_url")
        .and_then(decode)
        .ok_or_else(|| Refusal::invalid("backup_url", "it is not an exported record"))?;
    let backup = call
        .service
        .import_record(record.id, (record.volume_id, record.manifest_id), &call.project()?.id)
        .await?;
    Ok(Answer::of(StatusCode::CREATED, brief(call, &backup)))
}

pub(super) async fn locations(call: &Call) -> Reply {
    let all = call.service.backup_locations().await?.row;
    let documents = all
        .iter()
        .filter(|location| !location.read_only)
        .enumerate()
        .map(|(at, location)| {
            json!({
                "name": location.name,
                "is_default": at == 0,
                "is_remote": matches!(location.address, Address::Remote { .. }),
                "encrypted": location.key.is_some(),
                "lock_days": location.lock_days,
            })
        });
    Ok(Answer::ok(json!({ "backup_locations": Vec::from_iter(documents) })))
}
