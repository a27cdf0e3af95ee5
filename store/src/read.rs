//! From an opened object to a stream of verified bytes.
//!
//! A range is cut into slices; a few are fetched ahead of the one that is sent, as long as the readers' pool has memory
//! that nobody waits for. Only the slice that is next waits for memory, and becomes a short one when none comes in time: so
//! slow clients hold little each, and a full pool delays readers but seldom stops them. Bytes on their way to the client keep
//! their share of the pool.

use std::collections::VecDeque;
use std::ops::Range;

use blobs::FRAME_BYTES;
use bytes::Bytes;
use client::{chunk_key, chunk_len};
use ids::MultipartId;
use metadata::model::{Body as BodyPlace, PartRow, Stream};
use tokio_util::task::AbortOnDropHandle;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::fetch::Slice;
use crate::object::ObjectReader;
use crate::options::SMALL_CHUNK_BYTES;
use crate::pool::Share;
use crate::request::BodyStream;
use crate::store::Store;
use crate::wanted_parts::WantedParts;

/// Part rows of a multipart object fetched at once.
const PARTS_PAGE: usize = 64;
/// Bytes of a slice for which there was no memory in time.
const SHORT_SLICE_BYTES: u32 = SMALL_CHUNK_BYTES;

/// Bytes of a stream that are still to be read.
#[derive(Clone, Debug)]
struct Segment {
    stream: Stream,
    range: Range<u64>,
}

/// What a body consists of.
enum Source {
    /// At most one stream.
    One(Option<Segment>),
    /// Parts of a multipart object.
    Parts(PartsSource),
}

struct PartsSource {
    upload: MultipartId,
    wanted: WantedParts,
    /// Rows fetched for the parts at the front of `wanted`.
    rows: VecDeque<PartRow>,
}

/// A body on its way out.
struct Reading {
    store: Store,
    cx: RequestContext,
    bucket: Bucket,
    source: Source,
    current: Option<Segment>,
    next: Option<Slice>,
    fetching: VecDeque<AbortOnDropHandle<Result<Bytes, StoreError>>>,
}

impl ObjectReader {
    /// The bytes `range` of the object; what lies beyond its end is cut off. The bytes are read when the stream is
    /// polled, and then ahead of it. After an error the stream ends: a body is cut, never continued with other bytes.
    #[must_use]
    pub fn read(self, range: Range<u64>) -> BodyStream {
        let size = self.head.object.size;
        let range = range.start.min(size)..range.end.min(size);
        if range.is_empty() {
            return Box::pin(futures::stream::empty());
        }
        let source = match &self.head.object.body {
            BodyPlace::Inline => return inline(self.inline, &range, size),
            BodyPlace::Stream(stream) => Source::One(Some(Segment {
                stream: stream.clone(),
                range,
            })),
            BodyPlace::Manifest(upload) => {
                let parts = self.manifest.iter().flat_map(|manifest| &manifest.parts);
                Source::Parts(PartsSource {
                    upload: *upload,
                    wanted: WantedParts::of(parts.copied(), &range),
                    rows: VecDeque::new(),
                })
            }
        };
        body_stream(self.store, self.cx, self.bucket, source)
    }
}

impl Store {
    /// All bytes of one part.
    pub(crate) fn read_stream(&self, cx: &RequestContext, bucket: &Bucket, stream: Stream) -> BodyStream {
        let range = 0..stream.size;
        let segment = (!range.is_empty()).then_some(Segment { stream, range });
        body_stream(self.clone(), cx.clone(), bucket.clone(), Source::One(segment))
    }
}

fn body_stream(store: Store, cx: RequestContext, bucket: Bucket, source: Source) -> BodyStream {
    let reading = Reading {
        store,
        cx,
        bucket,
        source,
        current: None,
        next: None,
        fetching: VecDeque::new(),
    };
    Box::pin(futures::stream::unfold(Some(reading), |reading| async {
        let mut reading = reading?;
        match reading.advance().await {
            Ok(Some(bytes)) => Some((Ok(bytes), Some(reading))),
            Ok(None) => None,
            Err(error) => Some((Err(error), None)),
        }
    }))
}

fn inline(bytes: Option<Bytes>, range: &Range<u64>, size: u64) -> BodyStream {
    let bytes = bytes.filter(|bytes| bytes.len() as u64 == size);
    let bytes = bytes.ok_or_else(|| StoreError::Internal("an inline object came without its bytes".into()));
    // An inline object's size fits a usize, and the range lies within it.
    let range = range.start as usize..range.end as usize;
    Box::pin(futures::stream::iter([bytes.map(|bytes| bytes.slice(range))]))
}

impl Reading {
    /// The next bytes of the body.
    async fn advance(&mut self) -> Result<Option<Bytes>, StoreError> {
        self.fetch_ahead().await?;
        let Some(first) = self.fetching.pop_front() else {
            return Ok(None);
        };
        let bytes = first
            .await
            .map_err(|_| StoreError::Internal("a reading task stopped".into()))??;
        Ok(Some(bytes))
    }

