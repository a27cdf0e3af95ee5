//! VMDK: the grain directory points to grain tables, which point to the grains. A file with its directory at the end has a footer
//! instead, which [`crate::vmdk`] checks.

use super::{Ahead, Layout, SECTOR_BYTES, entries, last_block_bytes};
use crate::fields::Fields;
use crate::reader::End;

const COMPRESSED: u32 = 1 << 16;
/// What precedes a compressed grain: its sector on the disk 8, its length 4.
const MARKER_BYTES: u64 = 12;
const ENTRY_BYTES: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Header,
    Directory,
    Table,
    Marker,
}

#[derive(Debug, Default)]
pub(super) struct Vmdk {
    is_compressed: bool,
    table_bytes: u64,
    /// The grain that comes last in the file.
    grain_at: u64,
    grain_bytes: u64,
    tables_end: u64,
}

impl Layout for Vmdk {
    type Kind = Kind;

    const FIRST: (u64, u64, Kind) = (0, 64, Kind::Header);

    fn read(&mut self, kind: Kind, _: u64, piece: &[u8], ahead: &mut Ahead<Kind>) {
        // 0 stands for nothing, and 1 for zeros.
        let sectors = entries(piece).map(u32::from_le_bytes).filter(|sector| *sector > 1);
        let places = sectors.map(|sector| u64::from(sector) * SECTOR_BYTES);
        match kind {
            Kind::Header => self.read_header(piece, ahead),
            Kind::Directory => places.for_each(|at| self.expect(at, self.table_bytes, Kind::Table, ahead)),
            Kind::Table => {
                let Some(at) = places.max().filter(|at| *at > self.grain_at) else {
                    return;
                };
                if self.is_compressed {
                    ahead.forget(self.grain_at);
                    ahead.add(at, MARKER_BYTES, Kind::Marker);
                }
                self.grain_at = at;
            }
            Kind::Marker => {
                let mut fields = Fields(piece);
                fields.skip(8);
                let end = self.grain_at + MARKER_BYTES + u64::from(fields.le32());
                self.tables_end = self.tables_end.max(end);
            }
        }
    }

    fn least(&self, _: End<'_>) -> u64 {
        match self.grain_at {
            0 => self.tables_end,
            at => self.tables_end.max(at.saturating_add(self.grain_bytes)),
        }
    }
}

impl Vmdk {
    fn read_header(&mut self, piece: &[u8], ahead: &mut Ahead<Kind>) {
        let mut fields = Fields(piece);
        fields.skip(8);
        self.is_compressed = fields.le32() & COMPRESSED != 0;
        let (capacity, grain) = (fields.le64(), fields.le64());
        fields.skip(16);
        let table_entries = u64::from(fields.le32());
        fields.skip(8);
        let directory = fields.le64().checked_mul(SECTOR_BYTES).filter(|at| *at > 0);
        self.table_bytes = table_entries * ENTRY_BYTES;
        self.grain_bytes = match self.is_compressed {
            true => MARKER_BYTES,
            false => last_block_bytes(capacity, grain).saturating_mul(SECTOR_BYTES),
        };
        let reach = grain.saturating_mul(table_entries);
        if let Some(at) = directory.filter(|_| reach > 0) {
            let bytes = capacity.div_ceil(reach).saturating_mul(ENTRY_BYTES);
            self.expect(at, bytes, Kind::Directory, ahead);
        }
    }

    fn expect(&mut self, at: u64, bytes: u64, kind: Kind, ahead: &mut Ahead<Kind>) {
        self.tables_end = self.tables_end.max(at.saturating_add(bytes));
        ahead.add(at, bytes, kind);
    }
}
