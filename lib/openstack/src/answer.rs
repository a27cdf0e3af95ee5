//! Responses: documents, empty bodies and streams.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use http_server::Known;
use serde_json::Value;

/// What a handler answers.
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    /// Headers of its own; they win over those that every answer has.
    pub headers: HeaderMap,
    /// The body.
    pub content: Content,
    known: bool,
}

/// The body of an [`Answer`].
pub enum Content {
    /// None.
    Nothing,
    /// JSON.
    Document(Value),
    /// Bytes as they come.
    Stream(Body),
}

impl Answer {
    /// 200 with a document.
    #[must_use]
    pub fn ok(document: Value) -> Self {
        Self::of(StatusCode::OK, document)
    }

    /// 201 with a document.
    #[must_use]
    pub fn created(document: Value) -> Self {
        Self::of(StatusCode::CREATED, document)
    }

    /// 202 with a document: it is being done.
    #[must_use]
    pub fn accepted(document: Value) -> Self {
        Self::of(StatusCode::ACCEPTED, document)
    }

    /// 204.
    #[must_use]
    pub fn nothing() -> Self {
        Self::empty(StatusCode::NO_CONTENT)
    }

    /// A status with a document.
    #[must_use]
    pub fn of(status: StatusCode, document: Value) -> Self {
        Self {
            content: Content::Document(document),
            ..Self::empty(status)
        }
    }

    /// A status and nothing else.
    #[must_use]
    pub fn empty(status: StatusCode) -> Self {
        Self {
            status,
            headers: HeaderMap::new(),
            content: Content::Nothing,
            known: false,
        }
    }

    /// Bytes as they come; an error, or fewer than `length`, cuts the connection, so that the client notices.
    #[must_use]
    pub fn stream<E>(
        status: StatusCode,
        length: Option<u64>,
        bytes: impl Stream<Item = Result<Bytes, E>> + Send + 'static,
    ) -> Self
    where
        E: std::error::Error + Send + Sync + 'static,
    {
        let told = bytes.inspect(|piece| {
            if let Err(cause) = piece {
                tracing::warn!(%cause, "a response body was truncated");
            }
        });
        let mut answer = Self {
            content: Content::Stream(Body::from_stream(told)),
            ..Self::empty(status)
        };
        if let Some(length) = length {
            answer.headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
        }
        answer
    }

    /// To somebody who has shown who they are by something else than a token. Connections of others have fewer places.
    #[must_use]
    pub fn known(mut self) -> Self {
        self.known = true;
        self
    }

    /// With a header; its name is given in lower case. A value that no header can hold is left out, and logged.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl AsRef<[u8]>) -> Self {
        match HeaderValue::from_bytes(value.as_ref()) {
            Ok(value) => drop(self.headers.insert(HeaderName::from_static(name), value)),
            Err(_) => tracing::warn!(name, "a response header was omitted: its value has control characters"),
        }
        self
    }
}

impl IntoResponse for Answer {
    fn into_response(self) -> Response {
        let mut response = match self.content {
            Content::Nothing => self.status.into_response(),
            Content::Document(body) => document(self.status, &body),
            Content::Stream(body) => (self.status, body).into_response(),
        };
        response.headers_mut().extend(self.headers);
        if self.known {
            response.extensions_mut().insert(Known);
        }
        response
    }
}

/// A response with a document.
#[must_use]
pub fn document(status: StatusCode, body: &Value) -> Response {
    let mut response = (status, body.to_string()).into_response();
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, json);
    response
}
