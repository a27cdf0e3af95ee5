//! qcow2: the L1 table points to L2 tables, which point to the data clusters.
//!
//! As in `qemu-img check`, it is enough that the last cluster begins within the file. A crash can leave reference counts for
//! clusters that were never written. So the counts are used only if L2 tables were missed, which happens once a resize has moved
//! the L1 table after them.

use super::{Ahead, Layout, SECTOR_BYTES, entries};
use crate::fields::Fields;
use crate::qcow2::header::{Header, LONG_HEADER_BYTES};
use crate::reader::End;

/// Bits 9 to 55 of an entry.
const OFFSET: u64 = 0x00ff_ffff_ffff_fe00;
const COMPRESSED_BIT: u32 = 62;
/// The cluster reads as zeros, wherever it lies.
const ZERO: u64 = 1;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Header,
    L1,
    L2,
    RefcountTable,
    /// With its place in the refcount table.
    RefcountBlock(u64),
    /// Where QEMU keeps the first refcount block, also after preallocation has moved the refcount table behind it.
    ThirdCluster,
}

#[derive(Debug, Default)]
pub(super) struct Qcow2 {
    header: Option<Header>,
    /// The least length by the tables, and by the reference counts.
    mapped: u64,
    counted: u64,
    /// The same by the third cluster, should that turn out to be the first refcount block.
    counted_by_third: u64,
    l2_bytes_unseen: u64,
}

impl Layout for Qcow2 {
    type Kind = Kind;

    const FIRST: (u64, u64, Kind) = (0, LONG_HEADER_BYTES as u64, Kind::Header);

    fn read(&mut self, kind: Kind, offset: u64, piece: &[u8], ahead: &mut Ahead<Kind>) {
        let Some(header) = self.header else {
            return self.read_header(piece, ahead);
        };
        let cluster = header.cluster_bytes();
        let places = entries(piece).map(|entry| u64::from_be_bytes(entry) & OFFSET);
        let named = (offset / 8..).zip(places).filter(|(_, at)| *at != 0);
        match kind {
            Kind::Header => {}
            Kind::L1 => {
                for (_, at) in named {
                    self.mapped = self.mapped.max(at + 1);
                    self.l2_bytes_unseen += cluster;
                    ahead.add(at, cluster, Kind::L2);
                }
            }
            Kind::L2 => {
                self.l2_bytes_unseen = self.l2_bytes_unseen.saturating_sub(piece.len() as u64);
                let entries = piece.chunks_exact(if header.has_subclusters() { 16 } else { 8 });
                self.mapped = entries.map(|entry| reach(&header, entry)).fold(self.mapped, u64::max);
            }
            Kind::RefcountTable => {
                for (place, at) in named {
                    self.mapped = self.mapped.max(at + 1);
                    if (place, at) == (0, 2 * cluster) {
                        self.counted = self.counted.max(self.counted_by_third);
                    }
                    ahead.add(at, cluster, Kind::RefcountBlock(place));
                }
            }
            Kind::RefcountBlock(place) => {
                self.counted = self.counted.max(counted(&header, place * cluster + offset, piece))
            }
            Kind::ThirdCluster => self.counted_by_third = self.counted_by_third.max(counted(&header, offset, piece)),
        }
    }

    fn least(&self, _: End<'_>) -> u64 {
        match self.l2_bytes_unseen {
            0 => self.mapped,
            _ => self.mapped.max(self.counted),
        }
    }
}

impl Qcow2 {
    fn read_header(&mut self, piece: &[u8], ahead: &mut Ahead<Kind>) {
        let mut fields = Fields(piece);
        fields.skip(4);
        let version = fields.be32();
        let header = Header::read(version, fields.0);
        if header.check().is_ok() {
            ahead.add(2 * header.cluster_bytes(), header.cluster_bytes(), Kind::ThirdCluster);
            for (table, kind) in [(header.l1(), Kind::L1), (header.refcounts(), Kind::RefcountTable)] {
                ahead.add(table.offset, table.bytes, kind);
            }
            self.header = Some(header);
        }
    }
}

/// The length that reference counts ask of the file, which begin `offset` bytes into all counts.
fn counted(header: &Header, offset: u64, counts: &[u8]) -> u64 {
    counts.iter().rposition(|byte| *byte != 0).map_or(0, |last| {
        let index = ((offset + last as u64) * 8) >> header.refcount_order;
        index.saturating_mul(header.cluster_bytes()).saturating_add(1)
    })
}

/// The length that an entry of an L2 table asks of the file.
fn reach(header: &Header, entry: &[u8]) -> u64 {
    let mut fields = Fields(entry);
    let entry = fields.be64();
    if entry >> COMPRESSED_BIT & 1 == 1 {
        let count_bits = header.cluster_bits - 8;
        let offset_bits = COMPRESSED_BIT - count_bits;
        let at = entry & ((1 << offset_bits) - 1);
        // Sectors after the first. The last one is filled only in part, and a writer may have rounded up.
        let more = entry >> offset_bits & ((1 << count_bits) - 1);
        return at + 1 + more.saturating_sub(2) * SECTOR_BYTES;
    }
    // The second half of a long entry has a bit for each subcluster that reads as zeros, then for each with data.
    fields.skip(4);
    let has_data = match header.has_subclusters() {
        true => fields.be32() != 0,
        false => entry & ZERO == 0,
    };
    if has_data { (entry & OFFSET) + 1 } else { 0 }
}
