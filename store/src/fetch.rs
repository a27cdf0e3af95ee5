//! Reads one slice of one chunk from the nearest good copy.
//!
//! The goals are the latency of a single device, an even load on the cluster, and never returning corrupt data (INT-1).
//!
//! 1. A replica in this process is read first, then primaries whose node is believed to be up, in an order that depends on the
//!    chunk, then the other primaries, then handoffs, then up to 64 other devices of the ring. During a ring change, devices that
//!    are primaries in both rings come first, then primaries of the new ring, then those of the previous ring; the holders
//!    recorded in the shard follow the handoffs.
//! 2. If a copy fails, is missing or does not verify, the next is tried immediately. If it is slow, the next is read in parallel
//!    after the hedge delay. The first good copy wins. Copies that need repair are reported to the shard.
//! 3. If all copies fail and a device was unreachable, the data may still exist, so the result is "unavailable". If all devices
//!    responded, the shard is queried: a deleted stream is gone, and an existing one is lost. The search runs twice before that,
//!    because repair can move a copy from a device that has not been tried yet to one that already has.
//!
//! Erasure coded chunks are read by `fragments`.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use blobs::{BlobKey, BlobSlice};
use bytes::Bytes;
use client::{BlobError, DataPlane};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ids::DeviceId;
use metadata::query::{Found, Life, Query};
use tokio::time::Instant;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::findings::Finding;
use crate::metrics::{ABSENT_COPIES, CORRUPT_COPIES, HEDGED_READS, LOST_READS, READ_BYTES, UNREADABLE_COPIES};
use crate::placement::Placement;
use crate::short::known_holders;
use crate::store::Store;

/// Copies of one slice asked at once.
const ASKED_AT_ONCE: usize = 3;

/// A part of one chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Slice {
    pub(crate) key: BlobKey,
    /// The chunk's length in bytes.
    pub(crate) chunk_len: u32,
    /// The bytes wanted, within the chunk and not empty.
    pub(crate) range: Range<u32>,
    pub(crate) policy: ids::PolicyId,
    /// The ring that placed it; a reader that knows only older ones waits a moment.
    pub(crate) ring_version: u64,
}

/// What was learned about copies on the way.
#[derive(Default)]
pub(crate) struct Learned {
    pub(crate) bad: Vec<DeviceId>,
    unreachable: Option<BlobError>,
    search: Search,
}

/// Only a repeated search reports a chunk as lost.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Search {
    #[default]
    First,
    Repeated,
}

impl Store {
    /// The slice's bytes, verified, in one or more pieces.
    pub(crate) async fn fetch(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        slice: &Slice,
    ) -> Result<Vec<Bytes>, StoreError> {
        let mut search = Search::First;
        let mut placement = self.placement_since(slice.policy, slice.ring_version).await?;
        loop {
            let outcome = match placement.code() {
                None => self
                    .fetch_placed(cx, bucket, slice, &placement, search)
                    .await
                    .map(|bytes| vec![bytes]),
                Some(code) => self.fetch_fragments(cx, bucket, slice, &placement, code, search).await,
            };
            let now = self.inner.placement(slice.policy)?;
            // A ring that came meanwhile may have moved what was looked for.
            let is_final = search == Search::Repeated && now.ring_version() == placement.ring_version();
            if !matches!(outcome, Err(StoreError::Lost)) || is_final {
                return outcome;
            }
            (placement, search) = (now, Search::Repeated);
        }
    }

