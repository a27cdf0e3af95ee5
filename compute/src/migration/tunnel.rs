//! Connects the two hosts of a migration, for as long as the server's row names them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use compute_protocol::migration::Role;
use http_server::Upgrade;
use ledger::LedgerError;
use parking_lot::Mutex;
use tokio::io::copy_bidirectional_with_sizes;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::service::Compute;

/// A migration has up to seven, each with two buffers (MEM-1).
const TUNNELS_MAX: usize = 512;
const BUFFER_BYTES: usize = 128 << 10;
const DESTINATION_WAIT: Duration = Duration::from_secs(20);
const SOURCE_WAIT: Duration = Duration::from_secs(5);
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// Checks in a row that may fail, so that an election aborts nothing.
const FAILURES_MAX: u32 = 10;

pub(crate) struct Tunnels {
    /// The destinations that wait, by migration.
    waiting: Mutex<HashMap<Uuid, oneshot::Sender<Upgrade>>>,
    offered: Notify,
    places: Arc<Semaphore>,
}

impl Tunnels {
    pub(crate) fn new() -> Self {
        Self {
            waiting: Mutex::default(),
            offered: Notify::new(),
            places: Arc::new(Semaphore::new(TUNNELS_MAX)),
        }
    }

    async fn wait_for_source(&self, migration: Uuid) -> Option<Upgrade> {
        let (sender, source) = oneshot::channel();
        self.waiting.lock().retain(|_, other| !other.is_closed());
        self.waiting.lock().insert(migration, sender);
        self.offered.notify_waiters();
        timeout(DESTINATION_WAIT, source).await.ok()?.ok()
    }

    async fn hand_over(&self, migration: Uuid, mut source: Upgrade) {
        loop {
            let offered = self.offered.notified();
            if let Some(destination) = self.waiting.lock().remove(&migration) {
                let Err(unsent) = destination.send(source) else { return };
                source = unsent;
            }
            offered.await;
        }
    }
}

impl Compute {
    /// None unless the host may have tunnels for this migration now.
    pub(crate) async fn tunnel_role(&self, host: &str, server: Uuid, id: Uuid) -> Result<Option<Role>, LedgerError> {
        let migration = self
            .server(server)
            .await?
            .and_then(|server| server.row.migration_for(host));
        Ok(migration
            .filter(|migration| migration.id == id && migration.role != Role::Owner)
            .map(|migration| migration.role))
    }

    /// Returns whether the other host has come.
    pub(crate) async fn join_tunnel(
        self: Arc<Self>,
        host: String,
        (server, id): (Uuid, Uuid),
        role: Role,
        own: Upgrade,
    ) -> bool {
        if role == Role::Source {
            return timeout(SOURCE_WAIT, self.tunnels.hand_over(id, own)).await.is_ok();
        }
        let Ok(place) = self.tunnels.places.clone().try_acquire_owned() else {
            return false;
        };
        let Some(source) = self.tunnels.wait_for_source(id).await else {
            return false;
        };
        tokio::spawn(async move {
            if let (Some(mut source), Some(mut destination)) = tokio::join!(source.socket(), own.socket()) {
                tokio::select! {
                    _ = copy_bidirectional_with_sizes(&mut source, &mut destination, BUFFER_BYTES, BUFFER_BYTES) => {}
                    () = self.migration_ended(&host, server, id) => {}
                }
            }
            drop(place);
        });
        true
    }

    async fn migration_ended(&self, host: &str, server: Uuid, id: Uuid) {
        let mut failures = 0;
        while failures < FAILURES_MAX {
            sleep(CHECK_EVERY).await;
            failures = match self.tunnel_role(host, server, id).await {
                Ok(Some(_)) => 0,
                Ok(None) => return,
                Err(_) => failures + 1,
            };
        }
    }
}
