//! CON-3: a request for a feature that this edge does not implement is refused; the feature is never silently ignored.

use http::{HeaderMap, Method};
use s3s::S3Result;

use super::errors::{invalid_argument, is_forbidden_in_xml, not_implemented};
use super::interpret::OVERRIDES;
use super::query::Query;
use super::{acl, lock, replica};

/// Headers that change what a request means, by the beginning of their names; of them only a new version's lock is implemented.
/// The known encryption headers have been taken out before.
const HEADERS: [&str; 15] = [
    "x-amz-server-side-encryption",
    "x-amz-copy-source-server-side-encryption",
    "x-amz-object-lock-",
    "x-amz-mfa",
    "x-amz-request-payer",
    "x-amz-write-offset-bytes",
    "x-amz-if-",
    "x-amz-rename-",
    "x-amz-delete-if-",
    "x-amz-create-session-mode",
    "x-amz-fwd-",
    "x-amz-request-route",
    "x-amz-outpost-id",
    "x-amz-object-annotation",
    "content-range",
];

/// Every sub-resource of S3, with the methods on a bucket and on an object for which s3s finds an operation. Others
/// would be taken for the plain operation: `DELETE /bucket?policyStatus` must not delete the bucket.
const SUBRESOURCES: [(&str, &str, &str); 43] = [
    ("abac", "", ""),
    ("accelerate", "GET PUT", ""),
    ("acl", "GET PUT", "GET PUT"),
    ("analytics", "GET PUT DELETE", ""),
    ("annotation", "", ""),
    ("append", "", ""),
    ("attributes", "", "GET"),
    ("cors", "GET PUT DELETE", ""),
    ("delete", "POST", ""),
    ("encryption", "GET PUT DELETE", ""),
    ("intelligent-tiering", "GET PUT DELETE", ""),
    ("inventory", "GET PUT DELETE", ""),
    ("legal-hold", "", "GET PUT"),
    ("lifecycle", "GET PUT DELETE", ""),
    ("location", "GET", ""),
    ("logging", "GET PUT", ""),
    ("metadataAnnotationTable", "", ""),
    ("metadataConfiguration", "", ""),
    ("metadataInventoryTable", "", ""),
    ("metadataJournalTable", "", ""),
    ("metadataTable", "GET POST DELETE", ""),
    ("metrics", "GET PUT DELETE", ""),
    ("notification", "GET PUT", ""),
    ("object-lock", "GET PUT", ""),
    ("ownershipControls", "GET PUT DELETE", ""),
    ("policy", "GET PUT DELETE", ""),
    ("policyStatus", "GET", ""),
    ("publicAccessBlock", "GET PUT DELETE", ""),
    ("renameObject", "", ""),
    ("replication", "GET PUT DELETE", ""),
    ("requestPayment", "GET PUT", ""),
    ("restore", "", "POST"),
    ("retention", "", "GET PUT"),
    ("select", "", "POST"),
    ("session", "GET", ""),
    ("tagging", "GET PUT DELETE", "GET PUT DELETE"),
    ("torrent", "", "GET"),
    ("uploadId", "", "GET PUT POST DELETE"),
    ("uploads", "GET", "POST"),
    ("versioning", "GET PUT", ""),
    ("versions", "GET", ""),
    ("website", "GET PUT DELETE", ""),
    ("x-amz-append-position", "", ""),
];

/// Other parameters that s3s reads: which part of a listing is wanted, which version, which way of an operation.
const PARAMETERS: [&str; 24] = [
    "bucket-region",
    "continuation-token",
    "delimiter",
    "encoding-type",
    "events",
    "fetch-owner",
    "id",
    "key-marker",
    "list-type",
    "marker",
    "max-buckets",
    "max-directory-buckets",
    "max-keys",
    "max-parts",
    "max-uploads",
    "part-number-marker",
    "partNumber",
    "prefix",
    "select-type",
    "start-after",
    "upload-id-marker",
    "version-id-marker",
    "versionId",
    "x-id",
];

/// Whether s3s parses a parameter as a number or a flag. Its error repeats the value.
fn is_parsed(name: &str) -> bool {
    name.starts_with("max-") || ["fetch-owner", "part-number-marker", "partNumber"].contains(&name)
}

