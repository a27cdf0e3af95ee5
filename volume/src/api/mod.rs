//! The Block Storage API, versions 3.0 to 3.59.

mod actions;
mod attachments;
mod backups;
mod discover;
mod fields;
mod filters;
mod labels;
mod listing;
mod messages;
mod qos;
mod quotas;
mod schedules;
mod snapshots;
mod transfers;
mod types;
mod volumes;

pub use fields::check_metadata_size;

use std::sync::Arc;

use axum::response::Response;
use http::header::VARY;
use http::{HeaderMap, HeaderValue, StatusCode};
use identity::policy::allowed;
use openstack::nova_style::{VERSION_HEADER, fault, minor_version, requested_version};
use openstack::{Action, Answer, Asked, Kit, Refusal, Route, Service, Takes, Target};
use serde_json::Value;
use uuid::Uuid;

use crate::table::{Row, not_found};
use crate::{Snapshot, Volume, Volumes};

type Call = openstack::Call<Volumes>;
type Reply = Result<Answer, Refusal>;

const MINOR_MAX: u16 = 59;
/// openstacksdk sends up to this with actions on snapshots and backups, without negotiating. Those actions are the same as in 3.59.
const SNAPSHOT_ACTIONS_MAX: u16 = 65;

/// Path segments of the parts of Cinder that this service does not have.
const UNSUPPORTED: [(&str, &[&str]); 4] = [
    (
        "Volume groups",
        &[
            "groups",
            "group_types",
            "group_snapshots",
            "consistencygroups",
            "cgsnapshots",
        ],
    ),
    ("Encrypted volumes", &["encryption"]),
    (
        "Unmanaged volumes",
        &[
            "os-volume-manage",
            "os-snapshot-manage",
            "manageable_volumes",
            "manageable_snapshots",
        ],
    ),
    (
        "Storage back ends",
        &[
            "os-services",
            "os-hosts",
            "clusters",
            "workers",
            "scheduler-stats",
            "capabilities",
        ],
    ),
];

impl Service for Volumes {
    const NAME: &'static str = crate::quota::SERVICE;

    #[inline(never)] // Otherwise each calling crate compiles all handlers again.
    fn routes() -> &'static [Route<Self>] {
        ROUTES
    }

    fn refuse(&self, refusal: &Refusal, asked: &Asked) -> Response {
        let is_unrouted = matches!(refusal, Refusal::MethodNotAllowed)
            || matches!(refusal, Refusal::NotFound(why) if why.starts_with("Could not find resource"));
        let is_named = |names: &[&str]| asked.path.split(['/', '?']).any(|segment| names.contains(&segment));
        match UNSUPPORTED.iter().find(|(_, names)| is_unrouted && is_named(names)) {
            Some((what, _)) => fault(&Refusal::NotImplemented(format!("{what} are not supported."))),
            None => fault(refusal),
        }
    }

    fn check(&self, asked: &Asked) -> Result<(), Refusal> {
        // A client that is newer than this service must still be able to list the versions.
        if asked.path == "/" {
            Ok(())
        } else if ["/snapshots/", "/backups/"]
            .iter()
            .any(|kind| asked.path.contains(kind))
            && asked.path.ends_with("/action")
        {
            minor_up_to(&asked.headers, SNAPSHOT_ACTIONS_MAX).map(drop)
        } else {
            minor(&asked.headers).map(drop)
        }
    }

    fn mark(&self, asked: &Asked, headers: &mut HeaderMap) {
        if let Ok(minor) = minor(&asked.headers)
            && let Ok(value) = HeaderValue::try_from(format!("volume 3.{minor}"))
        {
            headers.insert(VERSION_HEADER, value);
            headers.append(VARY, HeaderValue::from_static(VERSION_HEADER));
        }
    }
}

macro_rules! route {
    ($method:ident $path:expr, $action:ident $since:literal $handler:expr) => {
        Route {
            method: stringify!($method),
            path: $path,
            action: Action::$action,
            takes: Takes::Document,
            handler: |call| {
                Box::pin(async move {
                    check_path(&call, $since)?;
                    $handler(&call).await
                })
            },
        }
    };
}

