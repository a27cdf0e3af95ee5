//! Versions kept in the container itself (`X-Versions-Enabled`): the same ones as over S3.

use std::collections::VecDeque;
use std::sync::Arc;

use http::StatusCode;
use serde_json::json;
use store::{CopyChanges, CopySource, CopyTarget, ListVersions, VersionFound, VersionSelector};

use super::attributes::{etag_text, version_selector, version_text};
use super::covers;
use super::format::Format;
use super::limits::LISTING_MAX;
use super::listing::{Entry, ObjectEntry, Page};
use super::objects::object_line;
use super::reply::{Answer, Refused, Reply, bad_request, from_store, refuse};
use super::request::SwiftRequest;
use super::timestamp::http_date;
use crate::rules::archive::DELETED_TYPE;
use crate::rules::settings::Container;
use crate::rules::writing::Writing;

/// Versions are told in JSON only: 406 to who asks for something else.
pub(crate) fn format(request: &SwiftRequest) -> Result<Format, Refused> {
    let named = request.query.get("format").is_some_and(|format| !format.is_empty());
    let accepts = request.header("accept").is_some_and(|accept| !accept.trim().is_empty());
    if !named && (!accepts || Format::accepts_json(request)) {
        return Ok(Format::Json);
    }
    match Format::of(request)? {
        Format::Json => Ok(Format::Json),
        _ => Err(refuse(StatusCode::NOT_ACCEPTABLE)),
    }
}

/// The versions that a page shows: of every name the newest first, in reverse the oldest.
pub(crate) async fn list(request: &SwiftRequest, container: &Container, page: &Page) -> Result<Vec<Entry>, Refused> {
    if page.reverse {
        list_backwards(request, container, page).await
    } else {
        list_forwards(request, container, page).await
    }
}

/// The store lists forwards only, so everything from the end marker on is walked and the last entries before the marker
/// are kept.
async fn list_backwards(request: &SwiftRequest, container: &Container, page: &Page) -> Result<Vec<Entry>, Refused> {
    let stop = match request.query.get("version_marker").filter(|marker| !marker.is_empty()) {
        None => None,
        Some(_) if page.marker.is_none() => return Err(bad_request("version_marker param requires marker")),
        Some(marker) => version_place(request, container, page, marker).await?,
    };
    let mut walk = Walk::new(request, container, page, page.end_marker.as_deref(), None);
    let mut last: VecDeque<Entry> = VecDeque::new();
    while let Some(found) = walk.next(LISTING_MAX).await? {
        for (place, entry) in found {
            match page.marker.as_deref() {
                Some(marker) if entry.name() > marker => return Ok(last.into_iter().rev().collect()),
                // Of the marker's own name only what is newer than the marked version comes after it.
                Some(marker) if entry.name() == marker && !(stop.is_some() && place > stop) => continue,
                _ => {}
            }
            last.push_back(entry);
            if last.len() > page.limit {
                last.pop_front();
            }
        }
    }
    Ok(last.into_iter().rev().collect())
}

/// A walk over all versions of all names, pseudo-directories between them.
struct Walk<'a> {
    request: &'a SwiftRequest,
    container: &'a Container,
    list: ListVersions,
    ended: bool,
}

/// Where a version stands, nowhere for a pseudo-directory; and its entry.
type Placed = (Option<store::Seq>, Entry);

impl<'a> Walk<'a> {
    fn new(
        request: &'a SwiftRequest,
        container: &'a Container,
        page: &Page,
        after: Option<&str>,
        after_version: Option<store::Seq>,
    ) -> Self {
        let list = ListVersions {
            prefix: page.prefix.as_bytes().to_vec(),
            delimiter: page.delimiter.as_ref().map(|delimiter| delimiter.as_bytes().to_vec()),
            after: after.map(|after| after.as_bytes().to_vec()),
            after_version,
            ..ListVersions::default()
        };
        Self {
            request,
            container,
            list,
            ended: false,
        }
    }

    /// The next entries, at most `limit`; `None` at the end.
    async fn next(&mut self, limit: usize) -> Result<Option<Vec<Placed>>, Refused> {
        if self.ended || limit == 0 {
            return Ok(None);
        }
        self.list.limit = limit.min(LISTING_MAX);
        let (store, bucket) = (&self.request.swift.store, &self.container.bucket);
        let found = store.list_versions(&self.request.cx, bucket, self.list.clone()).await;
        let found = found.map_err(from_store)?;
        let subdir = |prefix: Vec<u8>| Entry::Subdir(String::from_utf8_lossy(&prefix).into_owned());
        let mut prefixes = found.prefixes.into_iter().peekable();
        let last = found.entries.last().map(|(key, version)| (key.clone(), version.seq()));
        let last_prefix = prefixes.clone().last();
        let mut shown = Vec::with_capacity(found.entries.len());
        let told = found
            .entries
            .into_iter()
            .filter(|(_, version)| !covers::is_cover(version));
        for (key, version) in told {
            while let Some(prefix) = prefixes.next_if(|prefix| *prefix < key) {
                shown.push((None, subdir(prefix)));
            }
            shown.push((Some(version.seq()), Entry::Object(Box::new(line(key, version)))));
        }
        shown.extend(prefixes.map(|prefix| (None, subdir(prefix))));
        match (last, last_prefix) {
            (last, Some(prefix)) if last.as_ref().is_none_or(|(key, _)| prefix > *key) => {
                (self.list.after, self.list.after_version) = (Some(prefix), None);
            }
            (Some((key, seq)), _) => (self.list.after, self.list.after_version) = (Some(key), Some(seq)),
            (None, _) => self.ended = true,
        }
        self.ended |= !found.more;
        Ok(Some(shown))
    }
}

