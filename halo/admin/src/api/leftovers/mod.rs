//! Lists and removes the resources that deleted projects left behind. Each request removes one resource, or a part of a bucket.

mod buckets;
mod services;

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::{Path, Query, State};
use http::StatusCode;
use identity::policy::is_service_project;
use proxy::swift::V1Auth;
use serde::{Deserialize, Serialize};
use ts_rs::TS;

use super::AdminParts;
use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};

/// The kinds of resources, in an order in which they can be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, TS)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LeftoverKind {
    Server,
    ServerGroup,
    Image,
    VolumeBackup,
    Snapshot,
    Volume,
    #[serde(rename = "floatingip")]
    FloatingIp,
    #[serde(rename = "loadbalancer")]
    LoadBalancer,
    Port,
    Network,
    Router,
    SecurityGroup,
    Bucket,
}

impl LeftoverKind {
    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::ServerGroup => "server group",
            Self::Image => "image",
            Self::VolumeBackup => "volume backup",
            Self::Snapshot => "snapshot",
            Self::Volume => "volume",
            Self::FloatingIp => "floating IP",
            Self::LoadBalancer => "load balancer",
            Self::Port => "port",
            Self::Network => "network",
            Self::Router => "router",
            Self::SecurityGroup => "security group",
            Self::Bucket => "bucket",
        }
    }
}

/// A resource whose project does not exist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, TS)]
pub(crate) struct Leftover {
    pub(crate) project: String,
    pub(crate) kind: LeftoverKind,
    /// The name of a bucket.
    pub(crate) id: String,
    pub(crate) name: String,
    /// None for what has no size, and while a bucket's shard is unavailable.
    pub(crate) bytes: Option<u64>,
}

/// `GET /v1/leftovers`
#[derive(Serialize, Deserialize, TS)]
pub(crate) struct Leftovers {
    pub(crate) leftovers: Vec<Leftover>,
}

/// `POST /v1/leftovers/{project}/purge`
#[derive(Serialize, Deserialize)]
pub(crate) struct Purge {
    pub(crate) kind: LeftoverKind,
    pub(crate) id: String,
    pub(crate) after: Option<buckets::Cursor>,
}

/// The response to [`Purge`].
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Purged {
    /// Object versions, delete markers and uploads that this request removed.
    pub(crate) removed: u64,
    /// Object versions that it left because they are locked.
    pub(crate) locked: u64,
    /// The `after` of the next request for this bucket.
    pub(crate) next: Option<buckets::Cursor>,
    /// The resource is deleted, or its service is deleting it.
    pub(crate) deleted: bool,
}

#[derive(Deserialize)]
pub(super) struct Filter {
    project: Option<String>,
}

pub(super) async fn list(State(parts): Parts, Query(filter): Query<Filter>) -> Answer<Leftovers> {
    if let Some(project) = &filter.project {
        require_deleted(&parts, project).await?;
    }
    let existing = project_ids(&parts).await?;
    let is_wanted = |project: &str| match &filter.project {
        Some(wanted) => project == wanted,
        None => !existing.contains(project) && !is_service_project(project),
    };
    let mut leftovers = buckets::list(&parts, &is_wanted).await?;
    leftovers.extend(services::list(&parts, filter.project.as_deref(), &is_wanted).await?);
    // A project may have been created while the services were asked.
    let existing = project_ids(&parts).await?;
    leftovers.retain(|leftover| !existing.contains(&leftover.project));
    leftovers.sort();
    Ok(Json(Leftovers { leftovers }))
}

async fn project_ids(parts: &AdminParts) -> Result<BTreeSet<String>, ApiError> {
    let projects = parts.directory.projects().await?;
    Ok(projects
        .into_iter()
        .map(|project| project.id)
        .chain(swift_accounts(parts)?)
        .collect())
}

/// The accounts of Swift's old authentication, which are in use without a project.
fn swift_accounts(parts: &AdminParts) -> Result<Vec<String>, ApiError> {
    let proxy = parts.compute.as_ref().and_then(|compute| compute.config.proxy.as_ref());
    let Some(file) = proxy.and_then(|proxy| proxy.swift.as_ref()?.v1_users_file.as_ref()) else {
        return Ok(Vec::new());
    };
    let accounts = halo_config::files::v1_users(file).and_then(|users| Ok(V1Auth::accounts(&users)?));
    accounts.map_err(|error| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("{error:#}")))
}

pub(super) async fn purge(
    State(parts): Parts,
    Path(project): Path<String>,
    Document(wanted): Document<Purge>,
) -> Answer<Purged> {
    require_deleted(&parts, &project).await?;
    let purged = match wanted.kind {
        LeftoverKind::Bucket => buckets::purge(&parts, &project, &wanted.id, wanted.after).await?,
        kind => {
            services::remove(&parts, &project, kind, &wanted.id).await?;
            Purged {
                deleted: true,
                ..Purged::default()
            }
        }
    };
    metrics::counter!("halo_purged_resources_total", "kind" => wanted.kind.noun()).increment(purged.deleted.into());
    Ok(Json(purged))
}

async fn require_deleted(parts: &AdminParts, project: &str) -> Result<(), ApiError> {
    if is_service_project(project) || !openstack::form::is_id(project) {
        return Err(ApiError::new(StatusCode::BAD_REQUEST, "that is not a project's id"));
    }
    if swift_accounts(parts)?.iter().any(|account| account == project) {
        let why = format!("{project} is a Swift account with users in v1_users_file");
        return Err(ApiError::new(StatusCode::CONFLICT, why));
    }
    match parts.directory.project_meant(project).await {
        Ok(id) if id == project => Err(ApiError::new(
            StatusCode::CONFLICT,
            format!("project {project} exists; only what a deleted project has left can be purged"),
        )),
        // Another project may have this as its name.
        Ok(_) | Err(identity::IdentityError::NoSuchProject | identity::IdentityError::Invalid(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
