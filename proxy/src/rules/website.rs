//! A bucket's website configuration, as stored in its access record, and the redirects that follow from it.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use crate::object_text::quote;

/// A replacement may contain a query or a fragment, so only what cannot be in a URL is encoded.
const NOT_IN_URLS: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'\\');

/// How a bucket is served as a website.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Website {
    /// If set, all other fields are empty.
    pub(crate) redirect_all: Option<Redirect>,
    pub(crate) index: Option<String>,
    pub(crate) error: Option<String>,
    pub(crate) rules: Vec<RoutingRule>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RoutingRule {
    pub(crate) prefix: Option<String>,
    pub(crate) error_status: Option<u16>,
    pub(crate) redirect: Redirect,
}

/// What a redirect changes in the URL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Redirect {
    pub(crate) protocol: Option<String>,
    pub(crate) host: Option<String>,
    pub(crate) prefix: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) status: Option<u16>,
}

/// The URL that a visitor requested.
pub(crate) struct PageUrl<'a> {
    pub(crate) protocol: &'a str,
    pub(crate) host: &'a str,
    /// The decoded path without its first slash.
    pub(crate) key: &'a str,
    pub(crate) query: Option<&'a str>,
}

impl Website {
    /// The status and location of the first redirect that applies: before the object lookup, or after it failed.
    pub(crate) fn redirect(&self, url: &PageUrl, error_status: Option<u16>) -> Option<(u16, String)> {
        let mut rules = self.rules.iter().filter(|rule| rule.error_status == error_status);
        let (redirect, rest) = match &self.redirect_all {
            Some(redirect) => (redirect, url.key),
            None => rules.find_map(|rule| {
                let rest = url.key.strip_prefix(rule.prefix.as_deref().unwrap_or_default())?;
                Some((&rule.redirect, rest))
            })?,
        };
        let mut location = url.with_path(&match (&redirect.key, &redirect.prefix) {
            (Some(key), _) => utf8_percent_encode(key, NOT_IN_URLS).to_string(),
            (None, Some(prefix)) => format!("{}{}", utf8_percent_encode(prefix, NOT_IN_URLS), quote(rest)),
            (None, None) => quote(url.key),
        });
        if redirect.protocol.is_some() || redirect.host.is_some() {
            let protocol = redirect.protocol.as_deref().unwrap_or(url.protocol);
            location = format!(
                "{protocol}://{}{location}",
                redirect.host.as_deref().unwrap_or(url.host)
            );
        }
        Some((redirect.status.unwrap_or(301), location))
    }
}

impl PageUrl<'_> {
    /// The location of an encoded path on the same site, with the visitor's query.
    pub(crate) fn with_path(&self, path: &str) -> String {
        // A location that starts with two slashes would name another host.
        let path = path.trim_start_matches('/');
        match self.query.filter(|_| !path.contains(['?', '#'])) {
            Some(query) => format!("/{path}?{query}"),
            None => format!("/{path}"),
        }
    }
}
