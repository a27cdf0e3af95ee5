//! Sums over all segments, updated as their rows change. They are read for each write and each chunk read, so they must cost
//! the same with one segment as with sixty thousand.
//!
//! A row's contribution is subtracted before the row changes, and its new contribution is added before the sums are next read.

use std::collections::{BTreeMap, BTreeSet};

use blobs::{ALIGNED_BYTES_MIN, ALIGNMENT_BYTES};

use super::Accounts;
use crate::SegmentRow;
use crate::record::{HEAD_BYTES, HEADER_BYTES};

/// What all segments hold together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    /// Bytes that the files take on the disk.
    pub(crate) used_bytes: u64,
    /// Bytes that records of living blobs take on the disk.
    pub(crate) live_bytes: u64,
    /// Living blobs.
    pub(crate) blobs: u64,
    /// Bytes that reclaim could free.
    pub(crate) dead_bytes: u64,
    /// Segments that reclaim leaves alone because something in them is damaged.
    pub(crate) blocked: u64,
}

/// The running sums.
#[derive(Clone, Debug, Default)]
pub(super) struct Sums {
    now: Share,
    /// Segments whose share is not in `now`.
    open: BTreeSet<u64>,
}

/// What one segment adds.
#[derive(Clone, Copy, Debug, Default)]
struct Share {
    used_bytes: u64,
    live_bytes: u64,
    blobs: u64,
    dead_bytes: u64,
    spent_tombstones: u64,
    rotten: u64,
}

impl Sums {
    /// The sums before any of these rows is in them.
    pub(super) fn not_taken(rows: &BTreeMap<u64, SegmentRow>) -> Self {
        Self {
            now: Share::default(),
            open: rows.keys().copied().collect(),
        }
    }
}

impl Share {
    fn of(row: &SegmentRow, hole: u64) -> Self {
        let used_bytes = u64::from(row.indexed).saturating_sub(hole);
        let beside = u64::from(HEADER_BYTES) + row.tombstones * HEAD_BYTES as u64;
        // Dead bytes and zeros lie in the holes. Nobody keeps a list of which: the dead count as the first.
        let of_blobs = used_bytes.saturating_sub(beside);
        let live_bytes = row.live_bytes.min(of_blobs);
        // Padding was never alive. It is among the voids that are no holes, and at most a block for each long blob.
        let padding_max = row.live_bytes / u64::from(ALIGNED_BYTES_MIN) * ALIGNMENT_BYTES as u64;
        let padding = row.void_bytes.saturating_sub(hole).min(padding_max);
        Self {
            used_bytes,
            live_bytes,
            blobs: row.live_blobs,
            dead_bytes: (of_blobs - live_bytes).saturating_sub(padding),
            spent_tombstones: row.spent_tombstones,
            rotten: u64::from(row.rot_bytes > 0),
        }
    }

    fn change(&mut self, by: &Self, change: fn(u64, u64) -> u64) {
        let pairs = [
            (&mut self.used_bytes, by.used_bytes),
            (&mut self.live_bytes, by.live_bytes),
            (&mut self.blobs, by.blobs),
            (&mut self.dead_bytes, by.dead_bytes),
            (&mut self.spent_tombstones, by.spent_tombstones),
            (&mut self.rotten, by.rotten),
        ];
        for (sum, part) in pairs {
            *sum = change(*sum, part);
        }
    }
}

impl Accounts {
    /// To be called before a row changes, comes or goes.
    pub(super) fn touch(&mut self, segment: u64) {
        if self.sums.open.insert(segment)
            && let Some(share) = self.share(segment)
        {
            self.sums.now.change(&share, u64::saturating_sub);
        }
    }

    /// What all segments hold together. Costs as much as changed since it was asked last.
    pub(crate) fn totals(&mut self) -> Totals {
        for segment in std::mem::take(&mut self.sums.open) {
            if let Some(share) = self.share(segment) {
                self.sums.now.change(&share, u64::saturating_add);
            }
            self.unblock_changed(segment);
        }
        let now = self.sums.now;
        Totals {
            used_bytes: now.used_bytes,
            live_bytes: now.live_bytes,
            blobs: now.blobs,
            dead_bytes: now.dead_bytes + self.droppable_tombstones() * HEAD_BYTES as u64,
            blocked: now.rotten + self.blocked.len() as u64,
        }
    }

    /// Bytes that one segment takes on the disk.
    pub(crate) fn taken_bytes(&self, segment: u64) -> u64 {
        self.share(segment).map_or(0, |share| share.used_bytes)
    }

    fn share(&self, segment: u64) -> Option<Share> {
        let hole = self.holes.get(&segment).copied().unwrap_or(0);
        self.rows.get(&segment).map(|row| Share::of(row, hole))
    }

    /// Spent tombstones that reclaim would leave behind: of all segments, or, as long as one has stale copies, only its
    /// own.
    fn droppable_tombstones(&self) -> u64 {
        let mut stale = self.stale.iter();
        match (stale.next(), stale.next()) {
            (None, _) => self.sums.now.spent_tombstones,
            (Some(only), None) => self.rows.get(only).map_or(0, |row| row.spent_tombstones),
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use clock::{Rng, SeededRng};

    use super::*;

    /// The same, by walking all rows.
    fn recount(books: &Accounts) -> Totals {
        let mut fresh = Accounts {
            sums: Sums::not_taken(&books.rows),
            ..books.clone()
        };
        let totals = fresh.totals();
        let used = |(segment, row): (&u64, &SegmentRow)| {
            u64::from(row.indexed).saturating_sub(books.holes.get(segment).copied().unwrap_or(0))
        };
        assert_eq!(totals.used_bytes, books.rows.iter().map(used).sum::<u64>());
        assert_eq!(totals.blobs, books.rows.values().map(|row| row.live_blobs).sum::<u64>());
        totals
    }

    #[test]
    fn the_totals_always_equal_the_recount() {
        for seed in 0..200 {
            let rng = SeededRng::new(seed);
            let below = |n: u64| rng.u64() % n;
            let mut books = Accounts::default();
            for step in 0..300 {
                let segment = below(12);
                match below(8) {
                    0 => books.forget(segment),
                    1 => _ = books.measured(segment, below(40_000)),
                    2 => books.mark_stale(segment),
                    3 => books.block(segment, step),
                    _ => {
                        let row = books.edit(segment);
                        row.tombstones = below(9);
                        row.spent_tombstones = below(row.tombstones + 1);
                        row.live_blobs = below(5);
                        row.live_bytes = row.live_blobs * 1000;
                        row.rot_bytes = below(2);
                        row.indexed = HEADER_BYTES + 4096 * below(9) as u32;
                    }
                }
                if below(3) == 0 {
                    let totals = books.totals();
                    assert_eq!(totals, recount(&books), "seed {seed} step {step}");
                }
            }
        }
    }
}
