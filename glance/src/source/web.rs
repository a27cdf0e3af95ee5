//! Fetches a file from a web server.
//!
//! ```text
//! URL --scheme, no password--> host --resolve--> addresses --each: may it be connected to?--> connection --> head
//!  ^                                                                                                          |
//!  `------------------------------------------ a redirect, five at most ------------------------------------+--> body
//! ```
//! Nothing is cached between redirects, because a name may resolve differently each time. The connection goes to exactly the
//! address that was validated. That also holds with a proxy, which gets a request for a tunnel to that address, unless the
//! operator lets the proxy resolve names.

use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use http::header::{ACCEPT, ACCEPT_ENCODING, CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, LOCATION, USER_AGENT};
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty};
use http_client::{Server, Trust, first_success, in_turn};
use http_server::{Stalled, Stalling};
use hyper::body::Incoming;
use store::{Body, BodyError};
use tokio::time::timeout;
use url::{Host, Position, Url};

use super::Source;
use super::destinations::{Closed, Destinations};
use super::network::{Network, Socket};
use super::proxy::Proxy;

/// How often a server may lead on to another place.
const REDIRECTS_MAX: usize = 5;
/// How long a name is looked up that the proxy resolves anyway: behind one, DNS queries often go unanswered.
const LOOKUP_MAX: Duration = Duration::from_secs(2);
/// How long a server may send nothing in the middle of a file.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Why there is no file. The URL is not in it: it may hold a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unfetched {
    #[error("{0}")]
    Url(&'static str),
    #[error("cannot resolve the host name {0}")]
    Unknown(String),
    #[error("{0}: {1}")]
    Closed(String, Closed),
    #[error("{0} cannot be reached: {1}")]
    Unreachable(String, io::Error),
    #[error("{0} sent no valid HTTP response: {1}")]
    Broken(String, http_client::Error),
    #[error("{0} returned {1}")]
    Refused(String, StatusCode),
    #[error("{0} sent a redirect without a valid Location")]
    Nowhere(String),
    #[error("the URL redirects more than {REDIRECTS_MAX} times")]
    Redirected,
    #[error("{0} sent a compressed response, which was not requested")]
    Encoded(String),
}

/// A way to a server.
#[derive(Clone, Copy, Debug)]
enum Route<'a> {
    Direct(SocketAddr),
    /// Through a tunnel to an address that was checked.
    Tunnel(&'a Proxy, SocketAddr),
    /// Through a proxy that is given the host's name.
    ByName(&'a Proxy),
}

/// The client of all downloads.
#[derive(Debug)]
pub(crate) struct Web {
    network: Arc<dyn Network>,
    open: Destinations,
    /// The system's CAs if none.
    trust: Option<Trust>,
}

impl Web {
    pub(crate) fn new(network: Arc<dyn Network>, open: Destinations) -> Self {
        Self {
            network,
            open,
            trust: None,
        }
    }

    /// Opens a file; its first bytes may be on their way still.
    pub(crate) async fn open(&self, mut url: Url) -> Result<Source, Unfetched> {
        for _ in 0..=REDIRECTS_MAX {
            let (host, answer) = self.ask(&url).await?;
            let status = answer.status();
            if status == StatusCode::OK {
                return source(host, answer);
            }
            if !leads_on(status) {
                return Err(Unfetched::Refused(host, status));
            }
            let next = answer.headers().get(LOCATION).and_then(|place| place.to_str().ok());
            let next = next.and_then(|place| url.join(place).ok());
            url = next.ok_or(Unfetched::Nowhere(host))?;
        }
        Err(Unfetched::Redirected)
    }

    /// Asks one server; answers its name too, as it may be told.
    async fn ask(&self, url: &Url) -> Result<(String, Response<Incoming>), Unfetched> {
        let (host, port) = place(url)?;
        let name = host.to_string();
        let routes = self.routes(&host, port).await;
        let routes = routes.map_err(|closed| Unfetched::Closed(name.clone(), closed))?;
        let attempts: Vec<_> = routes.into_iter().map(|route| self.ask_by(route, url)).collect();
        match first_success(attempts).await {
            Some(answer) => Ok((name, answer?)),
            None => Err(Unfetched::Unknown(name)),
        }
    }

    /// The ways to a host that may be taken; none when it has no address.
    async fn routes(&self, host: &Host<&str>, port: u16) -> Result<Vec<Route<'_>>, Closed> {
        self.open.check_port(port)?;
        let proxy = self.open.proxy();
        let resolving = proxy.filter(|proxy| proxy.resolves);
        let addresses = match resolving {
            Some(_) => timeout(LOOKUP_MAX, self.addresses(host)).await.unwrap_or_default(),
            None => self.addresses(host).await,
        };
        let (mut open, mut closed) = (Vec::new(), Ok(()));
        for address in addresses {
            match self.open.check(SocketAddr::new(address, port)) {
                Ok(()) => open.push(address),
                Err(why) => closed = Err(why),
            }
        }
        if let Some(proxy) = resolving.filter(|_| !open.iter().any(|address| self.open.is_listed(*address))) {
            // The proxy may choose any of the addresses.
            return closed.map(|()| vec![Route::ByName(proxy)]);
        }
        if open.is_empty() {
            closed?;
        }
        let route = |address| match proxy.filter(|_| !self.open.is_listed(address)) {
            Some(proxy) => Route::Tunnel(proxy, SocketAddr::new(address, port)),
            None => Route::Direct(SocketAddr::new(address, port)),
        };
        Ok(in_turn(open).into_iter().map(route).collect())
    }

    async fn addresses(&self, host: &Host<impl AsRef<str> + Sync>) -> Vec<IpAddr> {
        match host {
            Host::Domain(domain) => self.network.resolve(domain.as_ref()).await.unwrap_or_default(),
            Host::Ipv4(address) => vec![IpAddr::V4(*address)],
            Host::Ipv6(address) => vec![IpAddr::V6(*address)],
        }
    }

    async fn ask_by(&self, route: Route<'_>, url: &Url) -> Result<Response<Incoming>, Unfetched> {
        let (host, port) = place(url)?;
        let is_secure = url.scheme() == "https";
        // Proxies commonly allow tunnels to port 443 only, and forward plain requests themselves.
        let forwarding = match route {
            Route::ByName(proxy) if !is_secure => Some(proxy),
            _ => None,
        };
        let connecting = async {
            let stream = match route {
                Route::Direct(to) => self.network.connect(to).await?,
                Route::Tunnel(proxy, to) => proxy.tunnel(self.connect(proxy).await?, &to.to_string()).await?,
                Route::ByName(proxy) if !is_secure => self.connect(proxy).await?,
                Route::ByName(proxy) => {
                    proxy
                        .tunnel(self.connect(proxy).await?, &format!("{host}:{port}"))
                        .await?
                }
            };
            let trust = match &self.trust {
                _ if !is_secure => None,
                None => Some(system_trust().await?),
                own => own.clone(),
            };
            io::Result::Ok((stream, trust))
        };
        let unreachable = |error| Unfetched::Unreachable(host.to_string(), error);
        let (stream, trust) = connecting.await.map_err(unreachable)?;
        let request =
            request(url, forwarding).map_err(|_| Unfetched::Url("the URL is not valid in an HTTP request"))?;
        let sent = async {
            Server::new(url.authority(), trust)?
                .open(stream)
                .await?
                .send(request)
                .await
        };
        sent.await.map_err(|error| match error {
            http_client::Error::Connect(_, error) => unreachable(error),
            error => Unfetched::Broken(host.to_string(), error),
        })
    }

    /// Connects to the proxy. The operator chose it, so its address may be any.
    async fn connect(&self, proxy: &Proxy) -> io::Result<Box<dyn Socket>> {
        let addresses = in_turn(self.addresses(&proxy.host).await).into_iter();
        let attempts: Vec<_> = addresses
            .map(|address| self.network.connect(SocketAddr::new(address, proxy.port)))
            .collect();
        match first_success(attempts).await {
            Some(connected) => {
                connected.map_err(|error| io::Error::other(format!("the proxy does not respond: {error}")))
            }
            None => Err(io::Error::other("the proxy's host name has no address")),
        }
    }
}

