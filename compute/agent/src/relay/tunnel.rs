//! Copies bytes between a client and a volume server, and detects a server that hangs or is cut off.

use std::io;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

use crate::compute_client::Transport;

const BUFFER_BYTES: usize = 256 << 10;
/// Seconds of silence before a health check, if the client was the last to send.
const UNANSWERED_SECONDS: u32 = 3;
/// The same if the server was. It may still owe replies, which only a parser of NBD could tell.
const IDLE_SECONDS: u32 = 20;
/// A server replies or disconnects long before this. Behind a load balancer, another one passes the health checks.
const UNANSWERED_SECONDS_MAX: u32 = 90;
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);

/// Traffic flag: the server has sent something in this second.
const RECEIVED: u8 = 1;
/// Traffic flag: the client was the last to send.
const UNANSWERED: u8 = 2;

/// An open volume.
pub(super) struct Tunnel {
    pub(super) socket: TokioIo<Upgraded>,
    pub(super) size: u64,
    pub(super) transport: Transport,
    pub(super) server: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    Closed,
    ServerUnresponsive,
}

impl Tunnel {
    pub(super) async fn relay(self, client: UnixStream) -> End {
        let url = format!("{}/healthcheck", self.server);
        let is_healthy = async || match self.transport.get(&url, &[]).await {
            Ok(response) => response.status().is_success(),
            Err(_) => false,
        };
        relay(client, self.socket, is_healthy).await
    }
}

pub(super) async fn relay(
    client: impl AsyncRead + AsyncWrite,
    server: impl AsyncRead + AsyncWrite,
    is_healthy: impl AsyncFn() -> bool,
) -> End {
    let (from_client, to_client) = tokio::io::split(client);
    let (from_server, to_server) = tokio::io::split(server);
    let traffic = AtomicU8::new(0);
    let requests = copy(from_client, to_server, || {
        _ = traffic.fetch_or(UNANSWERED, Ordering::Relaxed)
    });
    let replies = copy(from_server, to_client, || traffic.store(RECEIVED, Ordering::Relaxed));
    tokio::select! {
        // A client that has closed its half still gets its replies.
        Err(_) = requests => End::Closed,
        _ = replies => End::Closed,
        () = until_unresponsive(&traffic, is_healthy) => End::ServerUnresponsive,
    }
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, on_data: impl Fn()) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    while from.read_buf(&mut buffer).await? > 0 {
        on_data();
        to.write_all(&buffer).await?;
        to.flush().await?;
        buffer.clear();
    }
    to.shutdown().await
}

async fn until_unresponsive(traffic: &AtomicU8, is_healthy: impl AsyncFn() -> bool) {
    let (mut silent, mut unanswered) = (0_u32, 0_u32);
    while unanswered < UNANSWERED_SECONDS_MAX {
        sleep(Duration::from_secs(1)).await;
        let flags = traffic.fetch_and(!RECEIVED, Ordering::Relaxed);
        silent = if flags & RECEIVED == 0 { silent + 1 } else { 0 };
        unanswered = if flags == UNANSWERED { unanswered + 1 } else { 0 };
        if silent >= IDLE_SECONDS || silent.min(unanswered) >= UNANSWERED_SECONDS {
            let healthy = timeout(HEALTH_TIMEOUT, is_healthy()).await == Ok(true);
            if !healthy && traffic.load(Ordering::Relaxed) & RECEIVED == 0 {
                return;
            }
            silent = 0;
        }
    }
}
