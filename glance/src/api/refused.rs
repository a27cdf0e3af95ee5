//! Formats error responses so that each client shows the message to its user.
//!
//! glanceclient, which Nova also uses, accepts `*/*`. It fails on JSON without a nested object, and shows the text of HTML.
//! openstacksdk shows the message of such JSON, even when it sends an empty `Accept`, as it does for uploads.

use axum::response::{IntoResponse, Response};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue};
use openstack::Refusal;
use serde_json::json;

const HTML: &str = "text/html; charset=UTF-8";
const JSON: &str = "application/json";

/// A refusal's text and its type, by what the request accepts.
fn told(refusal: &Refusal, headers: &HeaderMap) -> (&'static str, String) {
    let (status, title, text) = (refusal.status().as_u16(), refusal.title(), refusal.to_string());
    if wants_html(headers) {
        let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let head = format!("{status} {title}");
        let page = format!(
            "<html>\n<head>\n<title>{head}</title>\n</head>\n<body>\n<h1>{head}</h1>\n{text}<br /><br />\n</body>\n</html>\n"
        );
        return (HTML, page);
    }
    let document = json!({ "message": text, "code": format!("{status} {title}"), "title": title });
    (JSON, document.to_string())
}

fn wants_html(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let kinds = accepted.flat_map(|value| value.split(','));
    let kinds: Vec<&str> = kinds
        .map(|kind| kind.split(';').next().unwrap_or_default().trim())
        .collect();
    !kinds.contains(&JSON) && kinds.iter().any(|kind| matches!(*kind, "*/*" | "text/*" | "text/html"))
}

/// The response for a refusal.
pub(super) fn response(refusal: &Refusal, headers: &HeaderMap) -> Response {
    let (kind, text) = told(refusal, headers);
    let mut response = (refusal.status(), text).into_response();
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

#[cfg(test)]
#[path = "refused_tests.rs"]
mod tests;
