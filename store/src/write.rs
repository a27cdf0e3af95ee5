//! Writes a body as a stored stream.
//!
//! ```text
//!  chunk n+1      chunk n                         chunk n-1
//!  being read     BLAKE3, CRCs -> to the devices  quorum reached, slow replicas continue
//!  taps           MD5 ... (in parallel)
//! ```
//! All memory for a chunk is reserved before its first byte is read, so that uploads wait for memory up front and never hold part
//! of a chunk while they wait for the rest of its memory ([`crate::upload_buffers`], MEM-1).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use blobs::{BlobHeader, BlobKey, Pieces};
use bytes::Bytes;
use client::{PlaneError, chunk_key};
use futures::future::BoxFuture;
use ids::{DeviceId, WriteId};
use metadata::command::Command;
use metadata::encryption::{FRAME_BYTES, plain_bytes, stored_bytes};
use metadata::model::{ChecksumAlgorithm, Stored, Stream};
use metadata::reply::{Done, Refusal};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::bucket::Bucket;
use crate::chain::{DigestChain, Taps};
use crate::chunk_write::{ChunkWrite, Phase, Progress};
use crate::context::RequestContext;
use crate::cutter::{Cutter, Input};
use crate::encryption::frames::FrameKey;
use crate::error::StoreError;
use crate::metrics::{SHORT_CHUNKS, WRITTEN_BYTES};
use crate::placement::Placement;
use crate::request::{Digests, Tap};
use crate::short::ShortList;
use crate::store::Store;
use crate::unfinished::Unfinished;
use crate::upload_buffers::{ChunkMemory, UploadBuffer};

/// After a body that took so long, its devices are asked whether they still are the disks that took its first chunks.
const LONG_BODY: Duration = Duration::from_secs(30);

/// What to make of a body.
pub(crate) struct BodySpec {
    /// Its declared length.
    pub(crate) length: Option<u64>,
    /// The most bytes that it may have.
    pub(crate) bytes_max: u64,
    /// How many bytes no quota stands in the way of.
    pub(crate) room: u64,
    /// Digests beside MD5.
    pub(crate) digests: Vec<ChecksumAlgorithm>,
    /// Bodies up to this length are not written to devices; `None` writes all of them.
    pub(crate) inline_max: Option<usize>,
    /// Who sees the bytes too.
    pub(crate) taps: Vec<Box<dyn Tap>>,
    /// Whether the stream is noted before its first blob.
    pub(crate) noted: bool,
    /// Whether it may use the reserve of full disks.
    pub(crate) frees_space: bool,
    /// The key that encrypts it. It encrypts nothing else.
    pub(crate) key: Option<FrameKey>,
}

/// A body that came in whole.
pub(crate) struct Written {
    pub(crate) digests: Digests,
    pub(crate) place: Place,
}

/// Where it is.
pub(crate) enum Place {
    /// Here: small enough for the shard.
    Inline(Bytes),
    /// Synced on a write quorum, and taken back unless it is committed.
    Stored(Stored, Unfinished),
}

