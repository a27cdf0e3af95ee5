//! An in-memory disk with a simulated page cache. Writes are visible at once, but a power cut can lose or tear those that were
//! not synced.
//!
//! A failed sync behaves as on Linux: only some writes reach the disk, but all are marked clean. Reads still return them, and
//! no later sync writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use devices::{Disk, DiskFile};
use parking_lot::Mutex;

use crate::rng::SimRng;

/// What a disk reads at once, and gives back at once.
const BLOCK: usize = 4096;
/// How many thousandths of the reads find their bytes in memory.
pub(crate) const CACHED_PERMILLE: u64 = 800;

/// One folder of files; clones share it.
#[derive(Clone)]
pub(crate) struct SimDisk {
    state: Arc<Mutex<State>>,
    rng: SimRng,
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimDisk")
    }
}

#[derive(Default)]
struct State {
    files: BTreeMap<String, Cell>,
    /// The folder as the last sync of it left it.
    durable: BTreeMap<String, Cell>,
    faults: DiskFaults,
    locked: bool,
    /// A place that never reads, whatever else becomes of the disk: in this file, in this block.
    bad: Option<(Cell, usize)>,
}

/// What is wrong with a disk at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskFaults {
    /// Writes fail.
    pub(crate) fail_writes: bool,
    /// Syncs fail.
    pub(crate) fail_syncs: bool,
    /// Reads fail.
    pub(crate) fail_reads: bool,
    /// Bytes all files together may have.
    pub(crate) capacity: Option<u64>,
}

type Cell = Arc<Mutex<Content>>;

#[derive(Default)]
struct Content {
    durable: Vec<u8>,
    now: Vec<u8>,
    pending: Vec<Change>,
    /// Blocks without a place on the disk.
    holes: BTreeSet<usize>,
}

#[derive(Clone)]
enum Change {
    Write(usize, Vec<u8>),
    Length(usize),
}

impl Change {
    fn make(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Write(offset, new) => {
                let end = offset + new.len();
                if bytes.len() < end {
                    bytes.resize(end, 0);
                }
                bytes[*offset..end].copy_from_slice(new);
            }
            Self::Length(length) => bytes.resize(*length, 0),
        }
    }

    /// The change cut off at some byte.
    fn torn(&self, rng: &SimRng) -> Self {
        match self {
            Self::Write(offset, new) => {
                let kept = rng.below(new.len() as u64 + 1) as usize;
                Self::Write(*offset, new[..kept].to_vec())
            }
            Self::Length(length) => Self::Length(*length),
        }
    }
}

impl Content {
    fn change(&mut self, change: Change) {
        change.make(&mut self.now);
        let (now, length) = (&change, self.now.len());
        self.holes.retain(|block| match now {
            Change::Write(offset, new) => block * BLOCK >= offset + new.len() || (block + 1) * BLOCK <= *offset,
            Change::Length(_) => (block + 1) * BLOCK <= length,
        });
        self.pending.push(change);
    }

    /// Bytes that the file takes on the disk.
    fn taken(&self) -> u64 {
        (self.now.len() - self.holes.len() * BLOCK) as u64
    }

    fn sync(&mut self) {
        let Self { durable, pending, .. } = self;
        pending.drain(..).for_each(|change| change.make(durable));
    }

    fn fail_sync(&mut self, rng: &SimRng) {
        let Self { durable, pending, .. } = self;
        let reached = pending.drain(..).filter(|_| rng.chance(500));
        reached.for_each(|change| change.make(durable));
    }

    fn power_cut(&mut self, rng: &SimRng) {
        let pending = std::mem::take(&mut self.pending);
        match rng.below(4) {
            0 => {}
            1 => pending.iter().for_each(|change| change.make(&mut self.durable)),
            2 => {
                let whole = rng.below(pending.len() as u64 + 1) as usize;
                pending[..whole]
                    .iter()
                    .for_each(|change| change.make(&mut self.durable));
                if let Some(last) = pending.get(whole) {
                    last.torn(rng).make(&mut self.durable);
                }
            }
            // In any order, each whole, torn or not at all.
            _ => {
                for change in &pending {
                    match rng.below(3) {
                        0 => change.make(&mut self.durable),
                        1 => change.torn(rng).make(&mut self.durable),
                        _ => {}
                    }
                }
            }
        }
        self.now = self.durable.clone();
        let now = &self.now;
        self.holes.retain(|block| {
            let bytes = now.get(block * BLOCK..(block + 1) * BLOCK);
            bytes.is_some_and(|bytes| bytes.iter().all(|byte| *byte == 0))
        });
    }
}

