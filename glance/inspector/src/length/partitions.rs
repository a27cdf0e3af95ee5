//! A raw disk must hold the partitions that its MBR or GPT names.
//!
//! It need not hold the backup GPT, nor whatever else follows the last partition: images are often published without.

use super::{Ahead, Layout, SECTOR_BYTES, entries};
use crate::fields::Fields;
use crate::reader::End;

/// The type of the MBR entry that stands for a GPT.
const PROTECTIVE: u8 = 0xee;
const GPT_HEADER_BYTES: u64 = 92;
const GPT_ENTRY_BYTES: u32 = 128;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Mbr,
    /// Each with the size of a sector.
    GptHeader(u64),
    GptEntries(u64),
}

#[derive(Debug, Default)]
pub(super) struct Partitions(u64);

impl Layout for Partitions {
    type Kind = Kind;

    const FIRST: (u64, u64, Kind) = (446, 66, Kind::Mbr);

    fn read(&mut self, kind: Kind, _: u64, piece: &[u8], ahead: &mut Ahead<Kind>) {
        let end = match kind {
            Kind::Mbr => mbr_end(piece, ahead),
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
