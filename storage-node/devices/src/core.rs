//! The state that a device's readers, writer and reclaim share: index, open files, accounts, status, counters. Reads and scrubs
//! are implemented here. Everything that changes the segments is in [`super::writer`].
//!
//! All calls except [`Core::read_cached`] block, so [`super::disk_device`] keeps them off the async threads.

use std::ops::{Bound, Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use blobs::{BlobHeader, BlobKey, BlobSlice, DeviceError, DeviceState, Digest, LIST_MAX, Purpose, Usage, frame_span};
use clock::{Rng, WallClock};
use ids::PolicyId;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::accounts::Accounts;
use super::disk::Disk;
use super::index::{Entry, Index, IndexError};
use super::options::DeviceOptions;
use super::record::{Identity, Place};
use super::room::Room;
use super::segment::Files;
use super::status::{BadPlaces, Status};

/// Times a read looks the blob up again because reclaim moved it away meanwhile.
const LOOKUPS_MAX: usize = 4;
/// The longest read that is done where it is asked for. With 1 MiB that is slower than another thread (`docs/benchmarks.md`).
const CACHED_READ_BYTES_MAX: usize = 256 * 1024;
/// What a device says of itself while it serves and reads nothing.
const READS_FAIL: &str = "its last reads have failed";
/// Index entries fetched at once while a digest is computed.
const DIGEST_BATCH: usize = 4096;

/// The parts of a device that a test may own.
#[derive(Clone)]
pub struct Parts {
    /// Where the segments lie.
    pub disk: Arc<dyn Disk>,
    /// The cache of them.
    pub index: Arc<dyn Index>,
    /// Stamps new segments.
    pub clock: Arc<dyn WallClock>,
    /// Draws the salts of new segments.
    pub rng: Arc<dyn Rng>,
}

/// The shared side of an open device.
pub(super) struct Core {
    pub(super) parts: Parts,
    pub(super) identity: Identity,
    pub(super) options: DeviceOptions,
    pub(super) files: Files,
    pub(super) books: Mutex<Accounts>,
    pub(super) status: Status,
    pub(super) counters: Counters,
    /// Since when the writer waits for the disk.
    pub(super) at_disk_since: Mutex<Option<Instant>>,
    /// What the file system leaves to the segments.
    pub(super) room: Room,
    /// The log says so already.
    pub(super) is_known_full: AtomicBool,
    pub(super) bad_places: BadPlaces,
    /// Goes up before dead records are written over: who read meanwhile looks whether the blob still lies there.
    pub(super) voids: AtomicU64,
    /// The file system takes no bytes back out of a file.
    pub(super) makes_no_holes: AtomicBool,
    pub(super) _lock: Box<dyn Send + Sync>,
}

/// What happened since open.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) syncs: AtomicU64,
    pub(super) puts: AtomicU64,
    pub(super) removes: AtomicU64,
    pub(super) reads: AtomicU64,
    pub(super) corrupt: AtomicU64,
    pub(super) torn_bytes: AtomicU64,
}

/// Adds to a counter.
pub(super) fn count(counter: &AtomicU64, n: u64) {
    counter.fetch_add(n, Ordering::Relaxed);
}

pub(super) fn index_failed(error: IndexError) -> DeviceError {
    DeviceError::Io(error.to_string())
}

impl Core {
    pub(super) fn entry(&self, key: &BlobKey) -> Result<Option<Entry>, DeviceError> {
        self.parts.index.get(key).map_err(index_failed)
    }

    /// See [`blobs::BlobStore::read`].
    pub(super) fn read(&self, key: BlobKey, range: &Range<u32>, purpose: Purpose) -> Result<BlobSlice, DeviceError> {
        count(&self.counters.reads, 1);
        self.with_entry(key, |entry| {
            let span = frame_span(entry.header.len, range).ok_or(DeviceError::Range)?;
            self.files.get(entry.place.segment)?.read(key, entry, span, purpose)
        })
    }

    /// As [`Self::read`], if all of it lies in memory. Whatever is not plain, a fault too, is left to that one.
    pub(super) fn read_cached(&self, key: BlobKey, range: &Range<u32>) -> Option<BlobSlice> {
        self.status.check_readable().ok()?;
        let voids = self.voids.load(Ordering::SeqCst);
        let entry = self.parts.index.get_cached(&key)?;
        let span = frame_span(entry.header.len, range).filter(|span| span.len() <= CACHED_READ_BYTES_MAX)?;
        let slice = self
            .files
            .get_open(entry.place.segment)?
            .read_cached(key, &entry, span)?;
        // Reclaim may have written over it meanwhile: see `with_entry`.
        if self.voids.load(Ordering::SeqCst) != voids {
            return None;
        }
        count(&self.counters.reads, 1);
        Some(slice)
    }

    /// Reads the whole blob and proves it (INT-1).
    pub(super) fn read_verified(&self, key: BlobKey) -> Result<BlobSlice, DeviceError> {
        self.with_entry(key, |entry| {
            self.files.get(entry.place.segment)?.read_verified(key, entry)
        })
    }

