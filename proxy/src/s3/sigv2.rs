//! Verifies version 2 signatures, which are off by default.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use http::request::Parts;
use sha1::Sha1;

use super::query::Query;

/// The parameters that a signature covers. Version 2 is older than the other sub-resources.
pub(crate) const SIGNED_PARAMETERS: [&str; 35] = [
    "accelerate",
    "acl",
    "analytics",
    "cors",
    "defaultObjectAcl",
    "delete",
    "inventory",
    "lifecycle",
    "location",
    "logging",
    "metrics",
    "notification",
    "object-lock",
    "partNumber",
    "policy",
    "replication",
    "requestPayment",
    "response-cache-control",
    "response-content-disposition",
    "response-content-encoding",
    "response-content-language",
    "response-content-type",
    "response-expires",
    "restore",
    "select",
    "select-type",
    "storageClass",
    "tagging",
    "torrent",
    "uploadId",
    "uploads",
    "versionId",
    "versioning",
    "versions",
    "website",
];

/// A signature, from the `Authorization` header or the query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SignedV2 {
    pub(crate) access_key: String,
    /// In base64.
    pub(crate) signature: String,
    /// The parameter `Expires` of a presigned URL.
    pub(crate) expires: Option<String>,
}

impl SignedV2 {
    /// Whether `secret` signed this request. `bucket` is the bucket that the host name selects.
    pub(crate) fn verifies(&self, request: &Parts, query: &Query, bucket: Option<&str>, secret: &str) -> bool {
        let path = request.uri.path();
        let resource = bucket.map_or_else(|| path.to_owned(), |bucket| format!("/{bucket}{path}"));
        // boto and the SDKs of its time end a bucket's path with a slash here, also when they send it without one.
        let is_bucket = resource.len() > 1 && resource.matches('/').count() == 1;
        let with_slash = is_bucket.then(|| format!("{resource}/"));
        let signature = BASE64.decode(&self.signature).unwrap_or_default();
        let mut resources = with_slash.into_iter().chain([resource]);
        resources.any(|resource| verifies(secret, &self.string_to_sign(request, query, &resource), &signature))
    }

    fn string_to_sign(&self, request: &Parts, query: &Query, resource: &str) -> Vec<u8> {
        let headers = &request.headers;
        let value = |name: &str| headers.get(name).map_or(&b""[..], http::HeaderValue::as_bytes);
        let date = match &self.expires {
            Some(expires) => expires.as_bytes(),
            None if headers.contains_key("x-amz-date") => &b""[..],
            None => value("date"),
        };
        let method = request.method.as_str().as_bytes();
        let mut text = [method, value("content-md5"), value("content-type"), date, b""].join(&b'\n');
        let names = headers.keys().map(http::HeaderName::as_str);
        let mut names: Vec<&str> = names.filter(|name| name.starts_with("x-amz-")).collect();
        names.sort_unstable();
        for name in names {
            text.extend([name.as_bytes(), b":", value(name).trim_ascii(), b"\n"].concat());
        }
        text.extend_from_slice(resource.as_bytes());
        let mut separator = '?';
        for name in SIGNED_PARAMETERS {
            for value in query.all(name) {
                let equals = if value.is_empty() { "" } else { "=" };
                text.extend(format!("{separator}{name}{equals}{value}").into_bytes());
                separator = '&';
            }
        }
        text
    }
}

/// Whether `signature` is that of `text`. Compares in constant time.
pub(crate) fn verifies(secret: &str, text: &[u8], signature: &[u8]) -> bool {
    let key = Hmac::<Sha1>::new_from_slice(secret.as_bytes()).expect("HMAC takes keys of any length");
    key.chain_update(text).verify_slice(signature).is_ok()
}
