//! In Swift, deleting an object's newest version makes the object disappear. The store follows S3's rule and makes the previous
//! version current, so this module first hides that version behind a delete marker, called a cover.
//!
//! ```text
//! v2 v1  --DELETE v2-->  marker v1  --DELETE v1-->  nothing
//! ```
//! Covers are internal to this edge: Swift listings omit them, and they are removed with the last version that they hide. S3
//! shows them as ordinary delete markers.

use store::{
    Condition, ListVersions, ObjectRow, RequestContext, StoreError, VersionFound, VersionSelector, Versioning,
};

use super::reply::{Refused, from_store};
use super::request::SwiftRequest;
use crate::rules::settings::Container;

/// Who made such a marker: no user's project.
const OWNER: &str = ":swift";

/// Whether a version is such a marker.
pub(crate) fn is_cover(version: &VersionFound) -> bool {
    matches!(version, VersionFound::Marker { marker, .. } if marker.owner == OWNER)
}

/// For whom a deletion is done: what ends a named version may leave a cover, what ends the newest a user's marker.
pub(crate) fn context(request: &SwiftRequest, selector: VersionSelector) -> RequestContext {
    match selector {
        VersionSelector::Latest => request.cx.clone(),
        _ => request.cx.acting_for(OWNER.to_owned()),
    }
}

/// The versions of the object that the path names, the newest first, at most `limit`.
async fn versions(request: &SwiftRequest, container: &Container, limit: usize) -> Result<Vec<VersionFound>, Refused> {
    let key = request.path.object().as_bytes();
    let list = ListVersions {
        prefix: key.to_vec(),
        limit,
        ..ListVersions::default()
    };
    let page = request
        .swift
        .store
        .list_versions(&request.cx, &container.bucket, list)
        .await;
    // Among the keys that begin so the key itself comes first.
    let entries = page.map_err(from_store)?.entries.into_iter();
    Ok(entries
        .take_while(|(found, _)| found == key)
        .map(|(_, version)| version)
        .collect())
}

/// Covers the version before the one that is about to end, if that is the newest. Answers what is left to delete.
pub(crate) async fn set(
    request: &SwiftRequest,
    container: &Container,
    selector: VersionSelector,
    row: &ObjectRow,
) -> Result<VersionSelector, Refused> {
    // The shard refuses to delete a locked version, and a cover would still hide it.
    if row.extensions.lock().protects_at(request.now_ms) {
        return Ok(selector);
    }
    let (store, bucket) = (&request.swift.store, &container.bucket);
    let newest = versions(request, container, 2).await?;
    let [VersionFound::Object { object, .. }, VersionFound::Object { .. }] = newest.as_slice() else {
        return Ok(selector);
    };
    if object.seq != row.seq {
        return Ok(selector);
    }
    let key = request.path.object().as_bytes().to_vec();
    if container.config.versioning == Versioning::Suspended {
        if row.null {
            // The marker that is made now replaces it.
            return Ok(VersionSelector::Latest);
        }
        if store
            .object(&request.cx, bucket, &key, VersionSelector::Null)
            .await
            .is_ok()
        {
            // It would replace an older object that has no version id either, and that one is nobody's to lose.
            return Ok(selector);
        }
    }
    let newest = Condition::ETagIn(vec![row.etag]);
    let cx = context(request, selector);
    match store
        .delete_object(&cx, bucket, key, VersionSelector::Latest, newest)
        .await
    {
        // Something newer has come meanwhile, and stays.
        Ok(_) | Err(StoreError::PreconditionFailed | StoreError::NoSuchKey) => Ok(selector),
        Err(error) => Err(from_store(error)),
    }
}

/// Removes the covers of an object that has no version left to cover.
pub(crate) async fn clear(request: &SwiftRequest, container: &Container) -> Result<(), Refused> {
    let first = versions(request, container, 1).await?;
    if !first.iter().any(is_cover) {
        return Ok(());
    }
    let all = versions(request, container, store::PAGE_MAX).await?;
    if !all.iter().all(is_cover) {
        return Ok(());
    }
    for version in all {
        let VersionFound::Marker { marker, .. } = version else {
            continue;
        };
        let selector = marker.selector();
        let key = request.path.object().as_bytes().to_vec();
        let always = Condition::Always;
        let done = request
            .swift
            .store
            .delete_object(&request.cx, &container.bucket, key, selector, always);
        done.await.map_err(from_store)?;
    }
    Ok(())
}
