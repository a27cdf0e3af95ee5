//! Tunnels a VM's VNC socket or serial port to the compute service, over a connection that this host opens.

use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::time::Duration;

use compute_protocol::Reply;
use compute_protocol::vnc::{Device, SESSION_MAX};
use rustix::fs::{Mode, OFlags};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, split};
use tokio::net::UnixStream;
use tokio::sync::Semaphore;
use tokio_util::either::Either;
use uuid::Uuid;

use crate::agent::Host;
use crate::{blocking, serial};

/// Each takes up to three of the agent's file descriptors.
const SESSIONS_MAX: usize = 128;
/// While input waits for a paused guest, the tunnel's end goes unnoticed.
const INPUT_WAIT_MAX: Duration = Duration::from_secs(20);
static SESSIONS: Semaphore = Semaphore::const_new(SESSIONS_MAX);

/// Without a session, only checks that the VM has the device.
pub(crate) async fn reply(host: &Host, machine: Uuid, device: Device, session: Option<Uuid>) -> Reply {
    match open(host, machine, device, session).await {
        Ok(()) => Reply::Vnc,
        Err(why) => Reply::Refused { why: why.to_owned() },
    }
}

async fn open(host: &Host, machine: Uuid, device: Device, session: Option<Uuid>) -> Result<(), &'static str> {
    let failed = |error: &dyn std::error::Error| {
        tracing::warn!(%machine, ?device, %error, "cannot open the VM's console");
        "the host cannot open it; the agent's log says why"
    };
    let find = || {
        let driver = host.driver.clone();
        blocking(move || driver.console_path(machine, device))
    };
    let path = find().await.map_err(|error| failed(&error))?;
    let path = path.ok_or("the VM gets one at its next start or hard reboot")?;
    let permit = SESSIONS.try_acquire().or(Err("the host has too many open consoles"))?;
    let Some(session) = session else { return Ok(()) };
    let screen = match device {
        Device::Screen => Either::Left(connect(path.clone()).await.map_err(|error| failed(&error))?),
        Device::Serial => Either::Right(serial::open(&path).map_err(|error| match error.kind() {
            std::io::ErrorKind::WouldBlock => "another terminal is connected to this VM; close it first",
            _ => failed(&error),
        })?),
    };
    // The number of a stopped VM's pseudo-terminal is given to the next program that wants one.
    if find().await.map_err(|error| failed(&error))? != Some(path) {
        return Err("the VM has just stopped");
    }
    let tunnel = host.client.vnc_tunnel(session).await.map_err(|error| failed(&error))?;
    tokio::spawn(async move {
        relay(screen, tunnel).await;
        drop(permit);
    });
    Ok(())
}

/// Goes through a file descriptor: the path may be too long for a socket address, and QEMU could put a symlink there.
pub(crate) async fn connect(path: PathBuf) -> std::io::Result<UnixStream> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = blocking(move || rustix::fs::open(path, flags, Mode::empty())).await?;
    UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd())).await
}

/// Ends when either side closes: a stuck QEMU would keep a half-closed connection open.
async fn relay(screen: impl AsyncRead + AsyncWrite, tunnel: impl AsyncRead + AsyncWrite) {
    let ((mut from_screen, mut to_screen), (mut from_tunnel, mut to_tunnel)) = (split(screen), split(tunnel));
    let input = async {
        let mut buffer = [0; 1024];
        while let Ok(length @ 1..) = from_tunnel.read(&mut buffer).await
            && let Ok(Ok(())) = tokio::time::timeout(INPUT_WAIT_MAX, to_screen.write_all(&buffer[..length])).await
        {
        }
    };
    tokio::select! {
        _ = copy(&mut from_screen, &mut to_tunnel) => {}
        () = input => {}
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
