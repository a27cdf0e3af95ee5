//! Requests to S3 and Swift. Names come in the query, because browsers resolve `..` in a path even when it is encoded.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use http::{HeaderValue, header};
use identity::token::TokenContext;
use proxy::s3::Authenticated;
use serde::Deserialize;
use store::{RequestContext, RequestId};

use crate::call::{Call, api_request, read_document};
use crate::error::{Error, Result};
use crate::query::{Query, encode};
use crate::{ConsoleParts, headers};

const DEADLINE: Duration = Duration::from_secs(20);

const S3_REQUEST_HEADERS: &[&str] = &["content-", "expires", "if-", "range", "x-amz-", "x-robots-tag"];
const S3_RESPONSE_HEADERS: &[&str] = &[
    "accept-ranges",
    "content-length",
    "content-range",
    "content-type",
    "etag",
    "last-modified",
    "retry-after",
    "x-amz-",
    "x-halo-stored-",
];
/// Browsers add a `Cache-Control` of their own to requests, which must not be stored with an object.
const STORED_CACHE_CONTROL: &str = "x-halo-stored-cache-control";
/// An object's standard headers, and the names under which the page gets them without the browser acting on them.
const STORED_HEADERS: [(&str, &str); 7] = [
    ("cache-control", STORED_CACHE_CONTROL),
    ("content-disposition", "x-halo-stored-content-disposition"),
    ("content-encoding", "x-halo-stored-content-encoding"),
    ("content-language", "x-halo-stored-content-language"),
    ("content-type", "x-halo-stored-content-type"),
    ("expires", "x-halo-stored-expires"),
    ("x-robots-tag", "x-halo-stored-x-robots-tag"),
];

const SWIFT_REQUEST_HEADERS: &[&str] = &[
    "x-account-meta-quota-",
    "x-account-quota-",
    "x-container-meta-quota-",
    "x-remove-account-meta-quota-",
    "x-remove-account-quota-",
    "x-remove-container-meta-quota-",
];
const SWIFT_RESPONSE_HEADERS: &[&str] = &[
    "x-account-bytes-used",
    "x-account-container-count",
    "x-account-meta-quota-",
    "x-account-object-count",
    "x-account-quota-",
    "x-container-bytes-used",
    "x-container-meta-quota-",
    "x-container-object-count",
];

/// `/bucket`. An empty name or a slash would address something else.
pub(crate) fn bucket_path(bucket: &str) -> Result<String> {
    if bucket.is_empty() || bucket.contains('/') {
        return Err(Error::bad_request(
            "A bucket's name cannot be empty or contain a slash.",
        ));
    }
    Ok(format!("/{}", encode(bucket)))
}

/// `/bucket/key`.
pub(crate) fn object_path(bucket: &str, key: &str) -> Result<String> {
    if key.is_empty() {
        return Err(Error::bad_request("An object's key cannot be empty."));
    }
    Ok(format!("{}/{}", bucket_path(bucket)?, encode(key)))
}

pub(crate) async fn send_s3(parts: &ConsoleParts, user: &Arc<TokenContext>, mut request: Request) -> Response {
    request.extensions_mut().insert(Authenticated(user.clone()));
    parts.s3.clone().serve(request).await.map(Body::new)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct S3Error {
    pub(crate) code: String,
    #[serde(default)]
    pub(crate) message: String,
}

impl S3Error {
    pub(crate) async fn read(response: Response) -> Option<Self> {
        quick_xml::de::from_reader(&*read_document(response.into_body()).await.ok()?).ok()
    }
}

pub(crate) async fn s3(call: &Call, body: Body) -> Result<Response> {
    let head = &call.head;
    let mut query = Query::parse(&head.uri)?;
    let key = query.take("key");
    let path = match &key {
        Some(key) => object_path(&query.require("bucket")?, key)?,
        None => query
            .take("bucket")
            .map_or(Ok("/".to_owned()), |bucket| bucket_path(&bucket))?,
    };
    let mut request = api_request(
        head,
        head.method.clone(),
        &format!("{path}?{}", query.encode_rest()),
        body,
    )?;
    *request.headers_mut() = headers::select(&head.headers, S3_REQUEST_HEADERS);
    if let Some(value) = head.headers.get(STORED_CACHE_CONTROL) {
        request.headers_mut().insert(header::CACHE_CONTROL, value.clone());
    }
    let mut response = send_s3(&call.console.parts, &call.user.context, request).await;
    if key.is_some() && head.method.is_safe() && response.status().is_success() {
        let headers = response.headers_mut();
        for (name, renamed) in STORED_HEADERS {
            if let Some(value) = headers.remove(name) {
                headers.insert(renamed, value);
            }
        }
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/octet-stream"),
        );
    }
    Ok(headers::relay(response, S3_RESPONSE_HEADERS))
}

/// Quotas and usage, which only Swift's API has. Its other headers include the keys of temporary URLs.
pub(crate) async fn swift(call: &Call) -> Result<Response> {
    let mut query = Query::parse(&call.head.uri)?;
    let container = query.take("container").map(|name| bucket_path(&name)).transpose()?;
    query.finish()?;
    let path = format!("/v1/AUTH_{}{}", encode(call.project()?), container.unwrap_or_default());
    let request = call.with_token(&path, SWIFT_REQUEST_HEADERS, Body::empty())?;
    let response = call.console.parts.swift.clone().serve(request).await;
    Ok(headers::relay(response.map(Body::new), SWIFT_RESPONSE_HEADERS))
}

pub(crate) fn store_context(parts: &ConsoleParts, project: &str) -> RequestContext {
    RequestContext::new(
        RequestId::new(parts.clock.now_ms(), parts.rng.u128()),
        project.to_owned(),
        DEADLINE,
    )
}
