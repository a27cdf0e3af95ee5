//! Direct I/O: large appends, large maintenance reads and a client's first large read bypass the page cache.
//!
//! A chunk is rarely read right after it is written, so caching it only adds cost: a fresh page for every 4 KiB and, in a VM, a
//! page fault on the host for each. On two cores, PUTs of 64 MiB reach 277 MiB/s with direct I/O, for a third of the CPU, and
//! 148 MiB/s through the cache. In exchange, the first read of a chunk goes to the disk. A large write is split into three
//! parts:
//!
//! ```text
//!      offset                                      end
//! ------|------|--------------------------------|---|------
//!         head   middle: whole blocks, O_DIRECT  tail
//!         cached                                 cached
//! ```
//! Blocks that are also aligned in memory ([`blobs::PayloadBuffer`]) are written from there; the others go through one aligned
//! buffer. No byte is written twice. A direct write guarantees no more than a cached one: it is durable only after the next
//! sync (DUR-4). If the file system refuses direct I/O, the whole write goes through the cache.
//!
//! Data that repair, scrub and reclaim read is not needed again soon either, and caching it would evict data that clients read.
//! These reads fetch the whole blocks that cover the requested range.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use rustix::fs::OFlags;

/// Offsets, lengths and addresses of direct writes are multiples of this, so no page of that size is shared between a direct
/// and a cached write.
pub(super) const BLOCK_BYTES: usize = blobs::ALIGNMENT_BYTES;
/// The most slices one vectored write may carry (Linux' IOV_MAX).
pub(super) const SLICES_MAX: usize = 1024;
/// Shorter writes go through the page cache: there one write is cheaper than three.
pub(super) const DIRECT_BYTES_MIN: usize = 128 * 1024;
/// Bytes of the buffer for what is not aligned (MEM-1: one per open folder).
const BUFFER_BYTES: usize = 1024 * 1024;

/// The memory that direct writes of one folder copy into.
#[derive(Debug, Default)]
pub(super) struct AlignedBuffer(Mutex<Vec<u8>>);

/// The second, direct door to a file.
#[derive(Debug)]
pub(super) struct Direct {
    path: PathBuf,
    file: OnceLock<Option<File>>,
    /// The file system opened the file so, but then did not write.
    refused: AtomicBool,
}

/// A write, cut.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cut {
    pub(super) head: Range<usize>,
    pub(super) middle: Range<usize>,
    pub(super) tail: Range<usize>,
}

impl Cut {
    /// Cuts `len` bytes that go to `offset`; `None` when they are too few.
    pub(super) fn of(offset: u64, len: usize) -> Option<Self> {
        if len < DIRECT_BYTES_MIN {
            return None;
        }
        let start = usize::try_from(offset.next_multiple_of(BLOCK_BYTES as u64) - offset).ok()?;
        let whole_blocks = (len - start) / BLOCK_BYTES * BLOCK_BYTES;
        let end = start + whole_blocks;
        Some(Self {
            head: 0..start,
            middle: start..end,
            tail: end..len,
        })
    }
}

impl Direct {
    /// For the file at `path`, which is opened again only when something large is written.
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            file: OnceLock::new(),
            refused: AtomicBool::new(false),
        }
    }

    fn file(&self) -> Option<&File> {
        let open = || {
            let mut options = OpenOptions::new();
            options
                .read(true)
                .write(true)
                .custom_flags(OFlags::DIRECT.bits().cast_signed());
            options.open(&self.path).ok()
        };
        let file = self.file.get_or_init(open).as_ref();
        file.filter(|_| !self.refused.load(Ordering::Relaxed))
    }

    /// Writes `range` of the concatenated `slices`, whose first byte goes to `offset`. Offset and range are whole
    /// blocks. Returns how many bytes of it were written before the file system refused to write so.
    pub(super) fn write(
        &self,
        buffer: &AlignedBuffer,
        offset: u64,
        slices: &[&[u8]],
        range: Range<usize>,
    ) -> io::Result<usize> {
        let Some(file) = self.file() else { return Ok(0) };
        let mut buffer = buffer.0.lock();
        buffer.resize(BUFFER_BYTES + BLOCK_BYTES, 0);
        let aligned = buffer.as_ptr().align_offset(BLOCK_BYTES).min(BLOCK_BYTES);
        let buffer = &mut buffer[aligned..aligned + BUFFER_BYTES];
        let slices = part(slices, range);
        let mut source = Source::new(&slices);
        let mut done = 0;
        while done < source.len {
            let mut blocks = source.next_blocks(buffer);
            if let Blocks::Refused = write_blocks(file, offset + done as u64, &mut blocks)? {
                self.refused.store(true, Ordering::Relaxed);
                break;
            }
            done = source.at;
        }
        Ok(done)
    }

    /// Reads `len` bytes at `offset`, fewer only at the end of the file; `None` when they are too few, or the file system
    /// refuses.
    pub(super) fn read(&self, offset: u64, len: usize) -> io::Result<Option<Bytes>> {
        if len < DIRECT_BYTES_MIN {
            return Ok(None);
        }
        let Some(file) = self.file() else { return Ok(None) };
        let block = BLOCK_BYTES as u64;
        let start = offset / block * block;
        let skip = (offset - start) as usize;
        let whole = (skip + len).next_multiple_of(BLOCK_BYTES);
        let mut bytes = vec![0; whole + BLOCK_BYTES];
        let aligned = bytes.as_ptr().align_offset(BLOCK_BYTES).min(BLOCK_BYTES);
        let Some(got) = read_blocks(file, start, &mut bytes[aligned..aligned + whole])? else {
            self.refused.store(true, Ordering::Relaxed);
            return Ok(None);
        };
        let wanted = got.saturating_sub(skip).min(len);
        let from = aligned + skip.min(got);
        Ok(Some(Bytes::from(bytes).slice(from..from + wanted)))
    }
}

