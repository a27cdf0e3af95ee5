//! One handler per endpoint: it parses the request, calls the cluster and renders the response.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, Path, Query, State};
use http::StatusCode;
use identity::registry::Owner;
use ids::{BucketId, DeviceId, ShardId};
pub(super) use store::foreign_versions::version_text;
use store::{
    Bucket, BucketInfo, BucketState, CopyState, LocateDepth, Located, RequestContext, RequestId, Seq, VersionSelector,
};

use super::access::closed::Scanner;
use super::model::{
    BucketLine, Buckets, ChunkLine, CopyLine, DoneLine, FullStatus, IssuedKeyLine, KeyLine, Keys, NewKey, NewProject,
    Place, ProjectLine, Projects, StreamLine, Where,
};
use super::refusal::{ApiError, Document};
use super::{AdminParts, evidence};

/// How long an action on keys or buckets may take.
const ACTION_MAX: Duration = Duration::from_secs(15);
/// Buckets asked for in one round.
const BUCKET_PAGE: usize = 1000;
/// Chunks whose copies are asked for by one `where`: 4 GiB of an object.
const WHERE_CHUNKS_MAX: usize = 1024;

pub(super) type Parts = State<Arc<AdminParts>>;
pub(super) type Answer<T> = Result<Json<T>, ApiError>;

pub(super) async fn status(State(parts): Parts, Extension(scanner): Extension<Arc<Scanner>>) -> Json<FullStatus> {
    let (mut status, closed) = tokio::join!(evidence::status(&parts), scanner.get(&parts));
    status.closed_containers = closed;
    Json(status)
}

pub(super) async fn projects(State(parts): Parts) -> Answer<Projects> {
    let mut projects = Vec::new();
    for project in parts.directory.projects().await? {
        projects.push(project_line(&parts, project).await?);
    }
    Ok(Json(Projects { projects }))
}

pub(super) async fn create_project(State(parts): Parts, Document(wanted): Document<NewProject>) -> Answer<ProjectLine> {
    let made = parts.directory.create_project(&wanted.name, wanted.id).await?;
    Ok(Json(project_line(&parts, made).await?))
}

async fn project_line(parts: &AdminParts, project: identity::Project) -> Result<ProjectLine, ApiError> {
    Ok(ProjectLine {
        account: Some(parts.iam.account_of(&project.id).await?.to_string()),
        id: project.id,
        name: project.name,
        created_ms: project.created_ms,
    })
}

pub(super) async fn keys(State(parts): Parts) -> Answer<Keys> {
    let uses = parts.directory.key_uses().await?;
    let uses_of = |key: &identity::KeyInfo| {
        let mut uses = uses.get(&key.access_key).cloned().unwrap_or_default();
        uses.retain(|_, at_ms| *at_ms >= key.created_ms);
        uses
    };
    let line = |key: identity::KeyInfo| KeyLine {
        last_used_ms: uses_of(&key),
        scope: key.scope,
        access_key: key.access_key,
        project: key.project,
        description: key.description,
        created_ms: key.created_ms,
        expires_ms: key.expires_ms,
        root: key.is_root,
        inactive: key.inactive,
        user: key.user,
    };
    Ok(Json(Keys {
        keys: parts.directory.keys(None).await?.into_iter().map(line).collect(),
    }))
}

pub(super) async fn create_key(State(parts): Parts, Document(wanted): Document<NewKey>) -> Answer<IssuedKeyLine> {
    let NewKey {
        project,
        description,
        access_key,
        secret_key,
        expires_ms,
        root,
        scope,
    } = wanted;
    let scope = scope.unwrap_or_default();
    if access_key.is_some() != secret_key.is_some() {
        let sentence = "give both access_key and secret_key, or neither";
        return Err(ApiError::new(StatusCode::BAD_REQUEST, sentence));
    }
    let project = parts.directory.project_meant(&project).await?;
    let account = Some(parts.iam.account_of(&project).await?.to_string());
    let owner = Owner {
        is_root: root,
        expires_ms,
        scope: scope.clone(),
        ..Owner::default()
    };
    let (access_key, secret_key) = match access_key.zip(secret_key) {
        Some((access_key, secret_key)) => {
            parts
                .directory
                .import_key_of(&project, &description, owner, &access_key, &secret_key)
                .await?;
            (access_key, secret_key)
        }
        None => {
            let issued = parts.directory.create_key_of(&project, &description, owner).await?;
            (issued.access_key, issued.secret.to_string())
        }
    };
    Ok(Json(IssuedKeyLine {
        access_key,
        secret_key,
        project,
        expires_ms,
        root,
        account,
        scope: scope.normalized(),
    }))
}

