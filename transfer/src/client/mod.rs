//! Connections to the endpoints that the operator has defined. No redirect is followed.

mod s3;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use http_client::{Connection, Server, Trust, read_body};
use hyper::body::Incoming;
use parking_lot::Mutex;
use proxy::rules::endpoints::{Endpoint, EndpointKind};
use store::{BodyError, BodyStream, StoreError};
use tokio::time::{Instant, timeout, timeout_at};
use url::Url;

pub(crate) use self::s3::{Call, S3, check_bucket_name};
use crate::Error;

/// Many servers close an idle connection after 5 s.
const IDLE_MAX: Duration = Duration::from_secs(3);
/// How long a server may neither take nor send a byte.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// A server may take minutes to complete an upload, and sends spaces meanwhile.
const DOCUMENT_TIME_MAX: Duration = Duration::from_secs(300);
const NAME_BYTES_MAX: usize = 255;

/// Checks an endpoint whose secret is not yet encrypted. The error never quotes the URL, which may contain a password.
///
/// # Errors
/// [`Error::Invalid`].
pub fn check_endpoint(endpoint: &Endpoint, allow_unencrypted: bool) -> Result<(), Error> {
    let (url, trust) = address(endpoint)?;
    let texts = [&endpoint.user, &endpoint.exchange, &endpoint.routing_key]
        .into_iter()
        .chain(&endpoint.region);
    let is_bad = |text: &String| HeaderValue::from_bytes(text.as_bytes()).is_err();
    let is_amqp = endpoint.kind == EndpointKind::Amqp;
    let why = match endpoint.kind {
        _ if trust.is_none() && !allow_unencrypted && !url.host_str().is_some_and(http_client::is_loopback) => {
            "the URL has no TLS: use https or amqps, or pass --allow-unencrypted"
        }
        _ if !url.username().is_empty() || url.password().is_some() => "the URL must not contain credentials",
        _ if endpoint.secret.as_ref().is_some_and(is_bad)
            || texts
                .into_iter()
                .any(|text| is_bad(text) || text.len() > NAME_BYTES_MAX) =>
        {
            "names have at most 255 bytes, and neither they nor the secret may contain control characters"
        }
        _ if endpoint.queue_limit == Some(0) => "the queue limit must be at least 1",
        _ if is_amqp == (endpoint.exchange.is_empty() && endpoint.routing_key.is_empty()) => {
            "a broker needs an exchange or a routing key, and nothing else has them"
        }
        EndpointKind::Webhook if endpoint.user.is_empty() => return Ok(()),
        EndpointKind::Webhook => "a webhook has a token, and no user",
        _ if endpoint.user.is_empty() || endpoint.secret.is_none() => "give the access key or user, and its secret",
        EndpointKind::Amqp => {
            return amqp::Broker::new(&url, trust, Default::default())
                .map(drop)
                .map_err(Error::Invalid);
        }
        _ if url.path() != "/" || url.query().is_some() => "a remote's URL has no path: leave the bucket out",
        _ => return Ok(()),
    };
    Err(Error::invalid(why))
}

pub(crate) fn address(endpoint: &Endpoint) -> Result<(Url, Option<Trust>), Error> {
    let plain = if endpoint.kind == EndpointKind::Amqp {
        "amqp"
    } else {
        "http"
    };
    let malformed = || {
        Error::Invalid(format!(
            "the URL must begin with {plain}s://HOST, or without a CA with {plain}://HOST"
        ))
    };
    let url = Url::parse(&endpoint.url)
        .ok()
        .filter(Url::has_host)
        .ok_or_else(malformed)?;
    let trust = match (url.scheme().strip_prefix(plain), &endpoint.ca) {
        (Some(""), None) => None,
        (Some("s"), None) => Some(Trust::load(None)),
        (Some("s"), Some(pem)) => Some(Trust::from_pem(pem.as_bytes())),
        _ => return Err(malformed()),
    };
    Ok((url, trust.transpose().map_err(Error::invalid)?))
}

/// Idle connections. It never has more than were in use at once.
pub(crate) struct Pool<T>(Mutex<Vec<(Instant, T)>>);