/// Reads up to the end of the blocks or of the file; `None` where the file system refuses to read so.
fn read_blocks(file: &File, offset: u64, blocks: &mut [u8]) -> io::Result<Option<usize>> {
    let mut done = 0;
    while done < blocks.len() {
        match rustix::io::pread(file, &mut blocks[done..], offset + done as u64) {
            Ok(0) => break,
            Ok(got) => done += got,
            Err(rustix::io::Errno::INTR) => continue,
            Err(rustix::io::Errno::INVAL | rustix::io::Errno::OPNOTSUPP) => return Ok(None),
            Err(error) => return Err(error.into()),
        }
        // Only the end of the file is no whole block.
        if !done.is_multiple_of(BLOCK_BYTES) {
            break;
        }
    }
    Ok(Some(done))
}

enum Blocks {
    Written,
    /// Some of it may be written; all of it has to be written again another way.
    Refused,
}

fn write_blocks(file: &File, mut offset: u64, mut blocks: &mut [IoSlice<'_>]) -> io::Result<Blocks> {
    while !blocks.is_empty() {
        match rustix::io::pwritev(file, blocks, offset) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            // The rest of a write that ended inside a block is no longer aligned.
            Ok(wrote) if !wrote.is_multiple_of(BLOCK_BYTES) => return Ok(Blocks::Refused),
            Ok(wrote) => {
                offset += wrote as u64;
                IoSlice::advance_slices(&mut blocks, wrote);
            }
            Err(rustix::io::Errno::INTR) => {}
            Err(rustix::io::Errno::INVAL | rustix::io::Errno::OPNOTSUPP) => return Ok(Blocks::Refused),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(Blocks::Written)
}

/// The whole blocks in the concatenation of `slices` that are aligned in memory, where there are enough in a row.
fn aligned_runs(slices: &[&[u8]]) -> VecDeque<Range<usize>> {
    let mut runs = VecDeque::new();
    let mut at = 0_usize;
    for slice in slices {
        let run = at.next_multiple_of(BLOCK_BYTES)..(at + slice.len()) / BLOCK_BYTES * BLOCK_BYTES;
        if run.len() >= DIRECT_BYTES_MIN && slice.as_ptr().addr() % BLOCK_BYTES == at % BLOCK_BYTES {
            runs.push_back(run);
        }
        at += slice.len();
    }
    runs
}

/// Gives out the concatenation of slices, which is whole blocks long, front to back in aligned memory.
struct Source<'a> {
    slices: &'a [&'a [u8]],
    /// What is left of the slice before `slices`.
    rest: &'a [u8],
    /// What lies ahead that needs no copy.
    aligned: VecDeque<Range<usize>>,
    /// Bytes given out.
    at: usize,
    len: usize,
}

impl<'a> Source<'a> {
    fn new(slices: &'a [&'a [u8]]) -> Self {
        Self {
            slices,
            rest: &[],
            aligned: aligned_runs(slices),
            at: 0,
            len: slices.iter().map(|slice| slice.len()).sum(),
        }
    }

    /// The next blocks, as many as one call can write. Those that need a copy lie in `buffer`.
    fn next_blocks<'b>(&mut self, mut buffer: &'b mut [u8]) -> Vec<IoSlice<'b>>
    where
        'a: 'b,
    {
        let mut blocks = Vec::new();
        while self.at < self.len && !buffer.is_empty() && blocks.len() < SLICES_MAX {
            let next = self.aligned.front().cloned().unwrap_or(self.len..self.len);
            let run = if next.start == self.at {
                self.aligned.pop_front();
                self.refill();
                let (run, rest) = self.rest.split_at(next.len());
                self.rest = rest;
                run
            } else {
                let len = buffer.len().min(next.start - self.at);
                let (run, rest) = std::mem::take(&mut buffer).split_at_mut(len);
                buffer = rest;
                self.fill(run);
                run
            };
            self.at += run.len();
            blocks.push(IoSlice::new(run));
        }
        blocks
    }

    fn refill(&mut self) -> bool {
        while self.rest.is_empty() {
            let Some((first, others)) = self.slices.split_first() else {
                return false;
            };
            (self.rest, self.slices) = (first, others);
        }
        true
    }

    fn fill(&mut self, mut buffer: &mut [u8]) {
        while !buffer.is_empty() && self.refill() {
            let take = buffer.len().min(self.rest.len());
            let (now, later) = self.rest.split_at(take);
            buffer[..take].copy_from_slice(now);
            self.rest = later;
            buffer = &mut buffer[take..];
        }
    }
}

/// The parts of `slices` that make up `range` of their concatenation.
pub(super) fn part<'a>(slices: &[&'a [u8]], range: Range<usize>) -> Vec<&'a [u8]> {
    let mut parts = Vec::new();
    let mut at = 0;
    for slice in slices {
        let start = range.start.clamp(at, at + slice.len()) - at;
        let end = range.end.clamp(at, at + slice.len()) - at;
        if start < end {
            parts.push(&slice[start..end]);
        }
        at += slice.len();
    }
    parts
}

#[cfg(test)]
mod tests;
