//! The WebSocket of a VNC console. Halo's page sends the token in the only header that a page can set; other clients use Nova's
//! form.
//!
//! ```text
//! GET /vnc/socket
//! Sec-WebSocket-Protocol: binary, token.TOKEN
//!
//! GET /vnc/socket?token=TOKEN
//! ```
//! Browsers hide the response to a failed handshake. So a refused request also gets 101, then a close frame with the reason.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::StatusCode;
use http::header::{SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION};
use http::request::Parts;
use http_server::{Upgrade, Upgraded, client_address};
use openstack::Refusal;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use uuid::Uuid;

use super::relay::Browser;
use super::sessions::Session;
use super::{Device, running_on, tokens, unavailable};
use crate::servers::no_such;
use crate::service::Compute;

const TUNNEL_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn router(compute: Arc<Compute>) -> Router {
    Router::new().route("/vnc/socket", get(handle)).with_state(compute)
}

/// Does everything slow before it responds, while the listener's connection limits still apply.
async fn handle(State(compute): State<Arc<Compute>>, request: Request) -> Response {
    let (head, _) = request.into_parts();
    let Some((upgrade, accept, token)) = read_handshake(&head) else {
        let message = "Expected a WebSocket with a console token. A reverse proxy must pass on the Upgrade header.";
        return (StatusCode::BAD_REQUEST, message).into_response();
    };
    let (server, opened) = match compute.redeem_token(token).await {
        Ok(server) => (
            Some(server.to_string()),
            open(&compute, server, tokens::device(token)).await,
        ),
        Err(refusal) => (None, Err(refusal)),
    };
    let client = client_address(&head.extensions).map(tracing::field::display);
    let error = opened.as_ref().err().map(tracing::field::debug);
    tracing::info!(target: "access", client, server, error, "vnc");
    let result = if opened.is_ok() { "opened" } else { "refused" };
    metrics::counter!("halo_compute_vnc_connections_total", "result" => result).increment(1);

    let (response, is_novas): (Response, _) = (upgrade.response(), head.uri.query().is_some());
    let takes_pings = !is_novas || tokens::device(token) == Device::Screen;
    tokio::spawn(async move {
        let Some(socket) = upgrade.socket().await else { return };
        let mut browser = Browser::new(socket).await;
        match opened {
            Ok((_session, tunnel)) => {
                let reason = browser.relay(tunnel, takes_pings).await;
                browser.close(CloseCode::Normal, reason).await;
            }
            // Nova's clients take any byte for the screen's.
            Err(_) if is_novas => drop(browser),
            Err(refusal) => browser.close(CloseCode::Policy, &refusal.to_string()).await,
        }
    });
    // A client that has offered no protocol must not be given one.
    let protocol = head
        .headers
        .contains_key(SEC_WEBSOCKET_PROTOCOL)
        .then_some([(SEC_WEBSOCKET_PROTOCOL, "binary")]);
    ([(SEC_WEBSOCKET_ACCEPT, &*accept)], protocol, response).into_response()
}

/// The upgrade, the value for `Sec-WebSocket-Accept`, and the token.
fn read_handshake(head: &Parts) -> Option<(Upgrade, String, &str)> {
    let upgrade = Upgrade::requested(head, "websocket")?;
    let accept = derive_accept_key(head.headers.get(SEC_WEBSOCKET_KEY)?.as_bytes());
    let offered = head.headers.get(SEC_WEBSOCKET_PROTOCOL);
    let mut protocols = offered
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
        .split(',');
    let token = protocols.find_map(|protocol| protocol.trim().strip_prefix("token."));
    let token = token.or_else(|| head.uri.query()?.strip_prefix("token="))?;
    (head.headers.get(SEC_WEBSOCKET_VERSION)? == "13").then_some((upgrade, accept, token))
}

async fn open(compute: &Compute, server: Uuid, device: Device) -> Result<(Session, Upgraded), Refusal> {
    let server = compute.server(server).await?.ok_or_else(|| no_such(server))?.row;
    let (host, id) = (running_on(&server)?, compute.ledger.new_id());
    let mut session = compute.vnc.open(id, &server, host)?;
    let arrival = async {
        timeout(TUNNEL_TIMEOUT, &mut session.tunnel)
            .await
            .ok()?
            .ok()?
            .socket()
            .await
    };
    // The tunnel is enough: the agent's response may be late or lost.
    let tunnel = tokio::select! {
        tunnel = arrival => tunnel.ok_or_else(|| unavailable("the host did not connect"))?,
        Err(refusal) = compute.request_vnc(host, server.id, device, Some(id)) => return Err(refusal),
    };
    Ok((session, tunnel))
}
