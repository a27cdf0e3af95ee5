//! VHDX, as defined in Microsoft's \[MS-VHDX\].
//!
//! ```text
//!   0 KiB  "vhdxfile" …
//! 192 KiB  regions: "regi" 4 | checksum 4 | entries 4 | unused 4; each entry: id 16 | offset 8 | length 4 | required 4
//!   … MiB  metadata: "metadata" 8 | unused 2 | entries 2 | unused 20; each entry: id 16 | offset 4 | length 4 | flags 8
//!          from 64 KiB on, its items: the disk's size 8, and others
//! ```
//! All numbers are little-endian. Each structure is stored after its pointer, so one pass is enough.

use crate::fields::Fields;
use crate::reader::{End, Next, Piece, Reader, possible};
use crate::{DiskFormat, Refusal};

const MARK: &[u8] = b"vhdxfile";
pub(crate) const REGIONS_AT: u64 = 192 << 10;
/// Both tables have this length, and as many entries of 32 bytes as fit behind their heads.
const TABLE_BYTES: usize = 64 << 10;
const ENTRIES_MAX: usize = 2047;
const SIZE_BYTES: u32 = 8;

/// Ids, in the order of their bytes in a file.
pub(crate) type Id = [u8; 16];
pub(crate) const METADATA: Id = *b"\x06\xa2\x7c\x8b\x90\x47\x9a\x4b\xb8\xfe\x57\x5f\x05\x0f\x88\x6e";
pub(crate) const DISK_SIZE: Id = *b"\x24\x42\xa5\x2f\x1b\xcd\x76\x48\xb2\x11\x5d\xbe\xd8\x3b\xf4\xb8";
const PARENT: Id = *b"\x2d\x5f\xd3\xa8\x0b\xb3\x4d\x45\xab\xf7\xd3\xd8\x48\x34\xab\x0c";

/// Reads a VHDX up to the size of its disk.
#[derive(Debug)]
pub(crate) enum Vhdx {
    /// Waits for the mark.
    Mark,
    /// Waits for the table of regions.
    Regions,
    /// Waits for the table of metadata.
    Metadata,
    /// Waits for the disk's size.
    Size,
    /// Knows it.
    Sized(u64),
}

impl Reader for Vhdx {
    fn format(&self) -> DiskFormat {
        DiskFormat::Vhdx
    }

    fn mark(&self) -> Piece {
        Piece {
            skip: 0,
            length: MARK.len(),
        }
    }

    fn read(&mut self, piece: &[u8]) -> Result<Next, Refusal> {
        let (step, next) = match self {
            Self::Mark if piece != MARK => return Ok(Next::Other),
            Self::Mark => (Self::Regions, table(REGIONS_AT - MARK.len() as u64)),
            Self::Regions => (Self::Metadata, table(metadata(piece)?)),
            Self::Metadata => (Self::Size, Next::Read(size(piece)?)),
            Self::Size => {
                let size = possible(DiskFormat::Vhdx, Some(Fields(piece).le64()))?;
                (Self::Sized(size), Next::Settled)
            }
            Self::Sized(_) => return Ok(Next::Settled),
        };
        *self = step;
        Ok(next)
    }

    fn end(&self, end: End<'_>) -> Result<u64, Refusal> {
        match self {
            Self::Sized(size) => Ok(*size),
            _ => Err(end.too_early(DiskFormat::Vhdx)),
        }
    }
}

fn table(skip: u64) -> Next {
    Next::Read(Piece {
        skip,
        length: TABLE_BYTES,
    })
}

fn damaged(why: &'static str) -> Refusal {
    Refusal::Damaged {
        format: DiskFormat::Vhdx,
        why,
    }
}

/// How far the metadata is from the end of the table of regions.
fn metadata(regions: &[u8]) -> Result<u64, Refusal> {
    const SENSELESS: &str = "its region table is invalid";
    let mut head = Fields(regions);
    let mark: [u8; 4] = head.next();
    head.skip(4);
    let count = head.le32() as usize;
    if &mark != b"regi" || count > ENTRIES_MAX {
        return Err(damaged(SENSELESS));
    }
    let mut entry = entry(regions, 16, count, METADATA).ok_or(damaged(SENSELESS))?;
    let distance = entry.le64().checked_sub(REGIONS_AT + TABLE_BYTES as u64);
    distance.ok_or(damaged(SENSELESS))
}

