//! The HTTP endpoints for agents. A request authenticates with the host's name and key: `Authorization: Bearer HOST:KEY`.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use compute_protocol::bounds::{ANSWER_BYTES_MAX, POLL_BYTES_MAX, REPORT_BYTES_MAX};
use compute_protocol::{
    ANSWER_PATH, Answer, POLL_PATH, Poll, REPORT_PATH, Report, is_host_name, lease, migration, plan, vnc,
};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, StatusCode};
use ledger::LedgerError;
use openstack::Known;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use tokio::sync::Semaphore;

use crate::rows::{Host, Stored, names};
use crate::service::Compute;

/// Requests of agents in progress, held polls among them (MEM-1).
const REQUESTS_MAX: usize = 16_384;
/// How long a body may take to arrive.
const BODY_WITHIN: Duration = Duration::from_secs(20);

#[derive(Clone)]
struct HostsApi {
    compute: Arc<Compute>,
    places: Arc<Semaphore>,
}

/// Why an agent gets no answer.
#[derive(Debug, thiserror::Error)]
enum Refused {
    /// Who asks is not known. Whether the host or the key is wrong is not told.
    #[error("unknown host or wrong host key")]
    Stranger,
    #[error("the metadata was restored; this host waits for `halo admin compute confirm-restore`")]
    Unconfirmed,
    #[error("the message cannot be read: {0}")]
    Unreadable(String),
    #[error("too many concurrent agent requests; try again")]
    Busy,
    #[error("the metadata is unavailable; try again")]
    Unavailable(#[from] LedgerError),
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let status = match &self {
            Self::Stranger => StatusCode::UNAUTHORIZED,
            Self::Unreadable(_) => StatusCode::BAD_REQUEST,
            Self::Busy | Self::Unconfirmed => StatusCode::SERVICE_UNAVAILABLE,
            Self::Unavailable(cause) => {
                tracing::warn!(%cause, "an agent's request failed");
                StatusCode::SERVICE_UNAVAILABLE
            }
        };
        (status, self.to_string()).into_response()
    }
}

/// The agents' paths.
pub(crate) fn router(compute: Arc<Compute>) -> Router {
    let joining = super::join::router(compute.clone());
    let api = HostsApi {
        compute,
        places: Arc::new(Semaphore::new(REQUESTS_MAX)),
    };
    Router::new()
        .route(POLL_PATH, post(poll))
        .route(REPORT_PATH, post(report))
        .route(ANSWER_PATH, post(answer))
        .route(plan::PATH, post(network))
        .route(lease::PATH, post(renew_lease))
        .route(
            &format!("{}/{{server}}/{{migration}}", migration::PATH),
            get(migration_tunnel),
        )
        .route(&format!("{}/{{session}}", vnc::PATH), get(vnc_tunnel))
        .with_state(api)
        .merge(joining)
}

async fn poll(State(api): State<HostsApi>, request: Request) -> Result<Response, Refused> {
    let _place = api.places.try_acquire().map_err(|_| Refused::Busy)?;
    let may_wait = request.uri().query() != Some(compute_protocol::NO_WAIT);
    let address = http_server::client_address(request.extensions());
    let (head, body) = request.into_parts();
    // The poll decides what a host with a restored key gets.
    let host = identify(&api.compute, &head.headers).await?;
    let poll: Poll = read_body(body, POLL_BYTES_MAX).await?;
    api.compute.contacts.keep_address(&host.row.name, address);
    let mut state = api.compute.poll(&host, &poll, may_wait).await?;
    state.processes = api.compute.process_urls().await?;
    Ok(json(&state))
}

async fn network(State(api): State<HostsApi>, request: Request) -> Result<Response, Refused> {
    let _place = api.places.try_acquire().map_err(|_| Refused::Busy)?;
    let (host, request) = read::<plan::Request>(&api.compute, request, plan::REQUEST_BYTES_MAX).await?;
    Ok(json(&api.compute.network.poll(&host.row.name, &request).await?))
}

async fn report(State(api): State<HostsApi>, request: Request) -> Result<Response, Refused> {
    let _place = api.places.try_acquire().map_err(|_| Refused::Busy)?;
    let (host, report) = read::<Report>(&api.compute, request, REPORT_BYTES_MAX).await?;
    Ok(json(&api.compute.report(&host.row.name, &report).await?))
}

async fn answer(State(api): State<HostsApi>, request: Request) -> Result<impl IntoResponse, Refused> {
    let _place = api.places.try_acquire().map_err(|_| Refused::Busy)?;
    let (host, answer) = read::<Answer>(&api.compute, request, ANSWER_BYTES_MAX).await?;
    api.compute.queue.polls.calls.complete(&host.row.name, answer);
    Ok((Extension(Known), StatusCode::NO_CONTENT))
}

