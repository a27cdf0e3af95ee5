//! Upload buffers: the memory for incoming bodies (MEM-1).
//!
//! Before its first byte is read, an upload takes a buffer for one chunk and keeps it until it finishes.
//! So an upload that has started never waits for another, however slow the other's client is.
//!
//! ```text
//! a third   buffers for large chunks
//! half      buffers for small chunks: for short bodies, and for uploads that got no large buffer in time;
//!           while this half is nearly empty (at most a sixth in use), those uploads get a medium buffer
//! the rest  an upload's next chunks, while its previous ones are being written to the devices
//! ```
//! Small chunks cost 75% more work per byte, and medium ones 5% more (`docs/benchmarks.md`). Fast uploads release their buffers
//! quickly, so long bodies are split into small chunks only when slow uploads hold all large buffers. A stream has one size for
//! all its chunks, so an upload keeps the size that it started with. Small chunks are enlarged for a body that would need more
//! than a million of them.

use std::sync::Arc;
use std::time::Duration;

use client::erasure::Code;
use ids::BlobId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::error::StoreError;
use crate::options::StoreOptions;
use crate::pool::{BytePool, Share};

/// Medium buffers take one in so many bytes of the small ones' memory: the rest still serves 500 slow senders of whole copies.
const MEDIUM_PART: usize = 6;

/// All buffers.
#[derive(Debug)]
pub(crate) struct UploadBuffers {
    large: Row,
    small: Row,
    medium_chunk_bytes: u32,
    /// No medium buffer is given that would fill the small buffers' memory beyond this.
    medium_until_bytes: usize,
    rest: BytePool,
    buffer_wait: Duration,
    pool_wait: Duration,
}

/// Buffers of one size.
#[derive(Debug)]
struct Row {
    chunk_bytes: u32,
    pool: BytePool,
}

/// A body's buffer.
#[derive(Debug)]
pub(crate) struct UploadBuffer {
    /// Bytes of each of its chunks but the last.
    pub(crate) chunk_bytes: u32,
    code: Option<Code>,
    held: Arc<Held>,
    /// Where more memory may be free.
    elsewhere: [BytePool; 2],
}

/// The memory of one body.
#[derive(Debug)]
struct Held {
    buffer: Share,
    chunks: Mutex<Chunks>,
    given_back: Notify,
}

#[derive(Debug, Default)]
struct Chunks {
    count: usize,
    /// What they hold beside the buffer: one share less than there are chunks.
    beside: Vec<Share>,
}

/// Memory of one chunk; given back when dropped.
#[derive(Debug)]
pub(crate) struct ChunkMemory(Arc<Held>);

impl UploadBuffers {
    pub(crate) fn new(options: &StoreOptions) -> Self {
        let sixth = options.write_pool_bytes / 6;
        Self {
            large: Row {
                chunk_bytes: options.chunk_bytes,
                pool: BytePool::new("seats", 2 * sixth),
            },
            small: Row {
                chunk_bytes: options.small_chunk_bytes.min(options.chunk_bytes),
                pool: BytePool::new("small_seats", 3 * sixth),
            },
            medium_chunk_bytes: options.medium_chunk_bytes,
            medium_until_bytes: 3 * sixth / MEDIUM_PART,
            rest: BytePool::new("next_chunks", sixth),
            buffer_wait: options.buffer_wait,
            pool_wait: options.pool_wait,
        }
    }

    /// A buffer for a body of a project: of `length` bytes if that is known, else of `bytes_max` at most; its chunks are coded
    /// by `code`.
    ///
    /// # Errors
    /// [`StoreError::SlowDown`] when all buffers stay taken.
    pub(crate) async fn take(
        &self,
        project: &str,
        length: Option<u64>,
        bytes_max: u64,
        code: Option<Code>,
    ) -> Result<UploadBuffer, StoreError> {
        let mut chunk_bytes = self.small_chunk_bytes(length.unwrap_or(bytes_max));
        if length.is_none_or(|length| length > u64::from(self.small.chunk_bytes)) {
            let buffer = self.take_in(
                &self.large,
                self.large.chunk_bytes,
                self.buffer_wait,
                project,
                length,
                code,
            );
            if let Ok(buffer) = buffer.await {
                return Ok(buffer);
            }
            if self.has_medium_seat(code) {
                chunk_bytes = chunk_bytes.max(self.medium_chunk_bytes);
            }
        }
        self.take_in(&self.small, chunk_bytes, self.pool_wait, project, length, code)
            .await
    }

