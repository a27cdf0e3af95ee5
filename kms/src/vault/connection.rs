//! One HTTP request to Vault, on a connection that ends with it. Redirects are not followed.

use std::path::PathBuf;

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode, header};
use http_client::{Server, Trust};
use url::{Position, Url};

use super::VaultOptions;
use crate::key_file::read_secret;
use crate::name;

const RESPONSE_BYTES_MAX: usize = 16 << 10;

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct Endpoint {
    server: Server,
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
        let trust = match url.scheme() {
            "https" => Some(Trust::load(options.ca_file.as_deref()).map_err(|error| format!("ca_file: {error}"))?),
            "http" => None,
            _ => return Err(ADDRESS.to_owned()),
        };
        let server = Server::new(url.authority(), trust).ok();
        Ok(Self {
            server: server.filter(Server::is_private).ok_or(ADDRESS)?,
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
            .header(header::CONTENT_TYPE, "application/json")
            .header("x-vault-request", "true")
            .header("x-vault-token", self.token().await?);
        if let Some(namespace) = &self.namespace {
            request = request.header("x-vault-namespace", namespace.as_bytes());
        }
        let response = self.server.fetch(request.body(body)?, RESPONSE_BYTES_MAX).await?;
        Ok((response.status(), response.into_body()))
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
