//! The buckets of deleted projects.

use ids::BucketId;
use metadata::query::{ListUploads, ListVersions, VersionFound};

use serde::{Deserialize, Serialize};
use store::{Bucket, Condition, Key, StoreError};
use volume_backup::Address;

use super::{Leftover, LeftoverKind, Purged};
use crate::api::handlers::{bucket_page, context, parse_version, version_text};
use crate::api::refusal::ApiError;
use crate::api::{AdminParts, backup_locations};

/// Versions or uploads that one request removes.
const PAGE: usize = 200;

/// The last version of a page.
#[derive(Serialize, Deserialize)]
pub(crate) struct Cursor(Key, String);

type Version = (Key, VersionFound);

pub(super) async fn list(
    parts: &AdminParts,
    is_wanted: &(impl Fn(&str) -> bool + Sync),
) -> Result<Vec<Leftover>, ApiError> {
    let (mut found, mut after) = (Vec::new(), None::<BucketId>);
    loop {
        let (mut infos, next) = bucket_page(parts, after).await?;
        infos.retain(|info| is_wanted(&info.project));
        for info in infos {
            let (cx, bucket) = (context(parts, &info.project), Bucket { info: info.into() });
            let state = parts.store.bucket_state(&cx, &bucket).await.ok();
            found.push(Leftover {
                project: bucket.info.project.clone(),
                kind: LeftoverKind::Bucket,
                id: bucket.info.name.clone(),
                name: bucket.info.name.clone(),
                bytes: state.map(|(_, totals)| totals.bytes + totals.noncurrent_bytes),
            });
        }
        match next {
            None => return Ok(found),
            next => after = next,
        }
    }
}

/// Removes a page of a bucket's uploads and versions, and after the last one the bucket, if that is empty.
pub(super) async fn purge(
    parts: &AdminParts,
    project: &str,
    name: &str,
    after: Option<Cursor>,
) -> Result<Purged, ApiError> {
    let bucket = parts.store.bucket(&context(parts, project), name).await?;
    // A name that the project no longer has may be another project's.
    if bucket.info.project != project {
        return Err(StoreError::NoSuchBucket.into());
    }
    // It would hold the backups of other projects.
    let address = Address::Local {
        project: project.to_owned(),
        bucket: name.to_owned(),
    };
    backup_locations::require_unused(parts, |location| location.address == address).await?;
    let mut purged = Purged {
        removed: abort_uploads(parts, &bucket).await?,
        ..Purged::default()
    };
    let mut list = ListVersions {
        limit: PAGE,
        ..ListVersions::default()
    };
    if let Some(Cursor(key, version)) = after {
        (list.after, list.after_version) = (Some(key), Some(parse_version(&version)?));
    }
    let page = parts
        .store
        .list_versions(&context(parts, project), &bucket, list)
        .await?;
    let last = page.entries.last().filter(|_| page.more);

    // The newest version of a key goes last. Otherwise a locked version below it would be served again.
    let (newest, older): (Vec<_>, Vec<_>) = page.entries.iter().partition(|(_, version)| version.is_latest());
    let mut kept = delete(parts, &bucket, older, &mut purged).await?;
    kept.extend(last.map(|(key, _)| key));
    let newest = newest.into_iter().filter(|(key, _)| !kept.contains(&key)).collect();
    delete(parts, &bucket, newest, &mut purged).await?;

    purged.next = last.map(|(key, version)| Cursor(key.clone(), version_text(version.seq(), false)));
    if purged.next.is_none() {
        purged.deleted = match parts.store.delete_bucket(&context(parts, project), &bucket).await {
            Err(StoreError::BucketNotEmpty) => false,
            deleted => deleted.map(|()| true)?,
        };
    }
    Ok(purged)
}

/// Returns the keys of those that are locked.
async fn delete<'a>(
    parts: &AdminParts,
    bucket: &Bucket,
    versions: Vec<&'a Version>,
    purged: &mut Purged,
) -> Result<Vec<&'a Key>, StoreError> {
    let deletions = versions
        .iter()
        .map(|(key, version)| (key.clone(), version.selector(), Condition::Always))
        .collect();
    let cx = context(parts, &bucket.info.project);
    let results = parts.store.delete_objects(&cx, bucket, deletions).await;
    let mut locked = Vec::new();
    for ((key, _), result) in versions.into_iter().zip(results) {
        match result {
            Ok(done) => purged.removed += u64::from(done.version.is_some()),
            Err(StoreError::Lock(_)) => locked.push(key),
            Err(error) => return Err(error),
        }
    }
    purged.locked += locked.len() as u64;
    Ok(locked)
}

async fn abort_uploads(parts: &AdminParts, bucket: &Bucket) -> Result<u64, StoreError> {
    let cx = context(parts, &bucket.info.project);
    let list = ListUploads {
        limit: PAGE,
        ..ListUploads::default()
    };
    let mut aborted = 0;
    for (key, upload) in parts.store.list_uploads(&cx, bucket, list).await?.entries {
        match parts.store.abort_upload(&cx, bucket, key, upload.id).await {
            Ok(()) | Err(StoreError::NoSuchUpload) => aborted += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(aborted)
}
