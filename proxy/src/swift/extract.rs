//! `PUT ?extract-archive=tar|tar.gz|tar.bz2`: every file of an archive becomes an object. The status is always 200, and the
//! response body reports errors.

use std::collections::HashMap;
use std::io::Write;
use std::sync::Arc;

use bytes::Bytes;
use flate2::write::MultiGzDecoder;
use futures::StreamExt;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use store::{Body, BodyError, PutObject};
use tokio::sync::Mutex;

use super::auditing;
use super::bulk::{FAILURES_MAX, Outcome, report, words};
use super::bunzip::bunzip;
use super::format::Format;
use super::path::{Path, quote};
use super::put::{self, Target};
use super::reply::{Answer, Refused, bad_request, refuse};
use super::request::{Query, SwiftRequest};
use super::tar::{Archive, File, Kind};

/// The most containers that one archive makes.
pub(crate) const CONTAINERS_MAX: usize = 10_000;
/// Compressed bytes unpacked in one step, so that a step never makes more than a few MiB.
const STEP_BYTES: usize = 4096;

/// Takes an archive apart.
pub(crate) async fn extract(request: &Arc<SwiftRequest>, kind: &str) -> Answer {
    let format = Format::of(request)?;
    let body = request.body(u64::MAX);
    let body = match kind {
        "tar" => body,
        "tar.gz" | "tgz" => gunzip(body),
        "tar.bz2" | "tbz2" => bunzip(body),
        _ => return Err(bad_request("Unsupported archive format")),
    };
    request.require_length()?;
    let work = take_apart(Arc::clone(request), Archive::new(body));
    Ok(report(work, format, "extract").await)
}

async fn take_apart(request: Arc<SwiftRequest>, archive: Archive) -> Outcome {
    let archive = Arc::new(Mutex::new(archive));
    let mut outcome = Outcome::default();
    let mut containers = HashMap::new();
    let mut created = 0;
    loop {
        let file = archive.lock().await.next().await;
        let file = match file {
            Ok(Some(file)) => file,
            Ok(None) => break,
            Err(error) => {
                outcome.status = words(StatusCode::BAD_REQUEST);
                outcome.body = format!("Invalid Tar File: {}", error.message);
                break;
            }
        };
        let Some(path) = target(&request, &file) else { continue };
        let stored = match file.kind {
            Kind::Other => continue,
            Kind::Lost => Err(refuse(StatusCode::BAD_REQUEST)),
            Kind::File => {
                let change = auditing::part(&request, &Method::PUT, &path);
                let stored = store_file(&request, &archive, &file, &path, &mut containers).await;
                auditing::end_part(change, &stored, StatusCode::CREATED);
                stored
            }
        };
        match stored {
            Ok(()) => created += 1,
            Err(refused) => {
                let name = format!("{}/{}", path.container(), path.object());
                outcome.errors.push((quote(&name), words(refused.status)));
                if outcome.errors.len() > FAILURES_MAX {
                    break;
                }
            }
        }
    }
    outcome.counts = vec![("Number Files Created", created)];
    if outcome.status.is_empty() {
        let failed = |digits: &str| outcome.errors.iter().any(|(_, status)| status.starts_with(digits));
        let status = match created {
            _ if failed("401") => StatusCode::UNAUTHORIZED,
            _ if failed("5") => StatusCode::BAD_GATEWAY,
            _ if failed("") => StatusCode::BAD_REQUEST,
            0 => {
                outcome.body = "Invalid Tar File: No Valid Files".to_owned();
                StatusCode::BAD_REQUEST
            }
            _ => StatusCode::CREATED,
        };
        outcome.status = words(status);
    }
    outcome
}

/// Where a file goes; `None`: not into any container.
fn target(request: &SwiftRequest, file: &File) -> Option<Path> {
    let mut name = file.name.as_str();
    while let Some(rest) = name.strip_prefix("./").or(name.strip_prefix('/')) {
        name = rest;
    }
    let whole = match (&request.path.container, &request.path.object) {
        (None, _) => name.to_owned(),
        (Some(container), None) => format!("{container}/{name}"),
        (Some(container), Some(prefix)) => format!("{container}/{}/{name}", prefix.trim_end_matches('/')),
    };
    let (container, object) = whole.split_once('/')?;
    (!container.is_empty() && !object.is_empty() && !whole.contains('\0')).then(|| Path {
        account: request.path.account.clone(),
        container: Some(container.to_owned()),
        object: Some(object.to_owned()),
    })
}