impl Store {
    /// Takes a body in and stores it. Nothing of it is visible yet.
    pub(crate) fn write_body<'a>(
        &'a self,
        cx: &'a RequestContext,
        bucket: &'a Bucket,
        spec: BodySpec,
        input: Input,
    ) -> BoxFuture<'a, Result<Written, StoreError>> {
        Box::pin(async move {
            let code = self.inner.code(bucket.info.policy);
            let mut cutter = Cutter::new(input, spec.length, spec.bytes_max)?.within(spec.room);
            let mut taps = Taps::new(&self.inner.hash_threads, spec.taps);
            // An encrypted chunk is in memory twice, so it has half the size.
            let key = spec.key.map(Arc::new);
            let copies = if key.is_some() { 2 } else { 1 };
            let held = |plain| {
                key.as_ref()
                    .map_or(plain, |_| stored_bytes(plain).saturating_mul(copies))
            };
            let (length, bytes_max) = (spec.length.map(held), held(spec.bytes_max));
            let buffer = self
                .inner
                .buffers
                .take(cx.memory_share(), length, bytes_max, code)
                .await?;
            let (stored_chunk_bytes, chunk_bytes) = match key {
                None => (buffer.chunk_bytes, buffer.chunk_bytes as usize),
                Some(_) => {
                    let stored = buffer.chunk_bytes.div_ceil(2).next_multiple_of(FRAME_BYTES as u32);
                    (stored, plain_bytes(stored.into()) as usize)
                }
            };
            let mut writer: Option<StreamWriter> = None;
            while !cutter.ended() {
                let memory = next_memory(
                    &buffer,
                    cutter.upper_bound(chunk_bytes) * copies as usize,
                    writer.as_mut(),
                )
                .await?;
                let chunk = taps.chunk(&mut cutter, chunk_bytes, &memory).await?;
                if key.is_some() {
                    cutter.look_ahead().await?;
                }
                if writer.is_none() && spec.inline_max.is_some_and(|max| chunk.len() <= max) && cutter.ended() {
                    taps.end().await?;
                    return self.inline(&spec.digests, &chunk, memory, key).await;
                }
                let writer = match &mut writer {
                    Some(writer) => writer,
                    none => {
                        let mut begun = StreamWriter::begin(self, bucket, stored_chunk_bytes, &spec.digests).await?;
                        begun.frees_space = spec.frees_space;
                        if spec.noted {
                            Box::pin(self.note_begun(cx, bucket, begun.stream.write)).await?;
                        }
                        none.insert(begun)
                    }
                };
                if !chunk.is_empty() {
                    writer.push(chunk, memory, key.clone(), cutter.ended()).await?;
                }
            }
            taps.end().await?;
            match writer {
                Some(writer) => writer.finish().await,
                None => {
                    let writer = StreamWriter::begin(self, bucket, stored_chunk_bytes, &spec.digests).await?;
                    writer.finish().await
                }
            }
        })
    }

    async fn inline(
        &self,
        digests: &[ChecksumAlgorithm],
        body: &Pieces,
        memory: Arc<ChunkMemory>,
        key: Option<Arc<FrameKey>>,
    ) -> Result<Written, StoreError> {
        let mut digests = DigestChain::new(self.inner.hash_threads.clone(), digests);
        digests.feed(body.clone(), memory).await?;
        metrics::counter!(WRITTEN_BYTES).increment(body.len() as u64);
        Ok(Written {
            digests: digests.finish().await?,
            place: Place::Inline(key.map_or_else(|| body.to_bytes(), |key| key.encrypt(0, body.to_bytes(), true))),
        })
    }

    /// Proposes the command that makes a stored stream visible. Once proposed it runs to its end, also when the caller
    /// goes away. A refusal takes the stream back; an unknown outcome leaves it alone. A stream whose ring was retired
    /// is placed again.
    pub(crate) fn commit<'a>(
        &'a self,
        cx: &'a RequestContext,
        bucket: &'a Bucket,
        command: Command,
        unfinished: Unfinished,
    ) -> BoxFuture<'a, Result<Done, StoreError>> {
        Box::pin(async move {
            let (store, cx, shard) = (self.clone(), cx.clone(), bucket.info.shard);
            let committing = tokio::spawn(async move {
                let outcome = store.propose_placed(&cx, shard, command).await;
                match &outcome {
                    // Certainly not executed; what clients send again and again must not fill the devices meanwhile.
                    Err(PlaneError::Full {
                        perhaps_done: false, ..
                    }) => drop(unfinished),
                    // A reply that was forgotten may hide behind this one: the outcome is unknown.
                    Ok(Err(Refusal::TooOld)) | Ok(Ok(_)) | Err(_) => unfinished.disarm(),
                    Ok(Err(_)) => drop(unfinished),
                }
                outcome
            });
            let outcome = committing
                .await
                .map_err(|_| StoreError::Internal("the commit's task stopped".into()))?;
            outcome?.map_err(|refusal| self.refused(bucket, refusal))
        })
    }
}

