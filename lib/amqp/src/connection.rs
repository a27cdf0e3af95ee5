//! A connection to the broker that reconnects after every failure.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use http_client::{Socket, Trust};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use crate::decode::{Decoder, Received};
use crate::{Delivery, Frames};

/// Log filters written for release 0.3 use this name.
const LOG_TARGET: &str = "broker::connection";
const HEARTBEAT_SECONDS: u16 = 10;
const SEND_EVERY: Duration = Duration::from_secs(HEARTBEAT_SECONDS as u64 / 2);
const SILENCE_MAX: Duration = Duration::from_secs(HEARTBEAT_SECONDS as u64 * 2);
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// A broker's address, and the credentials for it.
pub struct Broker {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) virtual_host: String,
    pub(crate) tls: Option<Trust>,
    pub(crate) password: Zeroizing<String>,
}

/// What [`Broker::run`] reports.
pub enum Event {
    /// Whether messages can be sent and received.
    Connected(bool),
    /// A message arrived.
    Delivery(Delivery),
}

/// A connection on which the broker confirms each message. It sends no heartbeats, so it must not idle for 10 s.
pub struct Publisher(Box<dyn Socket>);

impl Publisher {
    /// Returns once a queue has stored the message. The names have at most 255 bytes.
    ///
    /// # Errors
    /// The connection is then unusable, and the message may have been stored.
    pub async fn publish(&mut self, exchange: &str, key: &str, json: &[u8]) -> io::Result<()> {
        in_time(async {
            send(&mut self.0, &Frames::publish_durably(exchange, key, json)).await?;
            while Decoder::default().read(&mut self.0).await? != Received::Confirmed {}
            Ok(())
        })
        .await
    }
}

impl Broker {
    /// Opens a connection for confirmed messages.
    ///
    /// # Errors
    /// When the broker cannot be reached, or refuses the login.
    pub async fn publisher(&self, user: &str) -> io::Result<Publisher> {
        in_time(self.connect(user, &Frames::select_confirms()))
            .await
            .map(Publisher)
    }

    /// Sends and receives until dropped. Each connection starts with `listen`; what is sent between connections is lost.
    pub async fn run(
        &self,
        user: &str,
        listen: impl Fn() -> Frames,
        outgoing: &mut mpsc::Receiver<Frames>,
        report: impl Fn(Event),
    ) {
        let broker = format!("{}:{}", self.host, self.port);
        let (mut pause, mut logged) = (RETRY_MIN, String::new());
        loop {
            for _ in 0..outgoing.len() {
                let _stale = outgoing.try_recv();
            }
            let Err(error) = match in_time(self.connect(user, &listen())).await {
                Ok(stream) => {
                    tracing::info!(target: LOG_TARGET, broker, user, "connected to RabbitMQ");
                    (pause, logged) = (RETRY_MIN, String::new());
                    report(Event::Connected(true));
                    let (reader, writer) = tokio::io::split(stream);
                    tokio::select! {
                        failed = receive(reader, &report) => failed,
                        failed = transmit(writer, outgoing) => failed,
                    }
                }
                Err(error) => Err(error),
            };
            report(Event::Connected(false));
            if logged != error.to_string() {
                logged = error.to_string();
                tracing::warn!(
                    target: LOG_TARGET, broker, user, %error,
                    "RabbitMQ is unavailable; using long polls until it is back"
                );
            }
            sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }

    async fn connect(&self, user: &str, listen: &Frames) -> io::Result<Box<dyn Socket>> {
        let socket = TcpStream::connect((self.host.as_str(), self.port)).await?;
        socket.set_nodelay(true)?;
        let mut stream: Box<dyn Socket> = match &self.tls {
            Some(tls) => tls.secure(&self.host, socket).await?,
            None => Box::new(BufReader::new(socket)),
        };
        send(&mut stream, &Frames::greeting()).await?;
        loop {
            let next = match Decoder::default().read(&mut stream).await? {
                Received::Start => &Frames::log_in(user, &self.password),
                Received::Tune { frame_max } => &Frames::open(frame_max, HEARTBEAT_SECONDS, &self.virtual_host),
                Received::Open => &Frames::open_channel(),
                Received::ChannelOpen => listen,
                Received::Ready => return Ok(stream),
                Received::Delivery(_) | Received::Confirmed | Received::Nothing => continue,
            };
            send(&mut stream, next).await?;
        }
    }
}

async fn receive(mut reader: impl AsyncRead + Unpin, report: impl Fn(Event)) -> io::Result<Infallible> {
    let mut decoder = Decoder::default();
    loop {
        if let Received::Delivery(delivery) = in_time(decoder.read(&mut reader)).await? {
            report(Event::Delivery(delivery));
        }
    }
}

async fn transmit(
    mut writer: impl AsyncWrite + Unpin,
    outgoing: &mut mpsc::Receiver<Frames>,
) -> io::Result<Infallible> {
    loop {
        let frames = tokio::select! {
            Some(frames) = outgoing.recv() => frames,
            () = sleep(SEND_EVERY) => Frames::heartbeat(),
        };
        in_time(send(&mut writer, &frames)).await?;
    }
}

async fn send(writer: &mut (impl AsyncWrite + Unpin), frames: &Frames) -> io::Result<()> {
    writer.write_all(&frames.0).await?;
    writer.flush().await
}

async fn in_time<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(SILENCE_MAX, work).await?
}
