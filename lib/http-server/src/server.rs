//! The listener: accepts connections, passes requests to a service, and shuts down gracefully.
//!
//! It supports only HTTP/1.1, like S3 itself: clients open several connections instead of streams.

use std::collections::BTreeSet;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use audit::AuditLog;
use bytes::Bytes;
use clock::SystemClock;
use http::{Extensions, Request, Response};
use http_body_util::Either;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::expect::Expectation;
use crate::forwarded::{TrustedProxies, VmHosts};
use crate::gate::{Gate, Guard, Guarded, unless_closed};
use crate::header_case::HeaderCase;
use crate::health;
use crate::linger::{Lingering, RequestBody, Unread};
use crate::patient::Patient;
use crate::places::{Answering, Place, Places};
use crate::shared_port;
use crate::tls::Tls;

/// The error of a body or service, whatever it is.
pub(crate) type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Limits of a [`Server`].
#[derive(Clone, Debug)]
pub struct ServerOptions {
    /// Connections at once. For one more an idle one is ended; when there is none it is told to come back.
    pub connections_max: usize,
    /// How long a client may take for a request's head, and how long a connection may be idle.
    pub head_timeout: Duration,
    /// How long a TLS handshake may take.
    pub handshake_timeout: Duration,
    /// How long a client may take no byte of its answer.
    pub write_timeout: Duration,
    /// Header lines of one request.
    pub headers_max: usize,
    /// Bytes read ahead per connection; also the limit of a request's head.
    pub buffer_bytes: usize,
    /// How long requests in progress may go on after the end was asked for.
    pub drain: Duration,
    /// How the header names of responses are spelled.
    pub header_case: HeaderCase,
    /// Whose forwarding headers count.
    pub proxies: TrustedProxies,
    /// The addresses among `proxies` that VMs leave with.
    pub vm_hosts: watch::Receiver<VmHosts>,
    /// Which clients are served; all without one.
    pub gate: Option<Gate>,
    /// Where the service records changes; it finds the log by [`audit_trail`](crate::audit_trail()).
    pub audit: AuditLog,
    /// Whether other processes of the same user listen there too; one of them gets the connections, until it ends or hangs.
    pub shared: bool,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            connections_max: 2048,
            head_timeout: Duration::from_secs(60),
            handshake_timeout: Duration::from_secs(10),
            write_timeout: Duration::from_secs(60),
            headers_max: 512,
            buffer_bytes: 128 << 10,
            drain: Duration::from_secs(30),
            header_case: HeaderCase::default(),
            proxies: TrustedProxies::default(),
            vm_hosts: watch::Sender::new(Some(BTreeSet::new())).subscribe(),
            gate: None,
            audit: AuditLog::default(),
            shared: false,
        }
    }
}

/// Why a server does not run.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The address cannot be listened on.
    #[error("listening on {address}")]
    Bind {
        /// The address asked for.
        address: SocketAddr,
        /// Why not.
        #[source]
        source: std::io::Error,
    },
}

/// Who is at the other end; every request carries it as an extension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionInfo {
    /// The peer's address.
    pub peer: SocketAddr,
    /// Whether the connection is encrypted.
    pub tls: bool,
}

/// In the extensions of each request on an encrypted connection: `1.2` or `1.3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TlsVersion(pub &'static str);

/// A listener with its limits.
pub struct Server {
    listener: TcpListener,
    address: SocketAddr,
    tls: Option<Tls>,
    options: ServerOptions,
}

impl Server {
    /// Listens on an address (port 0: any), encrypted when `tls` is given.
    ///
    /// # Errors
    /// [`ServerError::Bind`].
    pub async fn bind(address: SocketAddr, tls: Option<Tls>) -> Result<Self, ServerError> {
        Self::bind_with(address, tls, ServerOptions::default()).await
    }

