//! Hashes in parallel with the I/O: large chunks are hashed on blocking threads, at most one per core at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use blobs::{Blob, BlobHeader, BlobKey, Pieces};
use bytes::Bytes;
use client::erasure::Code;
use md5_lanes::Md5Threads;
use tokio::sync::Semaphore;

use crate::error::StoreError;

/// Up to this many bytes are hashed where they are: about as long as handing them to a thread takes.
pub(crate) const HASHED_IN_PLACE_BYTES: usize = 32 * 1024;

/// The threads that hash. Clones share them.
#[derive(Clone)]
pub(crate) struct HashThreads {
    free: Arc<Semaphore>,
    /// Those of MD5, which bodies share.
    pub(crate) md5: Md5Threads,
}

impl HashThreads {
    pub(crate) fn new() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            free: Arc::new(Semaphore::new(cores)),
            md5: Md5Threads::default(),
        }
    }

    /// Runs `job`, which hashes `bytes` bytes.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        if bytes <= HASHED_IN_PLACE_BYTES {
            return Ok(job());
        }
        let stopped = || StoreError::Internal("the hashing threads stopped".into());
        let turn = self.free.acquire().await.map_err(|_| stopped())?;
        let done = clock::threads::blocking(job).await.map_err(|_| stopped())?;
        drop(turn);
        Ok(done)
    }

    /// Makes a blob of a chunk: BLAKE3 and the frames' CRCs.
    pub(crate) async fn seal(&self, key: BlobKey, header: BlobHeader, payload: Pieces) -> Result<Blob, StoreError> {
        self.run(payload.len(), move || Blob::seal(key, header, payload)).await
    }

    /// Makes the blobs of a chunk's fragments.
    pub(crate) async fn seal_fragments(
        &self,
        code: Code,
        chunk: BlobKey,
        header: BlobHeader,
        payload: Pieces,
    ) -> Result<Vec<Blob>, StoreError> {
        let coding = move || {
            let fragments = (0_u8..).zip(code.split(&payload));
            fragments
                .map(|(number, bytes)| Blob::seal(chunk.piece(number), header, bytes))
                .collect()
        };
        self.run(header.len as usize, coding).await
    }

    /// Decodes data fragments, or a window of them.
    pub(crate) async fn decode(
        &self,
        code: Code,
        known: BTreeMap<u8, Bytes>,
    ) -> Result<BTreeMap<u8, Bytes>, StoreError> {
        let bytes = known.values().map(Bytes::len).sum();
        let decoded = self.run(bytes, move || code.rebuild_data(&known)).await?;
        decoded.map_err(|error| StoreError::Internal(error.to_string()))
    }
}
