//! Streams requests to the OpenStack and admin APIs, with a token of the user's.

use axum::body::Body;
use axum::response::Response;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::{buckets, headers, query};

const REQUEST_HEADERS: &[&str] = &[
    "accept",
    "content-length",
    "content-type",
    "if-",
    "openstack-api-version",
    "range",
    "x-openstack-image-size",
];
const RESPONSE_HEADERS: &[&str] = &[
    "accept-ranges",
    "content-length",
    "content-range",
    "content-type",
    "etag",
    "openstack-api-version",
    "retry-after",
    "x-openstack-request-id",
];
/// Keystone's collections that neither issue, show nor revoke tokens. `credentials` would show stored secrets.
const IDENTITY_COLLECTIONS: &[&str] = &[
    "OS-INHERIT",
    "domains",
    "groups",
    "limits",
    "projects",
    "registered_limits",
    "role_assignments",
    "role_inferences",
    "roles",
    "services",
    "system",
    "users",
];

pub(crate) async fn send(call: &Call, service: &str, path: &str, body: Body) -> Result<Response> {
    if !is_allowed(service, call.head.method.as_str(), path, call.head.uri.query()) {
        return Err(Error::no_route());
    }
    // Cinder changes a QoS spec's types with a GET, whose origin is unknown over plain HTTP. Only the console's own
    // pages can add a header.
    let has_version = call.head.headers.contains_key("openstack-api-version");
    if path.starts_with("v3/qos-specs") && call.head.method.is_safe() && !has_version {
        return Err(Error::no_route());
    }
    if let ("identity", "DELETE", Some(project)) =
        (service, call.head.method.as_str(), path.strip_prefix("v3/projects/"))
    {
        buckets::refuse_project_with_buckets(call, &query::decode(project)?).await?;
    }
    let target = call.console.parts.targets.all().find(|(name, _)| *name == service);
    let (_, target) = target.ok_or_else(|| Error::not_found(format!("This console has no {service} service.")))?;
    let uri = match call.head.uri.query() {
        Some(query) => format!("/{path}?{query}"),
        None => format!("/{path}"),
    };
    let response = target
        .send(service, call.with_token(&uri, REQUEST_HEADERS, body)?)
        .await?;
    Ok(headers::relay(response, RESPONSE_HEADERS))
}

fn is_allowed(service: &str, method: &str, path: &str, parameters: Option<&str>) -> bool {
    // A proxy in front of a remote target might resolve these into a route that is not allowed.
    let is_plain = |path: String| {
        !path
            .split(['/', '\\'])
            .any(|segment| matches!(segment, "" | "." | ".."))
    };
    if !query::decode(path).is_ok_and(is_plain) {
        return false;
    }
    match (service, &path.split('/').collect::<Vec<_>>()[..]) {
        // A key's secret passes only once, when the key is created.
        ("identity", ["v3", "users", _, "credentials", route @ ..]) => matches!(
            (method, route, parameters),
            ("POST" | "DELETE", ..) | ("GET", ["OS-EC2"], Some("nosecrets=true"))
        ),
        ("identity", ["v3", "users", _, collection, ..]) if collection.contains('%') => false,
        ("identity", ["v3", "users", user, ..]) if user.contains('%') => false,
        ("identity", ["v3", collection, ..]) => IDENTITY_COLLECTIONS.contains(collection),
        ("image", ["v2", ..]) | ("compute", ["v2.1", ..]) | ("network", ["v2.0", ..]) => true,
        ("load-balancer", ["v2", "lbaas", ..]) => true,
        // Not attachments, whose responses can hold a host's ticket.
        (
            "volume",
            [
                "v3",
                "volumes" | "snapshots" | "types" | "limits" | "messages" | "os-quota-sets",
                ..,
            ],
        ) => true,
        (
            "volume",
            [
                "v3",
                "backups" | "backup-locations" | "backup-schedules" | "server-backups",
                ..,
            ],
        ) => true,
        ("volume", ["v3", "qos-specs"] | ["v3", "qos-specs", _]) => true,
        ("volume", ["v3", "qos-specs", _, "associate" | "disassociate"]) => method == "GET",
        ("admin", ["v1", route @ ..]) => is_admin_route(method, route),
        _ => false,
    }
}

/// The admin API listens on loopback, so only what the pages use is opened to the network.
fn is_admin_route(method: &str, route: &[&str]) -> bool {
    match (method, route) {
        ("GET", ["buckets" | "overview" | "quota" | "traffic"] | ["compute", "copies" | "hosts"]) => true,
        ("GET", ["access", "public"] | ["leftovers"] | ["sso", "providers"]) => true,
        ("POST", ["sso", "providers", _, "grant" | "revoke"]) => true,
        ("GET", ["deliveries" | "endpoints" | "imports"]) => true,
        ("POST", ["imports", "start" | "pause" | "verify" | "problems" | "finish"]) => true,
        ("POST", ["replication", "resend"] | ["audit", "search"]) => true,
        ("GET", ["usage", ..] | ["prices" | "invitations"]) | ("POST" | "DELETE", ["prices" | "invitations", _]) => {
            true
        }
        ("DELETE", ["compute", "copies", _, _]) => true,
        ("GET" | "POST" | "DELETE", ["compute", "ha" | "balance"] | ["compute", "hosts", _, "drain"]) => true,
        (
            "POST",
            ["quota"]
            | ["metadata", "copies"]
            | ["shards", "count"]
            | ["ring", "pause" | "resume" | "throttle" | "abort"],
        ) => true,
        ("POST", ["devices", number, "failed" | "drain" | "replace"]) => {
            number.bytes().all(|byte| byte.is_ascii_digit())
        }
        _ => false,
    }
}
