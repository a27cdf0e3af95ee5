//! Reclaim: frees the dead bytes of a sealed segment, either by rewriting the records that are still needed (DUR-2) or in
//! place.
//!
//! ```text
//! 0. on a full or small device, seal the newest segment when much of it is dead              Accounts::newest_is_to_end
//! 1. choose a victim, and whether to rewrite it or to free its dead bytes in place           Accounts::next_work
//! 2. scan it; if a needed record cannot be found, skip the segment for a while               voids::survey
//! 3. for each record   dead blob: skip      live blob: verify every frame and the hash, append it again
//!                      tombstone still needed (Accounts::droppable): append it again
//!    a corrupt live blob is reported and stays; the others are still moved
//! 4. the copies are synced and the index switched, group by group, by the writer
//! 5. everything moved: the writer syncs the index and only then deletes the file
//!    else: the moved records are dead here, and their bytes are freed in place               voids::give_back
//! ```
//! An interruption at any point leaves either the old copy or both copies. A device without space for copies frees bytes in
//! place, which needs no space. A segment that cannot be reclaimed does not block the others.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use blobs::{BlobKey, DeviceError, LIST_MAX};

use super::accounts::{Means, Way, Work, is_living, key_of};
use super::core::{Core, index_failed};
use super::record::{HEADER_BYTES, Kind, Record};
use super::segment::{Found, Scanner, SegmentFile, entry_of};
use super::voids::{give_back, survey};
use super::writer::Moved;

/// Bytes moved per group.
const MOVE_BYTES: u64 = 8 << 20;
/// Records moved per group.
const MOVE_RECORDS: usize = 4096;

/// How one step of reclaim ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReclaimReport {
    /// The segment worked on; `None` when nothing was worth it.
    pub victim: Option<u64>,
    /// Blobs written again.
    pub moved_blobs: u64,
    /// Bytes written again.
    pub moved_bytes: u64,
    /// Bytes that the disk got back.
    pub freed_bytes: u64,
    /// Living blobs that do not verify or cannot be read: repair must put them again.
    pub damaged: Vec<BlobKey>,
}

/// The writer, as reclaim sees it: directly in tests, through the queue in the device.
#[async_trait]
pub(super) trait Hand: Send {
    async fn move_records(&mut self, records: Vec<Moved>) -> Result<(), DeviceError>;
    async fn retire(&mut self, segment: u64) -> Result<(), DeviceError>;
    async fn end_newest(&mut self) -> Result<(), DeviceError>;
}

/// Works on one segment, if one is worth it. Blocks between its awaits.
pub(super) async fn step(core: &Core, hand: &mut dyn Hand) -> Result<ReclaimReport, DeviceError> {
    let in_place_only = core.status.only_lacks_room();
    if !in_place_only {
        core.status.check_writable()?;
    }
    let means = means(core, in_place_only);
    let newest_ends = core.books.lock().newest_is_to_end(&means, core.options.segment_bytes);
    if newest_ends {
        hand.end_newest().await?;
    }
    let work = core.books.lock().next_work(&means);
    let mut report = ReclaimReport::default();
    let (victim, done) = match work {
        None => return Ok(report),
        Some(Work::Rewrite(victim)) => (victim, rewrite(core, victim, hand, &mut report).await),
        Some(Work::Void(victim)) => (victim, void(core, victim, &mut report)),
    };
    report.victim = Some(victim);
    if let Err(error @ (DeviceError::Io(_) | DeviceError::Corrupt(_) | DeviceError::NotFound)) = &done {
        tracing::error!(segment = victim, %error, "reclaim is skipping a segment temporarily");
        core.books.lock().block(victim, means.now_ms);
    }
    if let Err(DeviceError::Corrupt(_)) = &done {
        // What lies under a head that cannot be read is met by no walk. Written anew elsewhere, it lets the segment go.
        report.damaged = unreadable(core, victim)?;
        if !report.damaged.is_empty() {
            return Ok(report);
        }
    }
    done.map(|()| report)
}

/// The living blobs of a segment that do not read where the index has them.
fn unreadable(core: &Core, segment: u64) -> Result<Vec<BlobKey>, DeviceError> {
    let file = core.files.get(segment)?;
    let (mut found, mut from) = (Vec::new(), Bound::Unbounded);
    loop {
        let page = core.parts.index.scan(from, u64::MAX, LIST_MAX).map_err(index_failed)?;
        let Some((last, _)) = page.last() else { return Ok(found) };
        from = Bound::Excluded(*last);
        let inside = page.iter().filter(|(_, entry)| entry.place.segment == segment);
        found.extend(inside.filter_map(|(key, entry)| file.read_verified(*key, entry).err().map(|_| *key)));
    }
}

