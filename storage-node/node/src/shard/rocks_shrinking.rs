//! Frees the space of deleted rows, which RocksDB does automatically only where enough new rows are written.
//!
//! ```text
//! a deletion      is one more row (a tombstone), until a compaction merges it with the row that it deletes
//! a small object  is stored in a blob file, which is removed once all its values are deleted or copied to a new file
//! ```
//! So this module compacts the spaces piece by piece: a piece is one file of the last level plus the overlapping data in higher
//! levels. Compactions copy the live values of the oldest blob files, as many files as the free space allows. The more space that
//! frees, the more the next round copies.
//!
//! Knows: RocksDB's files. Must not know: how much space is free.

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, LiveFile};

use super::rocks::{BLOB_FILES_COPIED, name};
use crate::shard::Space;

/// Removals in memory that are worth files of their own.
const REMOVALS_MIN: u64 = 256;
/// A piece is compacted when at least this part of its rows are removals.
const REMOVALS_PART: u64 = 16;
/// Blob files are copied when at least this part of their bytes belongs to nobody.
const GARBAGE_PART: u64 = 8;
/// What a key is followed by to stand behind all that begin with it.
const BEHIND: [u8; 16] = [u8::MAX; 16];

/// One round. `spare` says how many bytes it may take meanwhile, and `None` once there is no more need. `copied` is the part of
/// the blob files that compactions copy by now, as RocksDB was told.
///
/// # Errors
/// When RocksDB does not say what it has, or does not write what it holds in memory.
pub(super) fn shrink(db: &DB, copied: &mut String, spare: &dyn Fn() -> Option<u64>) -> Result<(), rocksdb::Error> {
    let Some(lent) = spare() else {
        return copy_oldest(db, copied, BLOB_FILES_COPIED);
    };
    let blobs = Blobs::of(db)?;
    let count = blobs.copied_within(lent);
    // Holds for the compactions that RocksDB begins by itself as well: they could fill the disk.
    copy_oldest(db, copied, blobs.part(count))?;
    flush(db, spare)?;
    let all = db.live_files()?;
    for space in Space::ALL {
        let copies = space == Space::Inline && count > 0 && blobs.has_much_garbage();
        let files = all.iter().filter(|file| file.column_family_name == name(space));
        let files: Vec<&LiveFile> = files.collect();
        let worth_it = |piece: &Piece| copies || piece.has_many_removals();
        for piece in pieces(&files).into_iter().filter(worth_it) {
            let Some(lent) = spare() else { return Ok(()) };
            if piece.bytes <= lent {
                compact(db, space, piece);
            }
        }
    }
    Ok(())
}

/// The files with the bytes of small objects.
struct Blobs {
    files: u64,
    bytes: u64,
    garbage_bytes: u64,
}

impl Blobs {
    fn of(db: &DB) -> Result<Self, rocksdb::Error> {
        Ok(Self {
            files: number(db, Space::Inline, "rocksdb.num-blob-files")?,
            bytes: number(db, Space::Inline, "rocksdb.live-blob-file-size")?,
            garbage_bytes: number(db, Space::Inline, "rocksdb.live-blob-file-garbage-size")?,
        })
    }

    fn has_much_garbage(&self) -> bool {
        self.garbage_bytes > self.bytes / GARBAGE_PART
    }

    /// How many files can be copied into `lent` bytes, without what belongs to nobody.
    fn copied_within(&self, lent: u64) -> u64 {
        let left_bytes = self.bytes.saturating_sub(self.garbage_bytes);
        let each = left_bytes.checked_div(self.files).unwrap_or(0).max(1);
        (lent / each).min(self.files)
    }

    /// `count` files as a part of all. RocksDB rounds down, and a part that is a little too small would spare a whole file.
    fn part(&self, count: u64) -> f64 {
        ((count as f64 + 0.5) / self.files.max(1) as f64).min(1.0)
    }
}