/// Serves each endpoint with and without the project in its path. The number is the first minor version that has it.
macro_rules! routes {
    ($($method:ident $path:literal $action:ident $since:literal => $handler:expr,)+) => {
        &[
            route!(GET "/", VolumeOpen 0 discover::versions),
            route!(GET "/v3", VolumeOpen 0 discover::version),
            route!(GET "/v3/", VolumeOpen 0 discover::version),
            $(
                route!($method concat!("/v3", $path), $action $since $handler),
                route!($method concat!("/v3/{project_id}", $path), $action $since $handler),
            )+
        ]
    };
}

/// All endpoints of the volume service.
pub const ROUTES: &[Route<Volumes>] = routes! {
    GET "/extensions" VolumeDiscover 0 => discover::extensions,
    GET "/os-availability-zone" VolumeDiscover 0 => discover::zones,
    GET "/resource_filters" VolumeDiscover 33 => discover::resource_filters,
    GET "/groups" VolumeDiscover 13 => discover::empty_list,
    GET "/groups/detail" VolumeDiscover 13 => discover::empty_list,
    GET "/group_snapshots" VolumeDiscover 14 => discover::empty_list,
    GET "/group_snapshots/detail" VolumeDiscover 14 => discover::empty_list,

    GET "/volumes" VolumeRead 0 => volumes::list,
    GET "/volumes/detail" VolumeRead 0 => volumes::list,
    GET "/volumes/summary" VolumeRead 12 => volumes::summary,
    POST "/volumes" VolumeWrite 0 => volumes::create,
    GET "/volumes/{id}" VolumeRead 0 => volumes::show,
    PUT "/volumes/{id}" VolumeWrite 0 => volumes::update,
    DELETE "/volumes/{id}" VolumeWrite 0 => volumes::delete,
    POST "/volumes/{id}/action" VolumeWrite 0 => actions::dispatch,
    GET "/volumes/{id}/metadata" VolumeRead 0 => labels::show_all::<Volume>,
    POST "/volumes/{id}/metadata" VolumeWrite 0 => labels::set_all::<Volume>,
    PUT "/volumes/{id}/metadata" VolumeWrite 0 => labels::set_all::<Volume>,
    GET "/volumes/{id}/metadata/{key}" VolumeRead 0 => labels::show::<Volume>,
    PUT "/volumes/{id}/metadata/{key}" VolumeWrite 0 => labels::set::<Volume>,
    DELETE "/volumes/{id}/metadata/{key}" VolumeWrite 0 => labels::remove::<Volume>,

    GET "/snapshots" VolumeRead 0 => snapshots::list,
    GET "/snapshots/detail" VolumeRead 0 => snapshots::list,
    POST "/snapshots" VolumeWrite 0 => snapshots::create,
    GET "/snapshots/{id}" VolumeRead 0 => snapshots::show,
    PUT "/snapshots/{id}" VolumeWrite 0 => snapshots::update,
    DELETE "/snapshots/{id}" VolumeWrite 0 => snapshots::delete,
    POST "/snapshots/{id}/action" VolumeAdminister 0 => snapshots::act,
    GET "/snapshots/{id}/metadata" VolumeRead 0 => labels::show_all::<Snapshot>,
    POST "/snapshots/{id}/metadata" VolumeWrite 0 => labels::set_all::<Snapshot>,
    PUT "/snapshots/{id}/metadata" VolumeWrite 0 => labels::set_all::<Snapshot>,
    GET "/snapshots/{id}/metadata/{key}" VolumeRead 0 => labels::show::<Snapshot>,
    PUT "/snapshots/{id}/metadata/{key}" VolumeWrite 0 => labels::set::<Snapshot>,
    DELETE "/snapshots/{id}/metadata/{key}" VolumeWrite 0 => labels::remove::<Snapshot>,

    GET "/backups" VolumeRead 0 => backups::list,
    GET "/backups/detail" VolumeRead 0 => backups::list,
    POST "/backups" VolumeWrite 0 => backups::create,
    POST "/backups/import_record" VolumeAdminister 0 => backups::import_record,
    GET "/backups/{id}" VolumeRead 0 => backups::show,
    PUT "/backups/{id}" VolumeWrite 9 => backups::update,
    DELETE "/backups/{id}" VolumeWrite 0 => backups::delete,
    POST "/backups/{id}/restore" VolumeWrite 0 => backups::restore,
    POST "/backups/{id}/action" VolumeAdminister 0 => backups::act,
    GET "/backups/{id}/export_record" VolumeAdminister 0 => backups::export_record,
    POST "/server-backups" VolumeWrite 0 => backups::create_of_server,
    GET "/backup-locations" VolumeDiscover 0 => backups::locations,
    GET "/backup-schedules" VolumeRead 0 => schedules::list,
    POST "/backup-schedules" VolumeWrite 0 => schedules::set,
    GET "/backup-schedules/{id}" VolumeRead 0 => schedules::show,
    DELETE "/backup-schedules/{id}" VolumeWrite 0 => schedules::delete,

    GET "/attachments" VolumeRead 27 => attachments::list,
    GET "/attachments/detail" VolumeRead 27 => attachments::list,
    POST "/attachments" VolumeAdminister 27 => attachments::create,
    GET "/attachments/{id}" VolumeRead 27 => attachments::show,
    PUT "/attachments/{id}" VolumeAdminister 27 => attachments::update,
    DELETE "/attachments/{id}" VolumeWrite 27 => attachments::delete,
    POST "/attachments/{id}/action" VolumeAdminister 44 => attachments::complete,

    GET "/os-volume-transfer" VolumeRead 0 => transfers::list,
    GET "/os-volume-transfer/detail" VolumeRead 0 => transfers::list,
    POST "/os-volume-transfer" VolumeWrite 0 => transfers::create,
    GET "/os-volume-transfer/{id}" VolumeRead 0 => transfers::show,
    DELETE "/os-volume-transfer/{id}" VolumeWrite 0 => transfers::delete,
    POST "/os-volume-transfer/{id}/accept" VolumeWrite 0 => transfers::accept,
    GET "/volume-transfers" VolumeRead 55 => transfers::list,
    GET "/volume-transfers/detail" VolumeRead 55 => transfers::list,
    POST "/volume-transfers" VolumeWrite 55 => transfers::create,
    GET "/volume-transfers/{id}" VolumeRead 55 => transfers::show,
    DELETE "/volume-transfers/{id}" VolumeWrite 55 => transfers::delete,
    POST "/volume-transfers/{id}/accept" VolumeWrite 55 => transfers::accept,

    GET "/messages" VolumeRead 3 => messages::list,
    GET "/messages/{id}" VolumeRead 3 => messages::show,
    DELETE "/messages/{id}" VolumeWrite 3 => messages::delete,

    GET "/types" VolumeDiscover 0 => types::list,
    POST "/types" VolumeAdminister 0 => types::create,
    GET "/types/{id}" VolumeDiscover 0 => types::show,
    PUT "/types/{id}" VolumeAdminister 0 => types::update,
    DELETE "/types/{id}" VolumeAdminister 0 => types::delete,
    GET "/types/{id}/extra_specs" VolumeDiscover 0 => types::show_specs,
    POST "/types/{id}/extra_specs" VolumeAdminister 0 => types::set_specs,
    GET "/types/{id}/extra_specs/{key}" VolumeDiscover 0 => types::show_spec,
    PUT "/types/{id}/extra_specs/{key}" VolumeAdminister 0 => types::set_spec,
    DELETE "/types/{id}/extra_specs/{key}" VolumeAdminister 0 => types::remove_spec,
    GET "/types/{id}/encryption" VolumeDiscover 0 => types::show_encryption,
    GET "/types/{id}/os-volume-type-access" VolumeAdminister 0 => types::show_access,
    POST "/types/{id}/action" VolumeAdminister 0 => types::change_access,

    GET "/qos-specs" VolumeAdminister 0 => qos::list,
    POST "/qos-specs" VolumeAdminister 0 => qos::create,
    GET "/qos-specs/{id}" VolumeAdminister 0 => qos::show,
    PUT "/qos-specs/{id}" VolumeAdminister 0 => qos::update,
    DELETE "/qos-specs/{id}" VolumeAdminister 0 => qos::delete,
    PUT "/qos-specs/{id}/delete_keys" VolumeAdminister 0 => qos::delete_keys,
    GET "/qos-specs/{id}/associations" VolumeAdminister 0 => qos::associations,
    GET "/qos-specs/{id}/associate" VolumeAdminister 0 => qos::associate,
    GET "/qos-specs/{id}/disassociate" VolumeAdminister 0 => qos::disassociate,
    GET "/qos-specs/{id}/disassociate_all" VolumeAdminister 0 => qos::disassociate_all,

    GET "/limits" VolumeRead 0 => quotas::limits,
    GET "/os-quota-sets/{id}" VolumeRead 0 => quotas::show,
    GET "/os-quota-sets/{id}/defaults" VolumeRead 0 => quotas::defaults,
    PUT "/os-quota-sets/{id}" VolumeAdminister 0 => quotas::update,
    DELETE "/os-quota-sets/{id}" VolumeAdminister 0 => quotas::reset,
    GET "/os-quota-class-sets/default" VolumeAdminister 0 => quotas::show_class,
    PUT "/os-quota-class-sets/default" VolumeAdminister 0 => quotas::update_class,
};

