//! The subset of HTTP/1.1 that nodes use: one message at a time, each body with a declared length.
//!
//! A body is read from the socket directly into its final buffer. hyper reads into its own buffers, which would cost a copy of
//! every byte on every node.

use std::io::{self, IoSlice};
use std::time::Duration;

use blobs::Pieces;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::FutureExt;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, header};
use httparse::Status;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::socket::Socket;

/// The most that is read ahead, and so the longest head of a message (MEM-1).
const AHEAD_BYTES_MAX: usize = 16 * 1024;
/// The most headers of a message.
const HEADERS_MAX: usize = 32;
/// How long a peer may send nothing in the middle of a body, or take nothing of a message.
pub(super) const STALL_MAX: Duration = Duration::from_secs(10);

/// One side of a connection. After an error, and after a future of it was dropped, it is of no more use.
pub(super) struct Connection {
    socket: Socket,
    /// What was read and not asked for yet.
    ahead: BytesMut,
    /// What is left of the last message's body; `None` when it told no length.
    unread: Option<usize>,
}

/// A head, and how many bytes it took; `None` while more are needed.
type Parsed<T> = io::Result<Option<(T, usize)>>;

impl Connection {
    pub(super) fn new(socket: Socket) -> Self {
        Self {
            socket: socket.stalling(STALL_MAX),
            ahead: BytesMut::with_capacity(AHEAD_BYTES_MAX),
            unread: Some(0),
        }
    }

    /// Sends a request.
    pub(super) async fn ask(&mut self, request: &Request<Pieces>) -> io::Result<()> {
        let line = format!("{} {} HTTP/1.1", request.method(), request.uri());
        self.send(line, request.headers(), Some(request.body())).await
    }

    /// Sends an answer.
    pub(super) async fn answer(&mut self, answer: &Response<Pieces>) -> io::Result<()> {
        let body = (answer.status() != StatusCode::NO_CONTENT).then(|| answer.body());
        let line = format!("HTTP/1.1 {}", answer.status());
        self.send(line, answer.headers(), body).await
    }

    async fn send(&mut self, line: String, headers: &HeaderMap, body: Option<&Pieces>) -> io::Result<()> {
        let head = encode_head(line, headers, body.map(Pieces::len));
        let pieces = body.into_iter().flat_map(Pieces::iter).map(|piece| &piece[..]);
        let mut slices: Vec<_> = std::iter::once(&head[..]).chain(pieces).map(IoSlice::new).collect();
        let mut left = slices.as_mut_slice();
        while !left.is_empty() {
            match self.socket.write_vectored(left).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                wrote => IoSlice::advance_slices(&mut left, wrote),
            }
        }
        self.socket.flush().await
    }

    /// The head of the next request.
    pub(super) async fn read_request(&mut self) -> io::Result<Request<()>> {
        let request = self.read_head(parse_request).await?;
        self.unread = body_length(request.headers());
        Ok(request)
    }

    /// The head of the answer to a request with this method.
    pub(super) async fn read_answer(&mut self, method: &Method) -> io::Result<Response<()>> {
        let answer = self.read_head(parse_answer).await?;
        self.unread = match *method {
            Method::HEAD => Some(0),
            _ => body_length(answer.headers()),
        };
        Ok(answer)
    }

    async fn read_head<T>(&mut self, parse: fn(&[u8]) -> Parsed<T>) -> io::Result<T> {
        if self.unread != Some(0) {
            return Err(malformed("the body before this message was not read"));
        }
        loop {
            if let Some((head, len)) = parse(&self.ahead)? {
                self.ahead.advance(len);
                return Ok(head);
            }
            self.read_ahead().await?;
        }
    }

    async fn read_ahead(&mut self) -> io::Result<()> {
        let room = AHEAD_BYTES_MAX - self.ahead.len();
        if room == 0 {
            return Err(malformed("the HTTP headers are too long"));
        }
        self.ahead.reserve(room);
        match self.socket.read_buf(&mut (&mut self.ahead).limit(room)).await? {
            0 => Err(ended()),
            _ => Ok(()),
        }
    }

    /// How many bytes of the body have yet to be read; `None` when it told no length.
    pub(super) fn unread(&self) -> Option<usize> {
        self.unread
    }

    /// Reads the body's next bytes into `room`: at least one, as many as have come and fit.
    ///
    /// # Errors
    /// `TimedOut` when none comes for [`STALL_MAX`]; `InvalidData` at the body's end.
    pub(super) async fn read_some(&mut self, room: impl BufMut) -> io::Result<()> {
        let unread = self.unread.filter(|unread| *unread > 0);
        let unread = unread.ok_or_else(|| malformed("the body is too short"))?;
        let mut room = room.limit(unread);
        let mut got = self.ahead.len().min(room.remaining_mut());
        if got > 0 {
            room.put_slice(&self.ahead[..got]);
            self.ahead.advance(got);
        } else {
            got = tokio::time::timeout(STALL_MAX, self.socket.read_buf(&mut room)).await??;
        }
        self.unread = Some(unread - got);
        if got == 0 { Err(ended()) } else { Ok(()) }
    }

    /// The body's next `len` bytes; the caller bounds them.
    pub(super) async fn read_exact(&mut self, len: usize) -> io::Result<Bytes> {
        let mut bytes = Vec::with_capacity(len);
        while bytes.len() < len {
            let missing = len - bytes.len();
            self.read_some((&mut bytes).limit(missing)).await?;
        }
        Ok(bytes.into())
    }

    /// Reads what is left of the body and forgets it, unless that is more than `at_most` bytes.
    pub(super) async fn skip_body(&mut self, at_most: usize) -> io::Result<()> {
        if self.unread.is_none_or(|unread| unread > at_most) {
            return Err(malformed("the body has no length, or is too long"));
        }
        while let Some(unread @ 1..) = self.unread {
            self.read_exact(unread.min(AHEAD_BYTES_MAX)).await?;
        }
        Ok(())
    }

    /// Ends when the peer has gone without waiting for its answer. It may be dropped.
    pub(super) async fn closed(&mut self) {
        while self.ahead.len() < AHEAD_BYTES_MAX {
            if self.read_ahead().await.is_err() {
                return;
            }
        }
        std::future::pending().await
    }

    /// Whether it can take a request: the last answer was read whole, and nothing came behind it, not even the end.
    pub(super) fn is_idle(&mut self) -> bool {
        self.unread == Some(0) && self.ahead.is_empty() && self.read_ahead().now_or_never().is_none()
    }
}