    /// Reads through the key's entry. When the blob moved or went away meanwhile, or reclaim gave places back, it is looked
    /// up again: only what was read under an entry that stands is the copy's, bytes or fault.
    pub(super) fn with_entry(
        &self,
        key: BlobKey,
        read: impl Fn(&Entry) -> Result<BlobSlice, DeviceError>,
    ) -> Result<BlobSlice, DeviceError> {
        self.status.check_readable()?;
        let mut voids = self.voids.load(Ordering::SeqCst);
        let mut entry = self.entry(&key)?.ok_or(DeviceError::NotFound)?;
        for _ in 0..LOOKUPS_MAX {
            let slice = read(&entry);
            let before = std::mem::replace(&mut voids, self.voids.load(Ordering::SeqCst));
            if matches!(slice, Err(DeviceError::Range)) {
                return slice;
            }
            if slice.is_err() || voids != before {
                let now = self.entry(&key)?.ok_or(DeviceError::NotFound)?;
                if now.place != entry.place {
                    entry = now;
                    continue;
                }
            }
            return match slice {
                Ok(slice) => {
                    self.bad_places.clear();
                    Ok(slice)
                }
                Err(fault) => Err(self.judge(entry.place, fault)),
            };
        }
        Err(DeviceError::Io("the blob moved faster than it could be read".into()))
    }

    /// Books a fault of the copy at `place`, and says what it means for the caller.
    pub(super) fn judge(&self, place: Place, fault: DeviceError) -> DeviceError {
        match fault {
            DeviceError::NotFound => {
                count(&self.counters.corrupt, 1);
                DeviceError::Corrupt("its segment is missing".into())
            }
            DeviceError::Corrupt(why) => {
                count(&self.counters.corrupt, 1);
                DeviceError::Corrupt(why)
            }
            DeviceError::Io(why) => {
                count(&self.counters.corrupt, 1);
                if self.bad_places.add(place) {
                    self.status.out(&why);
                }
                DeviceError::Io(why)
            }
            other => other,
        }
    }

    /// See [`blobs::BlobStore::list`].
    pub(super) fn list(
        &self,
        after: Option<BlobKey>,
        until_placement: u64,
        limit: usize,
    ) -> Result<Vec<(BlobKey, BlobHeader)>, DeviceError> {
        self.status.check_readable()?;
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let rows = self
            .parts
            .index
            .scan(from, until_placement, limit.min(LIST_MAX))
            .map_err(index_failed)?;
        Ok(rows.into_iter().map(|(key, entry)| (key, entry.header)).collect())
    }

    /// See [`blobs::BlobStore::digest`].
    pub(super) fn digest(&self, placements: &RangeInclusive<u64>, policy: PolicyId) -> Result<Digest, DeviceError> {
        self.status.check_readable()?;
        let mut digest = Digest::default();
        let mut from = Bound::Included(BlobKey::first(*placements.start()));
        loop {
            let rows = self
                .parts
                .index
                .scan(from, *placements.end(), DIGEST_BATCH)
                .map_err(index_failed)?;
            let asked = rows.iter().filter(|(key, _)| key.id.policy() == policy);
            asked.for_each(|(key, _)| digest.add(key));
            match rows.last() {
                Some((last, _)) if rows.len() == DIGEST_BATCH => from = Bound::Excluded(*last),
                _ => return Ok(digest),
            }
        }
    }

    /// Bytes that all segments take on the disk, and what they may grow to: the configured capacity, or what the file system
    /// leaves.
    pub(super) fn space(&self) -> (u64, u64) {
        let used = self.books.lock().totals().used_bytes;
        let free = || {
            Ok(self
                .parts
                .disk
                .free_bytes()?
                .saturating_sub(self.options.left_free_bytes))
        };
        let room = self.room.bytes(self.parts.clock.now_ms(), used, free);
        let capacity = self.options.capacity_bytes;
        (used, capacity.map_or(room, |capacity| capacity.min(room)))
    }

    /// Whether the device serves. One whose disk hangs takes no writes as long as that lasts: nothing has failed yet, and it
    /// may all be done in the end.
    fn state(&self) -> (DeviceState, Option<String>) {
        let (state, why) = self.status.get();
        let waits = self.at_disk_since.lock().map(|since| since.elapsed());
        match waits.filter(|waits| state == DeviceState::Ok && *waits > self.options.hangs_after) {
            Some(waits) => {
                let why = format!("the disk hangs: a write has been pending for {} s", waits.as_secs());
                (DeviceState::ReadOnly, Some(why))
            }
            None if state == DeviceState::Ok && self.bad_places.any() => (state, Some(READS_FAIL.to_owned())),
            None => (state, why),
        }
    }

    /// Costs the same however much the device holds: it is asked for each chunk that a client reads or writes.
    pub(super) fn usage(&self) -> Usage {
        let (state, why) = self.state();
        let (used_bytes, capacity_bytes) = self.space();
        let (totals, segments) = {
            let mut books = self.books.lock();
            (books.totals(), books.rows().len())
        };
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let usage = Usage {
            state,
            why,
            capacity_bytes,
            used_bytes,
            live_bytes: totals.live_bytes,
            dead_bytes: totals.dead_bytes,
            blobs: totals.blobs,
            segments: segments as u64,
            blocked_segments: totals.blocked,
            syncs: read(&self.counters.syncs),
            puts: read(&self.counters.puts),
            removes: read(&self.counters.removes),
            reads: read(&self.counters.reads),
            corrupt_records: read(&self.counters.corrupt),
            torn_bytes: read(&self.counters.torn_bytes),
        };
        if !usage.is_full() {
            self.is_known_full.store(false, Ordering::Relaxed);
        }
        usage
    }
}
