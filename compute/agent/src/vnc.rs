//! Tunnels a VM's VNC socket to the compute service, over a connection that this host opens.

use std::os::fd::AsRawFd;
use std::path::PathBuf;

use compute_protocol::Reply;
use compute_protocol::vnc::SESSION_MAX;
use rustix::fs::{Mode, OFlags};
use tokio::io::{AsyncRead, AsyncWrite, copy, split};
use tokio::net::UnixStream;
use tokio::sync::Semaphore;
use uuid::Uuid;

use crate::agent::Host;
use crate::blocking;

/// Each takes two of the agent's file descriptors.
const SESSIONS_MAX: usize = 128;
static SESSIONS: Semaphore = Semaphore::const_new(SESSIONS_MAX);

/// Without a session, only checks that the VM has a VNC socket.
pub(crate) async fn reply(host: &Host, machine: Uuid, session: Option<Uuid>) -> Reply {
    match open(host, machine, session).await {
        Ok(()) => Reply::Vnc,
        Err(why) => Reply::Refused { why: why.to_owned() },
    }
}

async fn open(host: &Host, machine: Uuid, session: Option<Uuid>) -> Result<(), &'static str> {
    let failed = |error: &dyn std::error::Error| {
        tracing::warn!(%machine, %error, "cannot open the VM's VNC console");
        "the host cannot open it; the agent's log says why"
    };
    let driver = host.driver.clone();
    let path = blocking(move || driver.vnc_socket(machine)).await;
    let path = path.map_err(|error| failed(&error))?;
    let path = path.ok_or("the VM gets one at its next start or hard reboot")?;
    let permit = SESSIONS.try_acquire().or(Err("the host has too many open consoles"))?;
    let Some(session) = session else { return Ok(()) };
    let screen = connect(path).await.map_err(|error| failed(&error))?;
    let tunnel = host.client.vnc_tunnel(session).await.map_err(|error| failed(&error))?;
    tokio::spawn(async move {
        relay(screen, tunnel).await;
        drop(permit);
    });
    Ok(())
}

/// Goes through a file descriptor: the path may be too long for a socket address, and QEMU could put a symlink there.
async fn connect(path: PathBuf) -> std::io::Result<UnixStream> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = blocking(move || rustix::fs::open(path, flags, Mode::empty())).await?;
    UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd())).await
}

/// Ends when either side closes: a stuck QEMU would keep a half-closed connection open.
async fn relay(mut screen: UnixStream, tunnel: impl AsyncRead + AsyncWrite) {
    let ((mut from_screen, mut to_screen), (mut from_tunnel, mut to_tunnel)) = (screen.split(), split(tunnel));
    tokio::select! {
        _ = copy(&mut from_screen, &mut to_tunnel) => {}
        _ = copy(&mut from_tunnel, &mut to_screen) => {}
        () = tokio::time::sleep(SESSION_MAX) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_long_path_connects_and_a_symlink_does_not() {
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let [short, long] = [1, 200].map(|length| folder.path().join("s".repeat(length)));
        let _listener = tokio::net::UnixListener::bind(&short).unwrap();
        std::fs::rename(&short, &long).unwrap();
        std::os::unix::fs::symlink(&long, &short).unwrap();
        assert!(connect(long).await.is_ok());
        assert!(connect(short).await.is_err());
    }
}