/// All parameters that are read once a request's signature is verified, but for headers that travel as such. Others are
/// dropped before anybody reads them (SEC-1).
pub fn parameters() -> impl Iterator<Item = &'static str> {
    let subresources = SUBRESOURCES.iter().map(|(name, _, _)| *name);
    let overrides = OVERRIDES.map(|(name, _)| name);
    subresources.chain(overrides).chain(PARAMETERS)
}

/// Whether a parameter is read.
pub(crate) fn is_read(name: &str) -> bool {
    parameters().any(|known| known == name) || name.to_ascii_lowercase().starts_with("x-amz-")
}

/// Refuses what is not implemented.
pub(crate) fn check(method: &Method, has_key: bool, query: &Query, headers: &HeaderMap) -> S3Result<()> {
    subresources(method, has_key, query)?;
    let is_garbled = |(name, value): &(&str, &str)| is_parsed(name) && value.contains(is_forbidden_in_xml);
    if let Some((name, _)) = query.pairs().find(is_garbled) {
        return Err(invalid_argument(format!("{name} contains a control character.")));
    }
    let may_lock = writes_version(method, has_key, query);
    let may_replicate = match *method {
        Method::PUT => may_lock && !headers.contains_key("x-amz-copy-source"),
        Method::GET => query.has("versioning"),
        _ => false,
    };
    for name in headers
        .keys()
        .filter(|name| !(may_lock && lock::HEADERS.contains(&name.as_str())))
        .filter(|name| !(may_replicate && *name == replica::HEADER))
    {
        if HEADERS.iter().any(|refused| name.as_str().starts_with(refused)) {
            return Err(not_implemented(name.as_str()));
        }
    }
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    if text("x-amz-bucket-object-lock-enabled").is_some_and(|value| !value.eq_ignore_ascii_case("false"))
        && !creates_bucket(method, has_key, query)
    {
        return Err(not_implemented("x-amz-bucket-object-lock-enabled"));
    }
    if text("x-amz-object-ownership").is_some_and(|value| value != "BucketOwnerEnforced")
        && !creates_bucket(method, has_key, query)
    {
        return Err(not_implemented("x-amz-object-ownership"));
    }
    if text("x-amz-bucket-namespace").is_some_and(|value| !["", "global"].contains(&value)) {
        return Err(not_implemented("x-amz-bucket-namespace"));
    }
    // PutBucketAcl and PutObjectAcl report a missing bucket first.
    if !query.has("acl") {
        acl::check_headers(headers)?;
    }
    Ok(())
}

/// Whether a parameter names a sub-resource.
pub(crate) fn is_subresource(name: &str) -> bool {
    SUBRESOURCES.iter().any(|row| row.0 == name)
}

/// Whether a request makes a bucket.
pub(crate) fn creates_bucket(method: &Method, has_key: bool, query: &Query) -> bool {
    *method == Method::PUT && !has_key && !query.pairs().any(|(name, _)| is_subresource(name))
}

/// PutObject, CopyObject, and the start and end of a multipart upload.
fn writes_version(method: &Method, has_key: bool, query: &Query) -> bool {
    let is_plain = || !query.pairs().any(|(name, _)| is_subresource(name));
    has_key && (*method == Method::POST || *method == Method::PUT && is_plain())
}

/// The same, and the parts of an upload.
pub(crate) fn writes_data(method: &Method, has_key: bool, query: &Query) -> bool {
    writes_version(method, has_key, query) || *method == Method::PUT && query.has("uploadId")
}

fn subresources(method: &Method, has_key: bool, query: &Query) -> S3Result<()> {
    for (name, _) in query.pairs() {
        let Some((_, bucket, object)) = SUBRESOURCES.iter().find(|row| row.0 == name) else {
            continue;
        };
        let methods = if has_key { object } else { bucket };
        if !methods.split(' ').any(|allowed| allowed == method.as_str()) && *method != Method::HEAD {
            return Err(not_implemented(name));
        }
    }
    if *method == Method::PUT && has_key && query.has("uploadId") != query.has("partNumber") {
        return Err(invalid_argument("This operation takes both partNumber and uploadId."));
    }
    Ok(())
}

#[cfg(test)]
#[path = "refuse_tests.rs"]
mod tests;
