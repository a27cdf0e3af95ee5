//! Feeds an incoming body to its consumers: the digests, and the caller's taps (callbacks that inspect the bytes).
//!
//! Each consumer has its own chain, which processes the bytes in order on the hashing threads, in parallel with the I/O and the
//! other chains. MD5 runs on threads that all bodies share ([`md5_lanes`]), and CRCs are computed inline. A chain is at most one
//! piece behind, so the body waits for the slowest. A chunk's memory is held until every chain has read it (MEM-1).

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use blobs::Pieces;
use md5_lanes::BodyMd5;
use metadata::model::ChecksumAlgorithm;
use tokio::task::JoinHandle;

use crate::cutter::Cutter;
use crate::digest::BodyChecksums;
use crate::error::StoreError;
use crate::hashing::{HASHED_IN_PLACE_BYTES, HashThreads};
use crate::request::{Digests, Tap};
use crate::upload_buffers::ChunkMemory;

/// Taps see a body in pieces of about this many bytes, smaller than a chunk, so that one that judges by the beginning is
/// heard before much has come in.
const TAPPED_AT_ONCE_BYTES: usize = 1 << 20;

/// Somebody who takes the bytes of a body in order.
pub(crate) trait ReadsAlong: Send + 'static {
    /// An error ends the body.
    fn take(&mut self, bytes: &Pieces) -> Result<(), StoreError>;

    /// Whether it takes a whole chunk in less time than handing that to a thread is worth.
    fn is_quick(&self) -> bool {
        false
    }
}

impl ReadsAlong for BodyChecksums {
    fn take(&mut self, bytes: &Pieces) -> Result<(), StoreError> {
        self.update(bytes);
        Ok(())
    }

    fn is_quick(&self) -> bool {
        self.are_crcs()
    }
}

impl ReadsAlong for Box<dyn Tap> {
    fn take(&mut self, bytes: &Pieces) -> Result<(), StoreError> {
        bytes.iter().try_for_each(|piece| Tap::take(&mut **self, piece))?;
        Ok(())
    }
}

/// One reader and the piece that it is at.
struct Chain<R> {
    threads: HashThreads,
    link: Link<R>,
}

enum Link<R> {
    Idle(R),
    Busy(JoinHandle<Result<R, StoreError>>),
    Broken,
}

impl<R: ReadsAlong> Chain<R> {
    fn new(threads: HashThreads, reader: R) -> Self {
        let link = Link::Idle(reader);
        Self { threads, link }
    }

    /// Takes the next piece; waits only for the one before it. `memory` is held until the piece is read.
    async fn feed(&mut self, bytes: Pieces, memory: Arc<ChunkMemory>) -> Result<(), StoreError> {
        let mut reader = self.reader().await?;
        if bytes.len() <= HASHED_IN_PLACE_BYTES || reader.is_quick() {
            reader.take(&bytes)?;
            self.link = Link::Idle(reader);
            return Ok(());
        }
        let threads = self.threads.clone();
        self.link = Link::Busy(tokio::spawn(async move {
            let reading = move || {
                let taken = reader.take(&bytes);
                drop((bytes, memory));
                taken.map(|()| reader)
            };
            threads.run(usize::MAX, reading).await?
        }));
        Ok(())
    }

    /// The reader, when it has read everything.
    async fn reader(&mut self) -> Result<R, StoreError> {
        match std::mem::replace(&mut self.link, Link::Broken) {
            Link::Idle(reader) => Ok(reader),
            Link::Busy(task) => task.await.map_err(|_| stopped())?,
            Link::Broken => Err(StoreError::Internal(
                "a task that inspects the body was cancelled".into(),
            )),
        }
    }

    /// Ready when the reader has ended the body.
    fn poll_error(&mut self, cx: &mut Context<'_>) -> Poll<StoreError> {
        let Link::Busy(task) = &mut self.link else {
            return Poll::Pending;
        };
        let (link, error) = match ready!(Pin::new(task).poll(cx)) {
            Ok(Ok(reader)) => (Link::Idle(reader), None),
            Ok(Err(error)) => (Link::Broken, Some(error)),
            Err(_) => (Link::Broken, Some(stopped())),
        };
        self.link = link;
        error.map_or(Poll::Pending, Poll::Ready)
    }
}

