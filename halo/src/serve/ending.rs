//! The signals that shut a process down.
//!
//! ```text
//! SIGTERM, SIGINT   finish the requests in progress, then stop the storage node
//! SIGUSR1           the same, but the storage node keeps running until SIGTERM
//! ```
//! If every process serves clients, each one needs the others' storage nodes to finish its last requests. So `halo down` first
//! sends SIGUSR1 to all of them.

use std::io;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// How much longer than others' requests may take a storage node goes on for them when no SIGTERM comes, because `halo down`
/// was killed: that one sends it a few seconds after the time is up.
const OTHERS_MARGIN: Duration = Duration::from_secs(15);

/// What ends a process from outside.
pub(super) struct EndSignals {
    terminate: Signal,
    interrupt: Signal,
    clients_first: Signal,
    /// Whether the storage node is to go on for others.
    for_others: bool,
}

impl EndSignals {
    /// Begins to listen.
    ///
    /// # Errors
    /// When the system refuses.
    pub(super) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            clients_first: signal(SignalKind::user_defined1())?,
            for_others: false,
        })
    }

    /// Waits for one of them.
    pub(super) async fn any(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            _ = self.clients_first.recv() => self.for_others = true,
        }
    }

    /// Returns when the storage node may end. `longest` is how long requests in progress may take, here as in the others.
    pub(super) async fn others_served(&mut self, longest: Duration) {
        if !self.for_others {
            return;
        }
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            () = tokio::time::sleep(longest.saturating_add(OTHERS_MARGIN)) => {
                tracing::warn!("no final stop signal arrived in time: exiting anyway");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_storage_node_goes_on_as_long_as_uploads_to_others_may_take() {
        let uploads = Duration::from_secs(600);
        let mut signals = EndSignals::listen().expect("signals");
        signals.for_others = true;
        let began = Instant::now();
        signals.others_served(uploads).await;
        assert!(began.elapsed() > uploads);
    }
}
