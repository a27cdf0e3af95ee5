//! Space accounting of a device: what each segment holds, and the decisions based on that. Plain state and pure functions that
//! turn a record into changes. Commit, recovery and rebuild all go through [`Accounts::note`], so replaying the segments
//! produces the same accounts that the running device had.
//!
//! When a tombstone may be dropped (DUR-3: a removed blob never reappears, even after a full rebuild): the records of one key
//! are ordered by `seq`, and in a full rebuild the largest wins. A tombstone is needed as long as any segment holds an older
//! record of its blob. Such records are:
//! 1. the copy that was live when the blob was removed. The tombstone names its segment (`killed`).
//! 2. copies that were superseded by a newer copy, not by a tombstone: reclaim moved the blob and the old segment is not
//!    deleted yet, or repair replaced a damaged copy. Their segments are flagged `stale_copies`.
//!
//! So a tombstone can be dropped when `killed` is gone (or is the segment being reclaimed, which is deleted with it) and no
//! other segment has `stale_copies`. Reclaim never writes a copy after the tombstone that removes it, because one thread writes
//! both and checks the index first. A segment that cannot be deleted yet loses the flag once its dead records are voided
//! ([`super::voids`]), because it then holds no older copy.
//!
//! `totals` maintains the sums over all rows, and `choice` decides what reclaim does next.

mod choice;
mod totals;

use std::collections::{BTreeMap, BTreeSet};

use blobs::BlobKey;

use super::index::{Entry, IndexBatch, IndexError, Kill, SegmentRow};
use super::record::{Kind, Place, Record, blob_disk_bytes};

pub(super) use choice::{Means, Way, Work};

/// The rows of all segments, with what changed since the last [`Accounts::drain_into`].
#[derive(Clone, Debug, Default)]
pub(super) struct Accounts {
    rows: BTreeMap<u64, SegmentRow>,
    kills: BTreeMap<Kill, u64>,
    /// Segments whose row says `stale_copies`.
    stale: BTreeSet<u64>,
    /// Bytes of segments that their files do not take on the disk any more, by the file system's own count.
    holes: BTreeMap<u64, u64>,
    /// What reclaim leaves alone for a while.
    blocked: BTreeMap<u64, choice::Blocked>,
    dirty_rows: BTreeSet<u64>,
    dirty_kills: BTreeSet<Kill>,
    sums: totals::Sums,
}

/// What became of the dead records of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Voided {
    /// How many blobs lived there when the others were found dead.
    pub(super) living: u64,
    /// All of them could be found.
    pub(super) whole: bool,
    /// Bytes that are neither of living blobs nor of tombstones; `None` when the file system keeps them.
    pub(super) given_back: Option<u64>,
}

/// A key's new entry, if a record changed it: `Some(None)` is removed.
pub(super) type Change = Option<Option<Entry>>;

impl Accounts {
    pub(super) fn load(rows: BTreeMap<u64, SegmentRow>, kills: BTreeMap<Kill, u64>) -> Self {
        let stale = rows
            .iter()
            .filter(|(_, row)| row.stale_copies)
            .map(|(segment, _)| *segment)
            .collect();
        let sums = totals::Sums::not_taken(&rows);
        Self {
            rows,
            kills,
            stale,
            sums,
            ..Self::default()
        }
    }

    pub(super) fn rows(&self) -> &BTreeMap<u64, SegmentRow> {
        &self.rows
    }

    pub(super) fn row(&self, segment: u64) -> Option<&SegmentRow> {
        self.rows.get(&segment)
    }

    pub(super) fn edit(&mut self, segment: u64) -> &mut SegmentRow {
        self.touch(segment);
        self.dirty_rows.insert(segment);
        self.rows.entry(segment).or_default()
    }

    /// The largest `seq` in any segment.
    pub(super) fn seq_max(&self) -> u64 {
        self.rows.values().map(|row| row.seq_max).max().unwrap_or(0)
    }

    fn mark_stale(&mut self, segment: u64) {
        self.edit(segment).stale_copies = true;
        self.stale.insert(segment);
    }

    /// Books one record that lies synced in its segment; `now` is the key's entry before it. An error means that the
    /// books were wrong before: the index must be rebuilt.
    pub(super) fn note(&mut self, record: &Record, now: Option<&Entry>) -> Result<Change, IndexError> {
        let row = self.edit(record.place.segment);
        row.seq_max = row.seq_max.max(record.seq);
        match &record.kind {
            Kind::Blob { header, .. } => self.note_blob(record, Entry::at(record, header), now),
            Kind::Tombstone { killed, .. } => self.note_tombstone(record, *killed, now),
            Kind::Seal => {
                self.edit(record.place.segment).sealed = true;
                Ok(None)
            }
            // Padding holds no whole block that reclaim could give back, so it counts as given back.
            Kind::Void { .. } if record.is_padding() => {
                row.void_bytes += u64::from(record.disk_bytes());
                Ok(None)
            }
            Kind::Mark | Kind::Void { .. } => Ok(None),
        }
    }

    fn note_blob(&mut self, record: &Record, entry: Entry, now: Option<&Entry>) -> Result<Change, IndexError> {
        if let Some(old) = now {
            if old.place == entry.place {
                return Ok(None);
            }
            if (old.seq, old.place) > (entry.seq, entry.place) {
                self.mark_stale(entry.place.segment);
                return Ok(None);
            }
            self.take_out(old)?;
            self.mark_stale(old.place.segment);
        }
        let row = self.edit(entry.place.segment);
        row.live_blobs += 1;
        row.live_bytes += u64::from(record.disk_bytes());
        Ok(Some(Some(entry)))
    }

