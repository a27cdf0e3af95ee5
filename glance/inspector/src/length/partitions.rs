//! A raw disk must contain the partitions that its MBR or GPT lists. One without partitions must contain its whole ext2, ext3 or
//! ext4 file system.
//!
//! The backup GPT and anything else after the last partition may be missing, because images are often published without them.

use super::{Ahead, Layout, SECTOR_BYTES, entries};
use crate::fields::Fields;
use crate::reader::End;

/// The type of the MBR entry that stands for a GPT.
const PROTECTIVE: u8 = 0xee;
const GPT_HEADER_BYTES: u64 = 92;
const GPT_ENTRY_BYTES: u32 = 128;
const EXT_SUPERBLOCK_AT: u64 = 1024;
/// Up to the upper half of the block count.
const EXT_SUPERBLOCK_BYTES: u64 = 340;
const EXT_64_BIT: u32 = 0x80;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Mbr,
    /// Each with the size of a sector.
    GptHeader(u64),
    GptEntries(u64),
    ExtSuperblock,
}

#[derive(Debug, Default)]
pub(super) struct Partitions(u64);

impl Layout for Partitions {
    type Kind = Kind;

    const FIRST: (u64, u64, Kind) = (446, 66, Kind::Mbr);

    fn read(&mut self, kind: Kind, _: u64, piece: &[u8], ahead: &mut Ahead<Kind>) {
        let end = match kind {
            Kind::Mbr => {
                let end = mbr_end(piece, ahead);
                // A partitioned disk may still have the superblock of an earlier use.
                if end == 0 && ahead.0.is_empty() {
                    ahead.add(EXT_SUPERBLOCK_AT, EXT_SUPERBLOCK_BYTES, Kind::ExtSuperblock);
                }
                end
            }
            Kind::ExtSuperblock => ext_end(piece),
            Kind::GptHeader(sector) => {
                let mut fields = Fields(piece);
                fields.skip(72);
                let (at, count) = (fields.le64().saturating_mul(sector), u64::from(fields.le32()));
                if !piece.starts_with(b"EFI PART") || fields.le32() != GPT_ENTRY_BYTES {
                    return;
                }
                let bytes = count * u64::from(GPT_ENTRY_BYTES);
                ahead.add(at, bytes, Kind::GptEntries(sector));
                at.saturating_add(bytes)
            }
            Kind::GptEntries(sector) => {
                let used = entries::<128>(piece).filter(|entry| entry[..16] != [0; 16]);
                let last = used.map(|entry| Fields(&entry[40..]).le64()).max();
                last.map_or(0, |last| last.saturating_add(1).saturating_mul(sector))
            }
        };
        self.0 = self.0.max(end);
    }

    fn least(&self, _: End<'_>) -> u64 {
        self.0
    }
}

/// The size of an ext file system; 0 if this is not its superblock.
fn ext_end(superblock: &[u8]) -> u64 {
    let field = |at: usize| Fields(&superblock[at..]).le32();
    let (block_shift, revision) = (field(24), field(76));
    // Two bytes of magic alone also occur by chance.
    if !superblock[56..].starts_with(b"\x53\xef") || block_shift > 6 || revision > 1 {
        return 0;
    }
    let upper = if field(96) & EXT_64_BIT == 0 { 0 } else { field(336) };
    let blocks = (u64::from(upper) << 32) | u64::from(field(4));
    blocks.saturating_mul(1024 << block_shift)
}

/// Where the last partition of an MBR ends; 0 for the boot sector of a file system, which has code in the table's place.
fn mbr_end(table: &[u8], ahead: &mut Ahead<Kind>) -> u64 {
    let all = || entries::<16>(table);
    if !table.ends_with(b"\x55\xaa") || all().any(|entry| entry[0] & 0x7f != 0) {
        return 0;
    }
    if all().any(|entry| entry[4] == PROTECTIVE) {
        for sector in [SECTOR_BYTES, 8 * SECTOR_BYTES] {
            ahead.add(sector, GPT_HEADER_BYTES, Kind::GptHeader(sector));
        }
        return 0;
    }
    let ends = all().filter(|entry| entry[4] != 0).filter_map(|entry| {
        let mut fields = Fields(&entry[8..]);
        let (first, sectors) = (u64::from(fields.le32()), u64::from(fields.le32()));
        (first > 0 && sectors > 0).then_some((first + sectors) * SECTOR_BYTES)
    });
    ends.max().unwrap_or(0)
}
