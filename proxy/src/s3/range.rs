//! S3 byte ranges: a `Range` header is ignored unless it is a single valid range, and a copy's range must have both a start and
//! an end.

use std::ops::Range;

use http_server::ByteRange;

/// Reads `x-amz-copy-source-range`, which allows only the form `bytes=first-last`.
pub(crate) fn parse_copy(text: &str) -> Option<Range<u64>> {
    if !text.starts_with("bytes=") || text.contains(char::is_whitespace) {
        return None;
    }
    match ByteRange::parse(text)? {
        ByteRange::From(first, Some(last)) => Some(first..last.saturating_add(1)),
        ByteRange::From(_, None) | ByteRange::Last(_) => None,
    }
}

/// For the fuzzer.
pub fn fuzz(bytes: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return "no text".to_owned();
    };
    let size = bytes.len() as u64;
    let range = ByteRange::parse(text);
    let within = range.and_then(|range| range.within(size));
    if let Some(range) = &within {
        assert!(
            range.start < range.end && range.end <= size,
            "a range stays within the object"
        );
    }
    let kind = match range {
        None => "none",
        Some(ByteRange::From(_, None)) => "to the end",
        Some(ByteRange::From(..)) => "from and to",
        Some(ByteRange::Last(_)) => "the last",
    };
    format!(
        "{kind}, within: {}, of a copy: {}",
        within.is_some(),
        parse_copy(text).is_some()
    )
}

#[cfg(test)]
#[path = "range_tests.rs"]
mod tests;
