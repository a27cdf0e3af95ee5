//! Kept-alive connections to the blob servers of other nodes.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use blobs::Pieces;
use bytes::Bytes;
use clock::Rng;
use http::{Request, Response};
use ids::NodeId;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::connection::Connection;
use super::fault::BlobClientError;
use crate::{AddressBook, Channel, Credentials, Greeting, connect_and_greet};

/// Connections to one node, idle ones included; one more request waits.
const CONNECTIONS_MAX: usize = 64;
/// Connections to one node that are kept while nobody uses them.
const IDLE_MAX: usize = 32;
/// The same for all nodes together, which share it. Every node then has about as many idle ones from the others.
const ALL_IDLE_MAX: usize = super::server::CONNECTIONS_MAX / 2;
/// How often the kept connections to all nodes are looked at: nobody else notices that the other side has closed one.
pub(super) const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// Connections by node.
pub(super) struct Pool {
    me: Credentials,
    book: AddressBook,
    rng: Arc<dyn Rng>,
    process: u64,
    nodes: Mutex<HashMap<NodeId, Arc<Node>>>,
    swept: Mutex<Instant>,
}

struct Node {
    places: Semaphore,
    idle: Mutex<Vec<Connection>>,
}

impl Pool {
    pub(super) fn new(me: Credentials, book: AddressBook, rng: Arc<dyn Rng>) -> Self {
        let process = rng.u64();
        Self {
            me,
            book,
            rng,
            process,
            nodes: Mutex::default(),
            swept: Mutex::new(Instant::now()),
        }
    }

    fn node(&self, id: NodeId) -> Arc<Node> {
        let fresh = || {
            Arc::new(Node {
                places: Semaphore::new(CONNECTIONS_MAX),
                idle: Mutex::default(),
            })
        };
        Arc::clone(self.nodes.lock().entry(id).or_insert_with(fresh))
    }

    fn sweep(&self) {
        let Some(mut swept) = self.swept.try_lock().filter(|swept| swept.elapsed() >= SWEEP_EVERY) else {
            return;
        };
        *swept = Instant::now();
        let nodes: Vec<_> = self.nodes.lock().values().cloned().collect();
        for node in nodes {
            node.idle.lock().retain_mut(Connection::is_idle);
        }
    }

    /// Sends a request and reads its answer, whose body may have `at_most` bytes. It is sent a second time when a kept
    /// connection turns out to have been closed by the other side.
    pub(super) async fn exchange(
        &self,
        id: NodeId,
        request: &Request<Pieces>,
        at_most: usize,
    ) -> Result<Response<Bytes>, BlobClientError> {
        self.sweep();
        let node = self.node(id);
        let place = node.places.acquire().await;
        let _place = place.map_err(|_| BlobClientError::Refused("the pool is closed".to_owned()))?;
        let mut kept = node.take_idle();
        let (mut connection, answer) = loop {
            let reused = kept.is_some();
            let mut connection = match kept.take() {
                Some(connection) => connection,
                None => Box::pin(self.open(id)).await.map_err(BlobClientError::Refused)?,
            };
            match ask(&mut connection, request).await {
                Ok(answer) => break (connection, answer),
                Err(_) if reused => {}
                Err(e) => return Err(BlobClientError::Broken(e.to_string())),
            }
        };
        let length = connection.unread().filter(|length| *length <= at_most);
        let length =
            length.ok_or_else(|| BlobClientError::Broken("the response has no length, or is too long".to_owned()))?;
        let body = connection.read_exact(length).await;
        let body = body.map_err(|e| BlobClientError::Broken(format!("the response was interrupted: {e}")))?;
        let nodes = self.nodes.lock().len();
        node.keep(connection, (ALL_IDLE_MAX / nodes.max(1)).clamp(2, IDLE_MAX));
        Ok(answer.map(|()| body))
    }

    /// Tries every address of the node; the last failure is told.
    async fn open(&self, id: NodeId) -> Result<Connection, String> {
        let mut why = format!("the address of node {id} is not known");
        for address in self.book.get(id) {
            match self.open_at(id, &address.blobs).await {
                Ok(connection) => {
                    self.book.reached(id, &address);
                    return Ok(connection);
                }
                Err(error) => why = format!("{}: {error}", address.blobs),
            }
        }
        Err(why)
    }

    async fn open_at(&self, id: NodeId, address: &str) -> Result<Connection, String> {
        let greeting = Greeting {
            me: &self.me,
            process: self.process,
            wanted: id,
            channel: Channel::Blobs,
        };
        let socket = connect_and_greet(&greeting, &*self.rng, address).await?;
        Ok(Connection::new(socket))
    }
}

/// Sends a request and reads the head of its answer.
async fn ask(connection: &mut Connection, request: &Request<Pieces>) -> io::Result<Response<()>> {
    match connection.ask(request).await {
        // A node of an earlier release closes the connection behind the answer to a body that it does not want.
        Err(e) if matches!(e.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) => {}
        sent => sent?,
    }
    connection.read_answer(request.method()).await
}

impl Node {
    /// The connection used last that is still open; closed ones are dropped.
    fn take_idle(&self) -> Option<Connection> {
        let mut idle = std::iter::from_fn(|| self.idle.lock().pop());
        idle.find_map(|mut connection| connection.is_idle().then_some(connection))
    }

    fn keep(&self, connection: Connection, idle_max: usize) {
        let mut idle = self.idle.lock();
        if idle.len() < idle_max {
            idle.push(connection);
        }
    }
}
