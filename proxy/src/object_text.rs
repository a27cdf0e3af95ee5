//! The text formats of an object's entity tag and dates. All APIs share them, so a value from one works in the other.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use store::ETag;
pub(crate) use store::foreign_versions::version_text;

/// The version id that a null version shows.
pub(crate) const NULL: &str = "null";

/// An entity tag without quotes.
#[must_use]
pub fn etag_text(etag: &ETag) -> String {
    // Faster than `hex::encode`, which shows in listings.
    let mut text = format!("{:032x}", u128::from_be_bytes(etag.md5));
    if etag.parts > 0 {
        text.push_str(&format!("-{}", etag.parts));
    }
    text
}

/// Reads an entity tag without quotes; `None` when it is none of ours and so can match nothing.
#[must_use]
pub fn parse_etag(text: &str) -> Option<ETag> {
    let (digest, parts) = match text.split_once('-') {
        Some((digest, parts)) => (digest, parts.parse().ok()?),
        None => (text, 0),
    };
    let mut md5 = [0; 16];
    hex::decode_to_slice(digest, &mut md5).ok()?;
    Some(ETag { md5, parts })
}

/// The seconds since the Unix epoch in a header's date, when it is one.
pub(crate) fn parse_http_date(text: &str) -> Option<u64> {
    let at = httpdate::parse_http_date(text).ok()?;
    Some(at.duration_since(std::time::UNIX_EPOCH).ok()?.as_secs())
}

/// Percent-encodes all but slashes and unreserved characters.
pub(crate) fn quote(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'/')
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

/// Percent-decodes; `%` without two hex digits stays as it is, as in Python's `unquote`. `None`: not UTF-8.
pub(crate) fn unquote(text: &str) -> Option<String> {
    percent_decode_str(text).decode_utf8().ok().map(Into::into)
}

/// Splits `container/object`, as headers name objects; both are percent-encoded.
pub(crate) fn container_and_object(text: &str) -> Option<(String, String)> {
    let text = unquote(text)?;
    let (container, object) = text.trim_start_matches('/').split_once('/')?;
    (!container.is_empty() && !object.is_empty() && !text.contains('\0'))
        .then(|| (container.to_owned(), object.to_owned()))
}

/// `1400000000.12300`: seconds with five decimals.
pub(crate) fn seconds(ms: u64) -> String {
    format!("{}.{:05}", ms / 1000, ms % 1000 * 100)
}
