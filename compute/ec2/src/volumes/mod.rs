//! Cinder's volumes as EBS volumes. Their tags are their metadata, and `Name` is their name.

pub(crate) mod attachments;
pub(crate) mod modifications;
pub(crate) mod snapshots;
pub(crate) mod status;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use async_trait::async_trait;
use compute::{ClientToken, VolumeLabels};
use serde_json::{Value, json};
use uuid::Uuid;
use volume::{Deletion, Metadata, NewVolume, Position, State, Volume};

use self::snapshots::{SNAPSHOT, Snapshots};
use crate::call::{Call, Facts, check_repeat};
use crate::catalog;
use crate::error::{Error, INVALID, LIMIT, MISSING, Result, STATE};
use crate::kind::{self, Kind, Names};
use crate::query::{Batch, Item, Page, Params, Source, timestamp};
use crate::tags::{self, TagChange, Tags};

const BATCH: usize = 128;
/// Cinder's limit for names and values.
const TEXT_CHARS_MAX: usize = 255;
pub(crate) const SIZES_GIB: RangeInclusive<u64> = 1..=volume::SIZE_GIB_MAX;
pub(crate) const DEFAULT_TYPE: &str = "gp2";
/// AWS's names that mean the default type, unless the cluster has a type of that name.
const ALIASES: [&str; 3] = [DEFAULT_TYPE, "gp3", "standard"];
/// The metadata item that says which alias a client chose.
const TYPE_KEY: &str = "aws:volume-type";
/// What AWS gives a gp3 volume unless more is bought. Clients send and compare it; Halo sets no such limit.
const GP3_BASELINE: [(&str, u64); 2] = [("Iops", 3000), ("Throughput", 125)];

pub(crate) const VOLUME: Names = Names {
    kind: "volume",
    prefix: "vol",
    not_found: "InvalidVolume.NotFound",
    malformed: "InvalidVolumeID.Malformed",
    ids: "VolumeId",
    set: "volumeSet",
    filters: &[
        ("volume-id", "volumeId"),
        ("status", "status"),
        ("size", "size"),
        ("volume-type", "volumeType"),
        ("availability-zone", "availabilityZone"),
        ("snapshot-id", "snapshotId"),
        ("create-time", "createTime"),
        ("encrypted", "encrypted"),
        ("attachment.instance-id", "attachmentSet.instanceId"),
        ("attachment.device", "attachmentSet.device"),
        ("attachment.status", "attachmentSet.status"),
        ("attachment.delete-on-termination", "attachmentSet.deleteOnTermination"),
    ],
};

pub(crate) struct Volumes;

fn service<'a>(call: &Call<'a>) -> &'a volume::Volumes {
    &call.ec2.services.volumes
}

/// The name of a volume type for Cinder, or else the alias of its default type.
pub(crate) async fn type_of(call: &Call<'_>, name: Option<String>) -> Result<(Option<String>, Option<String>)> {
    let Some(name) = name else { return Ok((None, None)) };
    match service(call).type_names().await?.values().any(|known| *known == name) {
        true => Ok((Some(name), None)),
        false if ALIASES.contains(&name.as_str()) => Ok((None, Some(name))),
        false => Err(Error::invalid(format!(
            "There is no volume type {name:.100}. Use gp3, or one of `openstack volume type list`."
        ))),
    }
}

pub(crate) fn labels(mut tags: Tags, alias: Option<String>) -> VolumeLabels {
    let name = tags::take_name(&mut tags, |_| true);
    tags.extend(alias.map(|name| (TYPE_KEY.to_owned(), name)));
    VolumeLabels { name, metadata: tags }
}

/// Accepts the options that clients send with their default.
pub(crate) fn check_options(params: &Params) -> Result {
    params.only(&[
        ("Encrypted", "false"),
        ("MultiAttachEnabled", "false"),
        ("VolumeInitializationRate", "0"),
    ])?;
    for (name, baseline) in GP3_BASELINE {
        if params
            .parsed(name, "a number")?
            .is_some_and(|number: u64| number != 0 && number != baseline)
        {
            return Err(Error::unsupported(format!(
                "Halo cannot provision {name}. Leave it out."
            )));
        }
    }
    Ok(())
}

