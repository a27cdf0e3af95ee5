//! Request bodies: documents that are read whole, and streams for the store.

use std::error::Error;
use std::time::Duration;

use axum::body::{Body, HttpBody, to_bytes};
use futures::StreamExt;
use http_server::{Permit, Stalled, Stalling};
use serde_json::Value;
use store::BodyError;

use crate::refusal::Refusal;

/// How long a document may take to arrive, from somebody who is known and from anybody else.
const DOCUMENT_TIME_MAX: Duration = Duration::from_secs(30);
const STRANGERS_TIME_MAX: Duration = Duration::from_secs(10);

/// What a document may take once it is parsed, in bytes. A text full of the shortest entries that mean anything, such as tags
/// of one letter, stays below; one that is made to grow becomes a hundred times as large.
const PARSED_BYTES_MAX: u64 = 4 << 20;
/// About what a map takes with its first entry.
const MAP_BYTES: u64 = 640;
/// About what each other value takes, with its name in a map.
const VALUE_BYTES: u64 = 160;

/// The document of a request; null without one. It counts with `room`: while it comes for its length, then for what it
/// becomes (MEM-1).
pub(crate) async fn document(body: Body, bytes_max: usize, known: bool, room: &Permit) -> Result<Value, Refusal> {
    let length = body.size_hint().exact().unwrap_or(u64::MAX);
    let promised = length.min(bytes_max as u64);
    room.grow(promised).ok_or(Refusal::Unavailable)?;
    let time_max = if known { DOCUMENT_TIME_MAX } else { STRANGERS_TIME_MAX };
    let read = tokio::time::timeout(time_max, to_bytes(body, bytes_max)).await;
    let Ok(read) = read else {
        return Err(Refusal::BadRequest("The body did not arrive in time.".into()));
    };
    let bytes = read.map_err(|error| {
        let too_large = Error::source(&error).is_some_and(|source| source.to_string().contains("limit"));
        if too_large {
            Refusal::TooLarge("Request is too large.".into())
        } else {
            Refusal::BadRequest("The request body is truncated.".into())
        }
    })?;
    if bytes.is_empty() {
        return Ok(Value::Null);
    }
    let text = text::read(&bytes).map_err(|why| Refusal::BadRequest(format!("The body cannot be read: {why}.")))?;
    let parsed = parsed_bytes(text);
    if parsed > PARSED_BYTES_MAX {
        return Err(Refusal::TooLarge("The body has too many values.".into()));
    }
    room.grow(parsed.saturating_sub(promised)).ok_or(Refusal::Unavailable)?;
    serde_json::from_str(text).map_err(|_| Refusal::BadRequest("The body is not valid JSON.".into()))
}

/// What a text takes once it is parsed, by the signs outside of its strings that begin a value.
fn parsed_bytes(text: &str) -> u64 {
    let (mut bytes, mut in_string, mut escaped) = (text.len() as u64, false, false);
    for byte in text.bytes() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = in_string,
            b'"' => in_string = !in_string,
            b'{' if !in_string => bytes += MAP_BYTES,
            b'[' | b',' if !in_string => bytes += VALUE_BYTES,
            _ => {}
        }
    }
    bytes
}

/// The body of a request as the store takes it; it fails when nothing comes for `idle`.
pub(crate) fn stream(body: Body, idle: Duration) -> store::Body {
    let pieces = Body::new(Stalling::new(body, idle)).into_data_stream();
    pieces.map(|piece| piece.map_err(|error| broken(&error))).boxed()
}

/// Why a body broke off: it is the client's fault.
fn broken(error: &axum::Error) -> BodyError {
    let first: &(dyn Error + 'static) = error;
    let stalled = std::iter::successors(Some(first), |cause| (**cause).source()).any(|cause| cause.is::<Stalled>());
    let (code, message) = if stalled {
        ("stalled", "The client stopped sending the request body.")
    } else {
        ("cut-off", "The request body is truncated.")
    };
    BodyError {
        code,
        message: message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use http_server::{Admission, AdmissionOptions};

    use super::*;

    async fn status(text: String) -> u16 {
        let room = Admission::new(AdmissionOptions::default()).admit("a", 0);
        let read = document(Body::from(text), 128 << 10, true, &room.expect("there is room")).await;
        read.map_or_else(|refusal| refusal.status().as_u16(), |_| 200)
    }

    /// 208 logins of 128 KiB took 2.5 GB.
    #[tokio::test]
    async fn mem_1_a_text_of_tiny_values_is_refused_and_a_full_document_is_not() {
        let full = |entry: &str, bytes: usize| format!("[{}0]", entry.repeat((bytes - 3) / entry.len()));
        for (entry, bytes, wanted) in [
            (r#"{"":0},"#, 128 << 10, 413),
            ("[],", 128 << 10, 413),
            // The largest documents of the image service and of the identity service.
            (r#"{"name":"a"},"#, 64 << 10, 200),
            (r#"{"op":"remove","path":"/a"},"#, 64 << 10, 200),
            (r#"{"service":"image","method":"GET","path":"/v2"},"#, 128 << 10, 200),
            (r#""{[,\"{[,","#, 128 << 10, 200),
        ] {
            assert_eq!(status(full(entry, bytes)).await, wanted, "{entry}");
        }
    }
}
