//! GetObject and HeadObject.

use std::ops::Range;
use std::sync::Arc;

use access_policy::S3Action;
use futures::StreamExt;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use http_body::{Frame, SizeHint};
use http_server::{content_range, if_range};
use s3s::dto::{self, ChecksumMode, StreamingBlob};
use s3s::{Body, S3Error, S3Request, S3Response, S3Result};
use store::{BodyStream, Bucket, Checksum, ObjectHead, ObjectReader, ObjectRow};

use super::access::{Check, References};
use super::checksums::{kind_dto, show_checksum};
use super::conditions::Verdict;
use super::errors::{error, error_with, from_store, invalid_request};
use super::multipart::part_number;
use super::names::{etag_text, http_date};
use super::request::Caller;
use super::service::Edge;
use super::{classes, lifecycle, lock, stored_headers};
use crate::rules::indirect::{self, Fault, Whole};
use crate::rules::manifest::dated_ms;

/// The type of an object that was put without one (AWS).
const DEFAULT_TYPE: HeaderValue = HeaderValue::from_static("binary/octet-stream");

/// A request extension that refuses Swift's symlinks and large objects. Whoever can write one key could otherwise make
/// a share link to it serve any object of the project (SEC-1).
#[derive(Clone, Copy, Debug)]
pub struct OwnBytesOnly;

/// What a read asks besides its key.
struct Asked<'a> {
    key: &'a str,
    version: Option<&'a str>,
    part: Option<i32>,
    checksum_mode: Option<&'a ChecksumMode>,
}

impl Asked<'_> {
    /// Whether the checksum is asked for.
    fn checksum(&self) -> bool {
        self.checksum_mode
            .is_some_and(|mode| mode.as_str().eq_ignore_ascii_case("ENABLED"))
    }
}

/// The bytes that are answered.
struct Span {
    range: Range<u64>,
    /// 206.
    partial: bool,
    /// The number of parts, when a part was asked for.
    parts: Option<u16>,
}

/// Opens an object as what it stands for. Also returns its own expiry by lifecycle rules.
async fn open(edge: &Edge, caller: &Arc<Caller>, asked: &Asked<'_>) -> S3Result<(Bucket, Whole, Option<String>)> {
    let (guarded, check) = caller.check()?;
    let reader = edge.open(caller, guarded, check).await?.map_err(from_store)?;
    let bucket = caller.bucket()?;
    let rules = edge.store.recent_lifecycle(&caller.cx, &bucket).await;
    // A version that is named by its id may be noncurrent.
    let rules = rules.filter(|_| asked.version.is_none());
    let expiration =
        rules.and_then(|rules| lifecycle::expiration(Some(&rules), asked.key, (&reader.head.object).into()));
    let whole = whole(edge, caller, &bucket, check, reader).await?;
    Ok((bucket, whole, expiration))
}

/// What an object of `bucket` stands for: itself, unless the Swift API put it together.
pub(crate) async fn whole(
    edge: &Edge,
    caller: &Arc<Caller>,
    bucket: &Bucket,
    check: Check<'_>,
    reader: ObjectReader,
) -> S3Result<Whole> {
    if caller.own_bytes_only && indirect::stands_for_others(&reader.head.object) {
        return Err(error_with(
            "OperationAborted",
            "The object is a symlink or a large object.",
        ));
    }
    let guard = indirect::stands_for_others(&reader.head.object).then(|| {
        Arc::new(References {
            edge: edge.clone(),
            caller: Arc::clone(caller),
        }) as _
    });
    let cx = caller.cx.in_bucket_of(bucket.info.project.clone());
    let whole = Whole::of(&edge.store, &cx, reader, check.version.is_some(), guard).await;
    whole.map_err(unreadable)
}

/// What is told of a large object or link that leads to nothing.
pub(crate) const BROKEN: &str = "A segment of the large object, or the target of the link, is missing or has changed.";

/// What is wrong with an object that stands for others.
pub(crate) fn unreadable(fault: Fault) -> S3Error {
    match fault {
        Fault::Denied => error("AccessDenied"),
        Fault::Broken => error_with("OperationAborted", BROKEN),
        Fault::Store(error) => from_store(error),
    }
}

/// Which bytes: a part, a range, or all.
fn span(whole: &Whole, caller: &Caller, part: Option<i32>) -> S3Result<Span> {
    let object = &whole.reader.head.object;
    let size = object.size;
    if let Some(part) = part {
        if caller.range.is_some() {
            return Err(invalid_request(
                "Cannot specify both Range header and partNumber query parameter",
            ));
        }
        let (range, parts) = whole
            .part(part_number(part)?)
            .ok_or_else(|| error("InvalidPartNumber"))?;
        let multipart = whole.reader.head.parts.is_some();
        return Ok(Span {
            range,
            partial: size > 0,
            parts: multipart.then_some(parts),
        });
    }
    let (etag, modified) = (etag_text(&object.etag), dated_ms(object).map(http_date));
    let same = if_range::holds(caller.if_range.as_deref(), &etag, modified.as_deref());
    match caller.range.filter(|_| same) {
        None => Ok(Span {
            range: 0..size,
            partial: false,
            parts: None,
        }),
        Some(range) => {
            let range = range.within(size).ok_or_else(|| unsatisfiable(size))?;
            Ok(Span {
                range,
                partial: true,
                parts: None,
            })
        }
    }
}