    fn has_medium_seat(&self, code: Option<Code>) -> bool {
        let taken = self.small.pool.used_bytes() + with_parity(code, self.medium_chunk_bytes as usize);
        self.medium_chunk_bytes < self.large.chunk_bytes && taken <= self.medium_until_bytes
    }

    /// The size of small chunks, larger where a stream of so many bytes would have too many of them.
    fn small_chunk_bytes(&self, longest: u64) -> u32 {
        let least = longest.div_ceil(u64::from(BlobId::CHUNKS)).next_power_of_two();
        let least = u32::try_from(least).unwrap_or(u32::MAX);
        least.clamp(self.small.chunk_bytes, self.large.chunk_bytes)
    }

    async fn take_in(
        &self,
        row: &Row,
        chunk_bytes: u32,
        wait: Duration,
        project: &str,
        length: Option<u64>,
        code: Option<Code>,
    ) -> Result<UploadBuffer, StoreError> {
        let whole = chunk_bytes as usize;
        let longest = length.map_or(whole, |length| usize::try_from(length).unwrap_or(usize::MAX).min(whole));
        let buffer = row.pool.acquire(project, with_parity(code, longest), wait).await?;
        Ok(UploadBuffer {
            chunk_bytes,
            code,
            held: Arc::new(Held {
                buffer,
                chunks: Mutex::default(),
                given_back: Notify::new(),
            }),
            elsewhere: [self.rest.clone(), self.small.pool.clone()],
        })
    }

    /// Bytes in use now.
    #[cfg(test)]
    pub(crate) fn used_bytes(&self) -> usize {
        self.large.pool.used_bytes() + self.small.pool.used_bytes() + self.rest.used_bytes()
    }
}

impl UploadBuffer {
    /// Memory for the next chunk, of at most `bytes`. While the buffer's own is on its way to the devices it is other memory,
    /// if some is free; else the body waits for its own.
    pub(crate) async fn chunk(&self, bytes: usize) -> ChunkMemory {
        loop {
            let given_back = self.held.given_back.notified();
            if let Some(memory) = self.try_chunk(bytes) {
                return memory;
            }
            given_back.await;
        }
    }

    /// The same, unless the body would have to wait.
    pub(crate) fn try_chunk(&self, bytes: usize) -> Option<ChunkMemory> {
        let mut chunks = self.held.chunks.lock();
        if chunks.count > 0 {
            let bytes = with_parity(self.code, bytes);
            let project = self.held.buffer.project();
            let share = self
                .elsewhere
                .iter()
                .find_map(|pool| pool.try_acquire(project, bytes))?;
            chunks.beside.push(share);
        }
        chunks.count += 1;
        Some(ChunkMemory(self.held.clone()))
    }
}

impl ChunkMemory {
    /// Whose body it is.
    pub(crate) fn project(&self) -> &str {
        self.0.buffer.project()
    }
}

impl Drop for ChunkMemory {
    /// The buffer is what a body gives back last: a slow sender holds other memory no longer than its chunks are written.
    fn drop(&mut self) {
        let mut chunks = self.0.chunks.lock();
        chunks.count -= 1;
        drop(chunks.beside.pop());
        drop(chunks);
        self.0.given_back.notify_one();
    }
}

/// The memory of a chunk of `bytes` with its parity.
fn with_parity(code: Option<Code>, bytes: usize) -> usize {
    code.map_or(bytes, |code| {
        let len = u32::try_from(bytes).unwrap_or(u32::MAX);
        code.fragments() * code.fragment_len(len) as usize
    })
}

#[cfg(test)]
#[path = "upload_buffers_tests.rs"]
mod tests;
