//! Decides which responses close their connection, and marks them with `Connection: close`.
//!
//! An error response closes the connection if the request's body is not fully read, because the server does not read the rest to
//! find the next request. Without the header, the client would send its next request on a closing connection.
//!
//! So does a final response to a request that waits for `100 Continue`. RFC 9110 §10.1.1 lets a server respond to such a request
//! immediately. botocore then reuses that status line for the connection's next request, parses the next status line as a header,
//! and waits for the end of the stream. So a response that was (or may have been) sent without a preceding `100 Continue` closes
//! its connection, as on AWS.

use http::header::{CONNECTION, CONTENT_LENGTH, EXPECT, HeaderValue};
use http::{Request, Response};

/// What a request says of the interim answer it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expectation {
    /// It does not wait.
    None,
    /// It waits, and has no byte to send: no interim answer is given.
    Bodiless,
    /// It waits before it sends its body.
    Body,
}

impl Expectation {
    /// Reads a request's head.
    pub(crate) fn of<B>(request: &Request<B>) -> Self {
        let expects = request
            .headers()
            .get(EXPECT)
            .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"));
        match request.headers().get(CONTENT_LENGTH) {
            _ if !expects => Self::None,
            Some(length) if length.as_bytes() == b"0" => Self::Bodiless,
            _ => Self::Body,
        }
    }

    /// Makes the answer the connection's last where the client may have seen no interim answer, or is refused while a part
    /// of its body is unread.
    pub(crate) fn settle<B>(self, response: &mut Response<B>, is_body_read: bool) {
        let is_refused = !response.status().is_success();
        let is_last = match self {
            Self::None => is_refused && !is_body_read,
            Self::Bodiless => true,
            Self::Body => is_refused,
        };
        if is_last {
            response
                .headers_mut()
                .insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn closes(expect: Option<&str>, length: &str, status: u16) -> bool {
        closes_after(expect, length, status, true)
    }

    fn closes_after(expect: Option<&str>, length: &str, status: u16, is_body_read: bool) -> bool {
        let mut request = Request::builder().header(CONTENT_LENGTH, length);
        if let Some(expect) = expect {
            request = request.header(EXPECT, expect);
        }
        let request = request.body(()).expect("a request");
        let mut response = Response::builder().status(status).body(()).expect("a response");
        Expectation::of(&request).settle(&mut response, is_body_read);
        response.headers().contains_key(CONNECTION)
    }

    #[test]
    fn an_empty_object_with_expect_ends_its_connection() {
        assert!(closes(Some("100-continue"), "0", 200));
        assert!(!closes(None, "0", 200));
    }

    #[test]
    fn a_refusal_without_an_interim_answer_ends_its_connection() {
        assert!(closes(Some("100-Continue"), "5", 403));
        assert!(!closes(Some("100-continue"), "5", 200));
        assert!(!closes(None, "5", 403));
        assert!(!closes(Some("something else"), "5", 403));
    }

    #[test]
    fn a_refusal_before_the_last_byte_ends_its_connection() {
        assert!(closes_after(None, "5", 404, false));
        // An answer that began well may come while the rest is still being read.
        assert!(!closes_after(None, "5", 200, false));
    }
}
