//! The server side of the NBD protocol.
//!
//! Knows: the fixed newstyle handshake, simple and structured replies, `base:allocation`, and how much a client may have in
//! flight. Must not know: sockets, TLS, who the client is, where data is stored; our other crates.
//!
//! ```text
//! handshake -> read a request, wait for its turn, reserve its memory -> Device, many at once -> send replies in the order of completion
//! ```
//! A [`Device`] has no write cache, so a flush and the FUA flag need no work. All numbers on the wire are big-endian.

mod handshake;
mod memory;
mod reply;
mod request;
#[cfg(test)]
mod tests;
mod transmission;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, BufReader, BufWriter};

pub use memory::{CONNECTION_BYTES, Memory};

/// Offsets and lengths are multiples of this. QEMU turns smaller writes into a read and a write.
pub const BLOCK_BYTES: u32 = 4096;
/// The largest read or write.
pub const PAYLOAD_BYTES_MAX: u32 = 8 << 20;
/// How long a client may take for the handshake, for one write's data, or to accept one reply.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);
const BUFFER_BYTES: usize = 32 << 10;

/// What a connection serves. Ranges are aligned, not empty, and within its size. A change is durable when it returns.
pub trait Device: Sync {
    /// In bytes; constant during a connection.
    fn size(&self) -> u64;
    /// Whether changes are refused.
    fn is_read_only(&self) -> bool;
    /// Counts a request that moves `bytes` against the device's rate limits, and returns how long it must wait.
    fn throttle(&self, _access: Access, _bytes: u32) -> Duration {
        Duration::ZERO
    }
    /// Returns exactly `length` bytes.
    fn read(&self, offset: u64, length: u32) -> impl Future<Output = Result<Bytes, DeviceError>> + Send;
    /// Stores data.
    fn write(&self, offset: u64, data: Bytes) -> impl Future<Output = Result<(), DeviceError>> + Send;
    /// Frees a range, which then reads as zeros.
    fn zero(&self, offset: u64, length: u32) -> impl Future<Output = Result<(), DeviceError>> + Send;
    /// Describes the range, or a non-empty start of it.
    fn extents(&self, offset: u64, length: u32) -> impl Future<Output = Result<Vec<Extent>, DeviceError>> + Send;
}

/// What a request counts as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A read, or a request for extents.
    Read,
    /// A write, also of zeros, or a trim.
    Write,
}

/// A run of bytes that are all stored, or all unallocated zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// In bytes.
    pub length: u32,
    /// Whether they are stored.
    pub allocated: bool,
}

/// Why a device did not complete a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeviceError {
    /// The client gets `EIO`.
    Io,
    /// The connection ends for this reason, without a reply.
    Disconnect(String),
}

/// Why a connection ended before the client asked to disconnect.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The socket failed or was closed.
    #[error("the connection was lost: {0}")]
    Io(#[from] io::Error),
    /// The client sent something that has no reply.
    #[error("the client broke the NBD protocol: {0}")]
    Protocol(&'static str),
    /// The client stopped reading, or stopped sending in the middle of a message.
    #[error("the client stalled")]
    Stalled,
    /// See [`DeviceError::Disconnect`].
    #[error("{0}")]
    Device(String),
}

/// Serves one client, whatever export it names, until it disconnects.
///
/// # Errors
/// When the connection ends otherwise. Requests in progress are then dropped.
pub async fn serve(socket: impl AsyncRead + AsyncWrite, device: &impl Device, memory: &Memory) -> Result<(), Error> {
    let (input, output) = tokio::io::split(socket);
    let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
    let mut output = BufWriter::with_capacity(BUFFER_BYTES, output);
    let terms = Terms {
        size: device.size(),
        read_only: device.is_read_only(),
        structured_replies: false,
        block_status: false,
    };
    match in_time(handshake::negotiate(&mut input, &mut output, terms)).await? {
        Some(terms) => transmission::run(input, output, terms, device, &memory.share(CONNECTION_BYTES)).await,
        None => Ok(()),
    }
}

/// The outcome of the handshake.
#[derive(Clone, Copy)]
struct Terms {
    size: u64,
    read_only: bool,
    structured_replies: bool,
    block_status: bool,
}

async fn in_time<T>(transfer: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let done = tokio::time::timeout(CLIENT_TIMEOUT, transfer).await;
    done.map_err(|_| Error::Stalled)?
}
