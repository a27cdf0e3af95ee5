//! Cinder's volumes as EBS volumes. Their tags are their metadata, and `Name` is their name.

pub(crate) mod attachments;
pub(crate) mod modifications;
pub(crate) mod snapshots;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use async_trait::async_trait;
use compute::{ClientToken, VolumeLabels};
use serde_json::{Value, json};
use uuid::Uuid;
use volume::{Deletion, Metadata, NewVolume, Position, State, Volume};

use self::snapshots::{SNAPSHOT, Snapshots};
use crate::call::{Call, check_repeat};
use crate::catalog;
use crate::error::{Error, INVALID, LIMIT, MISSING, Result, STATE};
use crate::kind::{self, Kind, Names};
use crate::query::{Batch, Item, Page, Source, timestamp};
use crate::tags::{self, TagChange, Tags};

const BATCH: usize = 128;
/// Cinder's limit for names and values.
const TEXT_CHARS_MAX: usize = 255;
/// The service has the real limit.
pub(crate) const SIZES_GIB: RangeInclusive<u64> = 1..=1 << 30;
pub(crate) const DEFAULT_TYPE: &str = "gp2";
/// The metadata item that says which name of the default type a client chose.
const TYPE_KEY: &str = "aws:volume-type";
/// Options that clients send with their default.
pub(crate) const CONSTANTS: [(&str, &str); 4] = [
    ("Encrypted", "false"),
    ("MultiAttachEnabled", "false"),
    ("Iops", "0"),
    ("Throughput", "0"),
];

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

/// None is the default type.
pub(crate) fn cinder_type(name: Option<&str>) -> Option<&str> {
    name.filter(|name| !matches!(*name, "gp2" | "gp3"))
}

pub(crate) fn labels(mut tags: Tags, type_name: Option<&str>) -> VolumeLabels {
    let name = tags::take_name(&mut tags, |_| true);
    let alias = type_name.filter(|_| cinder_type(type_name).is_none());
    tags.extend(alias.map(|name| (TYPE_KEY.to_owned(), name.to_owned())));
    VolumeLabels { name, metadata: tags }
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
        .filter(|name| cinder_type(Some(name)).is_none());
    alias
        .or(types.get(&volume.volume_type))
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
        let document = json!({
            "volumeId": id,
            "size": size_gib(volume),
            "volumeType": type_name(volume, &types),
            "availabilityZone": volume.zone,
            "snapshotId": if let volume::Source::Snapshot(id) = volume.source { SNAPSHOT.id(id) } else { String::new() },
            "createTime": timestamp(volume.created_ms),
            "encrypted": false,
            "multiAttachEnabled": false,
            "status": match volume.state {
                State::Creating => "creating",
                State::Deleting => "deleting",
                State::Error => "error",
                _ if volume.attachment.is_some() => "in-use",
                _ => "available",
            },
            "attachmentSet": attachment.as_slice(),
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

    fn holds_tag(&self, _: &str, value: &str) -> bool {
        value.chars().count() <= TEXT_CHARS_MAX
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
    call.authorize_new(&VOLUME, "*", &tags, None)?;
    let id = token
        .as_ref()
        .map_or_else(|| call.new_id(), |token| token.id("volume", call.project, 0));
    if is_repeat(call, token.as_ref(), id).await? {
        params.discard();
        call.proceed()?;
        return created(call, id).await;
    }
    params.only(&CONSTANTS)?;
    let (zone, type_name) = (params.required("AvailabilityZone")?, params.text("VolumeType"));
    catalog::check_zone(call, &zone).await?;
    let snapshot = params.text("SnapshotId").map(|id| SNAPSHOT.parse(&id)).transpose()?;
    if let Some(snapshot) = snapshot {
        call.resource(&Snapshots, snapshot).await?;
    }
    let size_gib = params.number("Size", SIZES_GIB)?;
    if size_gib.is_none() && snapshot.is_none() {
        return Err(params.missing("Size"));
    }
    let VolumeLabels { name, metadata } = labels(tags, type_name.as_deref());
    volume::check_metadata_size(&metadata)?;
    let new = NewVolume {
        size_gib,
        source: snapshot.map_or(volume::Source::Blank, volume::Source::Snapshot),
        volume_type: cinder_type(type_name.as_deref()).map(str::to_owned),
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
    // Unlike in EC2, a volume with snapshots cannot be deleted either.
    let code = if volume.attachment.is_some() {
        "VolumeInUse"
    } else {
        STATE
    };
    let deleted = service(call).delete_volume(volume.id, Deletion::default()).await;
    deleted.map_err(Error::rename(&[(INVALID, code)]))?;
    Ok(json!({ "return": true }))
}