fn unsatisfiable(size: u64) -> S3Error {
    let mut error = error("InvalidRange");
    let mut headers = HeaderMap::new();
    put(&mut headers, header::CONTENT_RANGE, &content_range(None, size));
    error.set_headers(headers);
    error
}

/// Decides `If-*`. A 304 tells what a 200 would have told of the object's state.
fn decide(caller: &Caller, head: &ObjectHead) -> S3Result<()> {
    match caller.conditions.verdict(&head.object.etag, head.object.modified_ms) {
        Verdict::Proceed => Ok(()),
        Verdict::Failed => Err(error("PreconditionFailed")),
        Verdict::NotModified => {
            let mut not_modified = error("NotModified");
            let mut headers = state_headers(&head.object);
            let mut stored = HeaderMap::new();
            stored_headers::write(&head.object, &mut stored);
            // RFC 9110, 15.4.5: a cache renews its copy with them.
            let redirect = HeaderName::from_static(super::website::REDIRECT);
            for name in [header::CACHE_CONTROL, header::EXPIRES, redirect] {
                if let Some(value) = caller.overrides.get(&name).or_else(|| stored.get(&name)) {
                    headers.insert(name, value.clone());
                }
            }
            if head.versioned {
                put(&mut headers, VERSION_ID, &head.object.version_id());
            }
            not_modified.set_headers(headers);
            Err(not_modified)
        }
    }
}

/// When the object ends, as S3's clients read it, and by which rule.
const EXPIRATION: HeaderName = HeaderName::from_static("x-amz-expiration");
const VERSION_ID: HeaderName = HeaderName::from_static("x-amz-version-id");

fn put(headers: &mut HeaderMap, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(name, value);
    }
}

fn state_headers(object: &ObjectRow) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(16);
    put(&mut headers, header::ETAG, &format!("\"{}\"", etag_text(&object.etag)));
    put(&mut headers, header::LAST_MODIFIED, &http_date(object.modified_ms));
    headers
}

/// The headers that GET and HEAD share.
fn headers(caller: &Caller, head: &ObjectHead, span: &Span) -> HeaderMap {
    let object = &head.object;
    let mut headers = state_headers(object);
    headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(header::CONTENT_TYPE, DEFAULT_TYPE);
    stored_headers::write(object, &mut headers);
    let may = |action| {
        caller
            .check()
            .is_ok_and(|(guarded, check)| caller.may(guarded, check.with_action(action).with_row(object)))
    };
    let mut lock = object.extensions.lock();
    lock.retention.take_if(|_| !may(S3Action::GetObjectRetention));
    lock.legal_hold.take_if(|_| !may(S3Action::GetObjectLegalHold));
    lock::write_headers(lock, &mut headers);
    classes::write_headers(object.extensions.class(), &mut headers);
    headers.extend(caller.encryption.headers(object.extensions.encryption()));
    for (name, value) in &caller.overrides {
        headers.insert(name, value.clone());
    }
    headers.insert(
        header::CONTENT_LENGTH,
        HeaderValue::from(span.range.end - span.range.start),
    );
    if span.partial {
        let place = content_range(Some(&span.range), object.size);
        put(&mut headers, header::CONTENT_RANGE, &place);
    }
    if let Some(parts) = span.parts {
        headers.insert("x-amz-mp-parts-count", HeaderValue::from(parts));
    }
    if head.versioned {
        put(&mut headers, VERSION_ID, &object.version_id());
    }
    if let Some(status) = object.extensions.replication_status() {
        headers.insert("x-amz-replication-status", HeaderValue::from_static(status));
    }
    if !object.tags.is_empty() && may(S3Action::GetObjectTagging) {
        headers.insert("x-amz-tagging-count", HeaderValue::from(object.tags.len()));
    }
    headers
}

fn status(span: &Span) -> http::StatusCode {
    if span.partial {
        http::StatusCode::PARTIAL_CONTENT
    } else {
        http::StatusCode::OK
    }
}

/// What GET and HEAD answer alike.
struct Found {
    whole: Whole,
    span: Span,
    headers: HeaderMap,
    checksum: Option<Checksum>,
    /// The parts that a composite checksum of the object counts.
    parts: u16,
}

