//! Turns an opened object into a stream of verified bytes.
//!
//! A range is split into slices, and a few are fetched ahead of the one being sent. Read-ahead and long slices use only spare
//! memory of the read pool and never wait for it, because stalled clients may hold it for hours. Without spare memory, a download
//! continues immediately in short slices, and only those wait for memory. Bytes that are being sent to the client keep their
//! share of the pool; `read_buffer` reclaims the rest from stalled clients.

use std::collections::VecDeque;
use std::ops::Range;

use blobs::FRAME_BYTES;
use bytes::Bytes;
use client::{chunk_key, chunk_len};
use futures::TryStreamExt;
use ids::{MultipartId, Seq};
use metadata::encryption::{plain_bytes, stored_bytes};
use metadata::model::{Body as BodyPlace, Key, PartRow, Stream, VersionSelector};
use tokio_util::task::AbortOnDropHandle;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::encryption::SecretKey;
use crate::encryption::frames::{Decryptor, FrameKey, not_authentic};
use crate::error::StoreError;
use crate::fetch::Slice;
use crate::object::ObjectReader;
use crate::pool::Share;
use crate::read_buffer::{ReadBuffer, SHORT_BYTES};
use crate::request::BodyStream;
use crate::store::Store;
use crate::wanted_parts::WantedParts;

/// Part rows of a multipart object fetched at once.
const PARTS_PAGE: usize = 64;
/// With read-ahead or a whole erasure coded chunk, a project holds at most so many times what is free: two thirds of the pool.
const AHEAD_TIMES_OF_FREE: usize = 2;
/// The same with a slice of `read_slice_bytes` that its client waits for: four fifths. The rest is for short slices.
const NEXT_TIMES_OF_FREE: usize = 4;

/// Bytes of a stream that are still to be read.
#[derive(Clone, Debug)]
struct Segment {
    stream: Stream,
    range: Range<u64>,
}

/// What a body consists of.
enum Source {
    /// At most one stream.
    One(Option<(Segment, Option<FrameKey>)>),
    /// Parts of a multipart object.
    Parts(PartsSource),
}

struct PartsSource {
    upload: MultipartId,
    key: Option<SecretKey>,
    wanted: WantedParts,
    /// Rows fetched for the parts at the front of `wanted`.
    rows: VecDeque<PartRow>,
}

/// A version, and the plain bytes of it that are not sent yet.
struct Rest {
    name: Key,
    seq: Seq,
    version: VersionSelector,
    key: Option<SecretKey>,
    range: Range<u64>,
}

/// A body on its way out.
struct Reading {
    store: Store,
    cx: RequestContext,
    bucket: Bucket,
    source: Source,
    rest: Option<Rest>,
    current: Option<Segment>,
    /// Slices that come after those in `buffer` and before `current`.
    unread: VecDeque<Slice>,
    buffer: ReadBuffer,
    /// Bytes to send in short slices and without read-ahead: as many as were released, so that a client that stalls again and
    /// again at most doubles its reads.
    short_bytes_due: usize,
    /// One for each encrypted segment that was begun and is not sent yet.
    decryptors: VecDeque<Decryptor>,
    /// What is left of the slice that is being decrypted.
    encrypted: Bytes,
}

/// Plain bytes that keep their ciphertext's share of the pool until they are sent.
struct Decrypted {
    plain: Bytes,
    _encrypted: Bytes,
}

impl AsRef<[u8]> for Decrypted {
    fn as_ref(&self) -> &[u8] {
        &self.plain
    }
}

impl ObjectReader {
    /// The bytes `range` of the object; what lies beyond its end is cut off. The bytes are read when the stream is
    /// polled, and then ahead of it. After an error the stream ends: a body is cut, never continued with other bytes.
    pub fn read(mut self, range: Range<u64>) -> BodyStream {
        let size = self.head.object.size;
        let range = range.start.min(size)..range.end.min(size);
        if range.is_empty() {
            return Box::pin(futures::stream::empty());
        }
        if self.key.is_none() && self.head.object.extensions.is_encrypted() {
            let loading = async move { self.load_key(None).await.map(|()| self.read(range)) };
            return Box::pin(futures::stream::once(loading).try_flatten());
        }
        let Some(source) = self.source(range.clone()) else {
            let key = self.key.as_ref().map(FrameKey::of_object);
            return Box::pin(futures::stream::iter([inline(self.inline, range, size, key)]));
        };
        let rest = Rest {
            name: self.name,
            seq: self.head.object.seq,
            version: self.head.object.selector(),
            key: self.key,
            range,
        };
        Reading::new(self.store, self.cx, self.bucket, source, Some(rest)).into_stream()
    }