/// Memory for a body's next chunk. Whoever has to wait for that of the last one must not leave it waiting for MD5.
async fn next_memory(
    buffer: &UploadBuffer,
    bytes: usize,
    writer: Option<&mut StreamWriter>,
) -> Result<Arc<ChunkMemory>, StoreError> {
    if let Some(memory) = buffer.try_chunk(bytes) {
        return Ok(Arc::new(memory));
    }
    if let Some(writer) = writer {
        writer.digests.catch_up().await?;
    }
    Ok(Arc::new(buffer.chunk(bytes).await))
}

/// A stream that is being written.
struct StreamWriter {
    store: Store,
    header: BlobHeader,
    placement: Arc<Placement>,
    unfinished: Unfinished,
    stream: Stream,
    digests: DigestChain,
    next_chunk: u32,
    /// Chunks before this one are settled and left `writing`.
    accounted: u32,
    /// Chunks in order, those at the front that are settled are moved to `short`.
    writing: VecDeque<watch::Receiver<Progress>>,
    short: ShortList,
    begun: Instant,
    /// The blob that each device took first.
    firsts: BTreeMap<DeviceId, BlobKey>,
    frees_space: bool,
}

impl StreamWriter {
    async fn begin(
        store: &Store,
        bucket: &Bucket,
        chunk_bytes: u32,
        digests: &[ChecksumAlgorithm],
    ) -> Result<Self, StoreError> {
        let inner = &store.inner;
        let options = &inner.options;
        let shard = bucket.info.shard;
        // From then on the date is right whatever the clock here shows.
        inner.planes.metadata.time_ms(shard).await?;
        let placement = inner.placement(bucket.info.policy)?;
        let now_ms = inner.planes.metadata.date_ms(shard, inner.clock.now_ms());
        let write = WriteId::new(now_ms, inner.rng.u128());
        let (policy, ring_version) = (bucket.info.policy, placement.ring_version());
        let header = BlobHeader {
            cluster: options.cluster,
            shard,
            bucket: bucket.info.id,
            len: 0,
            blake3: [0; 32],
            written_ms: now_ms,
        };
        Ok(Self {
            header,
            unfinished: Unfinished::new(write, chunk_bytes, inner.planes.data.clone(), inner.removals.clone()),
            stream: Stream {
                write,
                size: 0,
                chunk_bytes,
                policy,
                ring_version,
            },
            digests: DigestChain::new(inner.hash_threads.clone(), digests)
                .skipping_md5(bucket.info.project == metadata::VOLUME_PROJECT),
            next_chunk: 0,
            accounted: 0,
            writing: VecDeque::new(),
            short: ShortList::default(),
            begun: Instant::now(),
            firsts: BTreeMap::new(),
            frees_space: false,
            placement,
            store: store.clone(),
        })
    }

    /// Begins the next chunk; waits while too many are on their way to their quorum.
    async fn push(
        &mut self,
        mut chunk: Pieces,
        memory: Arc<ChunkMemory>,
        frame_key: Option<Arc<FrameKey>>,
        is_last: bool,
    ) -> Result<(), StoreError> {
        self.digests.feed(chunk.clone(), memory.clone()).await?;
        let in_flight_max = self.store.inner.options.chunks_in_flight.max(1);
        while self.in_flight()? >= in_flight_max {
            let first_open = self
                .writing
                .iter_mut()
                .find(|progress| progress.borrow().phase == Phase::Open);
            if let Some(progress) = first_open {
                reached(progress).await?;
            }
        }
        self.settle_front()?;
        let (offset, plain) = (self.stream.size, chunk.len() as u64);
        let length = if frame_key.is_some() {
            stored_bytes(plain)
        } else {
            plain
        };
        self.stream.size += length;
        let key = chunk_key(&self.stream, self.next_chunk);
        self.next_chunk += 1;
        let header = BlobHeader {
            len: u32::try_from(length).unwrap_or(u32::MAX),
            ..self.header
        };
        let (progress, watching) = watch::channel(Progress::default());
        self.writing.push_back(watching);
        let inner = &self.store.inner;
        let started = self.unfinished.started.clone();
        let hash_threads = inner.hash_threads.clone();
        let write = ChunkWrite {
            data: inner.planes.data.clone(),
            placement: self.placement.clone(),
            started: started.clone(),
            laggards: inner.laggard_pool.clone(),
            times: (&inner.options).into(),
            progress,
            frees_space: self.frees_space,
        };
        started.tasks.spawn(async move {
            if let Some(key) = frame_key {
                let encrypting = hash_threads.run(chunk.len(), move || key.encrypt(offset, chunk.to_bytes(), is_last));
                let Ok(encrypted) = encrypting.await else { return };
                chunk = encrypted.into();
            }
            let pieces = match write.placement.code() {
                None => hash_threads.seal(key, header, chunk).await.map(|blob| vec![blob]),
                Some(code) => hash_threads.seal_fragments(code, key, header, chunk).await,
            };
            // Without blobs the sender is dropped, which the writer sees as an internal error.
            if let Ok(pieces) = pieces {
                write.run(pieces, memory).await;
            }
        });
        Ok(())
    }

