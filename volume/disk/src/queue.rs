//! Decides which waiting writes form the next batch.
//!
//! Small writes wait for the batch in flight and are then committed together. Large ones gain nothing by waiting, so several
//! batches run concurrently, but never two that change the same page.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::DiskError;
use crate::holds::Hold;
use crate::page::PAGE_BLOCKS;

const WORKERS_MAX: usize = 4;
/// With this many blocks waiting, another batch starts at once.
const PARALLEL_BLOCKS_MIN: u64 = 128;
/// One chunk of the store.
const BATCH_BLOCKS_MAX: u64 = 1024;
const BATCH_PAGES_MAX: usize = 256;

// Each block can change two records of the object that it replaces, and each page six records.
const _: () = assert!(2 * BATCH_BLOCKS_MAX as usize + 6 * BATCH_PAGES_MAX + 16 <= store::RECORD_CHANGES_MAX);

/// The part of a request that lies in one page.
pub(crate) struct Write {
    pub(crate) blocks: Range<u64>,
    /// `None` writes zeros.
    pub(crate) data: Option<Bytes>,
    pub(crate) done: oneshot::Sender<Result<(), DiskError>>,
    pub(crate) _hold: Arc<Hold>,
}

impl Write {
    fn page(&self) -> u64 {
        self.blocks.start / PAGE_BLOCKS
    }

    fn length(&self) -> u64 {
        self.blocks.end - self.blocks.start
    }
}

/// Its length is bounded by the requests that callers have in flight.
#[derive(Default)]
pub(crate) struct Queue {
    waiting: VecDeque<Write>,
    waiting_blocks: u64,
    busy_pages: BTreeSet<u64>,
    workers: usize,
}

impl Queue {
    /// Returns whether the caller must start a worker.
    pub(crate) fn push(&mut self, writes: Vec<Write>) -> bool {
        self.waiting_blocks += writes.iter().map(Write::length).sum::<u64>();
        self.waiting.extend(writes);
        self.add_worker()
    }

    /// Returns whether the caller must start a worker.
    pub(crate) fn add_worker(&mut self) -> bool {
        let start = self.workers == 0 || (self.workers < WORKERS_MAX && self.waiting_blocks >= PARALLEL_BLOCKS_MIN);
        self.workers += usize::from(start);
        start
    }

    /// A worker's next batch. After `None` it must stop.
    pub(crate) fn take(&mut self) -> Option<Vec<Write>> {
        let (mut batch, mut pages, mut blocks) = (Vec::new(), BTreeSet::new(), 0);
        if self.workers == 1 || self.waiting_blocks >= PARALLEL_BLOCKS_MIN {
            let mut full = false;
            for write in std::mem::take(&mut self.waiting) {
                full |= blocks + write.length() > BATCH_BLOCKS_MAX || pages.len() == BATCH_PAGES_MAX;
                if write.done.is_closed() {
                    self.waiting_blocks -= write.length();
                } else if full || self.busy_pages.contains(&write.page()) {
                    self.waiting.push_back(write);
                } else {
                    blocks += write.length();
                    pages.insert(write.page());
                    batch.push(write);
                }
            }
        }
        if batch.is_empty() {
            self.workers -= 1;
            return None;
        }
        self.waiting_blocks -= blocks;
        self.busy_pages.append(&mut pages);
        Some(batch)
    }

    pub(crate) fn finish(&mut self, batch: &[Write]) {
        for write in batch {
            self.busy_pages.remove(&write.page());
        }
    }
}
