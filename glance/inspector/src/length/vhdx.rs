//! VHDX: the region table points to the block table and to the metadata, which holds the block size.

use super::{Ahead, Layout, entries, last_block_bytes};
use crate::fields::Fields;
use crate::reader::End;
use crate::vhdx::{DISK_SIZE, Id, METADATA, REGIONS_AT};

const BLOCK_TABLE: Id = *b"\x66\x77\xc2\x2d\x23\xf6\x00\x42\x9d\x64\x11\x5e\x9b\xfd\x4a\x08";
const FILE_PARAMETERS: Id = *b"\x37\x67\xa1\xca\x36\xfa\x43\x4d\xb3\xb6\x33\xf0\xaa\x44\xe7\x6b";
const ENTRY_BYTES: u64 = 32;
/// An entry of the block table has its state in the lowest bits, and its offset in whole MiB.
const STATE: u64 = 0b111;
const PRESENT: u64 = 6;
const OFFSET: u64 = !0xf_ffff;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    RegionsHeader,
    Regions,
    MetadataHeader,
    Metadata,
    BlockSize,
    DiskSize,
    Blocks,
}

#[derive(Debug, Default)]
pub(super) struct Vhdx {
    metadata_at: u64,
    block_bytes: u64,
    disk_bytes: u64,
    regions_end: u64,
    /// The block that comes last in the file.
    block_at: Option<u64>,
}

impl Layout for Vhdx {
    type Kind = Kind;

    const FIRST: (u64, u64, Kind) = (REGIONS_AT, 16, Kind::RegionsHeader);

    fn read(&mut self, kind: Kind, _: u64, piece: &[u8], ahead: &mut Ahead<Kind>) {
        let mut fields = Fields(piece);
        match kind {
            Kind::RegionsHeader => {
                fields.skip(8);
                ahead.add(REGIONS_AT + 16, u64::from(fields.le32()) * ENTRY_BYTES, Kind::Regions);
            }
            Kind::Regions => entries::<32>(piece).for_each(|entry| self.read_region(Fields(&entry), ahead)),
            Kind::MetadataHeader => {
                fields.skip(10);
                let bytes = u64::from(u16::from_le_bytes(fields.next())) * ENTRY_BYTES;
                ahead.add(self.metadata_at.saturating_add(ENTRY_BYTES), bytes, Kind::Metadata);
            }
            Kind::Metadata => entries::<32>(piece).for_each(|entry| self.read_item(Fields(&entry), ahead)),
            Kind::BlockSize => self.block_bytes = fields.le32().into(),
            Kind::DiskSize => self.disk_bytes = fields.le64(),
            Kind::Blocks => {
                let present = entries(piece)
                    .map(u64::from_le_bytes)
                    .filter(|entry| entry & STATE == PRESENT);
                self.block_at = self.block_at.max(present.map(|entry| entry & OFFSET).max());
            }
        }
    }

    fn least(&self, _: End<'_>) -> u64 {
        let last = last_block_bytes(self.disk_bytes, self.block_bytes);
        let blocks_end = self.block_at.map_or(0, |at| at.saturating_add(last));
        self.regions_end.max(blocks_end)
    }
}

impl Vhdx {
    fn read_region(&mut self, mut entry: Fields<'_>, ahead: &mut Ahead<Kind>) {
        let (id, at, bytes): (Id, _, _) = (entry.next(), entry.le64(), u64::from(entry.le32()));
        match id {
            BLOCK_TABLE => ahead.add(at, bytes, Kind::Blocks),
            METADATA => {
                self.metadata_at = at;
                ahead.add(at, ENTRY_BYTES, Kind::MetadataHeader);
            }
            _ => return,
        }
        self.regions_end = self.regions_end.max(at.saturating_add(bytes));
    }

    fn read_item(&self, mut entry: Fields<'_>, ahead: &mut Ahead<Kind>) {
        let id: Id = entry.next();
        let at = self.metadata_at.saturating_add(entry.le32().into());
        match id {
            FILE_PARAMETERS => ahead.add(at, 4, Kind::BlockSize),
            DISK_SIZE => ahead.add(at, 8, Kind::DiskSize),
            _ => {}
        }
    }
}
