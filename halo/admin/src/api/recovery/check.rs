//! The check of restored metadata, and the objects whose chunks the shards count as lost.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use client::{MetadataPlane, summary_of};
use http::StatusCode;
use ids::{BucketId, MultipartId, Seq, ShardId, WriteId};
use metadata::model::Body;
use metadata::query::{Found, ListUploads, ListVersions, Query};
use metadata::reply::Refusal;
use node::work::lost_streams::lost_among;
use node::work::passes::{self, RestoreCheck};
use store::StoreError;
use tokio::time::Instant;

use super::Parts;
use crate::api::model::{CheckState, LostCall, LostObject, LostPage, LostPlace, MetadataCheck};
use crate::api::refusal::{ApiError, Document};
use crate::api::{AdminParts, cluster};

/// How long a shard may take to report its state.
const STATE_MAX: Duration = Duration::from_secs(3);
/// How long a shard may take for a page of rows.
const ROWS_MAX: Duration = Duration::from_secs(15);
/// Versions, uploads or parts read at once.
const PAGE: usize = 1000;
/// A page ends early when its objects have this many streams, or it has taken this long.
const STREAMS_MAX: usize = 10_000;
const PAGE_TIME_MAX: Duration = Duration::from_secs(10);

pub(in crate::api) async fn state(State(parts): Parts) -> Result<Json<MetadataCheck>, ApiError> {
    read_state(&parts).await.map(Json)
}

pub(super) async fn read_state(parts: &AdminParts) -> Result<MetadataCheck, ApiError> {
    let client = cluster(parts)?;
    let passes = passes::read(client, STATE_MAX).await?;
    let mut check = match passes.restore {
        RestoreCheck::None => MetadataCheck::default(),
        RestoreCheck::Running {
            backup_ms,
            checked,
            streams,
            waits_for,
        } => MetadataCheck {
            state: CheckState::Running,
            backup_ms: Some(backup_ms),
            checked_streams: Some(checked),
            streams: Some(streams),
            waits_for,
            ..MetadataCheck::default()
        },
        RestoreCheck::Ended { backup_ms, ended_ms } => MetadataCheck {
            state: CheckState::Ended,
            backup_ms: Some(backup_ms),
            ended_ms: Some(ended_ms),
            ..MetadataCheck::default()
        },
    };
    // Counted afterwards, so that the count includes all that an ended check has found.
    let shards = 1..=client.key_shards();
    let summaries = shards
        .clone()
        .map(|shard| summary_of(client, ShardId(shard), STATE_MAX));
    let summaries = futures::future::join_all(summaries).await.into_iter();
    let mut lost: Vec<Option<u64>> = summaries.map(|summary| Some(summary.ok()?.lost_chunks)).collect();
    for (shard, lost) in shards.clone().zip(&mut lost) {
        lost.take_if(|_| passes.timeline_switch.unknown.contains(&ShardId(shard)));
    }
    check.lost_chunks = lost.iter().copied().sum();
    let with_lost = shards.zip(lost).filter(|(_, lost)| *lost != Some(0));
    check.shards = with_lost.map(|(shard, _)| shard).collect();
    Ok(check)
}

/// A version or an incomplete upload.
struct Entry {
    key: Vec<u8>,
    /// Its sequence number or upload id.
    id: u128,
    /// As clients name it; unset for an upload.
    version: Option<String>,
    body: Body,
}

