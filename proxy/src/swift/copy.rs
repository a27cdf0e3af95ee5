//! COPY, and PUT with `X-Copy-From`.
//!
//! The store copies a plain object, and moves no data within a shard. A range is read and written again, and so is a large object
//! unless only its manifest is copied.

use std::ops::Range;
use std::sync::Arc;

use futures::StreamExt;
use http::{HeaderMap, Method, StatusCode};
use store::{
    Body, BodyError, CopyChanges, CopySource, CopyTarget, ObjectRow, PutObject, PutOutcome, StoreError, VersionSelector,
};

use super::attributes::{ObjectHeaders, etag_text};
use super::conditions;
use super::path::{Path, quote};
use super::put::{self, Target, check_name};
use super::ranges::{self, Wanted};
use super::read::{self, Bytes, Seen};
use super::reply::{Answer, Refused, bad_request, from_store, not_found, refuse};
use super::request::{Query, SwiftRequest, is_true};
use super::timestamp::http_date;
use crate::rules::attributes::{DLO, LINK, LINK_ACCOUNT, SLO};
use crate::rules::manifest::SEGMENT_FAILED;
use crate::rules::metadata_limits::{self, Subject};
use crate::rules::writing::{Writing, storage_of};

/// Headers that lead a copy, and say nothing of what it makes.
const LEADING: [&str; 4] = [
    "destination",
    "destination-account",
    "x-copy-from",
    "x-copy-from-account",
];

/// PUT with `X-Copy-From`: the path names the target.
pub(crate) async fn from(request: &Arc<SwiftRequest>, source: &Path, query: &Query) -> Answer {
    if request.content_length().unwrap_or(0) > 0 || request.header("transfer-encoding").is_some() {
        return Err(bad_request("Copy requests require a zero byte body"));
    }
    let (path, query) = (source.clone(), query.clone());
    let source = request.subrequest(Method::GET, path, query, HeaderMap::new()).await?;
    copy_between(request, &source, request).await
}

/// COPY: the path names the source.
pub(crate) async fn to(request: &Arc<SwiftRequest>, target: &Path) -> Answer {
    let mut headers = request.headers.clone();
    for name in LEADING {
        headers.remove(name);
    }
    let target = match request
        .subrequest(Method::PUT, target.clone(), Query::default(), headers)
        .await
    {
        Ok(target) => target,
        // Whoever may read the source is told first that it is not there.
        Err(refused) => {
            read::find(request).await?;
            return Err(refused);
        }
    };
    copy_between(request, request, &target).await
}

/// What of a request decides how it copies. It may be the request to the source or to the target.
async fn copy_between(request: &Arc<SwiftRequest>, source: &Arc<SwiftRequest>, target: &Arc<SwiftRequest>) -> Answer {
    let view = source.work.view();
    let whole_manifest = view.manifest;
    check_name(target.path.object())?;
    let seen = match view.link {
        true => read::open_itself(source).await?,
        false => read::find(source).await?,
    };
    let row = seen.reader.head.object.clone();
    if let Some(status) = conditions::of_read(
        &copy_conditions(&request.headers),
        &etag_text(&row.etag),
        row.modified_ms,
    ) {
        return Err(refuse(if status == StatusCode::NOT_MODIFIED {
            StatusCode::PRECONDITION_FAILED
        } else {
            status
        }));
    }
    let container = target.container().await?;
    let said = merged(request, &row, target.path.object(), whole_manifest)?;
    let place = Target {
        container,
        said: ObjectHeaders {
            attributes: Vec::new(),
            user: Vec::new(),
        },
        condition: match request.headers.get("if-none-match") {
            Some(_) => conditions::of_write(&request.headers)?,
            None => store::Condition::Always,
        },
    };
    if whole_manifest && source.path.account != target.path.account && said.get(SLO).is_some() {
        super::slo::check_elsewhere(target, &seen).await?;
    }
    let bytes = Bytes::of(source, &seen, whole_manifest).await?;
    let size = bytes.size();
    let part = match (&bytes, &view.part) {
        (Bytes::Large(large), Some(number)) => Some(large.part(number)?),
        _ => None,
    };
    let range = match part.map(|part| part.range) {
        Some(None) => return Err(refuse(StatusCode::RANGE_NOT_SATISFIABLE)),
        Some(Some(range)) => Some(range),
        None => range_of(request, &row, &bytes)?,
    };
    let plain = matches!(bytes, Bytes::Plain(_)) && range.is_none();
    let tags = if plain { &row.tags[..] } else { &[] };
    super::bucket_policy::check_inherited(source, target, &said.attributes, tags).await?;
    place.check_quota(target, size).await?;
    let done = if plain {
        share(target, source, &place, &said, &seen).await?
    } else {
        write_anew(target, source, &place, &said, bytes, range).await?
    };
    let mut reply = put::created(&place, &done);
    reply.set("etag", etag_text(&done.etag));
    reply.set(
        "x-copied-from",
        format!("{}/{}", quote(source.path.container()), quote(source.path.object())),
    );
    reply.set("x-copied-from-account", &source.path.account);
    reply.set("x-copied-from-last-modified", http_date(row.modified_ms));
    for (name, value) in &said.user {
        reply.set(&format!("x-object-meta-{name}"), value);
    }
    Ok(reply)
}

/// Conditions of a copy are about its source.
fn copy_conditions(headers: &HeaderMap) -> HeaderMap {
    let names = ["if-match", "if-modified-since", "if-unmodified-since"];
    let kept = names
        .into_iter()
        .filter_map(|name| Some((http::HeaderName::from_static(name), headers.get(name)?.clone())));
    kept.collect()
}

