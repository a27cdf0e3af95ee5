//! Requests to an issuer. Redirects are not followed: they could lead to a host that the operator did not allow.

use std::path::Path;

use http::request::Builder;
use http::{Request, StatusCode, header};
use http_client::{Server, Trust};
use serde::de::DeserializeOwned;
use url::{Position, Url};

const DOCUMENT_BYTES_MAX: usize = 256 << 10;

pub(super) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Parses a URL from which keys can be fetched safely.
pub(super) fn secure_url(text: &str) -> Result<Url, Failure> {
    let is_secure = |url: &Url| match url.scheme() {
        "https" => true,
        "http" => Server::new(url.authority(), None).is_ok_and(|server| server.is_private()),
        _ => false,
    };
    let url = Url::parse(text).ok().filter(is_secure);
    let url = url.filter(|url| !url.authority().contains('@'));
    Ok(url.ok_or("a URL must be https://HOST[:PORT][/PATH], or http:// on loopback")?)
}

pub(super) async fn json<T: DeserializeOwned>(
    url: &Url,
    trust: Option<&Trust>,
    token_file: Option<&Path>,
) -> Result<T, Failure> {
    let mut request = Request::builder();
    if let Some(path) = token_file.map(Path::to_path_buf) {
        let token = tokio::task::spawn_blocking(move || std::fs::read_to_string(path)).await?;
        let token = token.map_err(|error| format!("cannot read token_file: {error}"))?;
        request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.trim()).into_bytes());
    }
    match send(url, trust, request, String::new(), DOCUMENT_BYTES_MAX).await? {
        (StatusCode::OK, body) => Ok(serde_json::from_slice(&body)?),
        (status, _) => Err(format!("{url} responded with {status}").into()),
    }
}

pub(super) async fn send(
    url: &Url,
    trust: Option<&Trust>,
    request: Builder,
    body: String,
    bytes_max: usize,
) -> Result<(StatusCode, Vec<u8>), Failure> {
    let request = request
        .uri(&url[Position::BeforePath..Position::AfterQuery])
        .header(header::ACCEPT, "application/json, application/jwk-set+json")
        .header(header::USER_AGENT, "Halo")
        .body(body)?;
    let response = Server::new(url.authority(), trust.cloned())?
        .fetch(request, bytes_max)
        .await?;
    Ok((response.status(), response.into_body().into()))
}