    /// As [`Self::bind`], with limits of one's own.
    ///
    /// # Errors
    /// [`ServerError::Bind`].
    pub async fn bind_with(address: SocketAddr, tls: Option<Tls>, options: ServerOptions) -> Result<Self, ServerError> {
        let failed = |source| ServerError::Bind { address, source };
        let listener = match options.shared {
            true => shared_port::listen(address),
            false => TcpListener::bind(address).await,
        };
        let listener = listener.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self {
            listener,
            address,
            tls,
            options,
        })
    }

    /// Where it listens.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `shutdown` ends, then lets the requests in progress end within [`ServerOptions::drain`].
    pub async fn run<S, B>(self, service: S, shutdown: impl Future<Output = ()>)
    where
        S: Service<Request<RequestBody>, Response = Response<B>> + Clone + Send + Sync + 'static,
        S::Future: Send,
        S::Error: Into<AnyError>,
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<AnyError>,
    {
        let options = Arc::new(self.options);
        let spelling = Arc::new(options.header_case.extensions().await);
        let places = Places::new(options.connections_max);
        let (tracker, ending) = (TaskTracker::new(), CancellationToken::new());
        let mut shutdown = pin!(shutdown);
        let mut watching = Box::pin(shared_port::watch(&self.listener, self.address, &SystemClock));
        loop {
            let accepted = tokio::select! {
                accepted = self.listener.accept() => accepted,
                () = &mut shutdown => break,
                never = &mut watching, if options.shared => match never {},
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(cause) => {
                    // Out of file descriptors, mostly: the next accept would fail at once again.
                    tracing::warn!(%cause, "a connection could not be accepted");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    continue;
                }
            };
            let connection = Connection {
                peer,
                tls: self.tls.clone(),
                options: Arc::clone(&options),
                spelling: Arc::clone(&spelling),
                ending: ending.clone(),
            };
            let place = places.take(peer.ip());
            tracker.spawn(connection.run(stream, place, service.clone()));
        }
        drop(watching);
        drop(self.listener);
        ending.cancel();
        tracker.close();
        if tokio::time::timeout(options.drain, tracker.wait()).await.is_err() {
            tracing::warn!(
                left = tracker.len(),
                "requests still in progress were aborted at shutdown"
            );
        }
    }
}

struct Connection {
    peer: SocketAddr,
    tls: Option<Tls>,
    options: Arc<ServerOptions>,
    spelling: Arc<Extensions>,
    ending: CancellationToken,
}

impl Connection {
    async fn run<S, B>(self, mut stream: TcpStream, place: Option<Place>, service: S)
    where
        S: Service<Request<RequestBody>, Response = Response<B>> + Clone + Send + Sync + 'static,
        S::Future: Send,
        S::Error: Into<AnyError>,
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<AnyError>,
    {
        // Without it a small answer waits for the delayed acknowledgement of the one before: 40 ms.
        let _ = stream.set_nodelay(true);
        let _ = SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
        let Some(place) = place.map(Arc::new) else {
            if self.tls.is_none() {
                let _ = stream.write_all(TOO_MANY).await;
            }
            return;
        };
        let Some(tls) = &self.tls else {
            return self.serve(stream, None, place, service).await;
        };
        let handshake = tls.acceptor().accept(stream);
        let greeted = tokio::select! {
            greeted = tokio::time::timeout(self.options.handshake_timeout, handshake) => greeted,
            () = place.wanted() => return,
        };
        match greeted {
            Ok(Ok(stream)) => {
                // rustls has no other versions.
                let version = match stream.get_ref().1.protocol_version() {
                    Some(rustls::ProtocolVersion::TLSv1_3) => "1.3",
                    _ => "1.2",
                };
                self.serve(stream, Some(TlsVersion(version)), place, service).await;
            }
            Ok(Err(cause)) => tracing::debug!(peer = %self.peer, %cause, "a TLS handshake failed"),
            Err(_) => tracing::debug!(peer = %self.peer, "a TLS handshake timed out"),
        }
    }