fn stopped() -> StoreError {
    StoreError::Internal("a task that inspects the body stopped".into())
}

/// A body's digests, taken chunk by chunk, each chunk while it is on its way to the devices.
pub(crate) struct DigestChain {
    md5: BodyMd5,
    skips_md5: bool,
    /// None when the client asked for none.
    checksums: Option<Chain<BodyChecksums>>,
    size: u64,
}

impl DigestChain {
    pub(crate) fn new(threads: HashThreads, asked: &[ChecksumAlgorithm]) -> Self {
        Self {
            md5: BodyMd5::new(&threads.md5),
            skips_md5: false,
            checksums: (!asked.is_empty()).then(|| Chain::new(threads, BodyChecksums::new(asked))),
            size: 0,
        }
    }

    /// For a body whose entity tag nobody sees. Its MD5 is then that of no bytes.
    pub(crate) fn skipping_md5(self, skips_md5: bool) -> Self {
        Self { skips_md5, ..self }
    }

    /// Takes the next chunk; waits only for the chunk before it.
    pub(crate) async fn feed(&mut self, chunk: Pieces, memory: Arc<ChunkMemory>) -> Result<(), StoreError> {
        self.size += chunk.len() as u64;
        if !self.skips_md5 {
            let pieces = chunk.iter().cloned().collect();
            self.md5.take(pieces, memory.clone()).await.map_err(|_| stopped())?;
        }
        match &mut self.checksums {
            Some(checksums) => checksums.feed(chunk, memory).await,
            None => Ok(()),
        }
    }

    /// Waits until MD5 has read all chunks, which it puts off while nobody waits.
    pub(crate) async fn catch_up(&mut self) -> Result<(), StoreError> {
        self.md5.catch_up().await.map_err(|_| stopped())
    }

    pub(crate) async fn finish(self) -> Result<Digests, StoreError> {
        let md5 = self.md5.finish().await.map_err(|_| stopped())?;
        let checksums = match self.checksums {
            Some(mut checksums) => checksums.reader().await?.finish(),
            None => Vec::new(),
        };
        Ok(Digests {
            md5,
            size: self.size,
            checksums,
        })
    }
}

/// The taps on a body.
pub(crate) struct Taps(Vec<Chain<Box<dyn Tap>>>);

impl Taps {
    pub(crate) fn new(threads: &HashThreads, taps: Vec<Box<dyn Tap>>) -> Self {
        let chains = taps.into_iter().map(|tap| Chain::new(threads.clone(), tap));
        Self(chains.collect())
    }

    /// The body's next chunk, which the taps read while it comes in; `memory` is the chunk's.
    pub(crate) async fn chunk(
        &mut self,
        cutter: &mut Cutter,
        chunk_bytes: usize,
        memory: &Arc<ChunkMemory>,
    ) -> Result<Pieces, StoreError> {
        if self.0.is_empty() {
            return cutter.chunk(chunk_bytes).await;
        }
        let mut chunk = cutter.begin(chunk_bytes);
        loop {
            // A client may be slow to send what nobody wants any more.
            let bytes = tokio::select! {
                biased;
                error = poll_fn(|cx| self.poll_error(cx)) => return Err(error),
                bytes = cutter.read(&mut chunk, TAPPED_AT_ONCE_BYTES) => bytes?,
            };
            for chain in &mut self.0 {
                chain.feed(bytes.clone().into(), memory.clone()).await?;
            }
            if chunk.is_full() || cutter.ended() {
                return Ok(chunk.finish());
            }
        }
    }

    fn poll_error(&mut self, cx: &mut Context<'_>) -> Poll<StoreError> {
        let mut errors = self.0.iter_mut().map(|chain| chain.poll_error(cx));
        errors.find(Poll::is_ready).unwrap_or(Poll::Pending)
    }

    /// Tells every tap that the body has ended, once it has read all of it.
    pub(crate) async fn end(self) -> Result<(), StoreError> {
        for mut chain in self.0 {
            chain.reader().await?.end()?;
        }
        Ok(())
    }
}
