//! S3 requests over one connection, signed or anonymous.

use std::sync::Arc;

use clock::WallClock;
use http::Request;
use http_client::Server;
use http_client::sigv4::{Signer, Slash, UNSIGNED, Unsigned, amz_time, encode, query_text};
use zeroize::Zeroizing;

use crate::connection::{Answer, Connection, Keep};
use crate::payload::Payload;

/// A client with one connection.
pub struct S3Client {
    connection: Connection,
    authority: String,
    signer: Option<Signer>,
    session_token: Option<Zeroizing<String>>,
    clock: Arc<dyn WallClock>,
}

/// One request.
#[derive(Clone, Debug)]
pub struct Call<'a> {
    /// `GET`, `PUT`, ...
    pub method: &'static str,
    /// `/bucket/key`, not encoded.
    pub path: &'a str,
    /// Name and value of every parameter, not encoded.
    pub query: &'a [(&'a str, &'a str)],
    /// The value of `x-amz-storage-class`.
    pub storage_class: Option<&'a str>,
    /// The body.
    pub payload: Payload,
    /// What becomes of the answer's body.
    pub keep: Keep,
}

impl S3Client {
    /// A client that signs with `signer`.
    #[must_use]
    pub fn new(target: Server, signer: Signer, clock: Arc<dyn WallClock>) -> Self {
        Self {
            authority: target.authority().to_owned(),
            connection: Connection::to(target),
            session_token: signer.session_token(),
            signer: Some(signer),
            clock,
        }
    }

    /// Sends all further requests without credentials.
    pub fn stop_signing(&mut self) {
        (self.signer, self.session_token) = (None, None);
    }

    /// Sends one request; no answer is retried.
    ///
    /// # Errors
    /// When no answer came.
    pub async fn send(&mut self, call: Call<'_>) -> Result<Answer, http_client::Error> {
        let time = amz_time(self.clock.now_ms());
        let path = encode(call.path, Slash::Kept);
        let md5 = call.payload.md5.clone();
        let mut headers = Vec::from_iter(md5.as_deref().map(|md5| ("content-md5", md5)));
        headers.extend([
            ("host", self.authority.as_str()),
            ("x-amz-content-sha256", UNSIGNED),
            ("x-amz-date", &time),
        ]);
        if let Some(token) = &self.session_token {
            headers.push(("x-amz-security-token", token.as_str()));
        }
        headers.extend(call.storage_class.map(|class| ("x-amz-storage-class", class)));
        let unsigned = Unsigned {
            method: call.method,
            path: &path,
            query: call.query,
            headers: &headers,
            payload: UNSIGNED,
            time: &time,
        };
        let authorization = self.signer.as_mut().map(|signer| signer.authorization(&unsigned));
        headers.extend(authorization.as_deref().map(|value| ("authorization", value)));
        // hyper leaves out a length of zero, which S3 requires.
        headers.extend((call.method == "PUT" && call.payload.size() == 0).then_some(("content-length", "0")));
        let uri = if call.query.is_empty() {
            path
        } else {
            format!("{path}?{}", query_text(call.query))
        };
        let request = Request::builder().method(call.method).uri(uri);
        let request = headers
            .iter()
            .fold(request, |request, (name, value)| {
                request.header(*name, value.as_bytes())
            })
            .body(call.payload)
            .expect("method, path and headers are encoded");
        self.connection.send(request, call.keep).await
    }
}

/// The error code in an S3 answer, or the status.
#[must_use]
pub fn error_code(answer: &Answer) -> String {
    let text = String::from_utf8_lossy(&answer.body);
    let code = text
        .split_once("<Code>")
        .and_then(|(_, rest)| rest.split_once("</Code>"));
    match code {
        Some((code, _)) => format!("{} {code}", answer.status.as_u16()),
        None => answer.status.as_u16().to_string(),
    }
}
