//! An in-memory disk that tracks which writes are synced: the crash model of the device's tests. It is not part of the product.
//!
//! A power cut keeps all synced data. For unsynced data, one outcome is chosen at random: nothing survives; everything
//! survives; a prefix of the writes survives, with the last one torn at any byte; or each 4 KiB page is in any of its past
//! states, torn at any byte, and the file has any of its past lengths. Files created or removed since the last sync of the
//! folder may be missing or reappear, even if the files themselves were synced. `content` models a single file.
//!
//! A failed sync behaves like Linux's page cache: some pages have reached the disk, all are marked clean, and reads still
//! return the written data.

mod content;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use clock::Rng;
use parking_lot::Mutex;

use self::content::Content;
use super::disk::{Disk, DiskFile};

/// A folder in memory. Clones share it.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    files: BTreeMap<String, Cell>,
    /// The folder as the last sync of it left it.
    durable: BTreeMap<String, Cell>,
    /// Changing operations so far.
    ops: u64,
    /// The operation during which the power goes.
    power_cut_at: Option<u64>,
    /// Syncs that will fail.
    failing_syncs: u64,
    /// Bytes all files together may take.
    capacity: Option<u64>,
    no_holes: bool,
    locked: bool,
    /// Seeds what a failed sync leaves.
    failures: u64,
}

type Cell = Arc<Mutex<Content>>;

fn power_is_off() -> io::Error {
    io::Error::other("the power is off")
}

impl State {
    /// Counts a changing operation; `Ok(true)` when the power goes during it.
    fn tick(&mut self) -> io::Result<bool> {
        self.ops += 1;
        match self.power_cut_at {
            Some(at) if self.ops > at => Err(power_is_off()),
            Some(at) => Ok(self.ops == at),
            None => Ok(false),
        }
    }

    fn check_power(&self) -> io::Result<()> {
        match self.power_cut_at {
            Some(at) if self.ops >= at => Err(power_is_off()),
            _ => Ok(()),
        }
    }

    fn used(&self) -> u64 {
        self.files.values().map(|cell| cell.lock().taken()).sum()
    }
}

impl MemoryDisk {
    /// Changing operations (writes, syncs, creations, removals, cuts) so far.
    #[must_use]
    pub fn ops(&self) -> u64 {
        self.state.lock().ops
    }

    /// The power goes during changing operation number `at` (counted from 1); nothing works afterwards.
    pub fn cut_power_at(&self, at: u64) {
        self.state.lock().power_cut_at = Some(at);
    }

    /// The next `n` syncs of files fail.
    pub fn fail_syncs(&self, n: u64) {
        self.state.lock().failing_syncs = n;
    }

    /// From now on no place can be given back out of a file.
    pub fn refuse_holes(&self) {
        self.state.lock().no_holes = true;
    }

    /// Limits what all files together may take.
    pub fn set_capacity(&self, bytes: u64) {
        self.state.lock().capacity = Some(bytes);
    }

    /// Leaves no byte free.
    pub fn fill_up(&self) {
        let mut state = self.state.lock();
        state.capacity = Some(state.used());
    }

