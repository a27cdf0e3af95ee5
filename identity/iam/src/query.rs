//! How the S3 edge hands IAM, STS and EC2 requests to their implementation, without depending on it.

use std::sync::Arc;

use access_policy::Context;

use crate::Principal;

/// APIs in AWS's query protocol.
#[async_trait::async_trait]
pub trait QueryApi: Send + Sync + 'static {
    /// Authorizes and executes a request whose signature, if any, was verified.
    async fn handle(&self, request: Request<'_>) -> Response;
}

/// A request. Its parameters may hold secrets.
pub struct Request<'a> {
    /// `None` if it is unsigned.
    pub principal: Option<Arc<Principal>>,
    /// The key that signed it.
    pub access_key: Option<&'a str>,
    /// The decoded parameters of the query string and the body.
    pub parameters: Vec<(String, String)>,
    /// The `Host` header.
    pub host: &'a str,
    /// The id to return.
    pub request_id: &'a str,
    /// The condition keys of the connection.
    pub context: &'a (dyn Context + Sync),
}

/// A response, and what logs and metrics say about it.
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// An XML document, which may hold secrets.
    pub body: String,
    /// Such as `iam:CreateUser`, or `Unknown`.
    pub action: &'static str,
    /// The error code.
    pub error: Option<&'static str>,
    /// The ARN that the request was about.
    pub resource: Option<String>,
    /// More for the audit log, such as a new access key's id.
    pub details: Vec<(&'static str, String)>,
}

/// The API version of `iam` or `sts`.
#[must_use]
pub fn version(service: &str) -> &'static str {
    if service == "sts" { "2011-06-15" } else { "2010-05-08" }
}

/// The XML namespace of a service's responses.
#[must_use]
pub fn namespace(service: &str) -> String {
    format!("https://{service}.amazonaws.com/doc/{}/", version(service))
}

/// The body of an error response. An unknown service counts as STS, whose errors minio-go parses only in its namespace.
#[must_use]
pub fn error_document(service: Option<&str>, code: &str, message: &str, request_id: &str) -> String {
    let fault = match code {
        "ServiceUnavailable" | "ServiceFailure" | "InternalFailure" => "Receiver",
        _ => "Sender",
    };
    let [code, message, request_id] = [code, message, request_id].map(escape);
    let namespace = namespace(service.unwrap_or("sts"));
    format!(
        "<ErrorResponse xmlns=\"{namespace}\">\
         <Error><Type>{fault}</Type><Code>{code}</Code><Message>{message}</Message></Error>\
         <RequestId>{request_id}</RequestId></ErrorResponse>"
    )
}

/// The body of an error response of EC2.
#[must_use]
pub fn ec2_error_document(code: &str, message: &str, request_id: &str) -> String {
    let [code, message, request_id] = [code, message, request_id].map(escape);
    format!(
        "<Response><Errors><Error><Code>{code}</Code><Message>{message}</Message></Error></Errors>\
         <RequestID>{request_id}</RequestID></Response>"
    )
}

/// Escapes the text of an XML element, and replaces characters that XML cannot hold.
#[must_use]
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '&' => escaped.push_str("&amp;"),
            '\r' => escaped.push_str("&#13;"),
            '\t' | '\n' | ' '..='\u{fffd}' | '\u{10000}'.. => escaped.push(character),
            _ => escaped.push(char::REPLACEMENT_CHARACTER),
        }
    }
    escaped
}
