//! What the documents of all services share: fields, ids and timestamps in OpenStack's formats.

use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::refusal::Refusal;

/// A JSON object.
pub type Document = Map<String, Value>;

/// The most fields of one document.
const FIELDS_MAX: usize = 80;

/// The object under `name` in a body.
///
/// # Errors
/// [`Refusal::BadRequest`] when it is not there, or no object.
pub fn inner<'a>(body: &'a Value, name: &str) -> Result<&'a Document, Refusal> {
    let object = body.as_object().and_then(|body| body.get(name));
    match object {
        Some(Value::Object(object)) if object.len() <= FIELDS_MAX => Ok(object),
        Some(Value::Object(_)) => Err(Refusal::invalid(name, "too many properties")),
        Some(_) => Err(Refusal::invalid(name, "it is not of type 'object'")),
        None => Err(Refusal::required(name)),
    }
}

/// Whether a text has the form of an id.
#[must_use]
pub fn is_id(text: &str) -> bool {
    (1..=255).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
}

/// A text field of a row.
#[must_use]
pub fn text<'a>(row: &'a Document, name: &str) -> Option<&'a str> {
    row.get(name).and_then(Value::as_str)
}

/// A moment with microseconds, UTC.
#[must_use]
pub fn moment(ms: u64) -> String {
    moment_of_us(ms.saturating_mul(1000))
}

/// As [`moment`], of microseconds since the Unix epoch.
#[must_use]
pub fn moment_of_us(us: u64) -> String {
    match at(us) {
        Some(time) => format!("{}.{:06}Z", seconds(time), time.microsecond()),
        None => String::new(),
    }
}

/// A moment to the second, UTC.
#[must_use]
pub fn moment_seconds(ms: u64) -> String {
    at(ms.saturating_mul(1000)).map_or_else(String::new, |time| format!("{}Z", seconds(time)))
}

fn at(us: u64) -> Option<OffsetDateTime> {
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(us) * 1000).ok()
}

fn seconds(time: OffsetDateTime) -> String {
    format!(
        "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}",
        time.year(),
        u8::from(time.month()),
        time.day(),
        time.hour(),
        time.minute(),
        time.second()
    )
}

/// Reads a moment: `YYYY-MM-DDThh:mm:ss[.ffffff][Z]`, UTC; milliseconds since the Unix epoch.
#[must_use]
pub fn parse_moment(text: &str) -> Option<u64> {
    Some(parse_us(text)? / 1000)
}

/// The moment that a field names, if it does: when something shall end, microseconds since the Unix epoch.
///
/// # Errors
/// [`Refusal::BadRequest`] for what is no moment, or none after `now_ms`.
pub fn future_moment(given: &Document, name: &str, now_ms: u64) -> Result<Option<u64>, Refusal> {
    match given.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => {
            let us = parse_us(text).filter(|us| us / 1000 > now_ms);
            us.map(Some)
                .ok_or_else(|| Refusal::invalid(name, "it must be a timestamp in the future"))
        }
        Some(_) => Err(Refusal::invalid(name, "it is not of type 'string'")),
    }
}

fn parse_us(text: &str) -> Option<u64> {
    let parse = |text: &str| OffsetDateTime::parse(text, &Rfc3339).ok();
    let time = parse(text).or_else(|| parse(&format!("{text}Z")))?;
    u64::try_from(time.unix_timestamp_nanos() / 1000).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(value: Value) -> Document {
        value.as_object().expect("an object").clone()
    }

    #[test]
    fn moments_read_back() {
        assert_eq!(moment(1_700_000_000_123), "2023-11-14T22:13:20.123000Z");
        assert_eq!(moment_seconds(1_700_000_000_123), "2023-11-14T22:13:20Z");
        for text in [
            "2023-11-14T22:13:20.123000Z",
            "2023-11-14T22:13:20.123",
            "2023-11-14T23:13:20.123+01:00",
            "2023-11-14T17:13:20.123-05:00",
        ] {
            assert_eq!(parse_moment(text), Some(1_700_000_000_123), "{text}");
        }
        assert_eq!(parse_moment("tomorrow"), None);
    }

    #[test]
    fn what_shall_end_ends_in_the_future_and_to_the_microsecond() {
        let ends =
            |value: Value| future_moment(&object(json!({ "expires_at": value })), "expires_at", 1_700_000_000_000);
        let us = ends(json!("2023-11-14T22:13:20.123456Z")).expect("a moment");
        assert_eq!(us.map(moment_of_us).as_deref(), Some("2023-11-14T22:13:20.123456Z"));
        assert_eq!(ends(Value::Null).expect("none"), None);
        for wrong in [json!("2023-11-14T22:13:20Z"), json!("tomorrow"), json!(5)] {
            assert!(ends(wrong.clone()).is_err(), "{wrong}");
        }
    }
}
