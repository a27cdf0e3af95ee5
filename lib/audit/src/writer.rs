//! The thread that writes queued lines to the files.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use clock::WallClock;

use crate::files::Files;
use crate::queue::{AuditLog, Queue};
use crate::{AuditOptions, Level};

/// The pause after a write, in which the next batch gathers.
const GATHER: Duration = Duration::from_millis(20);
/// How long written lines stay unsynced. The file may share its disk with objects, whose syncs should not queue behind it.
const SYNC_EVERY: Duration = Duration::from_secs(1);
/// The pause after a failed write.
const RETRY_EVERY: Duration = Duration::from_millis(500);
/// How long a stopping process waits for the last lines; the disk may hang.
const CLOSE_MAX: Duration = Duration::from_secs(3);

const ERRORS: &str = "halo_audit_write_errors_total";

/// Writes a process's audit log until it is dropped, and then writes what is left.
pub struct Writer {
    log: AuditLog,
    /// Disconnects when the thread has ended.
    ended: Receiver<()>,
}

impl Writer {
    /// Starts the thread. The file is created with its first line.
    ///
    /// # Errors
    /// When the system refuses a thread.
    pub fn start(path: PathBuf, options: AuditOptions, clock: Arc<dyn WallClock>) -> io::Result<Self> {
        let (running, ended) = mpsc::sync_channel(0);
        let queue = (options.level != Level::Off).then(|| Arc::new(Queue::new(options.level, clock)));
        if let Some(queue) = queue.clone() {
            std::thread::Builder::new().name("audit".into()).spawn(move || {
                let files = Files::new(path, options.max_bytes);
                tasks::watch_thread("audit log", || write_until_closed(&queue, files));
                drop(running);
            })?;
        }
        let log = AuditLog(queue);
        Ok(Self { log, ended })
    }

    /// What the APIs record to.
    #[must_use]
    pub fn log(&self) -> AuditLog {
        self.log.clone()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let Some(queue) = &self.log.0 else { return };
        queue.close();
        if self.ended.recv_timeout(CLOSE_MAX) == Err(mpsc::RecvTimeoutError::Timeout) {
            tracing::error!("the audit log's disk does not respond: its last lines may be lost");
        }
    }
}

/// Lines that cannot be written are kept and tried again, while the queue fills behind them.
fn write_until_closed(queue: &Queue, mut files: Files) {
    let (mut lines, mut synced, mut is_failing) = (Vec::new(), Instant::now(), false);
    loop {
        let is_last = queue.is_closed();
        if lines.is_empty() || is_last {
            lines.append(&mut queue.take(SYNC_EVERY));
        }
        if lines.is_empty() {
            lines.shrink_to_fit();
        }
        let mut result = files.append(&mut lines);
        if is_last || synced.elapsed() >= SYNC_EVERY {
            result = result.and(files.sync());
            synced = Instant::now();
        }
        metrics::counter!(ERRORS).increment(u64::from(result.is_err()));
        let path = files.path.display();
        match &result {
            Err(error) if is_last => tracing::error!(%path, %error, "the last lines of the audit log are lost"),
            Err(error) if !is_failing => tracing::error!(
                %path,
                %error,
                "the audit log cannot be written, and its lines wait in memory: free space, fix the folder's permissions, or set audit.file"
            ),
            Ok(()) if is_failing => tracing::info!(%path, "the audit log is writable again"),
            _ => {}
        }
        if is_last {
            return;
        }
        is_failing = result.is_err();
        std::thread::sleep(if is_failing { RETRY_EVERY } else { GATHER });
    }
}
