//! The server side of blob transfer: passes the requests of authenticated connections to the [`Handlers`].
//!
//! Bounds (MEM-1): the number of connections is limited, and a peer that neither sends nor receives bytes for
//! [`STALL_MAX`](super::connection::STALL_MAX) is disconnected. At the limit an idle connection is closed for each new one; its
//! client opens another when it needs one.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use blobs::DeviceSet;
use clock::Rng;
use futures::future::OptionFuture;
use http::Request;
use ids::NodeId;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::codec::BODY_BYTES_MAX;
use super::connection::Connection;
use super::handlers::Handlers;
use crate::{Channel, Credentials, Door, Handshakes, ListenError, accepted, listen};

/// Open connections whose other side has proven itself; one more waits.
pub(super) const CONNECTIONS_MAX: usize = 1024;
/// How long a connection may be idle or take for the head of a request.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// The pause after a failed accept (out of file descriptors).
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The pools of bytes that bodies are admitted to.
#[derive(Clone, Copy, Debug)]
pub struct Admission {
    /// Bytes of blobs being received and stored.
    pub write_bytes: usize,
    /// Bytes of blobs being read and sent.
    pub read_bytes: usize,
}

impl Admission {
    /// What the pools have together unless told otherwise.
    pub const BYTES_DEFAULT: u64 = 112 * 1024 * 1024;

    /// Pools that have `bytes` together. However small, each takes one body at a time.
    #[must_use]
    pub fn within(bytes: u64) -> Self {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let seventh = bytes.min(Semaphore::MAX_PERMITS) / 7;
        Self {
            write_bytes: 4 * seventh,
            read_bytes: 3 * seventh,
        }
    }
}

impl Default for Admission {
    fn default() -> Self {
        Self::within(Self::BYTES_DEFAULT)
    }
}

/// A bound port that does not serve yet.
pub struct BoundBlobs {
    listener: TcpListener,
    address: SocketAddr,
    me: Credentials,
    node: NodeId,
    rng: Arc<dyn Rng>,
}

impl BoundBlobs {
    /// Binds `address` (port 0 picks one) for storage node `node`.
    ///
    /// # Errors
    /// When the address needs certificates that are not there (SEC-1), or cannot be bound.
    pub async fn bind(
        me: Credentials,
        node: NodeId,
        address: SocketAddr,
        rng: Arc<dyn Rng>,
    ) -> Result<Self, ListenError> {
        let (listener, address) = listen(&me, address).await?;
        Ok(Self {
            listener,
            address,
            me,
            node,
            rng,
        })
    }

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves `devices` until stopped.
    #[must_use]
    pub fn serve(self, devices: DeviceSet, admission: Admission) -> BlobServer {
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        let running = BlobServer {
            address: self.address,
            stop: stop.clone(),
            tasks: tasks.clone(),
        };
        let server = Arc::new(Server {
            me: self.me,
            node: self.node,
            rng: self.rng,
            handlers: Handlers::new(devices, admission),
            handshakes: Handshakes::default(),
            places: Places {
                free: Semaphore::new(CONNECTIONS_MAX),
                waiting: AtomicUsize::new(0),
                wanted: Notify::new(),
            },
        });
        let listener = self.listener;
        let accepting = accept(listener, server, tasks.clone(), stop);
        tasks.spawn(tasks::watch("blob listener".into(), accepting));
        running
    }
}

/// A running server.
pub struct BlobServer {
    address: SocketAddr,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl BlobServer {
    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops accepting; requests in progress get `at_most` to end.
    pub async fn stop(&self, at_most: Duration) {
        self.stop.cancel();
        self.tasks.close();
        // What has not ended by then ends with the runtime; nothing of it was acknowledged.
        let _ = tokio::time::timeout(at_most, self.tasks.wait()).await;
    }
}

/// What all connections share.
struct Server {
    me: Credentials,
    node: NodeId,
    rng: Arc<dyn Rng>,
    handlers: Handlers,
    handshakes: Handshakes,
    places: Places,
}

struct Places {
    free: Semaphore,
    /// Connections that wait for a place.
    waiting: AtomicUsize,
    /// Wakes the connection that has been idle longest.
    wanted: Notify,
}

impl Places {
    async fn take(&self) -> Option<SemaphorePermit<'_>> {
        if let Ok(place) = self.free.try_acquire() {
            return Some(place);
        }
        self.waiting.fetch_add(1, Ordering::SeqCst);
        self.wanted.notify_one();
        let place = self.free.acquire().await;
        self.waiting.fetch_sub(1, Ordering::SeqCst);
        place.ok()
    }

    /// Returns when an idle connection should make room.
    async fn wanted(&self) {
        while self.waiting.load(Ordering::SeqCst) == 0 {
            self.wanted.notified().await;
        }
    }
}

async fn accept(listener: TcpListener, server: Arc<Server>, tasks: TaskTracker, stop: CancellationToken) {
    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((tcp, _)) => {
                tasks.spawn(connection(tcp, Arc::clone(&server), stop.clone()));
            }
            Err(e) => {
                tracing::warn!(error = %e, "accepting a blob connection failed");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn connection(tcp: TcpStream, server: Arc<Server>, stop: CancellationToken) {
    let door = Door {
        me: &server.me,
        node: server.node,
        rng: &*server.rng,
        handshakes: &server.handshakes,
        full: false,
    };
    let socket = match accepted(tcp, &door).await {
        Ok((socket, _, Channel::Blobs)) => socket,
        Ok(_) => return tracing::debug!("RPC requests use another port"),
        Err(why) => return tracing::debug!(%why, "a blob connection was refused"),
    };
    let Some(Some(_place)) = stop.run_until_cancelled(server.places.take()).await else {
        return;
    };
    if let Err(e) = converse(Connection::new(socket), &server, &stop).await {
        tracing::debug!(error = %e, "a blob connection closed");
    }
}

/// Answers one request after the other. When the server stops, one that has begun is still answered.
async fn converse(mut connection: Connection, server: &Server, stop: &CancellationToken) -> io::Result<()> {
    // A client repeats a request only on a connection that it has used before.
    let mut places = None;
    while let Some(request) = stop.run_until_cancelled(next_request(&mut connection, places)).await {
        let Some(reply) = server.handlers.answer(&request?, &mut connection).await else {
            break;
        };
        places = Some(&server.places);
        connection.answer(&reply.response).await?;
    }
    Ok(())
}

async fn next_request(connection: &mut Connection, places: Option<&Places>) -> io::Result<Request<()>> {
    // The sender of a body that was refused reads its answer only when it has sent everything.
    connection.skip_body(BODY_BYTES_MAX).await?;
    tokio::select! {
        biased;
        request = tokio::time::timeout(IDLE_MAX, connection.read_request()) => request?,
        Some(()) = OptionFuture::from(places.map(Places::wanted)) => Err(io::Error::other("another connection needs its place")),
    }
}