async fn list_forwards(request: &SwiftRequest, container: &Container, page: &Page) -> Result<Vec<Entry>, Refused> {
    let inside = match request.query.get("version_marker").filter(|marker| !marker.is_empty()) {
        None => None,
        Some(_) if page.marker.is_none() => return Err(bad_request("version_marker param requires marker")),
        Some(marker) => version_place(request, container, page, marker).await?,
    };
    let mut walk = Walk::new(request, container, page, page.marker.as_deref(), inside);
    let mut shown = Vec::new();
    while let Some(found) = walk.next(page.limit - shown.len()).await? {
        for (_, entry) in found {
            if page.ends_before(entry.name()) {
                return Ok(shown);
            }
            shown.push(entry);
        }
    }
    Ok(shown)
}

/// Where the version that a marker names stands. An id of ours tells that also after the version is deleted.
async fn version_place(
    request: &SwiftRequest,
    container: &Container,
    page: &Page,
    marker: &str,
) -> Result<Option<store::Seq>, Refused> {
    let selector = version_selector(Some(marker)).map_err(|_| bad_request("invalid version_marker param"))?;
    let key = page.marker.as_deref().unwrap_or_default().as_bytes();
    let found = request
        .swift
        .store
        .version_place(&request.cx, &container.bucket, key, selector)
        .await;
    match (found.map_err(from_store)?, selector) {
        (None, VersionSelector::Id(seq)) => Ok(Some(seq)),
        // All of the key's versions again are better than none.
        (None, VersionSelector::Foreign(_)) => Ok(Some(store::Seq(u64::MAX))),
        (found, _) => Ok(found),
    }
}

fn line(key: store::Key, version: VersionFound) -> ObjectEntry {
    let (mut line, id, latest) = match version {
        VersionFound::Object { object, latest } => {
            let id = object.version_id();
            (object_line(key, &object), id, latest)
        }
        VersionFound::Marker { marker, latest } => {
            let line = ObjectEntry {
                name: String::from_utf8_lossy(&key).into_owned(),
                bytes: 0,
                hash: "d41d8cd98f00b204e9800998ecf8427e".to_owned(),
                content_type: DELETED_TYPE.to_owned(),
                modified_ms: marker.modified_ms,
                more: Vec::new(),
            };
            (line, marker.version_id(), latest)
        }
    };
    line.more.push(("is_latest", json!(latest)));
    line.more.push(("version_id", json!(id)));
    line
}

/// PUT with `version-id`: an old version becomes the newest again.
pub(crate) async fn restore(request: &Arc<SwiftRequest>) -> Answer {
    let selector = version_selector(request.work.version())?;
    if selector == VersionSelector::Null {
        return Err(bad_request("Invalid version parameter"));
    }
    if request.content_length().unwrap_or(0) > 0 {
        return Err(bad_request("Restoring a version requires a zero byte body"));
    }
    let container = request.container().await?;
    let key = request.path.object().as_bytes().to_vec();
    let head = request
        .swift
        .store
        .object(&request.cx, &container.bucket, &key, selector)
        .await
        .map_err(from_store)?;
    super::bucket_policy::check_inherited(request, request, &head.object.attributes, &head.object.tags).await?;
    let (bucket, condition) = (container.bucket.clone(), store::Condition::Always);
    let writing = Writing {
        bucket: &bucket,
        object: request.path.object(),
        attributes: &head.object.attributes,
        condition: &condition,
        bytes: head.object.size,
    };
    writing
        .prepare(&request.swift.store, &request.cx, Some(&container))
        .await?;
    let from = CopySource {
        customer_key: None,
        bucket: bucket.clone(),
        key: key.clone(),
        version: selector,
        condition: condition.clone(),
    };
    let to = CopyTarget {
        bucket,
        key,
        condition,
        storage: crate::rules::writing::storage_of(&head.object),
    };
    let done = request
        .swift
        .store
        .copy_object(&request.cx, from, to, CopyChanges::default(), None)
        .await;
    let put = done.map_err(from_store)?.put;
    let mut reply = Reply::new(StatusCode::CREATED);
    reply.set("etag", etag_text(&put.etag));
    reply.set("last-modified", http_date(put.modified_ms));
    reply.set("x-object-version-id", version_text(put.seq, put.null));
    Ok(reply)
}
