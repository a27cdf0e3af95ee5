//! Finds a volume server that accepts the ticket.

use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;

use super::Settings;
use super::tunnel::Tunnel;
use crate::compute_client::Transport;

/// Longer than a server waits for the cluster, so that its reason arrives.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);
const REASON_BYTES_MAX: usize = 300;
const NO_RESPONSE: &str = "no volume server responds";

/// Stays with one server until it fails. Errors are for the VM's owner, so they name no address.
#[derive(Default)]
pub(super) struct Servers {
    failovers: usize,
}

impl Servers {
    pub(super) fn fail_over(&mut self) {
        self.failovers += 1;
    }

    /// Asks whether the volume could be opened.
    pub(super) async fn check(&mut self, settings: &Settings) -> Result<(), String> {
        self.request(settings, &[], StatusCode::NO_CONTENT).await.map(drop)
    }

    /// Opens the volume, which fences all earlier connections.
    pub(super) async fn open(&mut self, settings: &Settings) -> Result<Tunnel, String> {
        let upgrade = [("connection", "upgrade"), ("upgrade", "halo-nbd")];
        let (transport, server, response) = self
            .request(settings, &upgrade, StatusCode::SWITCHING_PROTOCOLS)
            .await?;
        let size = response.headers().get("x-volume-size");
        let size = size.and_then(|size| size.to_str().ok()?.parse().ok());
        Ok(Tunnel {
            size: size.ok_or("the volume server sent no size")?,
            socket: TokioIo::new(hyper::upgrade::on(response).await.map_err(|_| NO_RESPONSE)?),
            transport,
            server,
        })
    }

    async fn request(
        &mut self,
        settings: &Settings,
        headers: &[(&str, &str)],
        expected: StatusCode,
    ) -> Result<(Transport, String, Response<Incoming>), String> {
        let transport = Transport::new(settings.ca_pem.as_deref())?;
        let headers = [headers, &[("x-volume-ticket", settings.ticket.as_str())]].concat();
        // The id spreads volumes over the servers.
        let first = usize::from(settings.volume.as_u128() as u16);
        let mut refusal = None;
        for _ in &settings.servers {
            let server = settings.servers[(first + self.failovers) % settings.servers.len()].trim_end_matches('/');
            let url = format!("{server}/export/v1/{}", settings.volume);
            match timeout(RESPONSE_TIMEOUT, transport.get(&url, &headers)).await {
                Ok(Ok(response)) if response.status() == expected => return Ok((transport, server.into(), response)),
                // The other servers would accept the ticket and then fail the same way.
                Ok(Ok(response)) if response.status() == StatusCode::INSUFFICIENT_STORAGE => {
                    return Err(reason(response).await);
                }
                Ok(Ok(response)) => refusal = Some(reason(response).await),
                // A long outage must not fill the log.
                Ok(Err(error)) if self.failovers < 16 || self.failovers.is_multiple_of(61) => {
                    tracing::warn!(server, %error, "cannot connect to a volume server");
                }
                Ok(Err(_)) => {}
                Err(_) => tracing::warn!(server, "a volume server did not respond in time"),
            }
            self.fail_over();
        }
        Err(refusal.unwrap_or_else(|| NO_RESPONSE.into()))
    }
}

async fn reason(response: Response<Incoming>) -> String {
    let status = response.status();
    let body = Limited::new(response.into_body(), REASON_BYTES_MAX).collect();
    let body = timeout(RESPONSE_TIMEOUT, body).await.ok().and_then(Result::ok);
    body.and_then(|body| String::from_utf8(body.to_bytes().into()).ok())
        .filter(|text| text.starts_with(char::is_alphabetic) && !text.contains(char::is_control))
        .unwrap_or_else(|| format!("the volume server returned {status}"))
}
