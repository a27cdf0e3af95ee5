//! GET and HEAD of an object: selects the version, follows symlinks, assembles large objects, and applies ranges and conditions.

use std::ops::Range;
use std::sync::Arc;

use futures::{FutureExt, StreamExt};
use http::{HeaderMap, Method, StatusCode};
use http_server::content_range;
use store::{BodyStream, ObjectReader, VersionSelector};

use super::attributes::{self, etag_text, version_selector};
use super::conditions;
use super::large::{self, Large, Part};
use super::path::{Path, is_of_service};
use super::ranges::{self, Wanted};
use super::reply::{Answer, Content, Refused, Reply, TEXT, from_store, not_found, put, refuse, refuse_with};
use super::request::{Query, SwiftRequest};
use super::writer_access;
use crate::object_text::container_and_object;
use crate::rules::archive::DELETED_TYPE;
use crate::rules::attributes::{LINK, LINK_ACCOUNT, LINK_ETAG, SLO, attribute, link_etag};
use crate::rules::expiry::has_expired;
use crate::rules::indirect::LINKS_MAX;
use crate::rules::indirect::read_with_key;

/// An object found at the end of its links.
pub(crate) struct Seen {
    pub(crate) reader: ObjectReader,
    /// Where it lies.
    pub(crate) account: String,
    pub(crate) container: String,
    pub(crate) object: String,
    /// Whether links led there.
    pub(crate) followed: bool,
}

/// Opens the object that the path names, as it is: links and manifests are objects of their own here.
pub(crate) async fn open_itself(request: &SwiftRequest) -> Result<Seen, Refused> {
    let version = request.work.version();
    let selector = version_selector(version)?;
    let bucket = request.find_bucket().await?.ok_or_else(not_found)?;
    let key = request.path.object().as_bytes();
    let opened = request
        .swift
        .store
        .open_object(&request.cx, &bucket, key, selector)
        .await;
    let reader = opened.map_err(|error| absent(error, version))?;
    if request
        .authorized_tags
        .get()
        .is_some_and(|tags| *tags != reader.head.object.tags)
    {
        let why = "The object's tags changed while the request was authorized; retry.";
        return Err(refuse_with(StatusCode::SERVICE_UNAVAILABLE, why));
    }
    if selector == VersionSelector::Latest && has_expired(&reader.head.object, request.now_ms) {
        return Err(not_found());
    }
    Ok(Seen {
        reader,
        account: request.path.account.clone(),
        container: request.path.container().to_owned(),
        object: request.path.object().to_owned(),
        followed: false,
    })
}

/// A delete marker that was asked for by its id tells who it is.
fn absent(error: store::StoreError, version: Option<&str>) -> Refused {
    match error {
        store::StoreError::DeleteMarker { id, .. } if version.is_some() => {
            let mut refused = not_found();
            refused.set("x-object-version-id", id);
            refused.set("content-type", DELETED_TYPE);
            refused
        }
        other => from_store(other),
    }
}

/// Opens the object that the path names, following links.
pub(crate) async fn find(request: &Arc<SwiftRequest>) -> Result<Seen, Refused> {
    follow(request, 0).await
}

fn follow(request: &Arc<SwiftRequest>, links: usize) -> futures::future::BoxFuture<'_, Result<Seen, Refused>> {
    async move {
        let seen = open_itself(request).await?;
        let row = &seen.reader.head.object;
        let Some(target) = attribute(row, LINK) else {
            return Ok(seen);
        };
        if links >= LINKS_MAX {
            let why = format!("Too many levels of symbolic links, maximum allowed is {LINKS_MAX}");
            return Err(refuse_with(StatusCode::CONFLICT, why));
        }
        let limit = writer_access::of(request, &seen).await?;
        let (container, object) = container_and_object(target).ok_or_else(not_found)?;
        let path = Path {
            account: attribute(row, LINK_ACCOUNT).unwrap_or(&seen.account).to_owned(),
            container: Some(container),
            object: Some(object),
        };
        let location = path.encoded("v1");
        let expected = attribute(row, LINK_ETAG).map(str::to_owned);
        // Whatever is wrong with the target, the client is told where it is.
        let located = |mut refused: Refused| {
            if !refused.headers.contains_key("content-location") {
                refused.set("content-location", &location);
            }
            refused
        };
        if is_of_service(&path.account) {
            return Err(located(not_found()));
        }
        let method = if request.method == Method::HEAD {
            Method::HEAD
        } else {
            Method::GET
        };
        let inner = request
            .subrequest(method, path, Query::default(), HeaderMap::new())
            .await;
        let inner = inner.map_err(located)?;
        let found = enter(&inner, expected.as_deref(), links + 1).await.map_err(located)?;
        if !writer_access::opens(&inner, &limit, &found).await? {
            return Err(super::authorize::denied(request));
        }
        Ok(Seen {
            followed: true,
            ..found
        })
    }
    .boxed()
}