/// Host and port of a URL that may be asked for at all.
fn place(url: &Url) -> Result<(Host<&str>, u16), Unfetched> {
    if !matches!(url.scheme(), "http" | "https") {
        return Err(Unfetched::Url("only http:// and https:// URLs are supported"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(Unfetched::Url("a URL with a user or password is not allowed"));
    }
    let place = url.host().zip(url.port_or_known_default());
    place.ok_or(Unfetched::Url("the URL names no host"))
}

/// The request for a server, or for a proxy that forwards it.
fn request(url: &Url, forwarding: Option<&Proxy>) -> Result<Request<Empty<Bytes>>, http::Error> {
    let start = forwarding.map_or(Position::BeforePath, |_| Position::BeforeScheme);
    let mut request = Request::get(&url[start..Position::AfterQuery])
        .header(USER_AGENT, concat!("halo-glance/", env!("CARGO_PKG_VERSION")))
        .header(ACCEPT, "*/*")
        .header(ACCEPT_ENCODING, "identity")
        .header(CONNECTION, "close")
        .body(Empty::new())?;
    if let Some(proxy) = forwarding {
        proxy.authorize(&mut request);
    }
    Ok(request)
}

fn leads_on(status: StatusCode) -> bool {
    matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308)
}

fn source(host: String, answer: Response<Incoming>) -> Result<Source, Unfetched> {
    let encoding = answer.headers().get(CONTENT_ENCODING);
    if encoding.is_some_and(|encoding| encoding != "identity") {
        return Err(Unfetched::Encoded(host));
    }
    let size = length(answer.headers());
    Ok(Source {
        size,
        body: patient(answer.into_body()),
    })
}

fn length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// The body as the store takes it. It fails when nothing comes for [`SILENCE_MAX`], or next to nothing for longer, as an
/// upload does.
fn patient(body: Incoming) -> Body {
    let pieces = Stalling::new(body, SILENCE_MAX).into_data_stream();
    let told = |error: Box<dyn Error + Send + Sync>| {
        if error.is::<Stalled>() {
            broken("stalled", "The server stopped sending the file, or sent it too slowly.")
        } else {
            broken("cut-off", "The server interrupted the download.")
        }
    };
    pieces.map_err(told).boxed()
}

fn broken(code: &'static str, message: &str) -> BodyError {
    BodyError {
        code,
        message: message.to_owned(),
    }
}

async fn system_trust() -> io::Result<Trust> {
    let loaded = tokio::task::spawn_blocking(|| Trust::load(None)).await?;
    loaded.map_err(io::Error::other)
}

#[cfg(test)]
#[path = "web_tests.rs"]
mod tests;
