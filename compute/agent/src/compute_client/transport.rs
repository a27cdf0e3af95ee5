//! Opens a new connection for each request. Requests are few, and this way a connection that the server has just closed is never
//! mistaken for a refusal.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use http_body_util::combinators::BoxBody;
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderName};
use hyper::{Method, Request, Response, Uri};
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::config::may_dial;

/// How long a peer may say nothing in the middle of something.
pub const IDLE_MAX: Duration = Duration::from_secs(30);
/// How long a connection may take.
const CONNECT_MAX: Duration = Duration::from_secs(10);

/// Requests over TLS, or in the clear to this machine.
#[derive(Clone)]
pub struct Transport {
    tls: Option<TlsConnector>,
}

/// Why a request had no answer.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    /// The address cannot be used.
    #[error("{0}")]
    Address(&'static str),
    /// No connection, or one that broke.
    #[error("{0}")]
    Connection(#[from] io::Error),
    /// What came is no HTTP, or stopped.
    #[error("{0}")]
    Http(#[from] hyper::Error),
}

impl Transport {
    /// Trusts what the authority in `pem` signed; without one only plain HTTP works.
    ///
    /// # Errors
    /// When there is no certificate in it.
    pub fn new(pem: Option<&str>) -> Result<Self, &'static str> {
        let Some(pem) = pem else { return Ok(Self { tls: None }) };
        let mut roots = RootCertStore::empty();
        let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok);
        let (taken, _) = roots.add_parsable_certificates(certificates);
        if taken == 0 {
            return Err("the CA file contains no certificate");
        }
        let config = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self {
            tls: Some(TlsConnector::from(Arc::new(config))),
        })
    }

    pub(super) fn has_ca(&self) -> bool {
        self.tls.is_some()
    }

    /// Gets the head of an answer; its body comes as it is read.
    ///
    /// # Errors
    /// When there is none.
    pub async fn get(&self, url: &str, headers: &[(&str, &str)]) -> Result<Response<Incoming>, TransportError> {
        let sent = self.send(Method::GET, url, headers, Bytes::new());
        timeout(CONNECT_MAX + IDLE_MAX, sent).await.map_err(|_| late())?
    }

    /// Sends a body. The caller says how long the answer may take.
    ///
    /// # Errors
    /// When there is no answer.
    pub async fn post(
        &self,
        url: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<Incoming>, TransportError> {
        self.send(Method::POST, url, headers, body).await
    }

    async fn send(
        &self,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<Incoming>, TransportError> {
        self.send_body(method, url, headers, Full::new(body)).await
    }

    pub(crate) async fn send_body(
        &self,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
        body: impl Body<Data = Bytes, Error = Infallible> + Send + Sync + 'static,
    ) -> Result<Response<Incoming>, TransportError> {
        let uri: Uri = url.parse().map_err(|_| TransportError::Address("invalid URL"))?;
        may_dial(&uri).map_err(TransportError::Address)?;
        let authority = uri.authority().ok_or(TransportError::Address("the URL has no host"))?;
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, authority.as_str());
        for (name, value) in headers {
            request = request.header(
                HeaderName::from_bytes(name.as_bytes()).map_err(|_| unsendable())?,
                *value,
            );
        }
        let request = request.body(BoxBody::new(body)).map_err(|_| unsendable())?;
        timeout(CONNECT_MAX, self.connect(&uri))
            .await
            .map_err(|_| late())??
            .send(request)
            .await
    }

    async fn connect(&self, uri: &Uri) -> Result<Sender, TransportError> {
        let secure = uri.scheme_str() == Some("https");
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = uri.port_u16().unwrap_or(if secure { 443 } else { 80 });
        let socket = TcpStream::connect((host, port)).await?;
        socket.set_nodelay(true)?;
        // A VNC tunnel may be silent for hours, so nothing else would notice that its peer is gone.
        socket2::SockRef::from(&socket).set_tcp_keepalive(&socket2::TcpKeepalive::new().with_time(IDLE_MAX))?;
        if !secure {
            return Sender::over(socket).await;
        }
        let tls = self
            .tls
            .as_ref()
            .ok_or(TransportError::Address("https needs ca_file"))?;
        let name = ServerName::try_from(host.to_owned())
            .map_err(|_| TransportError::Address("the host name is not valid for TLS"))?;
        Sender::over(tls.connect(name, socket).await?).await
    }
}

struct Sender(http1::SendRequest<BoxBody<Bytes, Infallible>>);

impl Sender {
    async fn over(socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Result<Self, TransportError> {
        let (sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
        // It ends with the answer's body, or when whoever wanted that is gone.
        tokio::spawn(connection.with_upgrades());
        Ok(Self(sender))
    }

    async fn send(
        mut self,
        request: Request<BoxBody<Bytes, Infallible>>,
    ) -> Result<Response<Incoming>, TransportError> {
        Ok(self.0.send_request(request).await?)
    }
}

fn late() -> TransportError {
    io::Error::from(io::ErrorKind::TimedOut).into()
}

fn unsendable() -> TransportError {
    TransportError::Address("a header has characters that cannot be sent")
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use hyper::server::conn::http1 as server;
    use hyper::service::service_fn;
    use rcgen::{CertifiedKey, generate_simple_self_signed};
    use rustls::ServerConfig;
    use rustls::pki_types::PrivateKeyDer;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;

    fn certificate() -> CertifiedKey<rcgen::KeyPair> {
        generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate")
    }

    /// Answers every request over TLS, and says where.
    async fn secure_server(CertifiedKey { cert, signing_key }: &CertifiedKey<rcgen::KeyPair>) -> String {
        let key = PrivateKeyDer::try_from(signing_key.serialize_der()).expect("a key");
        let config = ServerConfig::builder().with_no_client_auth();
        let config = config
            .with_single_cert(vec![cert.der().clone()], key)
            .expect("they fit");
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.expect("a port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let Ok(secure) = acceptor.accept(socket).await else {
                    continue;
                };
                let hello = service_fn(async |_| Ok::<_, io::Error>(Response::new(Full::new(Bytes::from("hello")))));
                let _ = server::Builder::new()
                    .serve_connection(TokioIo::new(secure), hello)
                    .await;
            }
        });
        format!("https://{address}/")
    }

    #[tokio::test]
    async fn sec_1_only_who_has_a_certificate_of_the_clusters_authority_is_asked() {
        let known = certificate();
        let url = secure_server(&known).await;
        let trusting = |pem: &str| Transport::new(Some(pem)).expect("an authority");
        let answer = trusting(&known.cert.pem()).get(&url, &[]).await.expect("an answer");
        let body = answer.into_body().collect().await.expect("a body").to_bytes();
        assert_eq!(body, "hello");
        let stranger = trusting(&certificate().cert.pem()).get(&url, &[]).await;
        assert!(matches!(stranger, Err(TransportError::Connection(_))), "{stranger:?}");
        let unprepared = Transport::new(None).expect("for plain HTTP").get(&url, &[]).await;
        assert!(matches!(unprepared, Err(TransportError::Address(_))), "{unprepared:?}");
    }
}
