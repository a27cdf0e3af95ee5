//! Lists what is publicly readable or writable, page by page.

use access_policy::Acl;
use axum::Json;
use axum::extract::{Query, State};
use futures::future::join_all;
use ids::BucketId;
use metadata::query::{ListVersions, VersionFound};
use proxy::rules::access::AccessRecords;
use proxy::rules::object_acl;
use proxy::swift::exposure::{self, PublicGrant};
use serde::{Deserialize, Serialize};
use store::{Bucket, BucketInfo, StoreError};
use tokio::time::{Duration, Instant};
use ts_rs::TS;

use crate::api::AdminParts;
use crate::api::handlers::{Answer, Parts, bucket_page, context, named_bucket, parse_version, version_text};
use crate::api::refusal::Document;

pub(super) const CONCURRENT_QUERIES: usize = 16;
/// A page ends early after this, so that an unavailable shard cannot make the request time out.
const PAGE_TIME: Duration = Duration::from_secs(5);
const VERSIONS_PER_PAGE: usize = 1000;

/// `GET /v1/access/public`
#[derive(Debug, Default, Serialize, Deserialize, TS)]
pub struct PublicBuckets {
    /// Buckets that are known to be private are left out.
    pub buckets: Vec<PublicBucket>,
    /// The next page's `after`.
    pub next: Option<u64>,
}

/// A bucket that is or may be public.
#[derive(Debug, Serialize, Deserialize, TS)]
pub struct PublicBucket {
    /// Its name.
    pub bucket: String,
    /// Its project's id.
    pub project: String,
    /// What it grants to anybody.
    pub grants: Vec<PublicGrant>,
    /// Whether objects can be public through their own ACLs.
    pub object_acls: bool,
    /// Why it could not be checked.
    pub error: Option<String>,
}

#[derive(Deserialize)]
pub(in crate::api) struct Position {
    after: Option<u64>,
}

pub(in crate::api) async fn buckets(State(parts): Parts, Query(position): Query<Position>) -> Answer<PublicBuckets> {
    let (infos, next) = bucket_page(&parts, position.after.map(BucketId)).await?;
    let records = AccessRecords::new(parts.store.clone());
    let deadline = Instant::now() + PAGE_TIME;
    let mut page = PublicBuckets {
        buckets: Vec::new(),
        next: next.map(|id| id.0),
    };
    for batch in infos.chunks(CONCURRENT_QUERIES) {
        let lines = join_all(batch.iter().map(|info| check(&parts, &records, info))).await;
        page.buckets.extend(lines.into_iter().flatten());
        if Instant::now() >= deadline {
            page.next = batch.last().map(|info| info.id.0);
            break;
        }
    }
    Ok(Json(page))
}

async fn check(parts: &AdminParts, records: &AccessRecords, info: &BucketInfo) -> Option<PublicBucket> {
    let bucket = Bucket {
        info: info.clone().into(),
    };
    let (found, error) = match exposure::of(records, &context(parts, &info.project), &bucket).await {
        Ok(found) if found.object_acls || !found.grants.is_empty() => (found, None),
        Ok(_) | Err(StoreError::NoSuchBucket) => return None,
        Err(error) => (Default::default(), Some(error.to_string())),
    };
    Some(PublicBucket {
        bucket: info.name.clone(),
        project: info.project.clone(),
        grants: found.grants,
        object_acls: found.object_acls,
        error,
    })
}

/// `POST /v1/access/public-objects`
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FindPublicObjects {
    /// The bucket's name.
    pub bucket: String,
    /// Its project, if the name is not global.
    pub project: Option<String>,
    /// The previous page's `next`.
    pub after: Option<Cursor>,
}

/// A key and a version id.
#[derive(Debug, Serialize, Deserialize)]
pub struct Cursor(Vec<u8>, String);

/// The response to [`FindPublicObjects`].
#[derive(Debug, Serialize, Deserialize)]
pub struct PublicObjects {
    /// The versions of this page that have a public ACL.
    pub objects: Vec<PublicObject>,
    /// Null on the last page.
    pub next: Option<Cursor>,
}

/// An object version with a public ACL.
#[derive(Debug, Serialize, Deserialize)]
pub struct PublicObject {
    /// Its key.
    pub key: String,
    /// Its version id.
    pub version: String,
    /// What the public groups have, such as `READ`.
    pub permissions: Vec<String>,
}

pub(in crate::api) async fn objects(
    State(parts): Parts,
    Document(wanted): Document<FindPublicObjects>,
) -> Answer<PublicObjects> {
    let bucket = named_bucket(&parts, &wanted.bucket, wanted.project.as_deref()).await?;
    let mut list = ListVersions {
        limit: VERSIONS_PER_PAGE,
        ..ListVersions::default()
    };
    if let Some(Cursor(key, version)) = wanted.after {
        (list.after, list.after_version) = (Some(key), Some(parse_version(&version)?));
    }
    let page = parts
        .store
        .list_versions(&context(&parts, &bucket.info.project), &bucket, list)
        .await?;
    let next = page.entries.last().filter(|_| page.more).map(|(key, version)| {
        let seq = match version {
            VersionFound::Object { object, .. } => object.seq,
            VersionFound::Marker { marker, .. } => marker.seq,
        };
        Cursor(key.clone(), version_text(seq, false))
    });
    let objects = page.entries.iter().filter_map(public_object).collect();
    Ok(Json(PublicObjects { objects, next }))
}

fn public_object((key, version): &(Vec<u8>, VersionFound)) -> Option<PublicObject> {
    let VersionFound::Object { object, .. } = version else {
        return None;
    };
    let acl = object_acl::read(&object.extensions).filter(Acl::is_public)?;
    let grants = acl.grants.iter().filter(|grant| grant.grantee.is_public());
    Some(PublicObject {
        key: String::from_utf8_lossy(key).into_owned(),
        version: object.version_id(),
        permissions: grants.map(|grant| grant.permission.as_str().to_owned()).collect(),
    })
}
