//! `/healthcheck`, for load balancers. It is the same on every port, and is handled before the request reaches a service.

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use http::{Method, Request, Response};
use http_body_util::Full;

/// Whether a request asks it. One with a signature means a bucket of that name.
pub(crate) fn is_asked<B>(request: &Request<B>) -> bool {
    let plain = request.uri().query().is_none() && !request.headers().contains_key(AUTHORIZATION);
    request.uri().path() == "/healthcheck" && matches!(*request.method(), Method::GET | Method::HEAD) && plain
}

/// Whoever reads this is served.
pub(crate) fn answer() -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from("OK"));
    let text = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, text);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(method: &str, target: &str, signed: bool) -> bool {
        let mut request = Request::builder().method(method).uri(target);
        if signed {
            request = request.header(AUTHORIZATION, "AWS4-HMAC-SHA256 x");
        }
        is_asked(&request.body(()).expect("a request"))
    }

    #[test]
    fn a_bucket_may_have_its_name() {
        assert!(asked("GET", "/healthcheck", false) && asked("HEAD", "/healthcheck", false));
        for (method, target, signed) in [
            ("GET", "/healthcheck", true),
            ("GET", "/healthcheck?X-Amz-Signature=x", false),
            ("PUT", "/healthcheck", false),
            ("GET", "/healthcheck/key", false),
            ("GET", "/", false),
        ] {
            assert!(!asked(method, target, signed), "{method} {target} {signed}");
        }
    }
}
