//! What S3 does not tell about buckets: their sizes, whether they are public, and whether an encryption key exists.

use std::sync::Arc;

use axum::Json;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, stream};
use identity::policy::{self, Action, Target};
use identity::token::TokenSource;
use proxy::rules::access::AccessRecords;
use proxy::swift::exposure::{self, BucketExposure};
use serde_json::{Value, json};
use store::EncryptionMethod;
use store::{Bucket, BucketInfo, BucketState, RequestContext, Store, StoreError};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::query::Query;
use crate::storage::store_context;

const PAGE: usize = 1000;
const BUCKETS_MAX: usize = 100_000;
const CHECKS_AT_ONCE: usize = 16;

async fn of_project(store: &Store, context: &RequestContext, prefix: &str) -> Result<Vec<BucketInfo>> {
    let (mut buckets, mut after) = (Vec::new(), None);
    for _ in 0..BUCKETS_MAX / PAGE {
        let (page, more) = store.list_buckets(context, after, prefix.to_owned(), PAGE).await?;
        after = page.last().map(|info| info.name.clone());
        buckets.extend(page.into_iter().filter(|info| info.state == BucketState::Active));
        if !more {
            return Ok(buckets);
        }
    }
    Err(Error::bad_request(format!(
        "The console lists at most {BUCKETS_MAX} buckets. Use an S3 client for this project."
    )))
}

/// The project's buckets with the totals of their current and older versions, which Swift's listing adds up.
pub(crate) async fn list(call: &Call) -> Result<Response> {
    let parts = &call.console.parts;
    let context = store_context(parts, call.authorize(Action::S3ListBuckets)?);
    let mut buckets = Vec::new();
    for page in of_project(&parts.store, &context, "").await?.chunks(PAGE) {
        let totals = parts.store.totals(&context, page).await?;
        buckets.extend(page.iter().zip(totals).map(|(info, totals)| {
            json!({
                "name": info.name, "objects": totals.objects, "bytes": totals.bytes,
                "old_bytes": totals.noncurrent_bytes, "created_ms": info.created_ms,
            })
        }));
    }
    Ok(Json(json!({ "buckets": buckets })).into_response())
}

/// The project's buckets that are or may be public, in the admin API's format.
pub(crate) async fn public(call: &Call) -> Result<Response> {
    let parts = &call.console.parts;
    let context = store_context(parts, call.authorize(Action::S3ListBuckets)?);
    let mut query = Query::parse(&call.head.uri)?;
    let name = query.take("bucket");
    query.finish()?;
    let mut infos = of_project(&parts.store, &context, name.as_deref().unwrap_or_default()).await?;
    infos.retain(|info| name.as_ref().is_none_or(|name| *name == info.name));
    let checks = stream::iter(infos).map(|info| check(&call.console.access, &context, info));
    let buckets: Vec<Value> = checks
        .buffered(CHECKS_AT_ONCE)
        .filter_map(std::future::ready)
        .collect()
        .await;
    Ok(Json(json!({ "buckets": buckets })).into_response())
}

async fn check(records: &AccessRecords, context: &RequestContext, info: BucketInfo) -> Option<Value> {
    let bucket = Bucket { info: Arc::new(info) };
    let (mut found, error) = match exposure::of(records, context, &bucket).await {
        Ok(found) if found.grants.is_empty() && !found.object_acls => return None,
        Err(StoreError::NoSuchBucket) => return None,
        Ok(found) => (found, None),
        Err(_) => (
            BucketExposure::default(),
            Some("Its settings cannot be read right now."),
        ),
    };
    // The policy's text needs s3:GetBucketPolicy, which the policy may deny.
    for grant in &mut found.grants {
        grant.statement = None;
    }
    Some(json!({
        "bucket": bucket.info.name, "project": context.project, "grants": found.grants,
        "object_acls": found.object_acls, "error": error,
    }))
}

/// S3 accepts any name as a bucket's default key, and then refuses the uploads.
pub(crate) async fn check_key(call: &Call) -> Result<Response> {
    let parts = &call.console.parts;
    let context = store_context(parts, call.authorize(Action::S3WriteBucket)?);
    let wanted = EncryptionMethod::Kms {
        key_id: Query::parse(&call.head.uri)?.take("name"),
        context: None,
    };
    match parts.store.closest_method(&context, &wanted).await {
        Ok(method) if method == wanted => Ok(Json(()).into_response()),
        Ok(_) => Err(Error::bad_request(
            "This project has no key of that name. An administrator creates one with “halo admin keys create”.",
        )),
        Err(StoreError::Key(cause)) => Err(Error::bad_request(cause.to_string())),
        Err(other) => Err(other.into()),
    }
}

/// Keystone deletes a project and leaves its buckets, which no page can open afterwards.
pub(crate) async fn refuse_project_with_buckets(call: &Call, project: &str) -> Result<()> {
    let parts = &call.console.parts;
    let domain = parts.identity.domain_of(project).await?;
    let may_delete = domain.is_some_and(|domain| {
        policy::allowed(
            Action::IdentityWriteProject,
            Some(&call.user.context),
            &Target::domain(&domain),
        )
    });
    if may_delete
        && !of_project(&parts.store, &store_context(parts, project), "")
            .await?
            .is_empty()
    {
        return Err(Error::bad_request(
            "The project still has buckets. Delete them first, or disable the project.",
        ));
    }
    Ok(())
}
