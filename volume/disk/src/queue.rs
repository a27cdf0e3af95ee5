//! Decides which waiting writes form the next batch.
//!
//! Small writes wait for the batch in flight and are then committed together. Large ones gain nothing by waiting, so several
//! batches run concurrently, but never two that change the same page.
//!
//! A client with a fixed queue depth would split into two groups that commit in turns. So after a commit the worker waits briefly
//! for the writes that replace the finished ones. If they do not come, it does without waiting for a while.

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
/// Fewer writes than this fit into two inline batches, which need no sync of the data disks.
const GATHER_WRITES_MIN: usize = 9;
const BATCHES_AFTER_MISS: u32 = 16;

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
    /// How many writes the worker waits for. Dropping the sender ends the wait.
    gathering: Option<(usize, oneshot::Sender<()>)>,
    batches_until_gathering: u32,
}

impl Queue {
    /// Returns whether the caller must start a worker.
    pub(crate) fn push(&mut self, writes: Vec<Write>) -> bool {
        self.waiting_blocks += writes.iter().map(Write::length).sum::<u64>();
        self.waiting.extend(writes);
        self.gathering
            .take_if(|(wanted, _)| self.waiting.len() >= *wanted || self.waiting_blocks >= PARALLEL_BLOCKS_MIN);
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
        if self
            .gathering
            .take()
            .is_some_and(|(wanted, _)| self.waiting.len() * 4 < wanted * 3)
        {
            self.batches_until_gathering = BATCHES_AFTER_MISS;
        }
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

    /// Returns what the worker should briefly wait for before it takes the next batch.
    pub(crate) fn finish(&mut self, batch: &[Write]) -> Option<oneshot::Receiver<()>> {
        for write in batch {
            self.busy_pages.remove(&write.page());
        }
        self.batches_until_gathering = self.batches_until_gathering.saturating_sub(1);
        let wanted = batch.len() + self.waiting.len();
        let is_small = self.workers == 1 && self.waiting_blocks < PARALLEL_BLOCKS_MIN;
        (is_small && wanted >= GATHER_WRITES_MIN && self.batches_until_gathering == 0).then(|| {
            let (sender, gathered) = oneshot::channel();
            self.gathering = Some((wanted, sender));
            gathered
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::holds::Holds;

    fn push(queue: &mut Queue, count: u64) -> Vec<oneshot::Receiver<Result<(), DiskError>>> {
        let hold = Arc::new(Arc::<Holds>::default().write(&[]).now_or_never().unwrap());
        let write = |block| {
            let (done, outcome) = oneshot::channel();
            queue.push(vec![Write {
                blocks: block..block + 1,
                data: None,
                done,
                _hold: hold.clone(),
            }]);
            outcome
        };
        (0..count).map(write).collect()
    }

    fn gathers_after(queue: &mut Queue, count: u64) -> bool {
        let _outcomes = push(queue, count);
        let batch = queue.take().unwrap();
        queue.finish(&batch).is_some()
    }

    #[test]
    fn the_two_groups_of_a_deep_queue_join() {
        let mut queue = Queue::default();
        let _first = push(&mut queue, 2);
        let batch = queue.take().unwrap();
        let _others = push(&mut queue, 30);
        let mut gathered = queue.finish(&batch).unwrap();
        let _one = push(&mut queue, 1);
        assert!((&mut gathered).now_or_never().is_none());
        let _last = push(&mut queue, 1);
        assert!(gathered.now_or_never().is_some());
        assert_eq!(queue.take().unwrap().len(), 32);
    }

    #[test]
    fn single_writes_never_wait_and_those_after_a_burst_rarely() {
        let mut queue = Queue::default();
        let mut waits = 0;
        for _ in 0..BATCHES_AFTER_MISS {
            assert!(!gathers_after(&mut queue, 1));
            waits += u32::from(gathers_after(&mut queue, 20));
        }
        assert_eq!(waits, 2);
    }
}
