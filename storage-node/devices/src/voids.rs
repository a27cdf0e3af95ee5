//! Frees the bytes of dead records in place, because freeing space must not require free space.
//!
//! ```text
//! before   | live   | dead | dead | tombstone | dead | live   |  ...  | seal |
//! after    | live   | void        | tombstone | void | live   |  ...  | seal |     after each void's head: a hole
//!
//! 1. scan     every live blob and tombstone in the accounts must be found, or the segment is skipped
//! 2. readers  from now on, a reader that located a blob here while it was live looks it up again
//! 3. heads    one void record over each run of dead ones, then one sync
//! 4. holes    the whole blocks that a synced void record covers
//! ```
//! After a power cut between step 3 and its sync, each head is either the old or the new one (a disk writes the 512 bytes
//! around it atomically), and the records after it are intact. Either way the segment can be scanned. Only dead records are
//! changed, and the records that made them dead are synced, because only synced records reach the index. So a rebuild finds the
//! same blobs (DUR-2, DUR-3). A segment is never replayed from its middle, which may now be inside a void, because the index
//! syncs its sealed state before the next segment is started.

use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;

use blobs::DeviceError;

use super::accounts::{Voided, is_living};
use super::core::{Core, count};
use super::direct::BLOCK_BYTES;
use super::record::{HEAD_BYTES, HEADER_BYTES, Kind, Record, file_name};
use super::segment::{Found, Scanner, SegmentFile};
use super::writer::lacks_space;

/// What a walk through a sealed segment met.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) tombstones: u64,
    living_blobs: u64,
    living_bytes: u64,
    dead: Vec<Run>,
    /// Some bytes are no record.
    gaps: bool,
}

/// Neighbouring bytes that nobody needs.
#[derive(Debug, PartialEq, Eq)]
struct Run {
    region: Range<u32>,
    cover: Cover,
}

/// What stands at the beginning of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cover {
    /// No record that covers all of it.
    None,
    /// A void, whose blocks may still be there.
    Void,
    /// Padding, of which nothing can be given back.
    Padding,
}

impl Survey {
    fn add_dead(&mut self, region: Range<u32>, cover: Cover) {
        match self.dead.last_mut() {
            Some(run) if run.region.end == region.start => {
                run.region.end = region.end;
                run.cover = Cover::None;
            }
            _ => self.dead.push(Run { region, cover }),
        }
    }

    /// The runs whose bytes are still there, if the books know of `given_back` bytes. Where they know of less than lies
    /// under void records, somebody was stopped before all was done: everything is done again.
    fn to_give_back(&self, given_back: u64) -> Vec<&Run> {
        let void = self.dead.iter().filter(|run| run.cover != Cover::None);
        let void_bytes: u64 = void.map(|run| u64::from(run.region.end - run.region.start)).sum();
        let again = void_bytes > given_back;
        let is_due = |run: &&Run| run.cover == Cover::None || (again && run.cover == Cover::Void);
        self.dead.iter().filter(is_due).collect()
    }
}

/// Walks a sealed segment up to `end` without touching anything. Bytes that are no record do no harm as long as all that the
/// books know to be needed was met elsewhere; else they are damage.
pub(super) fn survey(core: &Core, file: &SegmentFile, end: u32) -> Result<Survey, DeviceError> {
    let segment = file.header.segment;
    let booked = core.books.lock().row(segment).copied().unwrap_or_default();
    let mut survey = Survey::default();
    let mut scanner = Scanner::new(file, HEADER_BYTES..end);
    let failed = |error| DeviceError::io("reading a segment", &error);
    while let Some(found) = scanner.step().map_err(failed)? {
        let record = match found {
            // Left as it is: where the disk cannot read, it may not be able to write either.
            Found::Gap(_) => {
                survey.gaps = true;
                continue;
            }
            Found::Record(record) => record,
        };
        let bytes = record.disk_bytes();
        let region = record.place.offset..record.place.offset.saturating_add(bytes).min(end);
        match &record.kind {
            Kind::Blob { key, .. } if is_living(record.place, core.entry(key)?.as_ref()) => {
                survey.living_blobs += 1;
                survey.living_bytes += u64::from(bytes);
            }
            Kind::Blob { .. } => survey.add_dead(region, Cover::None),
            Kind::Void { .. } if record.is_padding() => survey.add_dead(region, Cover::Padding),
            Kind::Void { .. } => survey.add_dead(region, Cover::Void),
            Kind::Tombstone { .. } => survey.tombstones += 1,
            Kind::Mark | Kind::Seal => {}
        }
    }
    // Blobs may die while we walk, but none comes to life in a sealed segment.
    let living = core.books.lock().row(segment).map_or(0, |row| row.live_blobs);
    let missing = living.min(booked.live_blobs) > survey.living_blobs;
    if missing || survey.tombstones != booked.tombstones {
        count(&core.counters.corrupt, 1);
        return Err(DeviceError::Corrupt(format!(
            "a record that is needed cannot be found in segment {segment:016x}"
        )));
    }
    Ok(survey)
}