/// Opens the object, decides the conditions, and says all but its bytes.
async fn find(edge: &Edge, caller: &Arc<Caller>, asked: &Asked<'_>) -> S3Result<Found> {
    let (bucket, whole, expiration) = open(edge, caller, asked).await?;
    let head = &whole.reader.head;
    store::check_customer_key(&head.object.extensions, caller.encryption.key.as_ref()).map_err(from_store)?;
    decide(caller, head)?;
    let span = span(&whole, caller, asked.part)?;
    let checksum = if asked.checksum() {
        told(edge, caller, &bucket, asked, head, &span).await?
    } else {
        None
    };
    let mut headers = headers(caller, head, &span);
    if let Some(expiration) = expiration.or_else(|| lifecycle::expiration(None, asked.key, (&head.object).into())) {
        put(&mut headers, EXPIRATION, &expiration);
    }
    Ok(Found {
        headers,
        checksum,
        parts: head.parts.filter(|_| asked.part.is_none()).unwrap_or(0),
        span,
        whole,
    })
}

/// The checksum to tell: the object's with all of it, a part's with a part, none with a range.
async fn told(
    edge: &Edge,
    caller: &Caller,
    bucket: &Bucket,
    asked: &Asked<'_>,
    head: &ObjectHead,
    span: &Span,
) -> S3Result<Option<Checksum>> {
    let Some(checksum) = &head.object.checksum else {
        return Ok(None);
    };
    let part = asked.part.and_then(|part| u16::try_from(part).ok());
    match part.filter(|_| head.parts.is_some()) {
        Some(number) => {
            let before = number.saturating_sub(1);
            let page = edge.store.object_parts(&caller.cx, bucket, head, before, 1).await;
            let (parts, _) = page.map_err(from_store)?;
            let own = parts.into_iter().find(|part| part.number == number);
            let kind = checksum.kind;
            Ok(own.and_then(|part| part.checksum).map(|own| Checksum { kind, ..own }))
        }
        None => Ok((asked.part.is_some() || !span.partial).then(|| checksum.clone())),
    }
}

/// GetObject.
pub(crate) async fn get(
    edge: &Edge,
    request: S3Request<dto::GetObjectInput>,
) -> S3Result<S3Response<dto::GetObjectOutput>> {
    let caller = Caller::of(&request)?;
    let input = request.input;
    let asked = Asked {
        key: &input.key,
        version: input.version_id.as_deref(),
        part: input.part_number,
        checksum_mode: input.checksum_mode.as_ref(),
    };
    let found = find(edge, &caller, &asked).await?;
    let mut output = dto::GetObjectOutput {
        checksum_type: found.checksum.as_ref().map(|checksum| kind_dto(checksum.kind)),
        ..Default::default()
    };
    show_checksum!(output, &found.checksum, found.parts);
    let status = status(&found.span);
    let left = found.span.range.end - found.span.range.start;
    if left > 0 {
        let stream = found.whole.read(found.span.range, caller.encryption.key.as_ref());
        let stream = stream.await.map_err(unreadable)?;
        output.body = Some(StreamingBlob::from(Body::http_body_unsync(Bytes { stream, left })));
    }
    let mut response = S3Response::with_headers(output, found.headers);
    // s3s sets the status of its own operations by itself; `interpret` puts this one on.
    response.extensions.insert(status);
    Ok(response)
}

/// HeadObject.
pub(crate) async fn head(
    edge: &Edge,
    request: S3Request<dto::HeadObjectInput>,
) -> S3Result<S3Response<dto::HeadObjectOutput>> {
    let caller = Caller::of(&request)?;
    let input = request.input;
    let asked = Asked {
        key: &input.key,
        version: input.version_id.as_deref(),
        part: input.part_number,
        checksum_mode: input.checksum_mode.as_ref(),
    };
    let found = find(edge, &caller, &asked).await?;
    let mut output = dto::HeadObjectOutput {
        checksum_type: found.checksum.as_ref().map(|checksum| kind_dto(checksum.kind)),
        ..Default::default()
    };
    show_checksum!(output, &found.checksum, found.parts);
    let mut response = S3Response::with_headers(output, found.headers);
    response.extensions.insert(status(&found.span));
    Ok(response)
}

/// The store's bytes as a body of known length. An error cuts the connection: the head with its length is gone already.
struct Bytes {
    stream: BodyStream,
    left: u64,
}

impl http_body::Body for Bytes {
    type Data = bytes::Bytes;
    type Error = store::StoreError;

    fn poll_frame(
        mut self: std::pin::Pin<&mut Self>,
        cx: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<Frame<bytes::Bytes>, store::StoreError>>> {
        self.stream.poll_next_unpin(cx).map(|piece| {
            piece.map(|piece| {
                piece
                    .map(|bytes| {
                        self.left = self.left.saturating_sub(bytes.len() as u64);
                        Frame::data(bytes)
                    })
                    .inspect_err(|cause| tracing::warn!(%cause, "a response body was truncated"))
            })
        })
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}
