//! Cinder's snapshots.

use async_trait::async_trait;
use compute::VolumeLabels;
use serde_json::{Value, json};
use uuid::Uuid;
use volume::{NewSnapshot, Snapshot, State};

use super::{BATCH, TEXT_CHARS_MAX, VOLUME, Volumes, cursor, labels, named, position, retag, service, shown_tags};
use crate::call::{Call, Facts};
use crate::error::{Error, INVALID, LIMIT, MISSING, Result, STATE};
use crate::kind::{self, Kind, Names};
use crate::query::{Batch, Item, Page, Source, timestamp};
use crate::tags::{self, TagChange};

pub(crate) const SNAPSHOT: Names = Names {
    kind: "snapshot",
    prefix: "snap",
    not_found: "InvalidSnapshot.NotFound",
    malformed: "InvalidSnapshotID.Malformed",
    ids: "SnapshotId",
    set: "snapshotSet",
    filters: &[
        ("snapshot-id", "snapshotId"),
        ("volume-id", "volumeId"),
        ("volume-size", "volumeSize"),
        ("status", "status"),
        ("progress", "progress"),
        ("description", "description"),
        ("start-time", "startTime"),
        ("owner-id", "ownerId"),
        ("encrypted", "encrypted"),
    ],
};

pub(crate) struct Snapshots;

fn item(call: &Call<'_>, snapshot: &Snapshot) -> Item {
    let id = SNAPSHOT.id(snapshot.id);
    let (status, progress) = match snapshot.state {
        State::Creating => ("pending", "0%"),
        State::Error => ("error", "0%"),
        _ => ("completed", "100%"),
    };
    let document = json!({
        "snapshotId": id,
        "volumeId": VOLUME.id(snapshot.volume),
        "volumeSize": snapshot.size_gib,
        "status": status,
        "statusMessage": snapshot.damaged.then_some("Some of the snapshot's data is lost."),
        "progress": progress,
        "description": snapshot.description.as_deref().unwrap_or_default(),
        "startTime": timestamp(snapshot.created_ms),
        "ownerId": call.account,
        "encrypted": false,
        "storageTier": "standard",
    });
    Item::new(id, shown_tags(snapshot.name.as_ref(), &snapshot.metadata), document)
        .at(cursor((snapshot.created_ms, snapshot.id)))
}

/// EC2 has no state for a snapshot that is being deleted.
fn is_shown(call: &Call<'_>, snapshot: &Snapshot) -> bool {
    snapshot.project == call.project && snapshot.state != State::Deleting
}

#[async_trait]
impl Source for Snapshots {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let rows = service(call)
            .snapshots_of(call.project, position(after)?, BATCH)
            .await?;
        Ok(Batch {
            items: rows
                .iter()
                .filter(|row| is_shown(call, row))
                .map(|row| item(call, row))
                .collect(),
            next: rows.get(BATCH - 1).map(|last| cursor((last.created_ms, last.id))),
        })
    }
}

#[async_trait]
impl Kind for Snapshots {
    fn names(&self) -> &'static Names {
        &SNAPSHOT
    }

    async fn find(&self, call: &Call<'_>, ids: &[Uuid]) -> Result<Vec<Item>> {
        let mut items = Vec::new();
        for id in ids {
            items.extend(
                service(call)
                    .snapshot(*id)
                    .await?
                    .filter(|row| is_shown(call, row))
                    .map(|row| item(call, &row)),
            );
        }
        Ok(items)
    }

    fn tag_limit(&self, key: &str, value: &str) -> Option<&'static str> {
        Volumes.tag_limit(key, value)
    }

    async fn change_tags(&self, call: &Call<'_>, item: &Item, change: &TagChange) -> Result {
        let changed = service(call).label_snapshot(SNAPSHOT.parse(&item.id)?, |name, metadata| {
            retag(change, name, metadata)
        });
        Ok(changed.await.map(drop)?)
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    let mut page = Page::read(call, SNAPSHOT.filters, true)?;
    page.filters.require_owner(call, "ownerId")?;
    call.params.only(&[("RestorableBy.1", "self")])?;
    kind::describe_page(call, &Snapshots, page, Vec::new()).await
}

pub(crate) async fn create(call: &Call<'_>) -> Result<Value> {
    let (volume, [tags]) = (named(call).await?, tags::specified(call, [&Snapshots])?);
    call.params.only(&[("Location", "regional")])?;
    call.authorize_new(&SNAPSHOT, "*", &tags, Facts::default())?;
    let description = call.params.text("Description");
    if description
        .as_ref()
        .is_some_and(|text| text.chars().count() > TEXT_CHARS_MAX)
    {
        return Err(Error::invalid(format!(
            "Description may have {TEXT_CHARS_MAX} characters."
        )));
    }
    let VolumeLabels { name, metadata } = labels(tags, None);
    volume::check_metadata_size(&metadata)?;
    call.proceed()?;
    let new = NewSnapshot {
        user: call.caller.user.id.clone(),
        name,
        description,
        metadata,
        force: true,
    };
    let created = service(call).create_snapshot(call.new_id(), volume.id, new).await;
    let snapshot = created.map_err(Error::rename(&[
        (LIMIT, "SnapshotLimitExceeded"),
        (INVALID, STATE),
        (MISSING, VOLUME.not_found),
    ]))?;
    call.created(&SNAPSHOT, snapshot.id);
    Ok(item(call, &snapshot).into_document())
}

pub(crate) async fn delete(call: &Call<'_>) -> Result<Value> {
    let id = SNAPSHOT.take(call, "SnapshotId")?;
    call.resource(&Snapshots, id).await?;
    call.proceed()?;
    service(call).delete_snapshot(id).await?;
    Ok(json!({ "return": true }))
}
