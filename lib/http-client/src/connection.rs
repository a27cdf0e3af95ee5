//! Requests on one open connection.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;

use crate::{Error, Socket};

/// Holds a few segments of a fast loopback, and limits a response's head.
const READ_BUFFER_BYTES: usize = 512 << 10;

/// A connection for request bodies of type `B`. It closes when it and its last response are dropped.
pub struct Connection<B> {
    sender: SendRequest<B>,
    host: HeaderValue,
}

impl<B> Connection<B>
where
    B: Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    pub(crate) async fn over(socket: impl Socket + 'static, host: HeaderValue) -> Result<Self, Error> {
        let handshake = Builder::new()
            .max_buf_size(READ_BUFFER_BYTES)
            .handshake(TokioIo::new(socket));
        let (sender, driver) = handshake.await.map_err(Error::Broken)?;
        // Its errors reach the request or body that waits.
        tokio::spawn(driver.with_upgrades());
        Ok(Self { sender, host })
    }

    /// Whether the connection has ended.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Waits until the last exchange has ended; false if the connection ended with it.
    pub async fn ready(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }

    /// Sets `Host`, and returns the response's head. An earlier response must have been read.
    ///
    /// # Errors
    /// [`Error::Broken`].
    pub async fn send(&mut self, mut request: Request<B>) -> Result<Response<Incoming>, Error> {
        // It comes first, where web servers and their filters expect it.
        let headers = request.headers_mut();
        let mut others = std::mem::replace(headers, HeaderMap::from_iter([(header::HOST, self.host.clone())]));
        others.remove(header::HOST);
        headers.extend(others);
        self.sender.ready().await.map_err(Error::Broken)?;
        self.sender.send_request(request).await.map_err(Error::Broken)
    }
}

/// Reads a whole body of at most `bytes_max`.
///
/// # Errors
/// When it is longer, or the connection breaks.
pub async fn read_body(mut body: Incoming, bytes_max: usize) -> Result<Bytes, Error> {
    let mut all = Vec::new();
    while let Some(frame) = body.frame().await {
        let data = frame.map_err(Error::Broken)?.into_data().unwrap_or_default();
        if data.len() > bytes_max - all.len() {
            return Err(Error::TooLong(bytes_max));
        }
        all.extend_from_slice(&data);
    }
    Ok(all.into())
}
