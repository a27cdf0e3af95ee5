//! Estimates a request's memory use, which is its weight in admission control.

use http::HeaderMap;
use store::SMALL_CHUNK_BYTES;

/// Memory that one request is taken to hold beside its body, in bytes.
const REQUEST_BYTES: u64 = 64 << 10;
/// Memory that a body is taken to hold at most, in bytes; the store counts what it gives to fast ones.
const WINDOW_BYTES: u64 = SMALL_CHUNK_BYTES as u64;

/// Memory that a request with these headers is taken to hold, in bytes.
pub(crate) fn of(headers: &HeaderMap) -> u64 {
    let declared = headers.get("content-length").and_then(|length| length.to_str().ok());
    let declared = declared.and_then(|length| length.parse().ok());
    let unmeasured = if headers.contains_key("transfer-encoding") {
        WINDOW_BYTES
    } else {
        0
    };
    REQUEST_BYTES + WINDOW_BYTES.min(declared.unwrap_or(unmeasured))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn with(name: &'static str, value: &'static str) -> u64 {
        let mut headers = HeaderMap::new();
        headers.insert(name, HeaderValue::from_static(value));
        of(&headers)
    }

    /// With a mebibyte each, slow senders were refused long before their seats were taken.
    #[test]
    fn mem_1_a_body_counts_for_one_small_chunk_at_most() {
        assert_eq!(of(&HeaderMap::new()), 64 << 10);
        assert_eq!(with("content-length", "100"), (64 << 10) + 100);
        assert_eq!(with("content-length", "5000000000"), 192 << 10);
        assert_eq!(with("transfer-encoding", "chunked"), 192 << 10);
    }
}
