//! The few file operations that a device needs, as a trait, so that tests can replace the disk. The real disk is here,
//! [`super::memory_disk`] loses and tears unsynced writes, and [`super::faulty_disk`] fails on demand.
//!
//! A disk is one flat folder. Nothing here retries a failed sync (DUR-4).

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice, IoSliceMut};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use rustix::buffer::spare_capacity;
use rustix::fs::{FallocateFlags, FlockOperation, OFlags};
use rustix::io::ReadWriteFlags;

use super::direct::{AlignedBuffer, Cut, Direct, SLICES_MAX, part};

/// Shorter reads gain more from the kernel's read-ahead than from bypassing its cache.
const SERVED_DIRECT_BYTES_MIN: usize = 512 * 1024;
/// What `stat` counts blocks in, whatever the file system's are.
const STAT_BLOCK_BYTES: u64 = 512;

/// How the system says that there is no room, or none within a quota.
pub const NO_ROOM: [&str; 2] = ["No space left on device", "Disk quota exceeded"];

/// True when what the system said means that there was no room: RocksDB hands on nothing but the text.
#[must_use]
pub fn lacks_room(said: &str) -> bool {
    NO_ROOM.iter().any(|words| said.contains(words))
}

/// One folder of files.
pub trait Disk: Send + Sync + 'static {
    /// The names in the folder, in any order.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Makes a new file; one that exists is an error. It survives a power cut only after [`Disk::sync_dir`].
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens an existing file.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Removes a file. Readers that have it open keep it.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes creations and removals survive a power cut.
    fn sync_dir(&self) -> io::Result<()>;
    /// Bytes the folder's file system can still take.
    fn free_bytes(&self) -> io::Result<u64>;
    /// Takes the folder for this process until the guard is dropped; `WouldBlock` when another one has it.
    fn lock(&self, name: &str) -> io::Result<Box<dyn Send + Sync>>;
}

/// One open file.
pub trait DiskFile: Send + Sync {
    /// Length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Whether the file has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Up to `len` bytes at `offset`, fewer only at the end of the file.
    fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>>;
    /// The same for bytes that nobody is expected to want again soon: where that can be, they take no place in a cache.
    fn read_once(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        self.read_at(offset, len).map(Bytes::from)
    }
    /// The same for a client. A large range enters the cache only when it is read a second time.
    fn read_to_serve(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        self.read_at(offset, len).map(Bytes::from)
    }
    /// Exactly `len` bytes at `offset`, if they are to be had without waiting for the disk.
    fn read_cached(&self, _offset: u64, _len: usize) -> Option<Bytes> {
        None
    }
    /// Writes all slices one after the other, beginning at `offset`.
    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()>;
    /// fdatasync: returns when everything written before is on stable storage.
    fn sync(&self) -> io::Result<()>;
    /// Cuts the file.
    fn truncate(&self, len: u64) -> io::Result<()>;
    /// Gives all of these bytes their place on the disk, holes among them too, and makes the file that long. What lies there
    /// stays; the rest is zeros.
    fn reserve(&self, bytes: Range<u64>) -> io::Result<()>;
    /// Gives the place of these bytes back to the file system: they are zeros from now on, and the file stays as long as it
    /// is. `Unsupported` where the file system cannot.
    fn punch(&self, bytes: Range<u64>) -> io::Result<()>;
    /// Bytes that the file takes on the disk: fewer than it is long where it has holes.
    fn allocated(&self) -> io::Result<u64>;
}

/// A folder of the operating system's.
#[derive(Debug)]
pub struct RealDisk {
    dir: PathBuf,
    buffer: Arc<AlignedBuffer>,
}

impl RealDisk {
    /// Opens a folder, making it when it is missing (its parent must exist).
    pub fn open(dir: &Path) -> io::Result<Self> {
        match std::fs::create_dir(dir) {
            Ok(()) => sync_parent(dir)?,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        Ok(Self {
            dir: dir.to_path_buf(),
            buffer: Arc::default(),
        })
    }

    fn file(&self, file: File, path: PathBuf) -> Arc<dyn DiskFile> {
        // A read that notes its time waits for the file system's journal, which `read_cached` must not. Only a file's
        // owner may leave that out.
        let _ = rustix::fs::fcntl_setfl(&file, OFlags::NOATIME);
        Arc::new(RealFile {
            file,
            direct: Direct::new(path),
            buffer: Arc::clone(&self.buffer),
        })
    }
}

impl Disk for RealDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let names = std::fs::read_dir(&self.dir)?;
        names
            .map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.dir.join(name);
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
        Ok(self.file(file, path))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.dir.join(name);
        let writable = OpenOptions::new().read(true).write(true).open(&path);
        // A file system that was remounted read-only after an error must still be readable.
        let file = match writable {
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => File::open(&path)?,
            other => other?,
        };
        Ok(self.file(file, path))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.dir.join(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        File::open(&self.dir)?.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(&self.dir)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn Send + Sync>> {
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.dir.join(name))?;
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)?;
        Ok(Box::new(file))
    }
}

