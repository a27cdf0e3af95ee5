//! The cluster's health, which every page polls. It does not count as use of the session.
//!
//! Without the metadata, no session can be validated. So a user who may read the status also gets a cookie that any process can
//! check alone. It shows nothing but the nodes, and only during an outage.
//!
//! ```text
//! value = EXPIRES_MS "." hex of keyed BLAKE3 of EXPIRES_MS, under a derivation (context "halo console status v1") of the at-rest key
//! ```

use std::time::Duration;

use axum::Json;
use axum::body::{Body, to_bytes};
use axum::response::{AppendHeaders, IntoResponse, Response};
use http::Method;
use http::header::SET_COOKIE;
use http::request::Parts;
use http_server::InOutage;
use serde_json::{Value, json};

use crate::call::api_request;
use crate::cookie::Cookie;
use crate::error::{Error, Result};
use crate::session::LoggedIn;
use crate::{ConsoleParts, profile};

/// Longer than an election takes.
const METADATA_WAIT: Duration = Duration::from_secs(4);
const STATUS_BYTES_MAX: usize = 64 << 20;

pub(crate) async fn is_available(parts: &ConsoleParts) -> bool {
    let read = tokio::time::timeout(METADATA_WAIT, parts.identity.public_url("s3")).await;
    matches!(read, Ok(Ok(_)))
}

pub(crate) async fn serve(parts: &ConsoleParts, head: &Parts) -> Result<Response> {
    let cookies = [true, false].map(|is_secure| Cookie::new(&parts.cluster, is_secure).for_status());
    let sent = cookies
        .iter()
        .find(|cookie| cookie.values(&head.headers).iter().any(|value| is_valid(parts, value)));
    // The metadata may just have returned in an earlier state, in which a revoked session is valid.
    if head.extensions.get::<InOutage>().is_some() || !is_available(parts).await {
        let nodes = match sent {
            Some(_) => status(parts, head).await?["nodes"].take(),
            None => Value::Null,
        };
        return Ok(Json(json!({ "available": false, "nodes": nodes })).into_response());
    }
    let (cookie, status) = match LoggedIn::find(parts, head).await? {
        Some(user) if profile::reads_cluster(parts, &user.session).await? => {
            let expiry = user.session.expires_ms().to_string();
            let value = format!("{expiry}.{}", signature(parts, &expiry));
            (
                Some(user.cookie.for_status().header(Some(&value))),
                status(parts, head).await?,
            )
        }
        _ => (sent.map(|cookie| cookie.header(None)), Value::Null),
    };
    let cookie = AppendHeaders(cookie.transpose()?.map(|value| (SET_COOKIE, value)));
    Ok((cookie, Json(json!({ "available": true, "status": status }))).into_response())
}

fn signature(parts: &ConsoleParts, expiry: &str) -> blake3::Hash {
    blake3::keyed_hash(
        &parts.identity.directory().derive_key("halo console status v1"),
        expiry.as_bytes(),
    )
}

fn is_valid(parts: &ConsoleParts, value: &str) -> bool {
    value.split_once('.').is_some_and(|(expiry, given)| {
        expiry.parse().is_ok_and(|ms: u64| parts.clock.now_ms() < ms)
            && blake3::Hash::from_hex(given).is_ok_and(|given| given == signature(parts, expiry))
    })
}

async fn status(parts: &ConsoleParts, head: &Parts) -> Result<Value> {
    let request = api_request(head, Method::GET, "/v1/overview", Body::empty())?;
    let body = parts.overview.send("admin", request).await?.into_body();
    let body = to_bytes(body, STATUS_BYTES_MAX).await.map_err(Error::internal)?;
    let mut overview: Value = serde_json::from_slice(&body).map_err(Error::internal)?;
    overview
        .get_mut("status")
        .map(Value::take)
        .ok_or_else(|| Error::internal(overview))
}
