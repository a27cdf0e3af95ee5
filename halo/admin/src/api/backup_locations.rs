//! The buckets that volumes are backed up to. No response contains a location's key.

use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::StoreError;
use volume::{Import, Imported, Location, Volumes};
use volume_backup::Address;

use super::AdminParts;
use super::handlers::{Answer, Parts, context};
use super::refusal::{ApiError, Document};

/// `GET /v1/backup-locations`
#[derive(Serialize, Deserialize)]
pub(crate) struct LocationLines {
    pub(crate) locations: Vec<LocationLine>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct LocationLine {
    pub(crate) name: String,
    pub(crate) remote: Option<String>,
    /// The owner of a bucket of this cluster.
    pub(crate) project: Option<String>,
    pub(crate) bucket: String,
    pub(crate) folder: String,
    pub(crate) encrypted: bool,
    pub(crate) lock_days: Option<u32>,
    pub(crate) read_only: bool,
    pub(crate) default: bool,
    pub(crate) backups: u64,
}

/// `POST /v1/backup-locations/{name}`
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct NewLocation {
    pub(crate) bucket: String,
    pub(crate) remote: Option<String>,
    pub(crate) folder: String,
    pub(crate) key: Option<String>,
    pub(crate) lock_days: Option<u32>,
    pub(crate) read_only: bool,
    pub(crate) default: bool,
}

fn service(parts: &AdminParts) -> Result<&Volumes, Refusal> {
    parts
        .volumes
        .as_ref()
        .map(|volumes| &*volumes.service)
        .ok_or(Refusal::Unavailable)
}

pub(super) async fn all(parts: &AdminParts) -> Result<Vec<Location>, Refusal> {
    match &parts.volumes {
        Some(volumes) => Ok(volumes.service.backup_locations().await?.row),
        None => Ok(Vec::new()),
    }
}

pub(super) fn remote_of(location: &Location) -> Option<&str> {
    match &location.address {
        Address::Remote { remote, .. } => Some(remote),
        Address::Local { .. } => None,
    }
}

/// Refuses the removal of a remote or bucket that a location uses.
pub(super) async fn require_unused(parts: &AdminParts, uses: impl Fn(&Location) -> bool) -> Result<(), ApiError> {
    let Some(Location { name, .. }) = all(parts).await?.into_iter().find(uses) else {
        return Ok(());
    };
    let why = format!("the backup location {name} uses it: first run `halo admin backup-location remove {name}`");
    Err(ApiError::new(StatusCode::CONFLICT, why))
}

fn line(location: Location, default: bool, backups: u64) -> LocationLine {
    let (remote, project, bucket) = match location.address {
        Address::Local { project, bucket } => (None, Some(project), bucket),
        Address::Remote { remote, bucket } => (Some(remote), None, bucket),
    };
    LocationLine {
        name: location.name,
        remote,
        project,
        bucket,
        folder: location.folder,
        encrypted: location.key.is_some(),
        lock_days: location.lock_days,
        read_only: location.read_only,
        default,
        backups,
    }
}

pub(super) async fn list(State(parts): Parts) -> Answer<LocationLines> {
    let (all, mut locations) = (all(&parts).await?, Vec::new());
    let default = all.iter().position(|location| !location.read_only);
    for (at, location) in all.into_iter().enumerate() {
        let backups = service(&parts)?.backups_at(&location.name).await?;
        locations.push(line(location, default == Some(at), backups));
    }
    Ok(Json(LocationLines { locations }))
}

async fn address(parts: &AdminParts, wanted: &NewLocation) -> Result<Address, ApiError> {
    let bucket = wanted.bucket.clone();
    if let Some(remote) = wanted.remote.clone() {
        // The volume service tests the bucket too, but its errors are written for tenants.
        parts
            .transfer()
            .check_backup_folder(&remote, &bucket, &wanted.folder)
            .await?;
        return Ok(Address::Remote { remote, bucket });
    }
    let project = match parts.store.bucket(&context(parts, ""), &bucket).await {
        Err(StoreError::NoSuchBucket) => {
            let why = format!("this cluster has no S3 bucket {bucket:?}: create it, or name its store with --remote");
            return Err(ApiError::new(StatusCode::BAD_REQUEST, why));
        }
        found => found?.info.project.clone(),
    };
    Ok(Address::Local { project, bucket })
}

pub(super) async fn add(
    State(parts): Parts,
    Path(name): Path<String>,
    Document(wanted): Document<NewLocation>,
) -> Answer<LocationLine> {
    if wanted.read_only && wanted.default {
        return Err(ApiError::new(
            StatusCode::BAD_REQUEST,
            "a read-only location cannot be the default",
        ));
    }
    let location = Location {
        name,
        address: address(&parts, &wanted).await?,
        folder: wanted.folder,
        key: wanted.key,
        lock_days: wanted.lock_days,
        read_only: wanted.read_only,
    };
    let is_first = !location.read_only && all(&parts).await?.iter().all(|other| other.read_only);
    service(&parts)?
        .add_backup_location(location.clone(), wanted.default)
        .await?;
    Ok(Json(line(location, wanted.default || is_first, 0)))
}

pub(super) async fn remove(State(parts): Parts, Path(name): Path<String>) -> Result<StatusCode, ApiError> {
    service(&parts)?.remove_backup_location(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn import(
    State(parts): Parts,
    Path(name): Path<String>,
    Document(mut wanted): Document<Import>,
) -> Answer<Imported> {
    if let Some(project) = wanted.project.take() {
        wanted.project = Some(parts.directory.project_meant(&project).await?);
    }
    Ok(Json(service(&parts)?.import_backups(&name, &wanted).await?))
}
