//! The operations that create, list, inspect and delete buckets.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use s3s::dto::{self, BucketLocationConstraint};
use s3s::path::check_bucket_name;
use s3s::{S3Request, S3Response, S3Result};
use store::{BucketInfo, Created, ShardId};

use super::errors::{error, error_with, from_store, invalid_argument};
use super::names::{owner, timestamp};
use super::request::Caller;
use super::service::Edge;
use super::{acl, lock, policies, tagging};
use crate::bucket_deletion::delete_bucket;

/// The region whose name is no location constraint, and in which making one's own bucket again succeeds.
const DEFAULT_REGION: &str = "us-east-1";
/// The largest page a client may ask for (AWS).
const BUCKETS_MAX: i32 = 10_000;
/// Buckets asked for in one round.
const PAGE: usize = 1000;

/// ListBuckets.
pub(crate) async fn list(
    edge: &Edge,
    request: S3Request<dto::ListBucketsInput>,
) -> S3Result<S3Response<dto::ListBucketsOutput>> {
    let caller = Caller::of(&request)?;
    let input = request.input;
    let limit = match input.max_buckets {
        None => usize::MAX,
        Some(max @ 1..=BUCKETS_MAX) => usize::try_from(max).unwrap_or(PAGE),
        Some(_) => {
            return Err(invalid_argument(
                "Argument max-buckets must be an integer between 1 and 10000",
            ));
        }
    };
    let after = input.continuation_token.as_deref().map(read_token).transpose()?;
    let elsewhere = input
        .bucket_region
        .as_ref()
        .is_some_and(|region| region.as_str() != &*edge.region);
    let prefix = input.prefix.clone().unwrap_or_default();
    let (found, next) = if elsewhere {
        (Vec::new(), None)
    } else {
        page(edge, &caller, after, prefix, limit).await?
    };
    let paged = input.max_buckets.is_some();
    let shown = |bucket: BucketInfo| dto::Bucket {
        bucket_region: paged.then(|| edge.region.to_string()),
        creation_date: Some(timestamp(bucket.created_ms)),
        name: Some(bucket.name),
        bucket_arn: None,
    };
    Ok(S3Response::new(dto::ListBucketsOutput {
        buckets: Some(found.into_iter().map(shown).collect()),
        continuation_token: next.map(|name| BASE64.encode(name)),
        owner: caller
            .principal
            .as_ref()
            .map(|own| owner(&own.project, &own.display_name)),
        prefix: input.prefix,
    }))
}

fn read_token(token: &str) -> S3Result<String> {
    let name = BASE64
        .decode(token)
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok());
    name.ok_or_else(|| invalid_argument("The continuation token provided is incorrect"))
}

/// At most `limit` buckets, gathered from as many rounds as that takes, and the name after which there may be more.
/// Containers whose names S3 cannot open are made over Swift, and are left out.
async fn page(
    edge: &Edge,
    caller: &Caller,
    mut after: Option<String>,
    prefix: String,
    limit: usize,
) -> S3Result<(Vec<BucketInfo>, Option<String>)> {
    let mut found: Vec<BucketInfo> = Vec::new();
    let scope = caller.principal.as_ref().and_then(|own| own.identity.scope.as_ref());
    loop {
        let want = PAGE.min(limit - found.len());
        let round = edge
            .store
            .list_buckets(&caller.cx, after.take(), prefix.clone(), want)
            .await;
        let (buckets, more) = round.map_err(from_store)?;
        after = buckets.last().filter(|_| more).map(|last| last.name.clone());
        let is_in_scope = |name: &str| scope.is_none_or(|scope| scope.covers_bucket(name, true));
        let is_shown = |bucket: &BucketInfo| check_bucket_name(&bucket.name) && is_in_scope(&bucket.name);
        found.extend(buckets.into_iter().filter(is_shown));
        if after.is_none() || found.len() >= limit {
            return Ok((found, after));
        }
    }
}

