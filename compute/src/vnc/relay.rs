//! Copies bytes between a browser's WebSocket and a host's tunnel, with backpressure and without interpreting RFB.

use std::time::Duration;

use bytes::Bytes;
use compute_protocol::bounds::beginning;
use compute_protocol::vnc::SESSION_MAX;
use futures::{SinkExt, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{interval, sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};

const BUFFER_BYTES: usize = 16 << 10;
const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Also keeps reverse proxies from closing the connection of an unchanging screen.
const PING_EVERY: Duration = Duration::from_secs(20);
const SILENCE_MAX: Duration = Duration::from_secs(90);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// RFC 6455, section 5.5.
const REASON_BYTES_MAX: usize = 123;

pub(super) struct Browser<S>(WebSocketStream<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> Browser<S> {
    pub(super) async fn new(socket: S) -> Self {
        let config = WebSocketConfig::default()
            .read_buffer_size(BUFFER_BYTES)
            .write_buffer_size(0)
            .max_write_buffer_size(MESSAGE_BYTES_MAX)
            .max_frame_size(Some(MESSAGE_BYTES_MAX))
            .max_message_size(Some(MESSAGE_BYTES_MAX));
        Self(WebSocketStream::from_raw_socket(socket, Role::Server, Some(config)).await)
    }

    /// Returns why the session ended. Nova's serial clients get empty messages instead of pings, which they do not handle.
    pub(super) async fn relay(&mut self, tunnel: impl AsyncRead + AsyncWrite, takes_pings: bool) -> &'static str {
        let (mut to_browser, mut from_browser) = (&mut self.0).split();
        let (mut from_host, mut to_host) = tokio::io::split(tunnel);
        let silence_max = if takes_pings { SILENCE_MAX } else { SESSION_MAX };
        let input = async {
            loop {
                match timeout(silence_max, from_browser.next()).await.ok()??.ok()? {
                    message @ (Message::Binary(_) | Message::Text(_)) => {
                        to_host.write_all(&message.into_data()).await.ok()?;
                        to_host.flush().await.ok()?;
                    }
                    Message::Ping(_) | Message::Pong(_) => {}
                    _ => return Some(()),
                }
            }
        };
        let output = async {
            let (mut buffer, mut pings) = (vec![0; BUFFER_BYTES], interval(PING_EVERY));
            pings.reset();
            loop {
                let message = tokio::select! {
                    read = from_host.read(&mut buffer) => match read.ok()? {
                        0 => return Some(()),
                        length => Message::Binary(Bytes::copy_from_slice(&buffer[..length])),
                    },
                    _ = pings.tick() => if takes_pings { Message::Ping(Bytes::new()) } else { Message::Binary(Bytes::new()) },
                };
                to_browser.send(message).await.ok()?;
            }
        };
        tokio::select! {
            _ = input => "The connection was closed.",
            _ = output => "The host closed the console. The VM may have stopped or restarted.",
            () = sleep(SESSION_MAX) => "The console session has reached its time limit.",
        }
    }

    /// The page shows `reason`.
    pub(super) async fn close(mut self, code: CloseCode, reason: &str) {
        let reason = beginning(reason, REASON_BYTES_MAX).into();
        let _ = timeout(CLOSE_TIMEOUT, self.0.close(Some(CloseFrame { code, reason }))).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::duplex;
    use tokio::time::Instant;

    use super::*;

    /// On the paused clock.
    async fn lifetime(first_message_bytes: usize, responds: bool) -> Duration {
        let ((near, far), (tunnel, _host)) = (duplex(1 << 20), duplex(1 << 20));
        let mut client = WebSocketStream::from_raw_socket(far, Role::Client, None).await;
        client.send(vec![0; first_message_bytes].into()).await.unwrap();
        let (mut browser, began) = (Browser::new(near).await, Instant::now());
        tokio::select! {
            _ = browser.relay(tunnel, true) => {}
            _ = client.by_ref().count(), if responds => {}
        }
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn a_serial_client_may_be_silent_and_send_text() {
        let ((near, far), (tunnel, mut host)) = (duplex(1 << 20), duplex(1 << 20));
        let mut client = WebSocketStream::from_raw_socket(far, Role::Client, None).await;
        tokio::spawn(async { Browser::new(near).await.relay(tunnel, false).await });
        sleep(2 * SILENCE_MAX).await;
        client.send("a".into()).await.unwrap();
        assert_eq!(host.read_u8().await.unwrap(), b'a');
        assert_eq!(client.next().await.unwrap().unwrap(), Message::Binary(Bytes::new()));
    }

    #[tokio::test(start_paused = true)]
    async fn mem_1_silence_age_and_an_oversized_message_end_a_session() {
        assert_eq!(lifetime(1, false).await, SILENCE_MAX);
        assert_eq!(lifetime(MESSAGE_BYTES_MAX, true).await, SESSION_MAX);
        assert_eq!(lifetime(MESSAGE_BYTES_MAX + 1, true).await, Duration::ZERO);
    }
}
