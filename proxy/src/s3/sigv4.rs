//! Computes version 4 signatures: of requests, of the chunks of a body, and of forms.
//!
//! s3s can do this too, but it refuses regions with capitals and header values that are not UTF-8, keeps each signed chunk in
//! memory, and does not return the canonical request.

use hmac::{Hmac, KeyInit, Mac};
use http::request::Parts;
use http::{HeaderMap, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use sha2::{Digest, Sha256};

use super::empty_options;
use super::query::Query;

const ENCODED_IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
const ENCODED_IN_PATH: &AsciiSet = &ENCODED_IN_QUERY.remove(b'/');
const SHA256_OF_NOTHING: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
pub(crate) const MASK: &str = "***";

/// The key that a secret gives for one day, region and service.
pub(crate) fn signing_key(secret: &str, day: &str, region: &str, service: &str) -> Hmac<Sha256> {
    let keyed = |key: &[u8]| Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    let first = keyed(format!("AWS4{secret}").as_bytes());
    let parts = [day, region, service, "aws4_request"].into_iter();
    parts.fold(first, |key, part| {
        keyed(&key.chain_update(part).finalize().into_bytes())
    })
}

/// The time, region and service of a signature, with their key.
pub(crate) struct Scope {
    key: Hmac<Sha256>,
    /// The second and third line of every string to sign.
    lines: String,
}

impl Scope {
    /// `date` is `yyyymmddThhmmssZ`.
    pub(crate) fn new(secret: &str, date: &str, region: &str, service: &str) -> Self {
        let day = date.get(..8).unwrap_or_default();
        Self {
            key: signing_key(secret, day, region, service),
            lines: format!("{date}\n{day}/{region}/{service}/aws4_request"),
        }
    }

    pub(crate) fn string_to_sign(&self, canonical_request: &[u8]) -> String {
        let digest = hex::encode(Sha256::digest(canonical_request));
        format!("AWS4-HMAC-SHA256\n{}\n{digest}", self.lines)
    }

    /// Compares in constant time.
    pub(crate) fn verifies(&self, string_to_sign: &str, signature: &str) -> bool {
        let mut given = [0; 32];
        hex::decode_to_slice(signature, &mut given).is_ok()
            && self
                .key
                .clone()
                .chain_update(string_to_sign)
                .verify_slice(&given)
                .is_ok()
    }
}

/// Verifies the chunks and the trailer of a body. Each signature covers the one before it.
pub(crate) struct ChunkSigner {
    scope: Scope,
    previous: String,
}

impl ChunkSigner {
    pub(crate) fn new(scope: Scope, request_signature: String) -> Self {
        Self {
            scope,
            previous: request_signature,
        }
    }

    pub(crate) fn verifies_chunk(&mut self, sha256: &[u8], signature: &str) -> bool {
        let (lines, previous, digest) = (&self.scope.lines, &self.previous, hex::encode(sha256));
        let text = format!("AWS4-HMAC-SHA256-PAYLOAD\n{lines}\n{previous}\n{SHA256_OF_NOTHING}\n{digest}");
        signature.clone_into(&mut self.previous);
        self.scope.verifies(&text, signature)
    }

    /// `trailer` is its lines as `name:value\n`, sorted.
    pub(crate) fn verifies_trailer(&self, trailer: &str, signature: &str) -> bool {
        let (lines, previous, digest) = (&self.scope.lines, &self.previous, hex::encode(Sha256::digest(trailer)));
        let text = format!("AWS4-HMAC-SHA256-TRAILER\n{lines}\n{previous}\n{digest}");
        self.scope.verifies(&text, signature)
    }
}

/// The characters of a header value that a client merges into one space. The SDKs disagree.
#[derive(Clone, Copy)]
enum Whitespace {
    Ascii,
    Unicode,
    SpaceOnly,
}

impl Whitespace {
    fn merged(self, name: &str, value: &[u8]) -> Vec<u8> {
        // In a header that Halo interprets, a no-break space that the signature ignores would change the request (SEC-1).
        let is_free_text = name.starts_with("x-amz-meta-") || name == "content-disposition";
        let words: Vec<&[u8]> = match (self, std::str::from_utf8(value)) {
            (Self::Unicode, Ok(text)) if is_free_text => text.split_whitespace().map(str::as_bytes).collect(),
            (Self::SpaceOnly, _) => value.split(|byte| *byte == b' ').collect(),
            _ => value.split(u8::is_ascii_whitespace).collect(),
        };
        let words: Vec<&[u8]> = words.into_iter().filter(|word| !word.is_empty()).collect();
        words.join(&b' ')
    }
}

/// The parts of a request that a signature covers.
#[derive(Clone)]
pub(crate) struct Canonical<'a> {
    method: &'a str,
    path_as_sent: &'a str,
    path: String,
    /// Encoded and sorted.
    query: Vec<(String, String)>,
    /// Sorted; a header that the request lacks has no value.
    headers: Vec<(&'a str, Option<&'a [u8]>)>,
}

