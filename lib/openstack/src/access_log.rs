//! Logs one line and updates the metrics for each request, after the last byte of its response is sent. Neither contains a
//! token or a secret.

use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use http::Method;
use http::header::CONTENT_LENGTH;
use http_body::{Frame, SizeHint};
use http_server::{ConnectionInfo, Forwarded, Permit};
use tokio::time::Instant;

/// Requests by service, method and status.
const REQUESTS: &str = "halo_service_requests_total";
/// Their durations, to the last byte of the answer.
const DURATION: &str = "halo_service_request_duration_seconds";

/// The right to be worked on, and the memory of the request's documents; given back when its last holder is gone.
pub(crate) type Room = Arc<Permit>;

/// Why a request could not be worked on. It travels with the answer to the request's line, and no further.
#[derive(Clone)]
pub(crate) struct Cause(pub(crate) String);

/// What the line says.
pub(crate) struct Line {
    service: &'static str,
    request: String,
    peer: Option<SocketAddr>,
    /// Behind a trusted proxy.
    client: Option<IpAddr>,
    method: Method,
    path: String,
    began: Instant,
}

impl Line {
    /// Begins with the request; `id` is its id.
    pub(crate) fn begin(service: &'static str, id: &str, request: &Request) -> Self {
        Self {
            service,
            request: id.to_owned(),
            peer: request.extensions().get::<ConnectionInfo>().map(|info| info.peer),
            client: request.extensions().get::<Forwarded>().and_then(|said| said.client),
            method: request.method().clone(),
            path: request.uri().path().to_owned(),
            began: Instant::now(),
        }
    }

    /// Writes the line when the answer ends. It keeps its room until then (MEM-1).
    pub(crate) fn told(self, mut response: Response, room: Option<Room>) -> Response {
        let promised = response.headers().get(CONTENT_LENGTH);
        let promised = promised.and_then(|length| length.to_str().ok()?.parse().ok());
        let status = response.status().as_u16();
        let cause = response.extensions_mut().remove();
        response.map(|inner| {
            Body::new(LoggedBody {
                promised: inner.size_hint().exact().or(promised),
                inner,
                line: self,
                status,
                cause,
                bytes: 0,
                ended: false,
                room,
            })
        })
    }
}

/// An answer's body that writes its line when it ends or is dropped.
struct LoggedBody {
    inner: Body,
    line: Line,
    status: u16,
    cause: Option<Cause>,
    /// Its length. Nobody asks for an end after that many bytes.
    promised: Option<u64>,
    bytes: u64,
    ended: bool,
    room: Option<Room>,
}

/// Bytes that the server holds until the client has taken them, when the body is gone already.
struct Leaving {
    bytes: Bytes,
    _room: Option<Room>,
}

impl AsRef<[u8]> for Leaving {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for LoggedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let poll = Pin::new(&mut self.inner).poll_frame(cx);
        match &poll {
            Poll::Ready(Some(Ok(frame))) => self.bytes += frame.data_ref().map_or(0, |bytes| bytes.len() as u64),
            Poll::Ready(None) => self.ended = true,
            _ => {}
        }
        let leaving = |bytes| {
            let _room = self.room.clone();
            Bytes::from_owner(Leaving { bytes, _room })
        };
        poll.map_ok(|frame| frame.map_data(leaving))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

impl Drop for LoggedBody {
    fn drop(&mut self) {
        let Line {
            service,
            request,
            peer,
            client,
            method,
            path,
            began,
        } = &self.line;
        let took = began.elapsed();
        tracing::info!(
            target: "access",
            request,
            peer = peer.map(tracing::field::display),
            client = client.map(tracing::field::display),
            method = method.as_str(),
            path,
            status = self.status,
            cause = self.cause.as_ref().map(|cause| cause.0.as_str()),
            ms = took.as_millis(),
            bytes = self.bytes,
            whole = self.ended || self.promised == Some(self.bytes),
            "{service}"
        );
        let (service, method, status) = (*service, counted(method), self.status.to_string());
        metrics::counter!(REQUESTS, "service" => service, "method" => method, "status" => status).increment(1);
        metrics::histogram!(DURATION, "service" => service, "method" => method).record(took.as_secs_f64());
    }
}

/// The name under which a method is counted: clients may make up others, as many as they like (MEM-1).
fn counted(method: &Method) -> &'static str {
    let known = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];
    known
        .into_iter()
        .find(|known| *known == method.as_str())
        .unwrap_or("other")
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn mem_1_methods_that_clients_make_up_are_counted_as_one() {
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            for method in ["GET", "MADE", "UP"] {
                let request = Request::builder()
                    .method(method)
                    .body(Body::empty())
                    .expect("a request");
                drop(Line::begin("shelf", "id", &request).told(Response::default(), None));
            }
        });
        let told = recorder.handle().render();
        for (method, count) in [("GET", 1), ("other", 2)] {
            let line = format!("{REQUESTS}{{service=\"shelf\",method=\"{method}\",status=\"200\"}} {count}");
            assert!(told.contains(&line), "{line}: {told}");
        }
    }
}
