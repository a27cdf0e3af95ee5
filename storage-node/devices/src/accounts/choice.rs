//! Chooses what reclaim does next.
//!
//! ```text
//! rewrite   copies what is needed, then deletes the segment: frees all of it, and needs room for the copies
//! void      frees dead bytes in place (`super::super::voids`): needs no room, leaves the rest of the file
//! ```
//! A segment is rewritten when enough of it is dead to justify the copying. The fuller the device, the fewer bytes a void must
//! free to be chosen.

use std::cmp::Reverse;

use blobs::permille;

use super::{Accounts, SegmentRow};
use crate::direct::BLOCK_BYTES;
use crate::record::{HEAD_BYTES, HEADER_BYTES};

/// Up to this fill, in thousandths, only a full gain is worth the work ...
const ROOMY_PERMILLE: u64 = 700;
/// ... and from this one on any gain is: writes are about to be refused.
const SHORT_PERMILLE: u64 = 870;
/// Copies for a smaller gain would write more than twenty bytes to free one.
const COPIES_GAIN_MIN_PERMILLE: u64 = 50;
/// The newest segment ends early for this part of a whole one: less would leave a great many small segments.
const NEWEST_GAIN_PART: u32 = 16;
/// On a small device it also ends when its dead bytes take this part of the capacity.
const NEWEST_DEVICE_PART: u64 = 8;
/// How long a segment that could not be worked on is left alone, unless something in it changes.
const BLOCKED_MS: u64 = 3_600_000;

/// One piece of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Write again what is needed of this segment, then delete it.
    Rewrite(u64),
    /// Give the dead bytes of this segment back where they lie.
    Void(u64),
}

/// How space can be freed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// Whichever is better.
    Any,
    /// The file system takes no bytes back out of a file.
    Copies,
    /// Nothing new can be written.
    InPlace,
}

/// What a decision is made from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Means {
    pub(crate) way: Way,
    pub(crate) used_bytes: u64,
    pub(crate) capacity_bytes: u64,
    /// The share of the capacity that copies may fill, in thousandths.
    pub(crate) copies_fill_permille: u64,
    /// The share of a segment that must be dead to be worth the work, in thousandths, while there is room.
    pub(crate) gain_permille: u64,
    pub(crate) now_ms: u64,
}

/// A segment that is left alone.
#[derive(Clone, Copy, Debug)]
pub(super) struct Blocked {
    /// Its living blobs at that time.
    living: u64,
    since_ms: u64,
}

impl Means {
    /// The share of a segment that must be dead at the present fill.
    fn gain_wanted_permille(&self) -> u64 {
        gain_wanted_permille(permille(self.used_bytes, self.capacity_bytes), self.gain_permille)
    }

    /// Bytes that may be copied.
    fn room_bytes(&self) -> u64 {
        let limit = u128::from(self.capacity_bytes) * u128::from(self.copies_fill_permille) / 1000;
        u64::try_from(limit).unwrap_or(u64::MAX).saturating_sub(self.used_bytes)
    }
}

/// `most` while there is room, nothing when there is none, a straight line in between.
fn gain_wanted_permille(fill_permille: u64, most: u64) -> u64 {
    let left = SHORT_PERMILLE.saturating_sub(fill_permille.max(ROOMY_PERMILLE));
    most * left / (SHORT_PERMILLE - ROOMY_PERMILLE)
}

impl Accounts {
    /// The work that frees most, if any is worth it. Rewriting a segment with stale copies comes first whatever its gain,
    /// because it holds up tombstones everywhere. Damaged segments (`rot_bytes`) are left alone.
    pub(crate) fn next_work(&mut self, means: &Means) -> Option<Work> {
        self.totals();
        self.blocked
            .retain(|_, blocked| blocked.since_ms.abs_diff(means.now_ms) < BLOCKED_MS);
        let open = self.rows.iter().filter(|(segment, row)| {
            row.sealed && !row.retired && row.rot_bytes == 0 && !self.blocked.contains_key(segment)
        });
        let offers = open.flat_map(|(segment, row)| {
            let rewrite = self.rewriting_frees(*segment, row, means);
            let rewrite = rewrite.map(|frees| (row.stale_copies, frees, Reverse(*segment), true));
            let void = voiding_frees(row, means).map(|frees| (false, frees, Reverse(*segment), false));
            [rewrite, void]
        });
        offers
            .flatten()
            .max()
            .map(|(_, _, Reverse(segment), rewrite)| match rewrite {
                true => Work::Rewrite(segment),
                false => Work::Void(segment),
            })
    }

