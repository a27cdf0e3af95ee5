//! The segments of a large object, and the list of them that a download keeps in memory until it finishes (MEM-1).
//!
//! Slow clients hold their lists for a long time, so the list is compact: about 40 bytes per segment, a tenth of its manifest
//! entry. It stores only the part of a name that differs from the previous name, and only the digest of an entity tag.

use std::ops::Range;

use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};
use store::{ObjectRow, Share, StoreError};

use super::attributes::{SLO_ETAG, SLO_SIZE, attribute};
use crate::object_text::etag_text;

/// One piece of a large object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Segment {
    /// Bytes of the manifest itself.
    Data(Bytes),
    /// Bytes of another object of the same account.
    Object(Reference),
}

/// Bytes of an object, which must still be what it was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reference {
    pub(crate) container: String,
    pub(crate) object: String,
    /// Its tag, of a manifest its own; `None`: whatever it is.
    pub(crate) etag: Option<String>,
    pub(crate) size: Option<u64>,
    pub(crate) range: Range<u64>,
    pub(crate) manifest: bool,
}

impl Reference {
    /// Whether the object still has the tag and size that the manifest tells.
    pub(crate) fn fits(&self, row: &ObjectRow) -> bool {
        let (etag, size) = identity(row, self.manifest);
        self.etag.as_ref().is_none_or(|told| *told == etag) && self.size.is_none_or(|told| Some(told) == size)
    }
}

/// The tag and size by which a manifest knows a segment.
fn identity(row: &ObjectRow, manifest: bool) -> (String, Option<u64>) {
    if manifest {
        let etag = attribute(row, SLO_ETAG).unwrap_or_default().to_owned();
        let size = attribute(row, SLO_SIZE).and_then(|size| size.parse().ok());
        (etag, size)
    } else {
        (etag_text(&row.etag), Some(row.size))
    }
}

/// A piece as the list has it.
#[derive(Serialize, Deserialize)]
enum Line<'a> {
    Data(&'a [u8]),
    Object {
        /// Bytes of `container/object` that are those of the object before.
        shared: usize,
        rest: &'a str,
        #[serde(borrow)]
        tag: Option<Tag<'a>>,
        size: Option<u64>,
        start: u64,
        length: u64,
        manifest: bool,
    },
}

#[derive(Serialize, Deserialize)]
enum Tag<'a> {
    Md5([u8; 16]),
    Text(&'a str),
}

impl<'a> Tag<'a> {
    fn of(text: &'a str) -> Self {
        let mut md5 = [0; 16];
        match hex::decode_to_slice(text, &mut md5) {
            Ok(()) if hex::encode(md5) == text => Self::Md5(md5),
            _ => Self::Text(text),
        }
    }

    fn text(&self) -> String {
        match self {
            Self::Md5(md5) => hex::encode(md5),
            Self::Text(text) => (*text).to_owned(),
        }
    }
}

impl Line<'_> {
    fn len(&self) -> u64 {
        match self {
            Self::Data(bytes) => bytes.len() as u64,
            Self::Object { length, .. } => *length,
        }
    }
}

/// A list in the making.
pub(crate) struct Gathering {
    memory: Share,
    lines: Vec<u8>,
    /// `container/object` of the last object.
    name: String,
    count: usize,
    size: u64,
}

impl Gathering {
    /// An empty list that takes its memory from `memory`.
    pub(crate) fn new(memory: Share) -> Self {
        Self {
            memory,
            lines: Vec::new(),
            name: String::new(),
            count: 0,
            size: 0,
        }
    }

    /// How many pieces there are.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Adds a piece.
    ///
    /// # Errors
    /// [`StoreError::SlowDown`] without memory for it.
    pub(crate) fn push(&mut self, segment: &Segment) -> Result<(), StoreError> {
        let name;
        let line = match segment {
            Segment::Data(bytes) => Line::Data(bytes),
            Segment::Object(object) => {
                name = format!("{}/{}", object.container, object.object);
                let shared = shared_bytes(&self.name, &name);
                self.name.clone_from(&name);
                Line::Object {
                    shared,
                    rest: &name[shared..],
                    tag: object.etag.as_deref().map(Tag::of),
                    size: object.size,
                    start: object.range.start,
                    length: object.range.end - object.range.start,
                    manifest: object.manifest,
                }
            }
        };
        let text = postcard::to_vec(&line).map_err(|cause| StoreError::Internal(cause.to_string()))?;
        self.memory.grow(text.len())?;
        self.lines.extend_from_slice(&text);
        self.count += 1;
        self.size += line.len();
        Ok(())
    }

