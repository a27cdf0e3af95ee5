//! The servers, images, volumes, backups and networks of deleted projects. Their services are called with administrator rights.

use http::StatusCode;
use openstack::Refusal;
use serde_json::{Value, json};

use super::{Leftover, LeftoverKind};
use crate::api::openstack_apis::Apis;
use crate::api::refusal::ApiError;
use crate::api::{AdminParts, hosts};

type Parameters = &'static [(&'static str, &'static str)];

/// A list of one of the APIs.
struct Collection {
    kind: LeftoverKind,
    /// The path of the list, and the key in its response.
    list: (&'static str, &'static str),
    /// Selects those of all projects.
    query: Parameters,
    /// The parameter that selects one project.
    filter: Option<&'static str>,
    /// The path of one resource, and the key in its response.
    item: (&'static str, Option<&'static str>),
    /// The field that names its project.
    owner: &'static str,
    /// The unit of its field `size`, in bytes.
    unit: u64,
}

const ALL_TENANTS: Parameters = &[("all_tenants", "1")];
const IMAGES: Collection = Collection {
    kind: LeftoverKind::Image,
    list: ("/v2/images", "images"),
    query: &[("visibility", "all")],
    filter: Some("owner"),
    item: ("/v2/images/{image_id}", None),
    owner: "owner",
    unit: 1,
};
const COLLECTIONS: [Collection; 7] = [
    Collection {
        kind: LeftoverKind::Server,
        list: ("/v2.1/servers/detail", "servers"),
        query: ALL_TENANTS,
        filter: Some("project_id"),
        item: ("/v2.1/servers/{server_id}", Some("server")),
        owner: "tenant_id",
        unit: 1,
    },
    Collection {
        kind: LeftoverKind::ServerGroup,
        list: ("/v2.1/os-server-groups", "server_groups"),
        query: &[("all_projects", "1")],
        filter: None,
        item: ("/v2.1/os-server-groups/{group_id}", Some("server_group")),
        owner: "project_id",
        unit: 1,
    },
    IMAGES,
    Collection {
        query: &[("visibility", "all"), ("os_hidden", "true")],
        ..IMAGES
    },
    Collection {
        kind: LeftoverKind::VolumeBackup,
        list: ("/v3/backups/detail", "backups"),
        query: ALL_TENANTS,
        filter: Some("project_id"),
        item: ("/v3/backups/{id}", Some("backup")),
        owner: "os-backup-project-attr:project_id",
        unit: 1 << 30,
    },
    Collection {
        kind: LeftoverKind::Snapshot,
        list: ("/v3/snapshots/detail", "snapshots"),
        query: ALL_TENANTS,
        filter: Some("project_id"),
        item: ("/v3/snapshots/{id}", Some("snapshot")),
        owner: "os-extended-snapshot-attributes:project_id",
        unit: 1 << 30,
    },
    Collection {
        kind: LeftoverKind::Volume,
        list: ("/v3/volumes/detail", "volumes"),
        query: ALL_TENANTS,
        filter: Some("project_id"),
        item: ("/v3/volumes/{id}", Some("volume")),
        owner: "os-vol-tenant-attr:tenant_id",
        unit: 1 << 30,
    },
];

pub(super) async fn list(
    parts: &AdminParts,
    project: Option<&str>,
    is_wanted: &(impl Fn(&str) -> bool + Sync),
) -> Result<Vec<Leftover>, Refusal> {
    let Some(compute) = &parts.compute else {
        return Ok(Vec::new());
    };
    let network = compute.service.networking().current().await?;
    let mut found = Vec::new();
    for owned in network.owned().filter(|owned| is_wanted(owned.project)) {
        found.push(Leftover {
            project: owned.project.to_owned(),
            kind: serde_json::from_value(json!(owned.kind)).map_err(Refusal::internal)?,
            id: owned.id.to_string(),
            name: owned.name,
            bytes: None,
        });
    }
    for collection in &COLLECTIONS {
        let mut marker = None;
        loop {
            let page = collection.page(parts, project, marker).await?;
            marker = page.last().map(|last| last.id.clone());
            // An image may have no owner.
            found.extend(
                page.into_iter()
                    .filter(|one| !one.project.is_empty() && is_wanted(&one.project)),
            );
            if marker.is_none() {
                break;
            }
        }
    }
    Ok(found)
}

