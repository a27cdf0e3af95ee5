//! Computes a file's minimum length from its own tables, so that a truncated download is not accepted as an image.
//!
//! ```text
//! header --points to--> tables --point to--> further tables --point to--> data: the file must reach the last of it
//! ```
//! Tables are read as they stream by. A table stored before its pointer is missed, and only the last [`TABLES_MAX`] upcoming
//! tables are remembered. Both can only lower the result, so every complete file has at least that length.

mod iso;
mod partitions;
mod qcow2;
mod vdi;
mod vhd;
mod vhdx;
mod vmdk;

use std::collections::BTreeMap;
use std::fmt::Debug;

use crate::DiskFormat;
use crate::reader::End;

/// Tables that are waited for. Adjacent ones count as one.
const TABLES_MAX: usize = 1024;
/// A table is read in pieces of this length, which is a multiple of every entry's.
const PIECE_BYTES: u64 = 4096;
const SECTOR_BYTES: u64 = 512;

/// Finds the least length of one stream.
pub(crate) trait Length: Debug + Send {
    /// Sees the next bytes.
    fn see(&mut self, bytes: &[u8]);

    /// The length that the stream, which has ended, must have.
    fn least(&self, end: End<'_>) -> u64;
}

/// For a file of this format, if the format tells its length.
pub(crate) fn of(format: DiskFormat) -> Option<Box<dyn Length>> {
    Some(match format {
        DiskFormat::Raw => Walk::<partitions::Partitions>::boxed(),
        DiskFormat::Qcow2 => Walk::<qcow2::Qcow2>::boxed(),
        DiskFormat::Vmdk => Walk::<vmdk::Vmdk>::boxed(),
        DiskFormat::Vhd => Walk::<vhd::Vhd>::boxed(),
        DiskFormat::Vhdx => Walk::<vhdx::Vhdx>::boxed(),
        DiskFormat::Vdi => Walk::<vdi::Vdi>::boxed(),
        DiskFormat::Iso => Box::new(iso::Disc::new()),
        _ => return None,
    })
}

/// The tables of one format. It gets bytes that nobody has checked yet, so its arithmetic saturates.
trait Layout: Debug + Default + Send + 'static {
    /// Its kinds of tables.
    type Kind: Copy + Debug + PartialEq + Send;

    /// Offset, length and kind of the first table.
    const FIRST: (u64, u64, Self::Kind);

    /// Reads the piece of a table that begins `offset` bytes into it, and adds the tables that it names.
    fn read(&mut self, kind: Self::Kind, offset: u64, piece: &[u8], ahead: &mut Ahead<Self::Kind>);

    /// See [`Length::least`].
    fn least(&self, end: End<'_>) -> u64;
}

#[derive(Clone, Copy, Debug)]
struct Table<K> {
    at: u64,
    bytes: u64,
    kind: K,
}

/// The tables that are waited for, by offset.
#[derive(Debug)]
struct Ahead<K>(BTreeMap<u64, Table<K>>);

impl<K: PartialEq> Ahead<K> {
    fn add(&mut self, at: u64, bytes: u64, kind: K) {
        if let Some((_, before)) = self.0.range_mut(..at).next_back()
            && before.kind == kind
            && before.at.saturating_add(before.bytes) == at
        {
            before.bytes = before.bytes.saturating_add(bytes);
        } else if bytes > 0 {
            self.0.insert(at, Table { at, bytes, kind });
        }
        if self.0.len() > TABLES_MAX {
            self.0.pop_first();
        }
    }

    fn forget(&mut self, at: u64) {
        self.0.remove(&at);
    }

    /// Takes the first table that has not begun to pass.
    fn take_from(&mut self, position: u64) -> Option<Table<K>> {
        std::iter::from_fn(|| self.0.pop_first()).find_map(|(at, table)| (at >= position).then_some(table))
    }
}

/// Hands a layout the tables that it asks for.
#[derive(Debug)]
struct Walk<L: Layout> {
    layout: L,
    position: u64,
    current: Option<Table<L::Kind>>,
    /// Bytes of the current table that were read, and those of its next piece.
    done: u64,
    piece: Vec<u8>,
    ahead: Ahead<L::Kind>,
}

impl<L: Layout> Walk<L> {
    fn boxed() -> Box<dyn Length> {
        let (at, bytes, kind) = L::FIRST;
        Box::new(Self {
            layout: L::default(),
            position: 0,
            current: Some(Table { at, bytes, kind }),
            done: 0,
            piece: Vec::new(),
            ahead: Ahead(BTreeMap::new()),
        })
    }

    /// Takes up to `most` bytes from the front of `bytes`.
    fn pass<'a>(&mut self, bytes: &mut &'a [u8], most: u64) -> &'a [u8] {
        let (passed, rest) = bytes.split_at(most.min(bytes.len() as u64) as usize);
        *bytes = rest;
        self.position += passed.len() as u64;
        passed
    }
}

impl<L: Layout> Length for Walk<L> {
    fn see(&mut self, mut bytes: &[u8]) {
        while let Some(table) = self.current.filter(|_| !bytes.is_empty()) {
            self.pass(&mut bytes, table.at.saturating_sub(self.position));
            let length = (table.bytes - self.done).min(PIECE_BYTES);
            let passed = self.pass(&mut bytes, length - self.piece.len() as u64);
            self.piece.extend_from_slice(passed);
            if self.piece.len() as u64 == length {
                self.layout.read(table.kind, self.done, &self.piece, &mut self.ahead);
                self.piece.clear();
                self.done += length;
            }
            if self.done == table.bytes {
                (self.current, self.done) = (self.ahead.take_from(self.position), 0);
            }
        }
    }

    fn least(&self, end: End<'_>) -> u64 {
        self.layout.least(end)
    }
}

/// The entries of a table.
fn entries<const N: usize>(piece: &[u8]) -> impl Iterator<Item = [u8; N]> {
    piece.as_chunks().0.iter().copied()
}

/// What a file must have of the block that comes last in it: that may be the disk's last, which need not be filled up.
fn last_block_bytes(disk_bytes: u64, block_bytes: u64) -> u64 {
    match disk_bytes.checked_rem(block_bytes) {
        None | Some(0) => block_bytes,
        Some(rest) => rest,
    }
}

#[cfg(test)]
mod tests;
