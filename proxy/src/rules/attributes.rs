//! The stored attributes of large objects and symlinks, and the size and ETag that follow from them.

use store::{ETag, INDIRECT_ATTRIBUTES, ObjectRow};

use crate::object_text::{self, etag_text};

/// Set on a static large object: its body is a manifest.
pub(crate) const SLO: &str = INDIRECT_ATTRIBUTES[0];
/// The MD5 of its segments' tags.
pub(crate) const SLO_ETAG: &str = "swift/slo-etag";
/// The sum of its segments' bytes.
pub(crate) const SLO_SIZE: &str = "swift/slo-size";
/// The number of its segments.
pub(crate) const SLO_PARTS: &str = "swift/slo-parts";
/// The container and prefix of a dynamic large object's segments, percent-encoded.
pub(crate) const DLO: &str = INDIRECT_ATTRIBUTES[1];
/// The container and object that a link leads to, percent-encoded.
pub(crate) const LINK: &str = INDIRECT_ATTRIBUTES[2];
/// The account of that object, when it is another one.
pub(crate) const LINK_ACCOUNT: &str = "swift/symlink-account";
/// The tag that the object must have.
pub(crate) const LINK_ETAG: &str = "swift/symlink-etag";
/// The bytes it had when the link was made.
pub(crate) const LINK_BYTES: &str = "swift/symlink-bytes";
/// The tag of the static large object that it was then.
pub(crate) const LINK_SLO_ETAG: &str = "swift/symlink-slo-etag";

/// One of an object's attributes.
pub(crate) fn attribute<'a>(row: &'a ObjectRow, name: &str) -> Option<&'a str> {
    let found = row.attributes.iter().find(|(given, _)| given == name);
    found.map(|(_, value)| value.as_str())
}

/// Reads a tag, quoted or not; `None` when it is none that an object can have.
pub(crate) fn parse_etag(text: &str) -> Option<ETag> {
    object_text::parse_etag(text.trim().trim_matches('"'))
}

/// The size that clients are told.
pub(crate) fn told_size(row: &ObjectRow) -> u64 {
    attribute(row, SLO_SIZE)
        .and_then(|size| size.parse().ok())
        .unwrap_or(row.size)
}

/// The tag by which a static link knows its target: of a manifest the manifest's own, of a static link that of its target.
pub(crate) fn link_etag(row: &ObjectRow) -> String {
    attribute(row, LINK_ETAG).map_or_else(|| etag_text(&row.etag), str::to_owned)
}

/// The tag of a static large object, or of a plain one.
pub(crate) fn told_etag(row: &ObjectRow) -> String {
    attribute(row, SLO_ETAG).map_or_else(|| etag_text(&row.etag), str::to_owned)
}
