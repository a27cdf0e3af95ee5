//! Authenticates and applies the writes that container sync receives (SEC-1).
//!
//! A caller with the realm's key and the container's key may only HEAD, PUT and DELETE objects in that container, with the
//! timestamp of the original write. As in Swift, nonces are not recorded: a replayed request is no newer than the stored state,
//! so it changes nothing.

use std::sync::Arc;

use http::{Method, StatusCode};
use store::{Condition, StoreError, VersionSelector};
use subtle::ConstantTimeEq;

use super::KEY;
use super::realms::{Realms, Signed};
use crate::rules::archive::{Archived, Fault};
use crate::swift::attributes::{self, etag_text};
use crate::swift::reply::{Answer, Refused, Reply, TEXT, bad_request, not_found, refuse};
use crate::swift::request::SwiftRequest;
use crate::swift::timestamp::parse_milliseconds;
use crate::swift::{put, read, slo, symlink};

/// How far ahead of this clock a write may be dated, in milliseconds: less than the shards allow, by what clocks differ.
const AHEAD_MS: u64 = store::WRITTEN_AHEAD_MS - 3_600_000;

/// A request of another cluster's container sync that was found to be good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Elsewhere {
    /// When the write was made there, in milliseconds; `None`: now.
    pub(crate) written_ms: Option<u64>,
}

impl Elsewhere {
    /// What must hold for the write.
    pub(crate) fn condition(self) -> Condition {
        self.written_ms.map_or(Condition::Always, Condition::WrittenAt)
    }
}

fn not_valid(account: &str) -> Refused {
    let text = "X-Container-Sync-Auth header not valid; contact cluster operator for support.";
    let refused = Reply::text(StatusCode::UNAUTHORIZED, TEXT, text);
    Box::new(refused.with("www-authenticate", format!("SwiftContainerSync realm=\"{account}\"")))
}

/// Judges what a request says about itself, if it says that it comes from container sync.
pub(crate) async fn judge(request: &mut SwiftRequest) -> Result<(), Refused> {
    let judged = match request.header("x-container-sync-auth") {
        Some(auth) if signed(request, auth).await? => true,
        Some(_) => return Err(not_valid(&request.path.account)),
        None => has_key(request).await?,
    };
    if !judged {
        return Ok(());
    }
    // The signature covers method, path and time; what could make them mean something else has no place here.
    let other = ["x-copy-from", "if-match", "if-none-match"]
        .into_iter()
        .find(|name| request.headers.contains_key(*name));
    if let Some(name) = other.or((!request.bare).then_some("a query")) {
        return Err(bad_request(format!(
            "{name} is not allowed in a container sync request"
        )));
    }
    let written_ms = match request.header("x-timestamp") {
        None => None,
        Some(text) => Some(written(text, request.now_ms)?),
    };
    request.elsewhere = Some(Elsewhere { written_ms });
    (request.principal, request.access) = (None, crate::swift::principal::AccountAccess::Stranger);
    Ok(())
}

fn written(text: &str, now_ms: u64) -> Result<u64, Refused> {
    let written_ms = parse_milliseconds(text).filter(|at| *at > 0 && *at <= now_ms.saturating_add(AHEAD_MS));
    written_ms.ok_or_else(|| {
        bad_request(format!(
            "X-Timestamp should be a UNIX timestamp float value; was '{text}'"
        ))
    })
}

fn is_of_sync(request: &SwiftRequest) -> bool {
    request.path.object.is_some() && matches!(request.method, Method::HEAD | Method::PUT | Method::DELETE)
}

/// The key of the container that the request names.
async fn container_key(request: &SwiftRequest) -> Result<Option<String>, Refused> {
    if request.path.project().is_none() {
        return Ok(None);
    }
    let container = request.find_container().await?;
    let key = container.and_then(|container| container.settings.get(KEY).map(str::to_owned));
    Ok(key.filter(|key| !key.is_empty()))
}

async fn signed(request: &SwiftRequest, auth: &str) -> Result<bool, Refused> {
    let fields: Vec<&str> = auth.split_ascii_whitespace().collect();
    let (&[realm, nonce, signature], true) = (fields.as_slice(), is_of_sync(request)) else {
        return Ok(false);
    };
    let realms = Realms(&request.swift.options.sync);
    if !realms.has(realm) {
        return Ok(false);
    }
    let Some(key) = container_key(request).await? else {
        return Ok(false);
    };
    let version = request.raw_path.split('/').nth(1).unwrap_or_default();
    // Swift signs the path as it encodes it itself, whatever was sent.
    let encoded = request.path.encoded(version);
    let timestamp = request.header("x-timestamp").unwrap_or("0");
    let signed = |path| Signed {
        method: request.method.as_str(),
        path,
        timestamp,
        nonce,
        container_key: &key,
    };
    Ok(realms.is_signed(realm, signature, &signed(&encoded))
        | realms.is_signed(realm, signature, &signed(&request.raw_path)))
}

/// The older form: the key itself, and a time. A wrong key is no reason to refuse: there may be a token as well.
async fn has_key(request: &SwiftRequest) -> Result<bool, Refused> {
    let (Some(given), true) = (request.header(KEY), request.swift.options.sync.key_header) else {
        return Ok(false);
    };
    if !is_of_sync(request) || request.header("x-timestamp").is_none() {
        return Ok(false);
    }
    let key = container_key(request).await?;
    Ok(key.is_some_and(|key| key.as_bytes().ct_eq(given.as_bytes()).into()))
}

/// Answers a request of container sync.
pub(crate) async fn handle(request: &Arc<SwiftRequest>, elsewhere: Elsewhere) -> Answer {
    match request.method {
        Method::HEAD => look(request).await,
        Method::PUT
            if request
                .header("x-static-large-object")
                .is_some_and(crate::swift::request::is_true) =>
        {
            slo::put_synced(request).await
        }
        Method::PUT => put::put(request).await,
        Method::DELETE => delete(request, elsewhere).await,
        _ => Err(not_valid(&request.path.account)),
    }
}

/// The object itself, manifest or link, and its time.
async fn look(request: &Arc<SwiftRequest>) -> Answer {
    let seen = read::open_itself(request).await?;
    let head = &seen.reader.head;
    let mut reply = Reply::new(StatusCode::OK);
    attributes::describe(&head.object, false, &mut reply.headers);
    symlink::describe(&head.object, &mut reply.headers);
    reply.set("etag", etag_text(&head.object.etag));
    reply.set("content-length", head.object.size.to_string());
    Ok(reply)
}

async fn delete(request: &Arc<SwiftRequest>, elsewhere: Elsewhere) -> Answer {
    let container = request.container().await?;
    let (store, condition) = (&request.swift.store, elsewhere.condition());
    let done = match Archived::of(store, &request.cx, &container, request.path.object()) {
        Some(archived) => archived.delete_as_elsewhere(condition).await,
        None => {
            let (key, latest) = (request.path.object().as_bytes().to_vec(), VersionSelector::Latest);
            let done = store.delete_object(&request.cx, &container.bucket, key, latest, condition);
            done.await.map(|done| done.version.is_some()).map_err(Fault::from)
        }
    };
    match done {
        Ok(true) => Ok(Reply::new(StatusCode::NO_CONTENT)),
        Ok(false) => Err(not_found()),
        Err(Fault::Store(StoreError::PreconditionFailed)) => Err(refuse(StatusCode::CONFLICT)),
        Err(fault) => Err(fault.into()),
    }
}
