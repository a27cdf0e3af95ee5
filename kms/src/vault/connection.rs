//! One HTTP request to Vault, on a connection that ends with it. Redirects are not followed.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use url::{Position, Url};

use super::VaultOptions;
use crate::key_file::read_secret;
use crate::name;

const RESPONSE_BYTES_MAX: usize = 16 << 10;

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Endpoint {
    authority: String,
    host: String,
    port: u16,
    tls: Option<TlsConnector>,
    mount: String,
    namespace: Option<String>,
    token_file: PathBuf,
}

impl Endpoint {
    pub(super) fn new(options: VaultOptions) -> Result<Self, String> {
        const ADDRESS: &str = "address must be https://HOST[:PORT], or http:// on loopback";
        let url = Url::parse(&options.address).map_err(|_| ADDRESS)?;
        if url.authority().contains('@') || &url[Position::BeforePath..] != "/" {
            return Err(ADDRESS.to_owned());
        }
        let host = url.host_str().ok_or(ADDRESS)?.trim_matches(['[', ']']);
        let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
        let tls = match url.scheme() {
            "https" => Some(connector(options.ca_file.as_deref()).map_err(|error| format!("ca_file: {error}"))?),
            "http" if is_loopback => None,
            _ => return Err(ADDRESS.to_owned()),
        };
        Ok(Self {
            authority: url.authority().to_owned(),
            host: host.to_owned(),
            port: url.port_or_known_default().ok_or(ADDRESS)?,
            tls,
            mount: checked_path("mount", options.mount.as_deref().unwrap_or("transit"))?,
            namespace: options
                .namespace
                .map(|path| checked_path("namespace", &path))
                .transpose()?,
            token_file: options.token_file,
        })
    }

    pub(super) async fn post(&self, path: &str, body: String) -> Result<(StatusCode, Bytes), Failure> {
        self.send(Request::post(format!("/v1/{}/{path}", self.mount)), body)
            .await
    }

    /// Asks Vault about the token itself, which its `default` policy allows.
    pub(super) async fn look_up_token(&self) -> Result<StatusCode, Failure> {
        let request = Request::get("/v1/auth/token/lookup-self");
        Ok(self.send(request, String::new()).await?.0)
    }

    async fn send(&self, request: http::request::Builder, body: String) -> Result<(StatusCode, Bytes), Failure> {
        let mut request = request
            .header(header::HOST, &self.authority)
            .header(header::CONTENT_TYPE, "application/json")
            .header("x-vault-request", "true")
            .header("x-vault-token", self.token().await?);
        if let Some(namespace) = &self.namespace {
            request = request.header("x-vault-namespace", namespace);
        }
        let request = request.body(body)?;
        let socket = TcpStream::connect((self.host.as_str(), self.port)).await?;
        socket.set_nodelay(true)?;
        let Some(tls) = &self.tls else {
            return exchange(socket, request).await;
        };
        let name = ServerName::try_from(self.host.clone())?;
        exchange(tls.connect(name, socket).await?, request).await
    }

    async fn token(&self) -> Result<HeaderValue, Failure> {
        let path = self.token_file.clone();
        let bytes = clock::threads::blocking(move || read_secret(&path)).await?;
        let bytes = bytes.map_err(|error| format!("token_file: {error}"))?;
        let mut token = HeaderValue::from_bytes(bytes.trim_ascii()).map_err(|_| "token_file must hold one line")?;
        token.set_sensitive(true);
        Ok(token)
    }
}

fn checked_path(setting: &str, path: &str) -> Result<String, String> {
    let path = path.trim_matches('/');
    if path.split('/').all(name::is_valid) {
        Ok(path.to_owned())
    } else {
        Err(format!("{setting} must be names separated by slashes"))
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<String>,
) -> Result<(StatusCode, Bytes), Failure> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let response = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await?;
        Ok((head.status, body.to_bytes()))
    };
    // The connection ends when the sender is dropped, and reports its errors through it.
    tokio::join!(response, async { drop(connection.await) }).0
}

fn connector(ca_file: Option<&Path>) -> Result<TlsConnector, Failure> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(match ca_file {
        Some(path) => CertificateDer::pem_slice_iter(&text::pem(&std::fs::read(path)?))
            .flatten()
            .collect(),
        None => rustls_native_certs::load_native_certs().certs,
    });
    if roots.is_empty() {
        return Err("no CA certificate was found".into());
    }
    let config = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config).into())
}
