//! Symlinks: empty objects that point to another object. A static symlink also specifies the entity tag that its target must
//! have.

use std::sync::Arc;

use http::{HeaderMap, Method, StatusCode};
use store::ObjectRow;

use super::attributes::ObjectHeaders;
use super::path::{Path, quote};
use super::read;
use super::reply::{Refused, bad_request, put, refuse_with};
use super::request::{Query, SwiftRequest};
use crate::object_text::container_and_object;
use crate::rules::attributes::{
    DLO, LINK, LINK_ACCOUNT, LINK_BYTES, LINK_ETAG, LINK_SLO_ETAG, SLO_ETAG, attribute, link_etag, told_size,
};

/// The headers that make a link and tell of it, and where they are kept.
const HEADERS: [(&str, &str); 4] = [
    ("x-symlink-target", LINK),
    ("x-symlink-target-account", LINK_ACCOUNT),
    ("x-symlink-target-etag", LINK_ETAG),
    ("x-symlink-target-bytes", LINK_BYTES),
];

/// What a link tells of itself.
pub(crate) fn describe(row: &ObjectRow, headers: &mut HeaderMap) {
    for (header, name) in HEADERS {
        if let Some(value) = attribute(row, name) {
            put(headers, header, value);
        }
    }
}

/// Notes the link that a PUT makes, if it makes one.
pub(crate) async fn read_headers(request: &Arc<SwiftRequest>, said: &mut ObjectHeaders) -> Result<(), Refused> {
    let Some(target) = request.header("x-symlink-target") else {
        return Ok(());
    };
    let malformed = || {
        refuse_with(
            StatusCode::PRECONDITION_FAILED,
            "X-Symlink-Target header must be of the form <container name>/<object name>",
        )
    };
    let (container, object) = container_and_object(target)
        .filter(|_| !target.starts_with('/'))
        .ok_or_else(malformed)?;
    if request.content_length().is_some_and(|length| length > 0) {
        return Err(bad_request("Symlink requests require a zero byte body"));
    }
    if said.get(DLO).is_some() {
        return Err(bad_request("A link cannot be a manifest"));
    }
    let account = request
        .header("x-symlink-target-account")
        .filter(|account| !account.is_empty())
        .map(super::path::account)
        .transpose()?;
    let path = Path {
        account: account.clone().unwrap_or_else(|| request.path.account.clone()),
        container: Some(container.clone()),
        object: Some(object.clone()),
    };
    if path == request.path {
        return Err(bad_request("Symlink cannot target itself"));
    }
    said.set(LINK, format!("{}/{}", quote(&container), quote(&object)));
    if let Some(account) = account {
        said.set(LINK_ACCOUNT, account);
    }
    if request.header("content-type").is_none() {
        said.set("content-type", "application/symlink");
    }
    if let Some(etag) = request.header("x-symlink-target-etag").filter(|etag| !etag.is_empty()) {
        if request.elsewhere.is_some() {
            as_told(request, etag.trim_matches('"'), said);
        } else {
            check_target(request, path, etag.trim_matches('"'), said).await?;
        }
    }
    Ok(())
}

/// A static link that was made elsewhere may come before its target.
fn as_told(request: &SwiftRequest, etag: &str, said: &mut ObjectHeaders) {
    said.set(LINK_ETAG, etag);
    let bytes = request.header("x-symlink-target-bytes");
    if let Some(bytes) = bytes.filter(|bytes| bytes.parse::<u64>().is_ok()) {
        said.set(LINK_BYTES, bytes);
    }
}

/// A static link is made only to what is there under that tag.
async fn check_target(
    request: &Arc<SwiftRequest>,
    path: Path,
    etag: &str,
    said: &mut ObjectHeaders,
) -> Result<(), Refused> {
    let (query, headers) = (Query::default(), HeaderMap::new());
    let inner = request.subrequest(Method::HEAD, path, query, headers).await?;
    let seen = match read::open_itself(&inner).await {
        Ok(seen) => seen,
        Err(refused) if refused.status == StatusCode::NOT_FOUND => {
            return Err(refuse_with(StatusCode::CONFLICT, "X-Symlink-Target does not exist"));
        }
        Err(refused) => return Err(refused),
    };
    let row = &seen.reader.head.object;
    let now = link_etag(row);
    if now != etag {
        let why = format!("Object Etag '{now}' does not match X-Symlink-Target-Etag header '{etag}'");
        return Err(refuse_with(StatusCode::CONFLICT, why));
    }
    said.set(LINK_ETAG, now);
    let bytes = attribute(row, LINK_BYTES).map_or_else(|| told_size(row).to_string(), str::to_owned);
    said.set(LINK_BYTES, bytes);
    if let Some(etag) = attribute(row, SLO_ETAG) {
        said.set(LINK_SLO_ETAG, etag);
    }
    if request.header("content-type").is_none()
        && let Some(kind) = attribute(row, "content-type")
    {
        said.set("content-type", kind);
    }
    Ok(())
}
