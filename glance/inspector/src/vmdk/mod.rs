//! VMDK, as defined in VMware's "Virtual Disk Format 5.0".
//!
//! ```text
//! sector 0   header: "KDMV" 4 | version 4 | flags 4 | capacity 8 | grain 8 | descriptor: first sector 8, sectors 8
//!                    | entries of a table 4 | spare directory 8 | directory 8 | …
//! sector 1   descriptor: text, padded with zeros
//! last three marker, footer (a header that overrides the first one), end of stream; if the directory is "at the end"
//! ```
//! All numbers are little-endian; sizes and offsets are in sectors of 512 bytes.
//!
//! A disk can also consist of several files and a descriptor that lists them. Only the two single-file types are accepted:
//! monolithicSparse and streamOptimized.

mod descriptor;
mod footer;
mod text;

pub(crate) use text::Text;

use crate::fields::Fields;
use crate::reader::{End, Next, Piece, Reader, possible};
use crate::{DiskFormat, Refusal};

/// The whole disks, and the extents of ESX, which always belong to a text.
const MARK: &[u8] = b"KDMV";
const MARK_OF_ESX: &[u8] = b"COWD";
/// From the version to the directory.
const REST_BYTES: usize = 64 - MARK.len();

const SECTOR_BYTES: u64 = 512;
/// As much of the descriptor is looked at; programs write 10 KiB.
const DESCRIPTOR_BYTES_MAX: u64 = 64 << 10;
/// The directory's place, when only the footer knows it.
const AT_THE_END: u64 = u64::MAX;

/// Reads a VMDK up to the end of its descriptor.
#[derive(Debug)]
pub(crate) enum Vmdk {
    /// Waits for the mark.
    Mark,
    /// Waits for what follows it.
    Header,
    /// Waits for the descriptor.
    Descriptor(Header),
    /// Waits for the end, where there may be a footer.
    Nothing(Header),
}

impl Reader for Vmdk {
    fn format(&self) -> DiskFormat {
        DiskFormat::Vmdk
    }

    fn mark(&self) -> Piece {
        Piece {
            skip: 0,
            length: MARK.len(),
        }
    }

    fn read(&mut self, piece: &[u8]) -> Result<Next, Refusal> {
        let (step, next) = match *self {
            Self::Mark if piece == MARK_OF_ESX => return Err(Refusal::OtherFiles(DiskFormat::Vmdk)),
            Self::Mark if piece != MARK => return Ok(Next::Other),
            Self::Mark => {
                let rest = Piece {
                    skip: 0,
                    length: REST_BYTES,
                };
                (Self::Header, Next::Read(rest))
            }
            Self::Header => {
                let header = Header::read(piece);
                (Self::Descriptor(header), Next::Read(header.descriptor()?))
            }
            Self::Descriptor(header) => {
                descriptor::check(piece)?;
                (Self::Nothing(header), Next::Settled)
            }
            Self::Nothing(_) => return Ok(Next::Settled),
        };
        *self = step;
        Ok(next)
    }

    fn end(&self, end: End<'_>) -> Result<u64, Refusal> {
        let Self::Nothing(header) = self else {
            return Err(end.too_early(DiskFormat::Vmdk));
        };
        if header.directory == AT_THE_END {
            footer::check(header, end)?;
        }
        possible(DiskFormat::Vmdk, header.capacity.checked_mul(SECTOR_BYTES))
    }
}

fn damaged(why: &'static str) -> Refusal {
    Refusal::Damaged {
        format: DiskFormat::Vmdk,
        why,
    }
}

/// The fields that matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    version: u32,
    capacity: u64,
    descriptor_at: u64,
    descriptor_sectors: u64,
    directory: u64,
}

impl Header {
    /// Reads what follows the mark.
    fn read(rest: &[u8]) -> Self {
        let mut fields = Fields(rest);
        let version = fields.le32();
        fields.skip(4);
        let capacity = fields.le64();
        fields.skip(8);
        let (descriptor_at, descriptor_sectors) = (fields.le64(), fields.le64());
        fields.skip(4 + 8);
        Self {
            version,
            capacity,
            descriptor_at,
            descriptor_sectors,
            directory: fields.le64(),
        }
    }

    /// Where the descriptor is, seen from the end of the header's fields.
    fn descriptor(&self) -> Result<Piece, Refusal> {
        if !(1..=3).contains(&self.version) {
            return Err(damaged("its version is not known"));
        }
        // Extents of a disk in several files have none.
        if self.descriptor_at == 0 || self.descriptor_sectors == 0 {
            return Err(Refusal::OtherFiles(DiskFormat::Vmdk));
        }
        // QEMU looks for a parent in the second sector, wherever the descriptor is.
        if self.descriptor_at != 1 {
            return Err(damaged("its descriptor is at the wrong offset"));
        }
        // QEMU would take the descriptor for that of a disk in several files.
        if self.capacity == 0 {
            return Err(damaged("it has no size"));
        }
        let bytes = self.descriptor_sectors.saturating_mul(SECTOR_BYTES);
        Ok(Piece {
            skip: SECTOR_BYTES - (MARK.len() + REST_BYTES) as u64,
            length: bytes.min(DESCRIPTOR_BYTES_MAX) as usize,
        })
    }
}

#[cfg(test)]
mod tests;