    /// The list, which gives its memory back when the last reader is gone.
    pub(crate) fn finish(self) -> Segments {
        Segments {
            lines: self.memory.attach(self.lines.into_boxed_slice().into()),
            count: self.count,
            size: self.size,
        }
    }
}

/// How many bytes two names begin with alike.
fn shared_bytes(one: &str, other: &str) -> usize {
    let alike = one.chars().zip(other.chars()).take_while(|(one, other)| one == other);
    alike.map(|(one, _)| one.len_utf8()).sum()
}

/// The pieces of a large object in their order.
#[derive(Clone, Debug)]
pub(crate) struct Segments {
    lines: Bytes,
    /// How many there are.
    pub(crate) count: usize,
    /// Their bytes.
    pub(crate) size: u64,
}

impl Segments {
    fn lines(&self) -> impl Iterator<Item = Line<'_>> {
        let mut lines = &self.lines[..];
        std::iter::from_fn(move || {
            let (line, rest) = postcard::take_from_bytes(lines).ok()?;
            lines = rest;
            Some(line)
        })
    }

    /// The bytes of one piece, counted from one.
    pub(crate) fn part(&self, number: usize) -> Option<Range<u64>> {
        let before = number.checked_sub(1)?;
        let mut lengths = self.lines().map(|line| line.len());
        let start = lengths.by_ref().take(before).sum();
        Some(start..start + lengths.next()?)
    }

    /// The tags of the objects that must have one.
    pub(crate) fn tags(&self) -> impl Iterator<Item = String> {
        self.lines().filter_map(|line| match line {
            Line::Object { tag, .. } => tag.map(|tag| tag.text()),
            Line::Data(_) => None,
        })
    }

    /// The pieces that a range takes, each cut to what it takes of it.
    pub(crate) fn pieces(&self, range: Range<u64>) -> Pieces {
        Pieces {
            lines: self.lines.clone(),
            name: String::new(),
            start: 0,
            range,
        }
    }
}

/// See [`Segments::pieces`].
pub(crate) struct Pieces {
    /// Those that come.
    lines: Bytes,
    name: String,
    /// Where the next one begins.
    start: u64,
    range: Range<u64>,
}

impl Iterator for Pieces {
    type Item = Segment;

    fn next(&mut self) -> Option<Segment> {
        while self.start < self.range.end {
            let lines = self.lines.clone();
            // At the end there is none.
            let (line, rest) = postcard::take_from_bytes::<Line<'_>>(&lines).ok()?;
            self.lines.advance(lines.len() - rest.len());
            if let Line::Object { shared, rest, .. } = &line {
                self.name.truncate(*shared);
                self.name.push_str(rest);
            }
            let start = self.start;
            self.start += line.len();
            let (first, last) = (self.range.start.max(start), self.range.end.min(self.start));
            if first < last {
                return Some(cut(&line, &self.name, first - start..last - start, &lines));
            }
        }
        None
    }
}

/// A part of a piece. `lines` holds the bytes of the manifest itself.
fn cut(line: &Line<'_>, name: &str, part: Range<u64>, lines: &Bytes) -> Segment {
    match line {
        // The lengths of bytes in memory fit a usize.
        Line::Data(bytes) => Segment::Data(lines.slice_ref(&bytes[part.start as usize..part.end as usize])),
        Line::Object {
            tag,
            size,
            start,
            manifest,
            ..
        } => {
            let (container, object) = name.split_once('/').unwrap_or((name, ""));
            Segment::Object(Reference {
                container: container.to_owned(),
                object: object.to_owned(),
                etag: tag.as_ref().map(Tag::text),
                size: *size,
                range: start + part.start..start + part.end,
                manifest: *manifest,
            })
        }
    }
}

#[cfg(test)]
#[path = "segments_tests.rs"]
mod tests;