/// Nova would add `/dev/`, and OpenTofu would then replace the instance because the name has changed.
pub(crate) fn device(params: &Params, name: &str) -> Result<String> {
    let device = params.required(name)?;
    match device.starts_with("/dev/") {
        true => Ok(device),
        false => Err(Error::invalid(format!("{name} must be a path, such as /dev/sdf."))),
    }
}

fn shown_tags(name: Option<&String>, metadata: &Metadata) -> Tags {
    tags::shown(name.map_or("", String::as_str), metadata.clone())
}

fn retag(
    change: &TagChange,
    name: &mut Option<String>,
    metadata: &mut Metadata,
) -> std::result::Result<(), openstack::Refusal> {
    *name = change.apply_named(name.as_deref().unwrap_or_default(), metadata, |_| true)?;
    Ok(())
}

fn cursor((created_ms, id): Position) -> String {
    format!("{created_ms}/{id}")
}

fn position(cursor: Option<&str>) -> Result<Option<Position>> {
    let parse = |cursor: &str| {
        let (created_ms, id) = cursor.split_once('/')?;
        created_ms.parse().ok().zip(id.parse().ok())
    };
    cursor
        .map(|cursor| parse(cursor).ok_or_else(Page::bad_token))
        .transpose()
}

fn type_name<'a>(volume: &'a Volume, types: &'a BTreeMap<Uuid, String>) -> &'a str {
    let alias = volume
        .metadata
        .get(TYPE_KEY)
        .filter(|name| ALIASES.contains(&name.as_str()));
    types
        .get(&volume.volume_type)
        .or(alias)
        .map_or(DEFAULT_TYPE, String::as_str)
}

/// Clients read the new size as soon as a change is accepted.
fn size_gib(volume: &Volume) -> u64 {
    if let State::Extending { size_gib } = volume.state {
        size_gib
    } else {
        volume.size_gib
    }
}

async fn items(call: &Call<'_>, volumes: &[Volume]) -> Result<Vec<Item>> {
    let (types, attachments) = (
        service(call).type_names().await?,
        attachments::documents(call, volumes).await?,
    );
    let item = |(volume, attachment): (&Volume, Option<Value>)| {
        let id = VOLUME.id(volume.id);
        let [iops, throughput] = GP3_BASELINE.map(|(_, value)| (type_name(volume, &types) == "gp3").then_some(value));
        let document = json!({
            "volumeId": id,
            "size": size_gib(volume),
            "volumeType": type_name(volume, &types),
            "availabilityZone": volume.zone,
            "snapshotId": if let volume::Source::Snapshot(id) = volume.source { SNAPSHOT.id(id) } else { String::new() },
            "createTime": timestamp(volume.created_ms),
            "iops": iops,
            "throughput": throughput,
            "encrypted": false,
            "multiAttachEnabled": false,
            "status": match volume.state {
                State::Creating | State::Restoring => "creating",
                State::Deleting => "deleting",
                State::Error => "error",
                _ if volume.status() == "error_restoring" => "error",
                _ if volume.attachment.is_some() => "in-use",
                _ => "available",
            },
            "attachmentSet": attachment.as_slice(),
            "_isDamaged": volume.damaged,
            "_modification": modifications::document(volume, type_name(volume, &types)),
        });
        Item::new(id, shown_tags(volume.name.as_ref(), &volume.metadata), document)
            .at(cursor((volume.created_ms, volume.id)))
    };
    Ok(volumes.iter().zip(attachments).map(item).collect())
}

async fn own(call: &Call<'_>, id: Uuid) -> Result<Option<Volume>> {
    Ok(service(call)
        .volume(id)
        .await?
        .filter(|volume| volume.project == call.project))
}

/// Looks up and authorizes the volume of `VolumeId`.
async fn named(call: &Call<'_>) -> Result<Volume> {
    let id = VOLUME.take(call, "VolumeId")?;
    call.found(&VOLUME, &VOLUME.id(id), own(call, id).await?, |volume| {
        shown_tags(volume.name.as_ref(), &volume.metadata)
    })
}

#[async_trait]
impl Source for Volumes {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let volumes = service(call).volumes_of(call.project, position(after)?, BATCH).await?;
        Ok(Batch::of(items(call, &volumes).await?, BATCH))
    }
}

