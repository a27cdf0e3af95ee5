//! Fetches a JSON document from an issuer. Redirects are not followed: they could lead to a host that the operator did not allow.

use std::path::Path;

use http::{Request, StatusCode, header};
use http_client::{Server, Trust, read_body};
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
    let mut request = Request::get(&url[Position::BeforePath..Position::AfterQuery])
        .header(header::ACCEPT, "application/json, application/jwk-set+json")
        .header(header::USER_AGENT, "Halo")
        .body(String::new())?;
    if let Some(path) = token_file.map(Path::to_path_buf) {
        let token = tokio::task::spawn_blocking(move || std::fs::read_to_string(path)).await?;
        let token = token.map_err(|error| format!("cannot read token_file: {error}"))?;
        let bearer = format!("Bearer {}", token.trim()).try_into()?;
        request.headers_mut().insert(header::AUTHORIZATION, bearer);
    }
    let server = Server::new(url.authority(), trust.cloned())?;
    let response = server.connect().await?.send(request).await?;
    if response.status() != StatusCode::OK {
        return Err(format!("{url} responded with {}", response.status()).into());
    }
    let body = read_body(response.into_body(), DOCUMENT_BYTES_MAX).await?;
    Ok(serde_json::from_slice(&body)?)
}