/// A range of a space that is compacted at once.
#[derive(Debug, PartialEq, Eq)]
struct Piece {
    from: Option<Vec<u8>>,
    /// The last key of the range.
    until: Option<Vec<u8>>,
    bytes: u64,
    rows: u64,
    removals: u64,
}

impl Piece {
    fn has_many_removals(&self) -> bool {
        self.removals > self.rows / REMOVALS_PART
    }
}

/// A space's files, cut where those of its last level begin.
fn pieces(files: &[&LiveFile]) -> Vec<Piece> {
    // Files of level 0 lie over each other.
    let last_level = files.iter().map(|file| file.level).max().filter(|level| *level > 0);
    let of_last = files.iter().filter(|file| Some(file.level) == last_level);
    let mut starts: Vec<&[u8]> = of_last.filter_map(|file| file.start_key.as_deref()).collect();
    starts.sort_unstable();
    let cuts = || starts.iter().skip(1);
    let from = std::iter::once(None).chain(cuts().map(|start| Some(start.to_vec())));
    let until = cuts().map(|start| Some(before(start))).chain([None]);
    from.zip(until).map(|(from, until)| piece(files, from, until)).collect()
}

fn piece(files: &[&LiveFile], from: Option<Vec<u8>>, until: Option<Vec<u8>>) -> Piece {
    let touches = |file: &&&LiveFile| {
        let ends_before = from.is_some() && file.end_key < from;
        let begins_behind = until.is_some() && file.start_key > until;
        !ends_before && !begins_behind
    };
    let sum = |count: fn(&LiveFile) -> u64| files.iter().filter(touches).map(|file| count(file)).sum();
    Piece {
        bytes: sum(|file| file.size as u64),
        rows: sum(|file| file.num_entries),
        removals: sum(|file| file.num_deletions),
        from,
        until,
    }
}

/// The last key before `key`, of those that anybody writes.
fn before(key: &[u8]) -> Vec<u8> {
    let mut before = key.to_vec();
    if let Some(last) = before.pop().filter(|last| *last > 0) {
        before.push(last - 1);
        before.extend(BEHIND);
    }
    before
}

fn number(db: &DB, space: Space, property: &str) -> Result<u64, rocksdb::Error> {
    let Some(family) = db.cf_handle(name(space)) else {
        return Ok(0);
    };
    Ok(db.property_int_value_cf(&family, property)?.unwrap_or(0))
}

/// From now on compactions copy what is left in this part of the blob files, the oldest ones.
fn copy_oldest(db: &DB, copied: &mut String, part: f64) -> Result<(), rocksdb::Error> {
    let part = part.to_string();
    let Some(family) = db.cf_handle(name(Space::Inline)).filter(|_| part != *copied) else {
        return Ok(());
    };
    db.set_options_cf(&family, &[("blob_garbage_collection_age_cutoff", &part)])?;
    *copied = part;
    Ok(())
}

/// Writes what is in memory to files when removals wait there. Of all spaces: the write-ahead log is needed as long as one of
/// them has rows in memory alone.
fn flush(db: &DB, spare: &dyn Fn() -> Option<u64>) -> Result<(), rocksdb::Error> {
    let removals = |space| number(db, space, "rocksdb.num-deletes-active-mem-table");
    if Space::ALL.into_iter().map(removals).sum::<Result<u64, _>>()? < REMOVALS_MIN {
        return Ok(());
    }
    for space in Space::ALL {
        let bytes = number(db, space, "rocksdb.cur-size-all-mem-tables")?;
        let fits = spare().is_some_and(|lent| bytes <= lent);
        if let Some(family) = db.cf_handle(name(space)).filter(|_| fits) {
            db.flush_cf(&family)?;
        }
    }
    Ok(())
}

fn compact(db: &DB, space: Space, piece: Piece) {
    let Some(family) = db.cf_handle(name(space)) else {
        return;
    };
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    // A lone file would only be moved down as it is.
    options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
    db.compact_range_cf_opt(&family, piece.from, piece.until, &options);
}

#[cfg(test)]
#[path = "rocks_shrinking_tests.rs"]
mod tests;