pub(super) async fn remove(parts: &AdminParts, project: &str, kind: LeftoverKind, id: &str) -> Result<(), ApiError> {
    let absent = || {
        ApiError::new(
            StatusCode::NOT_FOUND,
            format!("the project has no such {}", kind.noun()),
        )
    };
    let Some(collection) = COLLECTIONS.iter().find(|collection| collection.kind == kind) else {
        let (id, compute) = (
            id.parse().map_err(|_| absent())?,
            parts.compute.as_ref().ok_or_else(absent)?,
        );
        return Ok(compute
            .service
            .networking()
            .change(|draft| draft.remove_leftover(project, id))
            .await?);
    };
    if kind == LeftoverKind::Server {
        hosts::compute(parts).await?;
    }
    let ((path, key), apis) = (collection.item, Apis::new(parts, None));
    let shown = apis.call(&format!("GET {path}"), Some(id), Value::Null).await?;
    let shown = key.map_or(&shown, |key| &shown[key]);
    if shown[collection.owner] != project {
        return Err(absent());
    }
    // Its transfer could be accepted before the next request.
    if is_offered(&apis, kind, shown).await? {
        let why = "it is offered to another project; withdraw that with: openstack volume transfer request delete ID";
        return Err(ApiError::new(StatusCode::CONFLICT, why));
    }
    if kind == LeftoverKind::Image && is_image_shared(&apis, shown, id).await? {
        return Err(ApiError::new(StatusCode::CONFLICT, "other projects can use it"));
    }
    apis.call(&format!("DELETE {path}"), Some(id), Value::Null).await?;
    Ok(())
}

async fn is_offered(apis: &Apis<'_>, kind: LeftoverKind, shown: &Value) -> Result<bool, Refusal> {
    const OFFERED: &str = "awaiting-transfer";
    let Some(volume) = shown["volume_id"].as_str().filter(|_| kind == LeftoverKind::Snapshot) else {
        return Ok(kind == LeftoverKind::Volume && shown["status"] == OFFERED);
    };
    let volume = &apis.call("GET /v3/volumes/{id}", Some(volume), Value::Null).await?["volume"];
    let has_moved = volume["os-vol-tenant-attr:tenant_id"] != shown["os-extended-snapshot-attributes:project_id"];
    Ok(volume["status"] == OFFERED || has_moved)
}

async fn is_image_shared(apis: &Apis<'_>, image: &Value, id: &str) -> Result<bool, Refusal> {
    if image["visibility"] != "shared" {
        return Ok(image["visibility"] != "private");
    }
    let members = apis
        .call("GET /v2/images/{image_id}/members", Some(id), Value::Null)
        .await?;
    Ok(members["members"] != json!([]))
}

impl Collection {
    async fn page(
        &self,
        parts: &AdminParts,
        project: Option<&str>,
        marker: Option<String>,
    ) -> Result<Vec<Leftover>, Refusal> {
        let query = self.query.iter().copied().chain([("limit", "1000")]);
        let query = query
            .chain(self.filter.zip(project))
            .chain(marker.as_deref().map(|id| ("marker", id)));
        let query: Vec<_> = query.collect();
        let page = Apis::new(parts, None).list(self.list.0, query).await?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let leftover = |item: &Value| Leftover {
            project: text(&item[self.owner]),
            kind: self.kind,
            id: text(&item["id"]),
            name: text(&item["name"]),
            bytes: item["size"].as_u64().map(|size| size.saturating_mul(self.unit)),
        };
        Ok(page[self.list.1]
            .as_array()
            .into_iter()
            .flatten()
            .map(leftover)
            .collect())
    }
}
