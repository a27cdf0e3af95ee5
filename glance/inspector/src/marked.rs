//! Formats that are recognized by their magic number alone.

use crate::reader::{End, Next, Piece, Reader};
use crate::{DiskFormat, Refusal};

/// A format, and the bytes that only it has in a certain place.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Marked {
    format: DiskFormat,
    at: u64,
    /// Any of these; all have one length.
    marks: &'static [&'static [u8]],
}

impl Marked {
    /// All of them.
    pub(crate) const ALL: [Self; 3] = [
        Self::new(DiskFormat::Qed, 0, &[b"QED\0"]),
        Self::new(DiskFormat::Luks, 0, &[b"LUKS\xba\xbe"]),
        // The first volume descriptor of ECMA-119 (ISO 9660) or ECMA-167 (UDF), behind 16 sectors that belong to whoever
        // boots from the disc.
        Self::new(
            DiskFormat::Iso,
            16 * 2048 + 1,
            &[b"CD001", b"BEA01", b"NSR02", b"NSR03"],
        ),
    ];

    const fn new(format: DiskFormat, at: u64, marks: &'static [&'static [u8]]) -> Self {
        Self { format, at, marks }
    }
}

impl Reader for Marked {
    fn format(&self) -> DiskFormat {
        self.format
    }

    fn mark(&self) -> Piece {
        Piece {
            skip: self.at,
            length: self.marks[0].len(),
        }
    }

    fn read(&mut self, piece: &[u8]) -> Result<Next, Refusal> {
        Ok(match self.marks.contains(&piece) {
            true => Next::Settled,
            false => Next::Other,
        })
    }

    /// The bytes as they are: a machine sees all of a disc, also what its file system does not count.
    fn end(&self, end: End<'_>) -> Result<u64, Refusal> {
        Ok(end.length)
    }
}