    /// `None` for an inline object.
    fn source(&self, range: Range<u64>) -> Option<Source> {
        Some(match &self.head.object.body {
            BodyPlace::Inline => return None,
            BodyPlace::Stream(stream) => {
                let (stream, key) = (stream.clone(), self.key.as_ref().map(FrameKey::of_object));
                Source::One(Some((Segment { stream, range }, key)))
            }
            BodyPlace::Manifest(upload) => {
                let parts = self.manifest.iter().flat_map(|manifest| &manifest.parts);
                Source::Parts(PartsSource {
                    upload: *upload,
                    key: self.key.clone(),
                    wanted: WantedParts::of(parts.copied(), &range),
                    rows: VecDeque::new(),
                })
            }
        })
    }
}

impl Store {
    /// All bytes of one stream: decrypted with a key, else as they are stored.
    pub(crate) fn read_stream(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        stream: Stream,
        key: Option<FrameKey>,
    ) -> BodyStream {
        let range = 0..if key.is_some() {
            plain_bytes(stream.size)
        } else {
            stream.size
        };
        let segment = (!range.is_empty()).then_some((Segment { stream, range }, key));
        Reading::new(self.clone(), cx.clone(), bucket.clone(), Source::One(segment), None).into_stream()
    }
}

fn inline(bytes: Option<Bytes>, range: Range<u64>, size: u64, key: Option<FrameKey>) -> Result<Bytes, StoreError> {
    let stored = if key.is_some() { stored_bytes(size) } else { size };
    let bytes = bytes.filter(|bytes| bytes.len() as u64 == stored);
    let mut bytes =
        bytes.ok_or_else(|| StoreError::Internal("an inline object was returned without its data".into()))?;
    match key {
        Some(key) => Decryptor::new(key, size, range).decrypt(&mut bytes),
        // An inline object's size fits a usize, and the range lies within it.
        None => Ok(bytes.slice(range.start as usize..range.end as usize)),
    }
}

impl Reading {
    fn new(store: Store, cx: RequestContext, bucket: Bucket, source: Source, rest: Option<Rest>) -> Self {
        Self {
            store,
            cx,
            bucket,
            source,
            rest,
            current: None,
            unread: VecDeque::new(),
            buffer: ReadBuffer::default(),
            short_bytes_due: 0,
            decryptors: VecDeque::new(),
            encrypted: Bytes::new(),
        }
    }

    fn into_stream(self) -> BodyStream {
        Box::pin(futures::stream::unfold(Some(Box::new(self)), |reading| async {
            let mut reading = reading?;
            let mut next = reading.advance().await;
            if matches!(next, Err(StoreError::NoSuchKey | StoreError::Unavailable(_)))
                && let Some(moved) = Box::pin(reading.after_move()).await
            {
                *reading = moved;
                next = reading.advance().await;
            }
            if let (Ok(Some(bytes)), Some(rest)) = (&next, &mut reading.rest) {
                rest.range.start += bytes.len() as u64;
            }
            let reading = next.is_ok().then_some(reading);
            Some((next.transpose()?, reading))
        }))
    }

    /// Opens the version again if it can have moved to another storage class: a long download outlasts the old blobs.
    async fn after_move(&mut self) -> Option<Self> {
        let rest = self.rest.take()?;
        let opened = self.store.open_object(&self.cx, &self.bucket, &rest.name, rest.version);
        let mut reader = opened.await.ok().filter(|reader| reader.head.object.seq == rest.seq)?;
        let extensions = &reader.head.object.extensions;
        extensions.tier().or(extensions.moving_to())?;
        reader.key.clone_from(&rest.key);
        let source = reader.source(rest.range.clone())?;
        Some(Self::new(reader.store, reader.cx, reader.bucket, source, Some(rest)))
    }

    /// The next bytes of the body.
    async fn advance(&mut self) -> Result<Option<Bytes>, StoreError> {
        loop {
            let mut stored = std::mem::take(&mut self.encrypted);
            if stored.is_empty() {
                stored = match self.next_stored().await? {
                    Some(bytes) => bytes,
                    None if self.decryptors.is_empty() => return Ok(None),
                    None => return Err(not_authentic()),
                };
            }
            let Some(decryptor) = self.decryptors.front_mut() else {
                return Ok(Some(stored));
            };
            let decrypted = Decrypted {
                _encrypted: stored.clone(),
                plain: decryptor.decrypt(&mut stored)?,
            };
            if decryptor.is_done() {
                self.decryptors.pop_front();
            } else if !stored.is_empty() {
                self.encrypted = stored;
            }
            if !decrypted.plain.is_empty() {
                return Ok(Some(Bytes::from_owner(decrypted)));
            }
        }
    }

    /// The next bytes as they are stored.
    async fn next_stored(&mut self) -> Result<Option<Bytes>, StoreError> {
        // A slice is released only once here: it comes again as short ones, which go out whole.
        loop {
            if let Some(piece) = self.buffer.next_piece(&self.store, self.cx.memory_share()) {
                return Ok(Some(piece));
            }
            for slice in self.buffer.resume().into_iter().rev() {
                self.short_bytes_due += slice.range.len();
                self.unread.push_front(slice);
            }
            self.fetch_ahead().await?;
            let Some((slice, fetch)) = self.buffer.pop() else {
                return Ok(None);
            };
            let pieces = fetch
                .await
                .map_err(|_| StoreError::Internal("a reading task stopped".into()))??;
            self.short_bytes_due = self.short_bytes_due.saturating_sub(slice.range.len());
            if let Some(whole) = self.buffer.send(&self.store, slice, pieces) {
                return Ok(Some(whole));
            }
        }
    }

