//! Encodes replies. A structured reply always has one chunk.
//!
//! ```text
//! simple      SIMPLE_MAGIC:u32 errno:u32 cookie:u64 [data]
//! structured  STRUCTURED_MAGIC:u32 DONE:u16 kind:u16 cookie:u64 length:u32, then by kind:
//!               offset:u64 data  |  context:u32 (length:u32 state:u32)...  |  errno:u32 0:u16
//! ```

use bytes::{BufMut, Bytes};

use crate::handshake::ALLOCATION_ID;
use crate::request::Request;
use crate::{Extent, Terms};

/// The client asks again for the rest.
const EXTENTS_MAX: usize = 4096;

const SIMPLE_MAGIC: u32 = 0x6744_6698;
const STRUCTURED_MAGIC: u32 = 0x668e_33ef;
const DONE: u16 = 1;
const OFFSET_DATA: u16 = 1;
const BLOCK_STATUS: u16 = 5;
const ERROR: u16 = 0x8001;
const HOLE_AND_ZERO: u32 = 3;

#[derive(Clone, Copy)]
pub(crate) enum Errno {
    NotPermitted = 1,
    Io = 5,
    Invalid = 22,
    NoSpace = 28,
}

pub(crate) enum Reply {
    Done,
    Data(Bytes),
    Extents(Vec<Extent>),
    Error(Errno),
}

impl Reply {
    /// The header and the data that follows it.
    pub(crate) fn encode(self, request: &Request, terms: Terms) -> (Vec<u8>, Bytes) {
        match self {
            Self::Data(data) if terms.structured_replies => {
                let mut header = structured(request, OFFSET_DATA, 8 + data.len());
                header.put_u64(request.offset);
                (header, data)
            }
            Self::Error(errno) if terms.structured_replies => {
                let mut header = structured(request, ERROR, 6);
                header.put_u32(errno as u32);
                header.put_u16(0);
                (header, Bytes::new())
            }
            Self::Extents(mut extents) => {
                extents.truncate(if request.wants_one_extent() { 1 } else { EXTENTS_MAX });
                let mut header = structured(request, BLOCK_STATUS, 4 + 8 * extents.len());
                header.put_u32(ALLOCATION_ID);
                for extent in extents {
                    header.put_u32(extent.length);
                    header.put_u32(if extent.allocated { 0 } else { HOLE_AND_ZERO });
                }
                (header, Bytes::new())
            }
            Self::Done => (simple(request, 0), Bytes::new()),
            Self::Data(data) => (simple(request, 0), data),
            Self::Error(errno) => (simple(request, errno as u32), Bytes::new()),
        }
    }
}

fn simple(request: &Request, errno: u32) -> Vec<u8> {
    let mut header = Vec::with_capacity(16);
    header.put_u32(SIMPLE_MAGIC);
    header.put_u32(errno);
    header.put_u64(request.cookie);
    header
}

fn structured(request: &Request, kind: u16, length: usize) -> Vec<u8> {
    let mut header = Vec::with_capacity(32);
    header.put_u32(STRUCTURED_MAGIC);
    header.put_u16(DONE);
    header.put_u16(kind);
    header.put_u64(request.cookie);
    header.put_u32(length as u32);
    header
}
