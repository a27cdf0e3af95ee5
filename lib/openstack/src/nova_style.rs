//! What the Compute and Block Storage APIs have in common: microversion headers and the form of errors.

use axum::response::Response;
use http::HeaderMap;
use serde_json::json;

use crate::{Refusal, document};

/// Names a microversion for one or more services: `compute 2.96, volume 3.59`.
pub const VERSION_HEADER: &str = "openstack-api-version";

/// The microversion that a request names for a service, as written.
#[must_use]
pub fn requested_version<'a>(headers: &'a HeaderMap, service: &str) -> Option<&'a str> {
    let lines = headers.get_all(VERSION_HEADER).into_iter();
    let items = lines
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(','));
    let mut named = items.filter_map(|item| {
        let (name, version) = item.trim().split_once(char::is_whitespace)?;
        name.eq_ignore_ascii_case(service).then(|| version.trim())
    });
    named.next_back()
}

/// The minor number of a microversion from `major.min` to `major.max`.
///
/// # Errors
/// 400 if it is malformed, 406 if it is out of range.
pub fn minor_version(text: &str, major: u16, min: u16, max: u16) -> Result<u16, Refusal> {
    if text == "latest" {
        return Ok(max);
    }
    let number = |text: &str| {
        let plain = text.bytes().all(|b| b.is_ascii_digit()) && (text == "0" || !text.starts_with('0'));
        text.parse::<u16>().ok().filter(|_| plain)
    };
    match text
        .split_once('.')
        .and_then(|(left, right)| number(left).zip(number(right)))
    {
        None => Err(Refusal::BadRequest(format!(
            "API version '{}' is invalid: use the form MAJOR.MINOR, such as {major}.{min}.",
            text.escape_debug()
        ))),
        Some((given, minor)) if given == major && (min..=max).contains(&minor) => Ok(minor),
        Some(_) => Err(Refusal::NotAcceptable(format!(
            "Version {text} is not supported by the API. Minimum is {major}.{min} and maximum is {major}.{max}."
        ))),
    }
}

/// The response for a refusal.
#[must_use]
pub fn fault(refusal: &Refusal) -> Response {
    let status = refusal.status();
    let name = match status.as_u16() {
        400 => "badRequest",
        401 => "unauthorized",
        403 => "forbidden",
        404 => "itemNotFound",
        405 => "badMethod",
        409 => "conflictingRequest",
        413 | 429 => "overLimit",
        415 => "badMediaType",
        501 => "notImplemented",
        503 => "serviceUnavailable",
        _ => "computeFault",
    };
    let fault = json!({ "code": status.as_u16(), "message": refusal.to_string() });
    document(status, &json!({ name: fault }))
}