#[async_trait]
impl Kind for Volumes {
    fn names(&self) -> &'static Names {
        &VOLUME
    }

    async fn find(&self, call: &Call<'_>, ids: &[Uuid]) -> Result<Vec<Item>> {
        let mut volumes = Vec::new();
        for id in ids {
            volumes.extend(own(call, *id).await?);
        }
        items(call, &volumes).await
    }

    fn tag_limit(&self, _: &str, value: &str) -> Option<&'static str> {
        (value.chars().count() > TEXT_CHARS_MAX).then_some("a value of 255 characters")
    }

    async fn change_tags(&self, call: &Call<'_>, item: &Item, change: &TagChange) -> Result {
        let changed =
            service(call).label_volume(VOLUME.parse(&item.id)?, |name, metadata| retag(change, name, metadata));
        Ok(changed.await.map(drop)?)
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    kind::describe(call, &Volumes).await
}

pub(crate) async fn create(call: &Call<'_>) -> Result<Value> {
    let (params, token, [tags]) = (&call.params, call.client_token()?, tags::specified(call, [&Volumes])?);
    call.authorize_new(&VOLUME, "*", &tags, Facts::default())?;
    let id = token
        .as_ref()
        .map_or_else(|| call.new_id(), |token| token.id("volume", call.project, 0));
    if is_repeat(call, token.as_ref(), id).await? {
        params.discard();
        call.proceed()?;
        return created(call, id).await;
    }
    check_options(params)?;
    params.rename("AvailabilityZoneId", "AvailabilityZone");
    let zone = params.required("AvailabilityZone")?;
    let (volume_type, alias) = type_of(call, params.text("VolumeType")).await?;
    catalog::check_zone(call, &zone).await?;
    let snapshot = params.text("SnapshotId").map(|id| SNAPSHOT.parse(&id)).transpose()?;
    if let Some(snapshot) = snapshot {
        call.resource(&Snapshots, snapshot).await?;
    }
    let size_gib = params.number("Size", SIZES_GIB)?;
    if size_gib.is_none() && snapshot.is_none() {
        return Err(params.missing("Size"));
    }
    let VolumeLabels { name, metadata } = labels(tags, alias);
    volume::check_metadata_size(&metadata)?;
    let new = NewVolume {
        size_gib,
        source: snapshot.map_or(volume::Source::Blank, volume::Source::Snapshot),
        volume_type,
        zone: Some(zone),
        name,
        metadata,
        description: None,
    };
    call.proceed()?;
    let result = async {
        let volume = service(call).prepare_volume(&call.caller, id, new).await?;
        service(call)
            .create_volume_once(&volume, token.as_ref().map(|token| token.digest.as_str()))
            .await
    };
    // Another request with the token may have come first, with other parameters or for the last of the quota.
    let (result, exists) = (result.await, is_repeat(call, token.as_ref(), id).await?);
    if !exists {
        result.map_err(Error::rename(&[(LIMIT, "VolumeLimitExceeded"), (MISSING, INVALID)]))?;
    }
    created(call, id).await
}

async fn is_repeat(call: &Call<'_>, token: Option<&ClientToken>, id: Uuid) -> Result<bool> {
    let Some(token) = token else { return Ok(false) };
    let digest = service(call).receipt(id).await?;
    digest
        .as_ref()
        .map(|digest| check_repeat(token, Some(digest)))
        .transpose()?;
    Ok(digest.is_some())
}

async fn created(call: &Call<'_>, id: Uuid) -> Result<Value> {
    let (text, item) = (call.created(&VOLUME, id), Volumes.find(call, &[id]).await?.pop());
    Ok(item.map_or_else(|| json!({ "volumeId": text, "status": "deleted" }), Item::into_document))
}

pub(crate) async fn delete(call: &Call<'_>) -> Result<Value> {
    let volume = named(call).await?;
    call.proceed()?;
    let deleted = service(call).delete_volume(volume.id, Deletion::default()).await;
    let id = VOLUME.id(volume.id);
    deleted.map_err(|refusal| match Error::from(refusal) {
        error if error.code != INVALID => error,
        _ if volume.attachment.is_some() => {
            Error::new("VolumeInUse", format!("The volume {id} is attached. Detach it first."))
        }
        _ if volume.status() == "available" => Error::new(
            STATE,
            format!("The volume {id} has snapshots. Unlike on AWS, they must be deleted first."),
        ),
        error => Error::new(STATE, error.message),
    })?;
    Ok(json!({ "return": true }))
}
