//! The HTTP proxy that `web-download` uses, if the operator configures one.

use std::io;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::PROXY_AUTHORIZATION;
use http::{HeaderValue, Request};
use http_body_util::Empty;
use http_client::Server;
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use url::{Host, Url};

use super::network::Socket;

/// A forward proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proxy {
    pub(crate) host: Host,
    pub(crate) port: u16,
    /// It is given host names, and not the addresses that were checked here.
    pub(crate) resolves: bool,
    authorization: Option<HeaderValue>,
}

impl Proxy {
    /// Reads `http://[USER:PASSWORD@]HOST[:PORT]`.
    pub(crate) fn parse(text: &str, resolves: bool) -> Option<Self> {
        let url = Url::parse(text).ok()?;
        if url.scheme() != "http" || url.path() != "/" || url.query().is_some() || url.fragment().is_some() {
            return None;
        }
        let mut authorization = None;
        if !url.username().is_empty() {
            let pair = format!("{}:{}", url.username(), url.password().unwrap_or_default());
            let pair: Vec<u8> = percent_decode_str(&pair).collect();
            let mut value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(pair))).ok()?;
            value.set_sensitive(true);
            authorization = Some(value);
        }
        Some(Self {
            host: url.host()?.to_owned(),
            port: url.port_or_known_default()?,
            resolves,
            authorization,
        })
    }

    /// Adds the credentials to a request that the proxy itself reads.
    pub(crate) fn authorize<B>(&self, request: &mut Request<B>) {
        if let Some(authorization) = &self.authorization {
            request.headers_mut().insert(PROXY_AUTHORIZATION, authorization.clone());
        }
    }

    /// Turns a connection to the proxy into one to `HOST:PORT`.
    pub(crate) async fn tunnel(&self, stream: Box<dyn Socket>, to: &str) -> io::Result<Box<dyn Socket>> {
        let request = Request::connect(to).body(Empty::<Bytes>::new());
        let mut request = request.map_err(io::Error::other)?;
        self.authorize(&mut request);
        let sent = async { Server::new(to, None)?.open(stream).await?.send(request).await };
        let response = sent.await.map_err(io::Error::other)?;
        let status = response.status();
        if !status.is_success() {
            return Err(io::Error::other(format!(
                "the proxy responded to CONNECT {to} with {status}"
            )));
        }
        let tunnel = hyper::upgrade::on(response).await.map_err(io::Error::other)?;
        Ok(Box::new(TokioIo::new(tunnel)))
    }
}
