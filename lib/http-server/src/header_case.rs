//! The capitalization of response header names. HTTP says that case does not matter, but some clients only find `ETag`.
//!
//! hyper takes the capitalization from an extension of the response. The extension's type is private, and only hyper's
//! parser creates one. So each server has hyper parse one request with the wanted spellings, and copies that request's
//! extensions into its responses.

use std::convert::Infallible;
use std::sync::OnceLock;

use bytes::Bytes;
use http::{Extensions, Request, Response};
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;

/// Whose spelling a server follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HeaderCase {
    /// Standard names as usual, all others in lower case. boto3 shows its callers the spelling of `x-amz-meta-*`.
    #[default]
    Aws,
    /// `Title-Case` without exception, so also `Etag`.
    Swift,
    /// `Title-Case`, except where Keystone, Glance and Nova differ from it.
    OpenStack,
}

/// `Content-Length` stands before `Transfer-Encoding`, after which hyper's parser would skip it.
const AWS: &str = "Accept-Ranges Access-Control-Allow-Credentials Access-Control-Allow-Headers Access-Control-Allow-Methods \
    Access-Control-Allow-Origin Access-Control-Expose-Headers Access-Control-Max-Age Allow Cache-Control Connection \
    Content-Disposition Content-Encoding Content-Language Content-Length Content-MD5 Content-Range Content-Type Date ETag Expires \
    Last-Modified Location Retry-After Server Transfer-Encoding Vary WWW-Authenticate X-Robots-Tag";
const OPENSTACK: &str = "Content-MD5 ETag OpenStack-API-Version OpenStack-image-import-methods OpenStack-image-store-ids \
    WWW-Authenticate X-OpenStack-Nova-API-Version x-compute-request-id x-openstack-request-id";

impl HeaderCase {
    /// Whether names that [`Self::extensions`] do not mention are capitalized.
    pub(crate) fn is_title_case(self) -> bool {
        self != Self::Aws
    }

    /// What each response has to carry.
    pub(crate) async fn extensions(self) -> Extensions {
        match self {
            Self::Aws => parse(AWS).await,
            Self::Swift => Extensions::new(),
            Self::OpenStack => parse(OPENSTACK).await,
        }
    }
}

async fn parse(names: &str) -> Extensions {
    let mut head = "GET / HTTP/1.1\r\n".to_owned();
    for name in names.split_whitespace() {
        let value = if name == "Transfer-Encoding" { "chunked" } else { "0" };
        head.extend([name, ": ", value, "\r\n"]);
    }
    head.push_str("\r\n");
    let parsed = OnceLock::new();
    let service = service_fn(|request: Request<Incoming>| {
        let _ = parsed.set(request.into_parts().0.extensions);
        std::future::ready(Ok::<_, Infallible>(Response::new(Empty::<Bytes>::new())))
    });
    let io = TokioIo::new(tokio::io::join(std::io::Cursor::new(head), tokio::io::sink()));
    // The connection ends with an error, because nothing follows the head.
    let _ = http1::Builder::new()
        .preserve_header_case(true)
        .serve_connection(io, service)
        .await;
    parsed.into_inner().unwrap_or_default()
}