    fn note_tombstone(&mut self, record: &Record, killed: u64, now: Option<&Entry>) -> Result<Change, IndexError> {
        let here = record.place.segment;
        let exists = self.rows.contains_key(&killed);
        let row = self.edit(here);
        row.tombstones += 1;
        if !exists || killed == here {
            row.spent_tombstones += 1;
        } else {
            let kill = Kill {
                killed,
                tombstones_in: here,
            };
            *self.kills.entry(kill).or_default() += 1;
            self.dirty_kills.insert(kill);
        }
        let Some(old) = now.filter(|old| old.seq < record.seq) else {
            return Ok(None);
        };
        if old.place.segment != killed {
            self.mark_stale(old.place.segment);
        }
        self.take_out(old)?;
        Ok(Some(None))
    }

    /// More taken out than was put in would let reclaim delete living blobs: an error rather than a wrap (DUR-2).
    fn take_out(&mut self, old: &Entry) -> Result<(), IndexError> {
        let bytes = u64::from(blob_disk_bytes(old.header.len));
        let unbalanced = || {
            IndexError(format!(
                "segment {:016x} does not book a blob it holds",
                old.place.segment
            ))
        };
        self.touch(old.place.segment);
        let row = self.rows.get_mut(&old.place.segment).ok_or_else(unbalanced)?;
        row.live_blobs = row.live_blobs.checked_sub(1).ok_or_else(unbalanced)?;
        row.live_bytes = row.live_bytes.checked_sub(bytes).ok_or_else(unbalanced)?;
        self.dirty_rows.insert(old.place.segment);
        Ok(())
    }

    /// Strikes a deleted segment from the books; tombstones that killed its copies become spent.
    pub(super) fn forget(&mut self, segment: u64) {
        self.touch(segment);
        self.rows.remove(&segment);
        self.stale.remove(&segment);
        self.holes.remove(&segment);
        self.dirty_rows.insert(segment);
        let involved: Vec<Kill> = self
            .kills
            .keys()
            .filter(|kill| kill.killed == segment || kill.tombstones_in == segment)
            .copied()
            .collect();
        for kill in involved {
            let count = self.kills.remove(&kill).unwrap_or(0);
            self.dirty_kills.insert(kill);
            if kill.killed == segment && kill.tombstones_in != segment {
                self.edit(kill.tombstones_in).spent_tombstones += count;
            }
        }
    }

    /// Notes that all records found dead in a segment are void now, and synced.
    pub(super) fn note_voided(&mut self, segment: u64, voided: Voided) {
        if !self.rows.contains_key(&segment) {
            return;
        }
        let row = self.edit(segment);
        if let Some(bytes) = voided.given_back {
            row.void_bytes = bytes;
        }
        // A blob that left this segment meanwhile may have left an older copy that is not void.
        if voided.whole && row.live_blobs == voided.living {
            row.stale_copies = false;
            self.stale.remove(&segment);
        }
    }

    /// Notes that so many more bytes of a segment take no place on the disk: zeros were put there.
    pub(super) fn note_hole(&mut self, segment: u64, bytes: u64) {
        if bytes > 0 {
            self.touch(segment);
            *self.holes.entry(segment).or_default() += bytes;
        }
    }

    /// Sets what a segment's file takes on the disk; answers how many bytes less that is than before.
    pub(super) fn measured(&mut self, segment: u64, allocated: u64) -> u64 {
        self.touch(segment);
        let Some(row) = self.rows.get(&segment) else { return 0 };
        let hole = u64::from(row.indexed).saturating_sub(allocated);
        let before = self.holes.insert(segment, hole).unwrap_or(0);
        hole.saturating_sub(before)
    }

    /// Moves what changed into a batch.
    pub(super) fn drain_into(&mut self, batch: &mut IndexBatch) {
        for segment in std::mem::take(&mut self.dirty_rows) {
            batch.rows.insert(segment, self.rows.get(&segment).copied());
        }
        for kill in std::mem::take(&mut self.dirty_kills) {
            batch.kills.insert(kill, self.kills.get(&kill).copied().unwrap_or(0));
        }
    }

    /// Whether the tombstone of a segment under reclaim may be left behind.
    pub(super) fn droppable(&self, killed: u64, victim: u64) -> bool {
        let killed_gone = killed == victim || !self.rows.contains_key(&killed);
        killed_gone && self.no_stale_copies_but_in(victim)
    }

    fn no_stale_copies_but_in(&self, victim: u64) -> bool {
        self.stale.iter().all(|segment| *segment == victim)
    }
}

/// The key a record is about.
pub(super) fn key_of(record: &Record) -> Option<BlobKey> {
    match &record.kind {
        Kind::Blob { key, .. } | Kind::Tombstone { key, .. } => Some(*key),
        Kind::Mark | Kind::Void { .. } | Kind::Seal => None,
    }
}

/// Whether the blob record at `place` is the living copy.
pub(super) fn is_living(place: Place, now: Option<&Entry>) -> bool {
    now.is_some_and(|entry| entry.place == place)
}

#[cfg(test)]
mod tests;
