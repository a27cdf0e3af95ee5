//! A page of the block map: where 128 consecutive blocks are. It is stored run-length encoded, in postcard:
//!
//! ```text
//! format: u8 = 1 | number of runs | runs
//! run: blocks: u8 | 0 (unwritten), 1 (zero), or 2 (data) | object | index of the first block | exclusive
//! ```
//!
//! A write rewrites its page, so pages are small: 17 bytes after a sequential write, and under 2 KiB at worst.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::DiskError;
use crate::records::{decode, encode, malformed};

pub(crate) const PAGE_BLOCKS: u64 = 128;

/// Where one block is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Slot {
    /// In the family's base; without a base it is zeros.
    Unwritten,
    /// Zeros, whatever the base has.
    Zero,
    Data {
        object: u64,
        /// The block's position in the object.
        index: u16,
        /// No other page version refers to the block, so overwriting it frees it. Only valid in a disk's writable layer.
        exclusive: bool,
    },
}

impl Slot {
    pub(crate) fn is_data(self) -> bool {
        matches!(self, Self::Data { .. })
    }

    /// The slot that is `blocks` further in a run.
    fn advanced(mut self, blocks: u8) -> Self {
        if let Self::Data { index, .. } = &mut self {
            *index = index.wrapping_add(blocks.into());
        }
        self
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Page {
    /// Always [`PAGE_BLOCKS`] of them.
    pub(crate) slots: Vec<Slot>,
}

impl Default for Page {
    fn default() -> Self {
        let slots = vec![Slot::Unwritten; PAGE_BLOCKS as usize];
        Self { slots }
    }
}

impl Page {
    pub(crate) fn encode(&self) -> Bytes {
        let mut runs: Vec<(u8, Slot)> = Vec::new();
        for &slot in &self.slots {
            match runs.last_mut() {
                Some((blocks, first)) if first.advanced(*blocks) == slot => *blocks += 1,
                _ => runs.push((1, slot)),
            }
        }
        encode(&runs)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DiskError> {
        let runs: Vec<(u8, Slot)> = decode(bytes)?;
        if runs.iter().map(|(blocks, _)| u64::from(*blocks)).sum::<u64>() != PAGE_BLOCKS {
            return Err(malformed());
        }
        let mut slots = Vec::with_capacity(PAGE_BLOCKS as usize);
        for (blocks, first) in runs {
            slots.extend((0..blocks).map(|at| first.advanced(at)));
        }
        Ok(Self { slots })
    }

    /// How many objects a read of the whole page opens.
    pub(crate) fn objects(&self) -> usize {
        let mut objects = Vec::with_capacity(self.slots.len());
        for slot in &self.slots {
            if let Slot::Data { object, .. } = slot {
                objects.push(*object);
            }
        }
        // Every write calls this, and most slots repeat their neighbour.
        objects.dedup();
        objects.sort_unstable();
        objects.dedup();
        objects.len()
    }

    /// Prepares a copy for another layer: its source refers to the same blocks.
    pub(crate) fn share(&mut self) {
        for slot in &mut self.slots {
            if let Slot::Data { exclusive, .. } = slot {
                *exclusive = false;
            }
        }
    }
}