    /// A disk with what a power cut at this moment may have left.
    #[must_use]
    pub fn after_power_cut(&self, rng: &dyn Rng) -> Self {
        let state = self.state.lock();
        let names: BTreeSet<&String> = state.files.keys().chain(state.durable.keys()).collect();
        let mut files = BTreeMap::new();
        let keep_names = rng.u64() % 3;
        for name in names {
            let (now, durable) = (state.files.get(name), state.durable.get(name));
            let cell = match (now, durable, keep_names) {
                (Some(cell), Some(_), _) => Some(cell),
                (_, durable, 0) => durable,
                (now, _, 1) => now,
                (now, durable, _) => now.or(durable).filter(|_| rng.u64().is_multiple_of(2)),
            };
            if let Some(cell) = cell {
                let left = cell.lock().left_by_power_cut(rng);
                files.insert(name.clone(), Arc::new(Mutex::new(left)));
            }
        }
        let state = State {
            durable: files.clone(),
            files,
            capacity: state.capacity,
            no_holes: state.no_holes,
            ..State::default()
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// The names and lengths of all files.
    #[must_use]
    pub fn lengths(&self) -> BTreeMap<String, usize> {
        self.state
            .lock()
            .files
            .iter()
            .map(|(name, cell)| (name.clone(), cell.lock().now().len()))
            .collect()
    }

    /// The bytes of a file, as reads show them.
    #[must_use]
    pub fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        self.state.lock().files.get(name).map(|cell| cell.lock().now().clone())
    }

    /// Rot: changes synced bytes behind everyone's back.
    pub fn rot(&self, name: &str, change: impl Fn(&mut Vec<u8>)) {
        if let Some(cell) = self.state.lock().files.get(name) {
            cell.lock().images().for_each(change);
        }
    }

    /// Puts a file into the folder, synced.
    pub fn plant(&self, name: &str, bytes: &[u8]) {
        let cell = Arc::new(Mutex::new(Content::synced(bytes.to_vec())));
        let mut state = self.state.lock();
        state.files.insert(name.to_owned(), Arc::clone(&cell));
        state.durable.insert(name.to_owned(), cell);
    }
}

impl Disk for MemoryDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let state = self.state.lock();
        state.check_power()?;
        Ok(state.files.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state.lock();
        let cut = state.tick()?;
        if state.files.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let cell = Cell::default();
        state.files.insert(name.to_owned(), Arc::clone(&cell));
        if cut {
            Err(power_is_off())
        } else {
            Ok(Arc::new(MemoryFile {
                disk: self.clone(),
                cell,
            }))
        }
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.state.lock();
        state.check_power()?;
        let cell = state.files.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(MemoryFile {
            disk: self.clone(),
            cell: Arc::clone(cell),
        }))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        let cut = state.tick()?;
        state.files.remove(name).ok_or(io::ErrorKind::NotFound)?;
        if cut { Err(power_is_off()) } else { Ok(()) }
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.tick()? {
            return Err(power_is_off());
        }
        state.durable = state.files.clone();
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let state = self.state.lock();
        Ok(state
            .capacity
            .map_or(1 << 40, |capacity| capacity.saturating_sub(state.used())))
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

struct Unlock(MemoryDisk);

impl Drop for Unlock {
    fn drop(&mut self) {
        self.0.state.lock().locked = false;
    }
}

struct MemoryFile {
    disk: MemoryDisk,
    cell: Cell,
}

impl DiskFile for MemoryFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.cell.lock().now().len() as u64)
    }

    fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.disk.state.lock().check_power()?;
        let content = self.cell.lock();
        let bytes = content.now();
        let start = (offset as usize).min(bytes.len());
        Ok(bytes[start..(start + len).min(bytes.len())].to_vec())
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        let mut state = self.disk.state.lock();
        let cut = state.tick()?;
        let mut bytes = slices.concat();
        let offset = offset as usize;
        let grown = self.cell.lock().needs(offset..offset + bytes.len());
        let room = state
            .capacity
            .map_or(u64::MAX, |capacity| capacity.saturating_sub(state.used()));
        let full = grown > room;
        if full {
            bytes.truncate(bytes.len().saturating_sub((grown - room) as usize));
        }
        self.cell.lock().write(offset, &bytes);
        match (cut, full) {
            (true, _) => Err(power_is_off()),
            (_, true) => Err(io::ErrorKind::StorageFull.into()),
            _ => Ok(()),
        }
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.disk.state.lock();
        if state.tick()? {
            return Err(power_is_off());
        }
        let mut content = self.cell.lock();
        if state.failing_syncs > 0 {
            state.failing_syncs -= 1;
            state.failures += 1;
            content.fail_sync(&clock::SeededRng::new(state.failures));
            return Err(io::Error::other("input/output error"));
        }
        content.sync();
        Ok(())
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        let mut state = self.disk.state.lock();
        let cut = state.tick()?;
        self.cell.lock().truncate(len as usize);
        if cut { Err(power_is_off()) } else { Ok(()) }
    }

    fn reserve(&self, bytes: Range<u64>) -> io::Result<()> {
        let mut state = self.disk.state.lock();
        let cut = state.tick()?;
        let bytes = bytes.start as usize..bytes.end as usize;
        let grown = self.cell.lock().needs(bytes.clone());
        let room = state
            .capacity
            .map_or(u64::MAX, |capacity| capacity.saturating_sub(state.used()));
        if grown > room {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.cell.lock().reserve(bytes);
        if cut { Err(power_is_off()) } else { Ok(()) }
    }

    fn punch(&self, bytes: Range<u64>) -> io::Result<()> {
        let mut state = self.disk.state.lock();
        if state.no_holes {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let cut = state.tick()?;
        self.cell.lock().punch(bytes.start as usize..bytes.end as usize);
        if cut { Err(power_is_off()) } else { Ok(()) }
    }

    fn allocated(&self) -> io::Result<u64> {
        Ok(self.cell.lock().taken())
    }
}
