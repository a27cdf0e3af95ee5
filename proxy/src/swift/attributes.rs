//! Converts between an object's row and Swift's headers.
//!
//! The row stores standard headers under their own names, so that both APIs return them. Swift-only attributes have names with a
//! slash, which no header name can contain, so the S3 edge neither returns nor sets them.

use http::HeaderMap;
use store::{Attributes, DELETE_AT, ObjectRow, Seq, VersionSelector};

use super::container_types::guess;
use super::limits;
use super::reply::{Refused, bad_request, put};
use super::timestamp::http_date;
use crate::header_bytes::to_bytes;
use crate::object_text::{NULL, container_and_object, seconds};
pub(crate) use crate::object_text::{etag_text, version_text};
use crate::rules::attributes::{DLO, SLO, attribute};
use crate::rules::expiry;
use crate::rules::metadata_limits::Subject;

/// Standard headers that a PUT sets and a POST replaces.
const STANDARD: [&str; 6] = [
    "content-encoding",
    "content-disposition",
    "cache-control",
    "content-language",
    "expires",
    "x-robots-tag",
];

/// Reads `version-id`.
pub(crate) fn version_selector(text: Option<&str>) -> Result<VersionSelector, Refused> {
    match text {
        None => Ok(VersionSelector::Latest),
        Some(NULL) => Ok(VersionSelector::Null),
        // Swift's own ids are times. None of ours is.
        Some(text) if is_time(text) => Ok(VersionSelector::Id(Seq(u64::MAX))),
        Some(text) => VersionSelector::parse(text).ok_or_else(|| bad_request("Invalid version parameter")),
    }
}

fn is_time(text: &str) -> bool {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    text.split_once('.')
        .is_some_and(|(seconds, rest)| digits(seconds) && digits(rest))
}

/// What a request says about the object it writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObjectHeaders {
    pub(crate) attributes: Attributes,
    pub(crate) user: Attributes,
}

impl ObjectHeaders {
    /// Reads the headers of a PUT, POST or COPY; the content type only when one is given.
    pub(crate) fn of(headers: &HeaderMap, now_ms: u64) -> Result<Self, Refused> {
        let user = limits::metadata(headers, Subject::Object)?;
        let mut attributes = Attributes::new();
        let text = |name: &str| match headers.get(name) {
            None => Ok(None),
            Some(value) => std::str::from_utf8(value.as_bytes())
                .map(Some)
                .map_err(|_| bad_request(format!("Invalid {name}"))),
        };
        if let Some(kind) = text("content-type")?.filter(|kind| !kind.is_empty()) {
            attributes.push(("content-type".to_owned(), kind.to_owned()));
        }
        for name in STANDARD {
            if let Some(value) = text(name)?.filter(|value| !value.is_empty()) {
                // Framing of the transfer, not a property of the object.
                let value = value.strip_prefix("aws-chunked,").unwrap_or(value);
                attributes.push((name.to_owned(), value.to_owned()));
            }
        }
        if let Some(at) = expiry::asked(headers, now_ms).map_err(bad_request)? {
            attributes.push((DELETE_AT.to_owned(), at.to_string()));
        }
        if let Some(place) = text("x-object-manifest")?.filter(|place| !place.is_empty()) {
            let fits = !place.starts_with('/') && !place.contains(['?', '&']) && container_and_object(place).is_some();
            if !fits {
                return Err(bad_request("X-Object-Manifest must be in the format container/prefix"));
            }
            attributes.push((DLO.to_owned(), place.to_owned()));
        }
        Ok(Self { attributes, user })
    }

    /// Gives a content type where there is none: by the name, as Swift does.
    pub(crate) fn fill_type(&mut self, headers: &HeaderMap, name: &str) {
        let detect = headers.get("x-detect-content-type");
        if detect.is_some_and(|detect| detect.to_str().is_ok_and(super::request::is_true)) {
            self.attributes.retain(|(given, _)| given != "content-type");
        }
        if self.get("content-type").is_none() {
            self.attributes
                .push(("content-type".to_owned(), guess(name).to_owned()));
        }
    }

    /// One attribute.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.attributes.iter().find(|(given, _)| given == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Sets an attribute, instead of what it was.
    pub(crate) fn set(&mut self, name: &str, value: impl Into<String>) {
        self.attributes.retain(|(given, _)| given != name);
        self.attributes.push((name.to_owned(), value.into()));
    }
}

/// The headers that GET and HEAD tell of an object, without its length and tag.
pub(crate) fn describe(row: &ObjectRow, versioned: bool, headers: &mut HeaderMap) {
    put(headers, "last-modified", http_date(row.modified_ms));
    put(headers, "x-timestamp", seconds(row.modified_ms));
    put(headers, "accept-ranges", "bytes");
    put(headers, "content-type", "application/octet-stream");
    for (name, value) in &row.attributes {
        put(headers, name, to_bytes(value));
    }
    for (name, value) in &row.user {
        put(headers, &format!("x-object-meta-{name}"), to_bytes(value));
    }
    if attribute(row, SLO).is_some() {
        put(headers, "x-static-large-object", "True");
    }
    if let Some(place) = attribute(row, DLO) {
        put(headers, "x-object-manifest", place);
    }
    if versioned {
        put(headers, "x-object-version-id", row.version_id());
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};
    use store::ETag;

    use super::*;
    use crate::rules::attributes::parse_etag;

    fn said(headers: &[(&'static str, &'static str)]) -> Result<ObjectHeaders, u16> {
        let pairs = headers
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        ObjectHeaders::of(&pairs.collect(), 1_000_000).map_err(|refused| refused.status.as_u16())
    }

    #[test]
    fn expiries_lie_ahead() {
        assert_eq!(
            said(&[("x-delete-at", "2000")]).expect("good").get(DELETE_AT),
            Some("2000")
        );
        assert_eq!(
            said(&[("x-delete-after", "10")]).expect("good").get(DELETE_AT),
            Some("1010")
        );
        for bad in [
            ("x-delete-at", "999"),
            ("x-delete-at", "x"),
            ("x-delete-after", "-1"),
            ("x-delete-after", "1.5"),
        ] {
            assert_eq!(said(&[bad]).err(), Some(400), "{bad:?}");
        }
    }

    #[test]
    fn manifests_name_container_and_prefix() {
        assert_eq!(
            said(&[("x-object-manifest", "c%20d/p")]).expect("good").get(DLO),
            Some("c%20d/p")
        );
        for bad in ["c", "/c/p", "c/p?x", "c/"] {
            assert_eq!(said(&[("x-object-manifest", bad)]).err(), Some(400), "{bad}");
        }
    }

    #[test]
    fn tags_and_versions_read_what_they_write() {
        let etag = ETag { md5: [7; 16], parts: 3 };
        assert_eq!(parse_etag(&format!("\"{}\"", etag_text(&etag))), Some(etag));
        assert_eq!(parse_etag("zz"), None);
        let read = version_selector(Some(&version_text(Seq(255), false))).map_err(|_| ());
        assert_eq!(read, Ok(VersionSelector::Id(Seq(255))));
        assert!(version_selector(Some("x")).is_err());
    }
}
