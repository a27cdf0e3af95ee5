//! Dynamic VHD: the copy of the footer points to a header, which points to the block table. The footer follows the last block.

use super::{Ahead, Layout, SECTOR_BYTES, entries};
use crate::fields::Fields;
use crate::reader::End;

const FOOTER_BYTES: u64 = 512;
const HEADER_BYTES: u64 = 1024;
const UNUSED: u32 = u32::MAX;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Footer,
    Header,
    Blocks,
}

#[derive(Debug, Default)]
pub(super) struct Vhd {
    /// With the bitmap that precedes each block.
    block_bytes: u64,
    /// Where the footer begins at the earliest.
    footer_at: u64,
}

impl Layout for Vhd {
    type Kind = Kind;

    const FIRST: (u64, u64, Kind) = (0, FOOTER_BYTES, Kind::Footer);

    fn read(&mut self, kind: Kind, _: u64, piece: &[u8], ahead: &mut Ahead<Kind>) {
        let mut fields = Fields(piece);
        // Footer and header both have the offset of what follows here.
        fields.skip(16);
        let at = fields.be64();
        let end = match kind {
            Kind::Footer if at < FOOTER_BYTES => 0,
            Kind::Footer => {
                ahead.add(at, HEADER_BYTES, Kind::Header);
                at.saturating_add(HEADER_BYTES)
            }
            Kind::Header => {
                fields.skip(4);
                let (table_bytes, data_bytes) = (u64::from(fields.be32()) * 4, u64::from(fields.be32()));
                self.block_bytes = data_bytes + (data_bytes / SECTOR_BYTES / 8).next_multiple_of(SECTOR_BYTES);
                ahead.add(at, table_bytes, Kind::Blocks);
                at.saturating_add(table_bytes)
            }
            Kind::Blocks => {
                let last = entries(piece).map(u32::from_be_bytes).filter(|at| *at != UNUSED).max();
                last.map_or(0, |sector| u64::from(sector) * SECTOR_BYTES + self.block_bytes)
            }
        };
        self.footer_at = self.footer_at.max(end);
    }

    fn least(&self, end: End<'_>) -> u64 {
        // Early programs wrote a footer that is one byte shorter.
        let last = &end.tail[end.tail.len().saturating_sub(FOOTER_BYTES as usize)..];
        let has_footer = last.windows(8).take(2).any(|mark| mark == b"conectix");
        match has_footer && end.length > HEADER_BYTES {
            true => 0,
            false => self.footer_at.saturating_add(FOOTER_BYTES),
        }
    }
}