impl<'a> Canonical<'a> {
    /// `signed` are the sorted names of the signed headers. No header of the request is repeated.
    pub(crate) fn new(request: &'a Parts, query: &Query, signed: &'a [String]) -> Self {
        let encoded = |text: &str| percent_encode(text.as_bytes(), ENCODED_IN_QUERY).to_string();
        let pairs = query.pairs().filter(|(name, _)| *name != "X-Amz-Signature");
        let mut query: Vec<_> = pairs.map(|(name, value)| (encoded(name), encoded(value))).collect();
        query.sort_unstable();
        let value = |name: &str| match request.headers.get(name) {
            Some(value) => Some(value.as_bytes()),
            None => removed_by_proxy(name, &request.headers).map(str::as_bytes),
        };
        let names = signed.iter().filter(|name| *name != "authorization");
        let path: Vec<u8> = percent_decode_str(request.uri.path()).collect();
        Self {
            method: request.method.as_str(),
            path_as_sent: request.uri.path(),
            path: percent_encode(&path, ENCODED_IN_PATH).to_string(),
            query,
            headers: names.map(|name| (name.as_str(), value(name))).collect(),
        }
    }

    /// A signed header that the request lacks.
    pub(crate) fn missing_header(&self) -> Option<&str> {
        let missing = self.headers.iter().find(|(_, value)| value.is_none());
        missing.map(|(name, _)| *name)
    }

    /// The canonical request as AWS specifies it.
    pub(crate) fn standard(&self, payload: &str) -> Vec<u8> {
        self.write(&self.path, Whitespace::Ascii, payload, false)
    }

    /// The standard form, then the forms that clients are known to sign. All of them describe this same request.
    pub(crate) fn forms(&self, payload: &str) -> impl Iterator<Item = Vec<u8>> {
        let others = std::iter::once_with(move || self.other_forms(payload));
        std::iter::once(self.standard(payload)).chain(others.flatten())
    }

    fn other_forms(&self, payload: &str) -> Vec<Vec<u8>> {
        let mut capitalized = self.clone();
        for (name, value) in &mut capitalized.headers {
            // As AWS's SDK for Go v1 writes it.
            if *name == "expect" && *value == Some(b"100-continue") {
                *value = Some(b"100-Continue");
            }
        }
        let mut forms = Vec::new();
        for request in [self, &capitalized] {
            for path in [self.path.as_str(), self.path_as_sent] {
                let styles = [Whitespace::Ascii, Whitespace::Unicode, Whitespace::SpaceOnly];
                forms.extend(styles.map(|style| request.write(path, style, payload, false)));
            }
        }
        forms.dedup();
        forms
    }

    /// The standard form for an error message, without secrets.
    pub(crate) fn masked(&self, payload: &str) -> String {
        String::from_utf8_lossy(&self.write(&self.path, Whitespace::Ascii, payload, true)).into_owned()
    }