    /// Waits for every chunk's quorum, gives the laggards a moment, and says what lacks copies.
    async fn finish(mut self) -> Result<Written, StoreError> {
        for progress in &mut self.writing {
            reached(progress).await?;
        }
        let patience = Instant::now() + self.store.inner.options.laggard_grace;
        for progress in &mut self.writing {
            // An error here is the end of the patience, or of the chunk's task, which has its quorum.
            let _ = timeout_at(patience, progress.wait_for(|progress| progress.settled)).await;
        }
        while let Some(progress) = self.writing.pop_front() {
            let stored = progress.borrow().stored.clone();
            self.account(&stored)?;
        }
        let digests = self.digests.finish().await?;
        metrics::counter!(WRITTEN_BYTES).increment(self.stream.size);
        let mut stored = Stored {
            stream: self.stream,
            short: self.short.finish(),
        };
        if self.begun.elapsed() >= LONG_BODY {
            stored = Box::pin(self.store.still_stored(stored, self.firsts)).await?;
        }
        Ok(Written {
            digests,
            place: Place::Stored(stored, self.unfinished),
        })
    }

    /// Chunks without a quorum yet.
    fn in_flight(&self) -> Result<usize, StoreError> {
        let mut open = 0;
        for progress in &self.writing {
            match &progress.borrow().phase {
                Phase::Open => open += 1,
                Phase::Reached => {}
                Phase::Failed(why) => return Err(StoreError::Unavailable(why.clone())),
            }
        }
        Ok(open)
    }

    fn settle_front(&mut self) -> Result<(), StoreError> {
        while let Some(front) = self.writing.front() {
            let progress = front.borrow();
            if !(progress.settled && progress.phase == Phase::Reached) {
                break;
            }
            let stored = progress.stored.clone();
            drop(progress);
            self.writing.pop_front();
            self.account(&stored)?;
        }
        Ok(())
    }

    /// Notes who has the oldest chunk that is not accounted for yet.
    fn account(&mut self, stored: &[(u8, DeviceId)]) -> Result<(), StoreError> {
        if !self.placement.is_quorum(stored) {
            return Err(StoreError::Internal(
                "DUR-1: a chunk was to be committed without its quorum".into(),
            ));
        }
        let chunk = self.accounted;
        self.accounted += 1;
        let key = chunk_key(&self.stream, chunk);
        let pieces = self.placement.pieces(key);
        for (number, device) in stored {
            if let Some(piece) = pieces.get(usize::from(*number)) {
                self.firsts.entry(*device).or_insert(*piece);
            }
        }
        if !self.placement.is_whole(key, stored) {
            metrics::counter!(SHORT_CHUNKS).increment(1);
            self.short
                .note(chunk, stored.iter().map(|(_, device)| *device).collect());
        }
        Ok(())
    }
}

/// Waits until the chunk is synced on its quorum.
async fn reached(progress: &mut watch::Receiver<Progress>) -> Result<(), StoreError> {
    let decided = progress.wait_for(|progress| progress.phase != Phase::Open).await;
    let decided = decided.map_err(|_| StoreError::Internal("a chunk's task stopped".into()))?;
    match &decided.phase {
        Phase::Failed(why) => Err(StoreError::Unavailable(why.clone())),
        Phase::Open | Phase::Reached => Ok(()),
    }
}