impl<T> Pool<T> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(crate) fn take(&self) -> Option<T> {
        let mut idle = self.0.lock();
        idle.retain(|(since, _)| since.elapsed() < IDLE_MAX);
        idle.pop().map(|(_, connection)| connection)
    }

    pub(crate) fn put(&self, connection: T) {
        self.0.lock().push((Instant::now(), connection));
    }
}

type HttpConnection = Connection<StreamBody<BoxStream<'static, Result<Frame<Bytes>, StoreError>>>>;

pub(crate) fn body_of(bytes: impl Into<Bytes>) -> BodyStream {
    Box::pin(stream::iter([Ok(bytes.into())]))
}

pub(crate) struct Http {
    pub(crate) url: Url,
    server: Server,
    pool: Arc<Pool<HttpConnection>>,
}

impl Http {
    pub(crate) fn new(endpoint: &Endpoint) -> Result<Self, Error> {
        let (url, trust) = address(endpoint)?;
        let server = Server::new(url.authority(), trust).map_err(Error::invalid)?;
        Ok(Self {
            url,
            server,
            pool: Arc::new(Pool::new()),
        })
    }

    /// The request has a `Content-Length`. If its body fails, that error is returned.
    pub(crate) async fn send(&self, request: Request<BodyStream>) -> Result<Response, Error> {
        let mut connection = self.connection().await?;
        let progress = Arc::new(Mutex::new((Instant::now(), None)));
        let noted = progress.clone();
        let note =
            move |piece: &Result<Bytes, StoreError>| *noted.lock() = (Instant::now(), piece.as_ref().err().cloned());
        let request = request.map(|body| StreamBody::new(body.inspect(note).map_ok(Frame::data).boxed()));
        let deadline = || progress.lock().0 + SILENCE_MAX;
        let response = {
            let mut sending = std::pin::pin!(connection.send(request));
            loop {
                match timeout_at(deadline(), &mut sending).await {
                    Ok(response) => break response,
                    Err(_) if deadline() <= Instant::now() => return Err(silent()),
                    Err(_) => {}
                }
            }
        };
        let response = response.map_err(|error| progress.lock().1.take().map_or(Error::later(error), Error::Store))?;
        let (head, body) = response.into_parts();
        Ok(Response {
            status: head.status,
            headers: head.headers,
            body,
            connection,
            pool: self.pool.clone(),
        })
    }

    async fn connection(&self) -> Result<HttpConnection, Error> {
        while let Some(mut connection) = self.pool.take() {
            if timeout(IDLE_MAX, connection.ready()).await == Ok(true) {
                return Ok(connection);
            }
        }
        self.server.connect().await.map_err(Error::later)
    }
}

fn silent() -> Error {
    Error::later("the server does not respond in time")
}

/// Its connection is used again once the body has been read.
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    body: Incoming,
    connection: HttpConnection,
    pool: Arc<Pool<HttpConnection>>,
}

/// Empty if the header is absent.
pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers
        .get(name)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

impl Response {
    pub(crate) async fn read(self, bytes_max: usize) -> Result<(HeaderMap, Bytes), Error> {
        let body = timeout(DOCUMENT_TIME_MAX, read_body(self.body, bytes_max)).await;
        let body = body.map_err(|_| silent())?.map_err(Error::later)?;
        self.pool.put(self.connection);
        Ok((self.headers, body))
    }

    pub(crate) fn into_body(self) -> store::Body {
        let failed = |why: String| BodyError {
            code: "IncompleteBody",
            message: why,
        };
        Box::pin(stream::try_unfold(self, move |mut response| async move {
            match timeout(SILENCE_MAX, response.body.frame()).await {
                Ok(Some(Ok(frame))) => Ok(Some((frame.into_data().unwrap_or_default(), response))),
                Ok(None) => {
                    response.pool.put(response.connection);
                    Ok(None)
                }
                Ok(Some(Err(error))) => Err(failed(error.to_string())),
                Err(_) => Err(failed(silent().to_string())),
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_secrets_may_have_any_character_but_a_control_character() {
        let broker = |text: &str| Endpoint {
            kind: EndpointKind::Amqp,
            url: "amqp://127.0.0.1".to_owned(),
            user: "halo".to_owned(),
            secret: Some(text.to_owned()),
            routing_key: text.to_owned(),
            ..Endpoint::default()
        };
        assert!(check_endpoint(&broker("café"), false).is_ok());
        assert!(check_endpoint(&broker("a\nb"), false).is_err());
    }
}