/// The API over HTTP.
pub fn router(volumes: Arc<Volumes>, kit: Kit) -> axum::Router {
    openstack::router(volumes, kit)
}

fn minor(headers: &HeaderMap) -> Result<u16, Refusal> {
    minor_up_to(headers, MINOR_MAX)
}

fn minor_up_to(headers: &HeaderMap, last: u16) -> Result<u16, Refusal> {
    // gophercloud names the service by its type in the catalog, which Cinder accepts.
    let requested = requested_version(headers, "volume").or_else(|| requested_version(headers, "volumev3"));
    requested.map_or(Ok(0), |text| minor_version(text, 3, 0, last))
}

/// Whether the request's version is at least 3.`first`.
fn since(call: &Call, first: u16) -> bool {
    minor(&call.headers).unwrap_or(0) >= first
}

/// What every endpoint checks before its handler runs.
fn check_path(call: &Call, first: u16) -> Result<(), Refusal> {
    if !since(call, first) {
        return Err(Refusal::NotFound(format!(
            "This request needs API version 3.{first} or later."
        )));
    }
    if let Some(project) = call.parameters.get("project_id")
        && *project != call.project()?.id
    {
        return Err(Refusal::Forbidden(
            "The project in the URL is not the token's project.".into(),
        ));
    }
    if call.action == Action::VolumeAdminister {
        require_admin(call)?;
    }
    Ok(())
}