    fn write(&self, path: &str, whitespace: Whitespace, payload: &str, masked: bool) -> Vec<u8> {
        let parameters = self.query.iter().map(|(name, value)| {
            let hidden = masked && is_secret(&name.to_ascii_lowercase());
            format!("{name}={}", if hidden { MASK } else { value })
        });
        let query = parameters.collect::<Vec<_>>().join("&");
        let mut text = format!("{}\n{path}\n{query}\n", self.method).into_bytes();
        for (name, value) in &self.headers {
            let value = value.unwrap_or_default();
            let hidden = masked && !value.is_empty() && !may_be_shown(name);
            text.extend_from_slice(name.as_bytes());
            text.push(b':');
            text.extend(whitespace.merged(name, if hidden { MASK.as_bytes() } else { value }));
            text.push(b'\n');
        }
        let names: Vec<&str> = self.headers.iter().map(|(name, _)| *name).collect();
        text.extend(format!("\n{}\n{payload}", names.join(";")).into_bytes());
        text
    }
}

/// The only value that a signed header can have had before a reverse proxy removed it. With this value the header does not change
/// what the request means, so removing it gains nothing.
fn removed_by_proxy(name: &str, headers: &HeaderMap) -> Option<&'static str> {
    match name {
        "content-length" if !headers.contains_key(header::TRANSFER_ENCODING) => Some("0"),
        "expect" => Some("100-continue"),
        "transfer-encoding" => Some("chunked"),
        "accept-encoding" => Some("identity"),
        name if empty_options::is_optional_header(name) => Some(""),
        _ => None,
    }
}

pub(crate) fn is_secret(name: &str) -> bool {
    let is_token = name.ends_with("token") && name != "continuation-token";
    is_token || name.contains("customer-key") || name == "x-amz-mfa"
}

/// The sender chooses the list of signed headers, and could name a cookie or a header that a proxy adds to read its value.
fn may_be_shown(name: &str) -> bool {
    const PREFIXES: [&str; 6] = ["x-amz-", "amz-sdk-", "content-", "if-", "x-delete-", "accept"];
    const NAMES: [&str; 9] = [
        "cache-control",
        "connection",
        "date",
        "expect",
        "expires",
        "host",
        "range",
        "transfer-encoding",
        "user-agent",
    ];
    !is_secret(name) && (NAMES.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";

    fn scope() -> Scope {
        Scope::new(SECRET, "20130524T000000Z", "us-east-1", "s3")
    }

    /// The example "GET Object" of AWS's API reference.
    #[test]
    fn a_request_has_the_signature_that_aws_documents() {
        let request = http::Request::get("/test.txt")
            .header("host", "examplebucket.s3.amazonaws.com")
            .header("range", "bytes=0-9")
            .header("x-amz-content-sha256", SHA256_OF_NOTHING)
            .header("x-amz-date", "20130524T000000Z");
        let (request, ()) = request.body(()).unwrap().into_parts();
        let names = ["host", "range", "x-amz-content-sha256", "x-amz-date"].map(str::to_owned);
        let canonical = Canonical::new(&request, &Query::default(), &names);
        let text = scope().string_to_sign(&canonical.standard(SHA256_OF_NOTHING));
        assert!(scope().verifies(
            &text,
            "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
        ));
        assert!(!scope().verifies(
            &text,
            "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb40"
        ));
        assert!(!scope().verifies(&text, ""));
    }

    /// The example "Transfer payload in multiple chunks" of AWS's API reference.
    #[test]
    fn chunks_have_the_signatures_that_aws_documents() {
        let seed = "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9";
        let mut signer = ChunkSigner::new(scope(), seed.to_owned());
        for (length, signature) in [
            (
                65_536,
                "ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648",
            ),
            (1024, "0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497"),
            (0, "b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9"),
        ] {
            assert!(signer.verifies_chunk(&Sha256::digest(vec![b'a'; length]), signature));
        }
    }
}