fn encode_head(line: String, headers: &HeaderMap, length: Option<usize>) -> Vec<u8> {
    let mut head = line.into_bytes();
    let length = length.map(HeaderValue::from);
    let name = header::CONTENT_LENGTH;
    for (name, value) in headers.iter().chain(length.iter().map(|length| (&name, length))) {
        for part in [b"\r\n", name.as_str().as_bytes(), b": ", value.as_bytes()] {
            head.extend_from_slice(part);
        }
    }
    head.extend_from_slice(b"\r\n\r\n");
    head
}

fn parse_request(bytes: &[u8]) -> Parsed<Request<()>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Request::new(&mut headers);
    let Status::Complete(len) = parsed.parse(bytes).map_err(malformed)? else {
        return Ok(None);
    };
    let request = Request::builder()
        .method(parsed.method.unwrap_or_default())
        .uri(parsed.path.unwrap_or_default());
    let mut request = request.body(()).map_err(malformed)?;
    *request.headers_mut() = header_map(parsed.headers)?;
    Ok(Some((request, len)))
}

fn parse_answer(bytes: &[u8]) -> Parsed<Response<()>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Response::new(&mut headers);
    let Status::Complete(len) = parsed.parse(bytes).map_err(malformed)? else {
        return Ok(None);
    };
    let answer = Response::builder().status(parsed.code.unwrap_or_default());
    let mut answer = answer.body(()).map_err(malformed)?;
    *answer.headers_mut() = header_map(parsed.headers)?;
    Ok(Some((answer, len)))
}

fn header_map(headers: &[httparse::Header<'_>]) -> io::Result<HeaderMap> {
    let one = |header: &httparse::Header<'_>| {
        let name = HeaderName::try_from(header.name).map_err(malformed)?;
        Ok((name, HeaderValue::try_from(header.value).map_err(malformed)?))
    };
    headers.iter().map(one).collect()
}

/// No header means no body. `None` unless the length is told once, in digits, and in no other way.
fn body_length(headers: &HeaderMap) -> Option<usize> {
    if headers.contains_key(header::TRANSFER_ENCODING) {
        return None;
    }
    let mut told = headers.get_all(header::CONTENT_LENGTH).iter();
    match (told.next(), told.next()) {
        (None, _) => Some(0),
        (Some(length), None) if length.as_bytes().iter().all(u8::is_ascii_digit) => length.to_str().ok()?.parse().ok(),
        _ => None,
    }
}

fn malformed(why: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

fn ended() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the other side closed the connection")
}

/// For the fuzzer: bytes as the head of a request or of an answer. What is read is what would be written.
#[must_use]
pub fn fuzz(bytes: &[u8]) -> String {
    let headers = match (parse_request(bytes), parse_answer(bytes)) {
        (Ok(Some((request, _))), _) => request.into_parts().0.headers,
        (_, Ok(Some((answer, _)))) => answer.into_parts().0.headers,
        (Err(request), Err(answer)) => return format!("{request}, {answer}"),
        _ => return "incomplete headers".to_owned(),
    };
    let again = parse_answer(&encode_head("HTTP/1.1 200 OK".to_owned(), &headers, None));
    assert!(matches!(again, Ok(Some((again, _))) if *again.headers() == headers));
    format!("length {:?}", body_length(&headers).map(|length| length.min(2)))
}