/// What a disk reads at once.
const SECTOR: usize = 4096;
/// The system's number for a file system without room.
const ENOSPC: i32 = 28;

fn no_room() -> io::Error {
    io::Error::from_raw_os_error(ENOSPC)
}

fn failed() -> io::Error {
    io::Error::other("input/output error")
}

impl SimDisk {
    pub(crate) fn new(rng: SimRng) -> Self {
        Self {
            state: Arc::default(),
            rng,
        }
    }

    pub(crate) fn set_faults(&self, faults: DiskFaults) {
        self.state.lock().faults = faults;
    }

    pub(crate) fn faults(&self) -> DiskFaults {
        self.state.lock().faults
    }

    /// The process that used the disk is gone.
    pub(crate) fn unlock(&self) {
        self.state.lock().locked = false;
    }

    /// The power goes: what was not synced is lost, kept or torn.
    pub(crate) fn power_cut(&self) {
        let mut state = self.state.lock();
        state.locked = false;
        let rng = &self.rng;
        let names = rng.below(3);
        let all: Vec<String> = state.files.keys().chain(state.durable.keys()).cloned().collect();
        let mut files = BTreeMap::new();
        for name in all {
            let (now, durable) = (state.files.get(&name), state.durable.get(&name));
            let kept = match (now, durable, names) {
                (Some(cell), Some(_), _) => Some(cell),
                (_, durable, 0) => durable,
                (now, _, 1) => now,
                (now, durable, _) => now.or(durable).filter(|_| rng.chance(500)),
            };
            if let Some(cell) = kept {
                files.insert(name, Arc::clone(cell));
            }
        }
        files.values().for_each(|cell| cell.lock().power_cut(rng));
        state.durable = files.clone();
        state.files = files;
    }

    /// Everything is gone.
    pub(crate) fn wipe(&self) {
        *self.state.lock() = State::default();
    }

    /// One place of what lies on the disk never reads again; says where, unless there is nothing.
    pub(crate) fn spoil_a_place(&self) -> Option<String> {
        let mut state = self.state.lock();
        let names: Vec<&String> = state.files.keys().collect();
        let name = (*self.rng.pick(&names)?).clone();
        let cell = Arc::clone(state.files.get(&name)?);
        let sectors = cell.lock().durable.len().div_ceil(SECTOR);
        let sector = self.rng.below(sectors as u64) as usize;
        state.bad = Some((cell, sector));
        Some(format!("{name} sector {sector}"))
    }

    /// Whether a write and a sync would work now.
    pub(crate) fn probe(&self) -> io::Result<()> {
        let state = self.state.lock();
        if state.faults.fail_writes || state.faults.fail_syncs {
            return Err(failed());
        }
        if state.room() < SECTOR as u64 {
            return Err(no_room());
        }
        Ok(())
    }

    /// Flips one bit of what lies on the disk; says where, unless there is nothing.
    pub(crate) fn flip_a_bit(&self) -> Option<String> {
        let state = self.state.lock();
        let names: Vec<&String> = state.files.keys().collect();
        let name = (*self.rng.pick(&names)?).clone();
        let mut content = state.files.get(&name)?.lock();
        let at = self.rng.below(content.durable.len() as u64) as usize;
        let bit = 1 << self.rng.below(8);
        *content.durable.get_mut(at)? ^= bit;
        // Only what is clean in the cache would be read from the disk again; the rest is flipped when it is.
        if content.pending.is_empty() && at < content.now.len() {
            content.now[at] ^= bit;
        }
        Some(format!("{name} byte {at}"))
    }
}

impl State {
    fn used(&self) -> u64 {
        self.files.values().map(|cell| cell.lock().taken()).sum()
    }

    fn room(&self) -> u64 {
        self.faults
            .capacity
            .map_or(u64::MAX, |capacity| capacity.saturating_sub(self.used()))
    }
}

