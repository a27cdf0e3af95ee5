//! Buckets: made, listed, looked at, deleted.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use s3s::dto::{self, BucketLocationConstraint, CreateBucketConfiguration};
use s3s::path::check_bucket_name;
use s3s::{S3Error, S3Request, S3Response, S3Result};
use store::{BucketInfo, Created, PolicyId};

use super::errors::{error, error_with, from_store, invalid_argument, not_implemented};
use super::guard;
use super::names::{owner, timestamp};
use super::request::Caller;
use super::service::Edge;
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
    let caller = Caller::of(&request, "ListBuckets")?;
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
    };
    Ok(S3Response::new(dto::ListBucketsOutput {
        buckets: Some(found.into_iter().map(shown).collect()),
        continuation_token: next.map(|name| BASE64.encode(name)),
        owner: Some(owner(caller.project(), caller.display_name())),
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
    loop {
        let want = PAGE.min(limit - found.len());
        let round = edge
            .store
            .list_buckets(&caller.cx, after.take(), prefix.clone(), want)
            .await;
        let (buckets, more) = round.map_err(from_store)?;
        after = buckets.last().filter(|_| more).map(|last| last.name.clone());
        found.extend(buckets.into_iter().filter(|bucket| check_bucket_name(&bucket.name)));
        if after.is_none() || found.len() >= limit {
            return Ok((found, after));
        }
    }
}

/// The name of a storage policy behind the region, as in `us-east-1:ec-4-2`. Ceph's gateway has that form for its placement
/// targets, and clients can send it that have no option for a header.
///
/// Any region will do, as in signatures: clients rarely know the name of a private cluster's region.
fn policy_in_location(configuration: Option<&CreateBucketConfiguration>) -> S3Result<Option<&str>> {
    let Some(configuration) = configuration else {
        return Ok(None);
    };
    if configuration.bucket.is_some() || configuration.location.is_some() {
        return Err(not_implemented("directory buckets"));
    }
    let location = configuration.location_constraint.as_ref();
    let location = location.map_or("", BucketLocationConstraint::as_str);
    let (region, policy) = match location.split_once(':') {
        Some((region, policy)) => (region, Some(policy)),
        None => (location, None),
    };
    if !guard::is_region(&region.to_ascii_lowercase()) {
        return Err(invalid_location("The specified location-constraint is not valid"));
    }
    Ok(policy)
}

fn invalid_location(message: &'static str) -> S3Error {
    error_with("InvalidLocationConstraint", message)
}

/// Names that AWS refuses beyond what s3s checks: dashes beside dots, and what AWS keeps for itself.
fn reserved(name: &str) -> bool {
    const BEGINNINGS: [&str; 3] = ["xn--", "sthree-", "amzn-s3-demo-"];
    const ENDS: [&str; 5] = ["-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3"];
    [".-", "-.", ".."].iter().any(|pair| name.contains(pair))
        || BEGINNINGS.iter().any(|beginning| name.starts_with(beginning))
        || ENDS.iter().any(|end| name.ends_with(end))
}

/// `STANDARD` is the default policy; every other goes by its own name.
fn policy_named(edge: &Edge, name: &str) -> Option<PolicyId> {
    match name {
        "STANDARD" => Some(PolicyId::default()),
        _ => edge.store.policies().named(name).map(|policy| policy.id()),
    }
}

/// The storage policy that CreateBucket names, in its location constraint or in `x-amz-storage-class`.
fn asked_policy(edge: &Edge, request: &S3Request<dto::CreateBucketInput>) -> S3Result<Option<PolicyId>> {
    let by_location = policy_in_location(request.input.create_bucket_configuration.as_ref())?.map(|name| {
        let unknown = "No storage policy of this cluster has the name behind the colon of the location-constraint";
        policy_named(edge, name).ok_or_else(|| invalid_location(unknown))
    });
    let by_class = request.headers.get("x-amz-storage-class").map(|class| {
        let unknown = "No storage policy of this cluster has the name given as storage class";
        policy_named(edge, class.to_str().unwrap_or_default()).ok_or_else(|| error_with("InvalidStorageClass", unknown))
    });
    match (by_location.transpose()?, by_class.transpose()?) {
        (Some(one), Some(other)) if one != other => Err(invalid_location(
            "The location-constraint and the storage class name different storage policies",
        )),
        (one, other) => Ok(one.or(other)),
    }
}

/// CreateBucket.
pub(crate) async fn create(
    edge: &Edge,
    request: S3Request<dto::CreateBucketInput>,
) -> S3Result<S3Response<dto::CreateBucketOutput>> {
    let caller = Caller::of(&request, "CreateBucket")?;
    let policy = asked_policy(edge, &request)?;
    let name = request.input.bucket;
    if reserved(&name) {
        return Err(error("InvalidBucketName"));
    }
    let (bucket, created) = edge
        .store
        .create_bucket_under(&caller.cx, &name, true, policy.unwrap_or_default())
        .await
        .map_err(from_store)?;
    if policy.is_some_and(|policy| policy != bucket.info.policy) {
        return Err(error("BucketAlreadyOwnedByYou"));
    }
    if created == Created::AlreadyOwned && &*edge.region != DEFAULT_REGION {
        return Err(error("BucketAlreadyOwnedByYou"));
    }
    Ok(S3Response::new(dto::CreateBucketOutput {
        location: Some(format!("/{name}")),
    }))
}

/// HeadBucket.
pub(crate) async fn head(
    edge: &Edge,
    request: S3Request<dto::HeadBucketInput>,
) -> S3Result<S3Response<dto::HeadBucketOutput>> {
    let caller = Caller::of(&request, "HeadBucket")?;
    edge.bucket(&caller, &request.input.bucket).await?;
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
    let caller = Caller::of(&request, "DeleteBucket")?;
    let bucket = edge.bucket(&caller, &request.input.bucket).await?;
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
    request: S3Request<dto::GetBucketLocationInput>,
) -> S3Result<S3Response<dto::GetBucketLocationOutput>> {
    let caller = Caller::of(&request, "GetBucketLocation")?;
    edge.bucket(&caller, &request.input.bucket).await?;
    let region = (&*edge.region != DEFAULT_REGION).then(|| BucketLocationConstraint::from(edge.region.to_string()));
    Ok(S3Response::new(dto::GetBucketLocationOutput {
        location_constraint: region,
    }))
}
