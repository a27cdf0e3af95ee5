//! An address on which several processes listen, so that they can fail over to each other.
//!
//! One process gets all connections. That lets requests share work (MD5 lanes, round trips to a shard's leader, a disk's cached
//! bytes), and only one memory budget is in use. When that process exits, Linux switches to another listener. Linux does not
//! notice a hung process, so every process periodically probes the address, and redirects connections to another listener if the
//! probe times out.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use clock::WallClock;
use nix::libc::{BPF_K, BPF_RET, sock_filter, sock_fprog};
use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// Connections that wait to be accepted.
const WAITING_MAX: u32 = 1024;
/// The pause between two knocks, and how long a knock waits.
const KNOCK: Duration = Duration::from_secs(2);
/// How long one place is tried: until the next knock of any process has failed, and those that were under way then.
const TURN_SECONDS: u64 = 3 * KNOCK.as_secs() + 1;

/// Listens where other processes of the same user may listen as well, if they say the same (`SO_REUSEPORT`).
pub(crate) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(true)?;
    socket.bind(address)?;
    let listener = socket.listen(WAITING_MAX)?;
    if let Err(cause) = prefer(&listener, 0) {
        tracing::warn!(
            %address, %cause,
            "connections are spread over all processes that listen here: that is slower, and each uses its own memory budget"
        );
    }
    Ok(listener)
}

/// Keeps connections away from a process that hangs, for as long as it is polled.
pub(crate) async fn watch(listener: &TcpListener, address: SocketAddr, clock: &dyn WallClock) -> Infallible {
    loop {
        tokio::time::sleep(KNOCK).await;
        if tokio::time::timeout(KNOCK, knock(address)).await.is_err() {
            let now = Duration::from_millis(clock.now_ms());
            if prefer(listener, place_at(now)).is_ok() {
                tracing::warn!(%address, "the preferred process on this shared port accepts no connections; failing over to another");
            }
        }
    }
}

/// Ends when a process has accepted the connection and found it empty, or when that fails.
async fn knock(address: SocketAddr) -> io::Result<usize> {
    let mut stream = TcpStream::connect(address).await?;
    stream.shutdown().await?;
    stream.read(&mut [0]).await
}

/// No process knows its place, or that of the one that hangs. So all try the first two in turns, by the clock that they share.
fn place_at(now: Duration) -> u32 {
    u32::from(now.as_secs() / TURN_SECONDS % 2 == 1)
}

/// Linux asks a small program which of the listeners gets a connection. This one always names the same place.
fn prefer(listener: &TcpListener, place: u32) -> nix::Result<()> {
    let mut answer = sock_filter {
        code: (BPF_RET | BPF_K) as u16,
        jt: 0,
        jf: 0,
        k: place,
    };
    let program = sock_fprog {
        len: 1,
        filter: &raw mut answer,
    };
    setsockopt(listener, sockopt::AttachReusePortCbpf, &program)
}
