//! The scheme, host and TLS state of a client's connection to an edge, for the URLs in responses and for TLS checks.

use http::{Extensions, HeaderMap};
use http_server::{ConnectionInfo, Forwarded, TlsVersion};

/// The scheme of the client's URL. A balancer that ends TLS in front of us says so in `X-Forwarded-Proto`. That counts from
/// anybody, as in release 0.2: a client that forges it changes only the links in its own response.
pub(crate) fn scheme(extensions: &Extensions, headers: &HeaderMap) -> &'static str {
    if let Some(scheme) = extensions.get::<Forwarded>().and_then(|said| said.scheme) {
        return scheme;
    }
    let tls = extensions.get::<ConnectionInfo>().is_some_and(|info| info.tls);
    let before = headers.get("x-forwarded-proto").and_then(|value| value.to_str().ok());
    let first = before.and_then(|list| list.split(',').next()).unwrap_or_default();
    if tls || first.trim().eq_ignore_ascii_case("https") {
        "https"
    } else {
        "http"
    }
}

/// Whether the client uses TLS. Here only a trusted reverse proxy's word counts.
pub(crate) fn over_tls(extensions: &Extensions) -> bool {
    match extensions.get::<Forwarded>().and_then(|said| said.scheme) {
        Some(scheme) => scheme == "https",
        None => extensions.get::<ConnectionInfo>().is_some_and(|info| info.tls),
    }
}

/// The client's version of TLS. It is unknown behind a reverse proxy.
pub(crate) fn tls_version(extensions: &Extensions) -> Option<&'static str> {
    let is_direct = extensions.get::<Forwarded>().is_none_or(|said| said.scheme.is_none());
    let version = extensions.get::<TlsVersion>().filter(|_| is_direct);
    version.map(|version| version.0)
}

/// The scheme, host and port of the client's URL.
pub(crate) fn origin(extensions: &Extensions, headers: &HeaderMap) -> String {
    let forwarded = extensions.get::<Forwarded>().and_then(|said| said.host.as_deref());
    let host = forwarded.or_else(|| headers.get(http::header::HOST)?.to_str().ok());
    let host = host.unwrap_or("localhost");
    format!("{}://{host}", scheme(extensions, headers))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scheme_is_the_clients() {
        let peer = ([127, 0, 0, 1], 1).into();
        let reached = |tls: bool, forwarded: Option<&'static str>| {
            let mut extensions = Extensions::new();
            extensions.insert(ConnectionInfo { peer, tls });
            let mut headers = HeaderMap::new();
            if let Some(value) = forwarded {
                headers.insert("x-forwarded-proto", value.parse().expect("a header value"));
            }
            scheme(&extensions, &headers)
        };
        assert_eq!((reached(false, None), reached(true, None)), ("http", "https"));
        assert_eq!(reached(false, Some("HTTPS, http")), "https");
        assert_eq!(reached(false, Some("http")), "http");
        assert_eq!(reached(true, Some("http")), "https");
    }
}
