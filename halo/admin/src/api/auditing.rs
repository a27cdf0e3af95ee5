//! Audit logging for the admin API. Every endpoint that changes state is logged under its method and path.

use std::net::SocketAddr;

use audit::{AuditLog, Change, Importance, Trail};
use axum::body::{Body, HttpBody, to_bytes};
use axum::extract::{ConnectInfo, MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use identity::policy::Action;
use serde_json::Value;

use super::BODY_BYTES_MAX;
use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};
use crate::audit_search::filter::Filter;
use crate::audit_search::{self, Matches};

/// The endpoints that honour `dry_run`. Elsewhere the field must not disguise a change.
const PLANNING: [&str; 5] = [
    "/v1/apply",
    "/v1/devices/{id}/drain",
    "/v1/devices/{id}/replace",
    "/v1/imports/users",
    "/v1/ring/apply",
];

pub(super) async fn search(State(parts): Parts, Document(filter): Document<Filter>) -> Answer<Matches> {
    let filter = filter
        .checked()
        .map_err(|why| ApiError::new(StatusCode::BAD_REQUEST, why))?;
    Ok(axum::Json(
        audit_search::search(&parts, super::cluster(&parts)?, &filter).await,
    ))
}

/// Begins with the head of a request.
pub(super) fn begin(log: &AuditLog, action: Action, request: &Request) -> (Trail, Change) {
    let (method, path) = (request.method(), request.uri().path());
    // Their commands change nothing, and most send a request for each page.
    let importance = if matches!(
        path,
        "/v1/verify"
            | "/v1/lifecycle/dry-run"
            | "/v1/access/public-objects"
            | "/v1/access/explain"
            | "/v1/audit/search"
    ) {
        Importance::Routine
    } else {
        Importance::Important
    };
    if method.is_safe() || matches!(action, Action::ClusterRead | Action::ClusterOpen) || !log.wants(importance) {
        return (Trail::default(), Change::default());
    }
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
    let trail = log.trail("admin", None, peer.map(|peer| peer.0.ip()));
    let route = request
        .extensions()
        .get::<MatchedPath>()
        .map_or(path, MatchedPath::as_str);
    let mut change = trail.change(|| (format!("{method} {route}"), path.to_owned()));
    let parameters = request.uri().query().unwrap_or_default().split('&');
    change.describe_query(parameters.filter_map(|pair| pair.split_once('=')));
    (trail, change)
}

/// Runs the handler, and adds what the request and the response say.
pub(super) async fn run(change: &mut Change, request: Request, next: Next) -> Response {
    if !change.is_recorded() {
        return next.run(request).await;
    }
    let (head, body) = request.into_parts();
    let (body, document) = match peek(body).await {
        Ok(peeked) => peeked,
        Err(error) => return ApiError::new(StatusCode::BAD_REQUEST, error.to_string()).into_response(),
    };
    change.describe_request(&document);
    let route = head.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let is_apply = route == "/v1/apply";
    if document["root"] == true && route == "/v1/keys" {
        change.detail("root", true);
    }
    if route.starts_with("/v1/sso/") && document["value"].is_string() {
        change.detail("value", document["value"].clone());
    }
    if route == "/v1/prices/{from}" && document["prices"].is_object() {
        change.detail("prices", document["prices"].clone());
    }
    if document["dry_run"] == true && PLANNING.contains(&route) {
        change.detail("dry_run", true);
    }
    let (head, body) = next.run(Request::from_parts(head, body)).await.into_parts();
    match peek(body).await {
        Ok((body, document)) => {
            change.describe_response(&document);
            if is_apply {
                change.detail("changes", document["changes"].clone());
            }
            Response::from_parts(head, body)
        }
        Err(error) => ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

/// A body with its document; null for one that is large, such as a ring, or no JSON.
async fn peek(body: Body) -> Result<(Body, Value), axum::Error> {
    if body
        .size_hint()
        .exact()
        .is_none_or(|bytes| bytes > BODY_BYTES_MAX as u64)
    {
        return Ok((body, Value::Null));
    }
    let bytes = to_bytes(body, BODY_BYTES_MAX).await?;
    let document = serde_json::from_slice(&bytes).unwrap_or_default();
    Ok((bytes.into(), document))
}