    /// Whether the newest segment is to end although it is not full. Only what has ended is worked on, and a device that is
    /// full puts nothing more there: what died in it would stay for ever.
    pub(crate) fn newest_is_to_end(&self, means: &Means, segment_bytes: u32) -> bool {
        let newest = self.rows.last_key_value().map(|(_, row)| row);
        let dead = newest.filter(|row| !row.sealed && row.rot_bytes == 0).map(dead_bytes);
        let matters = |dead| means.gain_wanted_permille() == 0 || dead >= means.capacity_bytes / NEWEST_DEVICE_PART;
        means.way != Way::InPlace
            && dead.is_some_and(|dead| dead >= u64::from(segment_bytes / NEWEST_GAIN_PART) && matters(dead))
    }

    /// Bytes that come back when a segment is rewritten; `None` when it is not worth it, or its copies find no room.
    fn rewriting_frees(&self, segment: u64, row: &SegmentRow, means: &Means) -> Option<u64> {
        let gain = self.gain_bytes(segment, row);
        let copies = u64::from(row.indexed).saturating_sub(u64::from(HEADER_BYTES) + gain);
        let (wanted, fits) = match means.way {
            Way::Any => (means.gain_permille, copies <= means.room_bytes()),
            Way::Copies => {
                let least = COPIES_GAIN_MIN_PERMILLE.min(means.gain_permille);
                (means.gain_wanted_permille().max(least), true)
            }
            Way::InPlace => return None,
        };
        let enough = gain > 0 && gain * 1000 >= wanted * u64::from(row.indexed);
        // Other holes are where zeros live.
        let given_back = self.holes.get(&segment).copied().unwrap_or(0).min(row.void_bytes);
        ((row.stale_copies || enough) && fits).then(|| gain.saturating_sub(given_back))
    }

    /// Bytes that rewriting a segment would drop. Tombstones count only when they would really be dropped, so that
    /// reclaim does not carry the same ones from segment to segment for nothing.
    fn gain_bytes(&self, segment: u64, row: &SegmentRow) -> u64 {
        let spent = if self.no_stale_copies_but_in(segment) {
            row.spent_tombstones
        } else {
            0
        };
        dead_bytes(row) + spent * HEAD_BYTES as u64
    }

    /// Leaves a segment alone for a while, or until something in it changes.
    pub(crate) fn block(&mut self, segment: u64, now_ms: u64) {
        self.totals();
        if let Some(row) = self.rows.get(&segment).filter(|row| row.rot_bytes == 0) {
            let blocked = Blocked {
                living: row.live_blobs,
                since_ms: now_ms,
            };
            self.blocked.insert(segment, blocked);
        }
    }

    pub(super) fn unblock_changed(&mut self, segment: u64) {
        let row = self.rows.get(&segment);
        let stays = |blocked: &Blocked| row.is_some_and(|row| row.live_blobs == blocked.living && row.rot_bytes == 0);
        if self.blocked.get(&segment).is_some_and(|blocked| !stays(blocked)) {
            self.blocked.remove(&segment);
        }
    }
}

/// Bytes of a segment that are neither of living blobs nor of tombstones.
fn dead_bytes(row: &SegmentRow) -> u64 {
    let kept = row.tombstones * HEAD_BYTES as u64 + row.live_bytes;
    u64::from(row.indexed).saturating_sub(u64::from(HEADER_BYTES) + kept)
}

/// Bytes that died in a segment since its dead ones were given back, if they are worth the work.
fn voiding_frees(row: &SegmentRow, means: &Means) -> Option<u64> {
    let wanted = match means.way {
        Way::Any => means.gain_wanted_permille(),
        Way::Copies => return None,
        Way::InPlace => 0,
    };
    let gain = dead_bytes(row).saturating_sub(row.void_bytes);
    let enough = gain >= BLOCK_BYTES as u64 && gain * 1000 >= wanted * u64::from(row.indexed);
    enough.then_some(gain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_segment_ends_when_its_dead_bytes_are_much_of_the_device() {
        let mut accounts = Accounts::default();
        accounts.edit(1).indexed = 40 << 20;
        let ends = |capacity_bytes| {
            let means = Means {
                way: Way::Any,
                used_bytes: 40 << 20,
                capacity_bytes,
                copies_fill_permille: 950,
                gain_permille: 250,
                now_ms: 0,
            };
            accounts.newest_is_to_end(&means, 256 << 20)
        };
        assert_eq!([120 << 20, 1 << 30].map(ends), [true, false]);
    }

    #[test]
    fn the_fuller_a_device_the_smaller_a_gain_counts() {
        let wanted = |fill| gain_wanted_permille(fill, 250);
        assert_eq!([0, 500, 700].map(wanted), [250; 3]);
        assert_eq!([870, 900, 1000, u64::MAX].map(wanted), [0; 4]);
        assert_eq!(wanted(785), 125);
        assert!((700..870).all(|fill| wanted(fill) >= wanted(fill + 1)));
    }
}
