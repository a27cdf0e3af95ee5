//! Writes a sparse raw or qcow2 (version 3) image in any order of offsets.
//!
//! ```text
//! qcow2: header | L1 table | L2 tables and data, in the order of first use | refcount blocks | refcount table
//! ```
//! The volume service's qcow2 layout must know all clusters beforehand, which would mean downloading a backup twice. Here the
//! tables are kept in the file, so memory does not grow with the volume.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use volume_backup::Run;

const CLUSTER: u64 = 64 << 10;
const TABLE_ENTRIES: u64 = CLUSTER / 8;
const BLOCK_REFCOUNTS: u64 = CLUSTER / 2;
const L1_OFFSET: u64 = CLUSTER;
/// In a table entry: the cluster's reference count is 1.
const COPIED: u64 = 1 << 63;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    Raw,
    Qcow2,
}

pub struct Image {
    file: File,
    format: Format,
    disk_bytes: u64,
    file_bytes: u64,
}

fn l1_entries(disk_bytes: u64) -> u64 {
    disk_bytes.div_ceil(CLUSTER * TABLE_ENTRIES)
}

impl Image {
    /// `file` is empty.
    pub fn new(file: File, format: Format, disk_bytes: u64) -> io::Result<Self> {
        let mut image = Self {
            file,
            format,
            disk_bytes,
            file_bytes: 0,
        };
        image.grow(match format {
            Format::Raw => disk_bytes,
            Format::Qcow2 => L1_OFFSET + l1_entries(disk_bytes).div_ceil(TABLE_ENTRIES) * CLUSTER,
        })?;
        Ok(image)
    }

    /// Appends a hole, and returns its offset.
    fn grow(&mut self, bytes: u64) -> io::Result<u64> {
        self.file_bytes += bytes;
        self.file.set_len(self.file_bytes)?;
        Ok(self.file_bytes - bytes)
    }

    pub fn write(&mut self, run: &Run) -> io::Result<()> {
        if self.format == Format::Raw {
            return self.fill(run.offset, run.length, run.data.as_deref());
        }
        let end = run.offset + run.length;
        for cluster in run.offset / CLUSTER..end.div_ceil(CLUSTER) {
            let start = run.offset.max(cluster * CLUSTER);
            let length = end.min((cluster + 1) * CLUSTER) - start;
            let data = run
                .data
                .as_deref()
                .map(|data| &data[(start - run.offset) as usize..][..length as usize]);
            if let Some(table) = self.follow(L1_OFFSET, cluster / TABLE_ENTRIES, data.is_some())?
                && let Some(offset) = self.follow(table, cluster % TABLE_ENTRIES, data.is_some())?
            {
                self.fill(offset + start % CLUSTER, length, data)?;
            }
        }
        Ok(())
    }

    /// The offset of the cluster that a table's entry points to.
    fn follow(&mut self, table: u64, index: u64, allocate: bool) -> io::Result<Option<u64>> {
        let mut entry = [0; 8];
        self.file.read_exact_at(&mut entry, table + index * 8)?;
        let mut offset = u64::from_be_bytes(entry) & !COPIED;
        if offset == 0 && allocate {
            offset = self.grow(CLUSTER)?;
            self.file
                .write_all_at(&(offset | COPIED).to_be_bytes(), table + index * 8)?;
        }
        Ok((offset != 0).then_some(offset))
    }

    fn fill(&self, offset: u64, length: u64, data: Option<&[u8]>) -> io::Result<()> {
        if let Some(data) = data {
            return self.file.write_all_at(data, offset);
        }
        match fallocate(
            &self.file,
            FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
            offset,
            length,
        ) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => self.file.write_all_at(&vec![0; length as usize], offset),
            result => result.map_err(io::Error::from),
        }
    }

    /// Completes and syncs the file.
    pub fn finish(mut self) -> io::Result<()> {
        if self.format == Format::Qcow2 {
            self.write_refcounts_and_header()?;
        }
        self.file.sync_all()
    }

    fn write_refcounts_and_header(&mut self) -> io::Result<()> {
        // The reference counts also count their own clusters.
        let (others, mut blocks) = (self.file_bytes / CLUSTER, 1_u64);
        while blocks * BLOCK_REFCOUNTS < others + blocks + blocks.div_ceil(TABLE_ENTRIES) {
            blocks += 1;
        }
        let table_clusters = blocks.div_ceil(TABLE_ENTRIES);
        let (first, table) = (self.grow(blocks * CLUSTER)?, self.grow(table_clusters * CLUSTER)?);
        for block in 0..blocks {
            let used = (self.file_bytes / CLUSTER - block * BLOCK_REFCOUNTS).min(BLOCK_REFCOUNTS);
            let offset = first + block * CLUSTER;
            self.file
                .write_all_at(&1_u16.to_be_bytes().repeat(used as usize), offset)?;
            self.file.write_all_at(&offset.to_be_bytes(), table + block * 8)?;
        }
        let set =
            |offset: u64, width: usize, value: u64| self.file.write_all_at(&value.to_be_bytes()[8 - width..], offset);
        set(4, 4, 3)?; // version
        set(20, 4, CLUSTER.ilog2().into())?;
        set(24, 8, self.disk_bytes)?;
        set(36, 4, l1_entries(self.disk_bytes))?;
        set(40, 8, L1_OFFSET)?;
        set(48, 8, table)?;
        set(56, 4, table_clusters)?;
        set(96, 4, 4)?; // 2^4 bits for each reference count
        set(100, 4, 104)?; // header length
        self.file.write_all_at(b"QFI\xfb", 0)
    }
}
