//! qcow2, as specified in QEMU's `docs/interop/qcow2`.
//!
//! ```text
//! first cluster:  | header 72, 104 or more | extension | extension | … | end |
//! extension:      | kind 4 | length 4 | data, padded to a multiple of 8 |
//! ```
//! The reader parses the header, then the first bytes of each extension. It skips their data, except for the bitmaps extension.
//! The file must be long enough for the tables after the first cluster, which [`crate::length`] reads.

mod fault;
pub(crate) mod header;

pub use fault::Qcow2Fault;
use fault::Qcow2Fault::Damaged;
use fault::must;
use header::{Header, LONG_HEADER_BYTES, SHORT_HEADER_BYTES};

use crate::fields::Fields;
use crate::reader::{End, Next, Piece, Reader};
use crate::{DiskFormat, Refusal};

const MAGIC: u32 = u32::from_be_bytes(*b"QFI\xfb");
/// Magic and version.
const MARK_BYTES: u32 = 8;
/// What a header has that is longer than version 3 demands: the kind of compression, and room for later versions.
const COMPRESSION_BYTES: u32 = 8;
/// Kind and length of an extension.
const EXTENSION_HEAD_BYTES: u32 = 8;
/// Extensions begin before this byte. Those that QEMU writes end within the first kibibyte.
const EXTENSIONS_BEGIN_MAX: u64 = 1 << 20;

const END: u32 = 0;
const BACKING_FORMAT: u32 = 0xe279_2aca;
const DATA_FILE_NAME: u32 = 0x4441_5441;
const ENCRYPTION: u32 = 0x0537_be77;
const BITMAPS: u32 = 0x2385_2875;

/// The name of a backing file's format is shorter than this.
const BACKING_FORMAT_BYTES_MAX: u64 = 16;
/// The extension about bitmaps: their number, 4 bytes of nothing, and the directory's size and offset.
const BITMAPS_BYTES: u32 = 24;
const BITMAPS_MAX: u32 = 65_535;
const BITMAP_DIRECTORY_BYTES_MAX: u64 = 1024 * BITMAPS_MAX as u64;

/// Reads a qcow2 up to the end of its extensions.
#[derive(Debug)]
pub(crate) struct Qcow2(Step);

/// What it waits for.
#[derive(Clone, Copy, Debug)]
enum Step {
    Mark,
    Header {
        version: u32,
    },
    Compression(Header),
    /// The first bytes of the extension that begins at `at`.
    Extension {
        header: Header,
        at: u64,
    },
    /// What the extension about bitmaps says; the next one begins at `next`.
    Bitmaps {
        header: Header,
        next: u64,
    },
    Nothing(Header),
}

/// The next step, and what it needs to see.
type Onward = Result<(Step, Next), Qcow2Fault>;

impl Qcow2 {
    pub(crate) fn new() -> Self {
        Self(Step::Mark)
    }
}

impl Reader for Qcow2 {
    fn format(&self) -> DiskFormat {
        DiskFormat::Qcow2
    }

    fn mark(&self) -> Piece {
        piece(0, MARK_BYTES)
    }

    fn read(&mut self, piece: &[u8]) -> Result<Next, Refusal> {
        let onward = match self.0 {
            Step::Mark => after_mark(piece),
            Step::Header { version } => after_header(Header::read(version, piece)),
            Step::Compression(header) => after_compression(header, piece),
            Step::Extension { header, at } => after_extension_head(header, at, piece),
            Step::Bitmaps { header, next } => after_bitmaps(header, next, piece),
            Step::Nothing(header) => Ok((Step::Nothing(header), Next::Settled)),
        };
        let (step, next) = onward.map_err(Refusal::Qcow2)?;
        self.0 = step;
        Ok(next)
    }

    fn end(&self, end: End<'_>) -> Result<u64, Refusal> {
        match self.0 {
            Step::Nothing(header) if header.tables_end() <= end.length => Ok(header.virtual_size),
            _ => Err(end.too_early(DiskFormat::Qcow2)),
        }
    }
}

fn piece(skip: u64, length: u32) -> Piece {
    Piece {
        skip,
        length: length as usize,
    }
}

fn after_mark(bytes: &[u8]) -> Onward {
    let mut fields = Fields(bytes);
    if fields.be32() != MAGIC {
        return Ok((Step::Mark, Next::Other));
    }
    let version = fields.be32();
    let length = match version {
        2 => SHORT_HEADER_BYTES,
        3 => LONG_HEADER_BYTES,
        _ => return Err(Qcow2Fault::Version(version)),
    };
    Ok((Step::Header { version }, Next::Read(piece(0, length - MARK_BYTES))))
}

fn after_header(header: Header) -> Onward {
    header.check()?;
    if header.length > LONG_HEADER_BYTES {
        return Ok((Step::Compression(header), Next::Read(piece(0, COMPRESSION_BYTES))));
    }
    header.check_compression(0)?;
    extension(header, header.length.into(), header.length.into())
}

fn after_compression(header: Header, bytes: &[u8]) -> Onward {
    header.check_compression(bytes[0])?;
    extension(
        header,
        (LONG_HEADER_BYTES + COMPRESSION_BYTES).into(),
        header.length.into(),
    )
}

/// Goes from `position` to the extension that begins at `at`, if there is room for one.
fn extension(header: Header, position: u64, at: u64) -> Onward {
    if at >= header.cluster_bytes() {
        return Ok((Step::Nothing(header), Next::Settled));
    }
    must(
        at < EXTENSIONS_BEGIN_MAX,
        Damaged("its header does not end within 1 MiB"),
    )?;
    let head = piece(at - position, EXTENSION_HEAD_BYTES);
    Ok((Step::Extension { header, at }, Next::Read(head)))
}

fn after_extension_head(header: Header, at: u64, bytes: &[u8]) -> Onward {
    let mut fields = Fields(bytes);
    let (kind, length) = (fields.be32(), u64::from(fields.be32()));
    let data = at + u64::from(EXTENSION_HEAD_BYTES);
    must(
        data + length <= header.cluster_bytes(),
        Damaged("its header has an extension that is longer than a cluster"),
    )?;
    let next = data + length.next_multiple_of(8);
    match kind {
        END => return Ok((Step::Nothing(header), Next::Settled)),
        DATA_FILE_NAME => return Err(Qcow2Fault::DataFile),
        // A format without a file to go with it is of no consequence, but QEMU looks at its length.
        BACKING_FORMAT => must(length < BACKING_FORMAT_BYTES_MAX, Damaged("it names an invalid format"))?,
        ENCRYPTION => return Err(Damaged("it has a key, but is not encrypted")),
        BITMAPS => {
            must(length == BITMAPS_BYTES.into(), Damaged("its bitmaps are invalid"))?;
            if header.has_bitmaps() {
                return Ok((Step::Bitmaps { header, next }, Next::Read(piece(0, BITMAPS_BYTES))));
            }
        }
        _ => {}
    }
    extension(header, data, next)
}

fn after_bitmaps(header: Header, next: u64, bytes: &[u8]) -> Onward {
    let mut fields = Fields(bytes);
    let (count, nothing, size, offset) = (fields.be32(), fields.be32(), fields.be64(), fields.be64());
    let holds = (1..=BITMAPS_MAX).contains(&count)
        && nothing == 0
        && size <= BITMAP_DIRECTORY_BYTES_MAX
        && offset.is_multiple_of(header.cluster_bytes());
    must(holds, Damaged("its bitmaps are invalid"))?;
    extension(header, next, next)
}

#[cfg(test)]
mod tests;