/// Names that AWS refuses beyond what s3s checks: dashes beside dots, and what AWS keeps for itself.
fn reserved(name: &str) -> bool {
    const BEGINNINGS: [&str; 3] = ["xn--", "sthree-", "amzn-s3-demo-"];
    const ENDS: [&str; 5] = ["-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3"];
    [".-", "-.", ".."].iter().any(|pair| name.contains(pair))
        || BEGINNINGS.iter().any(|beginning| name.starts_with(beginning))
        || ENDS.iter().any(|end| name.ends_with(end))
}

/// Whether CreateBucket accepts the name.
#[must_use]
pub fn is_new_bucket_name(name: &str) -> bool {
    check_bucket_name(name) && !reserved(name)
}

/// CreateBucket.
pub(crate) async fn create(
    edge: &Edge,
    request: S3Request<dto::CreateBucketInput>,
) -> S3Result<S3Response<dto::CreateBucketOutput>> {
    let caller = Caller::of(&request)?;
    let policy = policies::asked(edge, &caller, &request)?;
    let name = request.input.bucket;
    if reserved(&name) {
        return Err(error("InvalidBucketName"));
    }
    let tags = tagging::of_new_bucket(&caller)?;
    if !tags.is_empty() && !caller.is_signer {
        return Err(error_with(
            "AccessDenied",
            "This signature does not cover the tags in the body: set them with PutBucketTagging",
        ));
    }
    let settings = acl::for_new_bucket(edge, &caller, &request.headers).await?;
    let has_lock = request.input.object_lock_enabled_for_bucket == Some(true);
    if has_lock {
        edge.store
            .check_upgraded(&caller.cx, ShardId::SYSTEM)
            .await
            .map_err(from_store)?;
    }
    let (bucket, mut created) = edge
        .access
        .create_bucket(&caller.cx, &name, true, policy.unwrap_or_default(), settings.clone())
        .await
        .map_err(from_store)?;
    if policy.is_some_and(|policy| policy != bucket.info.policy) {
        let its = edge.store.policies().name_of(bucket.info.policy);
        let text = format!("You already own this bucket, and it keeps its storage policy {its}");
        return Err(error_with("BucketAlreadyOwnedByYou", text));
    }
    if created == Created::AlreadyOwned {
        acl::check_existing(edge, &caller, &bucket, &settings).await?;
    }
    if has_lock {
        created = lock::enable_at_creation(edge, &caller, &bucket, created).await?;
    }
    if created == Created::AlreadyOwned && &*edge.region != DEFAULT_REGION {
        return Err(error("BucketAlreadyOwnedByYou"));
    }
    if !tags.is_empty() {
        tagging::set_first(edge, &caller, &bucket, &tags).await?;
    }
    Ok(S3Response::new(dto::CreateBucketOutput {
        location: Some(format!("/{name}")),
        bucket_arn: None,
    }))
}

/// HeadBucket.
pub(crate) async fn head(
    edge: &Edge,
    _: S3Request<dto::HeadBucketInput>,
) -> S3Result<S3Response<dto::HeadBucketOutput>> {
    let output = dto::HeadBucketOutput {
        bucket_region: Some(edge.region.to_string()),
        ..Default::default()
    };
    Ok(S3Response::new(output))
}

/// DeleteBucket.
pub(crate) async fn delete(
    edge: &Edge,
    request: S3Request<dto::DeleteBucketInput>,
) -> S3Result<S3Response<dto::DeleteBucketOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let deleted = delete_bucket(&edge.store, &caller.cx, &bucket).await;
    deleted.map_err(from_store)?;
    Ok(S3Response::with_status(
        dto::DeleteBucketOutput {},
        http::StatusCode::NO_CONTENT,
    ))
}

/// GetBucketLocation.
pub(crate) async fn location(
    edge: &Edge,
    _: S3Request<dto::GetBucketLocationInput>,
) -> S3Result<S3Response<dto::GetBucketLocationOutput>> {
    let region = (&*edge.region != DEFAULT_REGION).then(|| BucketLocationConstraint::from(edge.region.to_string()));
    Ok(S3Response::new(dto::GetBucketLocationOutput {
        location_constraint: region,
    }))
}
