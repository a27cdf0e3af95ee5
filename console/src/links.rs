//! Share links to objects. [`identity::links`] keeps their records and secrets.
//!
//! ```text
//! target = { "bucket_id", "object": { "bucket", "key", "version" } }     in a record of format 2 (JSON)
//! ```

use std::cmp::Reverse;
use std::sync::Arc;

use audit::{Change, Importance};
use axum::Json;
use axum::body::Body;
use axum::response::{Html, IntoResponse, Response};
use http::header::CONTENT_SECURITY_POLICY;
use http::request::Parts;
use http::{Method, StatusCode};
use identity::links::{LINKS_MAX, Link};
use identity::policy::{self, Action, Target};
use proxy::s3::OwnBytesOnly;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::call::{Call, api_request, read_json};
use crate::download::{self, Object, Purpose};
use crate::error::{Error, Result};
use crate::storage::{send_s3, store_context};
use crate::{Console, ConsoleParts, auditing};

const VALID_DAYS_MAX: u64 = 366;
const ERROR_PAGE_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; sandbox";

#[derive(Serialize, Deserialize)]
struct Shared {
    /// A later bucket of the same name has another id.
    bucket_id: u64,
    object: Object,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewLink {
    bucket: String,
    key: String,
    version: Option<String>,
    valid_s: u64,
}

pub(crate) async fn list(call: &Call) -> Result<Response> {
    let project = call.authorize(Action::S3ReadBucket)?;
    let mut links = call.console.parts.identity.links(project).await?;
    links.sort_by_key(|(_, link)| Reverse(link.created_ms));
    let links: Value = links
        .iter()
        .map(|(id, link)| document(call, project, id, link))
        .collect();
    Ok(Json(json!({ "links": links })).into_response())
}

/// Only its creator sees the secret. Others could use it after they have left the project.
fn document(call: &Call, project: &str, id: &str, link: &Link<Shared>) -> Value {
    let is_own = link.user == call.user.context.user.id;
    let path = is_own.then(|| format!("/share/{}", call.console.parts.identity.link_secret(project, id)));
    let Object { bucket, key, version } = &link.target.object;
    json!({
        "id": id, "path": path, "bucket": bucket, "key": key, "version": version, "user": link.user_name,
        "created_ms": link.created_ms, "expires_ms": link.expires_ms,
    })
}

pub(crate) async fn create(call: &Call, body: Body) -> Result<Response> {
    let new = read_json(body).await?;
    let mut change = auditing::begin(
        &call.head,
        Some(&call.user.context),
        Importance::Important,
        "CreateShareLink",
    );
    let result = insert(call, new, &mut change).await;
    auditing::end(change, result)
}

async fn insert(call: &Call, new: NewLink, change: &mut Change) -> Result<Response> {
    let NewLink {
        bucket,
        key,
        version,
        valid_s,
    } = new;
    let object = Object { bucket, key, version };
    describe(change, &object);
    let (parts, project) = (&call.console.parts, call.authorize(Action::S3WriteObject)?);
    if !(1..=VALID_DAYS_MAX * 86_400).contains(&valid_s) {
        return Err(Error::bad_request(format!(
            "A link must be valid for between 1 second and {VALID_DAYS_MAX} days."
        )));
    }
    check_readable(call, &object).await?;
    let (user, now_ms) = (&call.user.context.user, parts.clock.now_ms());
    let link = Link {
        user: user.id.clone(),
        user_name: user.name.clone(),
        created_ms: now_ms,
        expires_ms: now_ms + valid_s * 1000,
        target: Shared {
            bucket_id: bucket_id(parts, project, &object).await?,
            object,
        },
    };
    let id = parts.identity.create_link(project, &link).await?.ok_or_else(|| {
        let message = format!("This project has reached its limit of {LINKS_MAX} links. Revoke one first.");
        Error::new(StatusCode::CONFLICT, "too_many_links", message)
    })?;
    change.detail("id", id.as_str());
    change.detail("expires_ms", link.expires_ms);
    Ok((StatusCode::CREATED, Json(document(call, project, &id, &link))).into_response())
}

async fn check_readable(call: &Call, object: &Object) -> Result<()> {
    let mut request = api_request(&call.head, Method::HEAD, &object.uri()?, Body::empty())?;
    request.extensions_mut().insert(OwnBytesOnly);
    match send_s3(&call.console.parts, &call.user.context, request)
        .await
        .status()
        .as_u16()
    {
        200 => Ok(()),
        403 => Err(Error::forbidden(
            "You cannot share this object: you may not read it, or its bucket blocks public access.",
        )),
        404 | 405 => Err(Error::not_found("The object does not exist. It may have been deleted.")),
        409 => Err(Error::bad_request(
            "A Swift symlink or large object cannot be shared. Copy it to another key and share the copy.",
        )),
        500.. => Err(Error::unavailable("The object cannot be read right now. Try again.")),
        _ => Err(Error::bad_request(
            "The object cannot be shared: its name or version is invalid, or it is encrypted with a client's own key.",
        )),
    }
}

async fn bucket_id(parts: &ConsoleParts, project: &str, object: &Object) -> Result<u64> {
    Ok(parts
        .store
        .bucket(&store_context(parts, project), &object.bucket)
        .await?
        .info
        .id
        .0)
}

pub(crate) async fn revoke(call: &Call, id: &str) -> Result<Response> {
    // The path goes into the audit log, so it must not be a secret that was sent by mistake.
    if id.len() != 32 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(Error::bad_request("A link's id has 32 hexadecimal digits."));
    }
    let mut change = auditing::begin(
        &call.head,
        Some(&call.user.context),
        Importance::Important,
        "RevokeShareLink",
    );
    change.detail("id", id);
    let result = remove(call, id, &mut change).await;
    auditing::end(change, result)
}