/// Where the disk's size is, behind the table of metadata.
fn size(metadata: &[u8]) -> Result<Piece, Refusal> {
    const SENSELESS: &str = "its metadata is invalid";
    let mut head = Fields(metadata);
    let mark: [u8; 8] = head.next();
    head.skip(2);
    let count = usize::from(u16::from_le_bytes(head.next()));
    if &mark != b"metadata" || count > ENTRIES_MAX {
        return Err(damaged(SENSELESS));
    }
    if entry(metadata, 32, count, PARENT).is_some() {
        return Err(Refusal::Difference(DiskFormat::Vhdx));
    }
    let mut entry = entry(metadata, 32, count, DISK_SIZE).ok_or(damaged(SENSELESS))?;
    let distance = (entry.le32() as usize).checked_sub(TABLE_BYTES);
    match (distance, entry.le32()) {
        (Some(distance), SIZE_BYTES) => Ok(Piece {
            skip: distance as u64,
            length: SIZE_BYTES as usize,
        }),
        _ => Err(damaged(SENSELESS)),
    }
}

/// What follows this id in a table whose head has so many bytes.
fn entry(table: &[u8], head_bytes: usize, count: usize, id: Id) -> Option<Fields<'_>> {
    let entries = table.get(head_bytes..)?.as_chunks::<32>().0.iter().take(count);
    let mut rests = entries.filter_map(|entry| entry.strip_prefix(&id));
    rests.next().map(Fields)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Inspector;
    use crate::sample::{VHDX_METADATA_AT, VIRTUAL_SIZE, judge, put, vhdx};

    const REGIONS: usize = REGIONS_AT as usize;

    fn changed(at: usize, bytes: &[u8]) -> Result<u64, Refusal> {
        let mut file = vhdx();
        put(&mut file, at, bytes);
        judge(DiskFormat::Vhdx, &file)
    }

    #[test]
    fn the_size_is_found_through_both_tables() {
        assert_eq!(changed(0, b""), Ok(VIRTUAL_SIZE));
        let regions = Err(damaged("its region table is invalid"));
        let metadata = Err(damaged("its metadata is invalid"));
        let cases: &[(usize, &[u8], _)] = &[
            (REGIONS, b"R", regions),
            // No entry at all, more than there can be, another region, and one that lies in front of the table.
            (REGIONS + 8, &[0], regions),
            (REGIONS + 8, &[0, 8], regions),
            (REGIONS + 16, &[0], regions),
            (REGIONS + 32, &(REGIONS_AT).to_le_bytes(), regions),
            (VHDX_METADATA_AT, b"M", metadata),
            (VHDX_METADATA_AT + 10, &[0], metadata),
            (VHDX_METADATA_AT + 10, &[0, 8], metadata),
            (VHDX_METADATA_AT + 32, &[0], metadata),
            // A size within the table, and one of another length.
            (VHDX_METADATA_AT + 48, &[0, 0, 0], metadata),
            (VHDX_METADATA_AT + 52, &[9], metadata),
        ];
        for (at, bytes, judgement) in cases {
            assert_eq!(changed(*at, bytes), *judgement, "{bytes:?} at {at}");
        }
        assert!(
            changed(VHDX_METADATA_AT + TABLE_BYTES + 7, &[255]).is_err(),
            "no disk is so large"
        );
    }

    #[test]
    fn a_parent_is_refused() {
        assert_eq!(
            changed(VHDX_METADATA_AT + 64, &PARENT),
            Err(Refusal::Difference(DiskFormat::Vhdx))
        );
    }

    #[test]
    fn metadata_that_never_comes_is_missed_at_the_end() {
        let far = changed(REGIONS + 32, &[255; 8]).expect_err("nothing is there");
        assert!(matches!(far, Refusal::CutOff { .. }), "{far}");
    }

    #[test]
    fn another_declaration_is_refused_within_a_mebibyte() {
        let mut inspector = Inspector::new(DiskFormat::Raw);
        let refusal = inspector.take(&vhdx()[..1 << 20]).expect_err("it is not raw");
        assert!(refusal.to_string().starts_with("this is vhdx: use --disk-format vhdx"));
    }
}
