//! The `Location` of a completed upload: the URL of the new object.

use http::{Extensions, HeaderMap, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::host::Domains;
use crate::reached;

/// What a key's URL encodes: all but what no URL needs to. Slashes are encoded, as AWS does it.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// How a client addresses this edge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Address {
    scheme: &'static str,
    /// The host, as the client wrote it.
    pub(crate) host: String,
    /// Whether the host names the bucket.
    virtual_hosted: bool,
}

impl Address {
    /// Of a request.
    pub(crate) fn of(extensions: &Extensions, headers: &HeaderMap, domains: &Domains) -> Self {
        let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
        let host = host.unwrap_or_default().to_owned();
        Self {
            scheme: reached::scheme(extensions, headers),
            virtual_hosted: domains.name(&host).is_some(),
            host,
        }
    }

    /// The path of an object's URL.
    pub(crate) fn path(&self, bucket: &str, key: &str) -> String {
        let key = utf8_percent_encode(key, ENCODED);
        if self.virtual_hosted {
            format!("/{key}")
        } else {
            format!("/{bucket}/{key}")
        }
    }

    /// An object's URL.
    pub(crate) fn url(&self, bucket: &str, key: &str) -> String {
        format!("{}://{}{}", self.scheme, self.host, self.path(bucket, key))
    }
}

#[cfg(test)]
mod tests {
    use http_server::ConnectionInfo;

    use super::*;

    #[test]
    fn a_url_leads_back_to_the_object() {
        let url = |host: &str, tls: bool| {
            let (mut extensions, mut headers) = (Extensions::new(), HeaderMap::new());
            let peer = ([127, 0, 0, 1], 1).into();
            extensions.insert(ConnectionInfo { peer, tls });
            headers.insert(header::HOST, host.parse().expect("a host"));
            let domains = Domains::new(&["s3.test".to_owned()]);
            Address::of(&extensions, &headers, &domains).url("bkt", "a/b-c_d.txt ü")
        };
        let key = "a%2Fb-c_d.txt%20%C3%BC";
        assert_eq!(url("s3.test:9000", false), format!("http://s3.test:9000/bkt/{key}"));
        assert_eq!(url("bkt.s3.test", true), format!("https://bkt.s3.test/{key}"));
        assert_eq!(url("other", true), format!("https://other/bkt/{key}"));
    }
}
