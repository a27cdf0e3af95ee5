//! In-memory web servers to import images from. No request of the service leaves the test.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use glance::{Network, Socket};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::sleep;

const PIPE_BYTES: usize = 64 << 10;
const HEAD_BYTES: usize = 4096;

/// What there is to find, and what was looked for.
#[derive(Debug, Default)]
pub(crate) struct Servers {
    /// Where a name leads, one answer after the other; the last one stays.
    names: Mutex<BTreeMap<String, VecDeque<IpAddr>>>,
    files: Mutex<BTreeMap<String, File>>,
    connected: Mutex<Vec<SocketAddr>>,
}

/// What a server answers for a path.
#[derive(Clone, Debug)]
pub(crate) struct File {
    head: String,
    body: Vec<u8>,
    then: Then,
}

/// What comes behind the bytes of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Then {
    End,
    /// The same, over and over.
    Again,
    /// Nothing, and the connection stays.
    Silence,
    /// A byte now and then, before anybody takes the server for silent.
    Drops,
}

fn held<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().expect("no test panicked with it")
}

impl Servers {
    pub(crate) fn name(&self, name: &str, addresses: &[&str]) {
        let addresses = addresses.iter().map(|address| address.parse().expect("an address"));
        held(&self.names).insert(name.to_owned(), addresses.collect());
    }

    /// A file under this path, on every server.
    pub(crate) fn file(&self, path: &str, body: &[u8]) {
        let head = format!("200 OK\r\ncontent-length: {}", body.len());
        self.answer(path, &head, body, Then::End);
    }

    /// A place that leads on.
    pub(crate) fn redirect(&self, path: &str, to: &str) {
        self.answer(
            path,
            &format!("302 Found\r\ncontent-length: 0\r\nlocation: {to}"),
            b"",
            Then::End,
        );
    }

    pub(crate) fn answer(&self, path: &str, head: &str, body: &[u8], then: Then) {
        let file = File {
            head: head.to_owned(),
            body: body.to_vec(),
            then,
        };
        held(&self.files).insert(path.to_owned(), file);
    }

    /// Where connections were asked for since the last time.
    pub(crate) fn connected(&self) -> Vec<String> {
        let connected = std::mem::take(&mut *held(&self.connected));
        connected.iter().map(ToString::to_string).collect()
    }
}

#[async_trait]
impl Network for Servers {
    async fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        let mut names = held(&self.names);
        let addresses = names.get_mut(name).ok_or(io::ErrorKind::NotFound)?;
        let next = if addresses.len() > 1 {
            addresses.pop_front()
        } else {
            addresses.front().copied()
        };
        Ok(next.into_iter().collect())
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Box<dyn Socket>> {
        held(&self.connected).push(to);
        let (ours, theirs) = duplex(PIPE_BYTES);
        tokio::spawn(serve(theirs, held(&self.files).clone()));
        Ok(Box::new(ours))
    }
}

async fn serve(mut stream: DuplexStream, files: BTreeMap<String, File>) -> io::Result<()> {
    let mut head = Vec::with_capacity(HEAD_BYTES);
    while !head.ends_with(b"\r\n\r\n") {
        if stream.read_buf(&mut head).await? == 0 {
            return Ok(());
        }
    }
    let head = String::from_utf8_lossy(&head);
    let path = head
        .split_whitespace()
        .nth(1)
        .and_then(|target| target.split('?').next());
    let Some(file) = path.and_then(|path| files.get(path)) else {
        return stream
            .write_all(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n")
            .await;
    };
    stream
        .write_all(format!("HTTP/1.1 {}\r\n\r\n", file.head).as_bytes())
        .await?;
    stream.write_all(&file.body).await?;
    match file.then {
        Then::End => stream.shutdown().await,
        Then::Again => loop {
            stream.write_all(&file.body).await?;
        },
        Then::Silence => std::future::pending().await,
        Then::Drops => loop {
            sleep(Duration::from_secs(50)).await;
            stream.write_all(b"x").await?;
        },
    }
}