/// Gives back what is dead in a sealed segment; answers how many bytes the disk got. Blocks.
pub(super) fn give_back(core: &Core, segment: u64) -> Result<u64, DeviceError> {
    let file = core.files.get(segment)?;
    let row = core.books.lock().row(segment).copied().unwrap_or_default();
    let survey = survey(core, &file, row.indexed)?;
    let runs = survey.to_give_back(row.void_bytes);
    core.voids.fetch_add(1, Ordering::SeqCst);
    write_voids(core, &file, &runs)?;
    let given_back = if punch(core, &file, &runs)? {
        let kept = u64::from(HEADER_BYTES) + survey.living_bytes + survey.tombstones * HEAD_BYTES as u64;
        Some(u64::from(row.indexed).saturating_sub(kept))
    } else {
        None
    };
    let allocated = file.file.allocated();
    let allocated = allocated.map_err(|error| DeviceError::io("reading a segment's disk usage", &error))?;
    let voided = Voided {
        living: survey.living_blobs,
        whole: !survey.gaps,
        given_back,
    };
    let mut books = core.books.lock();
    books.note_voided(segment, voided);
    Ok(books.measured(segment, allocated))
}

/// One void record over each run, all synced (DUR-4: one attempt).
fn write_voids(core: &Core, file: &SegmentFile, runs: &[&Run]) -> Result<(), DeviceError> {
    if runs.is_empty() {
        return Ok(());
    }
    let failed = |error: io::Error| {
        if lacks_space(&error) {
            // This file system writes nothing in place. What it has not written is still a dead record.
            core.makes_no_holes.store(true, Ordering::Relaxed);
            return DeviceError::Full;
        }
        core.status.read_only(format!("a write failed: {error}"))
    };
    for Run { region, .. } in runs {
        // A device that was closed meanwhile is written to no more.
        core.status.check_readable()?;
        let head = Record::void(file.header.segment, region).encode(&file.header.salt);
        file.file.write_at(region.start.into(), &[&head]).map_err(failed)?;
    }
    count(&core.counters.syncs, 1);
    file.file.sync().map_err(failed)
}

/// Makes the holes; false where the file system makes none.
fn punch(core: &Core, file: &SegmentFile, runs: &[&Run]) -> Result<bool, DeviceError> {
    for blocks in runs.iter().map(|run| blocks_of(&run.region)) {
        if blocks.is_empty() {
            continue;
        }
        core.status.check_readable()?;
        match file.file.punch(blocks) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                core.makes_no_holes.store(true, Ordering::Relaxed);
                return Ok(false);
            }
            Err(error) => return Err(DeviceError::io("reclaiming space in a segment", &error)),
        }
    }
    Ok(true)
}

/// The whole blocks behind the head of the void record over `region`.
fn blocks_of(region: &Range<u32>) -> Range<u64> {
    let block = BLOCK_BYTES as u64;
    let start = (u64::from(region.start) + HEAD_BYTES as u64).next_multiple_of(block);
    start..u64::from(region.end) / block * block
}

/// Asks what the segments take on the disk: any may have holes, where zeros or void records lie, and only the file system knows.
pub(super) fn measure_holes(core: &Core) {
    let segments: Vec<u64> = core.books.lock().rows().keys().copied().collect();
    for segment in segments {
        let file = core.parts.disk.open(&file_name(segment));
        // One that does not answer counts as whole.
        if let Ok(allocated) = file.and_then(|file| file.allocated()) {
            core.books.lock().measured(segment, allocated);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_become_one_run_and_what_is_done_is_not_done_again() {
        let mut survey = Survey::default();
        survey.add_dead(8192..9000, Cover::None);
        survey.add_dead(9000..20_000, Cover::None);
        survey.add_dead(30_000..50_000, Cover::Void);
        survey.add_dead(60_000..61_000, Cover::Padding);
        let regions = |given_back| -> Vec<Range<u32>> {
            let runs = survey.to_give_back(given_back);
            runs.iter().map(|run| run.region.clone()).collect()
        };
        assert_eq!(regions(21_000), vec![8192_u32..20_000; 1]);
        assert_eq!(
            regions(20_999),
            [8192..20_000, 30_000..50_000],
            "the books know of less"
        );
    }

    #[test]
    fn a_hole_spares_the_head_and_its_neighbours() {
        assert_eq!(blocks_of(&(8192..16_384)), 12_288..16_384);
        assert_eq!(blocks_of(&(8064..16_383)), 8192..12_288);
        assert!(blocks_of(&(8192..12_300)).is_empty());
    }
}