pub(in crate::api) async fn lost(
    State(parts): Parts,
    Document(call): Document<LostCall>,
) -> Result<Json<LostPage>, ApiError> {
    let after = call.after.as_ref().map(parse_place).transpose()?;
    let (metadata, id) = (parts.planes.metadata.as_ref(), BucketId(call.bucket_id));
    // A bucket that was deleted meanwhile has lost nothing.
    let Some(Found::Bucket(Some(bucket))) = ask(metadata, ShardId::SYSTEM, Query::BucketById { id }).await? else {
        return Ok(Json(LostPage::default()));
    };
    let begun = Instant::now();
    let (entries, mut more) = entries(ask(metadata, bucket.shard, listing(id, call.uploads, after)?).await?);
    let (mut read, mut writes) = (Vec::new(), BTreeSet::new());
    for entry in entries {
        if !read.is_empty() && (writes.len() >= STREAMS_MAX || begun.elapsed() >= PAGE_TIME_MAX) {
            more = true;
            break;
        }
        let own = streams_of(metadata, bucket.shard, &entry.body).await?;
        writes.extend(own.iter().copied());
        read.push((entry, own));
    }
    let lost = lost_among(metadata, bucket.shard, &writes, ROWS_MAX).await;
    let lost = lost.map_err(|why| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, why))?;
    let hit = read
        .iter()
        .filter(|(_, own)| own.iter().any(|write| lost.contains(write)));
    let objects = hit.map(|(entry, _)| LostObject {
        project: bucket.project.clone(),
        bucket: bucket.name.clone(),
        key: String::from_utf8_lossy(&entry.key).into_owned(),
        key_hex: hex::encode(&entry.key),
        version: entry.version.clone(),
        upload: call.uploads.then(|| MultipartId(entry.id).to_string()),
    });
    Ok(Json(LostPage {
        checked: read.len() as u64,
        objects: objects.collect(),
        next: read.last().filter(|_| more).map(|(entry, _)| LostPlace {
            key: hex::encode(&entry.key),
            id: format!("{:x}", entry.id),
        }),
    }))
}

fn bad_place() -> ApiError {
    ApiError::new(
        StatusCode::BAD_REQUEST,
        "`after` must be the `next` of the previous page",
    )
}

fn parse_place(place: &LostPlace) -> Result<(Vec<u8>, u128), ApiError> {
    let parsed = hex::decode(&place.key)
        .ok()
        .zip(u128::from_str_radix(&place.id, 16).ok());
    parsed.ok_or_else(bad_place)
}

fn listing(bucket: BucketId, uploads: bool, after: Option<(Vec<u8>, u128)>) -> Result<Query, ApiError> {
    let (after, id) = after.unzip();
    if uploads {
        return Ok(Query::ListUploads(ListUploads {
            bucket,
            after,
            after_upload: id.map(MultipartId),
            limit: PAGE,
            ..ListUploads::default()
        }));
    }
    let version = id.map(u64::try_from).transpose().map_err(|_| bad_place())?;
    Ok(Query::ListVersions(ListVersions {
        bucket,
        after,
        after_version: version.map(Seq),
        limit: PAGE,
        ..ListVersions::default()
    }))
}

/// The entries of a listing, and whether more follow. Plain function.
fn entries(found: Option<Found>) -> (Vec<Entry>, bool) {
    match found {
        Some(Found::Versions(page)) => {
            let entries = page.entries.into_iter().map(|(key, found)| {
                let row = found.into_row();
                let body = row.object().map_or(Body::Inline, |object| object.body.clone());
                let (id, version) = (row.seq().0.into(), Some(row.version_id()));
                Entry { key, id, version, body }
            });
            (entries.collect(), page.more)
        }
        Some(Found::Uploads(page)) => {
            let entries = page.entries.into_iter().map(|(key, upload)| Entry {
                key,
                id: upload.id.0,
                version: None,
                body: Body::Manifest(upload.id),
            });
            (entries.collect(), page.more)
        }
        _ => (Vec::new(), false),
    }
}

async fn streams_of(metadata: &dyn MetadataPlane, shard: ShardId, body: &Body) -> Result<Vec<WriteId>, ApiError> {
    let upload = match body {
        Body::Inline => return Ok(Vec::new()),
        Body::Stream(stream) => return Ok(vec![stream.write]),
        Body::Manifest(upload) => *upload,
    };
    let (mut writes, mut next, limit) = (Vec::new(), Some(0), PAGE);
    while let Some(after) = next.take() {
        if let Some(Found::Parts(parts)) = ask(metadata, shard, Query::Parts { upload, after, limit }).await? {
            writes.extend(parts.iter().map(|part| part.stream.write));
            next = parts.get(limit - 1).map(|last| last.number);
        }
    }
    Ok(writes)
}

/// `None` when the bucket is gone.
async fn ask(metadata: &dyn MetadataPlane, shard: ShardId, query: Query) -> Result<Option<Found>, StoreError> {
    match metadata.query(shard, query, ROWS_MAX).await? {
        Ok(found) => Ok(Some(found)),
        Err(Refusal::NoSuchBucket) => Ok(None),
        Err(refusal) => Err(refusal.into()),
    }
}
