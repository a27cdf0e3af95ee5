//! Splits a body into chunks, and enforces its declared length.
//!
//! Each chunk is collected in its own buffer, which a local device writes without copying. A chunk therefore uses no more memory
//! than its length, however the input is fragmented (MEM-1).

use blobs::{PayloadBuffer, Pieces};
use bytes::Bytes;
use futures::StreamExt;

use crate::error::StoreError;
use crate::request::{Body, BodyStream};

/// Where the bytes come from.
pub(crate) enum Input {
    /// A client.
    Client(Body),
    /// Another object of the cluster.
    Copy(BodyStream),
}

impl Input {
    async fn next(&mut self) -> Option<Result<Bytes, StoreError>> {
        match self {
            Self::Client(body) => body.next().await.map(|piece| piece.map_err(StoreError::from)),
            Self::Copy(body) => body.next().await,
        }
    }
}

/// A body that is being cut.
pub(crate) struct Cutter {
    input: Input,
    declared: Option<u64>,
    bytes_max: u64,
    room: u64,
    /// What came with the last chunk and belongs to the next one.
    rest: Bytes,
    /// Bytes that came in, `rest` included.
    taken: u64,
    ended: bool,
}

impl Cutter {
    /// # Errors
    /// [`StoreError::EntityTooLarge`] when the declared length is above `bytes_max`.
    pub(crate) fn new(input: Input, declared: Option<u64>, bytes_max: u64) -> Result<Self, StoreError> {
        if declared.is_some_and(|length| length > bytes_max) {
            return Err(StoreError::EntityTooLarge);
        }
        Ok(Self {
            input,
            declared,
            bytes_max,
            room: u64::MAX,
            rest: Bytes::new(),
            taken: 0,
            ended: false,
        })
    }

    /// The same, where quotas have room for so many bytes.
    pub(crate) fn within(self, room: u64) -> Self {
        Self { room, ..self }
    }

    /// True when the last byte was given out and the body ended as it should.
    pub(crate) fn ended(&self) -> bool {
        self.ended && self.rest.is_empty()
    }

    /// The most bytes the next chunk can have.
    pub(crate) fn upper_bound(&self, chunk_bytes: usize) -> usize {
        let left = self
            .declared
            .map(|length| length.saturating_sub(self.taken) + self.rest.len() as u64);
        left.map_or(chunk_bytes, |left| {
            usize::try_from(left).unwrap_or(usize::MAX).min(chunk_bytes)
        })
    }

    /// Begins the next chunk: exactly `chunk_bytes`, or less at the body's end.
    pub(crate) fn begin(&self, chunk_bytes: usize) -> Chunk {
        Chunk::new(self.upper_bound(chunk_bytes))
    }

    /// The next chunk, read at once.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub(crate) async fn chunk(&mut self, chunk_bytes: usize) -> Result<Pieces, StoreError> {
        let mut chunk = self.begin(chunk_bytes);
        self.read(&mut chunk, chunk_bytes).await?;
        Ok(chunk.finish())
    }

    /// Adds to `chunk` until `enough` bytes have come, it is full or the body has ended; answers what was added. The bytes that
    /// complete the declared length are given out only after the body ended there without an error, because trailers may
    /// still refuse it.
    ///
    /// # Errors
    /// [`StoreError::IncompleteBody`], [`StoreError::EntityTooLarge`], [`StoreError::QuotaExceeded`], and the body's own.
    pub(crate) async fn read(&mut self, chunk: &mut Chunk, enough: usize) -> Result<Bytes, StoreError> {
        let buffer = &mut chunk.buffer;
        let until_missing = buffer.missing().saturating_sub(enough);
        buffer.fill_from(&mut self.rest);
        while !self.ended && (buffer.missing() > until_missing || self.complete()) {
            match self.input.next().await {
                Some(piece) => {
                    let mut piece = piece?;
                    self.count(piece.len())?;
                    buffer.fill_from(&mut piece);
                    if !piece.is_empty() {
                        self.rest = piece;
                    }
                }
                None => self.end()?,
            }
        }
        let added = buffer.take();
        chunk.pieces.push(added.clone());
        Ok(added)
    }

    /// Waits until it is known whether the last chunk was given out, which a body without a declared length shows only later.
    pub(crate) async fn look_ahead(&mut self) -> Result<(), StoreError> {
        while self.declared.is_none() && !self.ended && self.rest.is_empty() {
            match self.input.next().await {
                Some(piece) => {
                    self.rest = piece?;
                    self.count(self.rest.len())?;
                }
                None => self.end()?,
            }
        }
        Ok(())
    }

    /// True when all declared bytes came in, so that only the body's end may follow.
    fn complete(&self) -> bool {
        self.declared == Some(self.taken)
    }

    fn count(&mut self, bytes: usize) -> Result<(), StoreError> {
        self.taken += bytes as u64;
        if self.declared.is_some_and(|length| self.taken > length) {
            return Err(StoreError::IncompleteBody);
        }
        if self.taken > self.bytes_max {
            return Err(StoreError::EntityTooLarge);
        }
        if self.taken > self.room {
            return Err(StoreError::QuotaExceeded);
        }
        Ok(())
    }

    fn end(&mut self) -> Result<(), StoreError> {
        self.ended = true;
        match self.declared {
            Some(length) if length != self.taken => Err(StoreError::IncompleteBody),
            _ => Ok(()),
        }
    }
}

/// A chunk that is being filled.
pub(crate) struct Chunk {
    buffer: PayloadBuffer,
    /// What was taken of the buffer.
    pieces: Pieces,
}

impl Chunk {
    fn new(bytes_max: usize) -> Self {
        Self {
            buffer: PayloadBuffer::new(u32::try_from(bytes_max).expect("a chunk is at most a blob's limit")),
            pieces: Pieces::default(),
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.buffer.missing() == 0
    }

    /// The last chunk of a body without a declared length moves to memory of its size, which is all that is counted for it later.
    pub(crate) fn finish(self) -> Pieces {
        if self.is_full() {
            return self.pieces;
        }
        let mut fitting = Self::new(self.pieces.len()).buffer;
        self.pieces
            .iter()
            .for_each(|piece| fitting.fill_from(&mut piece.clone()));
        fitting.take().into()
    }
}

#[cfg(test)]
#[path = "cutter_tests.rs"]
mod tests;
