//! Determines a request's microversion.

use http::HeaderMap;
use openstack::Refusal;
use openstack::nova_style::{VERSION_HEADER, minor_version, requested_version};

/// The header of all OpenStack services: `compute 2.96`.
pub(crate) const HEADER: &str = VERSION_HEADER;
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
        let old = || Some(headers.get(OLD_HEADER)?.to_str().ok()?.trim());
        match requested_version(headers, SERVICE).or_else(old) {
            None => Ok(Self::MIN),
            Some(text) => minor_version(text, 2, Self::MIN.0, Self::MAX.0).map(Self),
        }
    }
}

impl std::fmt::Display for Version {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "2.{}", self.0)
    }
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
