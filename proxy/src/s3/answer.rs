//! Finalizes every response: adds request ids, completes error documents, and removes the body where none is allowed.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header};
use s3s::{Body, S3Error, S3ErrorCode};

use super::errors::message;
use super::request::Ticket;
use super::xml_response;

/// Further elements of an error document. They travel as the error's source, then as an extension of the response.
#[derive(Clone, Debug, thiserror::Error)]
#[error("details of an error")]
pub(crate) struct Details(pub(crate) Vec<(&'static str, String)>);

/// Completes an answer.
pub(crate) fn complete(
    mut response: Response<Body>,
    method: &Method,
    resource: &str,
    ticket: &Ticket,
) -> Response<Body> {
    let status = response.status();
    if status.is_client_error() || status.is_server_error() {
        if let Some(bytes) = response.body().bytes() {
            let details = response.extensions_mut().remove::<Details>();
            *response.body_mut() = Body::from(completed(&bytes, resource, details.as_ref(), ticket));
        }
        if status == StatusCode::METHOD_NOT_ALLOWED {
            let allow = response.headers_mut().entry(header::ALLOW);
            allow.or_insert(HeaderValue::from_static("GET, HEAD, PUT, POST, DELETE, OPTIONS"));
        }
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/xml"));
    }
    let is_document = response
        .headers()
        .get(header::CONTENT_TYPE)
        .is_some_and(|kind| kind == "application/xml");
    if is_document
        && let Some(document) = response
            .body()
            .bytes()
            .and_then(|bytes| xml_response::completed(&bytes))
    {
        response.headers_mut().remove(header::CONTENT_LENGTH);
        let entries = response.extensions_mut().remove::<xml_response::Entries>();
        *response.body_mut() =
            Body::from(entries.map_or_else(|| document.clone(), |entries| entries.added_to(&document)));
    }
    if *method == Method::HEAD || status == StatusCode::NOT_MODIFIED || status == StatusCode::NO_CONTENT {
        *response.body_mut() = Body::empty();
        if *method != Method::HEAD || status == StatusCode::NOT_MODIFIED {
            response.headers_mut().remove(header::CONTENT_TYPE);
        } else {
            // What the document would be that GET answers.
            let kind = response.headers_mut().entry(header::CONTENT_TYPE);
            kind.or_insert(HeaderValue::from_static("application/xml"));
        }
    }
    identify(response, ticket)
}

/// Adds the request's ids and the server's name.
pub(crate) fn identify(mut response: Response<Body>, ticket: &Ticket) -> Response<Body> {
    let headers = response.headers_mut();
    let id = ticket.id.to_string();
    if let Ok(value) = HeaderValue::from_str(&host_id(ticket)) {
        headers.insert("x-amz-id-2", value);
    }
    if let Ok(value) = HeaderValue::from_str(&id) {
        headers.insert("x-amz-request-id", value);
    }
    headers.insert(header::SERVER, HeaderValue::from_static("Halo"));
    response
}

/// The response for an error that does not come from s3s.
pub(crate) fn refused(error: S3Error) -> Response<Body> {
    let details = error
        .source()
        .and_then(|source| source.downcast_ref::<Details>())
        .cloned();
    let mut response = error.to_http_response().unwrap_or_else(|_| {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
        response
    });
    if let Some(details) = details {
        response.extensions_mut().insert(details);
    }
    response
}

/// An error's whole document.
pub(crate) fn error_document(error: &S3Error, resource: &str, ticket: &Ticket) -> Bytes {
    let code = error.code().as_str();
    let text = error.message().unwrap_or_else(|| message(code));
    let _ = ticket.error.set(code.to_owned());
    render(code, text, resource, None, ticket)
}

/// How s3s ends its word about an operation that nobody has built.
const UNBUILT: &str = " is not implemented yet";

/// s3s's error document with what it lacks: a message, the resource, the request's id.
pub(crate) fn completed(document: &[u8], resource: &str, details: Option<&Details>, ticket: &Ticket) -> Bytes {
    let (code, text) = code_and_message(document);
    let _ = ticket.error.set(code.clone());
    render(&code, &text, resource, details, ticket)
}

/// Reads s3s's error document.
pub(crate) fn code_and_message(document: &[u8]) -> (String, String) {
    let text = std::str::from_utf8(document).unwrap_or_default();
    let element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        rest.split_once(&format!("</{name}>"))
            .map(|(value, _)| unescaped(value))
    };
    let code = element("Code").unwrap_or_else(|| "InternalError".to_owned());
    // The defaults of s3s are descriptions from AWS's manual, not the messages that AWS sends.
    let default = S3ErrorCode::from_bytes(code.as_bytes()).and_then(|code| code.default_message());
    let told = match element("Message").filter(|text| Some(text.as_str()) != default) {
        // The client knows which operation it asked for.
        Some(text) if text.ends_with(UNBUILT) => "The requested resource is not implemented".to_owned(),
        Some(text) => text,
        None => message(&code).to_owned(),
    };
    (code, told)
}

fn render(code: &str, text: &str, resource: &str, details: Option<&Details>, ticket: &Ticket) -> Bytes {
    let mut document = String::with_capacity(256 + text.len() + resource.len());
    document.push_str("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error>");
    // What is wrong with the request itself is told without a resource, as in AWS.
    let has_resource = !matches!(code, "MalformedXML" | "InvalidRequest");
    for (name, value) in [
        ("Code", code),
        ("Message", text),
        ("Resource", resource),
        ("RequestId", &ticket.id.to_string()),
        ("HostId", &host_id(ticket)),
    ] {
        if has_resource || name != "Resource" {
            document.push_str(&format!("<{name}>{}</{name}>", quick_xml::escape::escape(value)));
        }
    }
    for (name, value) in details.iter().flat_map(|details| &details.0) {
        document.push_str(&format!("<{name}>{}</{name}>", quick_xml::escape::escape(value)));
    }
    document.push_str("</Error>");
    Bytes::from(document)
}

fn unescaped(text: &str) -> String {
    quick_xml::escape::unescape(text).map_or_else(|_| text.to_owned(), std::borrow::Cow::into_owned)
}

/// The second id that AWS gives: opaque, made of the first.
fn host_id(ticket: &Ticket) -> String {
    BASE64.encode(ticket.id.0.to_be_bytes())
}
