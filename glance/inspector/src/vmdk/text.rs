//! A VMDK descriptor as a separate file: the disk's content is always in other files.
//!
//! It is recognized by its first comment or, as in QEMU, by a version line that follows only comments and empty lines.

use crate::reader::{End, Next, Piece, Reader};
use crate::{DiskFormat, Refusal};

const COMMENT: &[u8] = b"# Disk DescriptorFile";
const VERSIONS: [&[u8]; 3] = [b"version=1", b"version=2", b"version=3"];
/// QEMU looks no further.
const LOOKED_AT: usize = 512;

/// Reads one byte after the other: any of them may be the last.
#[derive(Debug, Default)]
pub(crate) struct Text {
    position: usize,
    /// The line so far, no longer than the first comment.
    line: Vec<u8>,
}

impl Reader for Text {
    fn format(&self) -> DiskFormat {
        DiskFormat::Vmdk
    }

    fn mark(&self) -> Piece {
        BYTE
    }

    fn read(&mut self, piece: &[u8]) -> Result<Next, Refusal> {
        self.position += piece.len();
        if piece == b"\n" {
            if VERSIONS.contains(&self.line.trim_ascii_end()) {
                return Err(Refusal::OtherFiles(DiskFormat::Vmdk));
            }
            self.line.clear();
        } else if self.line.len() < COMMENT.len() {
            self.line.extend_from_slice(piece);
        }
        if self.line == COMMENT {
            return Err(Refusal::OtherFiles(DiskFormat::Vmdk));
        }
        match self.position < LOOKED_AT && self.may_go_on() {
            true => Ok(Next::Perhaps(BYTE)),
            false => Ok(Next::Other),
        }
    }

    /// It is never settled.
    fn end(&self, end: End<'_>) -> Result<u64, Refusal> {
        Err(end.too_early(DiskFormat::Vmdk))
    }
}

const BYTE: Piece = Piece { skip: 0, length: 1 };

impl Text {
    /// True while the line is a comment, empty, or the beginning of a version.
    fn may_go_on(&self) -> bool {
        let line = self.line.trim_ascii_end();
        line.is_empty() || line.starts_with(b"#") || VERSIONS.iter().any(|version| version.starts_with(line))
    }
}
