//! The manifests of large objects: the stored JSON of static ones, the listed segments of dynamic ones, and their limits.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures::StreamExt;
use http_server::ByteRange;
use serde::{Deserialize, Serialize};
use store::{BodyError, ObjectReader, ObjectRow, Share, Store, StoreError};

use super::attributes::{DLO, SLO, attribute, told_etag, told_size};
use super::segments::{Gathering, Reference, Segment, Segments};

/// Manifests within manifests, at most so deep.
pub(crate) const SUB_DEPTH_MAX: usize = 10;
/// The longest stored manifest, in bytes.
const MANIFEST_BYTES_MAX: u64 = 16 << 20;
/// The most segments of a dynamic large object.
pub(crate) const DYNAMIC_SEGMENTS_MAX: usize = 100_000;
/// Rows of them that are read at once; each may have kilobytes of metadata.
pub(crate) const SEGMENTS_PAGE: usize = 1000;
/// A segment of a large object could not be read.
pub(crate) const SEGMENT_FAILED: &str = "segment-failed";

/// Why a manifest cannot be read.
#[derive(Debug)]
pub(crate) enum ManifestError {
    /// It is malformed or too long.
    Damaged,
    /// The store failed.
    Store(StoreError),
}

impl From<StoreError> for ManifestError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// One line of a stored manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// `/container/object`; empty for bytes that stand in the manifest itself.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) name: String,
    /// The segment's tag.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) hash: String,
    /// The segment's size; of bytes that stand here they tell it themselves.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) bytes: u64,
    /// Which of its bytes, `first-last`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) range: Option<String>,
    /// The segment's type.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) content_type: String,
    /// When it was changed last.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) last_modified: String,
    /// Whether it is a manifest itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sub_slo: bool,
    /// Bytes that stand in the manifest itself, base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data: Option<String>,
}

fn is_zero(bytes: &u64) -> bool {
    *bytes == 0
}

/// When an object was changed last; `None` where that does not tell when its bytes were: a dynamic large object is what
/// lies below its prefix.
pub(crate) fn dated_ms(row: &ObjectRow) -> Option<u64> {
    attribute(row, DLO).is_none().then_some(row.modified_ms)
}

/// The lines of a stored manifest. `memory` holds its text and what is made of it.
pub(crate) async fn entries(reader: ObjectReader, memory: &Share) -> Result<Vec<Entry>, ManifestError> {
    let size = reader.head.object.size;
    if size > MANIFEST_BYTES_MAX {
        return Err(ManifestError::Damaged);
    }
    // The limit above fits.
    memory.grow(2 * size as usize)?;
    let mut stream = reader.read(0..size);
    let mut bytes = Vec::new();
    while let Some(piece) = stream.next().await {
        bytes.extend_from_slice(&piece?);
    }
    serde_json::from_slice(&bytes).map_err(|_| ManifestError::Damaged)
}

/// The piece that a line names; `None`: the manifest is damaged.
pub(crate) fn segment(entry: &Entry) -> Option<Segment> {
    if let Some(data) = &entry.data {
        return Some(Segment::Data(BASE64.decode(data).ok()?.into()));
    }
    let (container, object) = entry.name.trim_start_matches('/').split_once('/')?;
    let range = match &entry.range {
        None => 0..entry.bytes,
        Some(range) => ByteRange::one(range)?.within(entry.bytes)?,
    };
    Some(Segment::Object(Reference {
        container: container.to_owned(),
        object: object.to_owned(),
        etag: Some(entry.hash.clone()),
        size: Some(entry.bytes),
        range,
        manifest: entry.sub_slo,
    }))
}

/// The pieces that a stored manifest names. Its text is held no longer than it takes to read it.
pub(crate) async fn stored(reader: ObjectReader, store: &Store, project: &str) -> Result<Segments, ManifestError> {
    let text = store.document_memory(project);
    let entries = entries(reader, &text).await?;
    let mut segments = Gathering::new(store.document_memory(project));
    for entry in &entries {
        let segment = segment(entry).ok_or(ManifestError::Damaged)?;
        segments.push(&segment)?;
    }
    Ok(segments.finish())
}

/// A segment of a dynamic large object, with the tag and size it has now.
pub(crate) fn listed(container: &str, key: &[u8], row: &ObjectRow) -> Reference {
    let manifest = attribute(row, SLO).is_some();
    let bytes = told_size(row);
    Reference {
        container: container.to_owned(),
        object: String::from_utf8_lossy(key).into_owned(),
        etag: Some(told_etag(row)),
        size: Some(bytes),
        range: 0..bytes,
        manifest,
    }
}

/// What ends a body whose next segment cannot be read.
pub(crate) fn segment_failed() -> StoreError {
    StoreError::Body(BodyError {
        code: SEGMENT_FAILED,
        message: "a segment is missing or has changed".to_owned(),
    })
}
