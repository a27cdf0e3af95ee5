//! The noVNC page that shows a VM's screen. The Compute API's port serves it too, so console URLs need no web console.

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use axum::routing::get;
use http::header::{CONTENT_SECURITY_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use http_server::Upgrade;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::{copy, split};

use crate::call::api_request;
use crate::error::{Error, Result};
use crate::{Console, assets, headers};

/// noVNC draws JPEG tiles and the cursor from data: URLs. Dashboards may frame the page, which is useless without a token.
const POLICY: &str = "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; object-src 'none'";
/// xterm.js writes style elements.
const TERMINAL_POLICY: &str = "default-src 'self'; style-src 'self' 'unsafe-inline'; base-uri 'none'; form-action 'none'; object-src 'none'; frame-ancestors 'self'";
const HANDSHAKE_HEADERS: &[&str] = &["connection", "sec-websocket-", "upgrade"];

/// The page and its files, for the Compute API's port.
pub fn screen_router() -> Router {
    let asset = async |head: Parts| assets::serve(head.uri.path(), &head.headers);
    Router::new()
        .route("/vnc/", get(async |request: HeaderMap| page(&request)))
        .route("/assets/{name}", get(asset))
}

fn page(request: &HeaderMap) -> Result<Response> {
    let mut response = assets::file("vnc.html", request)?;
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    Ok(response)
}

/// The page at the web console's address, where only its own pages may frame it.
pub(crate) fn embedded_page(request: &HeaderMap) -> Result<Response> {
    let mut response = page(request)?;
    let framing = HeaderValue::from_static("SAMEORIGIN");
    response.headers_mut().insert(X_FRAME_OPTIONS, framing);
    Ok(response)
}

/// The same for a VM's serial port.
pub(crate) fn terminal_page(request: &HeaderMap) -> Result<Response> {
    let mut response = assets::file("serial.html", request)?;
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(TERMINAL_POLICY));
    headers.insert(X_FRAME_OPTIONS, HeaderValue::from_static("SAMEORIGIN"));
    Ok(response)
}

/// Passes the page's WebSocket to the compute service, which checks its token and limits the number and length of sessions.
/// The cookie grants nothing here, so the origin does not matter.
pub(crate) async fn socket(console: &Console, head: &Parts) -> Result<Response> {
    let target = console.parts.targets.compute.as_ref().ok_or_else(Error::no_route)?;
    let browser = Upgrade::requested(head, "websocket")
        .ok_or_else(|| Error::bad_request("Expected a WebSocket. A reverse proxy must pass on the Upgrade header."))?;
    let mut request = api_request(head, Method::GET, "/vnc/socket", Body::empty())?;
    *request.headers_mut() = headers::select(&head.headers, HANDSHAKE_HEADERS);
    // A handler in this process takes the browser's socket itself. Only a remote response brings a second one.
    if let Some(pending) = head.extensions.get::<OnUpgrade>() {
        request.extensions_mut().insert(pending.clone());
    }
    let mut response = target.send("compute", request).await?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS
        && let Some(service) = response.extensions_mut().remove()
    {
        tokio::spawn(relay(browser, service));
    }
    Ok(headers::relay(response, HANDSHAKE_HEADERS))
}

/// Ends when either side closes, so that no browser holds a socket that the compute service no longer counts.
async fn relay(browser: Upgrade, service: OnUpgrade) {
    let (Some(browser), Ok(service)) = (browser.socket().await, service.await) else {
        return;
    };
    let (mut from_browser, mut to_browser) = split(browser);
    let (mut from_service, mut to_service) = split(TokioIo::new(service));
    tokio::select! {
        _ = copy(&mut from_browser, &mut to_service) => {}
        _ = copy(&mut from_service, &mut to_browser) => {}
    }
}
