//! Formats that can be validated from their header alone.

use crate::reader::{End, Next, Piece, Reader};
use crate::{DiskFormat, Refusal};

/// A mark, and a header of one length behind it.
#[derive(Debug)]
pub(crate) struct Header {
    pub(crate) format: DiskFormat,
    /// Where the mark is.
    pub(crate) at: u64,
    pub(crate) mark: &'static [u8],
    /// How much of the header follows the mark.
    pub(crate) rest_bytes: usize,
    /// The virtual size that this rest tells.
    pub(crate) virtual_size: fn(&[u8]) -> Result<u64, Refusal>,
}

/// Reads a header.
#[derive(Debug)]
pub(crate) struct Headed {
    header: &'static Header,
    step: Step,
}

/// What it waits for.
#[derive(Debug)]
enum Step {
    Mark,
    Rest,
    Nothing { virtual_size: u64 },
}

impl Headed {
    pub(crate) fn new(header: &'static Header) -> Self {
        Self {
            header,
            step: Step::Mark,
        }
    }
}

impl Reader for Headed {
    fn format(&self) -> DiskFormat {
        self.header.format
    }

    fn mark(&self) -> Piece {
        Piece {
            skip: self.header.at,
            length: self.header.mark.len(),
        }
    }

    fn read(&mut self, piece: &[u8]) -> Result<Next, Refusal> {
        if !matches!(self.step, Step::Mark) {
            let virtual_size = (self.header.virtual_size)(piece)?;
            self.step = Step::Nothing { virtual_size };
            return Ok(Next::Settled);
        }
        if piece != self.header.mark {
            return Ok(Next::Other);
        }
        self.step = Step::Rest;
        Ok(Next::Read(Piece {
            skip: 0,
            length: self.header.rest_bytes,
        }))
    }

    fn end(&self, end: End<'_>) -> Result<u64, Refusal> {
        match self.step {
            Step::Nothing { virtual_size } => Ok(virtual_size),
            _ => Err(end.too_early(self.format())),
        }
    }
}
