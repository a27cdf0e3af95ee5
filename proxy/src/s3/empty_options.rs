//! Options that clients send with an empty value when they want the default.
//!
//! These are lists of what may be dropped, because an empty copy source, condition, checksum, expected owner or version id must
//! not turn a guarded request into an unguarded one (SEC-1).

use http::{HeaderMap, HeaderName};

use super::query::Query;
use super::stored_headers;

const HEADERS: [&str; 22] = [
    "range",
    "x-amz-acl",
    "x-amz-bucket-object-lock-enabled",
    "x-amz-bypass-governance-retention",
    "x-amz-checksum-algorithm",
    "x-amz-checksum-mode",
    "x-amz-checksum-type",
    "x-amz-max-parts",
    "x-amz-metadata-directive",
    "x-amz-mfa",
    "x-amz-object-ownership",
    "x-amz-optional-object-attributes",
    "x-amz-part-number-marker",
    "x-amz-request-payer",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-security-token",
    "x-amz-storage-class",
    "x-amz-tagging",
    "x-amz-tagging-directive",
    "x-amz-website-redirect-location",
    "x-delete-after",
    store::DELETE_AT,
];
const HEADER_PREFIXES: [&str; 4] = [
    "x-amz-copy-source-server-side-encryption",
    "x-amz-grant-",
    "x-amz-object-lock-",
    "x-amz-server-side-encryption",
];
const PARAMETERS: [&str; 9] = [
    "bucket-region",
    "delimiter",
    "encoding-type",
    "fetch-owner",
    "max-buckets",
    "max-keys",
    "max-parts",
    "max-uploads",
    "part-number-marker",
];

/// Whether this header with an empty value means the same as no header.
pub(crate) fn is_optional_header(name: &str) -> bool {
    HEADERS.contains(&name)
        || stored_headers::STANDARD.contains(&name)
        || HEADER_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Removes them from a request whose signature has been verified.
pub(crate) fn remove(headers: &mut HeaderMap, query: &mut Query) {
    let empty = headers
        .iter()
        .filter(|(name, value)| value.as_bytes().trim_ascii().is_empty() && is_optional_header(name.as_str()));
    for name in empty.map(|(name, _)| name.clone()).collect::<Vec<HeaderName>>() {
        headers.remove(name);
    }
    // ListObjectVersions repeats an empty delimiter in its response.
    let repeated = query.has("versions").then_some("delimiter");
    let is_optional = |name: &str| PARAMETERS.contains(&name) || name.starts_with("response-");
    query.keep(|name, value| !value.is_empty() || !is_optional(name) || Some(name) == repeated);
}