fn require_admin(call: &Call) -> Result<(), Refusal> {
    if allowed(Action::VolumeAdminister, call.caller.as_deref(), &Target::default()) {
        Ok(())
    } else {
        Err(Refusal::not_allowed(Action::VolumeAdminister))
    }
}

/// Whether the caller sees all projects, and the names of hosts.
fn is_operator(call: &Call) -> bool {
    allowed(Action::VolumeRead, call.caller.as_deref(), &Target::default())
}

/// Clients try a name as an id first, and expect 404.
fn path_id(call: &Call, title: &str) -> Result<Uuid, Refusal> {
    let text = call.parameter("id");
    text.parse().map_err(|_| not_found(title, text))
}

/// The row in the path, if the caller may use this endpoint on it.
async fn named<T: Row>(call: &Call) -> Result<T, Refusal> {
    call.service
        .authorized(call.caller()?, call.action, path_id(call, T::TITLE)?)
        .await
}

/// The responses to create and update have fewer fields than that to GET, and strict clients refuse the others.
fn without(mut document: Value, names: &[&str]) -> Value {
    if let Some(fields) = document.as_object_mut() {
        fields.retain(|name, _| !names.contains(&name.as_str()));
    }
    document
}

fn accepted() -> Reply {
    Ok(Answer::empty(StatusCode::ACCEPTED))
}

/// Cinder's timestamps have no zone, and gophercloud refuses one.
fn timestamp(ms: u64) -> String {
    openstack::form::moment(ms).trim_end_matches('Z').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_microversion_may_name_the_catalog_type() {
        for (value, expected) in [("volume 3.42", 42), ("volumev3 3.42", 42), ("compute 2.42", 0)] {
            let mut headers = HeaderMap::new();
            headers.insert("openstack-api-version", HeaderValue::from_static(value));
            assert_eq!(minor(&headers).unwrap(), expected, "{value}");
        }
    }
}
