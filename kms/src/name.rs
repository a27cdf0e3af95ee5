//! Key names, and the key ids that clients give for them.

use store::{EncryptionMethod, KeyError};

/// The built-in names have a slash, which no other name has.
const SSE_S3: &str = "halo/sse-s3";
const DEFAULT: &str = "aws/s3";
pub(crate) const BYTES_MAX: usize = 128;

pub(crate) fn is_built_in(name: &str) -> bool {
    matches!(name, SSE_S3 | DEFAULT)
}

/// A valid name is safe as one segment of a URL.
pub(crate) fn is_valid(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
    name.len() <= BYTES_MAX
        && name.starts_with(is_plain)
        && name.ends_with(is_plain)
        && name.chars().all(|c| is_plain(c) || matches!(c, '-' | '.'))
}

/// Accepts `NAME`, `alias/NAME`, and ARNs that end in `key/NAME` or `alias/NAME`.
pub(crate) fn of(method: &EncryptionMethod) -> Result<&str, KeyError> {
    let EncryptionMethod::Kms { key_id, .. } = method else {
        return Ok(SSE_S3);
    };
    let id = key_id.as_deref().unwrap_or(DEFAULT);
    let resource = match id.splitn(6, ':').collect::<Vec<_>>()[..] {
        ["arn", _, "kms", _, _, resource] => resource.strip_prefix("key/").unwrap_or(resource),
        _ => id,
    };
    let name = resource.strip_prefix("alias/").unwrap_or(resource);
    if name == DEFAULT || is_valid(name) {
        Ok(name)
    } else {
        Err(KeyError::UnknownKey(id.to_owned()))
    }
}