impl Disk for SimDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.state.lock().files.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state.lock();
        if state.faults.fail_writes {
            return Err(failed());
        }
        if state.files.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let cell = Cell::default();
        state.files.insert(name.to_owned(), Arc::clone(&cell));
        Ok(Arc::new(SimFile {
            disk: self.clone(),
            cell,
        }))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.state.lock();
        let cell = state.files.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(SimFile {
            disk: self.clone(),
            cell: Arc::clone(cell),
        }))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.files.remove(name).map(drop).ok_or(io::ErrorKind::NotFound.into())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.faults.fail_syncs {
            return Err(failed());
        }
        state.durable = state.files.clone();
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.state.lock().room().min(1 << 40))
    }

    fn lock(&self, _name: &str) -> io::Result<Box<dyn Send + Sync>> {
        let mut state = self.state.lock();
        if state.locked {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        state.locked = true;
        Ok(Box::new(Unlock(self.clone())))
    }
}

struct Unlock(SimDisk);

impl Drop for Unlock {
    fn drop(&mut self) {
        self.0.unlock();
    }
}

struct SimFile {
    disk: SimDisk,
    cell: Cell,
}

impl SimFile {
    /// Whether a read would touch the place that never reads.
    fn is_bad(&self, offset: usize, len: usize) -> bool {
        let state = self.disk.state.lock();
        let bad = state.bad.as_ref().filter(|(cell, _)| Arc::ptr_eq(cell, &self.cell));
        bad.is_some_and(|(_, sector)| offset < (sector + 1) * SECTOR && offset + len > sector * SECTOR)
    }
}

impl DiskFile for SimFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.cell.lock().now.len() as u64)
    }

    fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        if self.disk.faults().fail_reads || self.is_bad(offset as usize, len) {
            return Err(failed());
        }
        let content = self.cell.lock();
        let start = (offset as usize).min(content.now.len());
        Ok(content.now[start..(start + len).min(content.now.len())].to_vec())
    }

    fn read_cached(&self, offset: u64, len: usize) -> Option<Bytes> {
        let bytes = self.read_at(offset, len).ok()?;
        (bytes.len() == len && self.disk.rng.chance(CACHED_PERMILLE)).then(|| bytes.into())
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        let state = self.disk.state.lock();
        if state.faults.fail_writes {
            return Err(failed());
        }
        let (mut bytes, offset) = (slices.concat(), offset as usize);
        let grown = (offset + bytes.len()).saturating_sub(self.cell.lock().now.len());
        let room = usize::try_from(state.room()).unwrap_or(usize::MAX);
        let full = grown > room;
        if full {
            // A full disk takes the beginning.
            bytes.truncate(bytes.len() - (grown - room).min(bytes.len()));
        }
        self.cell.lock().change(Change::Write(offset, bytes));
        if full {
            return Err(no_room());
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let fails = self.disk.faults().fail_syncs;
        let mut content = self.cell.lock();
        if fails {
            content.fail_sync(&self.disk.rng);
            return Err(failed());
        }
        content.sync();
        Ok(())
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        if self.disk.faults().fail_writes {
            return Err(failed());
        }
        self.cell.lock().change(Change::Length(len as usize));
        Ok(())
    }

    fn reserve(&self, bytes: Range<u64>) -> io::Result<()> {
        let state = self.disk.state.lock();
        let (start, end) = (bytes.start as usize, bytes.end as usize);
        let blocks = start / BLOCK..end.div_ceil(BLOCK);
        let grown = {
            let content = self.cell.lock();
            let filled = content.holes.range(blocks.clone()).count() * BLOCK;
            (end.saturating_sub(content.now.len()) + filled) as u64
        };
        if grown > state.room() {
            return Err(no_room());
        }
        let mut content = self.cell.lock();
        if end > content.now.len() {
            content.change(Change::Length(end));
        }
        content.holes.retain(|block| !blocks.contains(block));
        Ok(())
    }

    fn punch(&self, bytes: Range<u64>) -> io::Result<()> {
        let mut content = self.cell.lock();
        let (start, end) = (bytes.start as usize, (bytes.end as usize).min(content.now.len()));
        content.change(Change::Write(start, vec![0; end.saturating_sub(start)]));
        content.holes.extend(start.div_ceil(BLOCK)..end / BLOCK);
        Ok(())
    }

    fn allocated(&self) -> io::Result<u64> {
        Ok(self.cell.lock().taken())
    }
}