struct RealFile {
    file: File,
    direct: Direct,
    buffer: Arc<AlignedBuffer>,
}

impl DiskFile for RealFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(len);
        // The kernel fills the spare capacity directly: no zeroing, and normally one call however long the blob.
        while bytes.len() < len {
            let at = offset + bytes.len() as u64;
            let missing = len - bytes.len();
            let got = if bytes.capacity() - bytes.len() == missing {
                retry_interrupted(|| rustix::io::pread(&self.file, spare_capacity(&mut bytes), at))?
            } else {
                let mut rest = vec![0; missing];
                let got = retry_interrupted(|| rustix::io::pread(&self.file, &mut rest[..], at))?;
                bytes.extend_from_slice(&rest[..got]);
                got
            };
            if got == 0 {
                break;
            }
        }
        Ok(bytes)
    }

    fn read_once(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        match self.direct.read(offset, len)? {
            Some(bytes) => Ok(bytes),
            None => self.read_at(offset, len).map(Bytes::from),
        }
    }

    fn read_to_serve(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        // One cached page marks a range that was read before, so the kernel decides how long that is remembered.
        let mark = offset + len as u64 / 2;
        let probe = || {
            rustix::io::preadv2(
                &self.file,
                &mut [IoSliceMut::new(&mut [0])],
                mark,
                ReadWriteFlags::NOWAIT,
            )
        };
        if len < SERVED_DIRECT_BYTES_MIN || probe() != Err(rustix::io::Errno::AGAIN) {
            return self.read_at(offset, len).map(Bytes::from);
        }
        let _only_a_hint = rustix::fs::fadvise(
            &self.file,
            mark,
            std::num::NonZero::new(1),
            rustix::fs::Advice::WillNeed,
        );
        self.read_once(offset, len)
    }

    fn read_cached(&self, offset: u64, len: usize) -> Option<Bytes> {
        let mut bytes = vec![0; len];
        let room = &mut [IoSliceMut::new(&mut bytes)];
        let got = rustix::io::preadv2(&self.file, room, offset, ReadWriteFlags::NOWAIT).ok()?;
        (got == len).then(|| bytes.into())
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        let len = slices.iter().map(|slice| slice.len()).sum();
        let Some(Cut { head, middle, tail }) = Cut::of(offset, len) else {
            return write_cached(&self.file, offset, slices);
        };
        let at = |position: usize| offset + position as u64;
        write_cached(&self.file, offset, &part(slices, head))?;
        let direct = self
            .direct
            .write(&self.buffer, at(middle.start), slices, middle.clone())?;
        let rest = middle.start + direct..tail.end;
        write_cached(&self.file, at(rest.start), &part(slices, rest))
    }

    fn sync(&self) -> io::Result<()> {
        // Not even an interrupted one is tried again: the kernel reports a lost page once, then calls it clean.
        Ok(rustix::fs::fdatasync(&self.file)?)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn reserve(&self, bytes: Range<u64>) -> io::Result<()> {
        let len = bytes.end - bytes.start;
        Ok(rustix::fs::fallocate(
            &self.file,
            FallocateFlags::empty(),
            bytes.start,
            len,
        )?)
    }

    fn punch(&self, bytes: Range<u64>) -> io::Result<()> {
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        match rustix::fs::fallocate(&self.file, hole, bytes.start, bytes.end - bytes.start) {
            Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => Err(io::ErrorKind::Unsupported.into()),
            done => Ok(done?),
        }
    }

    fn allocated(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.blocks() * STAT_BLOCK_BYTES)
    }
}

/// Writes through the page cache.
fn write_cached(file: &File, mut offset: u64, slices: &[&[u8]]) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> = slices.iter().map(|slice| IoSlice::new(slice)).collect();
    let mut rest = slices.as_mut_slice();
    IoSlice::advance_slices(&mut rest, 0);
    while !rest.is_empty() {
        let now = &rest[..rest.len().min(SLICES_MAX)];
        let wrote = retry_interrupted(|| rustix::io::pwritev(file, now, offset))?;
        if wrote == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        offset += wrote as u64;
        IoSlice::advance_slices(&mut rest, wrote);
    }
    Ok(())
}

/// A new folder survives a power cut once its parent is synced.
fn sync_parent(dir: &Path) -> io::Result<()> {
    let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

/// Calls again only while a signal interrupted the call before it did anything.
fn retry_interrupted<T>(mut call: impl FnMut() -> rustix::io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(rustix::io::Errno::INTR) => {}
            other => return Ok(other?),
        }
    }
}
