//! `halo-agent relay`: one process for each attached volume, which connects a Unix socket to any volume server.
//!
//! ```text
//! QEMU -- NBD, Unix socket --> relay -- NBD after an HTTP upgrade, TLS --> volume server
//! ```
//! It outlives the agent, keeps no data and does not parse NBD. On any failure it closes QEMU's connection, because a request
//! that hangs would also block QEMU's monitor. QEMU then pauses the guest, and repeats its requests when the agent resumes it.

mod files;
mod servers;
#[cfg(test)]
mod tests;
mod tunnel;

use std::convert::Infallible;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;
use std::time::Duration;

use tokio::net::{UnixListener, UnixSocket, UnixStream};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::blocking;
use crate::data_folder::there;
use crate::pid_lock::PidLock;
pub use files::{Settings, Status, lock_path};
use servers::Servers;
use tunnel::End;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BACKLOG: u32 = 8;
/// The agent takes the lock for a moment whenever it asks who holds it.
const LOCK_ATTEMPTS: usize = 10;
const LOCK_RETRY: Duration = Duration::from_millis(10);

/// Relays until the settings in `folder` are removed. Returns at once if another relay has the folder.
///
/// # Errors
/// When the settings cannot be read, or the socket fails.
pub fn run(folder: &Path) -> io::Result<()> {
    let Some(_lock) = lock(folder)? else { return Ok(()) };
    let Some(settings) = Settings::read(folder)? else {
        return Ok(());
    };
    let _span = tracing::info_span!("relay", volume = %settings.volume).entered();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let listener = listen(&settings.socket, settings.owner)?;
        let relay = Relay::new(settings);
        tokio::select! {
            error = relay.accept(listener) => Err(error),
            () = relay.follow_settings(folder) => Ok(()),
            never = relay.publish_status(folder) => match never {},
        }
    })
}

fn lock(folder: &Path) -> io::Result<Option<PidLock>> {
    for _ in 0..LOCK_ATTEMPTS {
        match PidLock::take(&lock_path(folder), std::process::id())? {
            None => std::thread::sleep(LOCK_RETRY),
            taken => return Ok(taken),
        }
    }
    Ok(None)
}

/// Nobody can connect before the permissions are set.
pub(crate) fn listen(path: &Path, owner: Option<(u32, u32)>) -> io::Result<UnixListener> {
    there(fs::remove_file(path))?;
    let socket = UnixSocket::new_stream()?;
    socket.bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    let (user, group) = owner.unzip();
    chown(path, user, group)?;
    socket.listen(BACKLOG)
}

struct Relay {
    settings: watch::Sender<Settings>,
    status: watch::Sender<Status>,
}

impl Relay {
    fn new(settings: Settings) -> Self {
        let pid = std::process::id();
        Self {
            settings: watch::Sender::new(settings),
            status: watch::Sender::new(Status {
                pid,
                ..Status::default()
            }),
        }
    }

    /// A new client replaces the current one, which its open would fence anyway.
    async fn accept(&self, listener: UnixListener) -> io::Error {
        let (mut servers, mut next) = (Servers::default(), None);
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => next = Some(client),
                    Err(error) => return error,
                },
                never = self.serve(next.take(), &mut servers) => match never {},
            }
        }
    }

    /// Serves a client, and afterwards finds out when the next one can succeed.
    async fn serve(&self, client: Option<UnixStream>, servers: &mut Servers) -> Infallible {
        if let Some(client) = client {
            let problem = self.connect(client, servers).await.err();
            self.report_disconnected(false, problem);
        }
        let mut changes = self.settings.subscribe();
        loop {
            let settings = changes.borrow_and_update().clone();
            let problem = servers.check(&settings).await.err();
            let reachable = problem.is_none();
            self.report_disconnected(reachable, problem);
            tokio::select! {
                _ = changes.changed() => {}
                () = sleep(POLL_INTERVAL), if !reachable => {}
            }
        }
    }

    async fn connect(&self, client: UnixStream, servers: &mut Servers) -> Result<(), String> {
        let mut changes = self.settings.subscribe();
        let settings = changes.borrow().clone();
        let tunnel = servers.open(&settings).await?;
        let size = tunnel.size;
        tracing::info!(server = tunnel.server, size, "connected");
        self.status.send_replace(Status {
            pid: std::process::id(),
            connected: true,
            reachable: true,
            size,
            problem: None,
        });
        let end = tokio::select! {
            end = tunnel.relay(client) => end,
            _ = changes.wait_for(|new| new.ticket != settings.ticket || new.size > size.max(settings.size)) => End::Closed,
        };
        tracing::info!("disconnected");
        if end == End::ServerUnresponsive {
            servers.fail_over();
            return Err("the volume server stopped responding".into());
        }
        Ok(())
    }

    fn report_disconnected(&self, reachable: bool, problem: Option<String>) {
        let old = self.status.borrow().clone();
        if problem.is_some() && problem != old.problem {
            tracing::warn!(problem, "the volume is unavailable");
        }
        replace_if_changed(
            &self.status,
            Status {
                connected: false,
                reachable,
                problem,
                ..old
            },
        );
    }

    /// Returns when the file is gone. An unreadable one must not interrupt the guest.
    async fn follow_settings(&self, folder: &Path) {
        loop {
            sleep(POLL_INTERVAL).await;
            let folder = folder.to_owned();
            match blocking(move || Settings::read(&folder)).await {
                Ok(Some(settings)) => replace_if_changed(&self.settings, settings),
                Ok(None) => return,
                Err(error) => tracing::debug!(kind = %error.kind(), "cannot read the settings"),
            }
        }
    }

    async fn publish_status(&self, folder: &Path) -> Infallible {
        let mut changes = self.status.subscribe();
        loop {
            let (status, folder) = (changes.borrow_and_update().clone(), folder.to_owned());
            match blocking(move || status.write(&folder)).await {
                Ok(()) => _ = changes.changed().await,
                Err(error) => {
                    tracing::warn!(%error, "cannot write the status");
                    sleep(POLL_INTERVAL * 10).await;
                }
            }
        }
    }
}

fn replace_if_changed<T: PartialEq>(current: &watch::Sender<T>, new: T) {
    if *current.borrow() != new {
        current.send_replace(new);
    }
}