pub(super) async fn narrow_key(
    State(parts): Parts,
    Path(access_key): Path<String>,
    Document(scope): Document<identity::KeyScope>,
) -> Answer<DoneLine> {
    let scope = parts.directory.narrow_key(&access_key, scope).await?;
    Ok(Json(DoneLine {
        done: format!("{access_key} is limited to {scope} on every process of the cluster"),
    }))
}

pub(super) async fn revoke_key(State(parts): Parts, Path(access_key): Path<String>) -> Answer<DoneLine> {
    match parts.directory.revoke_key(&access_key).await {
        // Not deleted, since the next apply of its declaration would add it again.
        Err(identity::IdentityError::NoSuchKey) if parts.iam.deactivate_key(&access_key).await? => {}
        revoked => revoked?,
    }
    Ok(Json(DoneLine {
        done: format!("{access_key} is revoked on every process of the cluster"),
    }))
}

#[derive(serde::Deserialize)]
pub(super) struct BucketFilter {
    project: Option<String>,
}

pub(super) async fn buckets(State(parts): Parts, Query(filter): Query<BucketFilter>) -> Answer<Buckets> {
    let mut lines = Vec::new();
    let mut after: Option<BucketId> = None;
    loop {
        let (mut infos, next) = bucket_page(&parts, after).await?;
        // Scripts for clusters without images or VMs expect only their own buckets.
        infos.retain(|info| {
            filter
                .project
                .as_ref()
                .map_or(info.project != usage::PROJECT, |id| *id == info.project)
        });
        after = next;
        lines.extend(futures::future::join_all(infos.into_iter().map(|info| bucket_line(&parts, info))).await);
        if after.is_none() {
            return Ok(Json(Buckets { buckets: lines }));
        }
    }
}

/// Some of all buckets, and the position of the next page.
pub(super) async fn bucket_page(
    parts: &AdminParts,
    after: Option<BucketId>,
) -> Result<(Vec<BucketInfo>, Option<BucketId>), ApiError> {
    let (infos, more) = parts.store.all_buckets(&context(parts, ""), after, BUCKET_PAGE).await?;
    let next = infos.last().filter(|_| more).map(|info| info.id);
    Ok((infos, next))
}

async fn bucket_line(parts: &AdminParts, info: BucketInfo) -> BucketLine {
    let cx = context(parts, &info.project);
    let bucket = Bucket { info: Arc::new(info) };
    let totals = parts
        .store
        .bucket_state(&cx, &bucket)
        .await
        .ok()
        .map(|(_, totals)| totals);
    let info = &bucket.info;
    BucketLine {
        name: info.name.clone(),
        id: info.id.0,
        project: info.project.clone(),
        global: info.global,
        shard: info.shard.0,
        created_ms: info.created_ms,
        state: match info.state {
            BucketState::Active => "active".to_owned(),
            BucketState::Deleting => "deleting".to_owned(),
        },
        objects: totals.map(|totals| totals.objects),
        bytes: totals.map(|totals| totals.bytes + totals.noncurrent_bytes),
        uploads: totals.map(|totals| totals.uploads),
        policy: Some(parts.store.policies().name_of(info.policy)),
    }
}

pub(super) fn context(parts: &AdminParts, project: &str) -> RequestContext {
    let request = RequestId::new(parts.clock.now_ms(), parts.rng.u128());
    RequestContext::new(request, project.to_owned(), ACTION_MAX)
}

/// The bucket of a project, given by id or name; without a project, the one with that global name.
pub(super) async fn named_bucket(parts: &AdminParts, name: &str, project: Option<&str>) -> Result<Bucket, ApiError> {
    let (owner, absent) = match project {
        Some(project) => (
            parts.directory.project_meant(project).await?,
            "the project has no such bucket",
        ),
        None => (
            String::new(),
            "no such bucket: pass --project if its name is not global",
        ),
    };
    match parts.store.bucket(&context(parts, &owner), name).await {
        Ok(bucket) if project.is_none() || bucket.info.project == owner => Ok(bucket),
        Ok(_) | Err(store::StoreError::NoSuchBucket) => Err(ApiError::new(StatusCode::NOT_FOUND, absent)),
        Err(error) => Err(error.into()),
    }
}