/// Makes a container once; remembers what became of it.
async fn make_container(
    request: &Arc<SwiftRequest>,
    name: &str,
    known: &mut HashMap<String, Option<StatusCode>>,
) -> Result<(), Refused> {
    if !known.contains_key(name) {
        if known.len() >= CONTAINERS_MAX {
            return Err(bad_request(
                "The archive has more containers than one request may create",
            ));
        }
        let made = match request.swift.bucket(&request.cx, name).await {
            Ok(Some(_)) => Ok(()),
            Ok(None) => create(request, name).await,
            Err(refused) => Err(refused),
        };
        known.insert(name.to_owned(), made.err().map(|refused| refused.status));
    }
    match known.get(name) {
        Some(Some(status)) => Err(refuse(*status)),
        _ => Ok(()),
    }
}

async fn create(request: &Arc<SwiftRequest>, name: &str) -> Result<(), Refused> {
    let path = Path {
        account: request.path.account.clone(),
        container: Some(name.to_owned()),
        object: None,
    };
    let (query, headers) = (Query::default(), HeaderMap::new());
    let change = auditing::part(request, &Method::PUT, &path);
    let created = match request.subrequest(Method::PUT, path, query, headers).await {
        Ok(inner) => super::container::handle(&inner).await.map(drop),
        Err(refused) => Err(refused),
    };
    auditing::end_part(change, &created, StatusCode::CREATED);
    created
}

async fn store_file(
    request: &Arc<SwiftRequest>,
    archive: &Arc<Mutex<Archive>>,
    file: &File,
    path: &Path,
    containers: &mut HashMap<String, Option<StatusCode>>,
) -> Result<(), Refused> {
    make_container(request, path.container(), containers).await?;
    let kept = [store::DELETE_AT, "x-delete-after", "x-detect-content-type"];
    let mut headers: HeaderMap = request
        .headers
        .iter()
        .filter(|(name, _)| kept.contains(&name.as_str()) || name.as_str().starts_with("x-object-meta-"))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    describe(file, &mut headers)?;
    let inner = request
        .subrequest(Method::PUT, path.clone(), Query::default(), headers)
        .await?;
    let target = Target::of(&inner).await?;
    let room = target.check_quota(&inner, 0).await?;
    let put = PutObject {
        attributes: target.said.attributes.clone(),
        user: target.said.user.clone(),
        ..PutObject::plain()
    };
    let most = room.min(request.swift.store.options().body_bytes_max);
    let done = put::commit(&inner, &target, &target.said, put, content(archive, most)).await;
    done.map(drop)
}

/// What a file's extended attributes say of the object: `mime_type` its type, `meta.NAME` its metadata.
fn describe(file: &File, headers: &mut HeaderMap) -> Result<(), Refused> {
    for (name, value) in &file.attributes {
        let header = match name.strip_prefix("meta.") {
            Some(name) => format!("x-object-meta-{name}"),
            None if name == "mime_type" => "content-type".to_owned(),
            None => continue,
        };
        let (header, value) = (HeaderName::try_from(header), HeaderValue::from_bytes(value));
        let (Ok(header), Ok(value)) = (header, value) else {
            return Err(bad_request("an attribute of the file is not valid as metadata"));
        };
        headers.insert(header, value);
    }
    Ok(())
}

/// The content of the archive's current file as a body.
fn content(archive: &Arc<Mutex<Archive>>, most: u64) -> Body {
    futures::stream::unfold((Arc::clone(archive), most), |(archive, left)| async move {
        let piece = archive.lock().await.piece().await.transpose()?;
        let room = piece
            .as_ref()
            .map_or(Some(left), |bytes| left.checked_sub(bytes.len() as u64));
        match room {
            Some(left) => Some((piece, (archive, left))),
            None => {
                let error = BodyError {
                    code: super::reply::TOO_LARGE,
                    message: "the file is too large".to_owned(),
                };
                Some((Err(error), (archive, 0)))
            }
        }
    })
    .boxed()
}

/// Unpacks gzip in small steps. Blocks the worker for no longer than a few MiB of copying.
fn gunzip(body: Body) -> Body {
    let decoder = MultiGzDecoder::new(Vec::new());
    let start = Some((body, decoder, Bytes::new()));
    futures::stream::unfold(start, |state| async move {
        let (mut body, mut decoder, mut packed) = state?;
        loop {
            if packed.is_empty() {
                match body.next().await {
                    None => {
                        let rest = decoder.finish().map(Bytes::from).map_err(|error| unpacked(&error));
                        return Some((rest, None));
                    }
                    Some(Err(error)) => return Some((Err(error), None)),
                    Some(Ok(bytes)) => packed = bytes,
                }
            }
            let step = packed.split_to(packed.len().min(STEP_BYTES));
            if let Err(error) = decoder.write_all(&step) {
                return Some((Err(unpacked(&error)), None));
            }
            let bytes = std::mem::take(decoder.get_mut());
            if !bytes.is_empty() {
                return Some((Ok(bytes.into()), Some((body, decoder, packed))));
            }
        }
    })
    .boxed()
}

fn unpacked(error: &std::io::Error) -> BodyError {
    BodyError {
        code: "archive",
        message: format!("the compressed data is corrupt: {error}"),
    }
}