    async fn serve<IO, S, B>(&self, io: IO, tls: Option<TlsVersion>, place: Arc<Place>, service: S)
    where
        IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        S: Service<Request<RequestBody>, Response = Response<B>> + Clone + Send + Sync + 'static,
        S::Future: Send,
        S::Error: Into<AnyError>,
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<AnyError>,
    {
        let info = ConnectionInfo {
            peer: self.peer,
            tls: tls.is_some(),
        };
        let unread = Unread::default();
        let io = Lingering::new(Patient::new(io, self.options.write_timeout), unread.clone());
        let guest = Arc::clone(&place);
        let (options, spelling) = (Arc::clone(&self.options), Arc::clone(&self.spelling));
        let inner = Arc::new(service);
        let service = service_fn(move |mut request: Request<Incoming>| {
            let busy = guest.busy();
            if let Some(version) = tls {
                request.extensions_mut().insert(version);
            }
            let expectation = Expectation::of(&request);
            let unread = unread.clone();
            let mut request = request.map(|body| RequestBody::new(body, unread.clone()));
            let (service, options, spelling) = (Arc::clone(&inner), Arc::clone(&options), Arc::clone(&spelling));
            async move {
                annotate(&mut request, info, &options).await;
                let is_health_check = health::is_asked(&request);
                let (mut head, body) = request.into_parts();
                let mut guard = options.gate.as_ref().and_then(|gate| gate.guard(&mut head));
                let own = match &mut guard {
                    _ if is_health_check => Some(health::answer()),
                    Some(guard) => guard.refuse().await,
                    None => None,
                };
                let mut closing = guard.filter(|_| own.is_none()).map(Guard::closing);
                let mut response = match own {
                    Some(own) => {
                        drop(body);
                        own.map(Either::Left)
                    }
                    None => match unless_closed(&mut closing, service.call(Request::from_parts(head, body))).await {
                        Ok(response) => response?.map(Either::Right),
                        Err(refusal) => refusal.map(Either::Left),
                    },
                };
                expectation.settle(&mut response, unread.is_body_read());
                busy.answered(&response);
                *response.extensions_mut() = Extensions::clone(&spelling);
                // Bulk requests, ZIP files and large objects authorize their later parts while the response is sent.
                let response = response.map(|body| Answering::new(body, busy));
                Ok::<_, S::Error>(response.map(|body| Guarded { body, closing }))
            }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(self.options.head_timeout)
            .max_headers(self.options.headers_max)
            .max_buf_size(self.options.buffer_bytes)
            .title_case_headers(self.options.header_case.is_title_case())
            .serve_connection(TokioIo::new(io), service)
            .with_upgrades();
        let mut connection = pin!(connection);
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = self.ending.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
            () = place.wanted() => {
                connection.as_mut().graceful_shutdown();
                // What was answered just now may still be on its way; the rest of a head is not waited for.
                let Ok(ended) = tokio::time::timeout(LEAVING_MAX, connection).await else {
                    return;
                };
                ended
            }
        };
        if let Err(cause) = ended {
            tracing::debug!(peer = %self.peer, %cause, "a connection was interrupted");
        }
    }
}

/// Tells the service where a request comes from, and where to record what it changes.
async fn annotate<B>(request: &mut Request<B>, info: ConnectionInfo, options: &ServerOptions) {
    request.extensions_mut().insert(info);
    if options.proxies.trusts(info.peer.ip()) {
        let forwarded = options
            .proxies
            .read_when_known(request.headers(), &options.vm_hosts)
            .await;
        request.extensions_mut().insert(forwarded);
    }
    // AWS's query protocol also makes changes with `GET /?Action=`, and Cinder associates QoS specs with GET.
    let path = request.uri().path();
    if !request.method().is_safe() || path == "/" || (path.starts_with("/v3/") && path.contains("/qos-specs/")) {
        request.extensions_mut().insert(options.audit.clone());
    }
}

/// How long a connection may take to end whose place is wanted.
const LEAVING_MAX: Duration = Duration::from_secs(1);
/// MEM-1: what the kernel keeps for a client beyond the bytes that are on their way. Left alone it keeps up to 4 MiB for each
/// that reads slowly, outside every budget.
const UNSENT_BYTES_MAX: u32 = 128 * 1024;

/// Told to a client beyond the limit of connections.
const TOO_MANY: &[u8] = b"HTTP/1.1 503 Slow Down\r\nContent-Length: 0\r\nRetry-After: 1\r\nConnection: close\r\n\r\n";

#[cfg(test)]
#[path = "server_tests.rs"]
mod tests;