fn means(core: &Core, in_place_only: bool) -> Means {
    let (used_bytes, capacity_bytes) = core.space();
    let way = if in_place_only {
        Way::InPlace
    } else if core.makes_no_holes.load(Ordering::Relaxed) {
        Way::Copies
    } else {
        Way::Any
    };
    Means {
        way,
        used_bytes,
        capacity_bytes,
        copies_fill_permille: core.options.reclaim_fill_permille,
        gain_permille: core.options.reclaim_gain_permille,
        now_ms: core.parts.clock.now_ms(),
    }
}

async fn rewrite(core: &Core, victim: u64, hand: &mut dyn Hand, report: &mut ReclaimReport) -> Result<(), DeviceError> {
    let file = core.files.get(victim)?;
    let end = core.books.lock().row(victim).map_or(HEADER_BYTES, |row| row.indexed);
    let tombstones = survey(core, &file, end)?.tombstones;
    match move_needed(core, &file, end, tombstones, hand, report).await {
        Ok(()) if report.damaged.is_empty() => {
            let taken = core.books.lock().taken_bytes(victim);
            hand.retire(victim).await?;
            report.freed_bytes = taken;
            Ok(())
        }
        Err(error) if error != DeviceError::Full || core.makes_no_holes.load(Ordering::Relaxed) => Err(error),
        // It has to stay, for a damaged blob or for want of room. What was moved is dead here.
        Ok(()) | Err(_) => {
            let given_back = void(core, victim, report);
            core.books.lock().block(victim, core.parts.clock.now_ms());
            given_back
        }
    }
}

fn void(core: &Core, victim: u64, report: &mut ReclaimReport) -> Result<(), DeviceError> {
    report.freed_bytes = give_back(core, victim)?;
    Ok(())
}

/// Has everything that is needed written again. `tombstones` are those that lie in the segment.
async fn move_needed(
    core: &Core,
    file: &Arc<SegmentFile>,
    end: u32,
    mut tombstones: u64,
    hand: &mut dyn Hand,
    report: &mut ReclaimReport,
) -> Result<(), DeviceError> {
    let mut waiting = Vec::new();
    let mut waiting_bytes = 0;
    let mut scanner = Scanner::new(file, HEADER_BYTES..end);
    let failed = |error| DeviceError::io("reading a segment", &error);
    while let Some(found) = scanner.step().map_err(failed)? {
        // The survey has shown that nothing needed lies here.
        let Found::Record(record) = found else { continue };
        tombstones = tombstones.saturating_sub(u64::from(matches!(record.kind, Kind::Tombstone { .. })));
        let bytes = u64::from(record.disk_bytes());
        let Some(moved) = needed(core, file, record, report)? else {
            continue;
        };
        report.moved_blobs += u64::from(matches!(moved.record.kind, Kind::Blob { .. }));
        report.moved_bytes += bytes;
        waiting_bytes += bytes;
        waiting.push(moved);
        if waiting_bytes >= MOVE_BYTES || waiting.len() >= MOVE_RECORDS {
            hand.move_records(std::mem::take(&mut waiting)).await?;
            waiting_bytes = 0;
        }
    }
    if !waiting.is_empty() {
        hand.move_records(waiting).await?;
    }
    // Of living blobs the books tell whether one was overlooked; of tombstones only this count does (DUR-3).
    match tombstones {
        0 => Ok(()),
        _ => Err(DeviceError::Corrupt("a segment became corrupt during reclaim".into())),
    }
}

/// The record with its proven payload, if it must outlive its segment.
fn needed(
    core: &Core,
    file: &Arc<SegmentFile>,
    record: Record,
    report: &mut ReclaimReport,
) -> Result<Option<Moved>, DeviceError> {
    if let Kind::Tombstone { killed, .. } = record.kind {
        let droppable = core.books.lock().droppable(killed, record.place.segment);
        return Ok((!droppable).then(|| Moved {
            record,
            payload: bytes::Bytes::new(),
        }));
    }
    let Some((key, entry)) = entry_of(&record) else {
        return Ok(None);
    };
    debug_assert_eq!(key_of(&record), Some(key));
    if !is_living(record.place, core.entry(&key)?.as_ref()) {
        return Ok(None);
    }
    let fault = match file.read_verified(key, &entry) {
        Ok(slice) => {
            core.bad_places.clear();
            let payload = slice.payload;
            return Ok(Some(Moved { record, payload }));
        }
        Err(fault) => core.judge(record.place, fault),
    };
    // One bad sector is one damaged blob, and the others of its segment can move. Many in a row are a broken disk.
    core.status.check_readable()?;
    tracing::error!(segment = record.place.segment, %fault, "reclaim found a damaged blob and keeps its segment");
    report.damaged.push(key);
    Ok(None)
}
