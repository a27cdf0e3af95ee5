//! Which microversion a request speaks.

use http::HeaderMap;
use openstack::Refusal;

/// The header of all OpenStack services: `compute 2.96`.
pub(crate) const HEADER: &str = "openstack-api-version";
/// Nova's own, older one: `2.96`.
pub(crate) const OLD_HEADER: &str = "x-openstack-nova-api-version";
/// Our name in the first.
const SERVICE: &str = "compute";
/// From here on unknown query parameters are refused; before, they are ignored.
pub(super) const STRICT: Version = Version(75);

/// A microversion 2.N.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Version(pub(crate) u16);

impl Version {
    /// The oldest, which a request speaks that names none.
    pub(crate) const MIN: Self = Self(1);
    /// The newest.
    pub(crate) const MAX: Self = Self(96);

    /// What the headers ask for.
    pub(crate) fn of(headers: &HeaderMap) -> Result<Self, Refusal> {
        match asked(headers) {
            None => Ok(Self::MIN),
            Some("latest") => Ok(Self::MAX),
            Some(text) => Self::parse(text),
        }
    }

    fn parse(text: &str) -> Result<Self, Refusal> {
        let number = |text: &str| {
            let plain = text.bytes().all(|b| b.is_ascii_digit()) && (text == "0" || !text.starts_with('0'));
            text.parse::<u16>().ok().filter(|_| plain)
        };
        let parts = text
            .split_once('.')
            .and_then(|(major, minor)| Some((number(major)?, number(minor)?)));
        match parts {
            None => Err(Refusal::BadRequest(format!(
                "API version '{}' is invalid: use the form MAJOR.MINOR, such as 2.1.",
                text.escape_debug()
            ))),
            Some((2, minor)) if (Self::MIN.0..=Self::MAX.0).contains(&minor) => Ok(Self(minor)),
            Some(_) => Err(Refusal::NotAcceptable(format!(
                "Version {text} is not supported by the API. Minimum is {} and maximum is {}.",
                Self::MIN,
                Self::MAX
            ))),
        }
    }
}

impl std::fmt::Display for Version {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "2.{}", self.0)
    }
}

/// The version as it is written, the newer header first. That one may name several services.
fn asked(headers: &HeaderMap) -> Option<&str> {
    let lines = headers
        .get_all(HEADER)
        .into_iter()
        .filter_map(|line| line.to_str().ok());
    let mut named = lines.flat_map(|line| line.split(',')).filter_map(|item| {
        let (service, version) = item.trim().split_once(char::is_whitespace)?;
        service.eq_ignore_ascii_case(SERVICE).then(|| version.trim())
    });
    let old = || {
        headers
            .get(OLD_HEADER)
            .and_then(|line| line.to_str().ok())
            .map(str::trim)
    };
    named.next_back().or_else(old)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn version(headers: &[(&'static str, &'static str)]) -> Result<Version, u16> {
        let pairs = headers.iter().map(|(name, value)| {
            let name = http::HeaderName::from_static(name);
            (name, HeaderValue::from_static(value))
        });
        Version::of(&pairs.collect()).map_err(|refusal| refusal.status().as_u16())
    }

    #[test]
    fn both_headers_are_read() {
        assert_eq!(version(&[]), Ok(Version(1)));
        assert_eq!(version(&[(HEADER, "compute 2.96")]), Ok(Version(96)));
        assert_eq!(version(&[(HEADER, "identity 3.14, compute 2.10")]), Ok(Version(10)));
        assert_eq!(version(&[(HEADER, "image 2.9")]), Ok(Version(1)));
        assert_eq!(version(&[(OLD_HEADER, "2.45")]), Ok(Version(45)));
        assert_eq!(
            version(&[(HEADER, "compute 2.3"), (OLD_HEADER, "2.45")]),
            Ok(Version(3))
        );
        assert_eq!(version(&[(OLD_HEADER, "latest")]), Ok(Version::MAX));
    }

    #[test]
    fn what_is_out_of_range_or_no_version_is_refused() {
        for text in ["2.0", "2.97", "3.1", "1.1", "2.65535"] {
            assert_eq!(version(&[(OLD_HEADER, text)]), Err(406), "{text}");
        }
        for text in ["", "2", "2.", "2.01", "02.1", "2.1.1", "two", "2.-1", "2.+1", "2.99999"] {
            assert_eq!(version(&[(OLD_HEADER, text)]), Err(400), "{text}");
        }
    }
}