async fn remove(call: &Call, id: &str, change: &mut Change) -> Result<Response> {
    let project = call.authorize(Action::S3WriteObject)?;
    let link = call.console.parts.identity.revoke_link::<Shared>(project, id).await?;
    let link = link.ok_or_else(|| Error::not_found("The link has already expired or been revoked."))?;
    describe(change, &link.target.object);
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn describe(change: &mut Change, object: &Object) {
    change.set_resource(format!("{}/{}", object.bucket, object.key));
    if let Some(version) = &object.version {
        change.detail("version", version.as_str());
    }
}

/// The download for a link's recipient, who has no session.
pub(crate) async fn open(console: &Console, head: &Parts, secret: &str) -> Response {
    match fetch(&console.parts, head, secret).await {
        Ok(response) if matches!(response.status().as_u16(), 200 | 206 | 304) => response,
        // S3's error document would name the bucket and the key.
        Ok(mut response) if matches!(response.status().as_u16(), 412 | 416) => {
            response.headers_mut().remove(http::header::CONTENT_LENGTH);
            response.map(|_| Body::empty())
        }
        Ok(response) => error_page(response.status()),
        Err(error) => error_page(error.status),
    }
}

async fn fetch(parts: &ConsoleParts, head: &Parts, secret: &str) -> Result<Response> {
    let (shared, creator) = parts.identity.open_link::<Shared>(secret).await?;
    let creator = Arc::new(creator);
    let project = creator.project().map_or("", |project| &project.id);
    if !policy::allowed(Action::S3WriteObject, Some(&creator), &Target::project(project)) {
        return Err(Error::forbidden("The link's creator may no longer share files."));
    }
    let response = download::fetch(parts, head, &creator, &shared.object, Purpose::Share).await?;
    // Ids are never reused. If the name still has this one now, it had it when S3 opened the object.
    if bucket_id(parts, project, &shared.object).await? != shared.bucket_id {
        return Err(store::StoreError::NoSuchBucket.into());
    }
    Ok(response)
}

fn error_page(cause: StatusCode) -> Response {
    let (status, title, advice) = if cause.is_server_error() {
        (
            StatusCode::SERVICE_UNAVAILABLE,
            "The file is unavailable right now",
            "Try again in a few minutes.",
        )
    } else {
        let advice =
            "It is incomplete, has expired or was revoked, or the file was deleted. Ask the sender for a new link.";
        (StatusCode::NOT_FOUND, "This link does not work", advice)
    };
    let page = format!(include_str!("link_error.html"), title = title, advice = advice);
    (status, [(CONTENT_SECURITY_POLICY, ERROR_PAGE_POLICY)], Html(page)).into_response()
}
