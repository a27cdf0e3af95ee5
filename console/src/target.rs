//! Where an API is: in this process, or at configured URLs. Nothing in a request chooses the address.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use axum::{BoxError, Router};
use http::{HeaderValue, StatusCode, header};
use http_client::{Connection, Server, Trust};
use http_server::{Stalling, client_address};
use tokio::time::timeout;
use tower::ServiceExt;
use url::{Position, Url};

use crate::error::{Error, Result};
use crate::headers::text_of;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The response to an image's upload comes after its last byte.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(86_400);
/// A service ends its refusal of an upload only after it has drained the body, for up to five minutes.
const BODY_IDLE: Duration = Duration::from_secs(360);

/// The APIs behind a console. The pages hide a service that is `None`.
#[derive(Clone)]
pub struct Targets {
    /// Keystone, without which nobody can log in.
    pub identity: Target,
    /// The admin API.
    pub admin: Option<Target>,
    /// Glance.
    pub image: Option<Target>,
    /// Nova.
    pub compute: Option<Target>,
    /// Neutron.
    pub network: Option<Target>,
    /// Cinder.
    pub volume: Option<Target>,
    /// Octavia.
    pub load_balancer: Option<Target>,
}

impl Targets {
    pub(crate) fn all(&self) -> impl Iterator<Item = (&'static str, &Target)> {
        let all = [
            ("identity", Some(&self.identity)),
            ("admin", self.admin.as_ref()),
            ("image", self.image.as_ref()),
            ("compute", self.compute.as_ref()),
            ("network", self.network.as_ref()),
            ("volume", self.volume.as_ref()),
            ("load-balancer", self.load_balancer.as_ref()),
        ];
        all.into_iter().filter_map(|(name, target)| Some((name, target?)))
    }
}

/// One API. Cheap to clone.
#[derive(Clone)]
pub struct Target(Location);

#[derive(Clone)]
enum Location {
    Local(Router),
    Remote(Arc<Remote>),
}

impl Target {
    /// A handler in this process.
    #[must_use]
    pub fn local(router: Router) -> Self {
        Self(Location::Local(router))
    }

    /// Other processes, which are tried in turn until one accepts the connection. Without `ca_file`, the system's CAs count.
    ///
    /// # Errors
    /// When there is no URL, one is invalid, or the CAs cannot be read.
    pub fn remote(urls: &[String], ca_file: Option<&Path>) -> Result<Self, String> {
        let urls: Option<Vec<Url>> = urls.iter().map(|url| parse_url(url)).collect();
        let urls = urls.filter(|urls| !urls.is_empty());
        let urls = urls.ok_or("expected URLs of the form https://HOST[:PORT] or http://HOST[:PORT], without a path")?;
        let tls = urls
            .iter()
            .any(|url| url.scheme() == "https")
            .then(|| Trust::load(ca_file));
        let tls = tls
            .transpose()
            .map_err(|error| format!("cannot read the CAs (ca_file): {error}"))?;
        Ok(Self(Location::Remote(Arc::new(Remote {
            urls,
            tls,
            ca_file: ca_file.map(Path::to_owned),
            preferred: AtomicUsize::new(0),
        }))))
    }

    pub(crate) async fn send(&self, service: &str, request: Request) -> Result<Response> {
        match &self.0 {
            Location::Local(router) => {
                let Ok(response) = router.clone().oneshot(request).await;
                Ok(response)
            }
            Location::Remote(remote) => remote.send(service, request).await,
        }
    }
}

fn parse_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    let is_bare = !url.authority().contains('@') && &url[Position::BeforePath..] == "/";
    (is_bare && matches!(url.scheme(), "http" | "https")).then_some(url)
}

struct Remote {
    urls: Vec<Url>,
    /// With the CAs as they were at the start.
    tls: Option<Trust>,
    /// Read again for each connection, because a rotation of the CA restarts no process.
    ca_file: Option<PathBuf>,
    /// The index of the URL to try first.
    preferred: AtomicUsize,
}

impl Remote {
    /// A request that was sent is not repeated, because it may have taken effect. The next one starts at another URL.
    async fn send(&self, service: &str, request: Request) -> Result<Response> {
        let first = self.preferred.load(Ordering::Relaxed);
        for index in (first..first + self.urls.len()).map(|index| index % self.urls.len()) {
            let url = &self.urls[index];
            let connected = timeout(CONNECT_TIMEOUT, self.connect(url)).await;
            let connection = match connected.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                Ok(connection) => connection,
                Err(cause) => {
                    tracing::warn!(service, %url, %cause, "the console cannot connect to a service");
                    continue;
                }
            };
            let result = exchange(connection, request).await;
            let works = result
                .as_ref()
                .is_ok_and(|response| response.status() != StatusCode::SERVICE_UNAVAILABLE);
            self.preferred.store(index + usize::from(!works), Ordering::Relaxed);
            return result.map_err(|cause| {
                tracing::warn!(service, %url, %cause, "the console got no response from a service");
                Error::unavailable(format!(
                    "The {service} service did not respond. Check the result before you try again."
                ))
            });
        }
        Err(Error::unavailable(format!(
            "The {service} service cannot be reached. Check that it is running, then try again."
        )))
    }

    async fn connect(&self, url: &Url) -> Result<Connection<Body>, BoxError> {
        let mut trust = self.tls.clone().filter(|_| url.scheme() == "https");
        if let (Some(trust), Some(path)) = (&mut trust, self.ca_file.clone()) {
            *trust = clock::threads::blocking(move || Trust::load(Some(&path))).await??;
        }
        Ok(Server::new(url.authority(), trust)?.connect().await?)
    }
}

async fn exchange(mut connection: Connection<Body>, mut request: Request) -> Result<Response, BoxError> {
    let client = client_address(request.extensions());
    let headers = request.headers_mut();
    if let Some(client) = client {
        let node = if client.is_ipv6() {
            format!("\"[{client}]\"")
        } else {
            client.to_string()
        };
        headers.insert(header::FORWARDED, HeaderValue::try_from(format!("for={node}"))?);
        headers.insert("x-forwarded-for", HeaderValue::try_from(client.to_string())?);
    }
    let is_upload = text_of(headers, header::CONTENT_TYPE) == Some("application/octet-stream");
    let limit = if is_upload { UPLOAD_TIMEOUT } else { RESPONSE_TIMEOUT };
    let response = timeout(limit, connection.send(request)).await??;
    Ok(response.map(|body| Body::new(Stalling::new(body, BODY_IDLE))))
}
