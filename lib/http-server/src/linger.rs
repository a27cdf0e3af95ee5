//! Closes a connection whose client is still sending (lingering close).
//!
//! A response, usually an error, may be sent before the request's last byte arrives. Closing a socket with unread bytes resets
//! the connection, so the client loses the response and sees a broken pipe. So the server shuts down only its write side, then
//! reads and discards input until the client closes, within limits (RFC 9112 §9.6).

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// How long a client may go on sending after its answer.
const TIME_MAX: Duration = Duration::from_secs(5);
/// How much it may send meanwhile.
const BYTES_MAX: u64 = 16 << 20;
/// Bytes dropped at once.
const PIECE_BYTES: usize = 16 << 10;

/// What of a connection's bytes was not read to its end.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unread(Arc<Rest>);

#[derive(Debug, Default)]
struct Rest {
    /// Whether bytes came that belong to no request read to its end.
    bytes: AtomicBool,
    /// Whether the body of the request in hand is not at its end. Requests sent ahead of their answers do not count.
    body: AtomicBool,
}

impl Unread {
    fn set(&self, unread: bool) {
        self.0.bytes.store(unread, Ordering::Relaxed);
    }

    fn get(&self) -> bool {
        self.0.bytes.load(Ordering::Relaxed)
    }

    fn set_body(&self, unread: bool) {
        self.0.body.store(unread, Ordering::Relaxed);
        self.set(unread);
    }

    /// Whether the body of the request in hand was read to its end.
    pub(crate) fn is_body_read(&self) -> bool {
        !self.0.body.load(Ordering::Relaxed)
    }
}

/// The body of a request.
pub struct RequestBody {
    inner: Incoming,
    unread: Unread,
}

impl RequestBody {
    /// Watches a body.
    pub(crate) fn new(inner: Incoming, unread: Unread) -> Self {
        unread.set_body(!inner.is_end_stream());
        Self { inner, unread }
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.inner).poll_frame(cx));
        if frame.is_none() || self.inner.is_end_stream() {
            self.unread.set_body(false);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

/// A socket that ends in two steps when there may be bytes unread.
pub(crate) struct Lingering<S> {
    inner: S,
    unread: Unread,
    /// Set once the own half is ended: until when, and how much is still dropped.
    rest: Option<(Pin<Box<Sleep>>, u64)>,
}

impl<S> Lingering<S> {
    /// Watches a socket.
    pub(crate) fn new(inner: S, unread: Unread) -> Self {
        let rest = None;
        Self { inner, unread, rest }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Lingering<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.inner).poll_read(cx, buf))?;
        // The client's own end leaves nothing to wait for.
        self.unread.set(buf.filled().len() > before);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Lingering<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let (until, left) = match &mut this.rest {
            Some(rest) => rest,
            None => {
                ready!(Pin::new(&mut this.inner).poll_shutdown(cx))?;
                if !this.unread.get() {
                    return Poll::Ready(Ok(()));
                }
                this.rest.insert((Box::pin(tokio::time::sleep(TIME_MAX)), BYTES_MAX))
            }
        };
        while until.as_mut().poll(cx).is_pending() && *left > 0 {
            let mut space = [MaybeUninit::uninit(); PIECE_BYTES];
            let mut piece = ReadBuf::uninit(&mut space);
            // Whatever ends the reading ends the connection: the answer is out.
            let read = ready!(Pin::new(&mut this.inner).poll_read(cx, &mut piece));
            if read.is_err() || piece.filled().is_empty() {
                break;
            }
            *left = left.saturating_sub(piece.filled().len() as u64);
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
#[path = "linger_tests.rs"]
mod tests;
