//! The limits that `/info` reports, and the checks that enforce them. The values are Swift's defaults, or the store's limits
//! where those are lower.

use http::HeaderMap;

use super::reply::{Refused, bad_request};
use crate::rules::metadata_limits::{META_NAME_MAX, Subject, check};
use crate::rules::settings::Changes;

/// The longest object name, in bytes.
pub(crate) const OBJECT_NAME_MAX: usize = store::KEY_BYTES_MAX;
/// The longest container name, in bytes.
pub(crate) const CONTAINER_NAME_MAX: usize = 256;
/// The longest account name, in bytes.
pub(crate) const ACCOUNT_NAME_MAX: usize = 256;
/// The longest value of any header, in bytes.
pub(crate) const HEADER_MAX: usize = 8192;
/// The longest page of a listing.
pub(crate) const LISTING_MAX: usize = store::PAGE_MAX;

impl Subject {
    /// The start of headers that remove an item.
    pub(crate) fn remove_prefix(self) -> &'static str {
        match self {
            Self::Account => "x-remove-account-meta-",
            Self::Container => "x-remove-container-meta-",
            Self::Object => "x-remove-object-meta-",
        }
    }
}

/// The metadata of a request: names without prefix, lower case. Values are read as UTF-8.
pub(crate) fn metadata(headers: &HeaderMap, subject: Subject) -> Result<Vec<(String, String)>, Refused> {
    let prefix = subject.meta_prefix();
    let mut items: Vec<(String, String)> = Vec::new();
    for (name, value) in headers {
        if value.len() > HEADER_MAX {
            let shown: String = name.as_str().chars().take(META_NAME_MAX).collect();
            return Err(bad_request(format!("Header value too long: {shown}")));
        }
        let Some(name) = name.as_str().strip_prefix(prefix) else {
            continue;
        };
        if name.is_empty() {
            return Err(bad_request("Metadata name cannot be empty"));
        }
        let value = std::str::from_utf8(value.as_bytes()).map_err(|_| bad_request("Metadata must be valid UTF-8"))?;
        items.push((name.to_owned(), value.to_owned()));
    }
    check(&items, subject).map_err(bad_request)?;
    Ok(items)
}

/// The metadata that a request sets and removes; an empty value removes as well.
pub(crate) fn metadata_changes(headers: &HeaderMap, subject: Subject) -> Result<Changes, Refused> {
    let (prefix, remove) = (subject.meta_prefix(), subject.remove_prefix());
    let mut changes: Changes = metadata(headers, subject)?
        .into_iter()
        .map(|(name, value)| (format!("{prefix}{name}"), Some(value)))
        .collect();
    for name in headers.keys() {
        if let Some(name) = name.as_str().strip_prefix(remove) {
            changes.push((format!("{prefix}{name}"), None));
        }
    }
    Ok(changes)
}