    async fn fetch_ahead(&mut self) -> Result<(), StoreError> {
        while self.fetching.len() <= self.store.inner.options.read_ahead {
            let mut slice = match self.next.take() {
                Some(slice) => slice,
                None => match self.next_slice().await? {
                    Some(slice) => slice,
                    None => return Ok(()),
                },
            };
            let memory = if self.fetching.is_empty() {
                self.wait_for_memory(&mut slice).await?
            } else {
                let pool = &self.store.inner.read_pool;
                let Some(memory) = pool.try_acquire(&self.cx.project, self.held_bytes(&slice)) else {
                    self.next = Some(slice);
                    return Ok(());
                };
                memory
            };
            let (store, cx, bucket) = (self.store.clone(), self.cx.clone(), self.bucket.clone());
            self.fetching.push_back(AbortOnDropHandle::new(tokio::spawn(async move {
                let bytes = store.fetch(&cx, &bucket, &slice).await?;
                Ok(memory.attach(bytes))
            })));
        }
        Ok(())
    }

    /// Memory for the slice that is next. When none comes in time the slice is cut short, and its rest is the next one.
    async fn wait_for_memory(&mut self, slice: &mut Slice) -> Result<Share, StoreError> {
        let pool = self.store.inner.read_pool.clone();
        let options = &self.store.inner.options;
        let (soon, late) = (options.seat_wait, options.pool_wait_begun);
        if let Some((first, rest)) = halves(slice) {
            let bytes = self.held_bytes(slice);
            if let Ok(memory) = pool.acquire(&self.cx.project, bytes, soon).await {
                return Ok(memory);
            }
            *slice = first;
            self.next = Some(rest);
        }
        let bytes = self.held_bytes(slice);
        pool.acquire(&self.cx.project, bytes, late).await
    }

    /// What a slice holds in memory.
    fn held_bytes(&self, slice: &Slice) -> usize {
        match self.store.inner.code(slice.policy) {
            // Whole frames are read.
            None => slice.range.len() + FRAME_BYTES,
            // Of each fragment; and what comes is joined, or decoded from k of them.
            Some(code) => 2 * slice.range.len() + code.data() * FRAME_BYTES,
        }
    }

    async fn next_slice(&mut self) -> Result<Option<Slice>, StoreError> {
        loop {
            if let Some(segment) = &mut self.current
                && let Some(slice) = segment.cut(self.store.slice_bytes(&segment.stream))
            {
                return Ok(Some(slice));
            }
            self.current = match &mut self.source {
                Source::One(segment) => segment.take(),
                Source::Parts(_) => self.next_part().await?,
            };
            if self.current.is_none() {
                return Ok(None);
            }
        }
    }

    async fn next_part(&mut self) -> Result<Option<Segment>, StoreError> {
        let Source::Parts(parts) = &mut self.source else {
            return Ok(None);
        };
        let Some((number, range)) = parts.wanted.next() else {
            return Ok(None);
        };
        if parts.rows.is_empty() {
            let after = number.saturating_sub(1);
            let limit = PARTS_PAGE.min(parts.wanted.len() + 1);
            let (rows, _) = self
                .store
                .parts_page(&self.cx, &self.bucket, parts.upload, after, limit)
                .await?;
            parts.rows = rows.into();
        }
        match parts.rows.pop_front() {
            Some(row) if row.number == number => Ok(Some(Segment {
                stream: row.stream,
                range,
            })),
            // The object was deleted while it was read.
            _ => Err(StoreError::NoSuchKey),
        }
    }
}

/// A long slice as a short one and its rest.
fn halves(slice: &Slice) -> Option<(Slice, Slice)> {
    let end = (slice.range.start / SHORT_SLICE_BYTES + 1).saturating_mul(SHORT_SLICE_BYTES);
    if end >= slice.range.end {
        return None;
    }
    let (mut first, mut rest) = (slice.clone(), slice.clone());
    first.range.end = end;
    rest.range.start = end;
    Some((first, rest))
}

impl Store {
    /// The most bytes of one slice: a whole chunk of an erasure coded stream, so that all its data fragments are read at
    /// once and none is read twice when one of them is missing.
    fn slice_bytes(&self, stream: &Stream) -> u32 {
        match self.inner.code(stream.policy) {
            None => self.inner.options.read_slice_bytes,
            Some(_) => stream.chunk_bytes.max(1),
        }
    }
}

impl Segment {
    /// Takes the next slice off the front: at most `slice_bytes`, within one chunk.
    fn cut(&mut self, slice_bytes: u32) -> Option<Slice> {
        if self.range.is_empty() {
            return None;
        }
        let chunk_bytes = u64::from(self.stream.chunk_bytes.max(1));
        let chunk = u32::try_from(self.range.start / chunk_bytes).ok()?;
        let chunk_start = u64::from(chunk) * chunk_bytes;
        let chunk_len = chunk_len(&self.stream, chunk);
        // All three lie within one chunk, whose length is a u32.
        let start = (self.range.start - chunk_start) as u32;
        let chunk_end = (self.range.end - chunk_start).min(u64::from(chunk_len)) as u32;
        // Slices end at multiples of their size, so that a frame is read once.
        let slice_end = (start / slice_bytes + 1).saturating_mul(slice_bytes).min(chunk_end);
        if slice_end <= start {
            return None;
        }
        self.range.start = chunk_start + u64::from(slice_end);
        let key = chunk_key(&self.stream, chunk);
        Some(Slice {
            key,
            chunk_len,
            range: start..slice_end,
            policy: self.stream.policy,
            ring_version: self.stream.ring_version,
        })
    }
}

#[cfg(test)]
#[path = "read_tests.rs"]
mod tests;