    async fn fetch_ahead(&mut self) -> Result<(), StoreError> {
        while self.buffer.wants_more(&self.store.inner.options) {
            let Some(mut slice) = self.next_slice().await? else {
                return Ok(());
            };
            let mut memory = match self.spare_memory(&slice, AHEAD_TIMES_OF_FREE) {
                Some(memory) => memory,
                None if self.buffer.slices() == 0 => self.memory_for_less(&mut slice).await?,
                None => {
                    self.unread.push_front(slice);
                    return Ok(());
                }
            };
            let (store, cx, bucket) = (self.store.clone(), self.cx.clone(), self.bucket.clone());
            let wanted = slice.clone();
            let fetch = tokio::spawn(async move {
                let pieces = store.fetch(&cx, &bucket, &wanted).await?;
                // Only the first and last piece can hold part of a frame that is not sent. The rest of the share was for decoding.
                let count = pieces.len();
                let counted = |(number, piece): (usize, Bytes)| {
                    let unsent = if number == 0 || number + 1 == count {
                        FRAME_BYTES
                    } else {
                        0
                    };
                    memory.split_off(piece.len() + unsent).attach(piece)
                };
                Ok(pieces.into_iter().enumerate().map(counted).collect())
            });
            self.buffer.push(slice, AbortOnDropHandle::new(fetch));
        }
        Ok(())
    }

    fn spare_memory(&self, slice: &Slice, times_of_free: usize) -> Option<Share> {
        if self.short_bytes_due > 0 {
            return None;
        }
        let pool = &self.store.inner.read_pool;
        pool.try_acquire_spare(self.cx.memory_share(), self.held_bytes(slice), times_of_free)
    }

    /// Cuts the slice that the client waits for down to what there is memory for.
    async fn memory_for_less(&mut self, slice: &mut Slice) -> Result<Share, StoreError> {
        self.shorten(slice, self.store.inner.options.read_slice_bytes);
        if let Some(memory) = self.spare_memory(slice, NEXT_TIMES_OF_FREE) {
            return Ok(memory);
        }
        self.shorten(slice, SHORT_BYTES);
        let (inner, bytes) = (&self.store.inner, self.held_bytes(slice));
        let wait = inner.options.pool_wait_begun;
        inner.read_pool.acquire(self.cx.memory_share(), bytes, wait).await
    }

    /// Ends a slice at the next multiple of `bytes`; its rest is read next.
    fn shorten(&mut self, slice: &mut Slice, bytes: u32) {
        let end = (slice.range.start / bytes + 1).saturating_mul(bytes);
        if end < slice.range.end {
            let mut rest = slice.clone();
            (slice.range.end, rest.range.start) = (end, end);
            self.unread.push_front(rest);
        }
    }

    /// What a slice holds in memory while it is read.
    fn held_bytes(&self, slice: &Slice) -> usize {
        match self.store.inner.code(slice.policy) {
            // Whole frames are read.
            None => slice.range.len() + FRAME_BYTES,
            // Of each fragment; and what comes is joined, or decoded from k of them.
            Some(code) => 2 * slice.range.len() + code.data() * FRAME_BYTES,
        }
    }

    async fn next_slice(&mut self) -> Result<Option<Slice>, StoreError> {
        if let Some(slice) = self.unread.pop_front() {
            return Ok(Some(slice));
        }
        loop {
            if let Some(segment) = &mut self.current
                && let Some(slice) = segment.cut(self.store.slice_bytes(&segment.stream))
            {
                return Ok(Some(slice));
            }
            let next = match &mut self.source {
                Source::One(segment) => segment.take(),
                Source::Parts(_) => self.next_part().await?,
            };
            let Some((mut segment, key)) = next else {
                return Ok(None);
            };
            if let Some(key) = key {
                let size = plain_bytes(segment.stream.size);
                if segment.range.end > size {
                    return Err(not_authentic());
                }
                let decryptor = Decryptor::new(key, size, segment.range);
                segment.range = decryptor.stored_range();
                self.decryptors.push_back(decryptor);
            }
            self.current = Some(segment);
        }
    }

    async fn next_part(&mut self) -> Result<Option<(Segment, Option<FrameKey>)>, StoreError> {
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
            Some(row) if row.number == number => {
                let (stream, salt) = (row.stream, row.extensions.salt().unwrap_or_default());
                let key = parts.key.as_ref().map(|key| FrameKey::of_part(key, number, salt));
                Ok(Some((Segment { stream, range }, key)))
            }
            // The object was deleted while it was read.
            _ => Err(StoreError::NoSuchKey),
        }
    }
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
