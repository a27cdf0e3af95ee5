//! Opens a new connection for each request. Requests are few, and this way a connection that the server has just closed is never
//! mistaken for a refusal.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use http_client::{Server, Trust};
use hyper::body::{Body, Incoming};
use hyper::header::HeaderName;
use hyper::{Method, Request, Response, Uri};
use tokio::time::timeout;

use crate::config::may_dial;

/// How long a peer may say nothing in the middle of something.
pub const IDLE_MAX: Duration = Duration::from_secs(30);
/// How long a connection may take.
const CONNECT_MAX: Duration = Duration::from_secs(10);

/// Requests over TLS, or in the clear to this machine.
#[derive(Clone)]
pub struct Transport {
    tls: Option<Trust>,
}

/// Why a request had no answer.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    /// The address cannot be used.
    #[error("{0}")]
    Address(&'static str),
    /// No connection, or one that broke.
    #[error(transparent)]
    Client(#[from] http_client::Error),
    /// No response in time.
    #[error("timed out")]
    TimedOut,
}

impl Transport {
    /// Trusts what the authority in `pem` signed; without one only plain HTTP works.
    ///
    /// # Errors
    /// When there is no certificate in it.
    pub fn new(pem: Option<&str>) -> Result<Self, &'static str> {
        let tls = pem.map(|pem| Trust::from_pem(pem.as_bytes())).transpose();
        let tls = tls.map_err(|_| "the CA file contains no certificate")?;
        Ok(Self { tls })
    }

    pub(crate) fn server(&self, uri: &Uri) -> Result<Server, TransportError> {
        may_dial(uri).map_err(TransportError::Address)?;
        let authority = uri.authority().ok_or(TransportError::Address("the URL has no host"))?;
        let trust = match uri.scheme_str() {
            Some("https") => Some(self.tls.clone().ok_or(TransportError::Address("https needs ca_file"))?),
            _ => None,
        };
        Ok(Server::new(authority.as_str(), trust)?.with_connect_timeout(CONNECT_MAX))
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
        let response = timeout(CONNECT_MAX + IDLE_MAX, sent).await;
        response.map_err(|_| TransportError::TimedOut)?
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
        let server = self.server(&uri)?;
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(
                HeaderName::from_bytes(name.as_bytes()).map_err(|_| unsendable())?,
                *value,
            );
        }
        let request = request.body(body).map_err(|_| unsendable())?;
        Ok(server.connect().await?.send(request).await?)
    }
}

fn unsendable() -> TransportError {
    TransportError::Address("a header has characters that cannot be sent")
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use http_body_util::BodyExt;
    use hyper::server::conn::http1 as server;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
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
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config.expect("versions").with_no_client_auth();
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
        assert!(
            matches!(stranger, Err(TransportError::Client(http_client::Error::Connect(..)))),
            "{stranger:?}"
        );
        let unprepared = Transport::new(None).expect("for plain HTTP").get(&url, &[]).await;
        assert!(matches!(unprepared, Err(TransportError::Address(_))), "{unprepared:?}");
    }
}
