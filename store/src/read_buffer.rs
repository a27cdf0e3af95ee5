//! Buffers the data that a download has read but not yet sent, and reclaims that memory when the client stalls (MEM-1).
//!
//! A client that needs more than `read_idle` for one slice gains nothing from read-ahead. If the pool is low on memory, its
//! buffer is released and the data is read again later. Bytes already passed to the connection cannot be reclaimed. So long
//! slices are passed whole only within a per-process budget; beyond it they are passed as short copies, and the rest stays in
//! this buffer.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::error::StoreError;
use crate::fetch::Slice;
use crate::options::{SMALL_CHUNK_BYTES, StoreOptions};
use crate::pool::BytePool;
use crate::store::Store;

/// Bytes of a short slice, and of a short copy.
pub(crate) const SHORT_BYTES: u32 = SMALL_CHUNK_BYTES;
/// Long slices that connections hold take at most one part in so many of the readers' pool.
const SENT_WHOLE_PART: usize = 4;
/// The pool is scarce when more than one part in so many is used.
const SCARCE_PART: usize = 3;

/// The task that reads a slice.
pub(crate) type Fetch = AbortOnDropHandle<Result<VecDeque<Bytes>, StoreError>>;

/// The budget of a process for long slices that go out whole.
pub(crate) struct SentWhole(Arc<Semaphore>);

impl SentWhole {
    pub(crate) fn new(read_pool_bytes: usize) -> Self {
        let bytes = (read_pool_bytes / SENT_WHOLE_PART).min(Semaphore::MAX_PERMITS);
        Self(Arc::new(Semaphore::new(bytes)))
    }

    /// The same bytes, counted until they are dropped; `None` beyond the budget.
    fn admit(&self, bytes: &Bytes) -> Option<Bytes> {
        let len = u32::try_from(bytes.len()).ok()?;
        Some(Bytes::from_owner(Counted {
            _permit: self.0.clone().try_acquire_many_owned(len).ok()?,
            bytes: bytes.clone(),
        }))
    }
}

struct Counted {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// One download's slices between the disks and its client, in the order of the body.
#[derive(Default)]
pub(crate) struct ReadBuffer {
    state: Arc<Mutex<State>>,
    watcher: Option<AbortOnDropHandle<()>>,
}

#[derive(Default)]
struct State {
    /// What is left of the slice that is being sent.
    sending: Option<(Slice, VecDeque<Bytes>)>,
    /// Whether the rest of that slice goes out as copies.
    is_copying: bool,
    fetching: VecDeque<(Slice, Fetch)>,
    /// Slices whose memory was given back.
    released: Vec<Slice>,
    /// When the client got its current slice; `None` while it waits for the next.
    since: Option<Instant>,
}

impl State {
    fn next_whole(&mut self, budget: &SentWhole) -> Option<Bytes> {
        let piece = self.sending.as_ref().filter(|_| !self.is_copying)?.1.front()?;
        let whole = if piece.len() <= SHORT_BYTES as usize {
            Some(piece.clone())
        } else {
            budget.admit(piece)
        };
        match &whole {
            Some(whole) => self.advance(whole.len()),
            None => self.is_copying = true,
        }
        whole
    }

    /// Drops `len` sent bytes, which lie within the first piece.
    fn advance(&mut self, len: usize) {
        let Some((slice, pieces)) = &mut self.sending else {
            return;
        };
        slice.range.start += len as u32;
        match pieces.front_mut() {
            Some(piece) if piece.len() > len => piece.advance(len),
            _ => drop(pieces.pop_front()),
        }
        if pieces.is_empty() {
            self.sending = None;
        }
    }

    fn release(&mut self) {
        let sending = self.sending.take().map(|(slice, _)| slice);
        let fetching = self.fetching.drain(..).map(|(slice, _)| slice);
        self.released.extend(sending.into_iter().chain(fetching));
    }
}

impl ReadBuffer {
    /// The slices that are being read or wait for their turn.
    pub(crate) fn slices(&self) -> usize {
        self.state.lock().fetching.len()
    }

    /// Whether to start reading another slice.
    pub(crate) fn wants_more(&self, options: &StoreOptions) -> bool {
        let fetching = &self.state.lock().fetching;
        let bytes: usize = fetching.iter().map(|(slice, _)| slice.range.len()).sum();
        let has_room = bytes <= options.read_ahead * options.read_slice_bytes as usize;
        fetching.len() <= options.read_ahead && (fetching.len() <= 1 || has_room)
    }

    pub(crate) fn push(&self, slice: Slice, fetch: Fetch) {
        self.state.lock().fetching.push_back((slice, fetch));
    }

    pub(crate) fn pop(&self) -> Option<(Slice, Fetch)> {
        self.state.lock().fetching.pop_front()
    }

    /// The client wants another slice. Returns those that must be read again; no more are released until [`Self::send`].
    pub(crate) fn resume(&self) -> Vec<Slice> {
        let mut state = self.state.lock();
        state.since = None;
        std::mem::take(&mut state.released)
    }

    /// Begins to send a slice. Returns its first piece if that may go out whole; the rest comes from [`Self::next_piece`].
    pub(crate) fn send(&mut self, store: &Store, slice: Slice, pieces: VecDeque<Bytes>) -> Option<Bytes> {
        let inner = &store.inner;
        let mut state = self.state.lock();
        (state.since, state.sending, state.is_copying) = (Some(Instant::now()), Some((slice, pieces)), false);
        let whole = state.next_whole(&inner.sent_whole);
        if self.watcher.is_none() && (state.sending.is_some() || !state.fetching.is_empty()) {
            let (state, pool) = (Arc::downgrade(&self.state), inner.read_pool.clone());
            let watcher = tokio::spawn(release_when_idle(state, pool, inner.options.read_idle));
            self.watcher = Some(AbortOnDropHandle::new(watcher));
        }
        whole
    }

    /// The next whole piece or short copy of the slice that is being sent, if any is left.
    pub(crate) fn next_piece(&self, store: &Store, project: &str) -> Option<Bytes> {
        let mut state = self.state.lock();
        if let Some(whole) = state.next_whole(&store.inner.sent_whole) {
            return Some(whole);
        }
        let bytes = state.sending.as_ref()?.1.front()?;
        let len = bytes.len().min(SHORT_BYTES as usize);
        let Some(memory) = store.inner.read_pool.try_acquire(project, len) else {
            // Downloads that wait for memory while they hold some could block each other for ever.
            state.release();
            return None;
        };
        let copy = Bytes::copy_from_slice(&bytes[..len]);
        state.advance(len);
        Some(memory.attach(copy))
    }
}

/// Runs until its download ends.
async fn release_when_idle(state: Weak<Mutex<State>>, pool: BytePool, idle: Duration) {
    loop {
        tokio::time::sleep(idle).await;
        let Some(state) = state.upgrade() else { return };
        let mut state = state.lock();
        let is_idle = state.since.is_some_and(|since| since.elapsed() >= idle);
        if is_idle && pool.used_bytes() > pool.bytes() / SCARCE_PART {
            state.release();
        }
    }
}
