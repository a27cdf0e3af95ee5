//! The metadata service's HTTP server: a listener in each network, and one request on each connection.
//!
//! The network and the source address identify the VM; the datapath keeps them from being forged. No header is read.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use clock::SystemRng;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::{Documents, password, paths};
use crate::agent::Host;
use crate::blocking;
use crate::data_folder::load;

const VM_CONNECTIONS_MAX: usize = 16;
/// Half of the usual limit on open files.
const CONNECTIONS_MAX: usize = 512;
const HEAD_BYTES_MAX: usize = 8192;
const CONNECTION_MAX: Duration = Duration::from_secs(10);
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The listeners of all networks. Dropping one closes its connections too, which would keep the namespace alive.
pub(crate) struct Listeners {
    service: Arc<Service>,
    tasks: BTreeMap<(Uuid, u64), JoinSet<()>>,
}

struct Service {
    host: Arc<Host>,
    connections: Mutex<Vec<Weak<Client>>>,
}

/// The other end of a connection. It counts against the limits until it is dropped.
struct Client {
    machine: Uuid,
    address: Ipv4Addr,
}

impl Listeners {
    pub(crate) fn new(host: Arc<Host>) -> Self {
        Self {
            service: Arc::new(Service {
                host,
                connections: Mutex::default(),
            }),
            tasks: BTreeMap::new(),
        }
    }

    /// Listens in exactly the networks that need it.
    pub(crate) async fn update(&mut self) {
        let datapath = Arc::clone(&self.service.host.networks.datapath);
        let mut wanted = blocking(move || datapath.metadata_networks()).await;
        for ((network, number), mut task) in std::mem::take(&mut self.tasks) {
            if wanted.get(&network) == Some(&number) {
                wanted.remove(&network);
                self.tasks.insert((network, number), task);
            } else {
                task.shutdown().await;
            }
        }
        for (network, number) in wanted {
            match self.listen(network).await {
                Ok(listener) => {
                    let task = self.tasks.entry((network, number)).or_default();
                    task.spawn(Arc::clone(&self.service).accept(network, listener));
                }
                Err(error) => tracing::warn!(%network, %error, "cannot start the metadata service; retrying"),
            }
        }
    }

    async fn listen(&self, network: Uuid) -> io::Result<TcpListener> {
        let datapath = Arc::clone(&self.service.host.networks.datapath);
        let listener = blocking(move || datapath.metadata_listener(network))
            .await
            .map_err(io::Error::other)?;
        listener.set_nonblocking(true)?;
        TcpListener::from_std(listener)
    }
}

impl Service {
    async fn accept(self: Arc<Self>, network: Uuid, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((socket, peer)) => {
                    while connections.try_join_next().is_some() {}
                    if let Some(client) = self.admit(network, peer) {
                        connections.spawn(Arc::clone(&self).serve(socket, client));
                    }
                }
                Err(error) => {
                    tracing::warn!(%network, %error, "cannot accept a metadata connection");
                    sleep(ACCEPT_AGAIN_AFTER).await;
                }
            }
        }
    }

    fn admit(&self, network: Uuid, peer: SocketAddr) -> Option<Arc<Client>> {
        let SocketAddr::V4(peer) = peer else { return None };
        let address = *peer.ip();
        let machine = self.host.networks.view().sender(network, address)?.machine;
        let mut open = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|client| client.strong_count() > 0);
        let own = open
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|client| client.machine == machine)
            .count();
        // A VM always gets one connection, so that other tenants cannot lock it out.
        if own >= VM_CONNECTIONS_MAX || (own > 0 && open.len() >= CONNECTIONS_MAX) {
            return None;
        }
        let client = Arc::new(Client { machine, address });
        open.push(Arc::downgrade(&client));
        Some(client)
    }

    async fn serve(self: Arc<Self>, socket: TcpStream, client: Arc<Client>) {
        let handler = service_fn(move |request: Request<Incoming>| {
            let (service, client) = (Arc::clone(&self), Arc::clone(&client));
            async move { Ok::<_, Infallible>(service.respond(client, request).await) }
        });
        // `nc` closes its side as soon as it has sent the request.
        let connection = http1::Builder::new()
            .half_close(true)
            .keep_alive(false)
            .max_buf_size(HEAD_BYTES_MAX)
            .serve_connection(TokioIo::new(socket), handler);
        // Errors are not logged: a guest could fill the log with them.
        let _ = timeout(CONNECTION_MAX, connection).await;
    }

    async fn respond(self: Arc<Self>, client: Arc<Client>, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let path = request.uri().path().to_owned();
        let (status, body) = match *request.method() {
            Method::GET | Method::HEAD => {
                let documents = blocking(move || self.documents(&client)).await;
                match documents.map(|documents| paths::lookup(&documents, &path)) {
                    Some(Some(body)) => (StatusCode::OK, body),
                    Some(None) => (StatusCode::NOT_FOUND, "no such metadata\n".into()),
                    None => (
                        StatusCode::SERVICE_UNAVAILABLE,
                        "the host does not have this VM's metadata; try again\n".into(),
                    ),
                }
            }
            Method::POST if paths::is_password(&path) => {
                let (status, text) = password::post(&self.host, client.machine, request.into_body()).await;
                (status, text.into())
            }
            _ => (StatusCode::METHOD_NOT_ALLOWED, "metadata is read-only\n".into()),
        };
        let kind = if status.is_success() && path.ends_with(".json") {
            "application/json"
        } else {
            "text/plain; charset=UTF-8"
        };
        let mut response = Response::new(Full::from(body));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        headers.insert(
            ALLOW,
            HeaderValue::from_static(if paths::is_password(&path) {
                "GET, HEAD, POST"
            } else {
                "GET, HEAD"
            }),
        );
        response
    }

    fn documents(&self, client: &Client) -> Option<Documents> {
        let machine = load(&self.host.folder.machine(client.machine).metadata()).ok()??;
        Documents::new(
            &machine,
            &self.host.networks.view().plan,
            Some(client.address),
            &SystemRng,
        )
        .ok()
    }
}
