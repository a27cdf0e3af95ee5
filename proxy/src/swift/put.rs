//! PUT of an object.

use std::sync::Arc;

use http::StatusCode;
use store::{Body, Condition, Digests, Finished, PutObject, PutOutcome, Rejected, StoreError};

use super::attributes::{ObjectHeaders, etag_text, version_text};
use super::limits::OBJECT_NAME_MAX;
use super::reply::{Answer, Refused, Reply, bad_request, from_store, not_found, refuse, refuse_with};
use super::request::SwiftRequest;
use super::timestamp::http_date;
use super::{conditions, quota, symlink, writer_access};
use crate::object_text::seconds;
use crate::rules::settings::Container;
use crate::rules::writing::Writing;

/// Where an object is written, and what is said about it.
pub(crate) struct Target {
    pub(crate) container: Arc<Container>,
    pub(crate) said: ObjectHeaders,
    pub(crate) condition: Condition,
}

impl Target {
    /// Reads and checks what can be before a body is taken.
    pub(crate) async fn of(request: &SwiftRequest) -> Result<Self, Refused> {
        check_name(request.path.object())?;
        let mut said = ObjectHeaders::of(&request.headers, request.now_ms)?;
        said.fill_type(&request.headers, request.path.object());
        let condition = match request.elsewhere {
            Some(elsewhere) => elsewhere.condition(),
            None => conditions::of_write(&request.headers)?,
        };
        let container = request.container().await?;
        Ok(Self {
            container,
            said,
            condition,
        })
    }

    /// Refuses `bytes` that no quota has room for; answers how many there is room for.
    pub(crate) async fn check_quota(&self, request: &SwiftRequest, bytes: u64) -> Result<u64, Refused> {
        quota::check_put(request, &self.container, bytes).await
    }
}

/// Names that cannot be a key.
pub(crate) fn check_name(name: &str) -> Result<(), Refused> {
    if name.len() > OBJECT_NAME_MAX {
        let why = format!("Object name length of {} longer than {OBJECT_NAME_MAX}", name.len());
        return Err(bad_request(why));
    }
    Ok(())
}

/// Stores the body as it is, or a link.
pub(crate) async fn put(request: &Arc<SwiftRequest>) -> Answer {
    request.require_length()?;
    let most = request.swift.store.options().body_bytes_max;
    if request.content_length().is_some_and(|length| length > most) {
        return Err(refuse_with(StatusCode::PAYLOAD_TOO_LARGE, "Your request is too large."));
    }
    let mut target = Target::of(request).await?;
    let mut said = std::mem::take(&mut target.said);
    symlink::read_headers(request, &mut said).await?;
    let length = request.content_length();
    let room = target.check_quota(request, length.unwrap_or(0)).await?;
    let promised = request.header("etag").map(|etag| etag.trim_matches('"').to_lowercase());
    let put = PutObject {
        condition: target.condition.clone(),
        attributes: said.attributes.clone(),
        user: said.user.clone(),
        length,
        finish: Box::new(
            move |digests: &Digests| match promised.filter(|etag| !etag.is_empty()) {
                Some(etag) if etag != hex::encode(digests.md5) => Err(Rejected("etag")),
                _ => Ok(Finished::default()),
            },
        ),
        ..PutObject::plain()
    };
    let body = request.body(room.min(most));
    let done = commit(request, &target, &said, put, body).await?;
    let mut reply = created(&target, &done);
    reply.set("etag", etag_text(&done.etag));
    Ok(reply)
}

/// Stores an object, and what belongs to that: its place in the queue of those that end, old versions in the archive.
pub(crate) async fn commit(
    request: &Arc<SwiftRequest>,
    target: &Target,
    said: &ObjectHeaders,
    mut put: PutObject,
    body: Body,
) -> Result<PutOutcome, Refused> {
    writer_access::record(request, &mut put.attributes).await?;
    let container = &target.container;
    let writing = Writing {
        bucket: &container.bucket,
        object: request.path.object(),
        attributes: &said.attributes,
        condition: &put.condition,
        bytes: put.length.unwrap_or(0),
    };
    writing
        .prepare(&request.swift.store, &request.cx, Some(container))
        .await?;
    let key = request.path.object().as_bytes().to_vec();
    let done = request
        .swift
        .store
        .put_object(&request.cx, &container.bucket, key, put, body)
        .await;
    done.map_err(|error| match error {
        StoreError::NoSuchBucket => not_found(),
        // What is here is as new (Swift): nothing is wrong, and nothing was done.
        StoreError::PreconditionFailed if request.elsewhere.is_some() => Box::new(Reply::new(StatusCode::ACCEPTED)),
        StoreError::PreconditionFailed => refuse(StatusCode::PRECONDITION_FAILED),
        other => from_store(other),
    })
}

/// 201, and what was made.
pub(crate) fn created(target: &Target, done: &PutOutcome) -> Reply {
    let mut reply = Reply::new(StatusCode::CREATED);
    reply.set("last-modified", http_date(done.modified_ms));
    reply.set("x-timestamp", seconds(done.modified_ms));
    reply.set(
        "content-type",
        target.said.get("content-type").unwrap_or("text/html; charset=UTF-8"),
    );
    if done.versioned && !done.null {
        reply.set("x-object-version-id", version_text(done.seq, done.null));
    }
    reply
}