async fn vnc_tunnel(
    State(api): State<HostsApi>,
    Path(session): Path<uuid::Uuid>,
    head: http::request::Parts,
) -> Result<Response, Refused> {
    let _place = api.places.try_acquire().map_err(|_| Refused::Busy)?;
    let host = authenticate(&api.compute, &head.headers).await?;
    let upgrade = http_server::Upgrade::requested(&head, vnc::PROTOCOL)
        .ok_or_else(|| Refused::Unreadable("it has no Upgrade header".to_owned()))?;
    let accepted = upgrade.response();
    Ok(match api.compute.vnc.attach(session, &host.row.name, upgrade) {
        true => accepted,
        false => StatusCode::NOT_FOUND.into_response(),
    })
}

async fn renew_lease(State(api): State<HostsApi>, request: Request) -> Result<Response, Refused> {
    let _place = api.places.try_acquire().map_err(|_| Refused::Busy)?;
    let (host, request) = read(&api.compute, request, REPORT_BYTES_MAX).await?;
    Ok(json(&api.compute.renew_lease(&host, request).await?))
}

async fn migration_tunnel(
    State(api): State<HostsApi>,
    Path((server, id)): Path<(uuid::Uuid, uuid::Uuid)>,
    head: http::request::Parts,
) -> Result<Response, Refused> {
    let _place = api.places.try_acquire().map_err(|_| Refused::Busy)?;
    let host = authenticate(&api.compute, &head.headers).await?.row.name;
    let Some(role) = api.compute.tunnel_role(&host, server, id).await? else {
        return Ok((Extension(Known), StatusCode::NOT_FOUND).into_response());
    };
    let upgrade = http_server::Upgrade::requested(&head, migration::PROTOCOL)
        .ok_or_else(|| Refused::Unreadable("it has no Upgrade header".to_owned()))?;
    let accepted = upgrade.response();
    Ok(
        match api.compute.clone().join_tunnel(host, (server, id), role, upgrade).await {
            true => accepted,
            false => (Extension(Known), StatusCode::NO_CONTENT).into_response(),
        },
    )
}

/// Who asks, and what. The body of a stranger is not read.
async fn read<T: DeserializeOwned>(
    compute: &Compute,
    request: Request,
    bytes_max: usize,
) -> Result<(Stored<Host>, T), Refused> {
    let (parts, body) = request.into_parts();
    let host = authenticate(compute, &parts.headers).await?;
    Ok((host, read_body(body, bytes_max).await?))
}

async fn read_body<T: DeserializeOwned>(body: Body, bytes_max: usize) -> Result<T, Refused> {
    let read = tokio::time::timeout(BODY_WITHIN, to_bytes(body, bytes_max)).await;
    let read = read.map_err(|_| Refused::Unreadable("the request body timed out".to_owned()))?;
    let body = read.map_err(|error| Refused::Unreadable(error.to_string()))?;
    serde_json::from_slice(&body).map_err(|error| Refused::Unreadable(error.to_string()))
}

/// The host whose key this is, unless a restore may have revived the key.
async fn authenticate(compute: &Compute, headers: &HeaderMap) -> Result<Stored<Host>, Refused> {
    let host = identify(compute, headers).await?;
    let is_trusted = compute.trusts_key(&host.row).await?;
    is_trusted.then_some(host).ok_or(Refused::Unconfirmed)
}

/// The host whose key this is. The hash is compared in constant time, also for a host that does not exist (SEC-1).
async fn identify(compute: &Compute, headers: &HeaderMap) -> Result<Stored<Host>, Refused> {
    let shown = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let bearer = shown.and_then(|value| value.strip_prefix("Bearer "));
    let (name, key) = bearer
        .and_then(|bearer| bearer.split_once(':'))
        .ok_or(Refused::Stranger)?;
    if !is_host_name(name) {
        return Err(Refused::Stranger);
    }
    let host: Option<Stored<Host>> = compute.ledger.get(&names::host(name)).await?;
    let expected = host.as_ref().map_or("", |host| host.row.key_sha256.as_str());
    let shown = hex::encode(Sha256::digest(key.as_bytes()));
    let same = bool::from(shown.as_bytes().ct_eq(expected.as_bytes()));
    host.filter(|_| same).ok_or(Refused::Stranger)
}

/// An answer to an agent whose key was checked.
fn json<T: Serialize>(message: &T) -> Response {
    match serde_json::to_vec(message) {
        Ok(body) => (Extension(Known), [(CONTENT_TYPE, "application/json")], body).into_response(),
        Err(error) => {
            tracing::error!(%error, "cannot encode the response to an agent");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}
