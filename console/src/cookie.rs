//! The session's cookie. Its value is a sealed [`identity::session::Session`].
//!
//! ```text
//! HTTPS   __Host-halo-CLUSTER=VALUE; Path=/; Secure; HttpOnly; SameSite=Strict
//! HTTP    halo-CLUSTER=VALUE; Path=/api; HttpOnly; SameSite=Strict
//! ```
//! Cookies ignore ports, so the name has the cluster's id. `__Host-` keeps sibling domains and plain HTTP from setting it.

use http::header::COOKIE;
use http::{HeaderMap, HeaderValue};

use crate::error::{Error, Result};

pub(crate) struct Cookie {
    name: String,
    attributes: &'static str,
}

impl Cookie {
    pub(crate) fn new(cluster: &str, is_secure: bool) -> Self {
        let (prefix, attributes) = if is_secure {
            ("__Host-", "Path=/; Secure")
        } else {
            ("", "Path=/api")
        };
        Self {
            name: format!("{prefix}halo-{cluster}"),
            attributes,
        }
    }

    /// The second cookie of [`crate::health`].
    pub(crate) fn for_status(&self) -> Self {
        Self {
            name: format!("{}-status", self.name),
            ..*self
        }
    }

    /// All values under its name. Other programs' cookies may hold any bytes.
    pub(crate) fn values<'a>(&self, headers: &'a HeaderMap) -> Vec<&'a str> {
        let lines = headers.get_all(COOKIE).into_iter();
        let pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        pairs
            .filter_map(|pair| {
                str::from_utf8(pair.trim_ascii())
                    .ok()?
                    .strip_prefix(&self.name)?
                    .strip_prefix('=')
            })
            .collect()
    }

    /// The value of `Set-Cookie`; `None` deletes the cookie.
    pub(crate) fn header(&self, value: Option<&str>) -> Result<HeaderValue> {
        let Self { name, attributes } = self;
        let value = value.unwrap_or("; Max-Age=0");
        HeaderValue::try_from(format!("{name}={value}; {attributes}; HttpOnly; SameSite=Strict"))
            .map_err(Error::internal)
    }
}