/// Leading zeros may be left out of an id of ours.
pub(super) fn named_version(id: &str) -> Result<VersionSelector, ApiError> {
    VersionSelector::parse(id).map_or_else(|| parse_version(id).map(VersionSelector::Id), Ok)
}

pub(super) async fn locate(State(parts): Parts, Document(wanted): Document<Where>) -> Answer<Place> {
    let version = match wanted.version.as_deref() {
        None => VersionSelector::Latest,
        Some(text) => named_version(text)?,
    };
    let cx = context(&parts, wanted.project.as_deref().unwrap_or_default());
    let bucket = match parts.store.bucket(&cx, &wanted.bucket).await {
        Err(store::StoreError::NoSuchBucket) if wanted.project.is_none() => {
            let sentence = "no such bucket: pass --project with its project's id if its name is not global";
            return Err(ApiError::new(StatusCode::NOT_FOUND, sentence));
        }
        found => found?,
    };
    let depth = if wanted.verify {
        LocateDepth::Bytes
    } else {
        LocateDepth::Index
    };
    let located = parts
        .store
        .locate(&cx, &bucket, wanted.key.as_bytes(), version, depth, WHERE_CHUNKS_MAX)
        .await?;
    Ok(Json(place(wanted, bucket.info.shard, &located)))
}

pub(super) fn parse_version(text: &str) -> Result<Seq, ApiError> {
    let bad = || ApiError::new(StatusCode::BAD_REQUEST, format!("{text} is not a version id"));
    u64::from_str_radix(text, 16).map(Seq).map_err(|_| bad())
}

fn place(wanted: Where, shard: ShardId, located: &Located) -> Place {
    let object = &located.object;
    let streams = located.streams.iter().map(|stream| StreamLine {
        part: stream.part,
        write: stream.stream.write.to_string(),
        size: stream.stream.size,
        chunks: stream.chunks.iter().map(chunk_line).collect(),
    });
    let parts = if object.etag.parts > 0 {
        format!("-{}", object.etag.parts)
    } else {
        String::new()
    };
    Place {
        bucket: wanted.bucket,
        key: wanted.key,
        version: object.version_id(),
        size: object.size,
        etag: format!("{}{parts}", hex::encode(object.etag.md5)),
        shard: shard.0,
        inline: located.streams.is_empty(),
        streams: streams.collect(),
        truncated: located.truncated,
    }
}

fn chunk_line(chunk: &store::LocatedChunk) -> ChunkLine {
    let copy = |copy: &store::LocatedCopy| CopyLine {
        device: copy.device.0,
        fragment: copy.fragment,
        primary: copy.primary,
        state: match copy.state {
            CopyState::Ok => "ok",
            CopyState::Absent => "absent",
            CopyState::Corrupt => "corrupt",
            CopyState::Unreachable => "unreachable",
        }
        .to_owned(),
    };
    ChunkLine {
        chunk: chunk.chunk,
        partition: chunk.partition,
        copies: chunk.copies.iter().map(copy).collect(),
    }
}

pub(super) async fn rebuild_index(State(parts): Parts, Path(id): Path<String>) -> Answer<DoneLine> {
    let device = parse_device(&id)?;
    done(parts.operator.rebuild_index(device).await)
}

pub(super) async fn approve_orphans(State(parts): Parts, Path(id): Path<String>) -> Answer<DoneLine> {
    let device = parse_device(&id)?;
    done(parts.operator.approve_orphans(device).await)
}

pub(super) fn parse_device(id: &str) -> Result<DeviceId, ApiError> {
    let no_number = |_| ApiError::new(StatusCode::BAD_REQUEST, format!("{id} is not a device number"));
    id.parse().map(DeviceId).map_err(no_number)
}

fn done(outcome: Result<String, String>) -> Answer<DoneLine> {
    match outcome {
        Ok(done) => Ok(Json(DoneLine { done })),
        Err(sentence) => Err(ApiError::new(StatusCode::CONFLICT, sentence)),
    }
}
