//! The interface between the inspector and a format's module, and the byte ranges that a module requests.

use std::fmt;

use crate::{DiskFormat, Refusal};

/// Reads one format. It sees the pieces of the stream that it asks for, each further on than the last.
pub(crate) trait Reader: fmt::Debug + Send {
    /// Which format.
    fn format(&self) -> DiskFormat;

    /// The piece with the format's mark.
    fn mark(&self) -> Piece;

    /// Looks at the piece that it asked for last. The first one, with the mark, decides whether this is the format,
    /// unless the reader says [`Next::Perhaps`].
    fn read(&mut self, piece: &[u8]) -> Result<Next, Refusal>;

    /// The virtual size of the disk, now that its file has ended; asked after [`Next::Settled`].
    fn end(&self, end: End<'_>) -> Result<u64, Refusal>;
}

/// The end of a stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End<'a> {
    /// How many bytes the stream had.
    pub(crate) length: u64,
    /// The last [`TAIL_BYTES`] of them, or all.
    pub(crate) tail: &'a [u8],
}

/// What is kept of the end of every stream.
pub(crate) const TAIL_BYTES: usize = 1536;

impl End<'_> {
    /// The refusal of a file that ends before what its header promises.
    pub(crate) fn too_early(self, format: DiskFormat) -> Refusal {
        Refusal::CutOff {
            format,
            length: self.length,
        }
    }
}

/// The size of a disk, if there can be one of this size: programs count its bytes in signed numbers.
pub(crate) fn possible(format: DiskFormat, size: Option<u64>) -> Result<u64, Refusal> {
    let size = size.filter(|size| i64::try_from(*size).is_ok());
    size.ok_or(Refusal::Damaged {
        format,
        why: "its virtual size is invalid",
    })
}

/// Bytes of the stream. Lengths are constants of the modules, never taken from the stream: they bound what is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    /// How many bytes lie between the last piece, or the beginning, and this one.
    pub(crate) skip: u64,
    /// How many there are; at least one.
    pub(crate) length: usize,
}

/// What a reader says to a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// The mark is not there: this is another format.
    Other,
    /// This piece decides whether it is this format.
    Perhaps(Piece),
    /// It is this format, and this piece has to be seen too.
    Read(Piece),
    /// It is this format, and the rest of the stream is of no interest.
    Settled,
}

/// How far a reader has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The mark was not seen yet.
    Open,
    /// The mark was not there.
    Other,
    /// The mark was there, and more has to be seen.
    Known,
    /// All was seen.
    Settled,
}

/// A reader with the piece that it waits for.
#[derive(Debug)]
pub(crate) struct Watch {
    reader: Box<dyn Reader>,
    stage: Stage,
    piece: Piece,
    seen: Vec<u8>,
}

impl Watch {
    pub(crate) fn new(reader: Box<dyn Reader>) -> Self {
        Self {
            stage: Stage::Open,
            piece: reader.mark(),
            seen: Vec::new(),
            reader,
        }
    }

    pub(crate) fn format(&self) -> DiskFormat {
        self.reader.format()
    }

    pub(crate) fn stage(&self) -> Stage {
        self.stage
    }

    /// How many more bytes of the stream make its piece whole.
    pub(crate) fn misses(&self) -> Option<u64> {
        let waits = matches!(self.stage, Stage::Open | Stage::Known);
        waits.then(|| self.piece.skip + (self.piece.length - self.seen.len()) as u64)
    }

    /// Sees the next bytes of the stream, at most as many as it misses. True when that made its piece whole.
    pub(crate) fn see(&mut self, bytes: &[u8]) -> Result<bool, Refusal> {
        if self.misses().is_none() {
            return Ok(false);
        }
        let skipped = self.piece.skip.min(bytes.len() as u64);
        self.piece.skip -= skipped;
        self.seen.extend_from_slice(&bytes[skipped as usize..]);
        if self.seen.len() < self.piece.length {
            return Ok(false);
        }
        let next = self.reader.read(&self.seen)?;
        self.seen.clear();
        self.stage = match next {
            Next::Other => Stage::Other,
            Next::Settled => Stage::Settled,
            Next::Perhaps(piece) => {
                self.piece = piece;
                Stage::Open
            }
            Next::Read(piece) => {
                self.piece = piece;
                Stage::Known
            }
        };
        Ok(true)
    }

    /// The virtual size of the disk, now that its file has ended.
    pub(crate) fn end(&self, end: End<'_>) -> Result<u64, Refusal> {
        match self.stage {
            Stage::Settled => self.reader.end(end),
            _ => Err(end.too_early(self.format())),
        }
    }

    /// Bytes that it keeps.
    #[cfg(test)]
    pub(crate) fn kept(&self) -> usize {
        self.seen.capacity()
    }
}