    async fn fetch_placed(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        slice: &Slice,
        placement: &Arc<Placement>,
        search: Search,
    ) -> Result<Bytes, StoreError> {
        let data = &self.inner.planes.data;
        let mut sources = Sources::new(placement, &**data, slice.key);
        let mut learned = Learned::new(search);
        let mut asked = FuturesUnordered::new();
        let ask = |device| self.ask(device, slice);
        asked.extend(sources.next().map(ask));
        let hedge_delay = self.inner.options.hedge_delay;
        let mut hedge = pin!(tokio::time::sleep(hedge_delay));
        loop {
            if asked.is_empty() {
                return self
                    .none_is_good(cx, bucket, placement, slice, learned, &sources.known)
                    .await;
            }
            tokio::select! {
                Some((device, answer)) = asked.next() => match answer {
                    Ok(bytes) => {
                        metrics::counter!(READ_BYTES).increment(bytes.len() as u64);
                        if !learned.bad.is_empty() {
                            self.tell_bad(bucket, placement, slice, learned.bad, Some(device));
                        }
                        return Ok(bytes);
                    }
                    Err(error) => {
                        learned.note(device, error, placement, slice.key);
                        if let Some(device) = sources.next() {
                            asked.push(ask(device));
                        }
                    }
                },
                () = &mut hedge, if asked.len() < ASKED_AT_ONCE => {
                    hedge.as_mut().reset(Instant::now() + hedge_delay);
                    if let Some(device) = sources.next() {
                        metrics::counter!(HEDGED_READS).increment(1);
                        asked.push(ask(device));
                    }
                }
            }
        }
    }

    pub(crate) async fn ask(&self, device: DeviceId, slice: &Slice) -> (DeviceId, Result<Bytes, BlobError>) {
        let deadline = self.inner.options.read_deadline;
        let answer = self
            .inner
            .planes
            .data
            .read_blob(device, slice.key, slice.range.clone(), deadline)
            .await;
        (device, answer.and_then(|found| verified(device, slice, &found)))
    }

    /// Has the chunk's bad copies repaired; `good` served it.
    pub(crate) fn tell_bad(
        &self,
        bucket: &Bucket,
        placement: &Arc<Placement>,
        slice: &Slice,
        bad: Vec<DeviceId>,
        good: Option<DeviceId>,
    ) {
        let (shard, placement) = (bucket.info.shard, placement.clone());
        self.inner.findings.tell(Finding {
            shard,
            placement,
            key: slice.key,
            len: slice.chunk_len,
            bad,
            good,
        });
    }

    async fn none_is_good(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        placement: &Arc<Placement>,
        slice: &Slice,
        learned: Learned,
        asked: &[DeviceId],
    ) -> Result<Bytes, StoreError> {
        if let Some((device, bytes)) = self.ask_recorded(cx, bucket, slice, asked).await {
            if !learned.bad.is_empty() {
                self.tell_bad(bucket, placement, slice, learned.bad, Some(device));
            }
            return Ok(bytes);
        }
        Err(self.no_good_copy(cx, bucket, placement, slice, learned).await)
    }

    /// Why nothing could be read after everybody was asked.
    pub(crate) async fn no_good_copy(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        placement: &Arc<Placement>,
        slice: &Slice,
        learned: Learned,
    ) -> StoreError {
        if let Some(error) = learned.unreachable {
            return StoreError::Unavailable(error.to_string());
        }
        if learned.search == Search::First {
            return StoreError::Lost;
        }
        let query = Query::Lives {
            writes: vec![slice.key.id.write],
        };
        match self.query(cx, bucket.info.shard, query).await {
            Ok(Found::Lives(lives)) if lives.first() == Some(&Life::Referenced) => {
                metrics::counter!(LOST_READS).increment(1);
                tracing::error!(blob = %slice.key.id, bucket = %bucket.info.id, "no good copy of a chunk is left");
                self.tell_bad(bucket, placement, slice, learned.bad, None);
                StoreError::Lost
            }
            // Deleted while it was read.
            Ok(_) => StoreError::NoSuchKey,
            Err(error) => error,
        }
    }

    /// The bytes, and who has them, from a holder that the shard has on record and nobody asked yet: the exceptions to the ring.
    async fn ask_recorded(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        slice: &Slice,
        asked: &[DeviceId],
    ) -> Option<(DeviceId, Bytes)> {
        let recorded = self.recorded(cx, bucket, slice).await;
        for device in recorded.into_iter().filter(|device| !asked.contains(device)) {
            if let (_, Ok(bytes)) = self.ask(device, slice).await {
                return Some((device, bytes));
            }
        }
        None
    }

