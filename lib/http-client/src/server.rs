//! Where a server is, and how to connect to it.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use http::uri::Authority;
use http::{HeaderValue, Request, Response};
use hyper::body::Body;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::{Connection, Error, Socket, Trust, first_success, in_turn, read_body};

/// A VNC tunnel may be silent for hours, so nothing else would notice that its peer is gone.
const KEEPALIVE: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether a URL's host is this computer.
#[must_use]
pub fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host
            .trim_matches(['[', ']'])
            .parse()
            .is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// A host and port, with or without TLS.
#[derive(Clone)]
pub struct Server {
    authority: String,
    host: String,
    port: u16,
    trust: Option<Trust>,
    connect_timeout: Duration,
}

impl Server {
    /// The server at a URL's authority, `HOST[:PORT]`; credentials in it are ignored. With `trust`, connections use TLS.
    ///
    /// # Errors
    /// When the host or port is malformed.
    pub fn new(authority: &str, trust: Option<Trust>) -> Result<Self, Error> {
        let authority = authority.rsplit_once('@').map_or(authority, |(_, rest)| rest);
        let parsed: Authority = authority.parse().map_err(|_| Error::Address)?;
        let port = match &authority[parsed.host().len()..] {
            "" | ":" if trust.is_some() => 443,
            "" | ":" => 80,
            _ => parsed.port_u16().ok_or(Error::Address)?,
        };
        Ok(Self {
            authority: authority.to_owned(),
            host: parsed.host().trim_matches(['[', ']']).to_owned(),
            port,
            trust,
            connect_timeout: CONNECT_TIMEOUT,
        })
    }

    /// Replaces the default of 10 s for TCP and TLS together.
    #[must_use]
    pub fn with_connect_timeout(mut self, limit: Duration) -> Self {
        self.connect_timeout = limit;
        self
    }

    /// The value of the `Host` header.
    #[must_use]
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Whether the traffic is encrypted or stays on this computer.
    #[must_use]
    pub fn is_private(&self) -> bool {
        self.trust.is_some() || is_loopback(&self.host)
    }

    /// Opens a connection.
    ///
    /// # Errors
    /// [`Error::Connect`].
    pub async fn connect<B>(&self) -> Result<Connection<B>, Error>
    where
        B: Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        let connecting = async {
            self.open(self.socket().await.map_err(|error| self.failed(error))?)
                .await
        };
        let connected = timeout(self.connect_timeout, connecting).await;
        connected.map_err(|_| self.failed(io::ErrorKind::TimedOut.into()))?
    }

    async fn socket(&self) -> io::Result<TcpStream> {
        connect_to_any(lookup_host((self.host.as_str(), self.port)).await?.collect()).await
    }

    /// Speaks to this server over a socket that the caller has connected, and under the caller's timeout.
    ///
    /// # Errors
    /// [`Error::Connect`].
    pub async fn open<B>(&self, socket: impl Socket + 'static) -> Result<Connection<B>, Error>
    where
        B: Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        let host = HeaderValue::try_from(&self.authority).map_err(|_| Error::Address)?;
        let Some(trust) = &self.trust else {
            return Connection::over(socket, host).await;
        };
        let secured = trust.secure(&self.host, socket).await;
        Connection::over(secured.map_err(|error| self.failed(error))?, host).await
    }

    /// Sends one request on a new connection, and reads a body of at most `bytes_max`. The caller limits the time.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn fetch(&self, request: Request<String>, bytes_max: usize) -> Result<Response<Bytes>, Error> {
        let (head, body) = self.connect().await?.send(request).await?.into_parts();
        Ok(Response::from_parts(head, read_body(body, bytes_max).await?))
    }

    fn failed(&self, error: io::Error) -> Error {
        Error::Connect(self.authority.clone(), error)
    }
}

pub(crate) async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let ordered = in_turn(addresses.iter().map(SocketAddr::ip).collect()).into_iter();
    let ordered = ordered.filter_map(|ip| addresses.iter().copied().find(|address| address.ip() == ip));
    let connected = first_success(ordered.map(TcpStream::connect).collect()).await;
    let socket = connected.ok_or_else(|| io::Error::other("the name has no address"))??;
    socket.set_nodelay(true)?;
    SockRef::from(&socket).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))?;
    Ok(socket)
}