/// Follows a link into its target, which must have the tag that a static link names: its own one, not that of what it
/// leads to, and of a manifest the manifest's.
async fn enter(request: &Arc<SwiftRequest>, expected: Option<&str>, links: usize) -> Result<Seen, Refused> {
    if let Some(expected) = expected {
        let itself = open_itself(request).await?;
        let now = link_etag(&itself.reader.head.object);
        if now != expected {
            let why = format!("Object Etag '{now}' does not match X-Symlink-Target-Etag header '{expected}'");
            return Err(refuse_with(StatusCode::CONFLICT, why));
        }
    }
    follow(request, links).await
}

/// Where an answer's bytes lie: behind links, or as one of several versions. `None`: where the request says.
fn content_location(seen: &Seen) -> Option<String> {
    let head = &seen.reader.head;
    let version = (head.versioned && !head.object.null).then(|| head.object.version_id());
    if !seen.followed && version.is_none() {
        return None;
    }
    let place = Path {
        account: seen.account.clone(),
        container: Some(seen.container.clone()),
        object: Some(seen.object.clone()),
    };
    let place = place.encoded("v1");
    Some(version.map_or(place.clone(), |version| format!("{place}?version-id={version}")))
}

/// The bytes of what was found: of a plain object, or of a large one's segments.
pub(crate) enum Bytes {
    Plain(Box<ObjectReader>),
    Large(Arc<Large>),
}

impl Bytes {
    /// Takes large objects apart unless their manifest itself is meant.
    pub(crate) async fn of(request: &Arc<SwiftRequest>, seen: &Seen, manifest: bool) -> Result<Self, Refused> {
        if manifest || !large::is_large(&seen.reader.head.object) {
            return Ok(Self::Plain(Box::new(seen.reader.clone())));
        }
        Ok(Self::Large(Arc::new(large::open(request, seen).await?)))
    }

    pub(crate) fn size(&self) -> u64 {
        match self {
            Self::Plain(reader) => reader.head.object.size,
            Self::Large(large) => large.segments.size,
        }
    }

    /// The tag as it is told: that of a large object in quotes, as Swift does.
    pub(crate) fn etag(&self) -> String {
        match self {
            Self::Plain(reader) => etag_text(&reader.head.object.etag),
            Self::Large(large) => format!("\"{}\"", large.etag),
        }
    }

    /// Reads a range. What fails at the first byte is refused, later the body is cut.
    pub(crate) async fn read(&self, request: &Arc<SwiftRequest>, range: Range<u64>) -> Result<BodyStream, Refused> {
        match self {
            Self::Plain(reader) => read_with_key((**reader).clone(), range, None).await.map_err(from_store),
            Self::Large(large) => large.read(request, range).await,
        }
    }
}

/// Answers GET and HEAD of an object.
pub(crate) async fn show(request: &Arc<SwiftRequest>) -> Answer {
    let view = request.work.view();
    let itself = view.link;
    let seen = if itself {
        open_itself(request).await?
    } else {
        find(request).await?
    };
    let row = &seen.reader.head.object;
    let manifest = view.manifest && large::is_large(row);
    if manifest && attribute(row, SLO).is_some() {
        return super::slo::show_manifest(request, &seen).await;
    }
    let bytes = Bytes::of(request, &seen, manifest).await?;
    let (size, etag) = (bytes.size(), bytes.etag());
    let mut headers = HeaderMap::new();
    attributes::describe(row, seen.reader.head.versioned, &mut headers);
    put(&mut headers, "etag", &etag);
    if itself {
        super::symlink::describe(row, &mut headers);
    }
    if let Some(location) = content_location(&seen) {
        put(&mut headers, "content-location", location);
    }
    if attribute(row, SLO).is_some() {
        put(&mut headers, "x-manifest-etag", etag_text(&row.etag));
    }
    if let Some(status) = conditions::of_read(&request.headers, &etag, row.modified_ms) {
        return Err(conditional(status, headers));
    }
    let mut reply = Reply::new(StatusCode::OK);
    reply.headers = headers;
    if let Some(number) = &view.part
        && let Bytes::Large(large) = &bytes
        && attribute(row, SLO).is_some()
    {
        return part(request, reply, &bytes, large.part(number)?).await;
    }
    if request.method == Method::HEAD {
        reply.set("content-length", size.to_string());
        return Ok(reply);
    }
    match ranges::asked(request, row, &bytes) {
        Wanted::All => {
            reply.body = Content::Stream(bytes.read(request, 0..size).await?, Some(size));
            Ok(reply)
        }
        Wanted::Nothing => Err(unsatisfiable(reply.headers, size)),
        Wanted::Some(ranges) => partial(request, reply, bytes, ranges).await,
    }
}

