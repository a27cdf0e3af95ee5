//! The storage policy that CreateBucket selects: in `x-amz-storage-class`, or after the region in the location constraint, as in
//! `us-east-1:ec-4-2`. Ceph's gateway uses that form for its placement targets, and it works for clients that cannot add a
//! header.

use s3s::dto::{BucketLocationConstraint, CreateBucketConfiguration, CreateBucketInput};
use s3s::{S3Error, S3Request, S3Result};
use store::{PolicyId, PolicyList};

use super::errors::{error_with, not_implemented};
use super::request::Caller;
use super::service::Edge;

/// The policy that the request names, if any.
///
/// # Errors
/// When the location is none, or a name is no policy's, or two differ.
pub(crate) fn asked(
    edge: &Edge,
    caller: &Caller,
    request: &S3Request<CreateBucketInput>,
) -> S3Result<Option<PolicyId>> {
    let policies = edge.store.policies();
    let location = location(request.input.create_bucket_configuration.as_ref())?;
    let in_location = in_location(&policies, &edge.region, location)?;
    let in_header = request.headers.get("x-amz-storage-class").map(|class| {
        let unknown = "No storage policy of this cluster has the name given as storage class";
        named(&policies, class.to_str().unwrap_or_default()).ok_or_else(|| error_with("InvalidStorageClass", unknown))
    });
    match (in_location, in_header.transpose()?) {
        (Some(one), Some(other)) if one != other => Err(invalid_location(
            "The location-constraint and the storage class name different storage policies",
        )),
        // SEC-1: who was only given a URL must not choose in how many copies the signer's data is kept.
        (Some(_), None) if !caller.is_signer => Err(error_with(
            "AccessDenied",
            "This signature does not cover the location-constraint: name the storage policy in a signed x-amz-storage-class",
        )),
        (one, other) => Ok(one.or(other)),
    }
}

fn location(configuration: Option<&CreateBucketConfiguration>) -> S3Result<&str> {
    let Some(configuration) = configuration else {
        return Ok("");
    };
    if configuration.bucket.is_some() || configuration.location.is_some() {
        return Err(not_implemented("directory buckets"));
    }
    let constraint = configuration.location_constraint.as_ref();
    Ok(constraint.map_or("", BucketLocationConstraint::as_str))
}

/// Any region will do, as in signatures: clients rarely know the name of a private cluster's region.
fn in_location(policies: &PolicyList, our_region: &str, location: &str) -> S3Result<Option<PolicyId>> {
    let (region, name) = match location.split_once(':') {
        Some((region, name)) => (region, Some(name)),
        None => (location, None),
    };
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if region != our_region && (!region.bytes().all(plain) || region.starts_with('-')) {
        return Err(invalid_location("The specified location-constraint is not valid"));
    }
    let unknown = "No storage policy of this cluster has the name after the colon in the location-constraint";
    match name {
        Some(name) => named(policies, name).map(Some).ok_or_else(|| invalid_location(unknown)),
        // A bucket keeps its policy for life, so a forgotten colon must not pass.
        None if region != our_region && policies.named(region).is_some() => Err(invalid_location(
            "The location-constraint is the name of a storage policy: write a colon before it",
        )),
        None => Ok(None),
    }
}

fn named(policies: &PolicyList, name: &str) -> Option<PolicyId> {
    match name.eq_ignore_ascii_case("STANDARD") {
        true => Some(PolicyId::default()),
        false => policies.id_of(name),
    }
}

fn invalid_location(message: &'static str) -> S3Error {
    error_with("InvalidLocationConstraint", message)
}
