//! One persistent HTTP/1.1 connection to a server. The client is minimal, so that it adds little to measured latencies.
//!
//! Knows: requests and the number of bytes received. Must not know: S3. The next request reopens a broken
//! connection. Nothing is retried, so that every failure is reported and counted.

use std::path::Path;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use http_client::{Error, Server, Trust, TrustError, read_body};
use hyper::body::Incoming;

use super::payload::Payload;

/// How much of an error's body is kept to say what went wrong.
const ERROR_BYTES_MAX: usize = 64 * 1024;
/// The longest body that is kept whole.
const BODY_BYTES_MAX: usize = 1 << 30;

/// A base URL that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    /// Not `http://host[:port]` or `https://...`.
    #[error("{0} is not a URL of the form http://HOST[:PORT] or https://HOST[:PORT]")]
    Url(String),
    /// The certificates of trusted authorities cannot be read.
    #[error(transparent)]
    Certificates(#[from] TrustError),
}

/// An answer, its body read.
#[derive(Debug)]
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    /// Length of the body in bytes.
    pub bytes: u64,
    /// The body itself when the status is an error or the caller wanted it, cut at 64 KiB for errors.
    pub body: Vec<u8>,
}

/// What becomes of an answer's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// It is counted and dropped.
    Nothing,
    /// It is kept, and may have up to 1 GiB.
    Everything,
    /// It is kept, and may have so many bytes.
    AtMost(usize),
}

/// The server of a URL. Without `ca_file`, the system's CAs are trusted.
///
/// # Errors
/// When the URL or the file cannot be used.
pub fn server_of(url: &url::Url, ca_file: Option<&Path>) -> Result<Server, TargetError> {
    let bad = || TargetError::Url(url.to_string());
    let trust = match url.scheme() {
        "http" => None,
        "https" => Some(Trust::load(ca_file)?),
        _ => return Err(bad()),
    };
    Server::new(url.authority(), trust).map_err(|_| bad())
}

/// A connection, opened when first needed.
pub struct Connection {
    target: Server,
    sender: Option<http_client::Connection<Payload>>,
}

impl Connection {
    /// Will connect to `target`.
    #[must_use]
    pub fn to(target: Server) -> Self {
        Self { target, sender: None }
    }

    /// Sends a request and reads the whole answer.
    ///
    /// # Errors
    /// When there is no connection or it breaks; the next request opens a new one.
    pub async fn send(&mut self, request: Request<Payload>, keep: Keep) -> Result<Answer, Error> {
        let mut sender = match self.sender.take() {
            Some(sender) if !sender.is_closed() => sender,
            _ => self.target.connect().await?,
        };
        let response = sender.send(request).await?;
        let answer = read(response, keep).await?;
        self.sender = Some(sender);
        Ok(answer)
    }
}

async fn read(response: Response<Incoming>, keep: Keep) -> Result<Answer, Error> {
    let status = response.status();
    if keep != Keep::Nothing {
        let bytes_max = if let Keep::AtMost(bytes) = keep {
            bytes
        } else {
            BODY_BYTES_MAX
        };
        let body = Vec::from(read_body(response.into_body(), bytes_max).await?);
        let bytes = body.len() as u64;
        return Ok(Answer { status, bytes, body });
    }
    let kept_max = if status.is_success() { 0 } else { ERROR_BYTES_MAX };
    let mut body = response.into_body();
    let (mut bytes, mut kept) = (0, Vec::new());
    while let Some(frame) = body.frame().await {
        let Ok(data): Result<Bytes, _> = frame.map_err(Error::Broken)?.into_data() else {
            continue;
        };
        bytes += data.len() as u64;
        let room = kept_max.saturating_sub(kept.len()).min(data.len());
        kept.extend_from_slice(&data[..room]);
    }
    Ok(Answer {
        status,
        bytes,
        body: kept,
    })
}