    /// The holders of a chunk that the shard has on record.
    pub(crate) async fn recorded(&self, cx: &RequestContext, bucket: &Bucket, slice: &Slice) -> Vec<DeviceId> {
        let (write, chunk) = (slice.key.id.write, slice.key.id.number());
        let found = self.query(cx, bucket.info.shard, Query::ShortOf { write }).await;
        let Ok(Found::ShortOf(ranges)) = found else {
            return Vec::new();
        };
        known_holders(&ranges, chunk).to_vec()
    }
}

impl Learned {
    pub(crate) fn new(search: Search) -> Self {
        Self {
            search,
            ..Self::default()
        }
    }

    pub(crate) fn note(&mut self, device: DeviceId, error: BlobError, placement: &Placement, key: BlobKey) {
        match error {
            BlobError::Corrupt(_) | BlobError::BadFrames(_) => {
                metrics::counter!(CORRUPT_COPIES).increment(1);
                tracing::warn!(%device, blob = %key.id, "a read skipped a corrupt copy");
                self.bad.push(device);
            }
            BlobError::Absent(_) => {
                // A device that the ring has just named may still wait for its copy.
                if placement.owes(device, key) {
                    metrics::counter!(ABSENT_COPIES).increment(1);
                    self.bad.push(device);
                }
            }
            BlobError::Unreadable(..) => {
                metrics::counter!(UNREADABLE_COPIES).increment(1);
                tracing::warn!(%device, blob = %key.id, %error, "a read skipped a copy that its disk cannot read");
                self.bad.push(device);
                // The next attempt may read it, so without another copy the chunk is not available, and not lost.
                self.unreachable = Some(error);
            }
            BlobError::Refused(..) | BlobError::Unreachable(..) => self.unreachable = Some(error),
        }
    }
}

/// INT-1: the bytes asked for, if the device sent the right blob and every frame verifies.
fn verified(device: DeviceId, slice: &Slice, found: &BlobSlice) -> Result<Bytes, BlobError> {
    let right = found.key == slice.key && found.header.len == slice.chunk_len && found.verify().is_ok();
    let bytes = if right {
        found.bytes(slice.range.clone())
    } else {
        Bytes::new()
    };
    if bytes.len() == slice.range.len() {
        Ok(bytes)
    } else {
        Err(BlobError::Corrupt(device))
    }
}

/// The devices to ask, best first. Each stage is made when the one before is used up.
struct Sources<'a> {
    placement: &'a Arc<Placement>,
    data: &'a dyn DataPlane,
    key: BlobKey,
    /// Given out or in `ready`.
    known: Vec<DeviceId>,
    ready: std::vec::IntoIter<DeviceId>,
    stage: Stage,
}

enum Stage {
    Primaries,
    /// Those of the ring before.
    Before,
    Handoffs,
    Others,
}

impl<'a> Sources<'a> {
    fn new(placement: &'a Arc<Placement>, data: &'a dyn DataPlane, key: BlobKey) -> Self {
        let mut primaries = placement.primaries(key.placement);
        let turn = usize::try_from(key.placement % primaries.len().max(1) as u64).unwrap_or(0);
        primaries.rotate_left(turn);
        // Before locality: a new primary may not have its copies yet, and asking it in vain costs a round.
        let awaited = |device: &DeviceId| !placement.owes(*device, key.placement);
        primaries.sort_by_key(|device| (awaited(device), !data.local(*device), !data.writable(*device)));
        Self {
            placement,
            data,
            key,
            known: primaries.clone(),
            ready: primaries.into_iter(),
            stage: Stage::Primaries,
        }
    }

    fn next(&mut self) -> Option<DeviceId> {
        loop {
            if let Some(device) = self.ready.next() {
                return Some(device);
            }
            let mut more = match self.stage {
                Stage::Primaries => {
                    self.stage = Stage::Before;
                    self.placement.leaving(self.key.placement)
                }
                Stage::Before => {
                    self.stage = Stage::Handoffs;
                    let mut handoffs = self.placement.handoffs(self.key.placement);
                    handoffs.retain(|device| !self.known.contains(device));
                    handoffs
                }
                Stage::Handoffs => {
                    self.stage = Stage::Others;
                    self.placement.others(&self.known)
                }
                Stage::Others => return None,
            };
            more.sort_by_key(|device| !self.data.local(*device));
            self.known.extend(&more);
            self.ready = more.into_iter();
        }
    }
}
