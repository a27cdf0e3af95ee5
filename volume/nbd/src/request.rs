//! Parses and validates requests.
//!
//! ```text
//! MAGIC:u32 flags:u16 command:u16 cookie:u64 offset:u64 length:u32 [the data of a write]
//! ```

use bytes::Buf;

use crate::reply::Errno;
use crate::{Access, BLOCK_BYTES, Error, PAYLOAD_BYTES_MAX, Terms};

pub(crate) const HEADER_BYTES: usize = 28;
/// Clients that ignore block sizes may send writes of this size. The data of a larger one is not worth skipping.
const SKIP_BYTES_MAX: u32 = 32 << 20;
const MAGIC: u32 = 0x2560_9513;

const FUA: u16 = 1;
/// Accepted without effect, because nothing can be reserved: every write takes new space.
const NO_HOLE: u16 = 1 << 1;
const REQ_ONE: u16 = 1 << 3;
const FAST_ZERO: u16 = 1 << 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    Read,
    Write,
    Disconnect,
    Flush,
    Trim,
    WriteZeroes,
    BlockStatus,
    Unknown,
}

#[derive(Clone, Copy)]
pub(crate) struct Request {
    flags: u16,
    pub(crate) command: Command,
    pub(crate) cookie: u64,
    pub(crate) offset: u64,
    pub(crate) length: u32,
}

impl Request {
    pub(crate) fn parse(header: &[u8; HEADER_BYTES]) -> Result<Self, Error> {
        let mut header = &header[..];
        if header.get_u32() != MAGIC {
            return Err(Error::Protocol("wrong magic number in a request"));
        }
        let request = Self {
            flags: header.get_u16(),
            command: match header.get_u16() {
                0 => Command::Read,
                1 => Command::Write,
                2 => Command::Disconnect,
                3 => Command::Flush,
                4 => Command::Trim,
                6 => Command::WriteZeroes,
                7 => Command::BlockStatus,
                _ => Command::Unknown,
            },
            cookie: header.get_u64(),
            offset: header.get_u64(),
            length: header.get_u32(),
        };
        if request.command == Command::Write && request.length > SKIP_BYTES_MAX {
            return Err(Error::Protocol("a write is too large"));
        }
        Ok(request)
    }

    pub(crate) fn check(&self, terms: Terms) -> Result<(), Errno> {
        use Command::{BlockStatus, Disconnect, Flush, Read, Trim, Unknown, Write, WriteZeroes};
        let allowed_flags = match self.command {
            Write | WriteZeroes | Trim if terms.read_only => return Err(Errno::NotPermitted),
            Read | Write | Trim | Flush | Disconnect => FUA,
            WriteZeroes => FUA | NO_HOLE | FAST_ZERO,
            BlockStatus if terms.block_status => FUA | REQ_ONE,
            BlockStatus | Unknown => return Err(Errno::Invalid),
        };
        let aligned = (self.offset | u64::from(self.length)).is_multiple_of(BLOCK_BYTES.into());
        let length_fits = (self.length == 0) == (self.command == Flush) && self.payload_bytes() <= PAYLOAD_BYTES_MAX;
        if self.flags & !allowed_flags != 0 || !aligned || !length_fits {
            return Err(Errno::Invalid);
        }
        match self.offset.checked_add(self.length.into()) {
            Some(end) if end <= terms.size => Ok(()),
            _ if matches!(self.command, Write | WriteZeroes) => Err(Errno::NoSpace),
            _ => Err(Errno::Invalid),
        }
    }

    /// The data that it moves, in either direction.
    pub(crate) fn payload_bytes(&self) -> u32 {
        match self.command {
            Command::Read | Command::Write => self.length,
            _ => 0,
        }
    }

    /// `None` if the device has no work with it.
    pub(crate) fn access(&self) -> Option<Access> {
        match self.command {
            Command::Read | Command::BlockStatus => Some(Access::Read),
            Command::Write | Command::Trim | Command::WriteZeroes => Some(Access::Write),
            Command::Flush | Command::Disconnect | Command::Unknown => None,
        }
    }

    pub(crate) fn wants_one_extent(&self) -> bool {
        self.flags & REQ_ONE != 0
    }
}
