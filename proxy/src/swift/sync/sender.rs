//! The connections of container sync to one destination, reused while they work.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use http::{HeaderMap, Method, Request, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, StreamBody};
use http_client::{Connection, Server, Trust, read_body};
use hyper::body::Frame;
use store::{BodyStream, StoreError};
use tokio::time::timeout;

use super::realms::Destination;

/// How long a connection may take to be made.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// How long a request may make no progress, sending its body or waiting for the answer.
const STALL_MAX: Duration = Duration::from_secs(60);
/// An answer's text beyond this is not read; its connection is given up.
const ANSWER_BYTES_MAX: usize = 64 << 10;

type Outgoing = UnsyncBoxBody<Bytes, StoreError>;

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub(super) enum SendError {
    #[error(transparent)]
    Client(#[from] http_client::Error),
    /// Nothing moved for too long.
    #[error("no progress for {} s", STALL_MAX.as_secs())]
    Stalled,
    /// The request cannot be written down.
    #[error("the request cannot be sent: {0}")]
    Request(#[from] http::Error),
    /// The CAs cannot be read.
    #[error("cannot set up TLS: {0}")]
    Tls(String),
}

/// Connections to one place.
pub(super) struct Sender {
    server: Server,
    idle: Mutex<Vec<Connection<Outgoing>>>,
}

impl Sender {
    /// Connects at the first request.
    pub(super) async fn to(destination: &Destination, ca_file: Option<PathBuf>) -> Result<Self, SendError> {
        let mut trust = None;
        if destination.https {
            let loaded = tokio::task::spawn_blocking(move || Trust::load(ca_file.as_deref())).await;
            let loaded = loaded.map_err(|error| SendError::Tls(error.to_string()))?;
            trust = Some(loaded.map_err(|error| SendError::Tls(error.to_string()))?);
        }
        Ok(Self {
            server: Server::new(&destination.authority, trust)?.with_connect_timeout(CONNECT_MAX),
            idle: Mutex::default(),
        })
    }

    fn take_idle(&self) -> Option<Connection<Outgoing>> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        std::iter::from_fn(|| idle.pop()).find(|kept| !kept.is_closed())
    }

    /// Sends a request; answers status and headers.
    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Option<BodyStream>,
    ) -> Result<(StatusCode, HeaderMap), SendError> {
        let mut connection = match self.take_idle() {
            Some(kept) => kept,
            None => self.server.connect().await?,
        };
        let moved = Arc::new(AtomicU64::new(0));
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .body(outgoing(body, &moved))?;
        *request.headers_mut() = headers;
        let mut answering = Box::pin(connection.send(request));
        let mut seen = 0;
        let answer = loop {
            match timeout(STALL_MAX, &mut answering).await {
                Ok(answer) => break answer?,
                Err(_) if moved.load(Ordering::Relaxed) == seen => return Err(SendError::Stalled),
                Err(_) => seen = moved.load(Ordering::Relaxed),
            }
        };
        drop(answering);
        let (head, body) = answer.into_parts();
        let text = timeout(STALL_MAX, read_body(body, ANSWER_BYTES_MAX)).await;
        if matches!(text, Ok(Ok(_))) && timeout(CONNECT_MAX, connection.ready()).await == Ok(true) {
            self.idle
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(connection);
        }
        Ok((head.status, head.headers))
    }
}

/// A body that counts what it gives.
fn outgoing(body: Option<BodyStream>, moved: &Arc<AtomicU64>) -> Outgoing {
    let body = body.unwrap_or_else(|| futures::stream::empty().boxed());
    let moved = Arc::clone(moved);
    let counted = body.inspect_ok(move |piece| {
        moved.fetch_add(piece.len() as u64, Ordering::Relaxed);
    });
    StreamBody::new(counted.map_ok(Frame::data)).boxed_unsync()
}