/// What the copy says: the source's words under the request's, or only the request's.
fn merged(request: &SwiftRequest, row: &ObjectRow, name: &str, whole_manifest: bool) -> Result<ObjectHeaders, Refused> {
    let asked = ObjectHeaders::of(&request.headers, request.now_ms)?;
    let fresh = request.header("x-fresh-metadata").is_some_and(is_true);
    let mut said = ObjectHeaders::default();
    for (name, value) in &row.attributes {
        let manifest = name.starts_with(SLO) || name == DLO;
        let internal = name.contains('/');
        let kept = match (manifest, internal) {
            (true, _) => whole_manifest,
            (false, true) => true,
            (false, false) => !fresh || name == "content-type",
        };
        if kept {
            said.set(name, value);
        }
    }
    for (name, value) in &asked.attributes {
        said.set(name, value);
    }
    let account = request
        .header("x-symlink-target-account")
        .filter(|account| !account.is_empty());
    if let (Some(account), true) = (account, said.get(LINK).is_some()) {
        said.set(LINK_ACCOUNT, super::path::account(account)?);
    }
    said.user = asked.user;
    if !fresh {
        let old = row
            .user
            .iter()
            .filter(|(name, _)| !said.user.iter().any(|(given, _)| given == name));
        let old: Vec<_> = old.cloned().collect();
        said.user.extend(old);
    }
    metadata_limits::check(&said.user, Subject::Object).map_err(bad_request)?;
    said.fill_type(&request.headers, name);
    Ok(said)
}

async fn prepare(target: &Arc<SwiftRequest>, place: &Target, said: &ObjectHeaders, bytes: u64) -> Result<(), Refused> {
    let writing = Writing {
        bucket: &place.container.bucket,
        object: target.path.object(),
        attributes: &said.attributes,
        condition: &place.condition,
        bytes,
    };
    let prepared = writing.prepare(&target.swift.store, &target.cx, Some(&place.container));
    Ok(prepared.await?)
}

/// Copies inside the store.
async fn share(
    target: &Arc<SwiftRequest>,
    source: &Arc<SwiftRequest>,
    place: &Target,
    said: &ObjectHeaders,
    seen: &Seen,
) -> Result<PutOutcome, Refused> {
    let row = &seen.reader.head.object;
    prepare(target, place, said, row.size).await?;
    let found = Path {
        account: seen.account.clone(),
        ..source.path.clone()
    };
    let from_cx = source.cx.acting_for(found.project().unwrap_or_default().to_owned());
    let bucket = source
        .swift
        .bucket(&from_cx, &seen.container)
        .await?
        .ok_or_else(not_found)?;
    let from = CopySource {
        customer_key: None,
        bucket,
        key: seen.object.as_bytes().to_vec(),
        version: match seen.reader.head.versioned {
            true => row.selector(),
            false => VersionSelector::Latest,
        },
        condition: store::Condition::ETagIn(vec![row.etag]),
    };
    let onto_itself = from.bucket.info.id == place.container.bucket.info.id && seen.object == target.path.object();
    let to = CopyTarget {
        storage: if onto_itself {
            storage_of(row)
        } else {
            store::Storage::default()
        },
        bucket: place.container.bucket.clone(),
        key: target.path.object().as_bytes().to_vec(),
        condition: place.condition.clone(),
    };
    let mut attributes = said.attributes.clone();
    super::writer_access::record(target, &mut attributes).await?;
    let changes = CopyChanges {
        metadata: Some((attributes, said.user.clone())),
        ..CopyChanges::default()
    };
    let done = target
        .swift
        .store
        .copy_object(&target.cx, from, to, changes, None)
        .await;
    Ok(done.map_err(from_store)?.put)
}

/// Reads what is to be copied and writes it.
async fn write_anew(
    target: &Arc<SwiftRequest>,
    source: &Arc<SwiftRequest>,
    place: &Target,
    said: &ObjectHeaders,
    bytes: Bytes,
    range: Option<Range<u64>>,
) -> Result<PutOutcome, Refused> {
    let range = range.unwrap_or(0..bytes.size());
    let length = range.end - range.start;
    if length > target.swift.store.options().body_bytes_max {
        return Err(refuse(StatusCode::PAYLOAD_TOO_LARGE));
    }
    let stream = bytes.read(source, range).await?;
    let (from, to) = (&source.path, &target.path);
    let onto_itself = from.account == to.account && from.container == to.container && from.object == to.object;
    let storage = match &bytes {
        Bytes::Plain(reader) if onto_itself => storage_of(&reader.head.object),
        _ => store::Storage::default(),
    };
    let body: Body = stream.map(|piece| piece.map_err(unreadable)).boxed();
    let put = PutObject {
        condition: place.condition.clone(),
        attributes: said.attributes.clone(),
        user: said.user.clone(),
        length: Some(length),
        storage,
        ..PutObject::plain()
    };
    put::commit(target, place, said, put, body).await
}

/// The one range that a copy may ask for.
fn range_of(request: &SwiftRequest, row: &ObjectRow, bytes: &Bytes) -> Result<Option<Range<u64>>, Refused> {
    match ranges::asked(request, row, bytes) {
        Wanted::All => Ok(None),
        Wanted::Nothing => Err(refuse(StatusCode::RANGE_NOT_SATISFIABLE)),
        Wanted::Some(mut ranges) if ranges.len() == 1 => Ok(ranges.pop()),
        Wanted::Some(_) => Err(bad_request("A copy request accepts only one range")),
    }
}

fn unreadable(error: StoreError) -> BodyError {
    BodyError {
        code: SEGMENT_FAILED,
        message: error.to_string(),
    }
}