fn conditional(status: StatusCode, headers: HeaderMap) -> Refused {
    let mut refused = refuse(status);
    let body = std::mem::replace(&mut refused.body, Content::Empty);
    if status == StatusCode::NOT_MODIFIED {
        refused.headers = headers;
    } else {
        refused.headers.extend(headers.into_iter().filter(|(name, _)| {
            let kept = ["etag", "last-modified", "accept-ranges", "content-location"];
            name.as_ref().is_some_and(|name| kept.contains(&name.as_str()))
        }));
        refused.body = body;
    }
    refused
}

fn unsatisfiable(headers: HeaderMap, size: u64) -> Refused {
    let mut refused = refuse(StatusCode::RANGE_NOT_SATISFIABLE);
    let kept = ["etag", "last-modified", "x-timestamp", "accept-ranges"];
    for (name, value) in headers {
        if let Some(name) = name.filter(|name| kept.contains(&name.as_str())) {
            refused.headers.insert(name, value);
        }
    }
    refused.set("content-range", content_range(None, size));
    refused
}

/// One segment of a static large object.
async fn part(request: &Arc<SwiftRequest>, mut reply: Reply, bytes: &Bytes, part: Part) -> Answer {
    let size = bytes.size();
    reply.set("x-parts-count", part.count.to_string());
    let Some(range) = part.range else {
        let kept = ["x-parts-count", "x-object-version-id", "x-static-large-object"]
            .map(|name| (name, reply.headers.get(name).cloned()));
        let mut refused = unsatisfiable(reply.headers, size);
        refused.body = match request.method {
            Method::HEAD => Content::Empty,
            _ => Content::Whole("The requested part number is not satisfiable".into()),
        };
        refused.set("content-type", TEXT);
        for (name, value) in kept {
            if let Some(value) = value {
                refused.set(name, value);
            }
        }
        return Err(refused);
    };
    reply.status = StatusCode::PARTIAL_CONTENT;
    let length = range.end - range.start;
    reply.set("content-range", content_range(Some(&range), size));
    if request.method == Method::HEAD {
        reply.set("content-length", length.to_string());
    } else {
        reply.body = Content::Stream(bytes.read(request, range).await?, Some(length));
    }
    Ok(reply)
}

/// One range, or several in a body of parts.
async fn partial(request: &Arc<SwiftRequest>, mut reply: Reply, bytes: Bytes, mut asked: Vec<Range<u64>>) -> Answer {
    reply.status = StatusCode::PARTIAL_CONTENT;
    let size = bytes.size();
    if let [range] = &asked[..] {
        let (first, end) = (range.start, range.end);
        reply.set("content-range", content_range(Some(range), size));
        reply.body = Content::Stream(bytes.read(request, first..end).await?, Some(end - first));
        return Ok(reply);
    }
    let boundary = format!("{:032x}", request.swift.rng.u128());
    let kind = reply
        .headers
        .get("content-type")
        .and_then(|kind| kind.to_str().ok())
        .unwrap_or_default()
        .to_owned();
    reply.set("content-type", format!("multipart/byteranges;boundary={boundary}"));
    // What is wrong with the first range's first segment is still told by the status.
    if let Some(first) = asked.first_mut() {
        drop(bytes.read(request, first.clone()).await?);
    }
    let (parts, length) = ranges::parts(asked, size, &kind, &boundary);
    let (request, bytes) = (Arc::clone(request), Arc::new(bytes));
    let read = move |range: Range<u64>| {
        let (request, bytes) = (Arc::clone(&request), Arc::clone(&bytes));
        async move {
            match bytes.read(&request, range).await {
                Ok(stream) => stream,
                Err(_) => futures::stream::iter([Err(store::StoreError::Lost)]).boxed(),
            }
        }
    };
    reply.body = Content::Stream(ranges::multipart(parts, &boundary, read), Some(length));
    Ok(reply)
}
