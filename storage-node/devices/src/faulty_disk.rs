//! A wrapper that makes any disk slow or fail on demand, for tests and for measuring the cost of slow syncs.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use super::disk::{Disk, DiskFile};

/// The faults of one disk; shared with the test that turns them on and off.
#[derive(Debug, Default)]
pub struct DiskFaults {
    /// Every sync of a file takes at least this many microseconds longer.
    pub sync_delay_us: AtomicU64,
    /// Syncs of files fail.
    pub fail_syncs: AtomicBool,
    /// Writes fail with an I/O error.
    pub fail_writes: AtomicBool,
    /// Writes find no space.
    pub no_space: AtomicBool,
    /// Reads fail with an I/O error.
    pub fail_reads: AtomicBool,
    /// One place that never reads, as a bad sector does: a file and an offset in it. All else can be read.
    pub bad_place: Mutex<Option<(String, u64)>>,
    /// No place can be given back to the file system.
    pub no_holes: AtomicBool,
    /// Syncs do not return while somebody else holds this.
    pub hang: Mutex<()>,
    /// The same for reads of what is cached.
    pub hang_cached_reads: Mutex<()>,
    /// Reads of what is cached that were begun.
    pub cached_reads: AtomicU64,
    /// Syncs begun, failed ones included.
    pub syncs: AtomicU64,
}

/// A disk with [`DiskFaults`].
pub struct FaultyDisk {
    inner: Arc<dyn Disk>,
    faults: Arc<DiskFaults>,
}

impl FaultyDisk {
    /// Wraps a disk.
    #[must_use]
    pub fn new(inner: Arc<dyn Disk>, faults: Arc<DiskFaults>) -> Self {
        Self { inner, faults }
    }

    fn wrap(&self, name: &str, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(FaultyFile {
            name: name.to_owned(),
            inner: file,
            faults: Arc::clone(&self.faults),
        })
    }
}

impl Disk for FaultyDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(name, self.inner.create(name)?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(name, self.inner.open(name)?))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.inner.sync_dir()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.inner.free_bytes()
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn Send + Sync>> {
        self.inner.lock(name)
    }
}

struct FaultyFile {
    name: String,
    inner: Arc<dyn DiskFile>,
    faults: Arc<DiskFaults>,
}

fn io_error() -> io::Error {
    io::Error::other("input/output error")
}

impl DiskFile for FaultyFile {
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let bad_place = self.faults.bad_place.lock().clone();
        let met = bad_place.is_some_and(|(name, at)| name == self.name && (offset..offset + len as u64).contains(&at));
        if met || self.faults.fail_reads.load(Ordering::Relaxed) {
            return Err(io_error());
        }
        self.inner.read_at(offset, len)
    }

    fn read_cached(&self, offset: u64, len: usize) -> Option<Bytes> {
        self.faults.cached_reads.fetch_add(1, Ordering::Relaxed);
        drop(self.faults.hang_cached_reads.lock());
        let fails = self.faults.fail_reads.load(Ordering::Relaxed) || self.faults.bad_place.lock().is_some();
        self.inner.read_cached(offset, len).filter(|_| !fails)
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        if self.faults.fail_writes.load(Ordering::Relaxed) {
            return Err(io_error());
        }
        if self.faults.no_space.load(Ordering::Relaxed) {
            // A full disk takes the beginning.
            self.inner.write_at(offset, &slices[..slices.len() / 2])?;
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.inner.write_at(offset, slices)
    }

    fn sync(&self) -> io::Result<()> {
        self.faults.syncs.fetch_add(1, Ordering::Relaxed);
        let delay = self.faults.sync_delay_us.load(Ordering::Relaxed);
        if delay > 0 {
            std::thread::sleep(Duration::from_micros(delay));
        }
        drop(self.faults.hang.lock());
        if self.faults.fail_syncs.load(Ordering::Relaxed) {
            return Err(io_error());
        }
        self.inner.sync()
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.inner.truncate(len)
    }

    fn reserve(&self, bytes: Range<u64>) -> io::Result<()> {
        self.inner.reserve(bytes)
    }

    fn punch(&self, bytes: Range<u64>) -> io::Result<()> {
        if self.faults.no_holes.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        self.inner.punch(bytes)
    }

    fn allocated(&self) -> io::Result<u64> {
        self.inner.allocated()
    }
}
